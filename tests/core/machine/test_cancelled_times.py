"""Cancelling a run gives no missing time up. Only a decision does, and a cancellation does not undo that."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.runs import RunSucceeded
from tests.core.machine.support.catch_up_scene import (
    CATCHING_UP,
    NO_WINDOW,
    RESOLVED,
    CatchUpScene,
    at,
    daily,
    failing_on,
    make_up,
    retry,
)
from tests.core.machine.support.subscriptions import ACME, events, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB, plan

STOPS = {
    "cancel": lambda run: commands.CancelRun(run, internal=True),
    "delete": lambda run: commands.DeleteRun("dump", run, internal=True),
    "cancel in bulk": lambda run: commands.EndRuns((run,), False, keep_slots=False),
    "delete in bulk": lambda run: commands.EndRuns((run,), True, keep_slots=False),
}
REQUEUE = Requeue(times=2, delay_seconds=600)

each_stop = pytest.mark.parametrize("stop", STOPS.values(), ids=STOPS)
each_job = pytest.mark.parametrize("job", [JOB, NO_WINDOW], ids=["plain", "CatchUpSeconds"])


def missing(scene):
    return [(each.instant, each.state) for each in scene.missing()]


@each_stop
@each_job
@pytest.mark.parametrize("is_queued", [True, False])
def test_failed_time_is_missing_again_after_its_retry_is_stopped(stop, job, is_queued):
    scene, (failed,) = failing_on(15, last_day=15, job=job)
    if is_queued:
        scene.trigger("other")
    scene.send(stop(retry(scene, failed, 15)))
    assert missing(scene) == [(at(15), "Missing")]
    assert scene.ends() == []
    if is_queued:
        scene.succeed()
    scene.succeed(retry(scene, failed, 15))
    assert scene.ends() == RESOLVED


@each_stop
@each_job
def test_skipped_time_is_missing_again_after_its_make_up_is_stopped(stop, job):
    scene = CatchUpScene(job=job)
    scene.down_until(15)
    scene.wait(120)
    scene.send(stop(make_up(scene, 15)))
    assert missing(scene) == [(at(15), "Missing")]
    assert scene.ends() == []


@each_stop
def test_service_does_not_restart_its_stopped_make_ups_and_reports_them(stop):
    scene = CatchUpScene()
    scene.down_until(17)
    for run in [*scene.state.queued, *scene.active()]:
        scene.send(stop(run))
    scene.wait(2 * HOUR)
    assert scene.queued_days() == [15, 16, 17]
    assert missing(scene) == [(at(day), "Missing") for day in (15, 16, 17)]
    assert len(scene.alerts("Began")) == 1


@pytest.mark.slow_after(1)
@each_stop
def test_with_the_key_a_stopped_first_run_leaves_its_time_missing(stop):
    scene = CatchUpScene()
    scene.until(15, 10)
    scene.send(stop(scene.active()[0]))
    scene.until(16, 10)
    scene.work_off()
    assert scene.queued_days() == [15, 16]
    assert missing(scene) == [(at(15), "Missing")]
    assert len(scene.alerts("Began")) == 1


@each_stop
def test_without_the_key_a_stopped_first_run_is_not_missing(stop):
    scene = CatchUpScene(job=JOB)
    scene.until(15, 10)
    scene.send(stop(scene.active()[0]))
    assert not scene.state.owed.by_id


def test_with_the_key_a_cancelled_next_try_leaves_its_time_failed():
    scene = CatchUpScene(job=replace(CATCHING_UP, requeue=REQUEUE))
    scene.until(15, 10)
    scene.send(commands.CancelRun(scene.fail(), internal=True))
    assert [each.cause for each in scene.missing()] == ["Failed"]


def test_with_the_key_a_cancelled_repetition_of_a_success_is_not_missing():
    scene = CatchUpScene()
    scene.until(15, 10)
    done = scene.succeed()
    scene.until(16, 10)
    scene.send(commands.CancelRun(retry(scene, done, 15), internal=True))
    assert missing(scene) == []


def test_with_the_key_a_cancelled_group_leaves_its_time_missing():
    scene = CatchUpScene((), job=JOB)
    scene.jobs = {"dump": replace(CATCHING_UP, command=(), group_of=("part",)), "part": JOB}
    scene.declare([plan("0 9 * * *")])
    scene.until(15, 10)
    scene.send(commands.CancelRun(scene.active()[0], internal=True))
    scene.wait(10)
    assert missing(scene) == [(at(15), "Missing")]


def test_deleting_the_cancelled_run_gives_nothing_up_either():
    scene = CatchUpScene()
    scene.until(15, 10)
    (run,) = scene.active()
    scene.send(commands.CancelRun(run, internal=True))
    scene.send(commands.DeleteRun("dump", run, internal=True))
    assert missing(scene) == [(at(15), "Missing")]


@each_job
def test_deleting_the_failed_run_gives_its_time_up(job):
    scene = CatchUpScene(job=replace(job, ttl_seconds_after_finished=HOUR))
    scene.until(15, 10)
    failed = scene.fail()
    scene.wait(60)
    again = retry(scene, failed, 15)
    scene.send(commands.EndRuns((failed, again), True, keep_slots=False))
    assert missing(scene) == []
    assert [outcome for outcome, _ in scene.ends()] == ["Closed"]


DISMISSALS = {
    "job": lambda _: commands.DismissJob("dump", internal=True),
    "schedule": lambda _: commands.DismissSchedule("dump", ACME, internal=True),
    "run": lambda failed: commands.DismissRun("dump", failed, internal=True),
}


@each_job
@pytest.mark.parametrize("dismissal", DISMISSALS.values(), ids=DISMISSALS)
def test_dismissal_cancels_the_queued_retry_and_the_item_stays_away(job, dismissal):
    scene, (failed,) = failing_on(15, last_day=15, job=job)
    scene.trigger("other")
    retry(scene, failed, 15)
    assert scene.send(dismissal(failed)).dropped_times == 1
    scene.work_off()
    assert len(events(scene, RunSucceeded)) == 1
    assert missing(scene) == []


@each_job
@each_stop
def test_stopping_the_running_make_up_of_a_dismissed_time_does_not_bring_it_back(job, stop):
    scene = CatchUpScene(job=job)
    scene.down_until(15)
    run = make_up(scene, 15)
    scene.send(commands.DismissJob("dump", internal=True))
    scene.send(stop(run))
    assert missing(scene) == []


def remove(scene):
    scene.send(commands.RemoveSchedule("dump", ACME, internal=True))


def end(scene):
    subscribe(scene, daily(not_after="2023-11-14"))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("job", [JOB, CATCHING_UP, replace(JOB, requeue=REQUEUE)], ids=["plain", "key", "tries"])
@pytest.mark.parametrize("decide", [remove, end])
def test_unfinished_runs_of_a_schedule_that_a_caller_has_given_up_join_no_list(job, decide):
    scene = CatchUpScene(job=job)
    scene.until(16, 10)
    decide(scene)
    scene.entries()
    while scene.active() or scene.state.queued:
        scene.work_off(failing=[15, 16])
        scene.wait(HOUR)
    assert scene.faults() == []
    assert not scene.state.abandoned_runs


def test_retry_that_is_requested_after_the_removal_is_listed_if_it_fails():
    scene = CatchUpScene(job=JOB)
    scene.until(15, 10)
    remove(scene)
    again = scene.fail(retry(scene, scene.fail(), 15))
    assert [each.run for each in scene.missing()] == [again]
