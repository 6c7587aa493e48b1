"""Lets a simulation accept the runs of an archive, which has digests in the place of the values of parameters."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from slimjobs.core.decide.commands import Configure
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Parameter
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.state import State


def accept_digests(
    state: State, records: Iterable[tuple[int, Record]], configuration: Configure
) -> tuple[Iterator[tuple[int, Record]], Configure]:
    """The records and the configuration with parameters that take any text. The state is changed alike, in place."""
    for version in state.versions.values():
        version.definition = _untyped(version.definition)
    declared = {
        name: replace(each, definition=_untyped(each.definition)) for name, each in configuration.definitions.items()
    }
    return ((index, _untyped_record(record)) for index, record in records), replace(configuration, definitions=declared)


def _untyped_record(record: Record) -> Record:
    events = (
        replace(each, definition=_untyped(each.definition)) if type(each) is DefinitionDeclared else each
        for each in record.events
    )
    return replace(record, events=tuple(events))


def _untyped(definition: Definition) -> Definition:
    parameters = (Parameter(each.name, required=each.required, default=each.default) for each in definition.parameters)
    return replace(definition, parameters=tuple(parameters))
