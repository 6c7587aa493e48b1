"""Finds the records at which a leader had not observed a dependency yet, which no event states.

The evidence is a run that could have started by the recorded state, and did not.
"""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.decide.runs.admission import first_admission
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunAdmitted, RunId
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.fold import apply_events, begin_record
from slimjobs.projections.state import State, queued_numbers, unpack_queued


def apply_and_find_unobserved(state: State, index: int, record: Record, observed: set[str]) -> set[str]:
    """Apply a record. Returns the dependencies of the runs that it passes over, except those known to be `observed`."""
    admitted = {event.run for event in record.events if type(event) is RunAdmitted}
    unobserved: set[str] = set()
    for _ in _apply_in_steps(state, index, record):
        while state.needed and (first := first_admission(state, state.needed.keys() - unobserved)):
            if first.run in admitted or not (names := _dependencies(state, first.run) - observed):
                break
            unobserved |= names
    # The admissions for a change of readiness are in the next record.
    return set() if record.cause == causes.SURROUNDINGS and not admitted else unobserved


def _apply_in_steps(state: State, index: int, record: Record) -> Iterator[None]:
    """Stops wherever the leader chose a run or found none: before each admission, and at the end."""
    begin_record(state, Index(index), record.at)
    for event in record.events:
        if type(event) is RunAdmitted:
            yield
        apply_events(state, (event,))
    yield


def _dependencies(state: State, run: RunId) -> set[str]:
    packed = state.queued[run]
    return set(state.depends_on(queued_numbers(packed).definition, unpack_queued(packed).overrides))
