"""With `CatchUpSeconds`, a failed or skipped time stays a fault until it has succeeded or is given up."""

import re
from unittest import mock

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.projections.work import catch_up, owed
from tests.core.machine.support.catch_up_scene import (
    CATCHING_UP,
    NO_WINDOW,
    RESOLVED,
    CatchUpScene,
    daily,
    failing_on,
    make_up,
    retry,
)
from tests.core.machine.support.subscriptions import ACME, deploy, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR, JOB

TOO_OLD = "; slimjobs makes up no time that is older than CatchUpSeconds"


@pytest.mark.slow
def test_later_success_leaves_the_failed_days_with_their_count_and_command():
    scene, _ = failing_on(15, 17, last_day=19)
    assert scene.fault().text == (
        "2 runs are missing since 2023-11-15T09:00:00+00:00, for acme; the latest failed at 2023-11-17T10:00:00+00:00"
    )
    assert scene.fault().remedy == "slimjobs retry --missing dump"
    assert scene.fault().dismiss_command == f"slimjobs dismiss dump/{schedule_id_text(ACME)}"
    assert scene.gauge() == 2
    assert scene.ends() == []


@pytest.mark.slow
def test_fault_is_resolved_only_when_every_day_is_done():
    scene, failed = failing_on(15, 16, last_day=17)
    scene.succeed(retry(scene, failed[1], 16))
    assert scene.ends() == []
    assert scene.fault().text == "its schedule '0 9 * * *' failed at 2023-11-15T10:00:00+00:00"
    assert scene.fault().remedy == f"slimjobs retry dump/{run_id_text(failed[0])}"
    again = retry(scene, failed[0], 15)
    assert scene.fault().text.endswith("; its work is under way")
    assert scene.fault().remedy == "wait, or see the run: slimjobs list dump"
    scene.succeed(again)
    assert scene.ends() == RESOLVED
    assert scene.gauge() == 0


def test_latest_cause_is_the_failed_retry_of_an_earlier_day():
    scene, failed = failing_on(15, 16, last_day=16)
    again = scene.fail(retry(scene, failed[0], 15))
    assert scene.fault().subject == run_id_text(again)
    assert scene.fault().text.endswith("; the latest failed at 2023-11-16T10:01:00+00:00")


def test_extra_run_settles_nothing_and_says_so():
    scene, _ = failing_on(15, last_day=15)
    accepted = scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True))
    scene.succeed()
    scene.succeed_once("dump", "acme")
    assert accepted.owed_needs_own_run
    assert scene.gauge() == 1
    assert scene.ends() == []


def test_skip_is_a_fault_without_an_alert_until_the_leaders_runs_have_succeeded():
    scene = CatchUpScene()
    scene.down_until(18)
    assert scene.fault().text == (
        "4 runs are missing since 2023-11-15T09:00:00+00:00, for acme; "
        "its run for 2023-11-18T09:00:00+00:00 was skipped because the service was down; all are under way"
    )
    assert scene.fault().remedy == "wait, or see their runs: slimjobs list dump"
    scene.wait(120)
    scene.work_off()
    assert scene.faults() == []
    assert scene.ends() == []
    assert scene.alerts("Began") == []


def test_fault_tells_how_many_of_its_times_are_being_made_up():
    scene = CatchUpScene(job=replace(CATCHING_UP, catch_up_seconds=2 * DAY))
    scene.down_until(19)
    assert scene.states() == ["Missing"] * 3 + ["UnderWay"] * 2
    assert scene.fault().text.startswith("5 runs are missing since 2023-11-15T09:00:00+00:00")
    assert scene.fault().text.endswith("; 2 are under way" + TOO_OLD)


def test_skip_whose_make_up_fails_does_not_end():
    scene = CatchUpScene()
    scene.down_until(16)
    scene.wait(120)
    scene.work_off(failing=[15])
    scene.wait(3 * HOUR)
    assert [each["Kind"] for each in scene.alerts("Began")] == ["RunFailed"]
    assert scene.ends() == []


def test_failure_is_not_resolved_while_a_skipped_time_is_missing():
    scene, failed = failing_on(15, last_day=15, job=NO_WINDOW)
    scene.down_until(16)
    scene.succeed(retry(scene, failed[0], 15))
    scene.wait(2 * HOUR)
    assert scene.ends() == []
    scene.succeed(make_up(scene, 16))
    assert scene.ends() == RESOLVED


def test_success_of_a_schedule_with_replace_does_not_resolve_the_time_of_another():
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(15)
    subscribe(scene, daily("bolt", "0 13,15 * * *", concurrency=ConcurrencyPolicy.REPLACE))
    scene.until(15, 14)
    scene.fail()
    scene.until(15, 16)
    assert scene.fault().missing == 2
    scene.succeed()
    scene.wait(2 * HOUR)
    assert scene.ends() == []
    scene.succeed(make_up(scene, 15))
    assert scene.ends() == RESOLVED


def remove(scene):
    scene.send(commands.RemoveSchedule("dump", ACME, internal=True))


def dismiss(scene):
    scene.send(commands.DismissJob("dump", internal=True))


def dismiss_without_the_key(scene):
    deploy(scene, JOB)
    dismiss(scene)


def pause(scene):
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))


def end_earlier(scene):
    subscribe(scene, daily(not_after="2023-11-15"))
    scene.succeed(make_up(scene, 15))


@pytest.mark.parametrize(
    ("action", "reason"),
    [
        (remove, r"2 runs are given up \(.*: its schedule or job was removed\)"),
        (dismiss, r"2 runs are given up \(.*: dismissed\)"),
        (dismiss_without_the_key, r"1 run is given up \(.*: dismissed\)"),
        (end_earlier, r"1 run is given up \(.*2023-11-16T09.*: no longer due, by NotBefore or NotAfter\)"),
        (pause, f"2 runs are missing in paused schedules, such as {schedule_id_text(ACME)}"),
    ],
)
def test_fault_is_closed_if_a_time_is_given_up(action, reason):
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(16)
    scene.wait(120)
    action(scene)
    ((outcome, why),) = scene.ends()
    assert outcome == "Closed"
    assert re.fullmatch(reason, why)


def test_fault_ends_after_the_last_item_and_names_only_the_removed_customer():
    scene = CatchUpScene(("acme", "bolt"), job=NO_WINDOW)
    scene.down_until(15)
    scene.wait(120)
    bolt = scene.schedule(1)
    scene.send(commands.RemoveSchedule("dump", bolt, internal=True))
    assert scene.ends() == []
    scene.succeed(make_up(scene, 15))
    name = f"{schedule_id_text(bolt)} for 2023-11-15T09:00:00+00:00"
    assert scene.ends() == [("Closed", f"1 run is given up ({name}: its schedule or job was removed)")]


def test_doubled_count_of_times_is_sent_before_the_daily_message():
    scene = CatchUpScene((), [daily(expression="0 * * * *")])
    for hour in range(1, 10):
        scene.until(15, hour + 0.1)
        scene.fail()
    scene.wait(HOUR // 2)
    assert len(scene.alerts("Began")) == 1
    assert [int(each["Text"].split()[0]) for each in scene.alerts("Ongoing")] == [2, 4, 8]


def test_second_outage_is_sent_although_the_first_skip_is_open():
    scene = CatchUpScene((), [daily(expression="0 * * * *")], job=NO_WINDOW)
    scene.down_until(15, 1.5)
    scene.wait(600)
    scene.down_until(15, 5.5)
    scene.wait(600)
    assert scene.alerts("Ongoing")[-1]["Text"].startswith("5 runs are missing")


@pytest.mark.parametrize(("outage_days", "missing"), [(0, 5), (20, 25)])
def test_deployment_that_drops_the_key_for_a_while_erases_no_missing_time(outage_days, missing):
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(18)
    deploy(scene, JOB)
    scene.until(19, 10)
    scene.fail()
    scene.down_until(19 + outage_days)
    deploy(scene, NO_WINDOW)
    assert scene.gauge() == missing
    scene.succeed(make_up(scene, 15))
    assert scene.gauge() == missing - 1


def test_room_of_a_schedule_does_not_visit_every_job_for_each_skip(monkeypatch):
    names = [f"job-{number}" for number in range(50)]
    scene = CatchUpScene(())
    scene.jobs = {"default": NO_WINDOW}
    scene.declare({name: (daily(),) for name in names})
    has_key = mock.Mock(wraps=catch_up.has_key)
    monkeypatch.setattr(catch_up, "has_key", has_key)
    scene.down_until(30)
    assert 0 < has_key.call_count <= 3 * len(names)


def test_entry_that_counts_times_stays_within_the_room_of_a_full_list(monkeypatch):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(23)
    assert scene.state.owed.by_id[ACME].entry_count == owed.SURE_ENTRIES
    scene.down_until(63)
    assert scene.state.owed.by_id[ACME].entry_count == owed.SURE_ENTRIES
    assert scene.gauge() == 49
