"""The simulated disk really injects its faults. If it did not, the tests that use it would still pass."""

from __future__ import annotations

from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Index, NodeId, Term
from slimjobs.eventlog.storage.requests import DiskRequest, DiskResponse, Persist, Persisted, Ticket
from tests.support.disk import SimulatedDisk


def entries(low: int, high: int, term: int = 1) -> list[Entry]:
    return [Entry(Index(index), Term(term), EntryKind.RECORD, b"x") for index in range(low, high + 1)]


def disk_with(*requests: DiskRequest) -> SimulatedDisk:
    disk = SimulatedDisk(NodeId(1))
    done(disk, *requests)
    return disk


def done(disk: SimulatedDisk, *requests: DiskRequest) -> list[DiskResponse]:
    for request in requests:
        disk.take(request)
    return disk.carry_out(len(requests))


def test_crash_keeps_prefix_of_pending_write() -> None:
    disk = disk_with(Persist(Ticket(1), entries(1, 3)))
    disk.take(Persist(Ticket(2), entries(4, 4)))
    disk.take(Persist(Ticket(3), entries(3, 5, term=2), HardState(Term(2)), truncate_after=Index(2)))
    assert disk.view[Index(5)].term == 2
    disk.lose_power(done=1, parts=4)
    assert list(disk.log.values()) == [*entries(1, 2), *entries(3, 3, term=2)]
    assert disk.hard_state == HardState(Term(2))
    assert disk.view == disk.log


def test_full_disk_writes_only_hard_state() -> None:
    disk = SimulatedDisk(NodeId(1), free_bytes=10)
    assert not done(disk, Persist(Ticket(1), entries(1, 1)), Persist(Ticket(2), (), HardState(Term(3))))
    assert disk.hard_state == HardState(Term(3))
    disk.grow(1000)
    assert [type(response) for response in disk.carry_out(2)] == [Persisted]
