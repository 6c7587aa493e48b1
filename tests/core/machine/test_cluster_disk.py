"""The simulated disk of a cluster's node keeps the rules of `requests`: order, crashes, snapshot chunks, restarts."""

from __future__ import annotations

from slimjobs.core.machine.outputs import SaveSnapshot
from slimjobs.eventlog.events.record import CHAIN_START
from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Index, Membership, NodeId, Term, encode_membership
from slimjobs.eventlog.storage.requests import (
    ChunkLoaded,
    ChunkSaved,
    DiskRequest,
    DiskResponse,
    InstallSnapshot,
    Load,
    LoadChunk,
    Loaded,
    LoadState,
    Persist,
    Persisted,
    PublishSnapshot,
    SaveChunk,
    SnapshotHeader,
    SnapshotInstalled,
    SnapshotPublished,
    StateLoaded,
    Ticket,
)
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import State
from tests.core.machine.support.cluster_disk import ClusterDisk, SnapshotFile

MEMBERS = Membership((NodeId(1), NodeId(2)))


def entries(low: int, high: int, term: int = 1) -> list[Entry]:
    return [Entry(Index(index), Term(term), EntryKind.RECORD, b"x") for index in range(low, high + 1)]


def disk_with(*requests: DiskRequest) -> ClusterDisk:
    disk = ClusterDisk(NodeId(1))
    done(disk, *requests)
    return disk


def done(disk: ClusterDisk, *requests: DiskRequest) -> list[DiskResponse]:
    for request in requests:
        disk.take(request)
    return disk.carry_out(len(requests))


def published(disk: ClusterDisk, index: int) -> SnapshotFile:
    header = SnapshotHeader(Index(index), Term(1), MEMBERS, CHAIN_START)
    written = disk.write(SaveSnapshot(header, snapshot_frames(State())))
    assert isinstance(written, SnapshotFile)
    (response,) = done(disk, PublishSnapshot(Index(index)))
    assert isinstance(response, SnapshotPublished)
    return written


def test_disk_is_blank_until_past_founding_term() -> None:
    assert ClusterDisk(NodeId(1)).start(1).blank
    assert disk_with(Persist(Ticket(1), hard_state=HardState(Term(1)))).start(1).blank
    assert not disk_with(Persist(Ticket(1), hard_state=HardState(Term(1), NodeId(1)))).start(1).blank
    assert not disk_with(Persist(Ticket(1), hard_state=HardState(Term(2)))).start(1).blank


def test_consecutive_writes_share_one_response() -> None:
    disk = ClusterDisk(NodeId(1))
    responses = done(
        disk, Persist(Ticket(1), entries(1, 2)), Persist(Ticket(2), entries(3, 3)), Load(Index(2), Index(3), 9)
    )
    assert responses == [Persisted(Ticket(2), disk.writable_bytes), Loaded(entries(2, 3))]


def test_start_reports_terms_and_memberships() -> None:
    change = Entry(Index(4), Term(2), EntryKind.CONFIGURATION, encode_membership(MEMBERS))
    start = disk_with(Persist(Ticket(1), [*entries(1, 3), change])).start(1).start
    assert (start.terms, start.configurations) == ([(1, 1), (4, 2)], [(4, MEMBERS)])
    assert (start.first_index, start.last_index, start.membership) == (1, 4, Membership())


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
    disk = ClusterDisk(NodeId(1), free_bytes=10)
    assert not done(disk, Persist(Ticket(1), entries(1, 1)), Persist(Ticket(2), (), HardState(Term(3))))
    assert disk.hard_state == HardState(Term(3))
    disk.grow(1000)
    assert [type(response) for response in disk.carry_out(2)] == [Persisted]


def test_published_snapshot_compacts_log() -> None:
    disk = disk_with(Persist(Ticket(1), entries(1, 9)))
    published(disk, 3)
    assert disk.start(1).start.first_index == 1
    published(disk, 6)
    start = disk.start(1).start
    assert (start.snapshot_index, start.first_index, start.last_index) == (6, 4, 9)
    assert done(disk, Load(Index(2), Index(5), 99)) == [Loaded([])]


def test_installed_snapshot_restarts_log() -> None:
    receiver, sender = disk_with(Persist(Ticket(1), entries(1, 9))), disk_with(Persist(Ticket(1), entries(1, 2)))
    snapshot = published(receiver, 9)
    offset = 0
    while True:
        (chunk,) = done(receiver, LoadChunk(Index(9), offset, 10))
        assert isinstance(chunk, ChunkLoaded)
        offset += len(chunk.content)
        assert done(sender, SaveChunk(Index(9), chunk.offset, chunk.content)) == [ChunkSaved(Index(9), offset)]
        if offset == chunk.size:
            break
    assert done(sender, InstallSnapshot(Index(9))) == [SnapshotInstalled(snapshot.header)]
    sender.lose_power()
    assert (sender.start(1).start.snapshot_index, sender.start(1).start.last_index) == (9, 2), "the log is as it was"
    done(sender, Persist(Ticket(1), entries(10, 11), restart_after=Index(9)))
    assert (sender.start(1).start.first_index, sender.start(1).start.last_index) == (10, 11)
    (loaded,) = done(sender, LoadState())
    assert isinstance(loaded, StateLoaded)
    assert loaded.header == snapshot.header


def test_missing_snapshot_has_size_zero() -> None:
    assert done(ClusterDisk(NodeId(1)), LoadChunk(Index(9), 0, 10)) == [ChunkLoaded(Index(9), 0, 0, b"")]


def test_chunk_after_gap_is_dropped() -> None:
    disk = disk_with(SaveChunk(Index(9), 0, b"abc"))
    assert done(disk, SaveChunk(Index(9), 5, b"x")) == [ChunkSaved(Index(9), 3)]
