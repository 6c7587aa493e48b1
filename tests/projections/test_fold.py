"""Folding and restoring: every way to the end of the same log gives the same state, byte for byte."""

from __future__ import annotations

import tracemalloc
from collections.abc import Iterable

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from slimjobs.core.decide.decision import Limits
from slimjobs.core.ports import ObservedAttempt, Phase
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import CHAIN_START, decode_record, extend_chain
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import DEFAULT_KEY_LIFETIME_MS, KeyUsed
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.fold import apply, begin_record
from slimjobs.projections.runs.desired import Desired, desired_of
from slimjobs.projections.runs.folds import FIRST_EVENTS_KEPT, LAST_EVENTS_KEPT
from slimjobs.projections.runs.listing import first_page, page_of_runs, tombstone_of
from slimjobs.projections.runs.tables import TOMBSTONES_KEPT
from slimjobs.projections.snapshot import FRAME_BYTES, UnreadableSnapshot, restore, snapshot_frames, state_hash
from slimjobs.projections.state import State
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import FIB, JOBS, LogBuilder, WrittenRecord
from tests.projections.support.random_logs import STEPS, history_of, image
from tests.support.work import lines_of


def fold(state: State, log: Iterable[WrittenRecord]) -> State:
    for written in log:
        apply(state, written.index, written.payload, decode_record(written.payload))
    return state


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(STEPS, st.floats(0, 1))
def test_fold_in_two_steps_equals_full_fold(steps: list[tuple[int, int, int]], where: float) -> None:
    log = history_of(steps).log
    cut = int(where * len(log))
    prefix = fold(State(), log[:cut])
    assert image(fold(prefix, log[cut:])) == image(fold(State(), log))


@pytest.mark.slow
@settings(max_examples=100, deadline=None)
@given(STEPS, st.floats(0, 1))
def test_restored_snapshot_continues_like_the_fold(steps: list[tuple[int, int, int]], where: float) -> None:
    builder = history_of(steps)
    cut = int(where * len(builder.log))
    folded = fold(State(), builder.log[:cut])
    restored = restore(snapshot_frames(folded))
    assert image(restored) == image(folded)
    assert (restored.chain, list(restored.keys.level_1_rows())) == (folded.chain, list(folded.keys.level_1_rows()))
    check_indexes(restored)
    assert image(fold(restored, builder.log[cut:])) == image(builder.state)
    for job in JOBS:
        shown, expected = (
            page_of_runs(state, job, None, 1000, first_page(state), viewer=ADMINISTRATOR)
            for state in (restored, builder.state)
        )
        assert shown == expected


@settings(max_examples=100, deadline=None)
@given(STEPS, st.floats(0, 1))
def test_desired_fold_matches_desired_of_state(steps: list[tuple[int, int, int]], where: float) -> None:
    builder = history_of(steps)
    cut = int(where * len(builder.log))
    desired, resumed = Desired(), desired_of(fold(State(), builder.log[:cut]))
    for position, written in enumerate(builder.log):
        before = dict(desired.runs)
        touched = desired.commit(written.record)
        assert {run for run in before | desired.runs if before.get(run) != desired.runs.get(run)} <= set(touched)
        if position >= cut:
            resumed.commit(written.record)
    assert desired.runs == resumed.runs == desired_of(builder.state).runs


def test_chain_covers_all_payloads_in_order() -> None:
    builder = history_of([(0, 0, 1), (1, 0, 0), (1, 0, 5)])
    chain = CHAIN_START
    for written in builder.log:
        chain = extend_chain(chain, written.payload)
    assert builder.state.chain == chain
    assert extend_chain(chain, b"a") != extend_chain(chain, b"b")


def test_different_states_have_different_hashes() -> None:
    one, other = history_of([(0, 0, 1)]), history_of([(0, 0, 1)])
    assert state_hash(one.state) == state_hash(other.state)
    other.state.dependencies.clear()
    other.depend("db", ready=True)
    assert state_hash(one.state) != state_hash(other.state)


# Frames -------------------------------------------------------------------------------------------------------------


def full_state(queued: int) -> State:
    builder = LogBuilder(Limits(queued_jobs=queued, queued_bytes=1 << 30))
    builder.configure({"fib": FIB})
    for _ in range(queued // 100):
        builder.trigger(*("fib",) * 100, overrides=Overrides(args=("x" * 50,)))
    return builder.state


def test_frames_are_64_kib_except_the_last() -> None:
    frames = list(snapshot_frames(full_state(3000)))
    assert len(frames) > 3
    assert {len(frame) for frame in frames[:-1]} == {FRAME_BYTES} == {65_536}
    assert 0 < len(frames[-1]) <= FRAME_BYTES


# Forty runs with 200 KiB of arguments each once took a node from 66 to 80 MiB during each snapshot.
def test_snapshot_of_large_runs_takes_little_memory() -> None:
    builder = LogBuilder(Limits(queued_jobs=100, queued_bytes=1 << 30))
    builder.configure({"fib": FIB})
    for _ in range(50):
        builder.trigger("fib", overrides=Overrides(args=("x" * 100_000,)))
    tracemalloc.start()
    size = sum(map(len, snapshot_frames(builder.state)))
    _, limit = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert size > 5_000_000
    assert limit < 1_000_000


def test_restore_accepts_any_frame_boundaries() -> None:
    state = full_state(300)
    whole = image(state)
    for size in (1, 7, 1000, len(whole)):
        frames = (whole[start : start + size] for start in range(0, len(whole), size))
        assert image(restore(frames)) == whole


@pytest.mark.parametrize("kept", [1, 4, 5, 40, -1])
def test_truncated_snapshot_is_unreadable(kept: int) -> None:
    with pytest.raises(UnreadableSnapshot):
        restore([image(full_state(100))[:kept]])


def test_garbage_snapshot_is_unreadable() -> None:
    whole = image(full_state(100))
    for broken in (b"\x00\x00\x00\x00", b"\x01\x00\x00\x00\xff", whole[:4] + b"\x63" + whole[5:], b"\xff" * 100):
        with pytest.raises(UnreadableSnapshot):
            restore([broken])


# Bounds -------------------------------------------------------------------------------------------------------------


def test_long_run_history_keeps_head_and_tail() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    run = builder.enqueue("fib")
    for number in range(1, 200):
        builder.observe(run, Phase.RUNNING, ObservedAttempt(number, number))
    history = builder.state.active[run].events
    assert len(history) == FIRST_EVENTS_KEPT + LAST_EVENTS_KEPT
    assert [type(each.event).__name__ for each in history[:3]] == ["RunEnqueued", "RunAdmitted", "RunBound"]
    assert getattr(history[-1].event, "attempt", None) == 199


@pytest.mark.slow
def test_tombstones_are_bounded() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    runs = [builder.enqueue("fib") for _ in range(TOMBSTONES_KEPT + 1)]
    for run in runs:
        builder.delete("fib", run)
    assert len(builder.state.tombstones) == TOMBSTONES_KEPT
    assert tombstone_of(builder.state, runs[0]) is None
    assert tombstone_of(builder.state, runs[1]) is not None


@pytest.mark.slow
def test_expiring_100000_keys_takes_little_work_for_each() -> None:
    state = State()
    for number in range(100_000):
        state.keys.add(KeyUsed(number.to_bytes(16, "big"), bytes(16), b""), 0)
    assert lines_of(lambda: begin_record(state, Index(1), DEFAULT_KEY_LIFETIME_MS)) < 30 * 100_000
    assert not state.keys
