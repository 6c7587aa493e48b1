"""Somebody has asked for each made-up time, so the success of another time does not resolve its failure."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, plan

WIDE = replace(JOB, number_parallel_job=5)
DAILY = plan("0 1 * * *")


def time_of(day):
    return MIDNIGHT_MS + 1000 * (day * DAY + HOUR)


def make_up(scene, day, **fields):
    command = commands.RunSchedule("dump", scene.schedule(), scene.new_id(), True, instant=time_of(day), **fields)
    return scene.send(command).runs[0]


def repeat(scene, day, run):
    return scene.trigger(retry_of=run, scheduled_at=time_of(day), scheduled_date=f"2023-11-{15 + day}")


def after_outage(days, job=WIDE, **settings):
    scene = AlertScene([DAILY], {"dump": job}, **settings)
    scene.outage(days * DAY)
    scene.wait(5 * MINUTE)
    return scene, [make_up(scene, day) for day in range(days)]


def after_failures(days):
    scene = AlertScene([DAILY], {"dump": WIDE})
    failed = []
    for _ in range(days):
        scene.wait(HOUR)
        failed.append(scene.fail())
        scene.wait(DAY - HOUR)
    return scene, [repeat(scene, day, run) for day, run in enumerate(failed)]


def ends_by_next_success(scene):
    """The entries of `Ended` by their kind, until the schedule's next run has succeeded."""
    scene.entries()  # checks the snapshot
    received = scene.wait(HOUR)
    scene.succeed()
    received += scene.wait(2 * HOUR)
    return {entry["Kind"]: entry for each in received for entry in each.data["Ended"]}


def retry(run):
    return f"slimjobs retry dump/{run_id_text(run)}"


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("incident", [after_outage, after_failures])
@pytest.mark.parametrize("order", list(permutations(range(3))))
def test_two_failed_days_are_closed_although_the_third_succeeds(incident, order):
    scene, runs = incident(3)
    for day in order:
        end = scene.succeed if day == 2 else scene.fail
        end(runs[day])
    entry = ends_by_next_success(scene)["RunFailed"]
    assert entry["Outcome"] == "Closed"
    assert set(entry["Remedy"].split("; ")) == {retry(runs[0]), retry(runs[1])}


@pytest.mark.parametrize("is_retried", [True, False])
def test_success_for_the_same_time_resolves_the_failure(is_retried):
    scene, [run] = after_outage(1)
    scene.fail(run)
    again = repeat(scene, 0, run) if is_retried else make_up(scene, 0, instead_of=run)
    scene.succeed(again)
    assert [each["Outcome"] for each in ends_by_next_success(scene).values()] == ["Resolved"] * 2


def test_skip_is_closed_too_when_the_last_try_of_its_make_up_fails():
    scene, _ = after_outage(1, replace(WIDE, requeue=Requeue(1, 10)))
    scene.fail()
    scene.wait(MINUTE)
    last_try = scene.fail()
    ended = ends_by_next_success(scene)
    for kind in ("RunFailed", "ScheduleSkipped"):
        assert ended[kind]["Outcome"] == "Closed"
        assert ended[kind]["Remedy"] == retry(last_try)


def test_unfinished_later_day_does_not_withhold_the_command():
    scene, runs = after_outage(3)
    scene.fail(runs[0])
    scene.succeed(runs[1])
    [began] = scene.wait(10 * MINUTE)
    assert f"To run it again: {retry(runs[0])}\n" in began.message.text


def test_command_keeps_the_time_after_an_edit_of_the_input():
    scene, [run] = after_outage(1)
    scene.fail(run)
    scene.declare([plan("0 1 * * *", "corrected")])
    expected = "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump"
    assert ends_by_next_success(scene)["RunFailed"]["Remedy"] == expected


def test_after_a_move_the_remedy_is_the_command_that_checks_the_whole_day():
    scene, [run] = after_outage(1)
    scene.fail(run)
    scene.declare([plan("1 1 * * *")])
    assert "run --from 2023-11-15 --to 2023-11-15" in ends_by_next_success(scene)["RunFailed"]["Remedy"]


def test_callers_make_up_counts_also_in_a_schedule_that_catches_up():
    scene = AlertScene([replace(DAILY, catches_up=True)], {"dump": WIDE})
    scene.outage(DAY)
    scene.wait(5 * MINUTE)
    scene.fail(make_up(scene, 0))
    assert ends_by_next_success(scene)["RunFailed"]["Outcome"] == "Closed"
