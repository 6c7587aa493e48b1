"""Paged lists: queued runs in queue order, then all others, the last admitted first. No run is shown twice."""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides, Source
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import Plan, ScheduleAdded, ScheduleId
from slimjobs.projections.runs import listing
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.views import RunRow, RunStatus
from tests.core.decide.support.log_builder import CONFIGURATIONS, FIB, JOBS, LogBuilder


@pytest.fixture
def builder() -> LogBuilder:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    return builder


def rows(state: State, job: str, status: RunStatus | None = None) -> tuple[RunRow, ...]:
    return listing.page_of_runs(state, job, status, 1000, listing.first_page(state), viewer=ADMINISTRATOR).rows


def ids(shown: tuple[RunRow, ...]) -> list[str]:
    return [row.id for row in shown]


def test_list_has_queued_then_latest_admitted(builder: LogBuilder) -> None:
    builder.trigger(*("fib",) * 5)
    runs = [run_id_text(run) for _, run in builder.runs]
    builder.observe(builder.runs[0][1], Phase.SUCCEEDED)
    shown = rows(builder.state, "fib")
    assert ids(shown) == [runs[3], runs[4], runs[2], runs[1], runs[0]]
    assert [row.position_in_queue for row in shown] == [1, 2, -1, -1, -1]
    assert [str(row.status) for row in shown] == ["Queued", "Queued", "Pending", "Pending", "Succeeded"]


def test_unused_name_has_empty_list(builder: LogBuilder) -> None:
    assert (
        listing.page_of_runs(
            builder.state, "unheard-of", None, 1000, listing.first_page(builder.state), viewer=ADMINISTRATOR
        ).rows
        == ()
    )


def test_names_in_default_queue_are_listed_apart(builder: LogBuilder) -> None:
    builder.trigger("one", "two", "one", "two")
    assert [(row.status, row.position_in_queue) for row in rows(builder.state, "two")] == [
        (RunStatus.QUEUED, 1),
        (RunStatus.QUEUED, 3),
    ]
    assert [row.position_in_queue for row in rows(builder.state, "one")] == [2, -1]


@pytest.mark.parametrize("status", RunStatus)
def test_list_filters_by_status(builder: LogBuilder, status: RunStatus) -> None:
    builder.trigger(*("fib",) * 4)
    first, second = (run for _, run in builder.runs[:2])
    builder.observe(first, Phase.FAILED)
    builder.observe(second, Phase.RUNNING, ObservedAttempt(1, 1))
    everything = rows(builder.state, "fib")
    assert rows(builder.state, "fib", status) == tuple(row for row in everything if row.status is status)


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(st.lists(st.tuples(st.integers(0, 13), st.integers(0, 20), st.integers(0, 20)), max_size=80), st.integers(1, 5))
def test_pages_concatenate_to_full_list(steps: list[tuple[int, int, int]], limit: int) -> None:
    builder = LogBuilder()
    builder.configure(CONFIGURATIONS[0])
    builder.run_steps(steps)
    for job in JOBS:
        for status in (None, RunStatus.QUEUED, RunStatus.PENDING):
            shown: list[RunRow] = []
            cursor: listing.ListCursor | None = listing.first_page(builder.state)
            while cursor is not None:
                page = listing.page_of_runs(builder.state, job, status, limit, cursor, viewer=ADMINISTRATOR)
                shown += page.rows
                cursor = None if page.next_cursor is None else listing.parse_cursor(page.next_cursor)
            assert tuple(shown) == rows(builder.state, job, status)


@pytest.mark.slow_after(15)
@pytest.mark.parametrize("seed", range(100))
def test_paging_under_change_shows_each_run_once(seed: int) -> None:
    builder, rng = LogBuilder(), random.Random(seed)
    builder.configure(CONFIGURATIONS[0])
    builder.run_steps((0, rng.randrange(2), rng.randrange(20)) for _ in range(30))
    there = set(ids(rows(builder.state, "fib")))
    shown: list[str] = []
    page = listing.page_of_runs(builder.state, "fib", None, 3, listing.first_page(builder.state), viewer=ADMINISTRATOR)
    while True:
        shown += ids(page.rows)
        if page.next_cursor is None:
            break
        builder.run_steps((rng.randrange(14), rng.randrange(21), rng.randrange(21)) for _ in range(4))
        if seed % 2:
            builder.state = restore(snapshot_frames(builder.state))
        page = listing.page_of_runs(
            builder.state, "fib", None, 3, listing.parse_cursor(page.next_cursor), viewer=ADMINISTRATOR
        )
    assert len(shown) == len(set(shown))
    assert there & set(ids(rows(builder.state, "fib"))) <= set(shown)


@pytest.mark.parametrize(
    "text", ["", "-", "q-1-2", "1-2-3-4", "-1-0-0-0-fib", "1-2-x-0-fib", "1" * 19 + "-0-0-0-", "٣-0-0-0-"]
)
def test_invalid_cursor_is_refused(text: str) -> None:
    with pytest.raises(listing.BadCursor):
        listing.parse_cursor(text)


def test_queued_detail_has_definition_and_reasons(builder: LogBuilder) -> None:
    builder.trigger("fib", "fib")
    run = builder.enqueue("fib", Overrides(args=("42",)))
    detail = listing.detail_of_run(builder.state, run, ())
    assert detail is not None
    assert (detail.job, detail.uid, detail.definition.args) == ("fib", "", ("42",))
    assert [event.type for event in detail.events] == ["RunEnqueued"]
    assert [str(why.kind) for why in detail.why] == ["Cap"]


def test_ended_detail_has_history(builder: LogBuilder) -> None:
    run = builder.enqueue("fib")
    builder.observe(run, Phase.RUNNING, ObservedAttempt(1, 10, 20, 3, "Error"), ObservedAttempt(2, 30))
    builder.observe(run, Phase.FAILED, ObservedAttempt(2, 30, 40, None))
    detail = listing.detail_of_run(builder.state, run, ())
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
    assert detail.row.finish_timestamp == builder.now
    assert detail.row.attempts == 2


# The status -----------------------------------------------------------------------------------------------------------


def all_visible(_: str) -> bool:
    return True


def test_status_counts_all_and_lists_100(builder: LogBuilder) -> None:
    builder.trigger(*("fib",) * 300)
    [_, status] = listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR)
    assert (status.name, status.queued, status.occupied) == ("fib", 298, 2)
    assert (len(status.queue), len(status.active)) == (100, 2)
    assert [row.position_in_queue for row in status.queue] == list(range(1, 101))


def test_status_hides_invisible_names_in_shared_queue(builder: LogBuilder) -> None:
    builder.trigger("open", "hidden", "open", "hidden")
    builder.append((ScheduleAdded(ScheduleId(bytes(10)), "hidden", Source.API, Plan("@hourly", "UTC"), 0),))
    [default, _] = listing.status_of_definitions(builder.state, lambda name: name != "hidden", viewer=ADMINISTRATOR)
    assert (default.queued, default.occupied, default.schedules) == (3, 1, ())
    assert [row.name.partition("-")[0] for row in (*default.active, *default.queue)] == ["open", "open"]


def test_status_shows_last_ended_run(builder: LogBuilder) -> None:
    first, second = builder.enqueue("fib"), builder.enqueue("fib")

    def last_ended() -> RunRow | None:
        [_, fib] = listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR)
        return fib.last_ended

    assert last_ended() is None
    builder.observe(second, Phase.SUCCEEDED)
    builder.observe(first, Phase.FAILED)
    assert last_ended() == rows(builder.state, "fib", RunStatus.FAILED)[0]
    builder.delete("fib", first)
    assert last_ended() == rows(builder.state, "fib", RunStatus.SUCCEEDED)[0]


def test_status_shows_removed_definition_until_drained(builder: LogBuilder) -> None:
    runs = [builder.enqueue("fib") for _ in range(3)]
    builder.configure({})
    [_, fib] = listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR)
    assert (fib.name, fib.is_removed, fib.queued, fib.occupied) == ("fib", True, 1, 2)
    for run in runs:
        if run in builder.state.active:
            builder.observe(run, Phase.RUNNING, ObservedAttempt(1, 10))
        builder.delete("fib", run)
    assert builder.state.queues["fib"].holders, "what is deleted holds its slot until its object is gone"
    assert [each.name for each in listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR)] == [
        "default"
    ]


def test_status_lists_schedule_under_its_queue(builder: LogBuilder) -> None:
    for number, job in enumerate(("fib", "undefined")):
        schedule = ScheduleId(number.to_bytes(10, "big"))
        builder.append((ScheduleAdded(schedule, job, Source.API, Plan("@hourly", "UTC"), 0),))
    shown = {
        each.name: [row.job for row in each.schedules]
        for each in listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR)
    }
    assert shown == {"default": ["undefined"], "fib": ["fib"]}


@given(st.lists(st.tuples(st.integers(0, 20), st.integers(0, 20), st.integers(0, 20)), max_size=60))
def test_status_counts_each_run_once(steps: list[tuple[int, int, int]]) -> None:
    builder = LogBuilder()
    builder.run_steps(steps)
    shown = list(listing.status_of_definitions(builder.state, all_visible, viewer=ADMINISTRATOR))
    assert sum(each.queued for each in shown) == len(builder.state.queued)
    assert sum(len(each.active) for each in shown) == len(builder.state.active)
