"""Three machines with the real storage on small simulated volumes."""

import itertools

import pytest

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.decide.errors import DiskFull
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.storage.snapshots import snapshot_indices
from tests.core.machine.test_cluster_disk_faults import three_nodes
from tests.core.machine.test_cluster_scenarios import agree, delete, followers, level, the_leader, trigger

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
            if not isinstance(answer := world.request(the_leader(world).name, trigger(run, overrides=LARGE)), DiskFull):
                break
            world.run_for(1)
        assert isinstance(answer, RunsAccepted), (run, answer)
        world.run_until(lambda: not world.consistency.state.queued and not world.consistency.state.active)
    return run


def problems(world):
    return world.request(the_leader(world).name, ShowStatus(True)).problems


def test_follower_with_a_smaller_volume_compacts_by_itself():
    world = three_nodes()
    small = followers(world)[0]
    shrink(world, [small])
    for _ in range(55):
        run = run_successively(world, 1)
        world.request(the_leader(world).name, delete(run))
    agree(world)
    assert snapshot_indices(world.disk_of(small.name).files)
    assert not snapshot_indices(world.disk_of(the_leader(world).name).files)
    world.check_disks()


def test_leader_with_a_large_volume_expires_runs_that_fill_its_followers():
    world = three_nodes()
    shrink(world, followers(world))
    run_successively(world, 30)
    world.run_until(lambda: level(world), 60)
    assert world.consistency.expired


def test_node_that_was_away_receives_the_largest_snapshot():
    world = three_nodes()
    shrink(world, world.hosts.values())
    run_successively(world, 20)
    away = followers(world)[0]
    world.stop(away.name)
    run_successively(world, 20)
    newest = snapshot_indices(world.disk_of(the_leader(world).name).files)[0]
    assert world.disk_of(the_leader(world).name).storage.space().stored > MIB
    world.boot(away.name)
    agree(world)
    assert snapshot_indices(world.disk_of(away.name).files)[-1] >= newest


def test_full_follower_is_listed_by_name_until_it_has_space():
    world = three_nodes()
    full = followers(world)[0]
    files = world.disk_of(full.name).files
    shrink(world, [full], files.used)
    run_successively(world, 20)
    world.run_for(2)
    assert any(f"The disk of {full.name} is full" in problem for problem in problems(world))
    shrink(world, [full], 100 * MIB)
    agree(world)
    world.run_for(10)
    assert not problems(world)


def test_request_that_can_never_fit_is_refused_without_expiring_runs():
    world = three_nodes()
    shrink(world, world.hosts.values())
    run_successively(world, 2)
    world.run_for(2)
    assert (
        world.request(the_leader(world).name, trigger(*itertools.islice(RUN_NUMBERS, 20), overrides=LARGE))
        == DiskFull()
    )
    world.run_for(2)
    assert not world.consistency.expired
    assert not problems(world)
    run_successively(world, 1)


def test_blocked_snapshot_asks_for_space_until_it_is_taken():
    world = three_nodes()
    full = followers(world)[0]
    files = world.disk_of(full.name).files
    shrink(world, [full])
    for _ in range(8):
        world.request(the_leader(world).name, delete(run_successively(world, 1)))
    assert not full.machine.lacks_space_for_snapshot
    files.replace("history.sqlite", bytes(files.volume().free))
    run_successively(world, 1)
    world.run_until(lambda: full.machine.lacks_space_for_snapshot)
    files.replace("history.sqlite", bytes(files.size_of("history.sqlite") - 600_000))
    world.run_until(lambda: not full.machine.lacks_space_for_snapshot)
    assert snapshot_indices(files)
