"""Reads what a hook needs from a body. That takes at most one more copy of the body, whatever it contains."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final
from urllib.parse import unquote_to_bytes

import msgspec
import trio

from slimjobs.core.configuration.fields.parameters import MAX_PARAMETER_BYTES, size_error
from slimjobs.core.decide.errors import FieldError
from slimjobs.core.json.pointers import select
from slimjobs.eventlog.events.definitions import Hook, Overrides, Parameter
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.triggers.trigger_bodies import read_trigger

_FORM_FIELD: Final = b"payload="
"""How a form from GitHub begins. By default, GitHub sends its JSON as the only field of a form.

`Content-Type` cannot tell a form from JSON, since `curl -d` labels JSON as a form too.
"""

_FORM_CHUNK_BYTES: Final = 4 << 10
_ESCAPE_BYTES: Final = len(r"\u0041")  # the most that one byte of a string takes in JSON

Values = Mapping[str, msgspec.Raw]
"""Values from a body, by their JSON Pointers."""


async def read_values(body: bytes, pointers: Collection[str]) -> Values:
    """The values that the body has at these pointers. An empty body has none. Raises BadBody."""
    try:
        return select(await _decode_form(body) if body.startswith(_FORM_FIELD) else body or b"{}", pointers)
    except ValueError as error:
        detail = f"the body must be JSON in UTF-8, or a form whose only field 'payload' is: {error}"
        raise BadBody((FieldError("", detail),)) from None


async def _decode_form(body: bytes) -> bytearray:
    """Decode the form's only field. This works in chunks, since `unquote_to_bytes` makes an object for each escape."""
    decoded, start = bytearray(), len(_FORM_FIELD)
    while start < len(body):
        end = start + _FORM_CHUNK_BYTES
        if (cut_escape := body.find(b"%", end - 2, end)) >= 0:
            end = cut_escape
        decoded += unquote_to_bytes(body[start:end].replace(b"+", b" "))
        start = end
        await trio.lowlevel.checkpoint()
    return decoded


def exclusion(hook: Hook, headers: Mapping[bytes, bytes], values: Values) -> str:
    """Why `When` excludes this request; empty if it does not.

    The text does not name the wanted values, since only administrators may see them.
    """
    for condition in hook.when_headers:
        if (event := headers.get(condition.pointer.lower().encode())) is None:
            return f"The request has no header {condition.pointer}, so it does not match the hook's 'When'."
        if event != condition.value.encode():
            return f"The header {condition.pointer} does not match the hook's 'When'."
    for condition in hook.when:
        if condition.pointer not in values:
            return f"The body has no value at {condition.pointer}, so it does not match the hook's 'When'."
        if not _has_text(values[condition.pointer], condition.value):
            return f"The value at {condition.pointer} does not match the hook's 'When'."
    return ""


def _has_text(value: msgspec.Raw, wanted: str) -> bool:
    """Like a parameter, a number or boolean counts as the text with which it is written."""
    if len(value) > _ESCAPE_BYTES * len(wanted.encode()) + len('""') or (text := bytes(value)) in (b"{}", b"[]"):
        return False
    written = text.decode(errors="replace")
    if written in ("true", "false"):
        return wanted.lower() == written  # YAML also has True and TRUE
    return wanted == (msgspec.json.decode(written, type=str) if written.startswith('"') else written)


def read_parameters(hook: Hook, declared: Sequence[Parameter], values: Values) -> Overrides:
    """The parameters, read like those of any trigger. The leader checks their types and ranges. Raises BadBody."""
    given = {name: values[pointer] for name, pointer in hook.parameters.items() if pointer in values}
    required = {each.name for each in declared if each.required}
    missing = tuple(
        FieldError(f"/Parameters/{name}", f"the parameter '{name}' is required, and the body has no value at {pointer}")
        for name, pointer in hook.parameters.items()
        if name in required and name not in given
    )
    if missing:
        raise BadBody(missing)
    if sum(map(len, given.values())) > _ESCAPE_BYTES * MAX_PARAMETER_BYTES:
        raise BadBody(
            (FieldError("/Parameters", f"the parameters are too long; the limit is {MAX_PARAMETER_BYTES} bytes"),)
        )
    overrides, _ = read_trigger(msgspec.json.encode({"Parameters": given}))
    if error := size_error(overrides.parameters or ()):  # a node has reserved no memory to forward more
        raise BadBody((FieldError("/Parameters", error),))
    return overrides
