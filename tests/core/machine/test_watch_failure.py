"""A leader that cannot see the orchestrator's objects lets another node lead, but not round and round."""

from __future__ import annotations

import pytest

from slimjobs.core.machine.inputs import JobObserved, Now
from slimjobs.core.machine.leader.watch_failure import INITIAL_TIMEOUT_SECONDS, MAX_TIMEOUT_SECONDS, WatchFailureTimer
from slimjobs.core.orchestrators.ports import Unobserved
from tests.core.machine.support.cluster_world import ClusterWorld
from tests.core.machine.test_cluster_scenarios import three_nodes

SECOND = 10**9


def at(seconds: float) -> Now:
    return Now(0, int(seconds * SECOND))


def test_patience_doubles_with_every_hand_over_and_is_short_again_once_it_sees() -> None:
    blindness = WatchFailureTimer()
    blindness.on_elected(at(0))
    assert not blindness.should_step_down(False, at(14.9))
    assert blindness.should_step_down(False, at(15))
    blindness.on_elected(at(100))
    assert not blindness.should_step_down(False, at(129.9))
    assert blindness.should_step_down(False, at(130))
    for _ in range(10):
        blindness.should_step_down(False, at(10**6))
        blindness.on_elected(at(0))
    assert not blindness.should_step_down(False, at(MAX_TIMEOUT_SECONDS - 1))
    assert blindness.should_step_down(False, at(MAX_TIMEOUT_SECONDS))
    assert not blindness.should_step_down(True, at(0))
    assert not blindness.should_step_down(False, at(0))
    assert blindness.should_step_down(False, at(INITIAL_TIMEOUT_SECONDS))


def leader_name(world: ClusterWorld) -> str:
    return "" if world.leader is None else world.leader.name


def blind(world: ClusterWorld, name: str) -> None:
    """Break the node's watch for good."""
    host = world.hosts[name]
    if (watch := world.orchestrator.watches.get(name)) is not None:
        world._hear(
            host, host.generation, JobObserved(watch.number, Unobserved("no route"))
        )  # as its own watch would say
    world.orchestrator.silent.add(name)


def test_a_leader_that_sees_nothing_for_long_lets_another_lead() -> None:
    world = three_nodes()
    world.run_for(5)
    first = leader_name(world)
    blind(world, first)
    world.run_for(INITIAL_TIMEOUT_SECONDS - 1)
    assert leader_name(world) == first
    world.run_until(lambda: leader_name(world) not in ("", first), 5)
    second = leader_name(world)
    world.run_for(60)
    assert leader_name(world) == second, "it sees"


@pytest.mark.slow
def test_where_nobody_sees_leadership_does_not_go_round_for_ever() -> None:
    world = three_nodes()
    world.run_for(5)
    for name in world.hosts:
        blind(world, name)
    may_write: list[str] = []
    for _ in range(600):
        world.run_for(1)
        name = leader_name(world)
        if name and (not may_write or may_write[-1] != name):
            may_write.append(name)
    assert 4 <= len(may_write) <= 16
