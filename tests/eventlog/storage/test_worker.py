"""The disk worker's background work, on a simulated clock."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import Membership
from slimjobs.eventlog.raft.types import Index, NodeId, Term
from slimjobs.eventlog.storage import worker
from slimjobs.eventlog.storage.requests import LoadChunk, Persist, PublishSnapshot, SnapshotHeader, Ticket
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.eventlog.storage.worker import DiskWorker
from tests.eventlog.storage.support.entries import entries
from tests.support.simulated_files import SimulatedFiles

OPTIONS = StorageOptions(segment_bytes=10_000, retention=Retention(bytes=1 << 30))
EACH_BYTES = 3000


def persist(index: int) -> Persist:
    return Persist(Ticket(index), entries(index, index, size=EACH_BYTES))


def test_requests_do_not_postpone_reclaim(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(worker, "GROUP_BYTES", 8000)
    seconds, files = 0.0, SimulatedFiles()
    storage = Storage.open(files, f"{1:032x}", OPTIONS)
    disk = DiskWorker(storage, lambda _: None, lambda: seconds)
    for index in range(1, 31):
        disk.serve([persist(index)])
    for index in (27, 28):  # entries before both snapshots are history
        snapshot = storage.snapshot_writer(SnapshotHeader(Index(index), Term(1), Membership((NodeId(1),)), bytes(32)))
        snapshot.write(b"x")
        snapshot.finish()
        disk.serve([PublishSnapshot(Index(index))])
    files.capacity = files.used + 1000
    disk.serve([persist(index) for index in range(31, 43)])  # more than fits in the existing segments
    assert storage.last_index < 42
    while storage.last_index < 42:
        seconds += 0.5
        assert seconds < 10
        disk.serve([LoadChunk(Index(28), 0, 10)])
