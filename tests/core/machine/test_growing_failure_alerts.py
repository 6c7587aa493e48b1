"""One failure does not mute the others: the daily message comes early when a job's failures have doubled."""

from itertools import permutations

import pytest

from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import AlertScene, failures, many_jobs, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

FAILED = ("RunFailed", "dump")


def customers(*hours, **keywords):
    """A schedule for each of these hours of the first day, and one for 01:00, which has failed."""
    scene = AlertScene([plan(f"0 {hour} 15 * *", str(n)) for n, hour in enumerate((1, *hours))], **keywords)
    scene.wait(HOUR)
    scene.fail()
    assert summaries(scene.wait(HOUR)) == [{"Began": [FAILED]}]
    return scene


def failing(received):
    return [each.data["Ongoing"][0]["FailingSchedules"] for each in received]


def fail_requests(scene, count, job="dump"):
    for number in range(count):
        scene.fail_once(job, str(number))
    return scene.wait(HOUR)


def test_message_comes_whenever_the_failing_schedules_have_doubled_whatever_restarts():
    scene, received = customers(*range(2, 10)), []
    for _ in range(8):
        scene.fail()
        received.append(failing(scene.wait(MINUTE)))
        scene.outage(1)
        assert scene.wait(HOUR - MINUTE) == []
    assert received == [[2], [], [4], [], [], [], [8], []]
    assert failing(scene.wait(2 * DAY)) == [9, 9]


def test_early_messages_are_half_an_hour_apart():
    scene, received = customers(*[2] * 9), []
    for _ in range(9):
        scene.fail()
        received += scene.wait(MINUTE)
    first, second = received + scene.wait(20 * HOUR)
    assert (failing([first, second]), round(second.second - first.second)) == ([2, 10], 30 * MINUTE)
    assert second.message.subject == "Reminder: dump failed in 10 schedules"
    assert "\nFailing schedules: 10\n" in second.message.text


@pytest.mark.parametrize("then", ["fail_once", "succeed_once"])
def test_message_names_the_newest_schedule_whatever_ends_after_it(then):
    scene = customers(2)
    run = run_id_text(scene.fail())
    getattr(scene, then)("dump", "other input")
    [early] = scene.wait(MINUTE)
    [entry] = early.data["Ongoing"]
    assert entry["Text"] == "its schedule '0 2 15 * *' failed at 2023-11-15T02:02:00+00:00"
    assert entry["Remedy"] == f"slimjobs retry dump/{run}"
    [listed] = scene.entries()
    assert listed.text.startswith("last run failed" if then == "fail_once" else "its schedule '0 1 15 * *' failed")


def test_schedule_that_fails_again_is_not_the_newest():
    scene = AlertScene([plan("0 2 * * *", "new"), plan("1 * * * *", "broken")])
    for _ in range(2):
        scene.fail()
        scene.wait(HOUR)
    scene.fail()
    scene.wait(1)
    scene.fail()
    [early] = scene.wait(MINUTE)
    assert "its schedule '0 2 * * *' failed" in early.message.text


def test_failed_request_does_not_mute_the_first_failing_schedule():
    scene = AlertScene([plan("0 1 * * *")])
    assert summaries(fail_requests(scene, 1)) == [{"Began": [FAILED]}]
    scene.fail()
    assert failing(scene.wait(MINUTE)) == [1]


def test_job_whose_failures_have_doubled_comes_first():
    scene = customers(3, jobs={"dump": JOB, **many_jobs(12)})
    for job in many_jobs(12):
        scene.fail_once(job)
    scene.wait(HOUR)
    scene.fail()
    assert [each.message.subject for each in scene.wait(MINUTE)] == [
        "Reminder: dump failed in 2 schedules, and 12 more faults"
    ]


def test_failed_requests_are_sent_at_ten_and_then_at_twice_as_many():
    scene = AlertScene()
    assert [failures(fail_requests(scene, count)) for count in (1, 9, 1, 19, 1)] == [[1], [], [10], [], [20]]


def test_failures_of_one_schedule_do_not_count_as_requests():
    scene, received = AlertScene([plan("*/5 * * * *")]), []
    for _ in range(15):
        received += scene.wait(5 * MINUTE)
        scene.fail()
    assert summaries(received) == [{"Began": [FAILED]}]


def test_failures_between_successes_begin_a_fault_and_its_end_does_not_restart_the_doubling():
    scene, received = AlertScene(), []
    for number in range(31):
        scene.fail_once("dump", str(number))
        scene.succeed_once()
        received += scene.wait(8 * MINUTE)
    assert summaries(received) == [{"Began": [FAILED]}, {"Ended": [FAILED]}] * 3
    assert failures(received) == [1, 0, 10, 0, 20, 0]


def test_count_is_kept_for_a_day_whatever_other_jobs_cause():
    scene = AlertScene(jobs={"dump": JOB, "other": JOB})
    fail_requests(scene, 8)
    fail_requests(scene, 1, "other")
    assert failures(fail_requests(scene, 10, "other")) == [10, 0]
    assert fail_requests(scene, 1) == []
    scene.wait(DAY)
    assert failures(fail_requests(scene, 10)) == [10, 0]
    assert failures(fail_requests(scene, 10, "other")) == [10, 0]
    assert fail_requests(scene, 10) == []


@pytest.mark.parametrize(("end", "expected"), [("succeeded", []), ("failed", [2])])
def test_rise_of_the_event_level_sends_only_schedules_that_were_muted(end, expected):
    scene = AlertScene([plan("0 1 15 * *", "0"), plan("0 2 15 * *", "1")]).upgrade_from(f"7-second-schedule-{end}", 5)
    assert failing(scene.wait(HOUR)) == expected


def test_two_jobs_with_a_flaky_schedule_do_not_restart_each_others_doubling():
    jobs = many_jobs(2)
    scene, received = AlertScene({job: [plan("1 0 15 * *", "broken"), plan("0 * * * *")] for job in jobs}, jobs), []
    for job in jobs:
        scene.fail(job=job)
    scene.wait(HOUR)
    for failing_job, other in [*permutations(jobs)] * 15:
        scene.fail(job=failing_job)
        scene.succeed(job=other)
        received += scene.wait(HOUR)
    assert [each.second // HOUR for each in received] == [1, 2, 26, 27]
