"""Limits the history by age and size, dropping what is oldest.

At `SlimData__RetentionBytes` the store is trimmed first, and the log follows (see `SizeBudget`). Of a small volume, the
store takes only a share, and gives that up when the volume is nearly full.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.core.history.schema import PAGE_BYTES, PERIOD_MS, store_bytes, wal_of
from slimjobs.core.history.tables import EACH, LAST_SEQ, RUN_BYTES, Tables, json_array, within
from slimjobs.core.history.writer import BATCH_BYTES, HistoryWriter, LogSource, StoreOutdated
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.retention import UNCOUNTED_STORE_BYTES, Retention
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.writer import SEGMENT_BYTES
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import POSITION_BITS, HistoryProgress, StoredRun
from slimjobs.projections.history.statistics import DAY_MS
from slimjobs.projections.history.views import HistoryStart

MIN_STORE_BYTES: Final = 384 * 1024
"""The least that the store may take. Its empty tables take a quarter of this."""

VOLUME_SHARE: Final = 4
RESERVE_SHARE: Final = 5
"""The log keeps eight segments free while it has history to drop. With less than four free, the store shrinks."""

MIN_WAL_BYTES, MAX_WAL_BYTES = 192 * 1024, 8 * 1024 * 1024
ROWS_PER_ROUND: Final = 500
AGE_CHECK_MS: Final = 10_000

INDEX_BYTES: Final = 250
"""Roughly what a run takes in columns and indexes."""


class StoreDisplaced(StoreOutdated):
    """The volume is so full that the store must be removed, and stay away until there is space."""


def size_limit(files: Files, own_bytes: int, budget_bytes: int) -> int:
    """The bytes that the store may take now, with its write-ahead log. It takes `own_bytes`.

    `budget_bytes` is what the log leaves of `SlimData__RetentionBytes`. Raises `StoreDisplaced`.
    """
    volume = files.volume()
    available = volume.free - volume.allowance + own_bytes
    reserve = min(volume.total // RESERVE_SHARE, 4 * SEGMENT_BYTES)
    if available - reserve < MIN_STORE_BYTES:
        raise StoreDisplaced("the log needs the free space that is left")
    limit = min(UNCOUNTED_STORE_BYTES + max(0, budget_bytes), available - reserve)
    if available // VOLUME_SHARE < limit:  # only then can the size of the log matter, which takes a call per segment
        limit = min(limit, (available + _log_bytes(files)) // VOLUME_SHARE)
    return max(MIN_STORE_BYTES, limit)


def _log_bytes(files: Files) -> int:
    size = 0
    for name in segment_names(files):
        with suppress(FileNotFoundError):
            size += files.size_of(name)
    return size


class BoundedWriter(HistoryWriter):
    """The writer of a node's store, which keeps within the node's limits."""

    def __init__(self, path: Path, log: LogSource, retention: Retention, first_index: int = 1) -> None:
        self._limit = size_limit(log.files, store_bytes(path), retention.bytes)
        super().__init__(path, log, first_index)
        self._path, self._wal_path, self._retention = path, wal_of(path), retention
        self._aged_at = 0

    def step(self, through: int, now_ms: int) -> bool:
        """Do a bounded amount of work, as in `advance`. Returns whether more can be done at once."""
        if not self._path.exists():
            raise StoreOutdated("its file was removed")
        if self.make_space():
            return True
        if self._wal_bytes() > self._limit // 2:
            return False  # until the queries have ended that prevent a checkpoint
        self.advance(through, min(BATCH_BYTES, self._limit // 32))
        if self.index < through:
            return True
        if abs(now_ms - self._aged_at) >= AGE_CHECK_MS:
            if trim_by_age(self, max(0, now_ms - int(self._retention.days * DAY_MS)), self.log_first_index()):
                return True
            self._aged_at = now_ms
        return self.make_space()

    def make_space(self) -> bool:
        """Take one step towards the size limit. Returns whether one was needed and possible."""
        own_bytes = store_bytes(self._path)
        budget_bytes = self._retention.bytes
        if (budget := self._log.budget) is not None:
            budget.store_start = self.progress.start.index
            budget_bytes -= budget.log_bytes_from(self.progress.start.index)
        self._limit = size_limit(self._log.files, own_bytes, budget_bytes)
        tables, file_limit = self.tables, self._limit - min(self._limit // 4, 4 * MAX_WAL_BYTES)
        pages = tables.number("PRAGMA page_count")
        # A checkpoint syncs twice, so they get rarer as the file grows. Only a checkpoint shortens the file.
        max_wal_bytes = min(max(MIN_WAL_BYTES, pages * PAGE_BYTES // 8), MAX_WAL_BYTES, self._limit // 8)
        if self._wal_bytes() > max_wal_bytes or own_bytes > self._limit:
            tables.value("PRAGMA wal_checkpoint(TRUNCATE)")
        excess = pages - file_limit // PAGE_BYTES
        if excess <= 0 or self._wal_bytes() > self._limit // 2:
            return False
        if free := tables.number("PRAGMA freelist_count"):
            released = min(excess, free, max(16, min(1024, file_limit // PAGE_BYTES // 16)))
            tables.connection.executescript(f"PRAGMA incremental_vacuum({released})")
            return True
        return trim_by_size(self, excess * PAGE_BYTES + file_limit // 50)

    def _wal_bytes(self) -> int:
        try:
            return self._wal_path.stat().st_size
        except FileNotFoundError:
            return 0


def trim_by_age(writer: HistoryWriter, before_ms: int, log_first_index: int) -> bool:
    """Drop some rows from before a time that the log no longer has either. Returns whether there were any."""
    tables, before_seq = writer.tables, log_first_index << POSITION_BITS
    select = "SELECT body FROM runs INDEXED BY runs_by_end WHERE ended_at < ? AND seq < ? AND NOT listed LIMIT ?"
    runs = tables.bodies(StoredRun, select, (before_ms, before_seq, ROWS_PER_ROUND))
    runs = [row for row in runs if row.end_index < log_first_index]
    changes = _oldest(tables, "changes", before_ms, before_seq)
    if not runs and not changes:
        return False
    with writer.transaction() as mapper:
        _drop_runs(writer, mapper, runs)
        if changes and not runs:
            _move_start(writer.progress, changes[-1][0] >> POSITION_BITS, max(at for _, at, _ in changes))
        _drop_leftovers(writer)
    return True


def trim_by_size(writer: HistoryWriter, excess_bytes: int) -> bool:
    """Drop some of the oldest rows, up to about `excess_bytes`. Returns whether there were any.

    Runs that have left the lists go first, then changes, and only then the other runs.
    """
    tables = writer.tables
    sizes = f"SELECT seq, ended_at, {RUN_BYTES} + {INDEX_BYTES} AS size FROM runs"
    expired = f"{sizes} INDEXED BY runs_by_end WHERE ended_at >= 0 AND NOT listed ORDER BY ended_at LIMIT ?"
    found = tables.tuples(tuple[int, int, int], "ended_at, seq, size", expired, (ROWS_PER_ROUND,))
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
    """The `seq`, time and size of the first rows of a table, as far as they are before a time and a `seq`."""
    select = f"SELECT seq, at, length(body) AS size FROM {table} WHERE seq < ? ORDER BY seq LIMIT ?"
    rows = sorted(tables.tuples(tuple[int, int, int], "seq, at, size", select, (before_seq, ROWS_PER_ROUND)))
    return rows[: next((count for count, (_, at, _) in enumerate(rows) if at >= before_ms), len(rows))]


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
    seqs = json_array(row.seq for row in runs)
    for table in ("runs", "triggers", "outputs"):
        writer.tables.connection.execute(f"DELETE FROM {table} WHERE seq IN {EACH}", (seqs,))


def _move_start(progress: HistoryProgress, index: int, at: int) -> None:
    """Note that something of this index and time was dropped. A time after the present is from before a clock reset."""
    at = min(at, progress.at or at)
    progress.dropped = HistoryStart(max(progress.dropped.index, index + 1), max(progress.dropped.at, at + 1))
    start = progress.start
    progress.start = HistoryStart(max(start.index, index + 1), max(start.at, at + 1), start.partial)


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
