"""Paged lists: queued runs in queue order, then all others, the last admitted first. No run is shown twice."""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.orchestrators.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleId
from slimjobs.projections.runs.listing import (
    BadCursor,
    ListCursor,
    detail_of_run,
    first_page,
    page_of_runs,
    parse_cursor,
    status_of_definitions,
)
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.views import RunRow, RunStatus
from tests.core.decide.support.log_builder import CONFIGURATIONS, FIB, JOBS, LogBuilder


@pytest.fixture
def chronicle() -> LogBuilder:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    return chronicle


def rows(state: State, job: str, status: RunStatus | None = None) -> tuple[RunRow, ...]:
    return page_of_runs(state, job, status, 1000, first_page(state)).rows


def ids(shown: tuple[RunRow, ...]) -> list[str]:
    return [row.id for row in shown]


def test_a_list_has_the_queued_in_queue_order_and_then_those_admitted_last_first(chronicle: LogBuilder) -> None:
    chronicle.trigger(*("fib",) * 5)
    runs = [run_id_text(run) for _, run in chronicle.runs]
    chronicle.observe(chronicle.runs[0][1], Phase.SUCCEEDED)
    shown = rows(chronicle.state, "fib")
    assert ids(shown) == [runs[3], runs[4], runs[2], runs[1], runs[0]]
    assert [row.position_in_queue for row in shown] == [1, 2, -1, -1, -1]
    assert [str(row.status) for row in shown] == ["Queued", "Queued", "Pending", "Pending", "Succeeded"]


def test_a_name_nobody_used_has_an_empty_list(chronicle: LogBuilder) -> None:
    assert page_of_runs(chronicle.state, "unheard-of", None, 1000, first_page(chronicle.state)).rows == ()


def test_names_that_share_defaults_queue_are_listed_apart_with_their_places_in_it(chronicle: LogBuilder) -> None:
    chronicle.trigger("one", "two", "one", "two")
    assert [(row.status, row.position_in_queue) for row in rows(chronicle.state, "two")] == [
        (RunStatus.QUEUED, 1),
        (RunStatus.QUEUED, 3),
    ]
    assert [row.position_in_queue for row in rows(chronicle.state, "one")] == [2, -1]


@pytest.mark.parametrize("status", RunStatus)
def test_a_list_can_be_of_one_status(chronicle: LogBuilder, status: RunStatus) -> None:
    chronicle.trigger(*("fib",) * 4)
    first, second = (run for _, run in chronicle.runs[:2])
    chronicle.observe(first, Phase.FAILED)
    chronicle.observe(second, Phase.RUNNING, ObservedAttempt(1, 1))
    everything = rows(chronicle.state, "fib")
    assert rows(chronicle.state, "fib", status) == tuple(row for row in everything if row.status is status)


@settings(max_examples=100, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 13), st.integers(0, 20), st.integers(0, 20)), max_size=80), st.integers(1, 5))
def test_pages_put_together_are_the_list(steps: list[tuple[int, int, int]], limit: int) -> None:
    chronicle = LogBuilder()
    chronicle.configure(CONFIGURATIONS[0])
    chronicle.run_steps(steps)
    for job in JOBS:
        for status in (None, RunStatus.QUEUED, RunStatus.PENDING):
            shown: list[RunRow] = []
            cursor: ListCursor | None = first_page(chronicle.state)
            while cursor is not None:
                page = page_of_runs(chronicle.state, job, status, limit, cursor)
                shown += page.rows
                cursor = None if page.next_cursor is None else parse_cursor(page.next_cursor)
            assert tuple(shown) == rows(chronicle.state, job, status)


@pytest.mark.parametrize("seed", range(100))
def test_while_things_change_nobody_is_shown_twice_and_who_stays_is_shown(seed: int) -> None:
    chronicle, chance = LogBuilder(), random.Random(seed)
    chronicle.configure(CONFIGURATIONS[0])
    chronicle.run_steps((0, chance.randrange(2), chance.randrange(20)) for _ in range(30))
    there = set(ids(rows(chronicle.state, "fib")))
    shown: list[str] = []
    page = page_of_runs(chronicle.state, "fib", None, 3, first_page(chronicle.state))
    while True:
        shown += ids(page.rows)
        if page.next_cursor is None:
            break
        chronicle.run_steps((chance.randrange(14), chance.randrange(21), chance.randrange(21)) for _ in range(4))
        if seed % 2:
            chronicle.state = restore(snapshot_frames(chronicle.state))
        page = page_of_runs(chronicle.state, "fib", None, 3, parse_cursor(page.next_cursor))
    assert len(shown) == len(set(shown))
    assert there & set(ids(rows(chronicle.state, "fib"))) <= set(shown)


@pytest.mark.parametrize(
    "text", ["", "-", "q-1-2", "1-2-3-4", "-1-0-0-0-fib", "1-2-x-0-fib", "1" * 19 + "-0-0-0-", "٣-0-0-0-"]
)
def test_a_cursor_that_no_page_gave_is_refused(text: str) -> None:
    with pytest.raises(BadCursor):
        parse_cursor(text)


def test_the_detail_of_a_queued_run_has_its_effective_definition_and_why_it_waits(chronicle: LogBuilder) -> None:
    chronicle.trigger("fib", "fib")
    run = chronicle.enqueue("fib", Overrides(args=("42",)))
    detail = detail_of_run(chronicle.state, run, ())
    assert detail is not None
    assert (detail.job, detail.uid, detail.definition.args) == ("fib", "", ("42",))
    assert [event.type for event in detail.events] == ["RunEnqueued"]
    assert [str(why.kind) for why in detail.why] == ["Cap"]


def test_the_detail_of_an_ended_run_tells_its_life(chronicle: LogBuilder) -> None:
    run = chronicle.enqueue("fib")
    chronicle.observe(run, Phase.RUNNING, ObservedAttempt(1, 10, 20, 3, "Error"), ObservedAttempt(2, 30))
    chronicle.observe(run, Phase.FAILED, ObservedAttempt(2, 30, 40, None))
    detail = detail_of_run(chronicle.state, run, ())
    assert detail is not None
    assert [(event.type, event.detail) for event in detail.events] == [
        ("RunEnqueued", ""),
        ("RunAdmitted", ""),
        ("RunBound", f"uid-{run.hex()}"),
        ("AttemptStarted", "attempt 1"),
        ("AttemptEnded", "attempt 1, exit code 3, Error"),
        ("AttemptStarted", "attempt 2"),
        ("AttemptEnded", "attempt 2"),
        ("RunFailed", "Failed"),
    ]
    assert detail.row.finish_timestamp == chronicle.now
    assert detail.row.attempts == 2


# The status -----------------------------------------------------------------------------------------------------------


def everybody(_: str) -> bool:
    return True


def test_a_definitions_status_counts_everything_and_shows_the_first_hundred(chronicle: LogBuilder) -> None:
    chronicle.trigger(*("fib",) * 300)
    [_, status] = status_of_definitions(chronicle.state, everybody)
    assert (status.name, status.queued, status.occupied) == ("fib", 298, 2)
    assert (len(status.queue), len(status.active)) == (100, 2)
    assert [row.position_in_queue for row in status.queue] == list(range(1, 101))


def test_who_may_not_see_a_name_does_not_find_it_in_the_queue_that_it_shares(chronicle: LogBuilder) -> None:
    chronicle.trigger("open", "hidden", "open", "hidden")
    chronicle.append((ScheduleAdded(ScheduleId(bytes(10)), "hidden", Source.API, Plan("@hourly", "UTC"), 0),))
    [default, _] = status_of_definitions(chronicle.state, lambda name: name != "hidden")
    assert (default.queued, default.occupied, default.schedules) == (3, 1, ())
    assert [row.name.partition("-")[0] for row in (*default.active, *default.queue)] == ["open", "open"]


def test_a_definitions_status_shows_how_the_run_ended_that_did_so_last(chronicle: LogBuilder) -> None:
    first, second = chronicle.enqueue("fib"), chronicle.enqueue("fib")

    def last_ended() -> RunRow | None:
        [_, fib] = status_of_definitions(chronicle.state, everybody)
        return fib.last_ended

    assert last_ended() is None
    chronicle.observe(second, Phase.SUCCEEDED)
    chronicle.observe(first, Phase.FAILED)
    assert last_ended() == rows(chronicle.state, "fib", RunStatus.FAILED)[0]
    chronicle.delete("fib", first)
    assert last_ended() == rows(chronicle.state, "fib", RunStatus.SUCCEEDED)[0]


def test_a_removed_definition_is_shown_until_nothing_waits_or_runs_of_it(chronicle: LogBuilder) -> None:
    runs = [chronicle.enqueue("fib") for _ in range(3)]
    chronicle.configure({})
    [_, fib] = status_of_definitions(chronicle.state, everybody)
    assert (fib.name, fib.is_removed, fib.queued, fib.occupied) == ("fib", True, 1, 2)
    for run in runs:
        if run in chronicle.state.active:
            chronicle.observe(run, Phase.RUNNING, ObservedAttempt(1, 10))
        chronicle.delete("fib", run)
    assert chronicle.state.queues["fib"].holders, "what is deleted holds its slot until its object is gone"
    assert [each.name for each in status_of_definitions(chronicle.state, everybody)] == ["default"]


def test_a_schedule_stands_under_the_definition_whose_queue_its_runs_join(chronicle: LogBuilder) -> None:
    for number, job in enumerate(("fib", "undefined")):
        schedule = ScheduleId(number.to_bytes(10, "big"))
        chronicle.append((ScheduleAdded(schedule, job, Source.API, Plan("@hourly", "UTC"), 0),))
    shown = {
        each.name: [row.job for row in each.schedules] for each in status_of_definitions(chronicle.state, everybody)
    }
    assert shown == {"default": ["undefined"], "fib": ["fib"]}


@given(st.lists(st.tuples(st.integers(0, 20), st.integers(0, 20), st.integers(0, 20)), max_size=60))
def test_every_run_that_waits_or_is_under_way_is_counted_once(steps: list[tuple[int, int, int]]) -> None:
    chronicle = LogBuilder()
    chronicle.run_steps(steps)
    shown = status_of_definitions(chronicle.state, everybody)
    assert sum(each.queued for each in shown) == len(chronicle.state.queued)
    assert sum(len(each.active) for each in shown) == len(chronicle.state.active)
