"""What users call the fields of events, and which added fields text lines leave out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from typing import Final, get_args

import msgspec

from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.cluster import CheckpointAgreed, DefinitionDeclared, DefinitionRemoved
from slimjobs.eventlog.events.declaration import public_name
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Hook, Parameter, ParameterValue
from slimjobs.eventlog.events.levels import addition_of
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import KeyUsed
from slimjobs.eventlog.events.schedules import BackupExpected, BackupRestored

_COMMON_NAMES: Final = {"run": "Id", "runs": "Ids", "note": "Reason", "cpu_ms": "CpuSeconds"}
"""Fields that get another name for users than in the code, in every event."""

_NAMES: Final[Mapping[tuple[type, str], str]] = {
    **{(kind, "name"): "Job" for kind in (DefinitionDeclared, DefinitionRemoved)},
    **{(kind, "index"): "BackupIndex" for kind in (BackupExpected, BackupRestored)},
    (KeyUsed, "lifetime_ms"): "LifetimeMs",
    (BackupExpected, "at"): "BackupAt",
    (CheckpointAgreed, "index"): "Checkpoint",
}
"""Names for users that apply to one event type. No field may be shown as `Index` or `At`, which every event has."""

_AS_CONFIGURED: Final = (EnvironmentVariable, Hook, Parameter, ParameterValue)
"""These are shown whole, as the user wrote them in the configuration, and not field by field."""


def field_name(kind: type, field: str) -> str:
    """The key of a struct's field in an event's JSON."""
    return _NAMES.get((kind, field)) or _COMMON_NAMES.get(field) or _pascal(field)


def _pascal(name: str) -> str:
    return "".join(word.capitalize() for word in name.removesuffix("_ms").split("_"))


@cache
def paths_hidden_in_text(event_type: str) -> tuple[tuple[str, ...], ...]:
    """The keys that lead to each hidden field, such as `("Definition", "Colour")`. A list adds no key to a path."""
    own = (path for kind in get_args(Event) if public_name(kind) == event_type for path in _hidden_paths(kind, ()))
    return (*own, *_hidden_paths(Actor, ("Actor",)))


def _hidden_paths(annotation: object, prefix: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    for argument in get_args(annotation):
        yield from _hidden_paths(argument, prefix)
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct) and annotation not in _AS_CONFIGURED:
        for field in msgspec.structs.fields(annotation):
            path, addition = (*prefix, field_name(annotation, field.name)), addition_of(annotation, field.name)
            if addition is not None and addition.is_hidden_in_text:
                yield path
            else:
                yield from _hidden_paths(field.type, path)
