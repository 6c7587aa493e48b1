"""Completes a store that a release up to 0.9.0 has written to.

Such a release keeps neither `links`, nor successors, nor skips. The links follow from the stored rows, and queries wait
for them. The other two are read from the log again, as far as it remains, while queries go on.

Each step is one small transaction, and may be repeated. After a crash, the work begins again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from slimjobs.core.node.history.store.links import link_changes, link_runs
from slimjobs.core.node.history.store.seeding import Transaction
from slimjobs.core.node.history.store.tables import Tables, within
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.record import Record, decode_record
from slimjobs.eventlog.events.schedules import ScheduleRemoved, ScheduleSkipped
from slimjobs.eventlog.raft.types import Entry, EntryKind, Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.pages import Page, PageReader
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices
from slimjobs.projections.history.mapping import Located, seq_of
from slimjobs.projections.history.rows import HistoryProgress, StoredChange, StoredRun
from slimjobs.projections.history.rules import map_events, slices
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.schedules.history import successor_of
from slimjobs.projections.snapshot import restore_without_work

STEP_BYTES: Final = 128 * 1024
STEP_ROWS: Final = 500


def link_stored_rows(tables: Tables, transaction: Transaction) -> Iterator[bool]:
    """Fill the tables of `links`. Yields True after each step."""
    for seqs in _pages(tables, "runs", "typeof(schedule) = 'blob' OR retry_of IS NOT NULL"):
        with transaction():
            link_runs(tables.connection, tables.at(StoredRun, "runs", seqs))
        yield True
    for seqs in _pages(tables, "changes", f"kind = '{ChangeTopic.SCHEDULE}'"):
        with transaction():
            link_changes(tables.connection, tables.at(StoredChange, "changes", seqs))
        yield True


def _pages(tables: Tables, table: str, condition: str) -> Iterator[list[int]]:
    select = f"SELECT seq, length(body) AS size FROM {table} WHERE seq > ? AND ({condition}) ORDER BY seq LIMIT ?"
    after = -1
    while sizes := tables.tuples(tuple[int, int], "seq, size", select, (after, STEP_ROWS)):
        seqs = within(sorted(sizes), STEP_BYTES)
        yield seqs
        after = seqs[-1]


def read_log_again(
    tables: Tables, transaction: Transaction, progress: HistoryProgress, files: Files, pages: PageReader
) -> Iterator[bool]:
    """Store the successors and skips of the records up to `progress.index`. Yields True after each step."""
    index = 0
    level = FIRST_LEVEL
    near = None
    while index < progress.index:
        page = None
        with suppress(Damage):  # a node may run with damage before its newest snapshot
            page = pages.read(Index(index + 1), near, Index(progress.index), STEP_BYTES)
        if not isinstance(page, Page):
            index = min((each for each in snapshot_indices(files) if each > index), default=progress.index)
            near = None
            with suppress(FileNotFoundError, Damage):
                level = restore_without_work(SnapshotReader(files, Index(index)).frames()).level
            continue
        index = page.entries[-1].index
        near = page.near
        for events in slices(list(_missed_events(page.entries))):
            with transaction() as mapper:
                rows = map_events(mapper, [each for each in events if type(each[3]) is ScheduleSkipped])
                for located in events:
                    event = located[3]
                    if type(event) is LevelRaised:
                        level = event.level
                    elif type(event) is ScheduleRemoved:
                        for change in tables.at(StoredChange, "changes", [seq_of(located)]):
                            change.successor = successor_of(event, level)
                            rows.changes.append(change)
                tables.save(rows)
            yield True
        yield True
    progress.level = max(progress.level, level)


def _missed_events(entries: Sequence[Entry]) -> Iterator[Located]:
    """Each event gets a record without the other events, which may take much memory."""
    for entry in entries:
        if entry.kind is EntryKind.RECORD:
            record = decode_record(entry.payload)
            for position, event in enumerate(record.events):
                if type(event) in (LevelRaised, ScheduleRemoved, ScheduleSkipped):
                    yield entry.index, position, Record(record.at, record.cause, ()), event
