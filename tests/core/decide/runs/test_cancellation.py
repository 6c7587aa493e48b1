"""Cancelling runs in every state, alone and in batches. `LogChecker` checks each record."""

import random

import pytest

from slimjobs.core.decide.commands import Deleted, EndRuns, RunsEnded
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import WrongState
from slimjobs.core.decide.recovery import recover
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import CANCELLED, RECOVERED, RunAdmitted, RunFailed
from slimjobs.projections.runs.desired import Desired, desired_of
from slimjobs.projections.runs.states import RunState
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from tests.core.decide.support.index_checker import check_indexes
from tests.core.decide.support.log_builder import CONFIGURATIONS, FIB, LogBuilder


def with_runs(count, limits=Limits()):  # noqa: B008 - frozen
    """A log with runs of a job that has two slots."""
    builder = LogBuilder(limits)
    builder.append((LevelRaised(2),))
    builder.configure({"fib": FIB})
    return builder, [builder.enqueue("fib") for _ in range(count)]


def test_unbound_run_ends_at_once_and_frees_its_slot():
    builder, (first, _, queued) = with_runs(3)
    assert builder.cancel(first) == Decision(Deleted(True), (RunFailed(first, CANCELLED), RunAdmitted(queued)))


@pytest.mark.parametrize(("phase", "gone"), [(Phase.SUCCEEDED, False), (Phase.FAILED, False), (Phase.RUNNING, True)])
def test_bound_run_holds_slot_and_ends_as_cancelled(phase, gone):
    builder, (first, _, queued) = with_runs(3)
    builder.observe(first, Phase.RUNNING)
    assert builder.cancel(first).result == Deleted(promised=False)
    assert builder.cancel(first) == Decision(Deleted(promised=False))
    builder.observe(first, Phase.RUNNING)
    assert builder.state.run_state(queued) is RunState.QUEUED
    builder.observe(first, phase, gone=gone)
    assert builder.log[-1].record.events == (RunFailed(first, CANCELLED), RunAdmitted(queued))


def test_stopped_run_has_no_image_deadline():
    builder, (run,) = with_runs(1)
    builder.observe(run, Phase.WAITING_FOR_IMAGE)
    builder.cancel(run)
    builder.observe(run, Phase.WAITING_FOR_IMAGE)
    assert not builder.state.without_image


def test_recovery_keeps_a_cancellation():
    builder, (cancelled, other) = with_runs(2)
    builder.observe(cancelled, Phase.RUNNING)
    builder.cancel(cancelled)
    failed = [each for each in recover(builder.state, "c2", "a", 1) if isinstance(each, RunFailed)]
    assert [(each.run, each.reason) for each in failed] == [(cancelled, CANCELLED), (other, RECOVERED)]


def test_only_repeated_cancellation_of_cancelled_run_succeeds():
    builder, (cancelled, succeeded) = with_runs(2)
    builder.cancel(cancelled)
    builder.observe(succeeded, Phase.SUCCEEDED)
    assert builder.cancel(cancelled, repeated=True) == Decision(Deleted(promised=True))
    assert isinstance(builder.cancel(cancelled), WrongState)
    assert builder.cancel(succeeded, repeated=True).status == "Succeeded"


@pytest.mark.parametrize("delete", [False, True])
def test_batch_admits_none_of_its_own_runs(delete):
    builder, runs = with_runs(6)
    assert builder.end_runs(EndRuns((*runs[:1], runs[4]), delete, True)).result == RunsEnded(1, (runs[0],))
    assert builder.end_runs(EndRuns(tuple(runs[:4]), delete, False)).result == RunsEnded(4)
    assert list(builder.state.active) == [runs[5]]
    assert builder.end_runs(EndRuns(tuple(runs[:4]), delete, False)) == Decision(RunsEnded(0))
    assert builder.end_runs(EndRuns(tuple(runs[:4]), delete, False, repeated=True)) == Decision(RunsEnded(4))


def test_batch_keeps_list_of_ended_runs_within_limit():
    builder, runs = with_runs(10, Limits(finished_jobs=3))
    builder.end_runs(EndRuns(tuple(runs), False, True))
    assert list(builder.state.finished) == runs[-3:]


def test_batch_keeps_ended_runs_near_their_byte_limit():
    (builder, _), rng = with_runs(2, Limits(finished_bytes=1 << 20)), random.Random(0)
    runs = tuple(builder.enqueue("fib", Overrides(args=(rng.randbytes(50_000).hex(),))) for _ in range(20))
    while runs:
        ended = builder.end_runs(EndRuns(runs, False, True)).result
        assert builder.state.queues["fib"].finished_bytes < 3 << 19
        assert ended.count > 0
        assert ended.rest == runs[ended.count :]
        runs = ended.rest
    assert not builder.state.queued


@pytest.mark.slow_after(2)
@pytest.mark.parametrize("seed", range(8))
def test_random_history_with_cancellations_keeps_invariants(seed):
    (builder, _), rng = with_runs(1, Limits(queued_jobs=12, finished_jobs=3, finished_bytes=700)), random.Random(seed)
    builder.configure(CONFIGURATIONS[0])
    for _ in range(300):
        builder.run_steps([(rng.randrange(100), rng.randrange(21), rng.randrange(21))])
        recent = [run for _, run in builder.runs[-8:]]
        if rng.random() < 0.1:
            builder.cancel(rng.choice(recent))
        elif rng.random() < 0.05:
            builder.end_runs(EndRuns(tuple(rng.choices(recent, k=5)), rng.random() < 0.3, rng.random() < 0.5))
        assert not list(builder.log_checker.idle_slots(builder.observed))
        builder.log_checker.assert_matches(builder.state)
    check_indexes(builder.state)
    restored, desired = restore(snapshot_frames(builder.state)), Desired()
    for written in builder.log:
        desired.commit(written.record)
    assert state_hash(restored) == state_hash(builder.state)
    assert desired_of(restored).runs == desired.runs
    assert builder.log_checker.cancelled
