"""Without `CatchUpSeconds`, a time that a person has requested by name is separate work."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.runs import RunSucceeded
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.work import owed
from slimjobs.projections.work.missing import find_item
from tests.core.machine.support.catch_up_scene import NO_WINDOW, RESOLVED, CatchUpScene, at, daily, make_up, retry
from tests.core.machine.support.subscriptions import ACME, deploy, events, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB


def backfilled(*days, failing, job=JOB):
    scene = CatchUpScene(job=job)
    for day in days:
        make_up(scene, day)
    scene.work_off(failing)
    return scene


def days(scene, job="dump"):
    return [(each.instant - at(0)) // (24_000 * HOUR) for each in scene.missing(job)]


def test_failed_days_of_a_backfill_are_items_that_only_their_own_runs_do():
    scene = backfilled(10, 11, 12, failing=[10, 11])
    scene.until(15, 10)
    scene.succeed()
    scene.succeed_once("dump", "acme")
    assert days(scene) == [10, 11]
    assert scene.fault().missing == 2
    first, second = scene.missing()
    scene.succeed(retry(scene, second.run, 11))
    assert days(scene) == [10]
    scene.succeed(retry(scene, first.run, 10))
    assert scene.ends() == RESOLVED


def test_day_is_missing_if_it_fails_after_a_later_one_has_succeeded():
    scene = CatchUpScene(job=replace(JOB, number_parallel_job=2))
    earlier = make_up(scene, 10)
    scene.succeed(make_up(scene, 11))
    scene.fail(earlier)
    assert days(scene) == [10]


def test_day_stays_separate_through_its_tries_and_a_failed_retry():
    scene = backfilled(10, failing=[10], job=replace(JOB, requeue=Requeue(times=1, delay_seconds=60)))
    scene.wait(120)
    scene.work_off(failing=[10])
    retry(scene, scene.missing()[0].run, 10)
    for _ in range(2):
        scene.work_off(failing=[10])
        scene.wait(120)
    scene.until(15, 10)
    scene.succeed()
    assert days(scene) == [10]


def test_failed_days_of_an_outage_outlast_its_item():
    scene = CatchUpScene(job=JOB)
    scene.down_until(17)
    for day in (15, 16, 17):
        make_up(scene, day)
    scene.work_off(failing=[15, 16])
    assert days(scene) == [15, 16]


def test_failed_run_by_hand_is_an_item_of_its_own():
    scene = backfilled(10, failing=[10])
    scene.fail_once("dump", "acme")
    assert len(scene.missing()) == 2


def with_both_kinds():
    """The 10th is named. The 15th and the 16th are one item."""
    scene = backfilled(10, failing=[10])
    scene.until(16, 10)
    scene.work_off(failing=[15, 16])
    assert days(scene) == [10, 16]
    return scene


@pytest.mark.slow
def test_other_times_of_the_schedule_are_one_item_that_the_next_success_does():
    scene = with_both_kinds()
    assert [find_item(scene.state, "dump", each.id) for each in scene.missing()] == scene.missing()
    scene.until(17, 10)
    scene.succeed()
    assert days(scene) == [10]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("by_run", [True, False])
@pytest.mark.parametrize(("number", "left"), [(0, 16), (1, 10)])
def test_dismissal_of_one_item_leaves_the_other(number, left, by_run):
    scene = with_both_kinds()
    item = scene.missing()[number]
    assert item.id == f"{schedule_id_text(ACME)}-{item.instant}"
    if by_run:
        scene.send(commands.DismissRun("dump", item.run, internal=True))
    else:
        scene.send(commands.DismissSchedule("dump", ACME, internal=True, instant=item.instant))
    assert days(scene) == [left]


@pytest.mark.slow
def test_fault_is_only_closed_if_a_later_success_follows_a_dismissed_day():
    scene = with_both_kinds()
    scene.wait(120)
    scene.send(commands.DismissRun("dump", scene.missing()[0].run, internal=True))
    scene.until(17, 10)
    scene.succeed()
    scene.wait(300)
    assert [each["Outcome"] for each in scene.alerts("Ended") if each["Kind"] == "RunFailed"] == ["Closed"]


def test_dismissal_leaves_the_rest_of_a_backfill_alone():
    scene = CatchUpScene(job=JOB)
    for day in (10, 11, 12, 13):
        make_up(scene, day)
    scene.fail()
    scene.send(commands.DismissJob("dump", internal=True))
    scene.work_off(failing=[12])
    assert len(events(scene, RunSucceeded)) == 2
    assert days(scene) == [12]


@pytest.mark.parametrize(("job", "expected"), [(JOB, []), (NO_WINDOW, [10])])
def test_cancelled_backfill_is_missing_only_with_the_key(job, expected):
    scene = CatchUpScene(job=job)
    scene.send(commands.CancelRun(make_up(scene, 10), internal=True))
    assert days(scene) == expected


def test_later_start_gives_the_day_up():
    scene = backfilled(10, 11, failing=[10, 11])
    subscribe(scene, daily(not_before="2023-11-11"))
    assert days(scene) == [11]


def test_days_beyond_the_bound_are_counted_and_outlast_a_success(monkeypatch):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    scene = backfilled(*range(1, 15), failing=range(1, 15))
    scene.until(15, 10)
    scene.succeed()
    assert scene.fault().missing == 14
    assert scene.state.owed.by_id[ACME].entry_count <= owed.SURE_ENTRIES


def test_follow_ups_of_backfilled_days_are_separate_work():
    scene = CatchUpScene((), job=JOB)
    scene.jobs = {"dump": replace(JOB, on_success=("mail",)), "mail": JOB}
    scene.world.orchestrator._caps["mail"] = 100
    scene.declare(())
    subscribe(scene, daily())
    for day in (10, 11, 12):
        scene.succeed(make_up(scene, day))
        (scene.succeed if day == 12 else scene.fail)(job="mail")
    scene.until(15, 10)
    scene.succeed()
    scene.succeed(job="mail")
    assert sorted(days(scene, "mail")) == [10, 11]


# Adding the key -------------------------------------------------------------------------------------------------------


def test_all_days_of_an_outage_are_items_once_the_job_has_the_key():
    scene = CatchUpScene(job=JOB)
    scene.down_until(19)
    assert days(scene) == [19]
    deploy(scene, replace(NO_WINDOW, catch_up_seconds=30 * 24 * HOUR))
    scene.wait(HOUR)
    assert days(scene) == [15, 16, 17, 18, 19]
    assert scene.queued_days() == []
    for day in days(scene):
        scene.succeed(make_up(scene, day))
    assert scene.ends() == RESOLVED


@pytest.mark.slow
def test_all_failed_days_are_items_once_the_job_has_the_key():
    scene = CatchUpScene(job=JOB)
    scene.until(18, 10)
    scene.work_off(failing=range(15, 19))
    deploy(scene, NO_WINDOW)
    assert days(scene) == [15, 16, 17, 18]
    assert {each.cause for each in scene.missing()} == {"Failed"}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("room", [0, 2, 30])
def test_days_beyond_the_room_are_counted_once_the_job_has_the_key(monkeypatch, room):
    monkeypatch.setattr(owed, "MAX_BETWEEN_PER_SCHEDULE", room)
    scene = CatchUpScene(job=JOB)
    scene.down_until(20)
    scene.until(24, 10)
    scene.work_off(failing=range(21, 25))
    scene.down_until(64)
    assert scene.gauge() == 1
    assert scene.state.owed.by_id[ACME].entry_count <= room + 5
    deploy(scene, NO_WINDOW)
    assert scene.gauge() == 50


def test_without_the_key_one_success_ends_the_counted_days_too():
    scene = CatchUpScene(job=JOB)
    scene.down_until(64)
    scene.wait(120)
    scene.succeed(make_up(scene, 64))
    assert not scene.state.owed.by_id
    assert scene.ends() == RESOLVED
