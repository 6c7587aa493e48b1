"""Reads a container's environment variables, in Kubernetes' format: literal values and references."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.core.configuration.json_tree import JsonLocation, printable
from slimjobs.core.configuration.readers import (
    JsonObject,
    Reader,
    checked_string,
    known_keys,
    read_array,
    read_boolean,
    read_string,
    read_text,
)
from slimjobs.core.configuration.resources import read_quantity
from slimjobs.eventlog.events.definitions import EnvironmentVariable

KEYS: Final = known_keys("name", "value", "valueFrom")

REFERENCES: Final[Mapping[str, tuple[tuple[str, ...], tuple[str, ...]]]] = {
    "secretKeyRef": (("name", "key"), ("optional",)),
    "configMapKeyRef": (("name", "key"), ("optional",)),
    "fieldRef": (("fieldPath",), ("apiVersion",)),
    "resourceFieldRef": (("resource",), ("containerName", "divisor")),
}
"""Kubernetes' EnvVarSource: the required and the optional keys of each kind of reference."""

_REFERENCE_KINDS: Final = known_keys(*REFERENCES)

_read_name: Final = checked_string(
    lambda name: None if name and "=" not in name else "a variable's name must not be empty or contain '='"
)


def read_environments(location: JsonLocation) -> tuple[EnvironmentVariable, ...] | None:
    """The variables, in order. Each has a unique name, and a value (by default empty) or a reference."""
    names: set[str] = set()

    def read_variable(item: JsonLocation) -> EnvironmentVariable | None:
        fields = JsonObject(item, KEYS)
        name = fields.require("name", _read_name)
        value, reference = fields.get("value", read_text), fields.get("valueFrom", _read_reference)
        if value is not None and reference is not None:
            item.error("a variable can have a value or a valueFrom, not both")
        if name is None:
            return None
        if name in names:
            item.error(f"the variable '{printable(name)}' is set twice")
            return None
        names.add(name)
        return EnvironmentVariable(name, (value or "") if reference is None else None, reference)

    return read_array(location, read_variable, "variables")


def _read_reference(location: JsonLocation) -> bytes | None:
    """Exactly one reference, as canonical JSON."""
    kinds = JsonObject(location, _REFERENCE_KINDS)
    references = {}
    for kind, (required, optional) in REFERENCES.items():
        member = kinds.members.get(kind)
        if member is None or member.value is None:
            continue
        fields = JsonObject(member, known_keys(*required, *optional))
        values: dict[str, object] = {key: fields.require(key, read_string) for key in required}
        values |= {key: fields.get(key, _NOT_STRINGS.get(key, read_string)) for key in optional}
        if fields.is_object:
            references[kind] = {key: value for key, value in values.items() if value is not None}
    if len(references) == 1:
        return msgspec.json.encode(references, order="sorted")
    if kinds.is_object:
        location.error(f"must have exactly one of {', '.join(REFERENCES)}")
    return None


def _read_divisor(location: JsonLocation) -> str | None:
    """A quantity, which a body must write as a string."""
    return None if location.document.is_body and read_string(location) is None else read_quantity(location)


_NOT_STRINGS: Final[Mapping[str, Reader[object]]] = {"optional": read_boolean, "divisor": _read_divisor}
