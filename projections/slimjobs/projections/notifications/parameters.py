"""What a message carries to say whose work it is about: the values of `Shown` parameters, and aliases of schedules.

The fold copies them from the state, so they are in no further event, and a message needs no history for them.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import starmap
from typing import Final

from slimjobs.eventlog.events.definitions import Definition, NotifyOutcome
from slimjobs.eventlog.events.faults import Fault, FaultMessageQueued
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.notifications.tables import RunParameters, SentAlias, SentValue
from slimjobs.projections.runs.parameters import shown_values
from slimjobs.projections.state import Run, State

MAX_VALUE_BYTES: Final = 256
"""For all values of one run together, in UTF-8."""

_PLAIN_BYTES: Final = 256
"""About the memory of a pending notification without values."""


def values_to_send(state: State, run: Run) -> tuple[SentValue, ...]:
    """The shown values of a run that is ending, in the order of their declaration."""
    version = state.versions[run.definition]
    if not any(each.shown for each in version.definition.parameters):  # most runs need not decode their input
        return ()
    values = shown_values(version.definition, state.present_definition(version), state.with_input(run).overrides)
    return tuple(starmap(SentValue, values_that_fit(values).items()))


def values_that_fit(values: Mapping[str, str]) -> dict[str, str | None]:
    """A value is sent whole or not at all. The longest become None first, so a long text does not displace an id."""
    kept = {}
    total = 0
    for size, name in sorted((len(value.encode()), name) for name, value in values.items()):
        total += size
        if total <= MAX_VALUE_BYTES:
            kept[name] = values[name]
    return {name: kept.get(name) for name in values}


def aliases_to_send(state: State, schedules: Iterable[ScheduleId | None]) -> tuple[SentAlias, ...]:
    """The aliases of these schedules. A schedule that was removed, or has no alias, is left out."""
    found = (state.schedules.by_id.get(each) for each in dict.fromkeys(schedules) if each is not None)
    return tuple(SentAlias(each.schedule, each.alias) for each in found if each is not None and each.alias)


def aliases_of_faults(state: State, message: FaultMessageQueued) -> tuple[SentAlias, ...]:
    """They include those of removed schedules whose work the message names as given up."""
    faults = (*message.began.listed, *message.ended.listed, *message.ongoing.listed, *message.notices.listed)
    schedules = dict.fromkeys(each for fault in faults for each in (fault.schedule, *fault.further_schedules))
    given_up = (each for fault in faults if fault.key in state.given_up for each in state.given_up[fault.key].named)
    removed = (each for each in given_up if each.alias and each.schedule not in state.schedules.by_id)
    of_removed = (SentAlias(each.schedule, each.alias) for each in removed if each.schedule is not None)
    return *aliases_to_send(state, schedules), *of_removed


def cancellation_bytes(definition: Definition) -> int:
    """About the most memory that the notifications about one cancelled run take, with their values."""
    webhooks = sum(NotifyOutcome.CANCELLED in each.on for each in definition.notify)
    names = sum(len(each.name) for each in definition.parameters if each.shown)
    return webhooks * (_PLAIN_BYTES + (names + MAX_VALUE_BYTES if names else 0))


def parameters_of_faults(state: State, message: FaultMessageQueued) -> RunParameters:
    """The values of the failed runs in a message. A reminder leaves out those that are no longer `Shown`."""
    found = []
    for fault in message.faults:
        if fault.failed_run is None:
            continue
        present = state.definition_for(fault.job)
        if present is None:
            continue
        names = {each.name for each in present.definition.parameters if each.shown}
        values = tuple(each for each in _values_of(state, fault) if each.name in names)
        if values:
            found.append((fault.failed_run.run, values))
    return tuple(found)


def _values_of(state: State, fault: Fault) -> tuple[SentValue, ...]:
    failures = state.faults.failures.get(fault.job)
    if failures is not None and failures.last == fault.failed_run:
        return failures.parameters
    return state.old_rules.values_of_earlier_failure(state, fault)
