"""A real data directory that a test fills with the records of a `LogBuilder`, and a history store on it."""

import secrets
from contextlib import closing, contextmanager

from slimjobs.core.history.reader import HistoryReader
from slimjobs.core.history.schema import STORE_NAME, open_for_reading, remove_store
from slimjobs.core.history.writer import HistoryWriter, LogSource, StoreOutdated
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Membership
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.pages import PageReader
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.projections.snapshot import snapshot_frames


class UnsyncedDirectory(DirectoryOnDisk):
    def sync(self, file):
        """These tests lose no power."""

    def sync_names(self):
        """These tests lose no power."""


class Follower:
    """Keeps a store up to date as a node does: it is opened when needed, and rebuilt when the log says so."""

    def __init__(self, path, source, open_writer=HistoryWriter):
        self.path, self._source, self._open = path, source, open_writer
        self.writer = None
        self.rebuilds = 0
        self._first_index = 1

    def advance(self, through, max_bytes=1 << 20):
        try:
            self.writer = self.writer or self._open(self.path, self._source(), first_index=self._first_index)
            self.writer.advance(through, max_bytes)
        except StoreOutdated as outdated:
            self._first_index = max(self._first_index, outdated.first_index)
            self.remove()

    def catch_up(self, through):
        rebuilds = self.rebuilds
        while self.writer is None or self.writer.index < through:
            self.advance(through)
            assert self.rebuilds < rebuilds + 5, "the store cannot be rebuilt"

    def close(self):
        if self.writer is not None:
            self.writer.close()
        self.writer = None

    def remove(self):
        self.close()
        self.rebuilds += 1
        remove_store(self.path)

    @contextmanager
    def reading(self, **options):
        with closing(open_for_reading(self.path)) as connection:
            yield HistoryReader(connection, **options)


class LoggedDirectory:
    """`first`: readers of the log see nothing before this index, as if retention had removed it."""

    def __init__(self, directory, builder):
        self.directory, self.builder = directory, builder
        self.files = UnsyncedDirectory(directory)
        self.storage = Storage.open(self.files, secrets.token_hex(16), StorageOptions(segment_bytes=64 * 1024))
        self.storage.write_hard_state(HardState(1, 1))
        self.first = 1
        self.snapshots = []
        self.store = Follower(directory / STORE_NAME, self.source)

    @property
    def records(self):
        return [(each.index, each.record) for each in self.builder.log]

    def source(self):
        pages = PageReader(self.files, bytes.fromhex(self.storage.incarnation), self.first)
        return LogSource(self.files, self.storage.incarnation, pages, self.storage.last_index)

    def write(self):
        """Append the builder's new records. Returns the last index."""
        for each in self.builder.log[self.storage.last_index :]:
            self.storage.append(None, [Entry(each.index, 1, EntryKind.RECORD, each.payload)])
        return self.storage.last_index

    def snapshot(self):
        """Write a snapshot that no retention removes."""
        index, state = self.write(), self.builder.state
        if index not in self.snapshots:
            file = self.storage.snapshot_writer(SnapshotHeader(index, 1, Membership((1,)), state.chain))
            for frame in snapshot_frames(state):
                file.write(frame)
            assert file.finish() is None
            (finished,) = self.directory.glob("*.snap.tmp")
            finished.rename(finished.with_suffix(""))
            self.snapshots.append(index)
        return index

    def drop_before(self, first):
        self.store.close()
        self.first = max(self.first, first)

    @contextmanager
    def history(self, **options):
        """A reader of the store, after it has caught up."""
        self.store.catch_up(self.write())
        with self.store.reading(**options) as reader:
            yield reader

    def close(self):
        self.store.close()
        self.storage.close()
