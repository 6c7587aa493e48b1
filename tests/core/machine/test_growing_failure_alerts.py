"""One failure does not mute the others: the daily message comes early when a job's failures have doubled."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import Overrides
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


@pytest.mark.slow
def test_message_comes_whenever_the_failing_schedules_have_doubled_whatever_restarts():
    scene, received = customers(*range(2, 10)), []
    for _ in range(8):
        scene.fail()
        received.append(failing(scene.wait(MINUTE)))
        scene.outage(1)
        assert scene.wait(HOUR - MINUTE) == []
    assert received == [[2], [], [4], [], [], [], [8], []]
    assert failing(scene.wait(2 * DAY)) == [9, 9]


@pytest.mark.slow
def test_early_messages_are_half_an_hour_apart():
    scene, received = customers(*[2] * 9), []
    for _ in range(9):
        scene.fail()
        received += scene.wait(MINUTE)
    first, second = received + scene.wait(20 * HOUR)
    assert (failing([first, second]), round(second.second - first.second)) == ([2, 10], 30 * MINUTE)
    assert second.message.subject == "Reminder: dump failed in 10 schedules"
    assert "10 runs are missing since 2023-11-15T01:00:00+00:00, in 10 schedules" in second.message.text


@pytest.mark.parametrize(("then", "count"), [("fail_once", 3), ("succeed_once", 2)])
def test_message_counts_all_items_and_has_the_cause_of_the_latest(then, count):
    scene = customers(2)
    scheduled = scene.fail()
    scene.wait(1)
    triggered = getattr(scene, then)("dump", "other input")
    [entry] = scene.wait(2 * MINUTE)[-1].data["Ongoing"]
    assert entry["Text"].startswith(f"{count} runs are missing since 2023-11-15T01:00:00+00:00, in 2 schedules;")
    assert entry["Id"] == run_id_text(triggered if then == "fail_once" else scheduled)
    assert entry["Remedy"] == "slimjobs retry --missing dump"


@pytest.mark.parametrize(("hours", "is_sent"), [(23, False), (25, True)])
def test_first_new_failure_after_a_quiet_day_is_sent_at_once_and_the_next_is_not(hours, is_sent):
    scene = AlertScene()
    scene.fail_once("dump", "a")
    scene.wait(hours * HOUR)
    scene.outage(5)
    run = run_id_text(scene.fail_once("dump", "b"))
    assert [each.data["Ongoing"][0]["Id"] for each in scene.wait(2 * MINUTE)] == [run] * is_sent
    scene.fail_once("dump", "c")
    assert scene.wait(50 * MINUTE) == []


@pytest.mark.parametrize("is_scheduled", [False, True])
def test_work_that_fails_again_after_a_quiet_day_is_nothing_new(is_scheduled):
    scene = AlertScene([plan("0 1 * * *")] * is_scheduled)
    fail = scene.fail if is_scheduled else scene.fail_once
    scene.wait(HOUR)
    fail()
    assert len(scene.wait(DAY + HOUR)) == 2
    fail()
    assert scene.wait(20 * HOUR) == []


def test_first_failure_of_a_skipped_schedule_is_sent_at_once():
    scene = AlertScene([plan("0 1,4 15 * *")])
    scene.outage(2 * HOUR)
    assert len(scene.wait(2 * HOUR)) == 1
    scene.fail()
    assert summaries(scene.wait(MINUTE)) == [{"Ongoing": [FAILED]}]


@pytest.mark.parametrize(("hours", "messages"), [(20, 0), (25, 1)])
def test_follow_up_that_is_dropped_after_a_quiet_day_is_sent_at_once(hours, messages):
    scene = AlertScene(jobs={"first": replace(JOB, on_success=("dump",)), "dump": replace(JOB, max_queued_jobs=1)})
    scene.trigger(overrides=Overrides(not_before=scene.world.now.wall_ms + 9000 * DAY))
    scene.succeed_once("first", "a")
    scene.wait(hours * HOUR)
    scene.succeed_once("first", "b")
    assert [each.summary["Ongoing"][0] for each in scene.wait(2 * HOUR)] == [FAILED] * messages


def test_job_whose_last_failure_was_pushed_out_has_had_no_quiet_day(monkeypatch):
    monkeypatch.setattr("slimjobs.projections.notifications.faults.FAILING_JOBS_KEPT", 2)
    scene = AlertScene(jobs=many_jobs(3))
    received = []
    for customer in "ab":
        for job in scene.jobs:
            scene.fail_once(job, customer)
        received += scene.wait(2 * HOUR)
    assert len(received) == 1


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


@pytest.mark.slow
def test_failed_requests_are_sent_at_ten_and_then_at_twice_as_many():
    scene = AlertScene()
    assert [failures(fail_requests(scene, count)) for count in (1, 9, 1, 19, 1)] == [[1], [], [10], [], [20]]


def test_failures_of_one_schedule_do_not_count_as_requests():
    scene, received = AlertScene([plan("*/5 * * * *")]), []
    for _ in range(15):
        received += scene.wait(5 * MINUTE)
        scene.fail()
    assert summaries(received) == [{"Began": [FAILED]}]


@pytest.mark.slow
def test_failures_between_successes_begin_a_fault_and_its_end_does_not_restart_the_doubling():
    scene, received = AlertScene(jobs={"dump": replace(JOB, any_success_counts=True)}), []
    for number in range(31):
        scene.fail_once("dump", str(number))
        scene.succeed_once()
        received += scene.wait(8 * MINUTE)
    assert summaries(received) == [{"Began": [FAILED]}, {"Ended": [FAILED]}] * 3
    assert failures(received) == [1, 0, 10, 0, 20, 0]


@pytest.mark.slow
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


@pytest.mark.slow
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
