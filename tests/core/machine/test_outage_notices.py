"""An outage that has skipped times is one notice: sent once, and listed for a day on request."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.machine.requests.queries import ShowAttention, ShowBackup
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL, Grant, Rights, Role
from slimjobs.eventlog.events.schedules import ScheduleSkipped
from slimjobs.projections.work.outage_folds import MAX_JOBS
from tests.core.machine.support.alert_scene import AlertScene, many_jobs, summaries
from tests.core.machine.support.subscriptions import events
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MINUTE, plan

AT_ONE = plan("0 1 * * *")
POLL = plan("*/5 * * * *")
NIGHT = "The service was down at least from 2023-11-15T01:00:00+00:00 to 2023-11-15T03:02:00+00:00"


def sent(received):
    return [entry["Text"] for each in received for entry in each.data["Notices"] if entry["Kind"] == "Outage"]


def listed(scene, viewer=ADMINISTRATOR):
    entries = scene._ask(ShowAttention((), (), with_outages=True, **viewer.as_fields())).entries
    return [each.text for each in entries if each.kind == "Outage"]


def after_night(schedules=(AT_ONE,), jobs=None, **keywords):
    """The scene is two minutes old when the outage begins."""
    scene = AlertScene(schedules, jobs, **keywords)
    scene.outage(3 * HOUR)
    return scene


def test_outage_is_sent_although_a_run_has_settled_its_times():
    scene = after_night([POLL])
    scene.succeed()
    (received,) = scene.wait(2 * MINUTE)
    period = "The service was down at least from 2023-11-15T00:05:00+00:00 to 2023-11-15T03:02:00+00:00"
    assert received.summary == {"Notices": [("Outage", None)]}
    assert received.message.subject == f"Notice: {period}"
    assert received.message.text.splitlines()[:2] == [
        f"Notice: {period}, so 35 scheduled times were skipped: dump (35)",
        "What to do: if a job needs a run for each skipped time: "
        "slimjobs schedule run --from 2023-11-15 --to 2023-11-15 dump",
    ]


def test_notice_leads_the_message_with_the_faults_in_the_zone_of_the_schedules():
    (received,) = after_night([replace(plan("0 2 * * *"), time_zone="Europe/Paris")]).wait(MINUTE)
    assert received.summary == {"Began": [("ScheduleSkipped", "dump")], "Notices": [("Outage", None)]}
    assert received.message.subject == "dump missed a scheduled time; the service was down"
    assert received.message.text.startswith("Notice: The service was down at least from 2023-11-15T02:00:00+01:00 to")


@pytest.mark.slow
def test_neither_a_restart_nor_the_daily_message_nor_a_new_webhook_repeats_it():
    scene = after_night([plan("0 1 15 * *")])
    assert sent(scene.wait(HOUR)) == [f"{NIGHT}, so 1 scheduled time was skipped: dump (1)"]
    scene.outage(5)
    scene.load("ops", "new")
    assert summaries(scene.wait(2 * DAY - HOUR)) == [{"Ongoing": [("ScheduleSkipped", "dump")]}] * 3


def test_it_is_listed_for_a_day_and_only_on_request():
    scene = after_night([plan("0 1 15 * *")], webhooks=())
    scene.wait(DAY - MINUTE)
    assert listed(scene) == [f"{NIGHT}, so 1 scheduled time was skipped: dump (1)"]
    assert scene.notices() == []
    scene.wait(2 * MINUTE)
    assert listed(scene) == []


def test_first_webhook_does_not_get_an_earlier_outage():
    scene = after_night(webhooks=())
    scene.load("ops")
    assert summaries(scene.wait(HOUR)) == [{"Began": [("ScheduleSkipped", "dump")]}]


@pytest.mark.parametrize(("minutes", "notices"), [(15, 0), (16, 1)])
def test_only_the_time_since_the_first_skip_counts(minutes, notices):
    scene = AlertScene([AT_ONE])
    scene.outage((58 + minutes) * MINUTE)
    received = scene.wait(MINUTE)
    assert received[0].summary["Began"] == [("ScheduleSkipped", "dump")]
    assert len(sent(received)) == notices
    assert len(listed(scene)) == notices


def test_outage_whose_time_still_fires_is_no_notice():
    scene = after_night([plan("0 1 * * *", starting_deadline_seconds=6 * HOUR)])
    assert scene.wait(10 * MINUTE) == []


def test_paused_schedule_is_no_notice():
    scene = AlertScene([POLL])
    scene.send(commands.PauseSchedule("dump", scene.schedule(), True, internal=True))
    scene.outage(3 * HOUR)
    scene.send(commands.PauseSchedule("dump", scene.schedule(), False, internal=True))
    assert scene.wait(MINUTE) == []
    assert listed(scene) == []


def test_external_callers_schedule_counts_only_in_a_real_outage():
    scene = AlertScene()
    scene.send(commands.AddSchedule(scene.new_id(), "dump", AT_ONE, internal=False))
    scene.outage(3 * HOUR)
    assert sent(scene.wait(MINUTE)) == [f"{NIGHT}, so 1 scheduled time was skipped: dump (1)"]


def test_restore_is_no_outage():
    former = AlertScene()
    former.send(commands.AddSchedule(former.new_id(), "dump", AT_ONE, internal=True))
    scene = after_night(())
    scene.send(commands.RestoreBackup(former._ask(ShowBackup()).backup))
    assert len(events(scene, ScheduleSkipped)) == 1
    assert summaries(scene.wait(HOUR)) == [{"Began": [("ScheduleSkipped", "dump")]}]
    assert listed(scene) == []


def test_two_outages_in_a_row_are_two_notices():
    scene = after_night([AT_ONE, plan("0 4 * * *")])
    scene.outage(2 * HOUR)
    second = "The service was down at least from 2023-11-15T04:00:00+00:00 to 2023-11-15T05:02:00+00:00"
    expected = [f"{each}, so 1 scheduled time was skipped: dump (1)" for each in (NIGHT, second)]
    assert sent(scene.wait(HOUR)) == expected
    assert listed(scene) == expected[::-1]


def test_edit_during_the_outage_counts_no_time_twice():
    scene = AlertScene([AT_ONE])
    scene.schedules = {"dump": (plan("0 1 * * *", "corrected"),)}
    scene.outage(3 * HOUR)
    assert sent(scene.wait(MINUTE)) == [f"{NIGHT}, so 1 scheduled time was skipped: dump (1)"]


@pytest.mark.parametrize(
    ("window", "count", "has_remedy"),
    [(DAY, "2, which slimjobs makes up", False), (90 * MINUTE, "2, of which slimjobs makes up 1", True)],
)
def test_notice_says_what_slimjobs_makes_up(window, count, has_remedy):
    scene = after_night([plan("0 1,2 * * *")], {"dump": replace(JOB, catch_up_seconds=window)})
    (notice,) = scene.wait(MINUTE)[0].data["Notices"]
    assert notice["Text"] == f"{NIGHT}, so 2 scheduled times were skipped: dump ({count})"
    assert bool(notice["Remedy"]) == has_remedy


def test_ten_jobs_are_named_and_all_are_counted():
    jobs = many_jobs(MAX_JOBS + 5)
    (text,) = sent(after_night(dict.fromkeys(jobs, (AT_ONE,)), jobs).wait(MINUTE))
    assert text.startswith(f"{NIGHT}, so 105 scheduled times were skipped: job-")
    assert text.count("job-") == 10
    assert text.endswith(", other jobs (95)")


def test_viewer_learns_only_of_the_jobs_that_it_may_read():
    jobs = {"dump": JOB, "secret": replace(JOB, visibility=Visibility.PRIVATE)}
    scene = after_night(dict.fromkeys(jobs, (AT_ONE,)), jobs)
    assert listed(scene, EXTERNAL) == [f"{NIGHT}, so 1 scheduled time was skipped: dump (1)"]
    assert listed(scene, Rights(False, Grant(Role.READ, "ada", ("secret",)))) == [
        f"{NIGHT}, so 1 scheduled time was skipped: secret (1)"
    ]
    assert listed(scene, Rights(False, Grant(Role.READ, "ada", ("other",)))) == []


def test_wrong_clock_is_suspected_and_its_reset_withdraws_the_notice():
    scene = AlertScene([AT_ONE])
    right_ms = scene.world.now.wall_ms
    scene.outage(365 * DAY)
    (text,) = sent(scene.wait(MINUTE))
    assert " (or its clock was wrong), so 365 scheduled times" in text
    scene.world.now = replace(scene.world.now, wall_ms=right_ms + 60_000)
    scene.send(commands.ResetClock())
    assert listed(scene) == []
    assert sent(scene.wait(30 * MINUTE)) == []


def test_schedule_that_was_held_up_while_others_fired_is_no_outage(monkeypatch):
    scene = AlertScene([replace(AT_ONE, time_zone="Africa/Abidjan"), plan("0 2 * * *")])
    with monkeypatch.context() as patch:
        patch.setattr("slimjobs.core.machine.leader.scheduler.is_time_zone", lambda zone: zone == "UTC")
        scene.wait(3 * HOUR)
    scene.outage(5)
    assert sent(scene.wait(HOUR)) == []
    assert len(events(scene, ScheduleSkipped)) == 1
