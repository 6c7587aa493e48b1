"""Applies records to the state, with one function per event type, which its topic declares.

The fold accepts every log that `decide` wrote, and raises `BrokenLog` for events that cannot follow each other. It
reads no clock or setting and checks no permission: that was decided before the event was written. Only idempotency
keys change without an event: they expire by the log's time.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Event, Record, extend_chain
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunFailed, RunSucceeded
from slimjobs.eventlog.events.schedules import ScheduleDismissed, ScheduleSkipped
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.cluster import folds as cluster
from slimjobs.projections.definitions import folds as definitions
from slimjobs.projections.notifications import folds as notifications
from slimjobs.projections.old_levels import FIRST_CURRENT_LEVEL
from slimjobs.projections.queues import folds as queues
from slimjobs.projections.runs import folds as runs
from slimjobs.projections.schedules import folds as schedules
from slimjobs.projections.state import State
from slimjobs.projections.topic import Fold, UnexpectedEvent
from slimjobs.projections.work import folds as work
from slimjobs.projections.work.run_folds import settle_overlaps
lazy from slimjobs.projections.old_levels import folds as old_folds

TOPICS: Final = tuple(each.TOPIC for each in (cluster, definitions, queues, runs, schedules, notifications, work))

QUIET_MS: Final = 3_600_000
"""The shortest time without a record that is kept as `State.last_quiet`."""


class BrokenLog(Exception):
    """An event cannot follow the events before it, so this log was not written by these rules."""


def apply(state: State, index: Index, payload: bytes, record: Record) -> None:
    """Folds the record at this index into the state. `payload` is its encoded form, for the hash chain.

    Raises `BrokenLog`; the state is then unusable.
    """
    begin_record(state, index, record.at)
    apply_events(state, record.events)
    end_record(state, payload)


# A leader applies a record while building it, and encodes it only at the end, so it calls the three steps itself.
def begin_record(state: State, index: Index, at: int) -> None:
    """Starts a record with this index and time."""
    if at - state.at >= QUIET_MS and state.at:
        _note_quiet(state, at)
    state.listings.begin_record(index, state.at)
    state.index = index
    state.at = at
    if at >= state.keys.next_expiry:
        state.keys.expire(at)


def _note_quiet(state: State, at: int) -> None:
    """Records the gap before this record as `last_quiet`.

    The previous gap stays if it lasted longer than the time since its end, so that a short gap cannot hide a long
    recent one.
    """
    began, ended = state.last_quiet
    if at - min(state.at, ended) >= ended - began or at < ended:
        state.last_quiet = state.at, at


def apply_events(state: State, events: Iterable[Event]) -> None:
    """Folds events of the current record. Raises `BrokenLog`."""
    for event in events:
        try:
            # Every log begins at level 1. While it has no job, old levels keep nothing, so a new node never loads them.
            if state.level < FIRST_CURRENT_LEVEL and (state.configured or state.schedules.by_id):
                old_folds.apply(state, event, _FOLDS[type(event)])
            else:
                _FOLDS[type(event)](state, event)
        except KeyError as missing:
            raise _broken(state, event, f"names {missing}, which is unknown") from missing
        except UnexpectedEvent as error:
            raise _broken(state, event, str(error)) from error


def end_record(state: State, payload: bytes) -> None:
    """Ends the current record. `payload` is its encoded form."""
    state.chain = extend_chain(state.chain, payload)


def apply_without_runs(state: State, index: Index, record: Record) -> None:
    """Folds a record but skips runs, idempotency keys and notifications, for readers that need only schedules.

    Only the schedules, the cluster, the index and the time then match the full fold. Raises `BrokenLog`.
    """
    begin_record(state, index, record.at)
    for event in record.events:
        if isinstance(event, RunSucceeded | RunFailed | RunDeleted):
            if isinstance(event, RunSucceeded):
                settle_overlaps(state, event.run)
            state.schedules.finished(event.run, event.requeued_as if isinstance(event, RunFailed) else None)
        elif isinstance(event, RunEnqueued) and (version := state.versions.get(event.definition)) is not None:
            state.schedules.record_trigger(event, version.definition, state.level)
        elif isinstance(event, ScheduleSkipped):
            schedules.skip_instants(state, event)
        elif isinstance(event, ScheduleDismissed) and event.schedule not in state.schedules.by_id:
            continue  # an absent schedule that only its failed run has kept in the full state
        elif type(event) not in runs.TOPIC.folds and type(event) not in notifications.TOPIC.folds:
            apply_events(state, (event,))


def _broken(state: State, event: Event, reason: str) -> BrokenLog:
    return BrokenLog(f"{type(event).__name__} at index {state.index} {reason}: {event}")


def apply_clock_reset(state: State, event: ClockReset) -> None:
    """Clamps the times in the state to the new current time. Earlier times stay as they are.

    Shifting them would need the moment at which the clock went wrong, which is unknown. Clamping is safe: everything in
    the log happened no later than now, so no lifetime or deadline ends early.
    """
    for topic in TOPICS:
        topic.reset_clock(state, event.to_ms)


_FOLDS: Final[Mapping[type, Fold]] = {
    ClockReset: apply_clock_reset,
    **{kind: fold for topic in TOPICS for kind, fold in topic.folds.items()},
}
