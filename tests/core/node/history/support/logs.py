"""A real data directory that a test fills with the records of a `LogBuilder`, and a history store on it."""

import secrets
from contextlib import closing, contextmanager

import msgspec

from slimjobs.core.node.history.copies.transfer import PeerCopy, export_chunk
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_reading, remove_store
from slimjobs.core.node.history.store.writer import HistoryWriter, LogSource
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Membership
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.pages import PageReader
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.projections.snapshot import snapshot_frames
from tests.core.decide.support.log_builder import FIB

ONE_SLOT = msgspec.structs.replace(FIB, number_parallel_job=1)


class UnsyncedDirectory(DirectoryOnDisk):
    def sync(self, file):
        """These tests lose no power."""

    def sync_names(self):
        """These tests lose no power."""


class Follower:
    """Keeps a store up to date as a node does: it is opened when needed, and continues at a snapshot if it must."""

    def __init__(self, path, source):
        self.path, self._source = path, source
        self.writer = None

    def advance(self, through, max_bytes=1 << 20):
        self.writer = self.writer or HistoryWriter(self.path, self._source())
        self.writer.advance(through, max_bytes)

    def catch_up(self, through):
        while self.writer is None or self.writer.index < through:
            self.advance(through)

    def copy_from(self, peer, chunks=10_000, copy=None):
        """Fill the gaps from another `Follower`, with at most so many chunks. Returns their number."""
        copy, count = copy or PeerCopy(), 0
        request = copy.first_request(self.writer.progress)
        while request is not None and count < chunks:
            chunk, _ = export_chunk(peer.writer.tables, peer.writer.progress, request)
            request, count = copy.take(self.writer, chunk), count + 1
        return count

    def close(self):
        if self.writer is not None:
            self.writer.close()
        self.writer = None

    def remove(self):
        self.close()
        remove_store(self.path)

    @contextmanager
    def reading(self, **options):
        with closing(open_for_reading(self.path)) as connection:
            yield HistoryReader(connection, **{"scope": ALL_ROWS, **options})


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

    def source(self, first=None):
        pages = PageReader(self.files, bytes.fromhex(self.storage.incarnation), first or self.first)
        return LogSource(self.files, self.storage.incarnation, pages, self.storage.last_index)

    def peer(self, first=1, name=""):
        """The up-to-date store of another node, whose log begins at this index. The caller closes it."""
        peer = Follower(self.directory / f"peer-{name or first}.sqlite", lambda: self.source(first))
        peer.catch_up(self.write())
        return peer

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


def finish(builder, run, phase=Phase.SUCCEEDED, seconds=1):
    builder.wait(seconds)
    builder.observe(run, phase, ObservedAttempt(1, 10, 20, *((0,) if phase is Phase.SUCCEEDED else (3, "Error"))))
    return run
