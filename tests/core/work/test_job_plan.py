"""The plan for all schedules of a job in the cases that a real service rarely produces."""

import pytest

from slimjobs.core.work.due_times import LeftOut
from slimjobs.core.work.job_plan import plan_job, plan_schedule
from slimjobs.core.work.schedule_past import Doubt
from tests.core.work.support.facts import DUE, HOUR, LATER, START, change, plan, run, schedule


def outcomes(planned):
    """The doubt or the state of each open time, and what was left out."""
    return [*(each.doubt or each.planned.state for each in planned.open_times), *planned.left_out.elements()]


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ({"now": DUE}, ["Missed"]),
        ({"now": DUE - 1}, []),
        ({"changes": [change("Added", DUE - 1)]}, ["Missed"]),
        ({"changes": [change("Added", DUE)]}, [LeftOut.BEFORE_ADDITION]),
        ({"changes": [change("Resumed", DUE - 1)]}, ["Missed"]),
        ({"changes": [change("Resumed", DUE)]}, [LeftOut.DURING_PAUSE]),
        ({"changes": [change("Resumed"), change("Paused", DUE, index=4)]}, ["Missed"]),
        ({"changes": [change("Resumed")], "complete_from": DUE + 1}, [Doubt.HISTORY]),
        ({"changes": [change("Resumed", index=11)]}, ["Missed"]),
        ({"changes": [change("Added", partial=True)]}, [Doubt.NO_PAST]),
        ({"changes": [change("Added", partial=True), change("Removed", name="x") | {"Fields": []}]}, [Doubt.NO_PAST]),
        ({"changes": [change("Added")], "restores": [LATER + 1000]}, [Doubt.RESTORED]),
        ({"complete_from": LATER, "owed": [DUE]}, ["Missed"]),
        ({"complete_from": LATER, "owed": [DUE], "restores": [LATER]}, [Doubt.HISTORY]),
        ({"schedules": [schedule(ConcurrencyPolicy="Forbid")]}, [Doubt.FORBID]),
        ({"changes": [change("Added")], "restores": [LATER - 1000]}, [LeftOut.BEFORE_ADDITION]),
        ({"changes": [change("Removed", DUE, "gone")]}, ["Missed", LeftOut.REMOVED_SCHEDULE]),
        ({"changes": [change("Removed", DUE - 1, "gone")]}, ["Missed"]),
        ({"runs": [run(status="Deleted")]}, ["Cancelled"]),
        ({"runs": [run(status="Failed", Reason="ClusterRecovered")]}, [Doubt.LOST_OUTCOME]),
        ({"runs": [run("", "Queued", RetryOf="of own"), run(status="Failed", RequeuedAs="of ")]}, ["Unfinished"]),
        ({"runs": [run("", Group="a group of another job")]}, ["Missed"]),
    ],
)
def test_outcome_of_a_time(facts, expected):
    assert outcomes(plan(**facts)) == expected


def test_declared_schedule_that_was_moved_is_asked_for_its_former_times():
    edit = [change("Added", Expression="0 7 * * *"), change("Removed", name="former", successor="own")]
    moved = [schedule(Schedule="0 7 * * *")]
    assert outcomes(plan(edit, schedules=moved)) == ["Missed"]
    assert outcomes(plan(edit, [run("former")], moved)) == []


def test_declared_schedules_that_are_edited_together_keep_their_own_runs():
    edits = [change("Added", name=each) for each in "AB"]
    edits += [change("Removed", name=each, successor=each.upper()) for each in "ba"]
    planned = plan(edits, [run("a")], [schedule("A"), schedule("B")])
    assert [(each.schedule.id, each.planned.state) for each in planned.open_times] == [("B", "Missed")]


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
@pytest.mark.parametrize("runs", [[], [run("former", "Failed")], [run(status="Failed")]])
def test_time_before_an_edit_without_a_stored_successor_is_unknown(make, runs):
    removal = change("Removed", name="former")
    del removal["Successor"]
    [time] = plan([change("Added"), removal], runs, make=make).open_times
    assert time.doubt is Doubt.NO_PAST


def test_schedule_does_not_get_the_runs_of_another_that_had_its_id_before():
    changes = [change("Added", name="a", index=6), change("Removed", name="c", index=6, successor="a")]
    changes += [change("Added", name="b"), change("Removed", name="a", successor="b")]
    planned = plan(changes, [run("a")], [schedule("a"), schedule("b")])
    assert [each.schedule.id for each in planned.open_times] == ["a"]


def test_former_id_that_another_schedule_has_now_counts_only_until_the_edit():
    changes = [
        change("Added", START + 2, "first", index=6),
        change("Added", START + 1, Args=["edited"]),
        change("Removed", START + 1, "first", successor="own"),
    ]
    planned = plan(changes, [run("first")], [schedule(), schedule("first")])
    assert [each.schedule.id for each in planned.open_times] == ["own"]


@pytest.mark.parametrize("keys", [{"TimeZone": "Mars/Olympus"}, {"Schedule": "@blue-moon"}])
def test_schedule_that_only_the_service_understands_is_named_and_stops_no_other(keys):
    planned = plan(schedules=[schedule("odd", **keys), schedule()])
    assert list(planned.unreadable) == ["odd"]
    assert outcomes(planned) == ["Missed"]


def edit(at=LATER, index=5, **former):
    fields = [{"Field": field, "From": value, "To": "other"} for field, value in former.items()]
    return change("Changed", at, index=index) | {"Fields": fields}


@pytest.mark.parametrize(
    ("bounds", "facts", "expected"),
    [
        ({"NotBefore": "2030-01-01T06:00Z"}, {}, ["Missed"]),
        ({"NotBefore": "2030-01-01T06:01Z"}, {}, []),
        ({"NotBefore": "2030-01-02"}, {"changes": [change("Added")]}, []),
        ({"NotAfter": "2030-01-01"}, {}, ["Missed"]),
        ({"NotAfter": "2030-01-01T05:59Z"}, {}, []),
        ({"NotAfter": "2029-12-31"}, {"changes": [edit(NotAfter=None)]}, [LeftOut.OUT_OF_BOUNDS]),
        ({"NotBefore": "2030-01-02"}, {"changes": [edit(NotBefore=None)]}, [LeftOut.OUT_OF_BOUNDS]),
        ({}, {"changes": [edit(NotAfter="2029-12-31")]}, []),
        ({}, {"changes": [edit(DUE - 1, NotAfter="2029-12-31")]}, ["Missed"]),
        ({"NotAfter": "2030-06-30"}, {"changes": [edit(NotAfter=None)]}, ["Missed"]),
        ({"NotAfter": "2030-06-30"}, {"changes": [edit(NotAfter=None)], "runs": [run()]}, []),
        ({}, {"changes": [change("Removed", name="gone", NotAfter="2029-12-31")]}, ["Missed"]),
    ],
)
def test_only_times_within_the_former_and_the_present_bounds_were_due(bounds, facts, expected):
    assert outcomes(plan(schedules=[schedule(**bounds)], **facts)) == expected


def test_run_that_an_edit_has_fired_in_its_own_millisecond_has_the_former_input():
    [time] = plan([edit(DUE, Args=["former"])], [run(status="Failed")]).open_times
    assert time.planned.state == "Missed"
    assert time.instead_of == "of own"


@pytest.mark.parametrize(
    ("runs", "expected", "succeeded"),
    [([], [], 0), ([run(status="Failed", InQueueTimestamp=DUE + 2 * HOUR)], ["Failed"], 0), ([run()], [], 1)],
)
def test_passed_over_time_counts_once_it_has_a_run(runs, expected, succeeded):
    planned = plan([edit(DUE + HOUR, Expression="0 9 * * *")], runs)
    assert outcomes(planned) == expected
    assert planned.succeeded == succeeded


@pytest.mark.parametrize("make", [plan_job, plan_schedule])
def test_run_from_before_the_addition_is_not_taken_for_a_nearby_time(make):
    """The alias had a schedule for 05:00 before. Only new time zone data shifts the time of a run."""
    times = {"Expression": "0 7,19 * * *", "TimeZone": "Europe/Paris"}
    again = schedule(Schedule=times["Expression"], TimeZone="Europe/Paris", Alias="acme")
    former = run(**dict.fromkeys(("ScheduledTimestamp", "InQueueTimestamp", "FinishTimestamp"), DUE - HOUR))
    planned = plan([change("Added", DUE - 1000, **times)], [former], [again], make=make)
    assert [each.planned.instant for each in planned.open_times if each.planned.needs_run] == [DUE, DUE + 12 * HOUR]
