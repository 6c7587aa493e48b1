"""Disk faults in a cluster of three nodes with the real storage: no acknowledged run is lost, and no node votes twice.

Each fault has tests of its own. Then all of them come at random, as in a quarter of the simulator's seeds.
`SLIMJOBS_SOAK=1` runs 2,000 seeds. A seed that fails prints the command that repeats it.
"""

from __future__ import annotations

import errno
import gc
import itertools
import os
from collections.abc import Callable, Iterator

import pytest

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.machine.cluster.messages import SnapshotChunk
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.raft import HardState, Index, Role
from slimjobs.eventlog.raft.messages import Append, PreVoteRequest, VoteResponse
from slimjobs.eventlog.storage import snapshots
from slimjobs.eventlog.storage.identity import IDENTITY
from slimjobs.eventlog.storage.requests import DiskRequest, SnapshotRefused
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.slots import HARD_STATE, SLOT_OFFSETS
from slimjobs.eventlog.storage.snapshots import snapshot_indices, snapshot_name
from slimjobs.projections.views import RunDetail
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import (
    FREQUENT_SNAPSHOTS,
    all_ready,
    assert_converged,
    followers,
    has_new_leader,
    is_caught_up,
    leader_of,
    led_by,
    scale,
    seconds_until,
)
from tests.core.machine.support.requests import BIG, show, trigger
from tests.core.machine.support.stored_steps import RARE_SNAPSHOTS, accept, three_nodes
from tests.seeds import seeds
from tests.simulation.engine.chaos import DEFINITIONS, NAMES
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.disk_chaos import DiskChaos, found_in, looks_like_torn_write
from tests.simulation.engine.reporting import run_or_report, traces
from tests.simulation.engine.stored_world import StoredWorld
from tests.support.simulated_files import PowerLost, SimulatedFiles

SEEDS = 2_000 if os.environ.get("SLIMJOBS_SOAK") else 10


@pytest.fixture(autouse=True)
def collect_worlds() -> Iterator[None]:
    """Collect each world at once. It is a cycle of few objects with megabytes, too few to trigger a collection."""
    yield
    gc.collect()


def assert_durable_and_converged(world: StoredWorld, *acknowledged: int) -> None:
    """All nodes must agree, in memory and on their disks, and every node must know the acknowledged runs."""
    assert_converged(world)
    for name in NAMES:
        for run in acknowledged:
            assert isinstance(world.request(name, show(run)), RunDetail)
    world.run_until(lambda: is_caught_up(world) and not any(host.disk.pending for host in world.hosts.values()))
    world.check_disks()


def fill(world: StoredWorld, host: Host, left: int = 0) -> SimulatedFiles:
    """Leave a disk no more space than this."""
    files = world.disk_of(host.name).files
    files.capacity = files.used + left
    return files


# Founding -----------------------------------------------------------------------------------------------------------


def await_write(world: ClusterWorld, host: Host, number: int) -> bool:
    """Run until this host's disk has its nth request, from 1. False if the cluster has formed with fewer."""
    seen: list[DiskRequest] = []

    def has_it() -> bool:
        seen.extend(request for request in host.disk.pending if request not in seen)
        return len(seen) >= number

    world.run_until(lambda: has_it() or all_ready(world))
    return has_it()


# The disk in memory is tested too, since most seeds rely on its being like the real storage.
@pytest.mark.slow
@pytest.mark.parametrize("kind", [StoredWorld, ClusterWorld])
@pytest.mark.parametrize("name", NAMES[:2], ids=["founder", "learner"])
@pytest.mark.parametrize("parts", range(8))
def test_cluster_forms_despite_torn_first_writes(kind: type[ClusterWorld], name: str, parts: int) -> None:
    for number in itertools.count(1):
        world = kind(NAMES, dict(DEFINITIONS))
        world.boot_all()
        if not await_write(world, world.hosts[name], number):
            break
        world.crash(name, parts=parts)
        world.boot(name)
        assert_converged(world)
        assert len(world.consistency.membership.voters) == 3
    assert number > 3


# A disk that fails or stalls ----------------------------------------------------------------------------------------


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("after", range(4))
def test_leader_stops_on_failed_sync_and_recovers(after: int) -> None:
    world = three_nodes()
    leader, receiver = leader_of(world), followers(world)[0]
    accept(world, receiver, 1)
    world.disk_of(leader.name).fail_sync(after)
    token = world.call(receiver.name, trigger(2))
    world.run_until(lambda: leader.name in world.failures and token in world.clients.responses)
    assert_durable_and_converged(world, 1, 2)


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_data_read_after_failed_sync_is_durable(seed: int) -> None:
    world = three_nodes(seed=seed)
    leader, (one, other) = leader_of(world), followers(world)
    world.disk_of(one.name).fail_sync()
    world.crash(other.name)
    token = world.call(leader.name, trigger(1))
    world.run_until(lambda: token in world.clients.responses)  # so one node is back, and has acknowledged the entry
    assert world.value_of(token) == RunsAccepted((run_of(1),))
    world.crash(leader.name)
    world.crash(one.name)
    world.boot(other.name)
    world.boot(one.name)
    world.run_until(lambda: one.process is not None and one.machine.is_leader)
    assert not world.set_aside
    world.boot(leader.name)
    assert_durable_and_converged(world, 1)


def test_leader_with_stalled_disk_resigns() -> None:
    world = three_nodes()
    leader, receiver = leader_of(world), followers(world)[0]
    leader.disk_delay_ns = (5 * SECOND, 5 * SECOND)
    token = world.call(receiver.name, trigger(1))
    assert seconds_until(world, has_new_leader(world, leader.name)) < 4
    assert leader.process is not None
    assert leader.raft.role is not Role.LEADER
    world.run_until(lambda: token in world.clients.responses)
    accept(world, receiver, 2)
    leader.disk_delay_ns = (100_000, 1_000_000)
    assert_durable_and_converged(world, 1, 2)


def test_stalled_follower_blocks_nothing() -> None:
    world = three_nodes()
    leader, slow = leader_of(world), followers(world)[0]
    slow.disk_delay_ns = (5 * SECOND, 5 * SECOND)
    token = world.call(leader.name, trigger(1))
    assert seconds_until(world, lambda: token in world.clients.responses) < 0.1
    slow.disk_delay_ns = (100_000, 1_000_000)
    assert_durable_and_converged(world, 1)
    assert leader_of(world) is leader


# Power loss and kill ------------------------------------------------------------------------------------------------


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("operations", range(4))
def test_acknowledged_runs_survive_power_loss(operations: int) -> None:
    world = three_nodes()
    accept(world, leader_of(world), 1, 2, 3)
    for name in NAMES:
        world.call(name, trigger(4, 5))
    world.run_for(0.0005)
    for name in NAMES:
        world.crash(name, parts=operations)
    world.boot_all()
    assert_durable_and_converged(world, 1, 2, 3)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("operations", range(0, 12, 3))
def test_power_loss_during_start_after_kill(operations: int) -> None:
    world = three_nodes()
    accept(world, leader_of(world), 1, 2, 3)
    for name in NAMES:
        world.kill(name, operations)
        world.disk_of(name).files.steps_to_power_loss = operations + 1
    world.boot_all()
    assert_durable_and_converged(world, 1, 2, 3)


# A full disk --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_full_disks_refuse_only_new_work() -> None:
    world = three_nodes()
    leader = leader_of(world)
    full = [fill(world, host) for host in world.hosts.values()]
    responses: list[object] = []
    for run in range(1, 1000):
        responses.append(world.request(leader.name, trigger(run, overrides=BIG)))
        if responses[-1] == DiskFull():
            break
    accepted = range(1, len(responses))
    assert accepted
    world.run_until(lambda: not world.consistency.state.queued and not world.consistency.state.active, 120)
    leader = leader_of(world)  # perhaps another one: within a second, the others learn that a disk is full
    term = leader.raft.term
    world.run_for(10)
    assert (leader_of(world), leader.raft.term) == (leader, term)  # but leadership does not cycle
    for files in full:
        files.capacity = None
    world.run_for(3)
    accept(world, leader, len(responses) + 1)
    assert_durable_and_converged(world, *accepted)


@pytest.mark.slow
def test_full_follower_waits_while_others_commit() -> None:
    world = three_nodes()
    leader, full = leader_of(world), followers(world)[0]
    files = fill(world, full)
    runs = range(1, 150)
    accept(world, leader, *runs, big=True)  # more than two segments, the one in use and the one prepared
    assert full.raft.log.persisted < full.raft.last_index
    assert full.process is not None
    files.capacity = None
    assert_durable_and_converged(world, *runs[:5])


@pytest.mark.slow
def test_snapshot_without_space_is_skipped() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    leader, full = leader_of(world), followers(world)[0]
    files = fill(world, full, left=1000)
    before = snapshot_indices(files)
    accept(world, leader, *range(1, 12), big=True)
    world.run_for(1)
    assert snapshot_indices(files) == before
    assert snapshot_indices(world.disk_of(leader.name).files) != before
    files.capacity = None
    accept(world, leader, *range(12, 24))
    world.run_until(lambda: snapshot_indices(files) != before)
    assert_durable_and_converged(world, *range(1, 24))


@pytest.mark.slow
def test_chunks_without_space_are_resent() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    leader, away = leader_of(world), followers(world)[0]
    world.crash(away.name)
    accept(world, leader, *range(1, 60), big=True)
    files = fill(world, away, left=2_000_000)
    world.boot(away.name)
    world.run_until(lambda: any(isinstance(message, SnapshotChunk) for message in world.messages))
    files.capacity = files.used
    world.run_for(5)
    assert away.raft.commit < leader.raft.commit
    files.capacity = None
    assert_durable_and_converged(world, 1, 59)


def take_another_snapshot(world: StoredWorld, first_run: int) -> None:
    """Complete runs one after the other, until the leader publishes its next snapshot."""
    files = world.disk_of(leader_of(world).name).files
    before = snapshot_indices(files)
    for run in range(first_run, first_run + 100):
        accept(world, leader_of(world), run)
        world.run_until(lambda: not world.consistency.state.queued and not world.consistency.state.active)
        world.run_for(0.2)
        if snapshot_indices(files) != before:
            return


# A node may write a snapshot itself that it had begun to fetch. Its refusal must end both.
@pytest.mark.slow
def test_snapshots_resume_after_refused_download(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    away, short, long = world.hosts.values()
    led_by(world, short.name)
    for run in (1, 101):
        take_another_snapshot(world, run)
    world.crash(away.name)
    take_another_snapshot(world, 201)
    world.stop(short.name)
    world.boot(short.name)  # its log now begins after the newest snapshot
    world.run_until(lambda: short.machine.ready)
    led_by(world, short.name)
    world.network.loses = lambda message: isinstance(message, SnapshotChunk)
    world.boot(away.name)
    world.run_for(1)
    with monkeypatch.context() as patch:
        patch.setattr(snapshots, "publish_file", lambda _, __, index: SnapshotRefused(index, "no space"))
        led_by(world, long.name)
        world.run_until(lambda: away.machine.ready and is_caught_up(world))
        world.run_for(1)
    take_another_snapshot(world, 301)
    files = (world.disk_of(host.name).files for host in (away, long))
    assert len({snapshot_indices(each)[0] for each in files}) == 1


def test_vote_is_granted_on_full_disk() -> None:
    world = three_nodes()
    leader, (full, other) = leader_of(world), followers(world)
    fill(world, full)
    term = full.raft.term
    world.network.loses = lambda message: isinstance(message, PreVoteRequest) and message.sender == full.disk.node
    world.crash(leader.name)
    world.run_until(lambda: other.raft.role is Role.LEADER)
    state = world.disk_of(full.name).storage.hard_state
    assert (state.term > term, state.vote) == (True, other.disk.node)


# On a copy-on-write file system, even a write in place needs space.
@pytest.mark.parametrize("slot", SLOT_OFFSETS)
def test_vote_with_failed_write_is_not_granted(slot: int, monkeypatch: pytest.MonkeyPatch) -> None:
    world = three_nodes()
    leader, (full, other) = leader_of(world), followers(world)
    accept(world, leader, 1)
    assert_converged(world)
    files = world.disk_of(full.name).files
    write = files.write

    def write_half(file: int, content: bytes, offset: int) -> None:
        if (files.name_of(file), offset) == (HARD_STATE, slot):
            write(file, content[: len(content) // 2], offset)
            raise OSError(errno.ENOSPC, "No space left on device")
        write(file, content, offset)

    world.network.loses = lambda message: isinstance(message, PreVoteRequest) and message.sender == full.disk.node
    world.crash(leader.name)
    with monkeypatch.context() as patch:
        patch.setattr(files, "write", write_half)
        world.run_until(lambda: full.process is None)
    assert other.raft.role is Role.CANDIDATE
    assert not any(isinstance(each, VoteResponse) and each.term == other.raft.term for each in world.messages)
    world.boot(leader.name)
    assert_durable_and_converged(world, 1)
    assert not world.set_aside


# Corruption ---------------------------------------------------------------------------------------------------------


def both_slots(files: SimulatedFiles) -> None:
    for offset in SLOT_OFFSETS:
        files.flip(HARD_STATE, offset + 9)


def first_segment(files: SimulatedFiles) -> None:
    files.flip(segment_names(files)[0], 100)


def all_snapshots(files: SimulatedFiles) -> None:
    for index in snapshot_indices(files):
        files.flip(snapshot_name(index), 60)


def identity_file(files: SimulatedFiles) -> None:
    files.flip(IDENTITY, 20)


@pytest.mark.parametrize("corrupt", [both_slots, first_segment, all_snapshots, identity_file])
@pytest.mark.slow
def test_damaged_node_is_replaced(corrupt: Callable[[SimulatedFiles], None]) -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS if corrupt is all_snapshots else RARE_SNAPSHOTS)
    damaged = followers(world)[0]
    accept(world, damaged, *range(1, 30))
    if corrupt is all_snapshots:
        begin_with_a_snapshot(world, damaged)
    before, files = damaged.disk.node, world.disk_of(damaged.name).files
    world.stop(damaged.name)
    corrupt(files)
    world.boot(damaged.name)
    assert [name for name, _ in world.set_aside] == [damaged.name]
    assert damaged.disk.node != before
    assert_durable_and_converged(world, *range(1, 30))
    assert damaged.disk.node in world.consistency.membership.voters
    assert before not in world.consistency.membership.voters
    assert files.folders() == ["damaged-1"]


def begin_with_a_snapshot(world: StoredWorld, host: Host) -> None:
    """Give the host a new disk. Its log begins after a snapshot from another node."""
    world.crash(host.name)
    world.wipe(host.name)
    world.boot(host.name)
    assert_converged(world)
    assert snapshot_indices(world.disk_of(host.name).files)


def one_slot(files: SimulatedFiles) -> None:
    files.flip(HARD_STATE, SLOT_OFFSETS[0] + 9)


def newest_snapshot(files: SimulatedFiles) -> None:
    files.flip(snapshot_name(snapshot_indices(files)[0]), 60)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("corrupt", [one_slot, newest_snapshot, all_snapshots])
def test_corruption_of_redundant_data_is_harmless(corrupt: Callable[[SimulatedFiles], None]) -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    damaged = followers(world)[0]
    accept(world, damaged, *range(1, 30))
    before = damaged.disk.node
    world.stop(damaged.name)
    corrupt(world.disk_of(damaged.name).files)
    world.boot(damaged.name)
    assert not world.set_aside
    assert_durable_and_converged(world, *range(1, 30))
    assert damaged.disk.node == before


def cluster_with_stale_sole_voter() -> tuple[StoredWorld, Host]:
    """Three nodes, with node-1 as leader. node-0 has no process, and a directory from when it was the only node."""
    world = StoredWorld(NAMES, dict(DEFINITIONS))
    old = world.hosts["node-0"]
    scale(world, 1)
    world.boot(old.name)
    accept(world, old, 1)
    copy = world.disk_of(old.name).files.copy()
    scale(world, 3)
    world.boot_all()
    assert_converged(world)
    led_by(world, "node-1")
    world.crash(old.name)
    accept(world, leader_of(world), 2)
    world.disk_of(old.name).files, old.served_index = copy, Index(0)
    return world, old


def test_stale_sole_voter_does_not_lead_beside_peers() -> None:
    world, old = cluster_with_stale_sole_voter()
    world.boot(old.name)
    assert_durable_and_converged(world, 1, 2)


@pytest.mark.slow
def test_stale_sole_voter_does_not_lead_in_isolation() -> None:
    world, old = cluster_with_stale_sole_voter()
    world.network.split({old.name}, set(NAMES) - {old.name})
    world.boot(old.name)
    world.run_for(20)
    world.network.heal()
    assert_durable_and_converged(world, 1, 2)


def test_deferring_node_votes_after_leader_failure() -> None:
    world, old = cluster_with_stale_sole_voter()
    world.network.loses = lambda message: isinstance(message, Append) and message.to == old.disk.node
    world.boot(old.name)
    world.run_until(lambda: old.raft.leader not in (0, old.raft.id))
    world.suspend("node-1")
    world.network.loses = lambda _: False
    world.run_until(has_new_leader(world, "node-1"))
    world.resume("node-1")
    assert_durable_and_converged(world, 1, 2)


# Random faults ------------------------------------------------------------------------------------------------------


def run_scenario(seed: int) -> DiskChaos:
    chaos = DiskChaos(StoredWorld(NAMES, dict(DEFINITIONS), seed))
    run_or_report(chaos, f"{os.path.relpath(__file__)}::test_invariants_hold_under_disk_faults[{seed}]")
    return chaos


@pytest.mark.parametrize("seed", seeds(SEEDS, fast=1))
def test_invariants_hold_under_disk_faults(seed: int) -> None:
    run_scenario(seed)


@pytest.mark.slow
def test_seed_is_independent_of_hash_seed() -> None:
    assert len(traces(run_scenario, 1)) == 1


def test_check_of_corruption_tells_an_acknowledged_vote_from_a_half_written_one():
    world = StoredWorld(NAMES, DEFINITIONS)
    disk = world.disk_of(NAMES[0])
    disk.start(0)
    before_the_vote = disk.files.copy()
    disk.storage.write_hard_state(HardState(term=1, vote=2))
    disk.files.steps_to_power_loss = 2  # only the first slot is written
    with pytest.raises(PowerLost):
        disk.storage.write_hard_state(HardState(term=2, vote=3))
    disk.files.kill()
    corrupted = disk.files.copy()
    corrupted.flip(HARD_STATE, SLOT_OFFSETS[0])
    assert [found_in(each.copy()).hard_state.term for each in (disk.files, corrupted)] == [2, 1]

    assert not looks_like_torn_write(disk, corrupted)
    with pytest.raises(AssertionError, match="corruption restores an old vote"):
        looks_like_torn_write(disk, before_the_vote)
