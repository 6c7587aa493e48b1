"""Deletion in every state, and the removal of ended runs over time."""

from __future__ import annotations

from random import Random

import pytest

from slimjobs.core.decide.commands import Deleted
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import Forbidden, UnknownRun
from slimjobs.core.decide.runs.deadlines import next_expiry
from slimjobs.core.orchestrators.ports import Phase
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.runs import RunAdmitted, RunDeleted, RunGone, RunId
from slimjobs.projections.runs.states import RunState
from tests.core.decide.support.log_builder import FIB, LogBuilder


@pytest.fixture
def chronicle() -> LogBuilder:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB, "secret": Definition(command=("secret",))})
    return chronicle


def in_state(chronicle: LogBuilder, state: RunState) -> RunId:
    """A run of fib in this state."""
    if state is RunState.QUEUED:
        chronicle.trigger("fib", "fib")
    run = chronicle.enqueue("fib")
    if state in (RunState.BOUND, RunState.ENDED):
        chronicle.observe(run, Phase.SUSPENDED)
    if state is RunState.ENDED:
        chronicle.observe(run, Phase.SUCCEEDED)
    assert chronicle.state.run_state(run) is state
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
def test_a_run_can_be_deleted_in_every_state(
    chronicle: LogBuilder, state: RunState, promised: bool, then: RunState
) -> None:
    run = in_state(chronicle, state)
    decided = chronicle.delete("fib", run)
    assert isinstance(decided, Decision)
    assert decided.result == Deleted(promised)
    assert chronicle.state.run_state(run) is then
    assert chronicle.state.job_of(run) is None, "it left the lists"


@pytest.mark.parametrize("state", [RunState.QUEUED, RunState.ADMITTED, RunState.BOUND, RunState.ENDED])
def test_a_second_deletion_finds_nothing_and_says_when_the_first_was(chronicle: LogBuilder, state: RunState) -> None:
    run = in_state(chronicle, state)
    chronicle.delete("fib", run)
    refused = chronicle.delete("fib", run)
    assert isinstance(refused, UnknownRun)
    assert refused.history == "It was deleted at 2023-11-14T22:13:20.000+00:00."


def test_another_names_id_and_an_unknown_id_are_unknown(chronicle: LogBuilder) -> None:
    run = chronicle.enqueue("fib")
    assert chronicle.delete("other", run) == UnknownRun("other", run)
    assert chronicle.delete("fib", RunId(bytes(10))) == UnknownRun("fib", RunId(bytes(10)))


def test_outsiders_may_not_delete_what_is_private_known_or_not(chronicle: LogBuilder) -> None:
    run = chronicle.enqueue("secret")
    assert isinstance(chronicle.delete("secret", run, internal=False), Forbidden)
    assert isinstance(chronicle.delete("secret", RunId(bytes(10)), internal=False), Forbidden)


def test_an_unbound_run_gives_its_slot_back_in_the_record_that_deletes_it(chronicle: LogBuilder) -> None:
    chronicle.trigger("fib", "fib", "fib")
    first, _, third = (run for _, run in chronicle.runs)
    chronicle.delete("fib", first)
    assert chronicle.log[-1].record.events == (RunDeleted(first), RunAdmitted(third))


def test_a_bound_run_holds_its_slot_until_its_object_is_gone(chronicle: LogBuilder) -> None:
    chronicle.trigger("fib", "fib", "fib")
    first, _, third = (run for _, run in chronicle.runs)
    chronicle.observe(first, Phase.RUNNING)
    chronicle.delete("fib", first)
    assert chronicle.state.run_state(third) is RunState.QUEUED
    chronicle.observe_gone(first)
    assert chronicle.log[-1].record.events == (RunGone(first), RunAdmitted(third))


def test_an_ended_runs_deletion_frees_nothing_twice(chronicle: LogBuilder) -> None:
    run = in_state(chronicle, RunState.ENDED)
    chronicle.trigger("fib", "fib", "fib")
    chronicle.delete("fib", run)
    chronicle.observe_gone(run)
    assert len(chronicle.state.queues["fib"].holders) == 2
    assert len(chronicle.state.queued) == 1


# Time ---------------------------------------------------------------------------------------------------------------


def test_an_ended_run_leaves_the_lists_when_its_time_to_live_is_over(chronicle: LogBuilder) -> None:
    run = in_state(chronicle, RunState.ENDED)
    assert next_expiry(chronicle.state) == chronicle.now + 60_000
    chronicle.wait(59.999)
    assert chronicle.state.run_state(run) is RunState.ENDED
    chronicle.wait(0.001)
    assert chronicle.state.run_state(run) is RunState.LEFT
    assert next_expiry(chronicle.state) is None
    refused = chronicle.delete("fib", run)
    assert isinstance(refused, UnknownRun)
    assert "It ended" in refused.history


def test_a_triggers_own_time_to_live_wins(chronicle: LogBuilder) -> None:
    run = chronicle.enqueue("fib", Overrides(ttl_seconds_after_finished=20))
    chronicle.observe(run, Phase.SUCCEEDED)
    chronicle.wait(20)
    assert chronicle.state.run_state(run) is RunState.LEFT


def test_ended_runs_expire_a_thousand_at_a_time() -> None:
    chronicle = LogBuilder(Limits(finished_jobs=10_000))
    chronicle.configure({"fib": FIB})
    for _ in range(2500):
        chronicle.observe(chronicle.enqueue("fib"), Phase.SUCCEEDED)
    left = []
    for _ in range(3):
        chronicle.wait(60)
        left.append(len(chronicle.state.finished))
    assert left == [1500, 500, 0]


def test_the_oldest_ended_runs_of_a_definition_leave_a_list_that_is_full() -> None:
    chronicle = LogBuilder(Limits(finished_jobs=3))
    chronicle.configure({"fib": FIB, "other": FIB})
    for job in ("fib", "other") * 5:
        chronicle.observe(chronicle.enqueue(job), Phase.SUCCEEDED)
    for name in ("fib", "other"):
        kept = [run for job, run in chronicle.runs if job == name][-3:]
        assert list(chronicle.state.queues[name].finished) == kept


def test_the_oldest_of_all_ended_runs_leave_where_they_take_too_much_room() -> None:
    chronicle = LogBuilder(Limits(finished_bytes=5_000))
    chronicle.configure({"fib": FIB, "other": FIB})
    for number in range(20):
        job, args = ("fib", "other")[number % 2], (Random(number).randbytes(300).hex(),)
        chronicle.observe(chronicle.enqueue(job, Overrides(args=args)), Phase.SUCCEEDED)
    kept = list(chronicle.state.finished)
    assert kept == [run for _, run in chronicle.runs][-len(kept) :]
    taken = sum(map(len, chronicle.state.finished.values()))
    assert 5_000 - taken / len(kept) < taken < 5_000 + taken / len(kept)


# Otherwise a few runs of a public job with long arguments would push out the outcomes of the private ones.
def test_the_definition_whose_ended_runs_take_most_room_makes_it() -> None:
    chronicle = LogBuilder(Limits(finished_bytes=5_000))
    chronicle.configure({"fib": FIB, "other": FIB})
    short = [chronicle.enqueue("other") for _ in range(2)]
    for run in short:
        chronicle.observe(run, Phase.SUCCEEDED)
    for number in range(20):
        args = (Random(number).randbytes(300).hex(),)
        chronicle.observe(chronicle.enqueue("fib", Overrides(args=args)), Phase.SUCCEEDED)
    assert list(chronicle.state.queues["other"].finished) == short
    kept = list(chronicle.state.queues["fib"].finished)
    assert kept == [run for _, run in chronicle.runs][-len(kept) :]


def test_a_lower_limit_takes_effect_with_the_next_leader() -> None:
    chronicle = LogBuilder()
    chronicle.configure({"fib": FIB})
    for _ in range(5):
        chronicle.observe(chronicle.enqueue("fib"), Phase.SUCCEEDED)
    chronicle.limits = Limits(finished_jobs=2)
    chronicle.new_leader()
    assert len(chronicle.state.finished) == 2
