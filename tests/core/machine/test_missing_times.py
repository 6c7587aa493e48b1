"""With `CatchUpSeconds`, a failed or skipped time stays a fault until it has succeeded or is given up."""

from unittest import mock

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy, schedule_id_text
from slimjobs.projections.notifications.undone import MAX_PER_FAULT
from slimjobs.projections.work import catch_up, owed
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, daily
from tests.core.machine.support.subscriptions import ACME, deploy, subscribe
from tests.core.machine.support.work_scene import DAY, HOUR, JOB

NO_WINDOW = replace(CATCHING_UP, catch_up_seconds=1)
TOO_OLD = "; slimjobs makes up no time that is older than CatchUpSeconds"
RESOLVED = [("Resolved", "")]


def failing_on(*days, last_day, **keywords):
    """The scene at 10:00 of the last day, and the failed runs."""
    scene = CatchUpScene(**keywords)
    failed = []
    for day in range(15, last_day + 1):
        scene.until(day, 10)
        while scene.active():
            if day in days:
                failed.append(scene.fail())
            else:
                scene.succeed()
    scene.wait(60)
    return scene, failed


def retry(scene, run, day, customer="acme"):
    return scene.trigger(customer, retry_of=run, scheduled_at=at(day), scheduled_date=f"2023-11-{day}")


def make_up(scene, day):
    return scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(day))).runs[0]


def test_later_success_leaves_the_failed_days_with_their_count_and_command():
    scene, _ = failing_on(15, 17, last_day=19)
    assert scene.fault().text.endswith("; 2 times since 2023-11-15 are missing")
    assert scene.fault().remedy.endswith(": slimjobs schedule run --from 2023-11-15 --to 2023-11-17 dump")
    assert scene.gauge() == 2
    assert scene.ends() == []


def test_fault_is_resolved_only_when_every_day_is_done():
    scene, failed = failing_on(15, 16, last_day=17)
    scene.succeed(retry(scene, failed[1], 16))
    assert scene.ends() == []
    assert scene.fault().text.endswith("; 1 time since 2023-11-15 is missing")
    again = retry(scene, failed[0], 15)
    assert scene.fault().text.endswith("; 1 time since 2023-11-15 is missing, and slimjobs is making it up")
    scene.succeed(again)
    assert scene.ends() == RESOLVED
    assert scene.gauge() == 0


def test_more_failures_than_a_fault_can_record_are_resolved_too():
    customers = [f"c{number}" for number in range(MAX_PER_FAULT + 5)]
    scene = CatchUpScene(customers)
    scene.until(15, 10)
    failed = [
        (scene.state.with_input(scene.state.active[scene.active()[0]]).overrides, scene.fail()) for _ in customers
    ]
    scene.wait(60)
    for overrides, run in failed:
        scene.succeed(retry(scene, run, 15, overrides.args[0]))
    assert scene.ends() == RESOLVED


def test_extra_run_settles_nothing_and_says_so():
    scene, _ = failing_on(15, last_day=15)
    accepted = scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True))
    scene.succeed()
    scene.succeed_once("dump", "acme")
    assert accepted.owed_needs_own_run
    assert scene.gauge() == 1
    assert scene.ends() == []


def test_skip_is_a_fault_until_the_leaders_runs_have_succeeded():
    scene = CatchUpScene()
    scene.down_until(18)
    assert scene.fault().text.endswith("; 4 times since 2023-11-15 are missing, and slimjobs is making them up")
    assert scene.fault().remedy == "wait, or see their runs: slimjobs list dump"
    scene.wait(120)
    assert scene.alerts("Began")[0]["Text"] == scene.fault().text
    scene.work_off()
    assert scene.ends() == RESOLVED


def test_fault_tells_how_many_of_its_times_are_being_made_up():
    scene = CatchUpScene(job=replace(CATCHING_UP, catch_up_seconds=2 * DAY))
    scene.down_until(19)
    assert scene.fault().text.endswith(
        "; 5 times since 2023-11-15 are missing, and slimjobs is making up 2 of them" + TOO_OLD
    )


@pytest.mark.parametrize("customers", [1, 6])
def test_skip_whose_make_up_fails_does_not_end(customers):
    """Only three skips of a job are known by their keys."""
    scene = CatchUpScene([f"c{number}" for number in range(customers)])
    scene.down_until(16)
    scene.wait(120)
    scene.work_off(failing=[15])
    scene.wait(3 * HOUR)
    assert [each.data["EndedCount"] for each in scene.messages] == [0] * len(scene.messages)


def test_failure_is_not_resolved_while_a_skipped_time_is_missing():
    scene, failed = failing_on(15, last_day=15, job=NO_WINDOW)
    scene.down_until(16)
    scene.succeed(retry(scene, failed[0], 15))
    scene.wait(2 * HOUR)
    assert scene.ends() == []
    scene.succeed(make_up(scene, 16))
    assert scene.ends() == RESOLVED * 2


def test_failure_of_a_schedule_with_replace_is_not_resolved_while_it_counts_the_time_of_another():
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(15)
    subscribe(scene, daily("bolt", "0 13,15 * * *", concurrency=ConcurrencyPolicy.REPLACE))
    scene.until(15, 14)
    scene.fail()
    scene.until(15, 16)
    assert [each["Kind"] for each in scene.alerts("Began")] == ["ScheduleSkipped", "RunFailed"]
    scene.succeed()
    scene.wait(2 * HOUR)
    assert scene.ends() == []
    scene.succeed(make_up(scene, 15))
    assert scene.ends() == RESOLVED * 2


def remove(scene):
    scene.send(commands.RemoveSchedule("dump", ACME, internal=True))


def dismiss(scene):
    scene.send(commands.DismissJob("dump", internal=True))


def dismiss_without_the_key(scene):
    deploy(scene, JOB)
    dismiss(scene)


def cancel_one(scene):
    scene.send(commands.CancelRun(make_up(scene, 15), internal=True))
    scene.succeed(make_up(scene, 16))


def end_earlier(scene):
    subscribe(scene, daily(not_after="2023-11-15"))
    scene.succeed(make_up(scene, 15))


@pytest.mark.parametrize(
    ("action", "reason"),
    [
        (remove, "its schedule was removed"),
        (dismiss, "it was dismissed"),
        (dismiss_without_the_key, "it was dismissed"),
        (cancel_one, "the run of a missing time was cancelled"),
        (end_earlier, "its schedule's NotBefore or NotAfter was changed"),
        (lambda scene: scene.send(commands.PauseSchedule("dump", ACME, True, True)), "its schedule was paused"),
    ],
)
def test_fault_is_closed_if_a_time_is_given_up(action, reason):
    scene = CatchUpScene(job=NO_WINDOW)
    scene.down_until(16)
    scene.wait(120)
    action(scene)
    ((outcome, why),) = scene.ends()
    assert outcome == "Closed"
    assert why.startswith(reason)


def test_removal_of_one_customer_does_not_close_the_skip_of_another():
    scene = CatchUpScene(("acme", "bolt"), job=NO_WINDOW)
    scene.down_until(15)
    scene.wait(120)
    bolt = scene.schedule(1)
    scene.send(commands.RemoveSchedule("dump", bolt, internal=True))
    scene.succeed(make_up(scene, 15))
    scene.wait(300)
    outcomes = {each["Key"].split("/")[-1]: each["Outcome"] for each in scene.alerts("Ended")}
    assert outcomes == {schedule_id_text(ACME): "Resolved", schedule_id_text(bolt): "Closed"}


def test_doubled_count_of_times_is_sent_before_the_daily_message():
    scene = CatchUpScene((), [daily(expression="0 * * * *")])
    for hour in range(1, 10):
        scene.until(15, hour + 0.1)
        scene.fail()
    scene.wait(HOUR // 2)
    texts = [each["Text"].partition("; ")[2] for each in (*scene.alerts("Began"), *scene.alerts("Ongoing"))]
    assert [int(each.split()[0]) for each in texts] == [1, 2, 4, 8]


def test_second_outage_is_sent_although_the_first_skip_is_open():
    scene = CatchUpScene((), [daily(expression="0 * * * *")], job=NO_WINDOW)
    scene.down_until(15, 1.5)
    scene.wait(600)
    scene.down_until(15, 5.5)
    scene.wait(600)
    assert "5 times since" in scene.alerts("Ongoing")[-1]["Text"]


def test_fault_names_for_and_dismiss_once_the_history_may_lack_its_times():
    scene, _ = failing_on(15, last_day=15, job=NO_WINDOW, retention_days=2)
    assert "--for TIME" not in scene.fault().remedy
    scene.down_until(19)
    target = f"dump/{schedule_id_text(ACME)}"
    for entry in scene.entries():
        assert f"slimjobs schedule run {target} --for TIME" in entry.remedy
        assert entry.remedy.endswith(f"slimjobs dismiss {target}")


def test_command_has_every_day_although_a_change_of_zone_has_put_them_out_of_order():
    scene = CatchUpScene(())
    subscribe(scene, replace(daily(expression="0 0,10 * * *"), time_zone="Asia/Tokyo"))
    scene.until(15, 2)
    scene.fail()  # 10:00 on the 15th
    subscribe(scene, replace(daily(expression="0 0,20 * * *"), time_zone="Pacific/Honolulu"))
    scene.until(15, 7)
    scene.fail()  # 20:00 on the 14th
    scene.until(15, 11)
    scene.fail()
    assert "schedule run --from 2023-11-14 --to 2023-11-15 dump" in scene.fault().remedy


def test_job_without_the_key_has_no_gauge():
    assert CatchUpScene(job=JOB).gauge() is None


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


def test_times_from_before_the_key_are_a_lower_bound_and_their_end_names_those_without_a_run():
    scene = CatchUpScene(job=JOB)
    scene.down_until(19)
    scene.wait(120)
    deploy(scene, NO_WINDOW)
    assert scene.fault().text.endswith("; at least 2 times since 2023-11-15 are missing" + TOO_OLD)
    scene.succeed(make_up(scene, 15))
    scene.succeed(make_up(scene, 19))
    assert scene.ends() == [("Resolved", "3 times since 2023-11-16 got no run of their own")]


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
