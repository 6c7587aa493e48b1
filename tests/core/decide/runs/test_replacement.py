"""`ReplaceQueued`: who replaces whom, the bound of a debounce, and the place that a replacement takes over."""

import tracemalloc
from random import Random

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.errors import QueueFull
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.queues import PoolChanged
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.projections.runs.waits import wait_starts
from slimjobs.projections.snapshot import restore, snapshot_frames, state_hash
from slimjobs.projections.state import unpack_queued
from tests.core.decide.support.log_builder import FIB, LogBuilder, run_of

JOB = replace(FIB, number_parallel_job=1, replace_queued=True, allowed_overrides=("ConcurrencyKey",))
A, B = Overrides(concurrency_key="a"), Overrides(concurrency_key="b")


def busy(**limits):
    """A log in which a run with the key `a` holds the only slot."""
    log = LogBuilder(Limits(**limits))
    log.append((LevelRaised(3),))
    log.configure({"fib": JOB, "default": JOB})
    log.enqueue("fib", A)
    return log


def order(log, name="fib"):
    log.log_checker.assert_matches(log.state)
    return log.log_checker.queues[name]


def send(log, caller, *overrides, **fields):
    requests = tuple(
        RunRequest(run_of(len(log.runs) + 1 + at), "fib", each, **fields) for at, each in enumerate(overrides)
    )
    log.runs += [(each.job, each.run) for each in requests]
    grant = None if caller in ("admin", "external") else Grant(Role.TRIGGER, caller)
    log.append(
        decide_trigger(log.state, Trigger(requests, caller == "admin", grant=grant), log.limits, False, log.now).events
    )
    return requests[-1].run


def test_replacement_keeps_the_place_and_spares_other_runs():
    log = busy()
    old, *others = (log.enqueue("fib", each) for each in (A, B, Overrides(), Overrides()))
    others.append(send(log, "admin", A, retry_of=old))
    since = log.now
    log.wait(5)
    assert order(log) == [old, *others]
    new = log.enqueue("fib", A)
    assert (order(log), list(log.state.active)) == ([new, *others], [run_of(1)])
    assert log.state.active_or_finished(old).replaced_by == new
    assert min(wait_starts(log.state, log.state.queues["fib"])) == since


def test_replacement_keeps_its_age_in_a_pool():
    log = busy()
    log.append((PoolChanged("all", 1),))
    *_, new = (log.enqueue(job, A) for job in ("fib", "other", "fib", "fib"))
    log.observe(run_of(1), Phase.SUCCEEDED)
    assert list(log.state.active) == [new]


def test_names_that_share_default_do_not_replace_each_other():
    log = busy()
    _, *queued = (log.enqueue(job, A) for job in ("one", "one", "two"))
    assert order(log, "default") == queued


@pytest.mark.parametrize("first", ["admin", "ci", "other", "external"])
@pytest.mark.parametrize(
    ("second", "replaces"),
    [("admin", {"admin", "ci", "other", "external"}), ("ci", {"ci", "external"}), ("external", {"external"})],
)
def test_only_own_and_less_trusted_runs_are_replaced(first, second, replaces):
    log = busy()
    old, new = send(log, first, A), send(log, second, A)
    assert order(log) == ([new] if first in replaces else [old, new])


def test_stream_postpones_by_ten_times_the_first_delay():
    log = busy()
    send(log, "external", A)  # its bound does not apply to others
    began, seen = log.now, []
    for _ in range(7):
        queued = unpack_queued(log.state.queued[log.enqueue("fib", replace(A, not_before=log.now + 3000))])
        seen.append((queued.overrides.not_before - began, queued.is_delayed))
        log.wait(7)
    assert seen[:5] == [(due, True) for due in (3000, 10_000, 17_000, 24_000, 30_000)]
    assert seen[5:] == [(35_000, False), (42_000, False)]


def test_last_line_of_a_batch_wins_and_lists_stay_bounded():
    log = busy(finished_jobs=10)
    last = send(log, "admin", *[A] * 30, replace(A, priority=5))
    assert (order(log), len(log.state.finished)) == ([last], 10)


def test_batch_with_too_many_replacements_is_refused():
    assert "at most 1000 runs" in busy().trigger(*["fib"] * 1002, overrides=A).detail


def test_full_queue_accepts_a_replacement():
    log = busy(queued_jobs=1, queued_bytes=20)
    log.configure({"fib": replace(JOB, max_queued_jobs=1)})
    log.enqueue("fib", A)
    assert isinstance(log.trigger("fib", overrides=B), QueueFull)
    new = log.enqueue("fib", A)
    assert order(log) == [new]


@pytest.mark.slow
def test_snapshot_restores_places_out_of_order():
    log, keys = busy(), [Overrides(concurrency_key=str(number)) for number in range(520)]
    send(log, "admin", *keys)
    send(log, "admin", *Random(1).sample(keys[:300], 300))
    restored = restore(snapshot_frames(log.state))
    assert state_hash(restored) == state_hash(log.state)
    log.state = restored
    new = log.enqueue("fib", keys[260])
    assert order(log).index(new) == 260


@pytest.mark.parametrize("caller", ["admin", "external"], ids=["replaced", "spared"])
def test_short_batch_does_not_hold_the_earlier_runs_decoded(caller):
    log, dense = busy(), Overrides(args=("ab",) * 1000)
    log.configure({"fib": replace(JOB, allowed_overrides=("Args", "ConcurrencyKey")), "default": JOB})
    keys = [f"key{number}" for number in range(40)]
    send(log, "admin", *(replace(dense, concurrency_key=key) for key in keys))
    requests = tuple(RunRequest(run_of(100 + at), "fib", Overrides(concurrency_key=key)) for at, key in enumerate(keys))
    tracemalloc.start()
    try:
        decision = decide_trigger(log.state, Trigger(requests, caller == "admin"), log.limits, False, log.now)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert len(decision.events) == len(keys) * (2 if caller == "admin" else 1)
    assert peak < 5 * dense.decoded_bytes
