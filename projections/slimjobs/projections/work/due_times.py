"""Keeps what `DoneBy` needs to know of missing work, once its runs have left the state.

Take an invoice with `DoneBy: 15m`:

    09:00  it is triggered           the run has the due time 09:00
    09:05  it fails, and expires     its entry has only the time of the failure, so the due time is kept here
    09:15  the entry is late

A scheduled time is its own due time. It needs only a note if it is missing because a backfill has failed. Runs without
a `DueTime` leave nothing here.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from itertools import starmap
from typing import Final

from msgspec.structs import replace

from slimjobs.eventlog.events.runs import DueTime
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.state import State
from slimjobs.projections.topic import SnapshotTable
from slimjobs.projections.work.failed_runs import Failed
from slimjobs.projections.work.owed import Owed

_INSTANT_AND_REQUEST: Final = struct.Struct(">QQ")

_Row = tuple[str, bytes, tuple[DueTime, ...]]


# Failed triggered runs and follow-ups -------------------------------------------------------------------------------


def note_entry(state: State, name: str, work: bytes, due: DueTime | None, *, is_new: bool) -> None:
    """An entry was added, or its work has failed again. It keeps its first due time and its latest."""
    if due is None and name not in state.failed_due_times:
        return
    by_work = state.failed_due_times.get(name, {})
    known = by_work.pop(work, ())
    kept = () if is_new else known
    if due is not None and (not kept or due.at > kept[-1].at):
        kept = *kept[:1], replace(due, deadline=None)
    if kept:
        by_work[work] = kept
    row = state.failed_runs[name]
    if len(by_work) > 2 * row.length:  # the removal of an entry leaves its due times behind
        by_work = {each.work: by_work[each.work] for each in row.entries() if each.work in by_work}
    state.failed_due_times[name] = by_work


def of_entry(state: State, name: str, entry: Failed) -> tuple[DueTime, ...]:
    """The oldest first. Empty if its work has no deadline."""
    return state.failed_due_times.get(name, {}).get(entry.work, ())


def move_entry(state: State, former: str, name: str, entry: Failed) -> None:
    """The entry has moved from one list to another."""
    if known := of_entry(state, former, entry):
        state.failed_due_times.setdefault(name, {})[entry.work] = known


def reset_clock(state: State, at: int) -> None:
    for by_work in state.failed_due_times.values():
        for work, known in by_work.items():
            by_work[work] = tuple(DueTime(at, each.zone) if each.at > at else each for each in known)


def _save(state: State) -> Iterator[_Row]:
    for name, by_work in sorted(state.failed_due_times.items()):
        yield from ((name, work, by_work[work]) for work in sorted(by_work))


def _restore(state: State, row: _Row) -> None:
    name, work, due_times = row
    state.failed_due_times.setdefault(name, {})[work] = due_times


TABLE: Final = SnapshotTable(82, tuple[str, bytes, tuple[DueTime, ...]], _save, _restore)


# Scheduled times ----------------------------------------------------------------------------------------------------


def note_new_time(state: State, schedule: ScheduleId, instant: int, due: DueTime | None) -> None:
    """A run with this due time has left a time unmet that was not unmet before."""
    owed = state.owed.by_id.get(schedule)
    if owed is not None and due is not None and due.requested_at is not None:
        requests = {**requests_of(owed), instant: due.requested_at}
        unmet = {each.instant for each in owed.unmet()}
        kept = (each for each in requests.items() if each[0] in unmet)
        owed.packed_requests = b"".join(starmap(_INSTANT_AND_REQUEST.pack, kept))


def requests_of(owed: Owed) -> dict[int, int]:
    """The times that are unmet only because a person has asked for a run of them, each with when that was."""
    return dict(_INSTANT_AND_REQUEST.iter_unpack(owed.packed_requests))
