"""What heals by itself does not interrupt, and nothing is silent for more than a day."""

import pytest
from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide import commands
from slimjobs.core.machine.inputs import AttentionReported
from slimjobs.eventlog.events.queues import PoolPaused, QueueLimitChanged, QueuePaused, QueueResumed
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, counts, failures, many_jobs, summaries
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, plan

FAILED, OTHER, SKIPPED = ("RunFailed", "dump"), ("RunFailed", "other"), ("ScheduleSkipped", "dump")
STUCK = ("RunStuck", "dump")
LIMITED = ("QueueLimited", "dump")
TWO_JOBS = {"dump": JOB, "other": JOB}


def flap(scene):
    scene.fail_once()
    scene.succeed_once()
    return scene.wait(5 * MINUTE)


def test_first_failure_begins_a_fault_even_if_it_has_passed():
    assert summaries(flap(AlertScene())) == [{"Began": [FAILED]}, {"Ended": [FAILED]}]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seconds", [2, 45, 50 * MINUTE])
def test_job_that_flaps_causes_one_message_a_day_and_loses_no_failure(seconds):
    scene, received = AlertScene(), []
    for _ in range(12):
        scene.fail_once()
        received += scene.wait(seconds)
        scene.succeed_once()
        received += scene.wait(5 * HOUR - seconds)
    received += scene.wait(3 * DAY)
    assert summaries(received) == [{"Began": [FAILED]}] + [{"Ended": [FAILED]}] * 4
    assert [each.second - received[1].second for each in received[2:]] == [DAY, 2 * DAY, 3 * DAY]
    assert failures(received) == [1, 0, 4, 5, 2]


def test_held_back_failures_outlast_a_restart_and_come_with_the_command_that_lists_them():
    scene = AlertScene()
    flap(scene)
    assert flap(scene) + flap(scene) == []
    scene.outage(5)
    [daily] = scene.wait(DAY - 10 * MINUTE)
    command = "slimjobs history dump --failed --since 2023-11-15T00:07:00Z"
    assert (failures([daily]), daily.data["Ended"][0]["Remedy"]) == ([2], command)
    assert f"To list them: {command}" in daily.message.text


def test_failure_that_returns_is_sent_when_it_has_lasted_an_hour():
    scene = AlertScene(jobs=TWO_JOBS)
    flap(scene)
    scene.wait(10 * HOUR)
    scene.fail_once()
    scene.fail_once("other")
    scene.succeed_once("other")
    others = scene.wait(HOUR)
    assert counts(others) == [(1, 0, 1), (0, 1, 1)]
    assert "No reported fault remains" not in others[1].message.text
    assert summaries(scene.wait(11)) == [{"Began": [FAILED]}]


def test_failure_after_a_resolved_skip_is_the_same_fault_that_returns():
    scene = AlertScene([plan("0 1,4 * * *")])
    scene.outage(2 * HOUR)
    scene.wait(3 * HOUR)
    scene.succeed()
    assert summaries(scene.wait(2 * MINUTE)) == [{"Ended": [SKIPPED]}]
    scene.fail_once("dump", "other input")
    assert scene.wait(HOUR) == []
    assert summaries(scene.wait(11)) == [{"Began": [FAILED]}]


def test_failure_after_a_quiet_day_is_a_first_one():
    scene = AlertScene()
    flap(scene)
    assert scene.wait(DAY) == []
    assert summaries(flap(scene)) == [{"Began": [FAILED]}, {"Ended": [FAILED]}]


@pytest.mark.slow
def test_held_back_failures_go_with_the_reminder():
    scene = AlertScene(jobs=TWO_JOBS)
    scene.fail_once("other")
    scene.wait(5 * HOUR)
    flap(scene)
    scene.wait(5 * HOUR)
    assert flap(scene) == []
    [reminder] = scene.wait(DAY + HOUR)
    assert reminder.summary == {"Ended": [FAILED], "Ongoing": [OTHER]}
    assert reminder.message.subject == "Reminder: other failed"


def test_new_leader_does_not_end_a_held_back_fault_of_which_it_has_yet_to_hear():
    """The fault is not in the log, and the daily message is due as soon as the node is back."""
    stuck = AttentionEntry(AttentionKind.RUN_STUCK, AttentionSeverity.FAULT, "a run does not stop", "", "dump")
    scene = AlertScene(wakes_when_idle=True)
    scene.tell(AttentionReported("runner", (stuck,)))
    assert summaries(scene.wait(5 * MINUTE)) == [{"Began": [STUCK]}]
    scene.tell(AttentionReported("runner", ()))
    assert summaries(scene.wait(5 * MINUTE)) == [{"Ended": [STUCK]}]

    scene.tell(AttentionReported("runner", (stuck,)))
    assert scene.wait(5 * MINUTE) == []
    scene.outage(DAY)
    assert scene.wait(30) == []

    scene.tell(AttentionReported("runner", (stuck,)))
    assert summaries(scene.wait(5 * MINUTE)) == [{"Began": [STUCK]}]


def open_limit_after_a_flap():
    """A further failure of `dump` will be held back."""
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2), "other": JOB})
    flap(scene)
    scene.send(commands.RestrictQueue(QueueLimitChanged("dump", 1)))
    assert summaries(scene.wait(HOUR + 5 * MINUTE)) == [{"Began": [LIMITED]}]
    return scene


def end_limit(scene):
    scene.send(commands.RestrictQueue(QueueLimitChanged("dump", None)))


@pytest.mark.parametrize("other_job_fails", [False, True])
def test_failure_is_not_held_back_past_the_end_of_its_jobs_other_fault(other_job_fails):
    """Otherwise the last message about the job would end a fault while the job is failing."""
    scene = open_limit_after_a_flap()
    if other_job_fails:
        scene.fail_once("other")
        scene.wait(5 * MINUTE)
    scene.fail_once()
    assert scene.wait(5 * MINUTE) == []
    end_limit(scene)
    assert summaries(scene.wait(5 * MINUTE)) == [{"Began": [FAILED], "Ended": [LIMITED]}]


def test_failure_that_is_gone_again_stays_held_back_when_its_jobs_other_fault_ends():
    scene = open_limit_after_a_flap()
    assert flap(scene) == []
    end_limit(scene)
    assert summaries(scene.wait(5 * MINUTE)) == [{"Ended": [LIMITED]}]


def test_skip_that_returned_and_was_dismissed_is_in_the_daily_message():
    scene, received = AlertScene([plan("0 1,3,5 15 * *")]), []
    for _ in range(2):
        scene.outage(2 * HOUR)
        received += scene.wait(5 * MINUTE)
        scene.send(commands.DismissJob("dump", True))
        received += scene.wait(5 * MINUTE)
    assert summaries(received) == [
        {"Began": [SKIPPED], "Notices": [OUTAGE]},
        {"Ended": [SKIPPED]},
        {"Notices": [OUTAGE]},
    ]
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    [daily] = scene.wait(DAY - HOUR)
    assert daily.data["Ended"][0]["Remedy"].endswith("--for 2023-11-15T03:00:00Z")


def test_skip_of_a_schedule_that_is_paused_before_its_message_is_sent_when_it_is_resumed():
    scene = AlertScene([plan("0 1 15 * *")])
    scene.outage(2 * HOUR)
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=True, internal=True))
    assert summaries(scene.wait(DAY + HOUR)) == [{"Notices": [OUTAGE]}, {"Notices": [("SchedulePaused", "dump")]}]
    scene.send(commands.PauseSchedule("dump", scene.schedule(), paused=False, internal=True))
    assert summaries(scene.wait(MINUTE)) == [{"Began": [SKIPPED]}]


@pytest.mark.parametrize("has_succeeded", [False, True])
def test_hang_is_named_within_25_hours_although_the_service_starts_in_the_24th(has_succeeded):
    scene = AlertScene([plan("0 1 15 * *")])
    if has_succeeded:
        scene.succeed_once()
    scene.wait(DAY + 50 * MINUTE)
    scene.outage(5 * MINUTE)
    assert scene.wait(HOUR - 1) == []
    assert summaries(scene.wait(2)) == [{"Began": [("WorkLate", "dump")]}]


def test_end_goes_with_the_next_message_or_after_an_hour_and_the_last_one_at_once():
    scene = AlertScene(jobs=many_jobs(3))
    scene.fail_once("job-0")
    scene.fail_once("job-1")
    scene.wait(5 * HOUR)
    scene.succeed_once("job-0")
    assert scene.wait(30 * MINUTE) == []
    scene.fail_once("job-2")
    assert counts(scene.wait(5 * MINUTE)) == [(1, 1, 1)]
    scene.succeed_once("job-1")
    assert (scene.wait(HOUR), counts(scene.wait(2 * MINUTE))) == ([], [(0, 1, 1)])
    scene.succeed_once("job-2")
    assert counts(scene.wait(11)) == [(0, 1, 0)]


@pytest.mark.parametrize("frequent", [12, 150])
def test_message_names_first_what_no_coming_run_will_mend(frequent):
    schedules = {**dict.fromkeys(many_jobs(frequent), (plan("0 * * * *"),)), "other": (plan("30 0 15 * *"),)}
    scene = AlertScene(schedules, dict.fromkeys(schedules, JOB))
    scene.outage(3 * HOUR + 10 * MINUTE)
    [began] = scene.wait(5 * MINUTE)
    assert began.message.subject == f"other missed a scheduled time, and {frequent} more faults; the service was down"


UNTIL = MIDNIGHT_MS + 60 * HOUR * 1000


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("command", "notice"),
    [
        (commands.RestrictQueue(QueuePaused("dump", until_ms=UNTIL)), ("QueuePaused", "dump")),
        (commands.RestrictQueue(QueueLimitChanged("dump", 1, until_ms=UNTIL)), ("QueueLimited", "dump")),
        (commands.PausePool(PoolPaused("all", until_ms=UNTIL)), ("PoolPaused", None)),
    ],
)
def test_pause_with_a_declared_end_is_only_a_daily_notice(command, notice):
    scene = AlertScene(jobs={"dump": replace(JOB, number_parallel_job=2)})
    scene.send(command)
    since, received = scene.second, scene.wait(5 * DAY)
    assert [(round(each.second - since), each.summary) for each in received] == [
        (DAY, {"Notices": [notice]}),
        (2 * DAY, {"Notices": [notice]}),
    ]


def test_second_pause_of_a_day_is_sent_after_one_hour_too():
    scene = AlertScene()
    for _ in range(2):
        scene.send(commands.RestrictQueue(QueuePaused("dump")))
        assert counts(scene.wait(HOUR + MINUTE)) == [(1, 0, 0)]
        scene.send(commands.RestrictQueue(QueueResumed("dump")))
        assert [each.message.subject for each in scene.wait(MINUTE)] == ["Resolved: dump is paused"]


@pytest.mark.slow
def test_new_notice_brings_the_daily_message_forward_and_a_restart_does_not_repeat_it():
    scene = AlertScene(jobs=TWO_JOBS)
    scene.fail_once("other")
    scene.wait(5 * HOUR)
    scene.trigger(internal=False)
    _, daily = scene.wait(DAY + 20 * MINUTE)
    assert daily.summary == {"Ongoing": [OTHER], "Notices": [("WorkLate", "dump")]}
    assert "If it is intended: slimjobs dismiss --notices dump" in daily.message.text
    scene.outage(5)
    [following] = scene.wait(DAY)
    assert (following.summary, round(following.second - daily.second)) == (daily.summary, DAY)
