"""Writes the history: reads committed records from the log on disk, maps them to rows and stores those.

Each transaction also stores how far the log was read, so after a crash the writer continues there. It blocks, and is
used by one thread at a time. After any error it must be closed, since its progress is then ahead of the file.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.history.schema import SCHEMA_VERSION, open_for_writing
from slimjobs.core.history.tables import Meta, Tables
from slimjobs.eventlog.events.record import Record, decode_record
from slimjobs.eventlog.raft.types import Entry, EntryKind, Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, PageReader
from slimjobs.eventlog.storage.retention import SizeBudget
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices
from slimjobs.projections.history.mapping import RowMapper, locate, slices
from slimjobs.projections.history.rows import HistoryProgress
from slimjobs.projections.history.seeding import rows_of_state, slices_before
from slimjobs.projections.history.views import HistoryStart
from slimjobs.projections.snapshot import restore, run_histories

BATCH_BYTES: Final = 256 * 1024
"""How much of the log one transaction takes by default. A single record may be longer."""

EVENT_BYTES: Final = 50
"""An event of a snapshot or of a large record counts as this much of the log."""


class LogSource(NamedTuple):
    """The log of a data directory. Nobody else may use `pages`. `last_index` is that of its last entry when opened.

    Only a node's own store has a `budget`.
    """

    files: Files
    incarnation: str
    pages: PageReader
    last_index: int
    budget: SizeBudget | None = None


class StoreOutdated(Exception):
    """The log does not continue the store, for the reason in the message. It must be rebuilt from `first_index` on."""

    def __init__(self, reason: str, first_index: int = 1) -> None:
        super().__init__(reason)
        self.first_index = first_index


class HistoryWriter:
    """An open store. A new one begins at the log's oldest record, but not before `first_index`.

    Raises `StoreOutdated` if the file is of another schema or log.
    """

    def __init__(self, path: Path, log: LogSource, first_index: int = 1) -> None:
        self._log = log
        self._near: BatchPosition | None = None
        self._seeding: Iterator[int] | None = None
        self.tables = Tables(open_for_writing(path))
        try:
            meta = self.tables.meta()
            if meta is not None:
                check_belongs(meta, log)
            elif self.tables.number("PRAGMA user_version") != SCHEMA_VERSION:
                raise StoreOutdated("it has another schema version")
            elif self.tables.number("SELECT count(*) FROM definitions"):
                raise StoreOutdated("an earlier rebuild was interrupted")
            else:
                meta, self._seeding = Meta(log.incarnation, b"", HistoryProgress()), self._seed(first_index)
        except BaseException:
            self.close()
            raise
        self._meta = meta
        self.progress = meta.progress

    @property
    def index(self) -> int:
        """The store reflects the log up to this index. -1 until it is seeded."""
        return -1 if self._seeding is not None else self.progress.index

    def close(self) -> None:
        """Close the file. Without other connections, this also removes the write-ahead log."""
        self.tables.connection.close()

    @contextmanager
    def transaction(self) -> Iterator[RowMapper]:
        """Commit what is saved within, together with the mapper's sums and the progress."""
        mapper = RowMapper(self.tables, self.progress)
        self.tables.connection.execute("BEGIN IMMEDIATE")
        yield mapper
        self.tables.add_sums(mapper.sums.values())
        if self._seeding is None:
            self.tables.save_meta(self._meta)
        self.tables.connection.execute("COMMIT")

    def advance(self, through: int, max_bytes: int = BATCH_BYTES) -> None:
        """Add about `max_bytes` of the log, but nothing after `through`, which must be committed and durable.

        Raises `StoreOutdated` if the next record is no longer there.
        """
        if self._seeding is not None:
            for size in self._seeding:
                if (max_bytes := max_bytes - size) <= 0:
                    return
            self._seeding = None
            with self.transaction():
                return
        following = Index(self.progress.index + 1)
        if following > through:
            return
        try:
            page = self._log.pages.read(following, self._near, Index(through), max_bytes)
        except Damage as damage:
            # A node does not need the log before its newest snapshot, so it may run with damage there.
            if later := [index for index in snapshot_indices(self._log.files) if index >= following]:
                raise StoreOutdated(f"the log is damaged: {damage.finding}", min(later) + 1) from damage
            raise
        if isinstance(page, Compacted):
            raise StoreOutdated(f"it ends at index {following - 1}, but the log begins at {page.oldest}")
        with self.transaction() as mapper:
            # A record can have thousands of runs. In one transaction, their rows could fill a small volume.
            is_large = len(page.entries[0].payload) > max_bytes
            located = islice(locate(self._records(page.entries)), self.progress.events_ahead, None)
            left = max(1, max_bytes // EVENT_BYTES)
            for events in slices(islice(located, left if is_large else None)):
                self.tables.save(mapper.map(events))
                self.progress.events_ahead += len(events)
            if next(located, None) is not None:
                return
            self.progress.index, self._meta.entry = page.entries[-1].index, _digest(page.entries[-1])
            self.progress.events_ahead = 0
        self._near = page.near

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

    def _seed(self, first_index: int) -> Iterator[int]:
        """Store what the oldest snapshot knows of the time before the log's start. Yields the work done, in bytes."""
        files, progress = self._log.files, self.progress
        snapshots = sorted(snapshot_indices(files))
        if not snapshots:
            return
        first = first_index if first_index - 1 in snapshots else self.log_first_index()
        if first == 1:
            return
        index = next((each for each in snapshots if each + 1 >= first), None)
        if index is None:
            raise StoreOutdated(f"there is no snapshot for the start of the log at index {first}")
        try:
            snapshot = SnapshotReader(files, index)
            frames = snapshot.frames()
            state = restore(snapshot.frames(), with_runs=False)
        except FileNotFoundError:
            raise StoreOutdated("a snapshot was removed during the rebuild") from None
        except Damage as damage:
            if index == snapshots[-1]:
                raise
            raise StoreOutdated(damage.finding, snapshots[snapshots.index(index) + 1] + 1) from damage
        is_before_snapshot = first <= index
        progress.index, progress.snapshot_index = first - 1, index
        progress.at = 0 if is_before_snapshot else state.at
        progress.start = HistoryStart(first, state.at, is_before_snapshot)
        with self.transaction():
            for rows in rows_of_state(state, first):
                self.tables.save(rows)
        del state
        for events in slices_before(run_histories(frames), first):
            with self.transaction() as mapper:
                self.tables.save(mapper.map(events))
            progress.start = msgspec.structs.replace(progress.start, partial=True)
            yield EVENT_BYTES * len(events)


def check_belongs(meta: Meta, log: LogSource) -> None:
    """Raise `StoreOutdated` unless the store was made from this log. Copies of a directory can diverge."""
    index = Index(meta.progress.index)
    if meta.incarnation != log.incarnation:
        raise StoreOutdated("it belongs to another data directory")
    if index > log.last_index:
        raise StoreOutdated(f"it reaches index {index}, but the log ends at {log.last_index}")
    if meta.entry:
        try:
            page = log.pages.read(index, None, index, 0)
        except Damage as damage:
            raise StoreOutdated(f"the log is damaged: {damage.finding}") from damage
        if not isinstance(page, Compacted) and _digest(page.entries[0]) != meta.entry:
            raise StoreOutdated(f"it was made from another entry at index {index}")


def _digest(entry: Entry) -> bytes:
    return hashlib.blake2b(entry.term.to_bytes(8) + entry.payload, digest_size=16).digest()
