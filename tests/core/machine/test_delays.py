"""Delayed runs on a single node: its timer, a restart, and sleeping dependencies."""

import pytest

from slimjobs.core.machine.cluster.messages import validate_request
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.projections.views import RunStatus
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.requests import trigger
from tests.core.machine.support.world_steps import ASLEEP, status_of
from tests.simulation.engine.world import World, definition


@pytest.fixture
def world():
    world = World({"fib": definition(cap=1)})
    world.settle()
    return world


def wake_until_due(world):
    while world.machine.state.delaying:
        world.wake()
        world.settle_node()


@pytest.mark.parametrize("crashes", [False, True])
def test_timer_admits_run_at_its_instant(world, crashes):
    instant = world.now.wall_ms + 3456
    world.request(trigger(1, overrides=Overrides(not_before=instant)))
    if crashes:
        world.crash()
        world.settle_node()
    assert status_of(world, 1) is RunStatus.QUEUED
    wake_until_due(world)
    assert instant <= world.machine.state.active[run_of(1)].admitted_at <= instant + 10


def test_due_run_goes_before_a_trigger_of_the_same_call(world):
    world.request(trigger(1, overrides=Overrides(not_before=world.now.wall_ms + 1000)))
    world.now = type(world.now)(world.now.wall_ms + 1000, world.now.monotonic_ns)
    world.request(trigger(2))
    assert list(world.machine.state.active) == [run_of(1)]


def test_dependency_sleeps_until_the_run_is_due(world):
    world.list_services(ASLEEP)
    world.request(trigger(1, overrides=Overrides(depends_on=("cache",), not_before=world.now.wall_ms + 3_600_000)))
    for _ in range(2):
        world.pass_time(1799 * SECOND)
        world.settle_node()
    assert (world.scalings, list(world.machine.problems(world.now))) == ([], [])
    wake_until_due(world)
    world.settle_node()
    assert len(world.scalings) == 1


def test_forwarded_instant_must_fit_the_queue():
    assert validate_request(trigger(1, overrides=Overrides(not_before=0))) == ""
    assert "invalid instant" in validate_request(trigger(1, overrides=Overrides(not_before=-1)))
