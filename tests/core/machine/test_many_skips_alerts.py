"""A job's skipped times are one fault, which hides no other job. Those that are under way need no alert."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Parameter
from slimjobs.eventlog.events.faults import FaultMessageQueued, FaultsChanged
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from tests.core.machine.support.alert_scene import OUTAGE, AlertScene, counts, summaries
from tests.core.machine.support.subscriptions import events
from tests.core.machine.support.work_scene import DAY, HOUR, JOB, MIDNIGHT_MS, MINUTE, plan

WIDE = replace(JOB, number_parallel_job=50)
REFUSING = replace(WIDE, parameters=(Parameter("FORMAT", required=True),))
CATCHING_UP = replace(JOB, catch_up_seconds=7 * DAY)
ONE_O_CLOCK = MIDNIGHT_MS + 1000 * HOUR
SKIPPED = ("ScheduleSkipped", "dump")


def at_one(count):
    return [plan("0 1 15 * *", str(number)) for number in range(count)]


def refusing_scene(count, of_other=()):
    """A schedule of `dump` is refused each minute from 01:00 on. The deployment's problems have been sent."""
    scene = AlertScene((), {"dump": WIDE, "other": WIDE})
    each_minute = [plan(f"{number} 1 * * *", str(number)) for number in range(count)]
    for job, plans in (("dump", each_minute), ("other", of_other)):
        for each in plans:
            scene.send(commands.AddSchedule(scene.new_id(), job, each, True))
    scene.jobs = dict.fromkeys(scene.jobs, REFUSING)
    scene.declare(())
    scene.wait(10 * MINUTE)
    return scene


def after_outage(count):
    scene = AlertScene(at_one(count), {"dump": WIDE})
    scene.outage(2 * HOUR)
    return scene


def make_up(scene, numbers):
    for number in numbers:
        scene.send(commands.RunSchedule("dump", scene.schedule(number), scene.new_id(), True, instant=ONE_O_CLOCK))


def succeed_all(scene):
    while scene.active():
        scene.succeed()


def entries(received, name):
    return [entry for each in received for entry in each.data[name]]


@pytest.mark.slow
def test_skips_begin_one_fault_and_are_sent_again_only_as_they_double():
    scene = refusing_scene(40)
    received = scene.wait(HOUR + 20)
    for _ in range(4):
        scene.outage(5)
        received += scene.wait(30 * MINUTE)
    assert [each["Key"] for each in entries(received, "Began")] == ["RunFailed/dump"]
    assert len(received) <= 3
    assert counts(scene.wait(DAY)) == [(0, 0, received[-1].data["OngoingCount"])]


def test_skip_of_another_job_is_sent_when_the_service_stops_trying():
    scene = refusing_scene(40, [plan("20 1 * * *")])
    assert "other missed" not in repr(scene.wait(HOUR + 11 * MINUTE))
    assert summaries(scene.wait(2 * MINUTE)) == [{"Began": [("ScheduleSkipped", "other")]}]


def test_skips_end_only_when_all_their_runs_have_succeeded():
    scene = after_outage(30)
    [began] = scene.wait(2 * HOUR)
    assert began.message.text.count("slimjobs retry --missing dump") == 1
    make_up(scene, range(30))
    for _ in range(29):
        scene.succeed()
    assert scene.wait(2 * HOUR) == []
    scene.succeed()
    [entry] = entries(scene.wait(MINUTE), "Ended")
    assert (entry["Key"], entry["Kind"], entry["Outcome"]) == ("RunFailed/dump", "ScheduleSkipped", "Resolved")


def test_reminder_tells_what_is_missing_now():
    scene = after_outage(3)
    scene.wait(23 * HOUR)
    make_up(scene, range(3))
    scene.succeed()
    [entry] = entries(scene.wait(HOUR + MINUTE), "Ongoing")
    assert entry["Text"].startswith("2 runs are missing since")
    assert entry["Text"].endswith("all are under way")


def test_aliases_are_in_the_message_but_not_in_its_event():
    scene = AlertScene()
    for alias in ("acme", "bolt"):
        scene.send(commands.SetSchedule(scene.new_id(), "dump", plan("0 1 15 * *"), True, alias=alias))
    scene.outage(2 * HOUR)
    [began] = scene.wait(5 * MINUTE)
    scene.send(commands.DismissJob("dump", True))
    [ended] = scene.wait(MINUTE)
    for alias in ("acme", "bolt"):
        assert alias in began.message.text
        assert alias in ended.message.text
        assert alias not in repr([*events(scene, FaultMessageQueued), *events(scene, FaultsChanged)])


# Times that are under way -------------------------------------------------------------------------------------------


def test_catch_up_sends_only_the_notice_of_the_outage():
    scene = AlertScene([plan("0 1,2,3 15 * *")], {"dump": CATCHING_UP})
    scene.outage(4 * HOUR)
    received = scene.wait(HOUR)
    assert scene.faults() == [SKIPPED]
    succeed_all(scene)
    assert summaries(received + scene.wait(2 * DAY)) == [{"Notices": [OUTAGE]}]


def test_catch_up_is_sent_a_day_after_its_own_outage():
    scene = AlertScene({"dump": at_one(1), "other": [plan("0 12 15 * *")]}, {"dump": CATCHING_UP, "other": CATCHING_UP})
    scene.outage(4 * HOUR)
    scene.wait(7 * HOUR)
    scene.outage(2 * HOUR)
    received = scene.wait(5 * MINUTE)
    scene.succeed(job="other")
    assert summaries(received + scene.wait(15 * HOUR - 6 * MINUTE)) == [{"Notices": [OUTAGE]}]
    assert SKIPPED in scene.wait(2 * MINUTE)[0].summary["Began"]


def test_failed_make_up_is_sent_at_once():
    scene = AlertScene([plan("0 1,2 15 * *")], {"dump": CATCHING_UP})
    scene.outage(4 * HOUR)
    scene.wait(5 * MINUTE)
    scene.fail()
    assert summaries(scene.wait(MINUTE)) == [{"Began": [("RunFailed", "dump")]}]


@pytest.mark.parametrize("has_other_item", [False, True])
def test_healthy_overlap_under_forbid_sends_nothing(has_other_item):
    scene = AlertScene([plan("0 1,2 * * *", concurrency=ConcurrencyPolicy.FORBID)], {"dump": CATCHING_UP})
    if has_other_item:
        scene.fail_once("dump", "other input")
        scene.wait(MINUTE)
    received = scene.wait(2 * HOUR + 10 * MINUTE)
    for _ in range(2):
        scene.succeed()
        received += scene.wait(10 * MINUTE)
    assert received + scene.wait(20 * HOUR) == []


# The upgrade --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_keys_of_skipped_schedules_are_closed_once_and_the_fault_of_their_job_begins():
    """At level 10, a message has named ten skipped schedules, and counted two more."""
    scene = AlertScene(at_one(12), {"dump": WIDE}).upgrade_from("10-fault-for-each-skipped-schedule", 5)
    keys = [f"ScheduleSkipped/dump/{schedule_id_text(scene.schedule(number))}" for number in range(10)]
    received = scene.wait(3 * HOUR)
    assert [each["Key"] for each in entries(received, "Began")] == ["RunFailed/dump"]
    assert sorted(each["Key"] for each in entries(received, "Ended")) == sorted(keys)
    assert sum(each.data["EndedCount"] for each in received) == 12
    for entry in entries(received, "Ended"):
        assert entry["Outcome"] == "Closed"
        assert entry["Text"].endswith("belongs to the fault RunFailed/dump")
    scene.outage(5)
    assert summaries(scene.wait(DAY)) == [{"Ongoing": [SKIPPED]}]


def test_skip_from_before_the_upgrade_is_resolved_by_its_make_up():
    scene = AlertScene(at_one(1), {"dump": WIDE}).upgrade_from("10-reported-skip", 5)
    make_up(scene, [0])
    scene.succeed()
    [entry] = entries(scene.wait(5 * MINUTE), "Ended")
    assert entry["Outcome"] == "Resolved"


@pytest.mark.slow
def test_ten_thousand_skips_are_one_fault():
    [received] = after_outage(10_000).wait(2 * HOUR)
    assert counts([received]) == [(1, 0, 0)]
    assert received.data["Began"][0]["Text"].startswith("10000 runs are missing since")
    assert received.data["Notices"][0]["Text"].endswith("10000 scheduled times were skipped: dump (10000)")
