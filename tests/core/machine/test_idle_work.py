"""An idle node does no work for each definition, and still notices everything that ends its idleness.

Work is counted in executed lines of the product, which also finds a loop that calls nothing.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RestrictQueue
from slimjobs.core.machine.inputs import Tick, WebhooksLoaded
from slimjobs.core.ports import Scaling
from slimjobs.eventlog.events.queues import QueuePaused
from slimjobs.eventlog.events.schedules import Plan
from tests.core.machine.support.cluster_steps import NAMES, all_ready, is_caught_up, leader_of
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.world import definition
from tests.support.work import lines_of

SLEEP_AFTER_SECONDS = 5
LEAP_DAY = Plan("0 0 29 2 *", "Europe/Paris")


def idle_cluster(count: int) -> ClusterWorld:
    """Each job has a schedule, a pool, an expected success and a sleeping service. All but `job-0` are paused."""
    jobs = {
        f"job-{n}": replace(definition(cap=1), depends_on=(f"db-{n}",), pool=f"pool-{n}", expect_success_seconds=86_400)
        for n in range(count)
    }
    world = ClusterWorld(NAMES, jobs)
    world.plans = dict.fromkeys(jobs, (LEAP_DAY,))
    world.pools = tuple((f"pool-{n}", 1) for n in range(count))
    for n in range(count):
        world.discovery.put(
            f"db-{n}", ready=False, replicas=0, scaling=Scaling(sleep_after_seconds=SLEEP_AFTER_SECONDS)
        )
    world.boot_all()
    world.run_until(lambda: all_ready(world) and len(world.consistency.state.dependencies) == count)
    for name in NAMES:
        world.deliver(name, WebhooksLoaded(frozenset(), (), frozenset()))
    for n, job in enumerate(list(jobs)[1:]):
        world.request(leader_of(world).name, RestrictQueue(QueuePaused(job)))
        world.request(leader_of(world).name, trigger(100 + n, job=job))
    world.run_for(2)
    assert is_caught_up(world)
    return world


def idle_lines(world: ClusterWorld, host: Host) -> tuple[int, int]:
    """The lines of a full pass without input, and of a repeated look at the problems."""
    machine = host.machine
    now = host.clock.now(world.timeline.now_ns)
    machine.handle([Tick()], now)
    assert machine.problems(now) == ()
    return lines_of(lambda: machine.handle([Tick()], now)), lines_of(lambda: machine.problems(now))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("leads", [True, False], ids=["leader", "follower"])
def test_idle_work_does_not_grow_with_definitions(leads: bool) -> None:
    def measure(count: int) -> tuple[int, int]:
        world = idle_cluster(count)
        return idle_lines(world, next(host for host in world.live if host.machine.is_leader is leads))

    assert measure(30) == measure(3)


def test_idle_leader_wakes_a_service_and_lets_it_sleep() -> None:
    world = idle_cluster(2)
    services = world.discovery.services
    world.request(leader_of(world).name, trigger(1, job="job-0"))
    world.run_until(lambda: services["db-0"].replicas == 1, within_seconds=1)
    world.run_until(lambda: bool(world.consistency.state.finished))
    world.run_until(lambda: services["db-0"].replicas == 0, within_seconds=SLEEP_AFTER_SECONDS + 1)
    assert services["db-1"].replicas == 0, "its queue is paused"


def test_idle_leader_wakes_a_service_that_becomes_scalable() -> None:
    world = idle_cluster(2)
    world.discovery.change("db-0", scaling=None)
    world.discovery_changed()
    world.run_for(1)
    world.request(leader_of(world).name, trigger(1, job="job-0"))
    world.run_for(1)
    assert world.discovery.services["db-0"].replicas == 0
    world.discovery.change("db-0", scaling=Scaling())
    world.discovery_changed()
    world.run_until(lambda: world.discovery.services["db-0"].replicas == 1, within_seconds=1)


def test_idle_leader_ends_a_pause_and_wakes_its_service() -> None:
    world = idle_cluster(2)
    until = leader_of(world).clock.now(world.timeline.now_ns).wall_ms + 3000
    world.request(leader_of(world).name, RestrictQueue(QueuePaused("job-1", until)))
    world.run_for(2.5)
    assert world.discovery.services["db-1"].replicas == 0
    world.run_until(lambda: world.discovery.services["db-1"].replicas == 1, within_seconds=1)
