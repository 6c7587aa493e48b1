"""With `CatchUpSeconds`, a move neither adds nor removes the run of a day, week or month. The 15th is a Wednesday."""

import pytest
from msgspec.structs import replace

from slimjobs.core.audit.schedules import InstantOutcome
from slimjobs.core.decide import commands
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.projections.schedules.backups import backup_of
from slimjobs.projections.work import owed
from tests.core.audit.what_if.support.reproduction import check_reproduced
from tests.core.machine.support.catch_up_scene import CATCHING_UP, CatchUpScene, at, audited, daily, make_up, retry
from tests.core.machine.support.requests import records_of
from tests.core.machine.support.subscriptions import ACME, pause_and_resume, subscribe
from tests.core.machine.support.work_scene import HOUR, JOB

IN_UTC = daily("acme", "30 23 * * *")
IN_PARIS = replace(daily("acme", "30 0 * * *"), time_zone="Europe/Paris")
"""The same instants as `IN_UTC`, but each is for the next day."""


def moved(scene, expression, zone="UTC"):
    return subscribe(scene, replace(daily("acme", expression), time_zone=zone)).row


def after_nine():
    scene = CatchUpScene()
    scene.until(15, 9.5)
    return scene


def test_time_that_a_move_passes_over_runs_at_once_without_an_alarm():
    scene = CatchUpScene()
    scene.until(15, 8.5)
    row = moved(scene, "0 2 * * *")
    assert row.passed_over is None
    assert row.next_due == at(16, 2)
    scene.wait(600)
    assert scene.entries() == ()
    scene.work_off()
    scene.until(16, 12)
    assert scene.queued_days() == [15, 16]
    assert audited(scene) == [(at(15, 8.5), InstantOutcome.FIRED, ""), (at(16, 2), InstantOutcome.FIRED, "")]
    assert scene.alerts("Began") == []


def test_month_that_is_passed_over_runs_although_it_is_older_than_the_window():
    scene = CatchUpScene(())
    moved(scene, "0 9 20 * *")
    moved(scene, "0 9 1 * *")
    scene.work_off()
    assert scene.queued_days() == [1]


@pytest.mark.parametrize(
    ("level", "day", "queued", "notifications"), [(12, 1, [1], 0), (11, 1, [], 1), (11, 14, [14], 0)]
)
def test_refused_month_that_was_passed_over_is_either_made_up_or_left_to_a_handler(level, day, queued, notifications):
    scene = CatchUpScene((), job=replace(CATCHING_UP, number_parallel_job=1, max_queued_jobs=1), event_level=level)
    moved(scene, "0 9 20 * *")
    scene.trigger("active")
    scene.trigger("queued")
    moved(scene, f"0 9 {day} * *")
    scene.wait(10)
    scene.work_off()
    scene.wait(HOUR)
    assert (scene.queued_days(), len(scene.skip_notifications())) == (queued, notifications)
    assert scene.states() == ["Missing"] * notifications


def test_held_level_makes_up_no_time_that_was_left_to_a_handler_behind_an_earlier_late_day():
    """In Tokyo, 00:30 on the 16th comes before the missed time of the 15th. The edit also makes the window longer."""
    job = replace(CATCHING_UP, catch_up_seconds=HOUR, number_parallel_job=1, max_queued_jobs=1)
    scene = CatchUpScene((), job=job, event_level=11)
    moved(scene, "30 23 * * *")
    scene.down_until(16, 10)
    scene.trigger("active")
    scene.trigger("queued")
    scene.wait(600)
    assert len(scene.skip_notifications()) == 1
    subscribe(scene, replace(daily("acme", "30 0 * * *"), time_zone="Asia/Tokyo", starting_deadline_seconds=72 * HOUR))
    scene.wait(10)
    scene.work_off()
    scene.wait(600)
    assert (scene.queued_days(), len(scene.skip_notifications())) == ([], 2)
    assert scene.states() == ["Missing"] * 2


def test_time_that_was_left_to_a_handler_is_not_made_up_with_two_late_days():
    """The 14th in Honolulu is due after the 15th in UTC, and before the 16th."""
    scene = CatchUpScene((), job=replace(CATCHING_UP, catch_up_seconds=HOUR))
    moved(scene, "30 23 * * *", "Pacific/Honolulu")
    scene.down_until(16, 9)
    scene.wait(600)
    assert len(scene.skip_notifications()) == 1
    subscribe(scene, replace(daily("acme", "30 0 * * *"), starting_deadline_seconds=72 * HOUR))
    scene.wait(10)
    scene.work_off()
    scene.wait(600)
    assert scene.queued_days() == [15, 16]
    assert [first for first, _, _ in scene.skip_notifications()] == [at(15, 9.5)]
    assert scene.states() == ["Missing"]


def test_paused_schedule_makes_up_no_time_that_a_move_passes_over():
    scene = CatchUpScene()
    scene.until(15, 8.5)
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    moved(scene, "0 8 * * *")
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))
    scene.until(15, 23)
    assert scene.queued_days() == []


def dismiss_failure(scene):
    scene.fail()
    scene.send(commands.DismissSchedule("dump", ACME, internal=True))


def dismiss_cancelled(scene):
    scene.send(commands.CancelRun(scene.active()[0], internal=True))
    scene.send(commands.DismissSchedule("dump", ACME, internal=True))


@pytest.mark.parametrize("end", [CatchUpScene.succeed, dismiss_failure, dismiss_cancelled, lambda scene: None])
def test_new_time_does_not_fire_if_its_day_is_done_given_up_or_under_way(end):
    scene = after_nine()
    end(scene)
    assert moved(scene, "0 10 * * *").next_due == at(16, 10)
    assert moved(scene, "0 11 * * *").next_due == at(16, 11)
    pause_and_resume(scene)
    scene.outage(60)
    scene.until(16, 12)
    assert scene.queued_days() == [15, 16]
    assert (at(15, 11), InstantOutcome.SKIPPED, "Moved") in audited(scene)


@pytest.mark.parametrize("level", [11, 12])
def test_failed_day_keeps_its_time_and_does_not_run_at_the_new_one(level):
    scene = CatchUpScene(event_level=level)
    scene.until(15, 9.5)
    scene.fail()
    assert moved(scene, "0 11 * * *").next_due == at(16, 11)
    scene.until(15, 23)
    assert scene.queued_days() == [15]
    assert [each.instant for each in scene.missing()] == [at(15)]


def test_missing_days_keep_their_dates_in_another_zone_without_a_former_plan():
    scene = CatchUpScene((), job=replace(CATCHING_UP, catch_up_seconds=HOUR))
    subscribe(scene, IN_PARIS)
    scene.until(16, 12)
    scene.fail()
    scene.down_until(17, 12)
    subscribe(scene, replace(daily("acme", "0 23 * * *"), time_zone="Pacific/Honolulu"))
    assert [each.day for each in scene.missing()] == ["2023-11-16", "2023-11-17"]
    assert scene.state.schedules.by_id[ACME].former_plans == ()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("new", "days"), [("0 10 * * 3", [15, 22]), ("0 10 * * 5", [15, 17]), ("0 10,11 15 * *", [15] * 3)]
)
def test_plans_with_different_periods_share_the_day_unless_one_is_due_twice(new, days):
    scene = after_nine()
    moved(scene, new)
    scene.until(23, 0)
    assert scene.queued_days() == days


def test_day_of_a_pause_that_was_made_up_does_not_run_at_its_new_time():
    scene = CatchUpScene()
    scene.until(15, 10)
    scene.work_off()
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    scene.until(16, 9.5)
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))
    make_up(scene, 16)
    assert moved(scene, "0 10 * * *").next_due == at(17, 10)


@pytest.mark.parametrize(
    ("before", "after", "days"), [("0 9 * * 3", "0 9 * * 5", [15, 24]), ("0 9 15 * *", "0 9 20 * *", [15])]
)
def test_week_or_month_runs_once(before, after, days):
    scene = CatchUpScene(())
    moved(scene, before)
    scene.until(15, 10)
    scene.work_off()
    moved(scene, after)
    scene.down_until(25)
    scene.work_off()
    assert scene.queued_days() == days
    assert scene.faults() == []


def test_day_of_a_pause_gets_its_new_time():
    scene = CatchUpScene()
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    scene.until(15, 9.5)
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))
    moved(scene, "0 10 * * *")
    scene.until(15, 11)
    assert scene.queued_days() == [15]


@pytest.mark.parametrize("hour", range(1, 24, 3))
@pytest.mark.parametrize("zones", [("Pacific/Kiritimati", "Pacific/Niue"), ("Pacific/Niue", "Pacific/Kiritimati")])
@pytest.mark.parametrize("times", [("30 0 * * *", "30 23 * * *"), ("30 23 * * *", "10 0 * * *")])
@pytest.mark.slow_after(4)
def test_move_across_the_date_line_gives_each_day_one_run(hour, zones, times):
    scene = CatchUpScene(())
    moved(scene, times[0], zones[0])
    scene.until(17, hour + 0.75)
    scene.work_off()
    moved(scene, times[1], zones[1])
    scene.until(21, 0)
    days = scene.queued_days()
    assert days == list(range(days[0], days[-1] + 1))
    assert days[-1] >= 19


def test_days_that_are_passed_over_keep_their_dates_among_the_waiting_days_of_the_former_zone():
    scene = CatchUpScene(())
    moved(scene, "30 23 * * *", "Pacific/Honolulu")
    scene.outage((at(17, 6) - scene.world.now.wall_ms) // 1000)
    moved(scene, "0 9 * * *", "Asia/Tokyo")
    scene.wait(10)
    scene.work_off()
    assert sorted(scene.queued_days()) == [14, 15, 16, 17]
    assert scene.faults() == []


@pytest.mark.parametrize(("failing", "days", "missing"), [((), [14, 15, 16], 0), ([14], [14, 15, 16], 1)])
def test_same_instant_in_another_zone_is_for_the_next_day(failing, days, missing):
    scene = CatchUpScene(())
    moved(scene, "0 23 * * *", "Pacific/Honolulu")
    scene.until(15, 10)
    scene.work_off(failing)
    moved(scene, "0 9 * * *")
    scene.until(16, 10)
    scene.work_off()
    assert scene.queued_days() == days
    assert scene.gauge() == missing


def test_held_level_counts_a_day_whose_instant_is_owed_for_another_once_through_repeated_moves():
    scene = CatchUpScene((), [IN_UTC], job=replace(CATCHING_UP, catch_up_seconds=HOUR), event_level=11)
    scene.down_until(16, 9)
    assert scene.gauge() == 1
    for _ in range(3):
        scene.declare([IN_PARIS])
        assert scene.gauge() == 2
        scene.declare([IN_UTC])


def test_day_whose_instant_is_running_for_another_runs_once_through_repeated_moves():
    scene = CatchUpScene((), [IN_UTC])
    scene.until(16, 1)
    for _ in range(3):
        scene.declare([IN_PARIS])
        scene.wait(1)
        scene.declare([IN_UTC])
    scene.until(17, 1)
    assert scene.queued_days() == [15, 16]
    assert scene.gauge() == 0


def test_day_runs_although_its_instant_is_counted_for_another_that_is_being_made_up(monkeypatch):
    monkeypatch.setattr(owed, "MAX_ENTRIES", 0)
    scene = CatchUpScene((), job=replace(CATCHING_UP, catch_up_seconds=1))
    subscribe(scene, daily("acme", "30 * * * *"))
    scene.down_until(16, 8)
    assert scene.state.owed.by_id[ACME].unlisted.last == at(15, 23.5)
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(15, 23.5)))
    subscribe(scene, IN_UTC)
    missing = scene.gauge()
    subscribe(scene, IN_PARIS)
    scene.wait(1)
    assert scene.gauge() == missing
    assert scene.queued_days() == [15, 16]


def test_day_whose_instant_was_owed_for_a_day_that_new_bounds_drop_runs():
    scene = CatchUpScene(())
    moved(scene, "30 23 * * *")
    scene.until(16, 1)
    scene.work_off(failing=[15])
    subscribe(scene, replace(daily("acme", "30 0 * * *", not_before="2023-11-16"), time_zone="Europe/Paris"))
    scene.work_off()
    assert scene.queued_days() == [15, 16]
    assert scene.gauge() == 0


def test_declared_schedule_keeps_its_day_through_several_edits_and_a_key_that_comes_with_the_move():
    scene = CatchUpScene((), [daily()], job=JOB)
    scene.until(15, 9.5)
    scene.work_off()
    scene.jobs = {"dump": CATCHING_UP}
    scene.declare([daily("acme", "0 10 * * *")])
    scene.declare([daily("bolt", "0 10 * * *")])
    scene.declare([daily("bolt", "0 11 * * *")])
    scene.until(16, 12)
    assert scene.queued_days() == [15, 16]


def test_time_that_is_passed_over_stays_behind_the_waiting_days():
    scene = CatchUpScene((), [daily()])
    scene.outage((at(17, 7) - scene.world.now.wall_ms) // 1000)
    scene.declare([daily("acme", "0 6 * * *")])
    scene.wait(10)
    scene.work_off()
    assert scene.queued_days() == [15, 16, 17]
    assert scene.faults() == []


def test_move_after_a_clock_reset_ignores_the_times_of_the_wrong_clock():
    scene = after_nine()
    scene.work_off()
    right = scene.world.now.wall_ms
    scene.down_until(415)
    scene.world.now = replace(scene.world.now, wall_ms=right + 60_000)
    scene.wait(5)
    scene.send(commands.ResetClock())
    scene.until(16, 9.5)
    assert moved(scene, "0 10 * * *").next_due == at(17, 10)


def test_day_that_was_made_up_before_many_older_ones_does_not_run_again():
    scene = CatchUpScene()
    scene.down_until(15, 10)
    for day in range(-19, 15):
        scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(day)))
    scene.work_off()
    assert moved(scene, "0 11 * * *").next_due == at(16, 11)


def test_request_that_resumes_and_moves_runs_the_time_that_it_passes_over():
    scene = CatchUpScene()
    scene.until(15, 8.5)
    scene.send(commands.PauseSchedule("dump", ACME, True, internal=True))
    subscribe(scene, daily("acme", "0 7 * * *"), paused=False)
    scene.wait(10)
    assert scene.queued_days() == [15]


@pytest.mark.slow
def test_second_move_does_not_take_a_fire_of_the_first_plan_for_one_of_the_second():
    scene = CatchUpScene(())
    moved(scene, "30 23 * * 0")
    scene.until(22, 12)
    scene.work_off()
    subscribe(scene, replace(daily("acme", "30 0 * * 1"), time_zone="Europe/Paris"), paused=True)
    scene.send(commands.PauseSchedule("dump", ACME, False, internal=True))
    assert moved(scene, "30 23 * * 0", "Europe/Paris").next_due == at(26, 22.5)


@pytest.mark.slow
def test_make_up_in_the_former_zone_takes_over_no_other_day():
    scene = CatchUpScene(())
    moved(scene, "30 0 * * *", "Europe/Paris")
    scene.until(17, 12)
    scene.work_off(failing=[16, 17])
    subscribe(scene, replace(daily("acme", "30 23 * * *"), overrides=Overrides(("acme", "edited"))))
    scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, instant=at(16, 23.5)))
    scene.work_off()
    assert scene.queued_days()[-1] == 17
    assert scene.gauge() == 1


@pytest.mark.slow
def test_audit_has_the_last_fire_of_a_declared_schedule_and_the_late_day_of_its_successor():
    scene = CatchUpScene((), [replace(daily("acme", "30 23 * * 0"), time_zone="Pacific/Honolulu")])
    scene.until(22, 12)
    scene.declare([replace(daily("acme", "30 0 * * 1"), time_zone="Europe/Paris")])
    scene.wait(10)
    assert sorted(instant for instant, _, _ in audited(scene)) == [at(20, 9.5), at(22, 12)]


def test_without_the_key_a_move_adds_a_run():
    scene = CatchUpScene(job=JOB)
    scene.until(15, 9.5)
    moved(scene, "0 10 * * *")
    scene.wait(HOUR)
    assert scene.queued_days() == [15, 15]


def test_what_if_reproduces_moves():
    scene = CatchUpScene()
    scene.until(15, 8.5)
    moved(scene, "0 8 * * *")
    scene.work_off()
    moved(scene, "0 10 * * *")
    scene.until(16, 12)
    scene.work_off()
    assert check_reproduced(list(enumerate(records_of(scene.world.disk.history.values()), 1))) == 2


@pytest.mark.parametrize("former_job", [JOB, CATCHING_UP])
def test_only_declared_schedule_with_other_times_and_other_input_moves(former_job):
    scene = CatchUpScene((), [daily()], job=former_job)
    scene.until(15, 9.5)
    scene.work_off()
    scene.jobs = {"dump": CATCHING_UP}
    scene.declare([daily("bolt", "0 10 * * *")])
    scene.until(15, 12)
    assert scene.queued_days() == [15]


def test_schedule_that_takes_the_place_of_another_does_not_take_its_missing_days():
    scene = CatchUpScene((), [daily()])
    scene.outage((at(17, 7) - scene.world.now.wall_ms) // 1000)
    scene.declare([daily("bolt", "0 10 * * *")])
    scene.until(17, 12)
    scene.work_off()
    assert scene.queued_days() == [17]
    assert scene.gauge() == 2


@pytest.mark.parametrize("order", [list, reversed])
def test_callers_that_name_a_skipped_day_by_its_old_and_its_new_time_get_one_run(order):
    """Both have asked the history before either has a run. It has recorded only the old time."""
    scene = CatchUpScene(job=JOB)
    scene.down_until(15)
    scene.until(16, 10)
    scene.work_off()
    moved(scene, "0 8 * * *")
    old = {"instant": at(15), "recurrence": ("0 9 * * *", "UTC"), "day": "2023-11-15"}
    new = {"instant": at(15, 8), "recurrence": ("0 8 * * *", "UTC")}
    for time in order([old, new]):
        scene.send(commands.RunSchedule("dump", ACME, scene.new_id(), internal=True, **time))
    assert scene.queued_days() == [16, 15]


def restored(scene, day, hour):
    """Another service, which has the scene's schedules from a backup."""
    other = CatchUpScene(())
    other.until(day, hour)
    other.send(commands.RestoreBackup(backup_of(scene.state)))
    return other


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("before", "after", "zone", "day"),
    [
        ("0 9 * * *", "0 9 * * FRI", "UTC", 17),
        ("0 9 * * *", "0 9 17 * *", "UTC", 17),
        ("0 9,10 * * *", "50 23 * * *", "UTC", 15),
        ("30 23 * * *", "0 9 * * *", "Europe/Paris", 16),
    ],
)
def test_restore_after_a_move_keeps_the_next_time(before, after, zone, day):
    scene = CatchUpScene(())
    moved(scene, before)
    scene.until(15, 23.6)
    moved(scene, after, zone)
    other = restored(scene, 15, 23.7)
    other.until(17, 10)
    assert other.queued_days()[:1] == [day]


def test_day_that_has_run_before_a_restore_does_not_run_at_its_new_time():
    other = restored(after_nine(), 15, 10)
    moved(other, "0 18 * * *")
    other.until(16, 19)
    assert other.queued_days() == [16]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_declared", [False, True])
@pytest.mark.parametrize(
    ("before", "after", "day"),
    [("0 9 * * *", "0 9 * * FRI", 17), ("0 9 * * *", "0 9 17 * *", 17), ("0 9,23 * * *", "0 18 * * *", 15)],
)
def test_retry_of_a_time_of_another_kind_of_plan_does_not_take_the_place_of_the_next(before, after, day, is_declared):
    scene = CatchUpScene(())
    edit = (lambda plan: scene.declare([plan])) if is_declared else (lambda plan: subscribe(scene, plan))
    edit(daily("acme", before))
    scene.until(15, 10)
    failed = scene.fail()
    edit(daily("acme", after))
    retry(scene, failed, 15)
    scene.work_off()
    assert scene.faults() == []
    scene.until(17, 10)
    assert scene.queued_days()[:3] == [15, 15, day]


@pytest.mark.parametrize("after", ["0 9 * * FRI", "0 9 17 * *"])
def test_fire_of_a_daily_plan_from_before_days_were_stored_decides_no_week_or_month(after):
    scene = CatchUpScene(job=JOB, event_level=11)
    scene.until(15, 10)
    scene.work_off()
    moved(scene, after)
    scene.world.settings = replace(scene.world.settings, event_level=12)
    scene.jobs = {"dump": CATCHING_UP}
    scene.outage(1)
    scene.wait(60)
    assert scene.state.level == 12
    moved(scene, after.replace("9", "10"))
    scene.until(17, 11)
    assert scene.queued_days() == [15, 17]
