"""Remembers which items of a group lack a success, if their job or one after it has `DoneBy`.

Only the group is missing work, and its entry does not tell which of its jobs has failed. Take a group of `a` and `b`:

    02:10  both items fail            each gets a row, and the group is missing
    03:00  a retry of `a` succeeds    its row is removed
    06:00  the deadline of both       only `b` is late

A row counts only while its group is missing or unfinished. The rows are packed into bytes, by the name of the group.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.state import Run, State
from slimjobs.projections.work import identity
from slimjobs.projections.work.failed_runs import MAX_FAILED_RUNS
from slimjobs.projections.work.queries import has_owing_schedule
from slimjobs.projections.work.separate_times import has_separate_times

_ROW: Final = struct.Struct(">10s4s9sQ?")
_WORK_OFFSET: Final = 14


class _Row(NamedTuple):
    group: RunId
    job: bytes
    """A digest of the item's job."""
    work: bytes
    """Equal for the runs with the item's input, whichever time they are for."""
    instant: int
    """The group's scheduled time, or 0."""
    is_separate: bool
    """Only a run for that time does its work."""


def has_failed(state: State, name: str, group: RunId, job: str) -> bool:
    """Whether this run of the group `name` has an item of `job` that has ended, and whose work is not done."""
    return any(_rows_with(state.failed_items.get(name, b""), group + identity.name_digest(job), 0))


def note_failure(state: State, item: Run, group: RunId) -> None:
    """The item has failed for good, or was cancelled."""
    name = state.job_of(group)
    if item.external or name is None or name not in state.current:
        return
    if item.job in state.chains().leading_to_deadline:
        definition = state.versions[state.current[name]].definition
        is_separate = item.overrides.own_time or has_separate_times(state, definition)
        row = _Row(group, identity.name_digest(item.job), _work_of(state, item), item.scheduled_at or 0, is_separate)
        packed = state.failed_items.get(name, b"") + _ROW.pack(*row)
        state.failed_items[name] = packed[-MAX_FAILED_RUNS * _ROW.size :]


def note_success(state: State, run: Run) -> None:
    """Call it for every run, once the missing work has recorded its success."""
    for name in list(state.failed_items):
        if name not in state.current or (name == run.job and _is_all_done(state, run)):
            del state.failed_items[name]
        elif run.job in state.versions[state.current[name]].definition.group_of:
            _remove_done(state, name, run)


def _is_all_done(state: State, group: Run) -> bool:
    name = group.job
    holders = (state.groups.get(each) for each in state.queue_of(group.definition).holders)
    if name in state.failed_runs or any(each.progress.failed for each in holders if each is not None):
        return False
    return not has_owing_schedule(state, name, lambda each: bool(state.owed.by_id[each.schedule].packed_unmet))


def _remove_done(state: State, name: str, run: Run) -> None:
    """A success does the scheduled items with its input, as for any schedule. Of triggered ones, it does the last."""
    packed = state.failed_items[name]
    rows = list(_rows_with(packed, _work_of(state, run), _WORK_OFFSET))
    done = [start for start, row in rows if row.instant and _does_time(run, row)]
    if run.scheduled_at is None:
        done += [start for start, row in rows if not row.instant][-1:]
    kept = bytearray(packed)
    for start in sorted(done, reverse=True):
        del kept[start : start + _ROW.size]
    if kept:
        state.failed_items[name] = bytes(kept)
    else:
        del state.failed_items[name]


def _does_time(run: Run, row: _Row) -> bool:
    if row.is_separate:
        return run.scheduled_at == row.instant
    return row.instant <= (run.scheduled_at or run.enqueued_at)


def _work_of(state: State, run: Run) -> bytes:
    event = identity.work_of_run(state, run).event
    return identity.work_of(state, replace(event, scheduled_at=None), b"").work


def _rows_with(packed: bytes, value: bytes, offset: int) -> Iterator[tuple[int, _Row]]:
    """The rows that have these bytes at this offset, each with its start."""
    found = packed.find(value)
    while found >= 0:
        if found % _ROW.size == offset:
            yield found - offset, _Row._make(_ROW.unpack_from(packed, found - offset))
        found = packed.find(value, found + 1)
