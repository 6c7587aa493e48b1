"""Builds a history store from the records of an archive, with the mapping and seeding that a node uses for its own.

Unlike a node, an archive may have no snapshot after a gap, or only a much later one. A run that was unfinished before
the gap then goes on if a later event shows that it had not ended. Otherwise its outcome is unknown.
"""

from __future__ import annotations

import sqlite3
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from msgspec.structs import replace

from slimjobs.core.audit.archive.seeds import PROGRESS_EVENTS, GapSeed
from slimjobs.core.node.history.store import seeding
from slimjobs.core.node.history.store.schema import open_for_reading, open_for_writing
from slimjobs.core.node.history.store.tables import EACH, Meta, Tables, json_array
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.history.mapping import NewRows, RowMapper
from slimjobs.projections.history.merging import closed_run, inherit_caller
from slimjobs.projections.history.rows import HistoryProgress, StoredRun
from slimjobs.projections.history.rules import locate, map_events, slices
from slimjobs.projections.history.views import HistoryStart


def build_history(
    records: Iterable[tuple[int, Record]], seeds: Sequence[GapSeed], path: Path, start: HistoryStart, ends_at: int
) -> sqlite3.Connection:
    """Create the store at this path, and open it for reading. `start` and `ends_at` are those of the whole archive."""
    with closing(open_for_writing(path)) as connection:
        connection.executescript("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2000")
        tables = Tables(connection)
        builder = _Builder(tables, iter(records))
        for seed in seeds:
            builder.add_records(seed.gap.last)
            builder.pass_gap(seed)
        builder.add_records(sys.maxsize)
        if seeds:
            builder.close_unseen_runs()
            builder.complete_tries()
        tables.save_meta(Meta("", b"", replace(builder.progress, start=start, at=ends_at)))
    return open_for_reading(path, immutable=True)


class _Builder:
    def __init__(self, tables: Tables, records: Iterator[tuple[int, Record]]) -> None:
        self._tables, self._records, self._next = tables, records, next(records, None)
        self.progress = HistoryProgress()
        self._interrupted: dict[RunId, GapSeed] = {}  # the last gap before which each run was unfinished

    def add_records(self, last: int) -> None:
        """Store the records up to this index."""
        for events in slices(locate(self._take(last))):
            with self._transaction() as mapper:
                self._tables.save(map_events(mapper, events))
            self.progress.index = events[-1][0] - 1  # the next slice may continue that record

    def _take(self, last: int) -> Iterator[tuple[int, Record]]:
        while self._next is not None and self._next[0] <= last:
            yield self._next
            self._next = next(self._records, None)

    def pass_gap(self, seed: GapSeed) -> None:
        """Mark the rows that a gap may have changed as partial. If a snapshot follows the gap, continue from it."""
        kept = self._tables.bodies(StoredRun, "SELECT body FROM runs WHERE listed")
        self._save(replace(row, partial=True) for row in kept)
        self._interrupted |= {row.id: seed for row in kept if row.ended_at < 0}
        self._tables.connection.execute("DELETE FROM subjects")
        self.progress.snapshot_index = sys.maxsize
        if (state := seed.state) is not None:
            self.add_records(state.index)
            self.close_unseen_runs()
            schedules, runs = state.schedules.by_id.values(), (run.events for run in seed.runs)
            first = state.index + 1
            for _ in seeding.seed(self._tables, self._transaction, self.progress, state, schedules, runs, first):
                pass

    def close_unseen_runs(self) -> None:
        """Give an unknown outcome to the runs that have made no progress since a gap. A snapshot may replace it."""
        closed = []
        for row in self._tables.runs(self._interrupted):
            seed = self._interrupted[row.id]
            later = (each.event for each in row.later_events() if each.index > seed.gap.last)
            if not any(isinstance(event, PROGRESS_EVENTS) for event in later):
                closed.append(closed_run(replace(row, ended_at=-1), seed.from_ms))  # it may have ended before a delete
            elif not row.listed:
                closed.append(closed_run(row, seed.from_ms))
        self._save(closed)
        self._interrupted.clear()

    def complete_tries(self) -> None:
        """Copy the caller of each run to its later tries, since a snapshot lacks it.

        A try whose first run is unknown is marked as partial.
        """
        retries = self._tables.bodies(StoredRun, "SELECT body FROM runs WHERE retry_of IS NOT NULL")
        tries = sorted((row for row in retries if row.requeues), key=lambda row: row.seq)
        originals = self._tables.runs({row.retry_of for row in tries if row.retry_of})
        known = {row.id: row for row in originals if not row.requeues and not row.is_from_snapshot}
        for row in tries:
            if row.retry_of in known:
                inherit_caller(row, known[row.retry_of])
                known[row.id] = row
            else:
                row.partial = True
        # An update would leave the column `caller` as it is.
        seqs = json_array(row.seq for row in tries)
        self._tables.connection.execute(f"DELETE FROM runs WHERE seq IN {EACH}", (seqs,))
        self._save(tries)

    def _save(self, runs: Iterable[StoredRun]) -> None:
        with self._transaction():
            self._tables.save(NewRows(runs={row.id: row for row in runs}))

    # The mapper's sums are dropped, since no command reads statistics from an archive.
    @contextmanager
    def _transaction(self) -> Iterator[RowMapper]:
        self._tables.connection.execute("BEGIN IMMEDIATE")
        yield RowMapper(self._tables, self.progress)
        self._tables.connection.execute("COMMIT")
