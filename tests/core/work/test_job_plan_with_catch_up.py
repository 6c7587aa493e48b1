"""The plan for a period gives no day a second success: after a move, a restore or new time zone data."""

from datetime import date
from functools import partial

import pytest

from slimjobs.core.work.due_times import LeftOut
from slimjobs.core.work.job_plan import plan_job, plan_schedule
from slimjobs.core.work.schedule_past import Doubt
from tests.core.work.support.facts import DUE, HOUR, LATER, change, plan, run, schedule

WITH_KEY = schedule(CatchUpOf="report")


def open_times(planned):
    times = [each for each in planned.open_times if each.planned.state != "Succeeded"]
    return [each.doubt or each.planned.state for each in times]


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
@pytest.mark.parametrize(
    ("status", "expected"),
    [("Succeeded", []), ("Queued", ["Unfinished"]), ("Deleted", ["Cancelled"]), ("Failed", ["Missed"])],
)
def test_day_whose_new_time_was_left_out_has_the_state_of_its_old_time(make, status, expected):
    fields = [{"Field": "Expression", "From": "0 6 * * *", "To": "0 8 * * *"}]
    move = change("Changed", DUE + HOUR) | {"Fields": fields}
    moved = WITH_KEY | {"Schedule": "0 8 * * *"}
    owed = [DUE] if status == "Failed" else []
    assert open_times(plan([move], [run(status=status)], [moved], make=make, owed=owed)) == expected


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
@pytest.mark.parametrize(
    "facts", [{"restores": [LATER], "schedules": [WITH_KEY]}, {"schedules": [WITH_KEY | {"UnknownUntil": LATER}]}]
)
@pytest.mark.parametrize(
    ("runs", "included"),
    [([], "Missed"), ([run(status="Failed")], "Failed"), ([run(status="Failed", Reason="ClusterRecovered")], "Failed")],
)
def test_time_before_a_restore_runs_only_if_unknown_ones_are_included(make, facts, runs, included):
    assert open_times(plan(runs=runs, make=make, **facts)) == [Doubt.MAY_HAVE_RUN]
    assert open_times(plan(runs=runs, make=partial(make, includes_unknown=True), **facts)) == [included]


def test_time_that_somebody_has_run_in_vain_since_the_restore_has_failed():
    failed = run(status="Failed", InQueueTimestamp=LATER, FinishTimestamp=LATER)
    assert open_times(plan(runs=[failed], schedules=[WITH_KEY], restores=[LATER - HOUR])) == ["Failed"]


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
@pytest.mark.parametrize("shift", [-HOUR, HOUR])
@pytest.mark.parametrize(("status", "expected"), [("Succeeded", []), ("Failed", ["Failed"])])
def test_run_from_other_zone_data_counts_for_its_recorded_day(make, shift, status, expected):
    shifted = run(status=status, ScheduledTimestamp=DUE + shift, ScheduledDate="2030-01-01")
    assert open_times(plan(runs=[shifted], schedules=[schedule(TimeZone="Africa/Abidjan")], make=make)) == expected


@pytest.mark.parametrize(("owed", "left_out"), [([DUE], []), ([], [LeftOut.SKIPPED_BY_FORBID])])
def test_time_that_forbid_has_skipped_needs_a_run_if_it_is_missing(owed, left_out):
    skips = [{"Schedule": "own", "Instant": DUE, "Until": DUE, "Reason": "Overlap"}]
    planned = plan(schedules=[WITH_KEY | {"ConcurrencyPolicy": "Forbid"}], owed=owed, skips=skips)
    assert open_times(planned) == ["Missed"] * len(owed)
    assert list(planned.left_out.elements()) == left_out


def test_missing_time_that_a_move_has_passed_over_counts_although_its_instant_lay_in_a_pause():
    fields = [{"Field": "TimeZone", "From": "UTC", "To": "Africa/Abidjan"}]
    changes = [change("Changed", DUE + 2 * HOUR, index=6) | {"Fields": fields}, change("Resumed", DUE + HOUR)]
    moved = WITH_KEY | {"TimeZone": "Africa/Abidjan"}
    assert open_times(plan(changes, schedules=[moved], owed=[DUE])) == ["Missed"]


def test_try_from_the_backup_that_fails_after_the_restore_may_still_have_run():
    later_try = run(status="Failed", Id="try", RetryOf="of own", FinishTimestamp=LATER)
    planned = plan(runs=[later_try, run(status="Failed")], schedules=[WITH_KEY], restores=[LATER - HOUR])
    assert open_times(planned) == [Doubt.MAY_HAVE_RUN]


@pytest.mark.parametrize(("is_skipped", "expected"), [(True, ["Missed"]), (False, [])])
def test_time_after_a_move_that_was_neither_fired_nor_skipped_needs_no_run(is_skipped, expected):
    move = change("Changed", DUE - HOUR) | {"Fields": [{"Field": "Expression", "From": "0 7 * * *", "To": "0 6 * * *"}]}
    skips = [{"Schedule": "own", "Instant": DUE, "Until": DUE, "Reason": "NoLeader"}] if is_skipped else []
    assert open_times(plan([move], schedules=[WITH_KEY], skips=skips)) == expected


def move(former, at):
    return change("Changed", at) | {"Fields": [{"Field": "Expression", "From": former, "To": "-"}]}


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
@pytest.mark.parametrize("keys", [{}, {"ConcurrencyPolicy": "Replace"}])
@pytest.mark.parametrize(("status", "expected"), [("Succeeded", []), ("Failed", [DUE])])
def test_time_that_a_move_has_left_out_needs_no_run_after_the_key_has_stopped_applying(make, keys, status, expected):
    moved = schedule(Schedule="0 8 * * *", **keys)
    planned = plan([move("0 6 * * *", DUE + HOUR)], [run(status=status)], [moved], make=make)
    assert [each.planned.instant for each in planned.open_times if each.planned.needs_run] == expected


def test_move_before_the_period_has_left_its_month_out_although_the_key_is_gone():
    old = DUE - 20 * 24 * HOUR
    done = run(ScheduledTimestamp=old, InQueueTimestamp=old, FinishTimestamp=old)
    moved = schedule(Schedule="0 23 31 * *")
    planned = plan([move("0 6 12 * *", old + HOUR)], [done], [moved], first=date(2029, 12, 31))
    assert open_times(planned) == []


def test_without_the_key_a_moved_day_needs_a_run_if_the_history_has_no_skips():
    planned = plan([move("0 6 * * *", DUE + HOUR)], schedules=[schedule(Schedule="0 8 * * *")])
    assert open_times(planned) == ["Missed"]
