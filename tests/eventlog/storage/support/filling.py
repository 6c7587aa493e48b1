"""Fills a storage with large entries and snapshots."""

from __future__ import annotations

from slimjobs.eventlog.raft.types import Entry, EntryKind, Index, Term
from slimjobs.eventlog.storage.store import Storage
from tests.eventlog.storage.support.entries import INCARNATION, header, state

MIB = 1 << 20
PAYLOAD = bytes(100_000)


def open_storage(files):
    storage = Storage.open(files, INCARNATION)
    storage.write_hard_state(state(1))
    storage.preallocate()
    return storage


def write(storage, count):
    for _ in range(count):
        storage.append(None, [Entry(Index(storage.last_index + 1), Term(1), EntryKind.RECORD, PAYLOAD)])
        storage.sync()
        storage.reclaim()
        storage.preallocate()


def take_snapshot(storage):
    writer = storage.snapshot_writer(header(storage.last_index))
    writer.write(b"state")
    assert writer.finish() is None
    return storage.publish(storage.last_index)
