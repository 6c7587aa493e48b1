"""A leader whose Job watch is down transfers leadership, with backoff."""

from __future__ import annotations

import pytest

from slimjobs.core.machine.inputs import JobObserved, Now
from slimjobs.core.machine.leader.transfer import INITIAL_TIMEOUT_SECONDS, MAX_TIMEOUT_SECONDS, WatchFailureTimer
from slimjobs.core.ports import Unobserved
from tests.core.machine.support.cluster_steps import three_nodes
from tests.simulation.engine.cluster_world import ClusterWorld

SECOND = 10**9


def at(seconds: float) -> Now:
    return Now(0, int(seconds * SECOND))


def test_timeout_doubles_and_resets() -> None:
    timer = WatchFailureTimer()
    timer.on_elected(at(0))
    assert not timer.should_step_down(False, at(14.9))
    assert timer.should_step_down(False, at(15))
    timer.on_elected(at(100))
    assert not timer.should_step_down(False, at(129.9))
    assert timer.should_step_down(False, at(130))
    for _ in range(10):
        timer.should_step_down(False, at(10**6))
        timer.on_elected(at(0))
    assert not timer.should_step_down(False, at(MAX_TIMEOUT_SECONDS - 1))
    assert timer.should_step_down(False, at(MAX_TIMEOUT_SECONDS))
    assert not timer.should_step_down(True, at(0))
    assert not timer.should_step_down(False, at(0))
    assert timer.should_step_down(False, at(INITIAL_TIMEOUT_SECONDS))


def leader_name(world: ClusterWorld) -> str:
    return "" if world.leader is None else world.leader.name


def break_watch(world: ClusterWorld, name: str) -> None:
    """Break the node's watch for good."""
    host = world.hosts[name]
    if (watch := world.orchestrator.watches.get(name)) is not None:
        world._receive(
            host, host.generation, JobObserved(watch.number, Unobserved("no route"))
        )  # as its own watch would report
    world.orchestrator.silent.add(name)


@pytest.mark.slow
def test_leader_with_failed_watch_transfers() -> None:
    world = three_nodes()
    world.run_for(5)
    first = leader_name(world)
    break_watch(world, first)
    world.run_for(INITIAL_TIMEOUT_SECONDS - 1)
    assert leader_name(world) == first
    world.run_until(lambda: leader_name(world) not in ("", first), 5)
    second = leader_name(world)
    world.run_for(60)
    assert leader_name(world) == second, "the watch works"


@pytest.mark.slow
def test_transfers_back_off_when_all_watches_fail() -> None:
    world = three_nodes()
    world.run_for(5)
    for name in world.hosts:
        break_watch(world, name)
    may_write: list[str] = []
    for _ in range(600):
        world.run_for(1)
        name = leader_name(world)
        if name and (not may_write or may_write[-1] != name):
            may_write.append(name)
    assert 4 <= len(may_write) <= 16
