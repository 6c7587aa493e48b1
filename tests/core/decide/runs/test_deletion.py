"""Deletion in every state, and the removal of ended runs over time."""

from __future__ import annotations

from random import Random

import pytest

from slimjobs.core.decide.commands import Deleted
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Forbidden, UnknownRun
from slimjobs.core.decide.runs.deadlines import next_expiry
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.runs import RunAdmitted, RunDeleted, RunGone, RunId
from slimjobs.projections.runs.states import RunState
from tests.core.decide.support.log_builder import FIB, LogBuilder


@pytest.fixture
def builder() -> LogBuilder:
    builder = LogBuilder()
    builder.configure({"fib": FIB, "secret": Definition(command=("secret",))})
    return builder


def in_state(builder: LogBuilder, state: RunState) -> RunId:
    """A run of fib in this state."""
    if state is RunState.QUEUED:
        builder.trigger("fib", "fib")
    run = builder.enqueue("fib")
    if state in (RunState.BOUND, RunState.ENDED):
        builder.observe(run, Phase.SUSPENDED)
    if state is RunState.ENDED:
        builder.observe(run, Phase.SUCCEEDED)
    assert builder.state.run_state(run) is state
    return run


@pytest.mark.parametrize(
    ("state", "promised", "then"),
    [
        (RunState.QUEUED, True, RunState.LEFT),
        (RunState.ADMITTED, True, RunState.LEFT),
        (RunState.BOUND, False, RunState.DELETED),
        (RunState.ENDED, False, RunState.DELETED),
    ],
)
def test_run_is_deletable_in_every_state(builder: LogBuilder, state: RunState, promised: bool, then: RunState) -> None:
    run = in_state(builder, state)
    decided = builder.delete("fib", run)
    assert isinstance(decided, Decision)
    assert decided.result == Deleted(promised)
    assert builder.state.run_state(run) is then
    assert builder.state.job_of(run) is None, "it left the lists"


@pytest.mark.parametrize("state", [RunState.QUEUED, RunState.ADMITTED, RunState.BOUND, RunState.ENDED])
def test_second_deletion_reports_time_of_first(builder: LogBuilder, state: RunState) -> None:
    run = in_state(builder, state)
    builder.delete("fib", run)
    refused = builder.delete("fib", run)
    assert isinstance(refused, UnknownRun)
    assert refused.history == "It was deleted at 2023-11-14T22:13:20.000+00:00."


def test_wrong_job_or_id_is_unknown(builder: LogBuilder) -> None:
    run = builder.enqueue("fib")
    assert builder.delete("other", run) == UnknownRun("other", run)
    assert builder.delete("fib", RunId(bytes(10))) == UnknownRun("fib", RunId(bytes(10)))


def test_external_caller_cannot_delete_private_run(builder: LogBuilder) -> None:
    run = builder.enqueue("secret")
    assert isinstance(builder.delete("secret", run, internal=False), Forbidden)
    assert isinstance(builder.delete("secret", RunId(bytes(10)), internal=False), Forbidden)


def test_deleting_unbound_run_frees_slot(builder: LogBuilder) -> None:
    builder.trigger("fib", "fib", "fib")
    first, _, third = (run for _, run in builder.runs)
    builder.delete("fib", first)
    assert builder.log[-1].record.events == (RunDeleted(first), RunAdmitted(third))


def test_deleted_bound_run_holds_slot_until_gone(builder: LogBuilder) -> None:
    builder.trigger("fib", "fib", "fib")
    first, _, third = (run for _, run in builder.runs)
    builder.observe(first, Phase.RUNNING)
    builder.delete("fib", first)
    assert builder.state.run_state(third) is RunState.QUEUED
    builder.observe_gone(first)
    assert builder.log[-1].record.events == (RunGone(first), RunAdmitted(third))


def test_deleting_ended_run_frees_no_slot(builder: LogBuilder) -> None:
    run = in_state(builder, RunState.ENDED)
    builder.trigger("fib", "fib", "fib")
    builder.delete("fib", run)
    builder.observe_gone(run)
    assert len(builder.state.queues["fib"].holders) == 2
    assert len(builder.state.queued) == 1


# Time ---------------------------------------------------------------------------------------------------------------


def test_ended_run_expires_after_ttl(builder: LogBuilder) -> None:
    run = in_state(builder, RunState.ENDED)
    assert next_expiry(builder.state) == builder.now + 60_000
    builder.wait(59.999)
    assert builder.state.run_state(run) is RunState.ENDED
    builder.wait(0.001)
    assert builder.state.run_state(run) is RunState.LEFT
    assert next_expiry(builder.state) is None
    refused = builder.delete("fib", run)
    assert isinstance(refused, UnknownRun)
    assert "It ended" in refused.history


def test_ttl_override_wins(builder: LogBuilder) -> None:
    run = builder.enqueue("fib", Overrides(ttl_seconds_after_finished=20))
    builder.observe(run, Phase.SUCCEEDED)
    builder.wait(20)
    assert builder.state.run_state(run) is RunState.LEFT


@pytest.mark.slow
def test_expiry_is_limited_to_1000_per_record() -> None:
    builder = LogBuilder(Limits(finished_jobs=10_000))
    builder.configure({"fib": FIB})
    for _ in range(2500):
        builder.observe(builder.enqueue("fib"), Phase.SUCCEEDED)
    left = []
    for _ in range(3):
        builder.wait(60)
        left.append(len(builder.state.finished))
    assert left == [1500, 500, 0]


def test_count_limit_evicts_oldest_ended_runs() -> None:
    builder = LogBuilder(Limits(finished_jobs=3))
    builder.configure({"fib": FIB, "other": FIB})
    for job in ("fib", "other") * 5:
        builder.observe(builder.enqueue(job), Phase.SUCCEEDED)
    for name in ("fib", "other"):
        kept = [run for job, run in builder.runs if job == name][-3:]
        assert list(builder.state.queues[name].finished) == kept


def test_byte_limit_evicts_oldest_ended_runs() -> None:
    builder = LogBuilder(Limits(finished_bytes=5_000))
    builder.configure({"fib": FIB, "other": FIB})
    for number in range(20):
        job, args = ("fib", "other")[number % 2], (Random(number).randbytes(300).hex(),)
        builder.observe(builder.enqueue(job, Overrides(args=args)), Phase.SUCCEEDED)
    kept = list(builder.state.finished)
    assert kept == [run for _, run in builder.runs][-len(kept) :]
    taken = sum(map(len, builder.state.finished.values()))
    assert 5_000 - taken / len(kept) < taken < 5_000 + taken / len(kept)


# Otherwise a few runs of a public job with long arguments would push out the outcomes of the private ones.
def test_byte_limit_evicts_from_largest_definition() -> None:
    builder = LogBuilder(Limits(finished_bytes=5_000))
    builder.configure({"fib": FIB, "other": FIB})
    short = [builder.enqueue("other") for _ in range(2)]
    for run in short:
        builder.observe(run, Phase.SUCCEEDED)
    for number in range(20):
        args = (Random(number).randbytes(300).hex(),)
        builder.observe(builder.enqueue("fib", Overrides(args=args)), Phase.SUCCEEDED)
    assert list(builder.state.queues["other"].finished) == short
    kept = list(builder.state.queues["fib"].finished)
    assert kept == [run for _, run in builder.runs][-len(kept) :]


def test_new_leader_applies_lowered_limit() -> None:
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    for _ in range(5):
        builder.observe(builder.enqueue("fib"), Phase.SUCCEEDED)
    builder.limits = Limits(finished_jobs=2)
    builder.new_leader()
    assert len(builder.state.finished) == 2
