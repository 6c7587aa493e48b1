"""Brings a store to the state of a snapshot, and keeps the rows that it has.

This is how a store begins when the log no longer starts at index 1, and how it continues when the log no longer has its
next record. What lies between the store's end and the snapshot becomes a gap.

1. If the store is ahead of the snapshot, its later runs are removed, since the log will bring them again.
2. Every run that had not expired is closed, as if it had expired during the gap.
3. The runs of the snapshot are stored. They replace the closed rows of the same runs, and keep their details.

All steps work in small transactions, and may be repeated after a crash.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from typing import Final

from msgspec.structs import replace

from slimjobs.core.node.history.store.merging import save_snapshot_runs
from slimjobs.core.node.history.store.schema import NOT_SUCCEEDED, PERIOD_MS, STATUS_CODES
from slimjobs.core.node.history.store.tables import LAST_SEQ, Tables
from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.projections.history.gaps import gaps_of, parts_within, start_after, union
from slimjobs.projections.history.mapping import NewRows, RowMapper
from slimjobs.projections.history.merging import closed_run
from slimjobs.projections.history.rows import (
    POSITION_BITS,
    UNKNOWN_POSITIONS,
    HistoryProgress,
    StoredDependency,
    StoredRun,
)
from slimjobs.projections.history.seeding import rows_of_state, slices_before
from slimjobs.projections.history.views import HistoryGap, HistoryStatus
from slimjobs.projections.runs.follow_ups import cluster_ids
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import LoggedEvent, State

EVENT_BYTES: Final = 50
"""An event of a snapshot or of a large record counts as this much of the log."""

ROWS_PER_TRANSACTION: Final = 50
ROW_BYTES: Final = 10 * EVENT_BYTES

LATE_EVENTS_MS: Final = 3_600_000
"""A run may get its output and notifications after it has expired. So runs that ended up to this long before a gap
are copied again."""

Transaction = Callable[[], AbstractContextManager[RowMapper]]

_MAY_HOLD_SLOT: Final = f"{NOT_SUCCEEDED} AND status = {STATUS_CODES[HistoryStatus.DELETED]} AND admitted_at >= 0"


def seed(
    tables: Tables,
    transaction: Transaction,
    progress: HistoryProgress,
    state: State,
    schedules: Iterable[Schedule],
    runs: Iterable[list[LoggedEvent]],
    first: int,
) -> Iterator[int]:
    """Store what a snapshot knows of the time before the index `first`. Yields the work done, in bytes of log.

    `state` lacks the schedules and runs. `first` follows the snapshot, except in a log that release 0.1.0 has left.
    """
    ended_at, is_before_snapshot, clusters = progress.at, first <= state.index, cluster_ids(state)
    with transaction():
        _begin(tables, progress, state, first)
        for rows in rows_of_state(state, schedules, first):
            tables.save(rows)
        if not is_before_snapshot:
            _end_restrictions(tables, state)
    del state
    yield from _remove_from(tables, transaction, first)
    for condition in ("listed", _MAY_HOLD_SLOT):
        yield from _close_runs(tables, transaction, condition, ended_at)
    progress.loads.clear()
    for events, override_bytes in slices_before(runs, first):
        with transaction() as mapper:
            save_snapshot_runs(tables, mapper, events, first - 1, clusters)
            progress.start = replace(progress.start, partial=progress.start.partial or progress.start.index == first)
        yield EVENT_BYTES * len(events) + override_bytes
    if is_before_snapshot:
        progress.at = 0


def _begin(tables: Tables, progress: HistoryProgress, state: State, first: int) -> None:
    """Note the gap, and remove what the snapshot replaces."""
    recent = "SELECT min(first_ended) FROM periods WHERE period >= ?", ((progress.at - LATE_EVENTS_MS) // PERIOD_MS,)
    listed = tables.number("SELECT min(seq) FROM runs WHERE listed", default=LAST_SEQ)
    oldest_run = min(listed, tables.number(*recent, default=LAST_SEQ)) >> POSITION_BITS
    future = HistoryGap(progress.index + 1, progress.at, min(oldest_run, progress.index), end=LAST_SEQ)
    past = HistoryGap(end=first, to_ms=state.at, partial=first <= state.index)
    progress.start = start_after(parts_within(past, union(gaps_of(progress.start), [future])))
    progress.index, progress.at, progress.events_ahead, progress.snapshot_index = first - 1, state.at, 0, state.index
    progress.backfill = b""
    progress.level = state.level
    execute = tables.connection.execute
    execute("DELETE FROM subjects")
    execute("DELETE FROM dependencies WHERE seq >= ?", (first << POSITION_BITS,))
    execute("UPDATE definitions SET replaced = ? WHERE replaced IS NULL", (state.index << POSITION_BITS,))


def _end_restrictions(tables: Tables, state: State) -> None:
    """End the pauses, limits and pools that the snapshot no longer has, or they would explain all later waits."""
    select = """SELECT body FROM dependencies
        WHERE seq < ? AND seq IN (SELECT max(seq) FROM dependencies WHERE instr(name, '/') GROUP BY name)"""
    latest = tables.bodies(StoredDependency, select, (state.index << POSITION_BITS | UNKNOWN_POSITIONS,))
    ended = sorted(each.event.name for each in latest if not each.event.ready)
    first_seq = (state.index + 1 << POSITION_BITS) - len(ended)
    rows = [StoredDependency(seq, state.at, DependencyChanged(name, True)) for seq, name in enumerate(ended, first_seq)]
    tables.save(NewRows(dependencies=rows))


def _remove_from(tables: Tables, transaction: Transaction, first: int) -> Iterator[int]:
    select = "SELECT body FROM runs WHERE seq >= ? ORDER BY seq DESC LIMIT ?"
    while runs := tables.bodies(StoredRun, select, (first << POSITION_BITS, ROWS_PER_TRANSACTION)):
        with transaction() as mapper:
            for row in runs:
                mapper.forget(row)
            tables.delete_runs(row.seq for row in runs)
        yield ROW_BYTES * len(runs)


def _close_runs(tables: Tables, transaction: Transaction, condition: str, at: int) -> Iterator[int]:
    select, after = f"SELECT body FROM runs WHERE {condition} AND seq > ? ORDER BY seq LIMIT ?", -1
    while runs := tables.bodies(StoredRun, select, (after, ROWS_PER_TRANSACTION)):
        with transaction() as mapper:
            closed = {row.id: closed_run(row, at) for row in runs if row.listed or row.holds_slot}
            for row in runs:
                if row.ended_at < 0:
                    mapper.count(closed[row.id])
            tables.save(NewRows(runs=closed))
        after = max(row.seq for row in runs)
        yield ROW_BYTES * len(runs)
