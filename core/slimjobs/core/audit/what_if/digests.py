"""Lets a simulation accept the runs of an archive, which has digests in the place of values and keys."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import Configure
from slimjobs.core.decide.schedules.management import with_declared_ids
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Parameter, Source
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleId
from slimjobs.projections.state import State

_TRACE_PARENT: Final = f"00-{'1' * 32}-{'1' * 16}-00"
"""Stands in for a digest. Any caller may pass `TRACEPARENT`, but only in this form."""


def accept_digests(
    state: State, records: Iterable[tuple[int, Record]], configuration: Configure
) -> tuple[Iterator[tuple[int, Record]], Configure]:
    """Adapt the records and the configuration so that no digest fails a check, such as that of a parameter's type.

    The definitions in `state` are adapted in the same way, in place.
    """
    for version in state.versions.values():
        version.definition = _untyped(version.definition)
    declared = {
        name: replace(each, definition=_untyped(each.definition)) for name, each in configuration.definitions.items()
    }
    return ((index, _acceptable_record(record)) for index, record in records), replace(
        configuration, definitions=declared
    )


def _acceptable_record(record: Record) -> Record:
    return replace(record, events=tuple(map(_acceptable_event, record.events)))


def _acceptable_event(event: Event) -> Event:
    if type(event) is DefinitionDeclared:
        return replace(event, definition=_untyped(event.definition))
    if type(event) is RunEnqueued and (given := event.overrides.environments):
        variables = (
            replace(each, value=_TRACE_PARENT) if each.name == "TRACEPARENT" and each.value else each for each in given
        )
        return replace(event, overrides=replace(event.overrides, environments=tuple(variables)))
    return event


def _untyped(definition: Definition) -> Definition:
    parameters = (Parameter(each.name, required=each.required, default=each.default) for each in definition.parameters)
    return replace(definition, parameters=tuple(parameters))


def with_recorded_keys(
    events: Iterable[Event], given: Mapping[str, Sequence[Plan]], recorded: Mapping[str, Mapping[ScheduleId, Plan]]
) -> Iterator[Event]:
    """The events of a configuration, with each schedule's concurrency key replaced by its recorded digest.

    Scheduled runs and recorded triggers then have equal keys again.
    """
    keys = dict(_recorded_keys(given, recorded))
    for event in events:
        if type(event) is ScheduleAdded and (key := keys.get(event.plan.overrides.concurrency_key)):
            yield replace(event, plan=replace(event.plan, overrides=replace(event.plan.overrides, concurrency_key=key)))
        else:
            yield event


# A digest cannot be computed without the archive's secret. But the id of a declared schedule is a hash of its plan with
# the plain values, so it confirms which key a recorded plan had.
def _recorded_keys(
    given: Mapping[str, Sequence[Plan]], recorded: Mapping[str, Mapping[ScheduleId, Plan]]
) -> Iterator[tuple[str | None, str | None]]:
    """Pairs of a given schedule's key and its recorded form."""
    for job, plans in given.items():
        for plain in (each.overrides for each in plans if each.overrides.concurrency_key):
            for schedule, plan in recorded.get(job, {}).items():
                overrides = replace(
                    plan.overrides,
                    concurrency_key=plain.concurrency_key,
                    environments=plan.overrides.environments and plain.environments,
                    parameters=plan.overrides.parameters and plain.parameters,
                )
                if schedule in dict(
                    with_declared_ids(Source.CONFIGURATION, {job: [replace(plan, overrides=overrides)]})
                ):
                    yield plain.concurrency_key, plan.overrides.concurrency_key
