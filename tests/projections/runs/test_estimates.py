"""Estimated starts, compared with the starts that follow when every run takes the mean duration."""

import msgspec
import pytest

from slimjobs.core.decide.runs.restrictions import end_due_restrictions
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.projections.runs.estimates import estimated_start
from slimjobs.projections.runs.listing import detail_of_run, first_page, page_of_runs
from tests.core.decide.support.log_builder import FIB, LogBuilder


def history_of(*durations, slots=2):
    builder = LogBuilder()
    builder.append((LevelRaised(2),))
    builder.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=slots)})
    for seconds in durations:
        take(builder, seconds)
    return builder


def take(builder, seconds):
    run = builder.enqueue("fib")
    builder.wait(seconds)
    builder.observe(run, Phase.SUCCEEDED)


def estimate(builder, run):
    """In seconds from now."""
    start = estimated_start(builder.state, run, builder.now)
    return None if start is None else (start - builder.now) / 1000


def real_starts(builder, seconds):
    """Let every run take this long. Returns when each was admitted."""
    starts = {}
    while builder.state.queued:
        builder.wait(1)
        builder.append(end_due_restrictions(builder.state, builder.now))
        for run in list(builder.state.active.values()):
            if builder.now - run.admitted_at >= 1000 * seconds:
                builder.observe(run.run, Phase.SUCCEEDED)
        starts |= {run.run: run.admitted_at for run in builder.state.active.values()}
    return starts


@pytest.mark.parametrize(
    ("paused_for", "limit", "limited_for"),
    [(None, None, None), (25, None, None), (None, 1, None), (None, 2, 23), (4, 1, 31), (40, 1, 12)],
)
def test_estimates_come_true(paused_for, limit, limited_for):
    builder = history_of(8, 10, 12, slots=3)
    for _ in range(3):
        builder.enqueue("fib")
        builder.wait(2)
    if paused_for:
        builder.append((QueuePaused("fib", builder.now + 1000 * paused_for),))
    if limit:
        builder.append((QueueLimitChanged("fib", limit, limited_for and builder.now + 1000 * limited_for),))
    runs = [builder.enqueue("fib", Overrides(priority=at % 3)) for at in range(12)]
    estimates = {run: estimated_start(builder.state, run, builder.now) for run in runs}
    assert estimates.items() <= real_starts(builder, 10).items()


def test_estimates_of_delayed_runs_come_true():
    builder = history_of(10, 10, 10)
    runs = [builder.enqueue("fib", Overrides(not_before=builder.now + 100_000)) for _ in range(5)]
    runs += [builder.enqueue("fib", Overrides(not_before=builder.now + 200_000))]
    assert [estimate(builder, run) for run in runs] == [100, 100, 110, 110, 120, 200]
    estimates = {run: estimated_start(builder.state, run, builder.now) for run in runs}
    assert estimates == real_starts(builder, 10)


def test_only_runs_that_can_start_earlier_count():
    builder = history_of(10, 10, 10, slots=1)
    builder.enqueue("fib")
    blocked = builder.enqueue("fib", Overrides(depends_on=("db",)))
    builder.enqueue("fib", Overrides(not_before=builder.now + 500_000))
    builder.enqueue("fib", Overrides(not_before=builder.now + 5000))
    assert (estimate(builder, blocked), estimate(builder, builder.enqueue("fib"))) == (None, 20)


def test_overdue_run_may_end_any_moment():
    builder = history_of(10, 10, 10, slots=1)
    _, first, second = (builder.enqueue("fib") for _ in range(3))
    builder.now += 3_600_000
    assert (estimate(builder, first), estimate(builder, second)) == (0, 10)


def test_recent_durations_win_over_older_ones():
    builder = history_of(1000, 1000, 1000, slots=1)
    builder.wait(100)
    running, waiting = builder.enqueue("fib"), builder.enqueue("fib")
    assert (builder.state.finished, estimate(builder, waiting)) == ({}, 1000)
    builder.delete("fib", waiting)
    builder.delete("fib", running)
    for _ in range(3):
        take(builder, 5)
    builder.enqueue("fib")
    assert estimate(builder, builder.enqueue("fib")) == 5


def test_no_estimate_with_little_history_or_endless_pause():
    builder = history_of(10, 10, slots=1)
    running, _, last = (builder.enqueue("fib") for _ in range(3))
    assert b"Estimated" not in msgspec.json.encode(detail_of_run(builder.state, last, (), builder.now).row)
    builder.wait(10)
    builder.observe(running, Phase.SUCCEEDED)
    rows = page_of_runs(
        builder.state, "fib", None, 2, first_page(builder.state), builder.now, viewer=ADMINISTRATOR
    ).rows
    assert [row.estimated_start_timestamp for row in rows] == [builder.now + 10_000, msgspec.UNSET]
    builder.append((QueuePaused("fib"),))
    assert estimate(builder, last) is None
