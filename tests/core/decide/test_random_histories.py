"""Random histories: every run ends once, no cap is exceeded, and runs are admitted first in, first out.

`LogChecker` checks every record, and the state's indexes are compared with a count from scratch.
"""

from __future__ import annotations

import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder

SMALL = Limits(queued_jobs=12, queued_bytes=200, idempotency_keys=3, finished_jobs=3)
STEPS = st.lists(st.tuples(st.integers(0, 13), st.integers(0, 20), st.integers(0, 20)), min_size=5, max_size=120)


@pytest.mark.slow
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


@pytest.mark.slow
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


@pytest.mark.slow_after(4)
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
