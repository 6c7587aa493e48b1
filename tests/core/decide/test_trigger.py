"""Which triggers are accepted (visibility, keys, limits, Default), and which runs start at once."""

from __future__ import annotations

import time

import msgspec
import pytest

from slimjobs.core.decide.commands import IdempotencyKey, RunRequest, RunsAccepted, Trigger
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import (
    Forbidden,
    Invalid,
    KeyReused,
    NoLeader,
    OutcomeUnknown,
    QueueFull,
    Refusal,
    TooManyKeys,
)
from slimjobs.core.decide.runs.admission import record_readiness
from slimjobs.core.decide.runs.trigger import (
    LANE_NAMES,
    MAX_LANES,
    REPEATED_WITHIN_MS,
    decide_trigger,
    forbid_if_private,
)
from slimjobs.core.orchestrators.ports import Phase
from slimjobs.eventlog.events.definitions import Definition, Overrides, Visibility
from slimjobs.eventlog.events.runs import DEFAULT_KEY_LIFETIME_MS, KeyUsed, RunAdmitted, RunEnqueued
from slimjobs.projections.runs import tables
from tests.core.decide.support.log_builder import DEFAULT, DEFAULT_LIMITS, FIB, LogBuilder, run_of

DAY = DEFAULT_KEY_LIFETIME_MS / 1000
PRIVATE = Definition(command=("secret",))


def chronicle_of(limits: Limits = DEFAULT_LIMITS, **definitions: Definition) -> LogBuilder:
    chronicle = LogBuilder(limits)
    chronicle.configure({name.replace("_", "-"): each for name, each in (definitions or {"fib": FIB}).items()})
    return chronicle


def key(name: str, body: str = "body") -> IdempotencyKey:
    return IdempotencyKey(name.encode().ljust(16), body.encode().ljust(16))


def kinds(decided: Decision | Refusal) -> list[str]:
    assert isinstance(decided, Decision)
    return [type(event).__name__ for event in decided.events]


def test_one_that_is_passed_on_again_is_not_done_anew_if_it_may_be_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tables, "DEPARTURES_KEPT", 3)
    chronicle = chronicle_of()
    runs = [chronicle.enqueue("fib") for _ in range(5)]
    for run in runs:
        chronicle.delete("fib", run)
    again = Trigger((RunRequest(runs[0], "fib", Overrides()),), True, repeated=True)
    assert decide(chronicle, again) == OutcomeUnknown((runs[0],))
    chronicle.now += REPEATED_WITHIN_MS + 1
    assert kinds(decide(chronicle, again)) == ["RunEnqueued", "RunAdmitted"]


def decide(chronicle: LogBuilder, command: Trigger) -> Decision | Refusal:
    return decide_trigger(chronicle.state, command, chronicle.limits, (), False, chronicle.now)


# Admission ----------------------------------------------------------------------------------------------------------


def test_before_any_configuration_is_committed_nothing_is_decided() -> None:
    assert isinstance(LogBuilder().trigger("fib"), NoLeader)


def test_a_free_slot_is_given_in_the_record_that_enqueues() -> None:
    chronicle = chronicle_of()
    assert kinds(chronicle.trigger("fib")) == ["RunEnqueued", "RunAdmitted"]


def test_a_batch_is_one_record_and_fills_the_free_slots_in_its_order() -> None:
    chronicle = chronicle_of()
    decided = chronicle.trigger("fib", "fib", "fib")
    assert kinds(decided) == ["RunEnqueued", "RunAdmitted", "RunEnqueued", "RunAdmitted", "RunEnqueued"]
    assert isinstance(decided, Decision)
    assert decided.result == RunsAccepted((run_of(1), run_of(2), run_of(3)))


def test_one_whose_dependency_is_not_ready_waits_and_holds_back_nobody() -> None:
    chronicle = chronicle_of()
    assert kinds(chronicle.trigger("fib", overrides=Overrides(depends_on=("db",)))) == ["RunEnqueued"]
    assert kinds(chronicle.trigger("fib")) == ["RunEnqueued", "RunAdmitted"]
    chronicle.depend("db", ready=True)
    assert run_of(1) in chronicle.state.active


def test_a_dependency_that_this_leader_has_not_observed_holds_back_even_if_the_log_says_ready() -> None:
    chronicle = chronicle_of()
    chronicle.depend("db", ready=True)
    chronicle.new_leader()
    assert kinds(chronicle.trigger("fib", overrides=Overrides(depends_on=("db",)))) == ["RunEnqueued"]
    chronicle.depend("db", ready=True)
    assert run_of(1) in chronicle.state.active


def test_who_comes_before_a_free_slot_is_given_overtakes_nobody_who_may_have_it() -> None:
    chronicle = chronicle_of()
    chronicle.enqueue("fib", Overrides(depends_on=("db",)))
    chronicle.append(record_readiness(chronicle.state, "db", ready=True, reason=""))
    chronicle.observed.add("db")  # as if the disk had room for this record, but not for the admission that follows
    assert kinds(chronicle.trigger("fib")) == ["RunEnqueued"]


def test_names_without_a_definition_share_one_queue_and_one_cap() -> None:
    chronicle = chronicle_of()
    chronicle.configure({"fib": FIB, "default": msgspec.structs.replace(DEFAULT, number_parallel_job=1)})
    assert kinds(chronicle.trigger("one-name")) == ["RunEnqueued", "RunAdmitted"]
    assert kinds(chronicle.trigger("other-name")) == ["RunEnqueued"]
    chronicle.observe(run_of(1), Phase.SUCCEEDED)
    assert run_of(2) in chronicle.state.active
    assert chronicle.state.job_of(run_of(2)) == "other-name"


def test_the_same_ids_passed_on_twice_are_enqueued_once() -> None:
    chronicle = chronicle_of()
    first = chronicle.trigger("fib", "fib")
    chronicle.runs.clear()
    again = chronicle.trigger("fib", "fib")
    assert isinstance(first, Decision)
    assert isinstance(again, Decision)
    assert (again.result, again.events) == (first.result, ())


# Visibility ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("job", "internal", "taken"),
    [
        ("public", True, True),
        ("public", False, True),
        ("secret", True, True),
        ("secret", False, False),
        ("undefined", False, True),  # Default is public here
    ],
)
def test_outsiders_trigger_public_jobs_only(job: str, internal: bool, taken: bool) -> None:
    chronicle = chronicle_of(public=FIB, secret=PRIVATE)
    assert isinstance(chronicle.trigger(job, internal=internal), Decision if taken else Forbidden)


def test_one_private_line_refuses_all_of_an_outsiders_batch_and_is_named() -> None:
    chronicle = chronicle_of(public=FIB, secret=PRIVATE)
    refused = chronicle.trigger("public", "secret", "public", internal=False)
    assert isinstance(refused, Forbidden)
    assert [problem.pointer for problem in refused.problems] == ["/1"]
    assert not chronicle.state.queued


def test_an_undefined_name_is_as_private_as_default() -> None:
    chronicle = chronicle_of()
    chronicle.configure({"default": msgspec.structs.replace(DEFAULT, visibility=Visibility.PRIVATE)})
    assert isinstance(chronicle.trigger("undefined", internal=False), Forbidden)


def test_what_was_accepted_as_private_stays_so_when_its_definition_is_gone() -> None:
    public = msgspec.structs.replace(DEFAULT, visibility=Visibility.PUBLIC)
    chronicle = chronicle_of(default=public, secret=PRIVATE)
    chronicle.trigger("secret")
    chronicle.configure({"default": public})
    assert forbid_if_private(chronicle.state, "secret", internal=False) is not None
    assert isinstance(chronicle.trigger("secret", internal=False), Forbidden)
    assert forbid_if_private(chronicle.state, "other", internal=False) is None


def test_overrides_that_are_not_allowed_refuse_the_whole_batch() -> None:
    refused = chronicle_of(fib=FIB).trigger("fib", "fib", overrides=Overrides(image="evil"))
    assert isinstance(refused, Invalid)
    assert [problem.pointer for problem in refused.problems] == ["/0/Image", "/1/Image"]


def test_who_misspells_a_name_is_told_that_the_default_refuses() -> None:
    chronicle = chronicle_of(fib=FIB, default=Definition())
    refused = chronicle.trigger("fbi", "default")
    assert isinstance(refused, Invalid)
    misspelt, meant = refused.problems
    assert misspelt.detail == f"'fbi' is not defined, so the definition 'default' is used: {meant.detail}"
    alone = chronicle.trigger("fbi")
    assert isinstance(alone, Invalid)
    assert alone.problems[0].detail.startswith("'fbi' is not defined (did you mean 'fib'?), so ")


# Idempotency keys ---------------------------------------------------------------------------------------------------


def test_a_key_with_the_same_body_gives_the_first_answer_and_enqueues_nothing() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", "fib", key=key("a"))
    again = chronicle.trigger("fib", "fib", key=key("a"))
    assert isinstance(again, Decision)
    assert again.result == RunsAccepted((run_of(1), run_of(2)), replayed=True)
    assert again.events == ()


def test_a_key_with_another_body_is_refused() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", key=key("a"))
    assert isinstance(chronicle.trigger("fib", key=key("a", "other")), KeyReused)


def test_the_key_is_in_the_record_that_enqueues_and_a_refusal_leaves_none() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", overrides=Overrides(image="evil"), key=key("a"))
    assert kinds(chronicle.trigger("fib", key=key("a", "other"))) == ["RunEnqueued", "RunAdmitted", "KeyUsed"]


def test_a_key_still_answers_after_its_run_was_deleted() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", key=key("a"))
    chronicle.delete("fib", run_of(1))
    again = chronicle.trigger("fib", key=key("a"))
    assert isinstance(again, Decision)
    assert again.result == RunsAccepted((run_of(1),), replayed=True)


@pytest.mark.parametrize(("seconds", "replayed"), [(DAY - 0.001, True), (DAY, False)])
def test_a_key_is_remembered_for_a_day(seconds: float, replayed: bool) -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", key=key("a"))
    chronicle.now += int(seconds * 1000)
    again = chronicle.trigger("fib", key=key("a"))
    assert isinstance(again, Decision)
    assert isinstance(again.result, RunsAccepted)
    assert again.result.replayed is replayed


def test_what_is_written_meanwhile_forgets_no_key_too_early() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", key=key("a"))
    chronicle.now += DEFAULT_KEY_LIFETIME_MS - 1
    chronicle.trigger("fib")
    again = chronicle.trigger("fib", key=key("a"))
    assert isinstance(again, Decision)
    assert again.result == RunsAccepted((run_of(1),), replayed=True)


def test_keys_above_the_limit_are_refused_and_requests_without_a_key_are_not() -> None:
    chronicle = chronicle_of(Limits(idempotency_keys=2))
    for name in ("a", "b"):
        assert isinstance(chronicle.trigger("fib", key=key(name)), Decision)
    assert chronicle.trigger("fib", key=key("c")) == TooManyKeys(2, 86_400)
    assert isinstance(chronicle.trigger("fib", key=key("a")), Decision)
    assert isinstance(chronicle.trigger("fib"), Decision)


def test_who_is_refused_because_of_many_keys_takes_no_longer_for_them() -> None:
    chronicle = chronicle_of(Limits(idempotency_keys=100_000))
    for number in range(100_000):
        chronicle.state.keys.add(KeyUsed(number.to_bytes(16, "big"), bytes(16), b""), chronicle.now)
    begun = time.process_time()
    for _ in range(100):
        assert isinstance(chronicle.trigger("fib", key=key("a")), TooManyKeys)
    assert time.process_time() - begun < 0.1


def test_keys_a_day_old_make_room_even_if_nothing_was_written_since() -> None:
    chronicle = chronicle_of(Limits(idempotency_keys=1))
    chronicle.trigger("fib", key=key("a"))
    chronicle.now += DEFAULT_KEY_LIFETIME_MS
    assert isinstance(chronicle.trigger("fib", key=key("b")), Decision)
    assert len(chronicle.state.keys) == 1


def test_a_clock_that_goes_back_brings_no_key_back() -> None:
    chronicle = chronicle_of()
    chronicle.trigger("fib", key=key("a"))
    chronicle.now += DEFAULT_KEY_LIFETIME_MS
    chronicle.trigger("fib")
    chronicle.now -= DEFAULT_KEY_LIFETIME_MS
    assert kinds(chronicle.trigger("fib", key=key("a", "other")))[-1] == KeyUsed.__name__


# Limits -------------------------------------------------------------------------------------------------------------


def test_no_more_runs_are_queued_than_the_limit_says_and_a_batch_fits_whole_or_not_at_all() -> None:
    chronicle = chronicle_of(Limits(queued_jobs=3))
    chronicle.trigger("fib", "fib")
    chronicle.trigger("fib", "fib")
    refused = chronicle.trigger("fib", "fib")
    assert isinstance(refused, QueueFull)
    assert "3 (SlimFaas__MaxQueuedJobs)" in refused.detail
    assert isinstance(chronicle.trigger("fib"), Decision)
    assert len(chronicle.state.queued) == 3


def test_the_bytes_of_queued_overrides_are_limited_as_they_are_stored() -> None:
    overrides = Overrides(args=("x" * 100,))
    size = len(msgspec.msgpack.encode(overrides))
    chronicle = chronicle_of(Limits(queued_bytes=2 * size))
    chronicle.trigger("fib", "fib")
    for _ in range(2):
        assert isinstance(chronicle.trigger("fib", overrides=overrides), Decision)
    assert isinstance(chronicle.trigger("fib", overrides=overrides), QueueFull)
    assert isinstance(chronicle.trigger("fib"), Decision), "one without overrides takes none"
    chronicle.delete("fib", run_of(3))
    assert isinstance(chronicle.trigger("fib", overrides=overrides), Decision), "what left the queue gives back"


LONG = Overrides(args=("x" * 100,))


# Keys are kept for a day. Without a reserve, outsiders could use them all up, and nobody else could use one.
@pytest.mark.parametrize(
    "limits",
    [Limits(queued_jobs=10), Limits(queued_bytes=10 * len(msgspec.msgpack.encode(LONG))), Limits(idempotency_keys=10)],
)
def test_however_much_outsiders_ask_for_there_is_room_for_insiders(limits: Limits) -> None:
    chronicle = chronicle_of(limits)

    def is_taken(number: int, internal: bool) -> bool:
        return isinstance(chronicle.trigger("fib", overrides=LONG, key=key(str(number)), internal=internal), Decision)

    taken = [is_taken(number, internal=False) for number in range(20)]
    assert 9 <= taken.count(True) < 12
    assert is_taken(20, internal=True)


@pytest.mark.parametrize(("path", "taken"), [("a/b", True), ("a/long/path", False), ("\u00e9\u00e9\u00e9", False)])
def test_the_bytes_of_paths_count_as_well(path: str, taken: bool) -> None:
    chronicle = chronicle_of(Limits(queued_bytes=5))
    asked = Trigger((RunRequest(run_of(1), "fib", path=path),), internal=True)
    assert isinstance(decide(chronicle, asked), Decision if taken else QueueFull)


def test_what_runs_of_a_queue_depend_on_is_of_so_many_kinds_at_most() -> None:
    chronicle = chronicle_of()

    def asked(first: int, count: int) -> Trigger:
        each = range(first, first + count)
        return Trigger(
            tuple(RunRequest(run_of(number), "fib", Overrides(depends_on=(f"db-{number}",))) for number in each), True
        )

    refused = decide(chronicle, asked(1, MAX_LANES + 1))
    assert isinstance(refused, QueueFull)
    assert "more than 100 different DependsOn" in refused.detail
    taken = decide(chronicle, asked(1, MAX_LANES))
    assert isinstance(taken, Decision)
    chronicle.append(taken.events)
    assert isinstance(decide(chronicle, asked(1001, 1)), QueueFull)
    known = Trigger((RunRequest(run_of(1002), "fib", Overrides(depends_on=("db-1",))),), True)
    assert isinstance(decide(chronicle, known), Decision)


# Every name is recorded and looked at in each call. A hundred lists of a thousand names would keep a node busy.
def test_what_runs_of_a_queue_depend_on_is_so_much_at_most() -> None:
    chronicle = chronicle_of()

    def asked(number: int, count: int) -> Trigger:
        names = tuple(f"db-{number}-{each}" for each in range(count))
        return Trigger((RunRequest(run_of(number), "fib", Overrides(depends_on=names)),), False)

    taken = decide(chronicle, asked(1, LANE_NAMES - 1))
    assert isinstance(taken, Decision)
    chronicle.append(taken.events)
    assert isinstance(decide(chronicle, asked(2, 2)), QueueFull)
    assert isinstance(decide(chronicle, asked(2, 1)), Decision)


def test_a_definition_may_limit_its_own_queue() -> None:
    chronicle = chronicle_of(fib=msgspec.structs.replace(FIB, max_queued_jobs=1), other=FIB)
    chronicle.trigger("fib")
    chronicle.trigger("fib")
    chronicle.trigger("fib")
    assert isinstance(chronicle.trigger("fib"), QueueFull)
    assert isinstance(chronicle.trigger("other"), Decision)


def test_a_batch_that_can_never_fit_is_told_its_own_size() -> None:
    for limits, definition in (
        (Limits(queued_jobs=2), FIB),
        (Limits(), msgspec.structs.replace(FIB, max_queued_jobs=2)),
    ):
        refused = chronicle_of(limits, fib=definition).trigger("fib", "fib", "fib")
        assert isinstance(refused, QueueFull)
        assert refused.detail.startswith("0 runs are queued")
        assert ", and this request would add 3; the limit is 2 " in refused.detail


def test_events_name_the_version_that_accepted() -> None:
    chronicle = chronicle_of()
    chronicle.configure({"fib": msgspec.structs.replace(FIB, number_parallel_job=5)})
    decided = chronicle.trigger("fib")
    assert isinstance(decided, Decision)
    enqueued = decided.events[0]
    assert isinstance(enqueued, RunEnqueued)
    assert enqueued.definition == chronicle.state.current["fib"]
    assert decided.events[1] == RunAdmitted(enqueued.run)
