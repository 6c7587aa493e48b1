"""The plan for all schedules of a job in the cases that a real service rarely produces."""

from datetime import date
from types import SimpleNamespace

import pytest

from slimjobs.core.work.job_plan import LeftOut, plan_job
from slimjobs.core.work.schedule_past import Doubt

HOUR = 3_600_000
START = 1_893_456_000_000  # 2030-01-01
DUE = START + 6 * HOUR
LATER = START + 30 * HOUR
SETTINGS = {"Source": "Configuration", "Expression": "0 6 * * *", "TimeZone": "UTC", "Concurrency": "Allow"}


def schedule(name="own", **keys):
    row = {"Id": name, "Name": "report", "Schedule": "0 6 * * *", "TimeZone": "UTC", "Paused": False}
    return row | {"ConcurrencyPolicy": "Allow"} | keys


def change(action, at=LATER, name="own", index=5, partial=False, **settings):
    side = "From" if action == "Removed" else "To"
    values = SETTINGS | settings if action in ("Added", "Removed") else {}
    fields = [{"Field": field, "From": None, "To": None, side: value} for field, value in values.items()]
    row = {"Index": index, "At": at, "Name": name, "Action": action, "Caller": None}
    return row | {"Fields": fields, "Partial": partial}


def run(of="own", status="Succeeded", **keys):
    times = dict.fromkeys(("ScheduledTimestamp", "InQueueTimestamp", "FinishTimestamp"), DUE)
    return {"Id": f"of {of}", "Schedule": of, "Status": status, "Reason": "", "RetryOf": "", **times, **keys}


def plan(changes=(), runs=(), schedules=None, complete_from=0, restores=(), now=LATER):
    service = SimpleNamespace(
        now=lambda: now,
        schedules=lambda: schedules or [schedule()],
        listed_at=lambda: 10,
        changes=lambda *_: changes,
        runs=lambda *_: runs,
        complete_from=lambda: complete_from,
        restores=lambda: restores,
        fires=lambda _: (),
    )
    return plan_job(service, date(2030, 1, 1), date(2030, 1, 1))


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
        ({"changes": [change("Added")], "restores": [LATER + 1000]}, [Doubt.NO_PAST]),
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
    edit = [change("Added", Expression="0 7 * * *"), change("Removed", name="former")]
    moved = [schedule(Schedule="0 7 * * *")]
    assert outcomes(plan(edit, schedules=moved)) == [Doubt.FORMER_TIMES]
    assert outcomes(plan(edit, [run("former")], moved)) == []


def test_edits_that_cannot_be_told_apart_make_earlier_times_unknown():
    edits = [*(change("Added", name=each) for each in "AB"), *(change("Removed", name=each) for each in "ab")]
    planned = plan(edits, [run("a")], [schedule("A"), schedule("B")])
    assert [each.doubt for each in planned.open_times] == [Doubt.NO_PAST] * 2


def test_former_id_that_another_schedule_has_now_counts_only_until_the_edit():
    changes = [
        change("Added", START + 2, "first", index=6),
        change("Added", START + 1, Args=["edited"]),
        change("Removed", START + 1, "first"),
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
        ({"NotAfter": "2030-06-30"}, {"changes": [edit(NotAfter=None)]}, [Doubt.FORMER_TIMES]),
        ({"NotAfter": "2030-06-30"}, {"changes": [edit(NotAfter=None)], "runs": [run()]}, []),
        ({}, {"changes": [change("Removed", name="gone", NotAfter="2029-12-31")]}, ["Missed"]),
    ],
)
def test_only_times_within_the_former_and_the_present_bounds_were_due(bounds, facts, expected):
    assert outcomes(plan(schedules=[schedule(**bounds)], **facts)) == expected


@pytest.mark.parametrize(
    ("former", "edited"),
    [
        ({}, {"NotAfter": "2030-06-30"}),
        ({}, {"NotAfter": "2030-06-30", "Args": ["edited"]}),
        ({"Expression": "0 6 * * *", "Args": ["a"]}, {"Args": ["a"], "MissedAt": DUE, "TimeZone": "Etc/UTC"}),
    ],
)
def test_declared_schedules_that_are_edited_together_keep_their_own_runs(former, edited):
    other = {"Expression": "0 7 * * *", "Args": ["b"]}
    changes = [
        change("Added", name="A", **edited),
        change("Added", name="B", **edited | other),
        change("Removed", name="a", **former),
        change("Removed", name="b", **other),
    ]
    keys = {key: value for key, value in edited.items() if key in ("NotAfter", "TimeZone")}
    planned = plan(changes, [run("a")], [schedule("A", **keys), schedule("B", Schedule="0 7 * * *", **keys)])
    assert [(each.schedule.id, each.doubt) for each in planned.open_times] == [("B", Doubt.FORMER_TIMES)]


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
