"""Reads a job's `Hook`. Only a configuration that has one loads this module.

The name of the secret's file or variable is stored in the log. So a value that looks like the secret itself is refused.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.fields.webhooks import SECRET_PREFIX
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.json.pointers import pointer_error
from slimjobs.core.json.tree import JsonLocation, printable
from slimjobs.eventlog.events.definitions import Definition, Hook, HookCondition, HookSignature

MAX_CONDITIONS: Final = 100

_EVENT_HEADERS: Final = ("X-GitHub-Event", "X-Gitea-Event", "X-Gitlab-Event")
"""The only headers that `When` may test. Another one might carry a token, which would then be stored in the log."""

_KEYS: Final = readers.known_keys("Signature", "SecretFile", "SecretVariable", "When", "Parameters")
_VARIABLE: Final = re.compile(rf"(?!{SECRET_PREFIX}|[0-9a-f]{{20,}}$)[A-Za-z_][A-Za-z0-9_]*")

_read_pointer: Final = readers.checked_string(pointer_error)
_read_file: Final = readers.checked_string(lambda text: None if text.startswith("/") else "expected an absolute path")
_read_variable: Final = readers.checked_string(
    lambda text: None if _VARIABLE.fullmatch(text) else "expected the name of a variable, not the secret itself"
)


def read_hook(location: JsonLocation) -> Hook:
    """A hook by itself. `hook_errors` compares it with the rest of its job."""
    fields = readers.JsonObject(location, _KEYS)
    for key, member in fields.members.items():
        if member.value is None:  # as from a template without its value; ignoring the key would let more requests in
            member.error(f"'{key}' has no value")
    sources = len(fields.members.keys() & {"SecretFile", "SecretVariable"})
    if "Signature" in fields.members and sources != 1:
        location.error('a Signature needs exactly one of "SecretFile" or "SecretVariable"')
    elif "Signature" not in fields.members and sources:
        location.error(f"a secret needs a Signature: {readers.alternatives([*HookSignature])}")
    conditions = fields.get("When", _read_conditions) or []
    return Hook(
        signature=fields.get("Signature", readers.one_of(HookSignature)),
        secret_file=fields.get("SecretFile", _read_file),
        secret_variable=fields.get("SecretVariable", _read_variable),
        when=tuple(each for each in conditions if each.pointer not in _EVENT_HEADERS),
        when_headers=tuple(each for each in conditions if each.pointer in _EVENT_HEADERS),
        parameters=fields.get("Parameters", _read_pointers) or {},
    )


def _read_conditions(location: JsonLocation) -> list[HookCondition]:
    """The conditions of `When`. They are sorted, so that reordering them does not create a new version of the job."""
    values: dict[str, str] = {}
    for written, member in location.members():
        key = next((each for each in _EVENT_HEADERS if each.lower() == written.lower()), written)
        if error := _condition_key_error(key):
            member.error(error, at_key=True)
        elif key in _EVENT_HEADERS and key in values:
            member.error(f"the header {key} is given twice", at_key=True)
        values[key] = readers.read_text(member) or ""
    if len(values) > MAX_CONDITIONS:
        location.error(f"at most {MAX_CONDITIONS} conditions are allowed")
    return [HookCondition(*each) for each in sorted(values.items())]


def _condition_key_error(key: str) -> str | None:
    if key in _EVENT_HEADERS:
        return None
    if key.startswith("/"):
        return pointer_error(key)
    return f"expected a JSON Pointer such as /repository/name, or the header {readers.alternatives(_EVENT_HEADERS)}"


def _read_pointers(location: JsonLocation) -> dict[str, str]:
    """Sorted, like the conditions."""
    return dict(sorted((key, _read_pointer(member) or "") for key, member in location.members()))


def hook_errors(hook: Hook, job: Definition, *, is_default: bool) -> Iterator[str]:
    """Why this job would refuse the requests to its hook."""
    if is_default:
        yield "Default cannot have a Hook: give the job a name of its own"
    declared = [each.name for each in job.parameters]
    for name in hook.parameters:
        if name not in declared:
            yield f"'{printable(name)}' is not one of the job's Parameters{did_you_mean(name, declared)}"
    for each in job.parameters:
        if each.required and each.name not in hook.parameters:
            yield f"the job requires '{each.name}', so the hook's Parameters must have a pointer for it"
    if hook.parameters and job.allowed_overrides is not None and "Parameters" not in job.allowed_overrides:
        yield "the hook sets parameters, so the job's AllowedOverrides must list Parameters"
