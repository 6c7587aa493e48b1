"""Random histories: every run ends once, no cap is exceeded, and runs are admitted first in, first out.

`LogChecker` checks every record, and the state's indexes are compared with a count from scratch.
"""

from __future__ import annotations

import random
from collections import Counter

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.projections.runs.order import place_of
from slimjobs.projections.state import Run, State, queued_numbers, unpack_queued
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder

SMALL = Limits(queued_jobs=12, queued_bytes=200, idempotency_keys=3, finished_jobs=3)
STEPS = st.lists(st.tuples(st.integers(0, 13), st.integers(0, 20), st.integers(0, 20)), min_size=5, max_size=120)


@settings(max_examples=150, deadline=None)
@given(STEPS)
def test_records_keep_cap_order_and_single_outcome(steps: list[tuple[int, int, int]]) -> None:
    builder = LogBuilder(SMALL)
    builder.configure(CONFIGURATIONS[0])
    for step in steps:
        builder.run_steps([step])
        assert not list(builder.log_checker.idle_slots(builder.observed)), "a startable run is waiting"
        builder.log_checker.assert_matches(builder.state)
        check_indexes(builder.state)


@settings(max_examples=100, deadline=None)
@given(STEPS)
def test_every_accepted_run_ends_once(
    steps: list[tuple[int, int, int]],
) -> None:
    builder = LogBuilder(SMALL)
    builder.configure(CONFIGURATIONS[0])
    builder.run_steps(steps)
    builder.drain()
    log_checker = builder.log_checker
    assert set(log_checker.outcomes) == set(log_checker.enqueued)
    assert not any(log_checker.holders.values())


@settings(max_examples=100, deadline=None)
@given(STEPS)
def test_limits_are_never_exceeded(steps: list[tuple[int, int, int]]) -> None:
    builder = LogBuilder(SMALL)
    builder.configure(CONFIGURATIONS[2])
    for step in steps:
        builder.run_steps([step])
        state = builder.state
        assert len(state.queued) <= SMALL.queued_jobs
        assert state.queued_bytes <= SMALL.queued_bytes
        assert len(state.keys) <= SMALL.idempotency_keys
        assert all(len(queue.finished) <= SMALL.finished_jobs for queue in state.queues.values())


@pytest.mark.parametrize("seed", range(25))
def test_long_history_keeps_invariants(seed: int) -> None:
    builder, rng = LogBuilder(SMALL), random.Random(seed)
    builder.configure(CONFIGURATIONS[0])
    for _ in range(400):
        builder.run_steps([(rng.randrange(14), rng.randrange(21), rng.randrange(21))])
        assert not list(builder.log_checker.idle_slots(builder.observed))
        builder.log_checker.assert_matches(builder.state)
    check_indexes(builder.state)
    builder.drain()
    assert set(builder.log_checker.outcomes) == set(builder.log_checker.enqueued)


def check_indexes(state: State) -> None:
    """The state's indexes and totals must equal what a count over its tables gives."""
    queued = {run: (queued_numbers(packed), unpack_queued(packed)) for run, packed in state.queued.items()}
    left = [run for run_id in (*state.active, *state.finished) if (run := state.active_or_finished(run_id)) is not None]
    versions = Counter([numbers.definition for numbers, _ in queued.values()] + [run.definition for run in left])
    assert versions == Counter({number: version.runs for number, version in state.versions.items()})
    assert set(state.versions) == set(versions) | set(state.current.values())

    stored = [encode(each.overrides) for _, each in queued.values() if each.overrides != Overrides()]
    assert state.queued_bytes == sum(map(len, stored)) + sum(len(each.path.encode()) for _, each in queued.values())
    for queue in state.queues.values():
        assert queue.finished_bytes == sum(len(state.finished[run]) for run in queue.finished)

    jobs: dict[str, set[object]] = {}
    for numbers, each in queued.values():
        jobs.setdefault(each.job, set()).add(
            (state.versions[numbers.definition].name, place_of(numbers.ordinal, each.overrides))
        )
    for run in left:
        jobs.setdefault(run.job, set()).add((run.admission, run.run))
    assert set(state.jobs) == set(jobs)
    for job, index in state.jobs.items():
        waiting = {(name, ordinal) for name, lane in index.queued.items() for ordinal in lane.after(-1)}
        assert waiting | set(index.admitted.items()) == jobs[job]
        assert list(index.admitted) == sorted(index.admitted)

    for name, queue in state.queues.items():
        lanes = [(names, place, False) for names, lane in queue.lanes.items() for place in lane.after(-1)]
        lanes += [(names, place, True) for names, lane in queue.delayed_lanes.items() for place in lane.after(-1)]
        assert sorted(place for _, place in queue.delays) == sorted(place for _, place, delayed in lanes if delayed)
        assert (name in state.delaying) == bool(queue.delays)
        assert sorted(lanes) == sorted(
            (
                state.depends_on(numbers.definition, each.overrides),
                place_of(numbers.ordinal, each.overrides),
                each.is_delayed,
            )
            for numbers, each in queued.values()
            if state.versions[numbers.definition].name == name
        )
        assert queue.order.length == len(lanes)
        assert queue.finished.keys() == {run.run for run in left if run.ended_at >= 0 and _queue(state, run) == name}
    due = {run for _, run in state.expiries}
    assert state.finished.keys() <= due
    assert len(due) <= 2 * len(state.finished) + 64


def _queue(state: State, run: Run) -> str:
    return state.versions[run.definition].name
