"""Logs that Hypothesis generates, and operations on the states that they fold to."""

from __future__ import annotations

from collections.abc import Iterable

from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.projections.fold import apply
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import State
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder

SMALL = Limits(queued_jobs=12, queued_bytes=200, idempotency_keys=3, finished_jobs=3)
STEPS = st.lists(st.tuples(st.integers(0, 13), st.integers(0, 20), st.integers(0, 20)), min_size=5, max_size=100)


def history_of(steps: Iterable[tuple[int, int, int]]) -> LogBuilder:
    builder = LogBuilder(SMALL)
    builder.configure(CONFIGURATIONS[0])
    builder.run_steps(steps)
    return builder


def image(state: State) -> bytes:
    return b"".join(snapshot_frames(state))


def reset(state, at):
    record = Record(at, "test", (ClockReset(state.at, at),))
    apply(state, state.index + 1, encode_record(record), record)
