"""The leader queues a job's missing times oldest first, across all its schedules."""

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.what_if.comparison import compare_period
from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import Tick
from slimjobs.core.machine.leader import scheduler, waiting_times
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.queues import QueuePaused, QueueResumed
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.fold import apply
from slimjobs.projections.state import State
from tests.core.audit.what_if.support.reproduction import END_OF_TIME, check_reproduced, configuration_of
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import ACME, events, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR

SMALL_QUEUE = replace(CATCHING_UP, max_queued_jobs=4)
FORBID = ConcurrencyPolicy.FORBID
SALES = sorted(at(day, hour) for day in (15, 16) for hour in (4, 8, 12, 16, 20, 23.5))


def sales(job=SMALL_QUEUE, pools=(), **fields):
    """`acme` collects five times a day, and `total` adds the day up. The service was down for two days."""
    scene = CatchUpScene((), job=job, pools=pools, webhooks=())
    subscribe(scene, daily("acme", "0 4-20/4 * * *", **fields))
    subscribe(scene, daily("total", "30 23 * * *", **fields))
    scene.down_until(17, 1)
    return scene


def queued_times(scene):
    return [each.scheduled_at for each in events(scene, RunEnqueued) if each.scheduled_at]


def log_of(scene):
    return list(enumerate(records_of(scene.world.disk.history.values()), 1))


def pause(scene, paused):
    scene.send(commands.PauseSchedule("dump", ACME, paused, internal=True))


@pytest.mark.parametrize("job", [CATCHING_UP, SMALL_QUEUE])
def test_total_follows_the_collections_of_its_day(job):
    scene = sales(job)
    scene.work_off()
    assert queued_times(scene) == SALES


def test_edited_schedule_keeps_its_place():
    scene = sales()
    subscribe(scene, daily("acme", "0 4-20/4 * * *", deadline=300))
    scene.work_off()
    assert queued_times(scene) == SALES


def test_edited_declared_schedule_keeps_its_place():
    total = daily("total", "30 23 * * *")
    scene = CatchUpScene((), [daily("acme", "0 4-20/4 * * *"), total], job=SMALL_QUEUE)
    scene.down_until(17, 1)
    scene.declare([daily("acme", "0 4-20/4 * * *", deadline=300), total])
    scene.work_off()
    assert queued_times(scene) == SALES


def test_resumed_schedule_gets_its_place_back():
    scene = sales()
    pause(scene, True)
    scene.trigger("other")
    scene.wait(5)
    pause(scene, False)
    scene.work_off()
    assert queued_times(scene) == SALES


def test_schedule_whose_oldest_time_has_expired_moves_to_the_place_of_its_next():
    scene = CatchUpScene((), job=replace(CATCHING_UP, catch_up_seconds=26 * HOUR, max_queued_jobs=1))
    subscribe(scene, daily("acme", "0 4 * * *"))
    subscribe(scene, daily("total", "30 23 * * *"))
    scene.trigger("other")
    scene.trigger("other")
    scene.down_until(16, 5)
    scene.until(16, 7)
    scene.work_off()
    assert queued_times(scene) == [at(15, 23.5), at(16, 4)]


def test_new_leader_keeps_the_order():
    scene = sales()
    scene.outage(60)
    scene.wait(10)
    scene.work_off()
    assert queued_times(scene) == SALES


def test_schedule_that_changes_as_a_new_leaders_wait_ends_does_not_go_first():
    scene = CatchUpScene(("acme",))
    subscribe(scene, daily("total", "30 23 * * *"))
    scene.world.pass_time(100_000_000)
    scene.outage(DAY + HOUR)
    scene.wait(5)
    subscribe(scene, daily("total", "30 23 * * *", deadline=300))
    scene.world.turn(Tick())
    scene.work_off()
    assert queued_times(scene) == [at(15), at(15, 23.5)]


def test_time_that_becomes_due_fires_at_once():
    scene = sales()
    scene.until(17, 4)
    assert queued_times(scene) == [*SALES[:3], at(17, 4)]


# Forbid -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("slots", [{}, {"number_parallel_job": 5, "pool": "database"}])
def test_forbid_keeps_the_order_if_runs_go_one_at_a_time(slots):
    scene = sales(replace(CATCHING_UP, **slots), pools=[("database", 1)], concurrency=FORBID)
    scene.wait(HOUR)
    scene.work_off()
    assert queued_times(scene) == SALES


def test_forbid_keeps_the_order_in_a_paused_queue():
    scene = CatchUpScene(())
    subscribe(scene, daily("acme", "0 4-20/4 * * *", concurrency=FORBID))
    subscribe(scene, daily("total", "30 23 * * *"))
    scene.send(commands.RestrictQueue(QueuePaused("dump")))
    scene.down_until(17, 1)
    scene.send(commands.RestrictQueue(QueueResumed("dump")))
    scene.work_off()
    assert queued_times(scene) == SALES


def test_run_that_never_ends_holds_up_no_other_schedule_that_could_run():
    scene = sales(replace(CATCHING_UP, number_parallel_job=2), concurrency=FORBID)
    scene.succeed(scene.active()[1])
    scene.wait(2)
    assert queued_times(scene) == [at(15, 4), at(15, 23.5), at(16, 23.5)]
    scene.work_off()
    assert sorted(queued_times(scene)) == SALES


def test_delayed_try_holds_up_no_other_schedule():
    scene = sales(replace(CATCHING_UP, requeue=Requeue(times=1, delay_seconds=HOUR)), concurrency=FORBID)
    scene.fail()
    scene.wait(2)
    assert queued_times(scene)[-1] == at(15, 23.5)


# Many schedules, and what-if ----------------------------------------------------------------------------------------


def spread(count):
    """Every tenth schedule is due twice a day."""
    hours = (f"{number % 12},{number % 12 + 1}" if number % 10 == 0 else number % 24 for number in range(count))
    return [daily(f"customer-{number}", f"{10 + number % 40} {hour} * * *") for number, hour in enumerate(hours)]


@pytest.mark.parametrize("count", [300, pytest.param(10_000, marks=pytest.mark.slow)])
def test_each_of_many_times_is_tried_a_few_times_and_in_order(count, monkeypatch):
    scene = CatchUpScene((), spread(count), webhooks=())
    tries, searches = [], []
    make_up, search = scheduler.Scheduler._make_up, waiting_times.WaitingTimes._search
    monkeypatch.setattr(scheduler.Scheduler, "_make_up", lambda *given: tries.append(1) or make_up(*given))
    monkeypatch.setattr(waiting_times.WaitingTimes, "_search", lambda *given: searches.append(1) or search(*given))
    scene.down_until(16, 0)
    scene.wait(40)
    times = queued_times(scene)
    assert len(times) == count + count // 10
    assert times == sorted(times)
    assert len(tries) <= 3 * len(times)
    assert len(searches) <= 20


@pytest.mark.parametrize("fields", [{}, {"concurrency": FORBID}])
def test_what_if_reproduces_the_order(fields):
    scene = sales(**fields)
    scene.work_off()
    assert check_reproduced(log_of(scene)) == len(SALES)


@pytest.mark.parametrize("zone", ["UTC", "Africa/Abidjan"])
@pytest.mark.parametrize("count", [3, scheduler.MAX_FIRES_PER_BATCH, 300])
@pytest.mark.slow
def test_what_if_with_a_new_key_makes_up_in_order(count, zone):
    plans = [replace(each, time_zone=zone) for each in spread(count)]
    scene = CatchUpScene((), plans, job=replace(CATCHING_UP, catch_up_seconds=None), webhooks=())
    state, before = State(), log_of(scene)
    for index, record in before:
        apply(state, index, b"", record)
    scene.down_until(16, 0)
    scene.wait(30)
    scene.trigger("last")
    configuration = configuration_of(state)
    with_key = {"dump": replace(configuration.definitions["dump"], definition=CATCHING_UP)}
    decided = []
    compare_period(
        state,
        log_of(scene)[len(before) :],
        replace(configuration, definitions=with_key),
        Limits(),
        (0, END_OF_TIME),
        listener=decided.extend,
    )
    times = [each.scheduled_at for each in decided if type(each) is RunEnqueued and each.scheduled_at]
    assert len(times) == count + (count + 9) // 10
    assert times == sorted(times)


def test_time_within_its_starting_deadline_stays_behind_the_jobs_earlier_times_of_the_outage():
    scene = CatchUpScene((), [daily("collect", "0 8 * * *"), daily("total", "50 23 * * *")])
    scene.down_until(15, 23.85)
    assert [each.overrides.args for each in events(scene, RunEnqueued)] == [("collect",), ("total",)]
