"""The history store of each host, written from its simulated log while snapshots, retention and faults change that.

The real writer fills a real SQLite file. It runs between two batches of the disk, often late, and with its own random
stream.
"""

from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from slimjobs.core.history.writer import HistoryWriter, LogSource
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind
from slimjobs.eventlog.storage.errors import StorageError
from tests.core.history.support.logs import Follower
from tests.core.history.support.oracle import assert_equals_fold
from tests.core.machine.support.invariants import Invariant

TURN_SHARE = 0.03


class Histories:
    def __init__(self, seed):
        self._random, self._folder = Random(seed), TemporaryDirectory()
        self._stores = {}

    def follow(self, process):
        """Now and then, add some committed records to the store of this process's host."""
        if self._random.random() < TURN_SHARE and process.node is not None and process.node.settled:
            store = self._store_of(process)
            try:
                store.advance(process.node.settled, self._random.choice((200, 20_000)))
            except (OSError, StorageError):
                store.close()

    def check(self, process):
        """After the faults, the store must be the fold of the common log."""
        store, consistency = self._store_of(process), process.cluster.consistency
        consistency.checked.count(Invariant.HISTORY)
        store.catch_up(process.node.settled)
        records = [
            (each.index, decode_record(each.payload)) for each in consistency.entries if each.kind is EntryKind.RECORD
        ]
        with store.reading() as reader:
            assert_equals_fold(reader, records)

    def close(self):
        for _, store in self._stores.values():
            store.close()
        self._folder.cleanup()

    def _store_of(self, process):
        """A new process finds the file of the one before, even if its log is another one by now."""
        owner, store = self._stores.get(process.name, (None, None))
        if owner is not process:
            if store is not None:
                store.close()
            storage = process.disk.storage
            pages = storage.pages()
            path = Path(self._folder.name, process.name)
            store = Follower(
                path, lambda: LogSource(process.files, storage.incarnation, pages, storage.last_index), _open
            )
            self._stores[process.name] = process, store
        return store


def _open(path, log, first_index):
    writer = HistoryWriter(path, log, first_index)
    writer.tables.connection.execute("PRAGMA synchronous = OFF")
    return writer
