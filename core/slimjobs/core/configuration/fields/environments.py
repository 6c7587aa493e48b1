"""Reads a container's environment variables, in Kubernetes' format or SlimFaas': literal values and references."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.core.configuration import readers
from slimjobs.core.configuration.fields.resources import read_quantity
from slimjobs.core.json.tree import JsonLocation, JsonMembers, printable
from slimjobs.eventlog.events.definitions import EnvironmentVariable

KEYS: Final = readers.known_keys("name", "value", "valueFrom")

REFERENCES: Final[Mapping[str, tuple[tuple[str, ...], tuple[str, ...]]]] = {
    "secretKeyRef": (("name", "key"), ("optional",)),
    "configMapKeyRef": (("name", "key"), ("optional",)),
    "fieldRef": (("fieldPath",), ("apiVersion",)),
    "resourceFieldRef": (("resource",), ("containerName", "divisor")),
}
"""Kubernetes' EnvVarSource: the required and the optional keys of each kind of reference."""

SLIMFAAS_REFERENCES: Final[Mapping[str, str]] = {
    "SecretRef": "secretKeyRef",
    "ConfigMapRef": "configMapKeyRef",
    "FieldRef": "fieldRef",
    "ResourceFieldRef": "resourceFieldRef",
}
"""SlimFaas has references beside the name, under these keys. They become Kubernetes' here, before any rule applies."""

FILE_RULE: Final = "only a job's definition can take a variable from a file"

_NO_REFERENCE: Final = ("name", "value")
_ALL_KEYS: Final = readers.known_keys(*KEYS.values(), *SLIMFAAS_REFERENCES)
_REFERENCE_KINDS: Final = readers.known_keys(*REFERENCES, "file")

_read_path: Final = readers.checked_string(
    lambda path: None if path.startswith("/") else "must be an absolute path, such as /run/secrets/db"
)
_read_name: Final = readers.checked_string(
    lambda name: None if name and "=" not in name else "a variable's name must not be empty or contain '='"
)


def read_environments(location: JsonLocation) -> tuple[EnvironmentVariable, ...] | None:
    """The variables, in order. Each has a unique name, and a value (by default empty) or a reference."""
    if isinstance(location.value, JsonMembers) and not location.document.is_body:
        return _read_mapping(location)
    names: set[str] = set()

    def read_variable(item: JsonLocation) -> EnvironmentVariable | None:
        fields = readers.JsonObject(item, _ALL_KEYS)
        name = fields.require("name", _read_name)
        value = fields.get("value", readers.read_text)
        reference, file = fields.get("valueFrom", _read_reference) or (None, "")
        if value is not None and (reference or file):
            item.error("a variable can have a value or a valueFrom, not both")
        given = [key for key, member in fields.members.items() if key not in _NO_REFERENCE and member.value is not None]
        if len(given) > 1:
            item.error(f"a variable can have only one reference, not {' and '.join(given)}")
        elif given and (kind := SLIMFAAS_REFERENCES.get(given[0])):  # as in SlimFaas, it wins over a value
            source = _read_source(fields.members[given[0]], kind, empty_is_absent=True)
            reference = None if source is None else msgspec.json.encode({kind: source}, order="sorted")
        if name is None:
            return None
        if name in names:
            item.error(f"the variable '{printable(name)}' is set twice")
            return None
        names.add(name)
        if file:
            return EnvironmentVariable(name, file=file)
        return EnvironmentVariable(name, (value or "") if reference is None else None, reference)

    return readers.read_array(location, read_variable, "variables")


def _read_mapping(location: JsonLocation) -> tuple[EnvironmentVariable, ...] | None:
    """Read variables that are written as an object of names and literal values.

    An object such as `{name: A, value: b}` is refused: it is an entry of the array form without its dash or brackets.
    """
    entry_keys = [key for key, _ in location.members() if key.lower() in _ALL_KEYS]
    if entry_keys not in ([], ["NAME"], ["VALUE"]):
        location.expected(f"an array, since '{entry_keys[0]}' is a key of its entries (in YAML, write '- name: ...')")
        return None
    variables: dict[str, EnvironmentVariable] = {}
    for name, member in location.members():
        location.document.count_value()
        if member.value is None:  # in YAML's `{A: x,y}` this name is a part of a value, so the error must not show it
            advice = "write \"\" for an empty one, and put text with ',' or '#' in quotes"
            location.error(f"variable number {member.index + 1} has no value; {advice}")
        elif isinstance(member.value, JsonMembers):
            member.expected("text (a reference needs the array form, with name and valueFrom)")
        elif name in variables:
            member.error("this variable is set twice", at_key=True)
        elif _read_name(msgspec.structs.replace(member, value=name)):
            variables[name] = EnvironmentVariable(name, readers.read_text(member) or "")
    return tuple(variables.values())


def _read_reference(location: JsonLocation) -> tuple[bytes | None, str] | None:
    """Exactly one reference: Kubernetes' as canonical JSON, or the path of a file."""
    kinds = readers.JsonObject(location, _REFERENCE_KINDS)
    references = {}
    for kind in REFERENCES:
        member = kinds.members.get(kind)
        if member is not None and member.value is not None and (source := _read_source(member, kind)) is not None:
            references[kind] = source
    file, is_body = kinds.members.get("file"), location.document.is_body
    if file is not None and file.value is not None:
        if is_body:
            file.error(FILE_RULE)
            return None
        if not references:
            return None, _read_path(file) or ""
    elif len(references) == 1:
        return msgspec.json.encode(references, order="sorted"), ""
    if kinds.is_object:
        location.error(f"must have exactly one of {', '.join(REFERENCES if is_body else _REFERENCE_KINDS.values())}")
    return None


def _read_source(location: JsonLocation, kind: str, *, empty_is_absent: bool = False) -> dict[str, object] | None:
    """The fields of a reference of this kind. SlimFaas writes an optional one that is unset as an empty string."""
    required, optional = REFERENCES[kind]
    fields = readers.JsonObject(location, readers.known_keys(*required, *optional))
    values: dict[str, object] = {key: fields.require(key, readers.read_string) for key in required}
    for key in optional:
        if not (empty_is_absent and key in fields.members and fields.members[key].value == ""):
            values[key] = fields.get(key, _NOT_STRINGS.get(key, readers.read_string))
    return {key: value for key, value in values.items() if value is not None} if fields.is_object else None


def _read_divisor(location: JsonLocation) -> str | None:
    """A quantity, which a body must write as a string."""
    return None if location.document.is_body and readers.read_string(location) is None else read_quantity(location)


_NOT_STRINGS: Final[Mapping[str, readers.Reader[object]]] = {"optional": readers.read_boolean, "divisor": _read_divisor}
