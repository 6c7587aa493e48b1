"""Make-ups leave memory to other work, and still finish."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import HALF_FULL
from slimjobs.core.decide.schedules.room import FEW_DUE_RUNS
from slimjobs.core.machine import memory_gauge
from slimjobs.core.machine.inputs import MemoryMeasured, Tick
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import ScheduleSkipped
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.cluster_steps import followers, leader_of, three_nodes
from tests.core.machine.support.requests import trigger
from tests.core.machine.support.subscriptions import deploy, events, subscribe
from tests.core.machine.support.work_scene import JOB

MINIMUM = 20
CUSTOMERS = [f"customer-{number}" for number in range(10)]
ALL_DAYS = [day for day in (15, 16, 17) for _ in CUSTOMERS]
PLENTY, TIGHT, SHORT = (MemoryMeasured(mebibytes << 20) for mebibytes in (30, 10, -1))


@pytest.fixture(autouse=True)
def small_minimum(monkeypatch):
    monkeypatch.setitem(memory_gauge.MINIMUM, "queued_jobs", MINIMUM)
    monkeypatch.setitem(memory_gauge.MINIMUM, "idempotency_keys", MINIMUM)


def after_outage(memory, job=CATCHING_UP, other_runs=0):
    scene = CatchUpScene(CUSTOMERS, job=job, webhooks=())
    deploy(scene, JOB, "other")
    for _ in range(other_runs):
        scene.trigger(job="other", overrides=Overrides(depends_on=("absent",)))
    scene.outage((at(17, 12) - scene.world.now.wall_ms) // 1000)
    scene.tell(memory)
    scene.wait(10)
    return scene


def request_make_ups(scene):
    """Returns the first refusal."""
    for day in (15, 16, 17):
        for schedule in list(scene.state.schedules.by_id):
            command = commands.RunSchedule("dump", schedule, scene.new_id(), True, instant=at(day), leaves_room=True)
            if not isinstance(result := scene.world.request(command), commands.RunsAccepted):
                return result
    return None


def test_plenty_of_memory_holds_no_time_back():
    assert after_outage(PLENTY).queued_days() == ALL_DAYS


@pytest.mark.parametrize("memory", [TIGHT, SHORT])
def test_other_job_is_served_if_memory_runs_short_during_a_catch_up(memory):
    scene = after_outage(memory)
    assert len(scene.state.queued) == MINIMUM // 2
    scene.tell(PLENTY)
    subscribe(scene, daily("other", "30 12 * * *"), job="other")
    scene.tell(SHORT)
    scene.trigger(job="other")
    scene.until(17, 13)
    assert [each for each in events(scene, ScheduleSkipped) if each.job == "other"] == []


@pytest.mark.parametrize("memory", [TIGHT, SHORT])
def test_catch_up_finishes_in_order_without_more_memory(memory):
    scene = after_outage(memory)
    scene.work_off()
    assert scene.queued_days() == ALL_DAYS


def test_backlog_of_another_job_does_not_stop_the_catch_up():
    scene = after_outage(TIGHT, other_runs=2 * MINIMUM)
    assert scene.state.queues["dump"].order.length == FEW_DUE_RUNS
    scene.work_off()
    assert scene.queued_days() == ALL_DAYS


def test_times_keep_their_order_through_a_shortage():
    scene = after_outage(SHORT, other_runs=MINIMUM)
    assert scene.queued_days() == []
    scene.tell(PLENTY)
    scene.wait(2)
    assert scene.queued_days() == ALL_DAYS


def test_requested_make_ups_leave_room_in_the_queue_and_among_the_keys():
    scene = after_outage(TIGHT, replace(CATCHING_UP, catch_up_seconds=None))
    assert request_make_ups(scene) == HALF_FULL
    assert len(scene.state.queued) == MINIMUM // 2
    while request_make_ups(scene) is not None:
        scene.work_off()
    assert scene.queued_days() == ALL_DAYS
    assert len(scene.state.keys) == MINIMUM // 2


def test_follower_with_tight_memory_holds_make_ups_back():
    world = three_nodes()
    leader, follower = leader_of(world), followers(world)[0]
    world.deliver(follower.name, TIGHT, Tick())
    world.run_for(1)
    blocked = trigger(*range(1, 1 + MINIMUM // 2), overrides=Overrides(depends_on=("absent",)))
    assert isinstance(world.request(leader.name, blocked), commands.RunsAccepted)
    assert world.request(leader.name, replace(trigger(99), leaves_room=True)) == HALF_FULL
    assert isinstance(world.request(leader.name, trigger(98)), commands.RunsAccepted)
