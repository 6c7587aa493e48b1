"""Three machines with the real storage on small simulated volumes."""

import itertools

import pytest

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.storage.snapshots import snapshot_indices
from tests.core.machine.test_cluster_disk_faults import three_nodes
from tests.core.machine.test_cluster_scenarios import (
    assert_converged,
    delete,
    followers,
    is_caught_up,
    leader_of,
    trigger,
)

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
    assert not full.machine.lacks_space_for_snapshot
    files.replace("history.sqlite", bytes(files.volume().free))
    run_successively(world, 1)
    world.run_until(lambda: full.machine.lacks_space_for_snapshot)
    files.replace("history.sqlite", bytes(files.size_of("history.sqlite") - 600_000))
    world.run_until(lambda: not full.machine.lacks_space_for_snapshot)
    assert snapshot_indices(files)
