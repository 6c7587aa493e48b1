"""Writes the history: reads committed records from the log on disk, maps them to rows and stores those.

Each transaction also stores how far the log was read, so after a crash the writer continues there. It blocks, and is
used by one thread at a time. After any error it must be closed, since its progress is then ahead of the file.
"""

from __future__ import annotations

import hashlib
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.node.history.store.migrations import is_known
from slimjobs.core.node.history.store.schema import open_for_writing
from slimjobs.core.node.history.store.seeding import EVENT_BYTES, seed
from slimjobs.core.node.history.store.tables import Meta, Tables
from slimjobs.eventlog.events.record import Record, decode_record
from slimjobs.eventlog.raft.types import Entry, EntryKind, Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, Page, PageReader
from slimjobs.eventlog.storage.retention import SizeBudget
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices
from slimjobs.projections.history.mapping import RowMapper
from slimjobs.projections.history.rows import HistoryProgress
from slimjobs.projections.history.rules import locate, map_events, slices
from slimjobs.projections.snapshot import events_of_runs, restore_without_work, schedules_in
from slimjobs.projections.state import State
lazy from slimjobs.core.node.history.store import upgrade

BATCH_BYTES: Final = 256 * 1024
"""How much of the log one transaction takes by default. A single record may be longer."""


class LogSource(NamedTuple):
    """The log of a data directory. Nobody else may use `pages`. `last_index` is that of its last entry when opened.

    Only a node's own store has a `budget`.
    """

    files: Files
    incarnation: str
    pages: PageReader
    last_index: int
    budget: SizeBudget | None = None


class StoreUnusable(Exception):
    """The store cannot be continued with this log or by this release, for the reason in the message."""


class HistoryWriter:
    """An open store. A new one begins at the log's oldest record. Raises `StoreUnusable`."""

    def __init__(self, path: Path, log: LogSource) -> None:
        self.edits = 0  # transactions that stored no record: trimming, a snapshot, or rows from a peer
        self._log = log
        self._near: BatchPosition | None = None
        self._seeding: Generator[int] | None = None
        self.tables = Tables(open_for_writing(path))
        try:
            if not is_known(version := self.tables.number("PRAGMA user_version")):
                raise StoreUnusable(f"it has schema version {version}, which this release does not know")
            self._meta = self.tables.meta() or Meta(
                log.incarnation, b"", HistoryProgress(), seeding=0, is_upgraded=True
            )
            check_belongs(self._meta, log)
        except BaseException:
            self.close()
            raise
        self.progress = self._meta.progress
        self._is_half_seeded = self._meta.seeding is not None
        if self._meta.seeding is not None:
            self.progress.index, self._meta.seeding = self._meta.seeding, None
            self._seeding = self._seed(self.progress.index + 1)
        self._linking: Iterator[bool] | None = None
        if not self._meta.is_upgraded:
            self._linking = upgrade.link_stored_rows(self.tables, self.transaction)
            self._rereading = upgrade.read_log_again(self.tables, self.transaction, self.progress, log.files, log.pages)

    @property
    def index(self) -> int:
        """The store reflects the log up to this index. -1 while a snapshot is being stored, or old rows are linked."""
        return -1 if self._seeding or self._linking else self.progress.index

    def close(self) -> None:
        """Close the file. Without other connections, this also removes the write-ahead log."""
        if self._seeding is not None:
            self._seeding.close()
        self.tables.connection.close()

    def release_snapshot(self) -> None:
        """Close the snapshot file that is being stored, and start over later.

        An open file keeps its space even after it has been removed.
        """
        if self._seeding is not None and self._is_half_seeded:
            self._seeding.close()
            self._seeding = self._seed(self.progress.index + 1)

    @contextmanager
    def transaction(self) -> Iterator[RowMapper]:
        """A transaction for any change other than storing records. It counts in `edits`."""
        with self._transaction() as mapper:
            yield mapper
        self.edits += 1

    @contextmanager
    def _transaction(self) -> Iterator[RowMapper]:
        """Commit what is saved within, together with the mapper's sums and the progress."""
        mapper, meta = RowMapper(self.tables, self.progress), self._meta
        self.tables.connection.execute("BEGIN IMMEDIATE")
        yield mapper
        self.tables.add_sums(mapper.sums.values())
        if self._is_half_seeded:
            progress = msgspec.structs.replace(self.progress, index=0)
            meta = msgspec.structs.replace(meta, entry=b"", progress=progress, seeding=self.progress.index)
        self.tables.save_meta(meta)
        self.tables.connection.execute("COMMIT")

    def go_back_to_snapshot(self) -> None:
        """Read the log again from the last snapshot on. This brings back dropped runs that are still in the state."""
        earlier = (index for index in snapshot_indices(self._log.files) if index <= self.progress.index)
        self._seeding = self._seed(max(earlier, default=0) + 1)

    def advance(self, through: int, max_bytes: int = BATCH_BYTES) -> None:
        """Add about `max_bytes` of the log, but nothing after `through`, which must be committed and durable.

        If the log no longer has the next record, the store continues at a snapshot, after a gap.
        """
        if self._linking is not None:
            if not next(self._linking, False):
                self._linking = None
            return
        if self._seeding is not None:
            for size in self._seeding:
                if (max_bytes := max_bytes - size) <= 0:
                    return
            self._seeding, self._is_half_seeded, self._near, self._meta.entry = None, False, None, b""
            with self.transaction():
                return
        following = Index(self.progress.index + 1)
        if following > through:
            return
        try:
            page = self._log.pages.read(following, self._near, Index(through), max_bytes)
        except Damage:
            # A node does not need the log before its newest snapshot, so it may run with damage there.
            if max(snapshot_indices(self._log.files), default=0) < following:
                raise
            self._seeding = self._seed(following + 1)
            return
        if isinstance(page, Compacted):
            self._seeding = self._seed(page.oldest)
            return
        with self._transaction() as mapper:
            # A record can have thousands of runs. In one transaction, their rows could fill a small volume.
            is_large = len(page.entries[0].payload) > max_bytes
            located = islice(locate(self._records(page.entries)), self.progress.events_ahead, None)
            left = max(1, max_bytes // EVENT_BYTES)
            for events in slices(islice(located, left if is_large else None)):
                self.tables.save(map_events(mapper, events))
                self.progress.events_ahead += len(events)
            if next(located, None) is not None:
                return
            self.progress.index, self._meta.entry = page.entries[-1].index, _digest(page.entries[-1])
            self.progress.events_ahead = 0
        self._near = page.near

    def continue_upgrade(self) -> bool:
        """Take a step of `read_log_again`, once the store has caught up. Returns False if none was left."""
        if self._meta.is_upgraded:
            return False
        if not next(self._rereading, False):
            with self.transaction():
                self._meta.is_upgraded = True
        return True

    def log_first_index(self) -> int:
        """The index of the log's oldest entry."""
        with suppress(Damage):  # `advance` deals with it
            newest = max(snapshot_indices(self._log.files), default=Index(1))
            if isinstance(oldest := self._log.pages.read(Index(1), None, newest, 0), Compacted):
                return oldest.oldest
        return 1

    def _records(self, entries: Sequence[Entry]) -> Iterator[tuple[int, Record]]:
        progress = self.progress
        for entry in entries:
            if entry.kind is EntryKind.RECORD:
                record = decode_record(entry.payload)
                if not progress.at and progress.snapshot_index:
                    progress.start = msgspec.structs.replace(progress.start, at=record.at)
                progress.at = record.at
                yield entry.index, record

    def _seed(self, earliest: int) -> Generator[int]:
        """Continue at the first index from `earliest` on for which there is a snapshot. Yields the work done."""
        files, first = self._log.files, self.log_first_index()
        if first == earliest == 1:
            self._is_half_seeded = True
            yield from seed(self.tables, self.transaction, self.progress, State(), (), (), 1)
            return
        error: Exception = FileNotFoundError(f"there is no snapshot for the log from index {max(first, earliest)} on")
        for index in sorted(index for index in snapshot_indices(files) if index + 1 >= max(first, earliest)):
            try:
                snapshot = SnapshotReader(files, index)
                for_schedules, for_runs = snapshot.frames(), snapshot.frames()
                state = restore_without_work(snapshot.frames())
            except (FileNotFoundError, Damage) as unreadable:  # a running node removes snapshots at any time
                error, earliest = unreadable, index + 2
                continue
            first, self._is_half_seeded = first if earliest <= first else index + 1, True
            schedules, runs = schedules_in(for_schedules), events_of_runs(for_runs)
            steps = seed(self.tables, self.transaction, self.progress, state, schedules, runs, first)
            del state
            with closing(for_schedules), closing(for_runs):
                yield from steps
            return
        raise error


def check_belongs(meta: Meta, log: LogSource) -> None:
    """Raise `StoreUnusable` unless the store was made from this log. Copies of a directory can diverge."""
    index = Index(meta.progress.index)
    if meta.incarnation != log.incarnation:
        raise StoreUnusable("it belongs to another data directory")
    if index > log.last_index:
        raise StoreUnusable(f"it reaches index {index}, but the log ends at {log.last_index}")
    with suppress(Damage):  # it says nothing about the store
        page = log.pages.read(index, None, index, 0) if meta.entry else None
        if isinstance(page, Page) and _digest(page.entries[0]) != meta.entry:
            raise StoreUnusable(f"it was made from another entry at index {index}")


def _digest(entry: Entry) -> bytes:
    return hashlib.blake2b(entry.term.to_bytes(8) + entry.payload, digest_size=16).digest()
