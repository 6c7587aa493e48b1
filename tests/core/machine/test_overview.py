"""The overview's reads of a large state: their results, the length of their steps, and changes between the steps."""

import sys
import tracemalloc

import pytest
from msgspec.structs import replace

from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.overview import times
from slimjobs.core.machine.overview.page import page_of_jobs
from slimjobs.core.machine.overview.views import JobOrder, PageRequest
from slimjobs.eventlog.events.definitions import Source, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR, EXTERNAL
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, schedule_id_text
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.history.marks import Axis, Mark, MarkKind
from slimjobs.projections.schedules import ledger
from slimjobs.projections.schedules.listing import no_obstacle
from slimjobs.projections.schedules.tables import added_schedule
from slimjobs.projections.work.unmet import Cause, Unmet
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.support.work import lines_of

MINUTE_MS = 60_000
NOW = 20_000 * DAY_MS + 1
TODAY = Axis(NOW - DAY_MS, NOW + 6 * HOUR_MS, NOW)
MONTH = Axis(NOW - 30 * DAY_MS, NOW + 7 * DAY_MS, NOW)
MAX_LINES_PER_STEP = 40_000
"""A few milliseconds."""


def steps(state, axis=TODAY, viewer=ADMINISTRATOR, order=JobOrder.NEXT):
    fields = {"text": "", "offset": 0, "limit": 20, "last_ends": {}, "failure_rates": {}}
    return page_of_jobs(state, PageRequest(viewer=viewer, order=order, axis=axis, **fields), no_obstacle)


def finish(reading):
    try:
        while True:
            next(reading)
    except StopIteration as end:
        return end.value


def lane(state, axis=TODAY):
    return finish(steps(state, axis)).rows[0].marks


def with_schedules(expressions, next_due=None):
    """A state in which the job `fib` has these schedules."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    timetables = TimetableCache()
    for number, expression in enumerate(expressions):
        plan = Plan(expression, "UTC")
        due = timetables(plan).next_after(NOW) if next_due is None else next_due(number)
        added = ScheduleAdded(number.to_bytes(10), "fib", Source.API, plan, due)
        builder.state.schedules.enter(added_schedule(added, 0))
    return builder.state


def with_different_schedules(count):
    """Each is due daily, at some minute from 01:00 to 04:59."""
    minutes = [60 + number % 240 for number in range(count)]
    expressions = [
        f"{minute % 60} {minute // 60},{23 - number // 240 % 6} 1-31 * 0-{number // 1440}"
        for number, minute in enumerate(minutes)
    ]
    return with_schedules(expressions, lambda number: NOW - 1 + minutes[number] * MINUTE_MS)


def test_equal_schedules_count_each_of_their_times():
    state = with_schedules(["0 */2 * * *"] * 1000)
    midnight = NOW - 1
    assert lane(state) == [
        Mark(MarkKind.COMING, midnight + hour * HOUR_MS, midnight + hour * HOUR_MS, 1000) for hour in (2, 4, 6)
    ]


def test_each_of_many_different_schedules_has_at_least_its_next_time():
    assert lane(with_different_schedules(1000)) == [
        Mark(MarkKind.COMING, NOW - 1 + HOUR_MS, NOW - 1 + 299 * MINUTE_MS, 1000)
    ]


def test_time_that_an_edit_has_passed_over_is_marked_as_skipped():
    state = with_schedules(["0 12 * * *"])
    [schedule] = state.schedules.of("fib")
    at = NOW - 1 - 12 * HOUR_MS
    schedule.ledger = ledger.with_passed_over(schedule.ledger, at)
    assert lane(state) == [Mark(MarkKind.SKIPPED, at, at, 1, schedule_id_text(schedule.schedule))]


def test_schedule_in_a_zone_that_the_node_lacks_has_no_coming_times():
    state = with_schedules(["0 * * * *"])
    [schedule] = state.schedules.of("fib")
    schedule.plan = replace(schedule.plan, time_zone="Mars/Olympus")
    assert lane(state) == []


def test_times_of_each_minute_are_counted_without_a_search(monkeypatch):
    state = with_schedules(["* * * * *"])
    monkeypatch.setitem(sys.modules, "croniter", None)  # a follower need not load it
    assert lane(state, MONTH) == [Mark(MarkKind.COMING, NOW - 1 + MINUTE_MS, NOW - 1 + 7 * DAY_MS, 7 * 1440)]
    assert lines_of(lambda: lane(state, MONTH)) < 3000


def with_many_jobs():
    builder = LogBuilder()
    builder.configure({f"job-{number}": FIB for number in range(1000)})
    return builder.state


def with_many_missing_times():
    state = with_schedules(["0 * * * *"] * 10_000)
    for schedule in state.schedules.by_id:
        state.owed.put_unmet(schedule, Unmet(NOW - 1 - HOUR_MS, Cause.NO_LEADER))
    return state


@pytest.mark.slow
@pytest.mark.parametrize("order", [JobOrder.FAILING, JobOrder.NEXT])
@pytest.mark.parametrize(
    "make_state", [with_many_jobs, with_many_missing_times, lambda: with_different_schedules(10_000)]
)
def test_large_state_is_read_in_short_steps_and_little_memory(make_state, order):
    state = make_state()
    reading = steps(state, MONTH, order=order)
    lengths = []
    while length := lines_of(lambda: next(reading, None)):
        lengths.append(length)
    assert max(lengths) < MAX_LINES_PER_STEP
    tracemalloc.start()
    try:
        finish(steps(state, MONTH, order=order))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 256 * 1024


@pytest.mark.parametrize("steps_before", range(1, 8))
def test_jobs_schedules_and_runs_may_go_between_steps(monkeypatch, steps_before):
    monkeypatch.setattr(times, "SCHEDULES_PER_STEP", 1)
    builder = LogBuilder()
    builder.configure({"fib": FIB, "gone": FIB})
    for number in range(3):
        added = ScheduleAdded(number.to_bytes(10), "fib", Source.API, Plan("0 * * * *", "UTC"), NOW + HOUR_MS)
        builder.state.schedules.enter(added_schedule(added, 0))
    runs = [builder.enqueue("gone") for _ in range(4)]
    reading = steps(builder.state, viewer=EXTERNAL)
    for _ in range(steps_before):
        next(reading)
    for schedule in list(builder.state.schedules.by_id):
        builder.state.schedules.leave(schedule)
    for run in reversed(runs):
        builder.delete("gone", run)
    builder.configure({"fib": replace(FIB, visibility=Visibility.PRIVATE)})
    page = finish(reading)
    assert "fib" not in [row.version.name for row in page.rows]
    assert page.oldest_active == []
    assert page.oldest_queued == []
