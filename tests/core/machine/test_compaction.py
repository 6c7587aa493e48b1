"""Three machines with the real storage on small simulated volumes."""

import itertools

import pytest

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.machine.requests.queries import ShowCluster, ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.storage import space
from slimjobs.eventlog.storage.segments import segment_name
from slimjobs.eventlog.storage.snapshots import snapshot_indices, snapshot_name
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.eventlog.storage.writer import SEGMENT_BYTES
from slimjobs.projections.snapshot import snapshot_frames
from tests.core.machine.support.cluster_steps import assert_converged, followers, is_caught_up, leader_of
from tests.core.machine.support.requests import delete, trigger
from tests.core.machine.support.stored_steps import three_nodes
from tests.simulation.engine import stored_disk

pytestmark = pytest.mark.slow

MIB = 1 << 20
LARGE = Overrides(args=("x" * 100_000,))
RUN_NUMBERS = itertools.count(1)


def shrink(world, hosts, size=5 * MIB):
    for host in hosts:
        world.disk_of(host.name).files.volume_bytes = size


def run_successively(world, count):
    """Each run is triggered when the one before has ended, and must be accepted within 20 s. Returns the last one."""
    for _ in range(count):
        for run in itertools.islice(RUN_NUMBERS, 20):
            if not isinstance(
                response := world.request(leader_of(world).name, trigger(run, overrides=LARGE)), DiskFull
            ):
                break
            world.run_for(1)
        assert isinstance(response, RunsAccepted), (run, response)
        world.run_until(lambda: not world.consistency.state.queued and not world.consistency.state.active)
    return run


def problems(world):
    return world.request(leader_of(world).name, ShowStatus(True)).problems


def test_small_follower_compacts_by_itself():
    world = three_nodes()
    small = followers(world)[0]
    shrink(world, [small])
    for _ in range(55):
        run = run_successively(world, 1)
        world.request(leader_of(world).name, delete(run))
    assert_converged(world)
    assert snapshot_indices(world.disk_of(small.name).files)
    assert not snapshot_indices(world.disk_of(leader_of(world).name).files)
    world.check_disks()


def test_leader_expires_runs_for_full_followers():
    world = three_nodes()
    shrink(world, followers(world))
    run_successively(world, 30)
    world.run_until(lambda: is_caught_up(world), 60)
    assert world.consistency.expired


def test_returning_node_receives_largest_snapshot():
    world = three_nodes()
    shrink(world, world.hosts.values())
    run_successively(world, 20)
    away = followers(world)[0]
    world.stop(away.name)
    run_successively(world, 20)
    newest = snapshot_indices(world.disk_of(leader_of(world).name).files)[0]
    assert world.disk_of(leader_of(world).name).storage.space().stored > MIB
    world.boot(away.name)
    assert_converged(world)
    assert snapshot_indices(world.disk_of(away.name).files)[-1] >= newest


def test_full_follower_is_listed_by_name():
    world = three_nodes()
    full = followers(world)[0]
    files = world.disk_of(full.name).files
    shrink(world, [full], files.used)
    run_successively(world, 20)
    world.run_for(2)
    assert any(f"The disk of {full.name} is full" in problem for problem in problems(world))
    shrink(world, [full], 100 * MIB)
    assert_converged(world)
    world.run_for(10)
    assert not problems(world)


def test_oversized_request_expires_no_runs():
    world = three_nodes()
    shrink(world, world.hosts.values())
    run_successively(world, 2)
    world.run_for(2)
    assert (
        world.request(leader_of(world).name, trigger(*itertools.islice(RUN_NUMBERS, 20), overrides=LARGE)) == DiskFull()
    )
    world.run_for(2)
    assert not world.consistency.expired
    assert not problems(world)
    run_successively(world, 1)


def test_blocked_snapshot_requests_space():
    world = three_nodes()
    full = followers(world)[0]
    files = world.disk_of(full.name).files
    shrink(world, [full])
    for _ in range(8):
        world.request(leader_of(world).name, delete(run_successively(world, 1)))
    assert not full.machine.space_demand.free_bytes
    files.replace("history.sqlite", bytes(files.volume().free))
    run_successively(world, 1)
    world.run_for(1)
    lacking = full.machine.space_demand.free_bytes - files.volume().free
    assert 0 < lacking < files.size_of("history.sqlite")
    files.replace("history.sqlite", bytes(files.size_of("history.sqlite") - lacking))
    world.run_until(lambda: snapshot_indices(files) and not full.machine.space_demand.free_bytes)


def restart_with_space_for_one_snapshot(world, host):
    """Leaves only the first segment on the host's disk, and starts it with one more record to write."""
    files = world.disk_of(host.name).files
    world.stop(host.name)
    for name in [segment_name(2), *map(snapshot_name, snapshot_indices(files))]:
        files.remove(name)
    log_bytes = len(files.contents(segment_name(1)).rstrip(b"\0"))
    snapshot_bytes = sum(map(len, snapshot_frames(leader_of(world).machine.state)))
    shrink(world, [host], log_bytes + MIB + snapshot_bytes * 5 // 4)
    world.request(leader_of(world).name, trigger(next(RUN_NUMBERS)))
    world.boot(host.name)


@pytest.mark.parametrize("checkpoints", [0, 1])
def test_replaying_follower_keeps_space_to_compact(monkeypatch, checkpoints):
    """The log is one large segment, as release 0.1.0 wrote it. A snapshot from its middle frees nothing."""
    monkeypatch.setattr(space, "FIRST_SEGMENT_BYTES", SEGMENT_BYTES)
    monkeypatch.setattr(stored_disk, "OPTIONS", StorageOptions())
    world = three_nodes(MachineSettings(snapshot_interval_bytes=4 * MIB if checkpoints else 100 * MIB))
    run_successively(world, 5)
    for _ in range(60):
        world.request(leader_of(world).name, delete(run_successively(world, 1)))
    assert_converged(world)
    full = followers(world)[0]
    files = world.disk_of(full.name).files
    assert len(snapshot_indices(files)) == checkpoints

    restart_with_space_for_one_snapshot(world, full)
    assert_converged(world)
    world.run_for(5)
    assert segment_name(1) not in files.names()
    assert not problems(world)
    members = world.request(leader_of(world).name, ShowCluster()).members
    assert len({member.checkpoint_hash for member in members}) == 1
