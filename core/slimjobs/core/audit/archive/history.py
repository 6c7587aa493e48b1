"""Builds a history store from the records of an archive, with the mapping that a node uses for its own."""

from __future__ import annotations

import sqlite3
import sys
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from slimjobs.core.node.history.schema import open_for_reading, open_for_writing
from slimjobs.core.node.history.tables import Meta, Tables
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import HistoryProgress
from slimjobs.projections.history.rules import locate, map_events, slices
from slimjobs.projections.history.views import HistoryStart


def build_history(
    records: Iterable[tuple[int, Record]], path: Path, start: HistoryStart, ends_at: int
) -> sqlite3.Connection:
    """Create the store at this path, and open it for reading. `start` and `ends_at` are those of the whole archive."""
    # The history takes no earlier values from a snapshot, so that it is the same with and without an index.
    progress = HistoryProgress(at=ends_at, start=start, snapshot_index=sys.maxsize if start.partial else 0)
    with closing(open_for_writing(path)) as connection:
        connection.executescript("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2000")
        tables = Tables(connection)
        for events in slices(locate(records)):
            mapper = RowMapper(tables, progress)
            connection.execute("BEGIN IMMEDIATE")
            tables.save(map_events(mapper, events))
            progress.index = events[-1][0] - 1  # the next slice may continue that record
            tables.add_sums(mapper.sums.values())
            connection.execute("COMMIT")
        tables.save_meta(Meta("", b"", progress))
    return open_for_reading(path, immutable=True)
