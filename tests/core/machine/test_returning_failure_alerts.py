"""A failure that returns within a day waits only for a run that can end it."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from tests.core.machine.support.alert_scene import AlertScene, summaries
from tests.core.machine.support.work_scene import HOUR, JOB, MINUTE, plan

BEGAN = [{"Began": [("RunFailed", "dump")]}]
LOOK = 11
STARTER = replace(JOB, on_success=("dump",))


def returned(*expressions, starter=None, job=JOB):
    """A fault of `dump` has ended, and at 01:02 the scheduled runs fail. `starter` is the job with the schedules."""
    plans = [plan(each) for each in expressions]
    jobs = {"starter": starter, "dump": job} if starter else {"dump": job}
    scene = AlertScene({"starter" if starter else "dump": plans}, jobs)
    scene.fail_once()
    scene.succeed_once()
    assert len(scene.wait(HOUR)) == 2
    if starter:
        scene.succeed(job="starter")
    for _ in expressions:
        scene.fail()
    return scene


def begun(received):
    return [each for message in received for _, each in message.summary.get("Began", ())]


@pytest.mark.parametrize("expressions", [["0 1 * * *"], ["0 1,3 * * *"], ["0 1 * * *", "0 * * * *"]])
def test_it_is_sent_at_once_if_a_schedule_is_not_due_within_the_hour(expressions):
    assert summaries(returned(*expressions).wait(LOOK)) == BEGAN


def test_it_is_sent_at_once_with_catch_up_since_the_next_time_does_not_replace_it():
    scene = returned("0 * * * *", job=replace(JOB, catch_up_seconds=HOUR))
    assert summaries(scene.wait(LOOK)) == BEGAN


@pytest.mark.parametrize("expression", ["0 * * * *", "0 1,2 * * *"])
@pytest.mark.parametrize(("end", "expected"), [("succeed", []), ("fail", BEGAN)])
def test_it_waits_for_the_run_that_is_under_way_after_its_hour(expression, end, expected):
    scene = returned(expression)
    assert scene.wait(HOUR + 30 * MINUTE) == []
    getattr(scene, end)()
    assert summaries(scene.wait(LOOK)) == expected


def test_it_waits_for_two_hours_at_most():
    scene = returned("0 * * * *")
    assert (scene.wait(2 * HOUR), summaries(scene.wait(LOOK))) == ([], BEGAN)


def test_it_keeps_its_hour_and_waits_for_no_run_that_was_due_later():
    scene = returned("0,30 1-5 * * *")
    assert scene.wait(30 * MINUTE) == []
    scene.fail()
    assert scene.wait(HOUR) == []
    scene.fail()
    assert (len(scene.active()), summaries(scene.wait(LOOK))) == (1, BEGAN)


def test_it_does_not_wait_for_the_run_of_another_customer():
    scene = returned("0 * * * *")
    assert scene.wait(59 * MINUTE) == []
    scene.fail()
    scene.trigger("other")
    assert (scene.wait(MINUTE), summaries(scene.wait(LOOK))) == ([], BEGAN)


def test_triggered_run_keeps_its_hour_although_its_job_has_a_schedule():
    scene = AlertScene([plan("0 20 * * *")])
    scene.fail_once()
    scene.succeed_once()
    scene.wait(HOUR)
    scene.fail_once("dump", "request")
    assert (scene.wait(HOUR), summaries(scene.wait(LOOK))) == ([], BEGAN)


def test_follow_up_goes_by_the_schedule_that_starts_it():
    assert "dump" in begun(returned("0 1 * * *", starter=STARTER).wait(LOOK))
    hourly = returned("0 * * * *", starter=STARTER)
    assert "dump" not in begun(hourly.wait(2 * HOUR))
    assert "dump" in begun(hourly.wait(LOOK))


@pytest.mark.parametrize("slots", [1, 12])
def test_follow_up_waits_for_other_customers_runs_of_the_same_night(slots):
    plans = [plan("0 1 * * *", str(number)) for number in range(12)]
    scene = AlertScene({"starter": plans}, {"starter": replace(STARTER, number_parallel_job=slots), "dump": JOB})
    received = scene.wait(HOUR)
    for end in [scene.fail, scene.succeed] * 6:
        scene.succeed(job="starter")
        end()
        received += scene.wait(3 * MINUTE)
    assert begun(received) == ["dump"]


def test_group_is_sent_at_its_end_and_its_item_is_not():
    jobs = {"all": replace(JOB, group_of=("dump", "slow")), "dump": JOB, "slow": JOB}
    scene = AlertScene({"all": [plan("0 1 * * *")]}, jobs)
    scene.wait(HOUR)
    scene.fail()
    assert scene.wait(5 * MINUTE) == []
    scene.succeed(job="slow")
    assert begun(scene.wait(LOOK)) == ["all"]


@pytest.mark.parametrize(("job", "expected"), [("dump", []), ("starter", ["dump"])])
def test_flaky_schedule_of_an_external_caller_does_not_go_by_a_nightly_one(job, expected):
    """Such a schedule has no items, but its follow-ups have."""
    scene, received = AlertScene({job: [plan("0 20 * * *")]}, {"starter": STARTER, "dump": JOB}), []
    scene.send(commands.AddSchedule(scene.new_id(), job, plan("*/5 * * * *"), False))
    for end in [scene.fail, scene.succeed] * 6:
        received += scene.wait(5 * MINUTE)
        if job == "starter":
            scene.succeed(job=job)
        end()
    assert begun(received) == expected
