"""The messages about a missed `DoneBy`: when they are sent, how many, and how the fault ends."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.runs import run_id_text
from tests.core.machine.support.alert_scene import AlertScene
from tests.core.machine.support.deadlines import (
    AT_TWO,
    BY_SIX,
    CHAIN,
    IN_15M,
    at,
    edit,
    pause_queue,
    retry,
    wait_until,
    whole,
)
from tests.core.machine.support.work_scene import DAY, HOUR, MINUTE, plan


def listed(received, name="Began"):
    """The entries of missed deadlines in this list of the messages, each with the second of its message."""
    entries = ((each.second, entry) for each in received for entry in each.data[name])
    return [(second, entry) for second, entry in entries if (entry["Kind"], entry["Job"]) == ("WorkLate", "dump")]


def alert_at(scene, second):
    """The only alert up to two minutes after this deadline."""
    ((sent_at, entry),) = listed(wait_until(scene, second + 2 * MINUTE))
    assert sent_at >= second
    assert entry["DeadlineTimestamp"] == at(second)
    return entry


def outcomes(scene, seconds=2 * HOUR):
    return [entry["Outcome"] for _, entry in listed(scene.wait(seconds), "Ended")]


@pytest.mark.parametrize("wakes_when_idle", [False, True])
def test_idle_leader_sends_the_alert_at_the_deadline(wakes_when_idle):
    scene = AlertScene((), {"dump": replace(IN_15M, done_by="8m")}, wakes_when_idle=wakes_when_idle)
    scene.trigger()
    assert alert_at(scene, 10 * MINUTE)["Late"] == 1
    scene.succeed()
    assert outcomes(scene, 3 * MINUTE) == ["Resolved"]


def test_work_on_time_sends_nothing():
    scene = AlertScene((AT_TWO,), {"dump": BY_SIX})
    assert wait_until(scene, 6 * HOUR - 1) == []
    scene.succeed()
    assert scene.wait(HOUR) == []


def test_fault_that_returns_is_not_held_back():
    scene = AlertScene((), {"dump": IN_15M})
    scene.trigger()
    first = alert_at(scene, 17 * MINUTE)
    scene.succeed()
    wait_until(scene, 25 * MINUTE)
    scene.trigger()
    assert alert_at(scene, 40 * MINUTE)["FaultId"] != first["FaultId"]


def test_fault_that_returns_while_its_end_waits_for_other_news_is_sent():
    scene = AlertScene((), {"dump": IN_15M, "other": replace(IN_15M, done_by=None)})
    scene.fail_once("other")
    scene.trigger()
    alert_at(scene, 17 * MINUTE)
    scene.succeed()
    scene.trigger()
    alert_at(scene, 34 * MINUTE)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("job", ["load", "dump"])
@pytest.mark.parametrize("fails", [False, True])
def test_each_night_is_sent_while_the_fault_is_open(job, fails):
    scene = AlertScene({"load": (AT_TWO,)}, CHAIN)
    ids = set()
    for day in range(3):
        wait_until(scene, day * DAY + 2 * HOUR + 1)
        if job == "dump":
            scene.succeed(job="load")
        if fails:
            scene.fail(job=job)
        ids.add(alert_at(scene, day * DAY + 6 * HOUR)["FaultId"])
    assert len(ids) == 1


def test_each_miss_of_an_hourly_job_is_sent():
    scene = AlertScene((plan("0 * * * *"),), {"dump": IN_15M})
    for hour in range(1, 5):
        alert_at(scene, hour * HOUR + 15 * MINUTE)


@pytest.mark.slow
def test_stream_behind_a_paused_queue_sends_one_message_an_hour():
    scene = AlertScene((), {"dump": IN_15M})
    pause_queue(scene)
    received = []
    for number in range(60):
        scene.trigger(str(number))
        received += scene.wait(3 * MINUTE)
    assert [entry["Late"] for _, entry in listed(received)] == [1, 21, 41]


@pytest.mark.slow
def test_customers_that_miss_one_deadline_cause_one_message():
    plans = [plan("0 2 * * *", str(number), alias=f"customer-{number}") for number in range(120)]
    scene = AlertScene(plans, {"dump": BY_SIX})
    (message,) = wait_until(scene, 12 * HOUR)
    ((_, entry),) = listed([message])
    assert entry["Late"] == 120
    assert entry["Alias"].startswith("customer-")
    assert "customer-" not in entry["Text"]


def test_deadline_during_an_outage_is_sent_although_the_time_is_being_made_up():
    scene = AlertScene((AT_TWO,), {"dump": replace(BY_SIX, catch_up_seconds=DAY)})
    scene.outage(7 * HOUR)
    assert len(listed(scene.wait(2 * MINUTE))) == 1
    scene.succeed()
    assert outcomes(scene) == ["Resolved"]


def test_misses_after_a_clock_reset_are_sent_while_the_fault_is_open():
    scene = AlertScene((), {"dump": IN_15M})
    scene.trigger("a")
    scene.wait(6 * HOUR)
    scene.trigger("b")
    alert_at(scene, 6 * HOUR + 17 * MINUTE)
    scene.world.now = replace(scene.world.now, wall_ms=at(HOUR))
    scene.send(commands.ResetClock())
    wait_until(scene, 3 * HOUR)
    scene.trigger("c")
    alert_at(scene, 3 * HOUR + 15 * MINUTE)


def test_restart_repeats_no_alert():
    scene = AlertScene((AT_TWO,), {"dump": BY_SIX})
    alert_at(scene, 6 * HOUR)
    scene.outage(MINUTE)
    assert listed(scene.wait(3 * HOUR)) == []


def two_late_customers(job):
    """The first has failed in this job. The second is done after the alert."""
    scene = AlertScene({job: (plan("0 2 * * *", "a"), plan("0 2 * * *", "b"))}, CHAIN)
    wait_until(scene, 2 * HOUR + 1)
    failed = whole(scene, scene.fail(job=job))
    alert_at(scene, 6 * HOUR)
    for each in dict.fromkeys((job, "dump")):
        scene.succeed(job=each)
    assert outcomes(scene) == []
    return scene, failed


@pytest.mark.parametrize("job", ["load", "dump"])
def test_fault_is_resolved_when_all_is_done(job):
    scene, failed = two_late_customers(job)
    retry(scene, failed)
    for each in dict.fromkeys((job, "dump")):
        assert outcomes(scene) == []
        scene.succeed(job=each)
    assert outcomes(scene) == ["Resolved"]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("job", ["load", "dump"])
@pytest.mark.parametrize("action", ["dismiss", "dismiss the follow-up", "pause", "remove the key", "extend"])
def test_fault_is_only_closed_if_some_work_was_not_done(job, action):
    scene, _ = two_late_customers(job)
    if action == "pause":
        (schedule,) = scene.state.owed.by_id
        scene.send(commands.PauseSchedule(job, schedule, paused=True, internal=True))
    elif action.startswith("dismiss"):
        scene.send(commands.DismissJob(job if action == "dismiss" else "dump", True))
    else:
        edit(scene, done_by="23:00" if action == "extend" else None)
    assert outcomes(scene) == ["Closed"]


@pytest.mark.parametrize("job", ["load", "dump"])
def test_hung_run_that_is_cancelled_and_retried_resolves_the_fault(job):
    scene = AlertScene({job: (AT_TWO,)}, CHAIN)
    alert_at(scene, 6 * HOUR)
    hung = whole(scene, scene.active(job)[0])
    scene.send(commands.CancelRun(hung.run, True))
    retry(scene, hung)
    for each in dict.fromkeys((job, "dump")):
        assert outcomes(scene) == []
        scene.succeed(job=each)
    assert outcomes(scene) == ["Resolved"]


def test_team_of_the_follow_up_hears_of_the_deadline_but_not_of_the_job_before_it():
    scene = AlertScene({"load": (replace(AT_TWO, alias="acme"),)}, CHAIN)
    scene.load("ops", fault_patterns={"ops": ("dump",)})
    received = wait_until(scene, 6 * HOUR + 2 * MINUTE)
    assert len(listed(received)) == 1
    (run,) = scene.active("load")
    scene.send(commands.CancelRun(run, True))
    received += scene.wait(2 * HOUR)
    assert [entry["Outcome"] for _, entry in listed(received, "Ended")] == ["Closed"]
    sent = str([each.data for each in received])
    assert not [each for each in ("load", "acme", run_id_text(run)) if each in sent]


def test_team_of_the_follow_up_reads_the_deadline_in_the_zone_of_the_schedule_before_it():
    scene = AlertScene({"load": (replace(AT_TWO, time_zone="Europe/Paris"),)}, CHAIN)
    scene.load("ops", fault_patterns={"ops": ("dump",)})
    received = wait_until(scene, 5 * HOUR + 2 * MINUTE)
    assert "not done by 2023-11-15T06:00:00+01:00" in received[-1].message.text
