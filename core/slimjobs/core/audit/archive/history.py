"""Builds a history store from the records of an archive, with the mapping that a node uses for its own."""

from __future__ import annotations

import sqlite3
import sys
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path

from slimjobs.core.audit.archive.parts import ArchiveGap
from slimjobs.core.node.history.schema import open_for_reading, open_for_writing
from slimjobs.core.node.history.tables import Meta, Tables
from slimjobs.eventlog.events.record import Record
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import HistoryProgress
from slimjobs.projections.history.rules import locate, map_events, slices
from slimjobs.projections.history.views import HistoryStart


def build_history(
    archived: Iterable[tuple[int, Record] | ArchiveGap], path: Path
) -> tuple[sqlite3.Connection, list[ArchiveGap]]:
    """Create the store at this path. Returns it, open for reading, and the gaps after its start."""
    progress = HistoryProgress()
    gaps: list[ArchiveGap] = []

    def records() -> Iterator[tuple[int, Record]]:
        begins_late = False
        for each in archived:
            if not isinstance(each, ArchiveGap):
                if begins_late:
                    progress.start, begins_late = HistoryStart(each[0], each[1].at, True), False
                progress.at = each[1].at
                yield each
            elif progress.at:
                gaps.append(each)
            else:
                begins_late = True
                progress.snapshot_index = sys.maxsize  # an archive has no snapshot to take earlier values from

    with closing(open_for_writing(path)) as connection:
        connection.executescript("PRAGMA synchronous = OFF; PRAGMA wal_autocheckpoint = 2000")
        tables = Tables(connection)
        for events in slices(locate(records())):
            mapper = RowMapper(tables, progress)
            connection.execute("BEGIN IMMEDIATE")
            tables.save(map_events(mapper, events))
            progress.index = events[-1][0] - 1  # the next slice may continue that record
            tables.add_sums(mapper.sums.values())
            connection.execute("COMMIT")
        tables.save_meta(Meta("", b"", progress))
    return open_for_reading(path, immutable=True), gaps
