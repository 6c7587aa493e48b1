"""Drops the oldest rows of the history. `limits` decides when."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.node.history.store.schema import PERIOD_MS
from slimjobs.core.node.history.store.tables import LAST_SEQ, RUN_BYTES, Tables, within
from slimjobs.core.node.history.store.writer import HistoryWriter
from slimjobs.projections.history.gaps import gaps_of, start_after, union
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import POSITION_BITS, HistoryProgress, StoredRun
from slimjobs.projections.history.views import HistoryStart

ROWS_PER_ROUND: Final = 500

SKIPS_PER_ROUND: Final = 20
"""Each may change another page of their index, and the transaction must fit a volume that is almost full."""

INDEX_BYTES: Final = 250
"""Roughly what a run takes in columns and indexes."""


def trim_by_age(writer: HistoryWriter, before_ms: int, log_first_index: int) -> bool:
    """Drop some rows that are older than `before_ms` and no longer in the log. Returns whether there were any."""
    tables, before_seq = writer.tables, log_first_index << POSITION_BITS
    select = "SELECT body FROM runs INDEXED BY runs_by_end WHERE ended_at < ? AND seq < ? AND NOT listed LIMIT ?"
    runs = tables.bodies(StoredRun, select, (before_ms, before_seq, ROWS_PER_ROUND))
    runs = [row for row in runs if row.end_index < log_first_index]
    changes = _oldest(tables, "changes", before_ms, before_seq)
    if not runs and not changes:
        return _drop_skips(writer, before_ms, before_seq)
    with writer.transaction() as mapper:
        _drop_runs(writer, mapper, runs)
        if changes and not runs:
            _move_start(writer.progress, changes[-1][0] >> POSITION_BITS, max(at for _, at, _ in changes))
        _drop_leftovers(writer)
    return True


def trim_by_size(writer: HistoryWriter, excess_bytes: int) -> bool:
    """Drop some of the oldest rows, up to about `excess_bytes`. Returns whether there were any.

    Expired and deleted runs go first, then changes, and only then the other runs. Skips go before any later run.
    """
    tables = writer.tables
    sizes = f"SELECT seq, ended_at, {RUN_BYTES} + {INDEX_BYTES} AS size FROM runs"
    expired = f"{sizes} INDEXED BY runs_by_end WHERE ended_at >= 0 AND NOT listed ORDER BY ended_at LIMIT ?"
    found = tables.tuples(tuple[int, int, int], "ended_at, seq, size", expired, (ROWS_PER_ROUND,))
    if _drop_skips(writer, min(found)[0] if found else LAST_SEQ):
        return True
    changes = [] if found else _oldest(tables, "changes") or _oldest(tables, "dependencies")
    if not found and not changes:
        found = tables.tuples(tuple[int, int, int], "0, seq, size", f"{sizes} ORDER BY seq LIMIT ?", (ROWS_PER_ROUND,))
    if not found and not changes:
        return False
    with writer.transaction() as mapper:
        seqs = within(((seq, size) for _, seq, size in sorted(found)), excess_bytes)
        _drop_runs(writer, mapper, tables.at(StoredRun, "runs", seqs))
        if changes:
            count = len(within(((seq, size) for seq, _, size in changes), excess_bytes))
            _move_start(
                writer.progress, changes[count - 1][0] >> POSITION_BITS, max(at for _, at, _ in changes[:count])
            )
            tables.connection.execute("DELETE FROM dependencies WHERE seq <= ?", (changes[count - 1][0],))
        _drop_leftovers(writer)
    return True


def _oldest(
    tables: Tables, table: str, before_ms: int = LAST_SEQ, before_seq: int = LAST_SEQ
) -> list[tuple[int, int, int]]:
    """The `seq`, time and size of a table's first rows, as long as they precede `before_ms` and `before_seq`."""
    select = f"SELECT seq, at, length(body) AS size FROM {table} WHERE seq < ? ORDER BY seq LIMIT ?"
    rows = sorted(tables.tuples(tuple[int, int, int], "seq, at, size", select, (before_seq, ROWS_PER_ROUND)))
    return rows[: next((count for count, (_, at, _) in enumerate(rows) if at >= before_ms), len(rows))]


def _drop_skips(writer: HistoryWriter, before_ms: int, before_seq: int = LAST_SEQ) -> bool:
    """Drop some of the `_oldest` skips. The history's start stays, since no list of runs or changes gets shorter."""
    skips = _oldest(writer.tables, "skips", before_ms, before_seq)[:SKIPS_PER_ROUND]
    if skips:
        with writer.transaction():
            writer.tables.connection.execute("DELETE FROM skips WHERE seq <= ?", (skips[-1][0],))
    return bool(skips)


def _drop_runs(writer: HistoryWriter, mapper: RowMapper, runs: list[StoredRun]) -> None:
    progress = writer.progress
    for row in runs:
        mapper.forget(row)
    if ended := [row for row in runs if row.ended_at >= 0]:
        _move_start(progress, max(row.end_index for row in ended), max(row.ended_at for row in ended))
    if len(ended) < len(runs):  # they will end after the start, and be missing
        _move_start(progress, progress.index, progress.at)
        progress.start = msgspec.structs.replace(progress.start, partial=True)
        progress.dropped_unfinished = True
    writer.tables.delete_runs(row.seq for row in runs)


def _move_start(progress: HistoryProgress, index: int, at: int) -> None:
    """Move the start of the history past a dropped row with this index and time.

    A time in the future stems from before a clock reset, and counts as the present.
    """
    at = min(at, progress.at or at)
    progress.dropped = HistoryStart(max(progress.dropped.index, index + 1), max(progress.dropped.at, at + 1))
    start = start_after(union(gaps_of(progress.start), gaps_of(progress.dropped)))
    progress.start = msgspec.structs.replace(start, partial=progress.start.partial)


def _drop_leftovers(writer: HistoryWriter) -> None:
    """Drop the changes before the start, and the rows that only dropped runs needed."""
    tables, progress = writer.tables, writer.progress
    execute = tables.connection.execute
    execute("DELETE FROM changes WHERE seq < ?", (progress.dropped.index << POSITION_BITS,))
    oldest = next(iter(tables.bodies(StoredRun, "SELECT body FROM runs ORDER BY seq LIMIT 1")), None)
    needed_from = min(progress.dropped.index, LAST_SEQ if oldest is None else oldest.index) << POSITION_BITS
    execute(
        """DELETE FROM dependencies WHERE seq < ?1 AND EXISTS (
            SELECT 1 FROM dependencies AS later
            WHERE later.name = dependencies.name AND later.seq > dependencies.seq AND later.seq < ?1)""",
        (needed_from,),
    )
    execute(
        "DELETE FROM periods WHERE period < ?1 AND last_enqueued < ?2 AND (first_ended < ?2 OR first_ended = ?3)",
        (progress.dropped.at // PERIOD_MS, LAST_SEQ if oldest is None else oldest.seq, LAST_SEQ),
    )
    if progress.start.partial and not progress.dropped_unfinished and progress.start.index > progress.snapshot_index:
        progress.start = msgspec.structs.replace(progress.start, partial=oldest is not None and oldest.partial)
    execute(
        """DELETE FROM callers WHERE NOT EXISTS (SELECT 1 FROM runs WHERE runs.caller = callers.caller)
            AND caller NOT IN (SELECT caller FROM changes WHERE caller IS NOT NULL)"""
    )
    execute("DELETE FROM definitions WHERE replaced < ?", (needed_from,))
