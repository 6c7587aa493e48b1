"""The history blames a pool, a key or a cap only while it was full. Times are in seconds."""

from contextlib import closing

import pytest
from msgspec.structs import replace

from slimjobs.core.node.history.queries import shared_waits
from slimjobs.core.ports import Phase
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.queues import QueuePaused, QueueResumed
from tests.core.decide.support.log_builder import ATTEMPT, FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory, finish

START = LogBuilder().now
JOBS = {
    "single": replace(FIB, pool="db", number_parallel_job=1),
    "many": replace(FIB, pool="db", number_parallel_job=9, number_parallel_per_key=1),
}


@pytest.fixture
def builder():
    builder = LogBuilder()
    builder.append((LevelRaised(3),))
    builder.configure(JOBS, db=2)
    return builder


@pytest.fixture
def waits(tmp_path, builder):
    def of(run):
        with log.history() as history:
            found = (each for each in history.run(run).value.waits if each.kind != "Ahead")
        return [(each.kind, (each.since - START) / 1000, max((each.until - START) / 1000, -1)) for each in found]

    with closing(LoggedDirectory(tmp_path, builder)) as log:
        yield of


def test_pool_is_blamed_for_each_period_in_which_it_was_full(builder, waits):
    long, short, run = (builder.enqueue(job) for job in ("single", "many", "single"))
    finish(builder, short, seconds=2)
    assert waits(run) == [("Cap", 0, -1), ("Pool", 0, 2)]
    builder.wait(3)
    finish(builder, builder.enqueue("many"))
    finish(builder, long, seconds=4)
    assert waits(run) == [("Cap", 0, 10), ("Pool", 0, 2), ("Pool", 5, 6)]


def test_cap_is_not_blamed_while_only_the_pool_is_full(builder, waits):
    own, other, _, run = (builder.enqueue(job) for job in ("single", "many", "many", "single"))
    finish(builder, own)
    finish(builder, other, seconds=4)
    assert waits(run) == [("Cap", 0, 1), ("Pool", 0, 5)]


def test_waits_end_with_a_larger_pool_and_a_free_key_during_a_pause(builder, waits):
    holder, _, run = (builder.enqueue("many", Overrides(concurrency_key=key)) for key in "aba")
    builder.append((QueuePaused("many"),))
    builder.wait(1)
    builder.configure(JOBS, db=3)
    finish(builder, holder)
    builder.wait(8)
    builder.append((QueueResumed("many"),))
    assert waits(run) == [("Key", 0, 2), ("Pool", 0, 1), ("Paused", 0, 10)]


def test_deleted_run_fills_the_pool_until_it_is_gone(builder, waits):
    deleted, _ = builder.enqueue("many"), builder.enqueue("many")
    builder.observe(deleted, Phase.SUSPENDED)
    builder.delete("many", deleted)
    builder.wait(1)
    run = builder.enqueue("single")
    assert waits(run) == [("Pool", 1, -1)]
    builder.wait(2)
    builder.observe_gone(deleted)
    assert waits(run) == [("Pool", 1, 3)]


def test_nothing_is_claimed_beyond_the_holders_that_were_read(builder, waits, monkeypatch):
    *holders, run = (builder.enqueue("many") for _ in range(7))
    for holder in holders:
        finish(builder, holder)
    assert waits(run) == [("Pool", 0, 5)]
    monkeypatch.setattr(shared_waits, "MAX_HOLDERS", 4)
    assert waits(run) == [("Pool", 0, 2)]


def test_pool_is_blamed_for_its_holds(builder, waits):
    builder.append((LevelRaised(5),))
    builder.configure(JOBS, holds={"db": 9000}, db=1)
    finish(builder, builder.enqueue("many"))
    builder.wait(7999)
    second, third = builder.enqueue("single"), builder.enqueue("many")
    builder.wait(1001.5)  # the leader is late
    finish(builder, second, seconds=0.5)
    builder.wait(8)
    builder.configure(JOBS, holds={"db": 60}, db=1)
    builder.wait(52)
    assert (waits(second), waits(third)) == ([("Pool", 8000, 9001.5)], [("Pool", 8000, 9062)])


def test_wait_for_a_hold_is_open_until_the_hold_has_ended(builder, waits):
    builder.append((LevelRaised(5),))
    builder.configure(JOBS, holds={"db": 60}, db=1)
    finish(builder, builder.enqueue("many"))
    run = builder.enqueue("single")
    assert waits(run) == [("Pool", 1, -1)]
    builder.append((QueuePaused("single"),))  # so that it stays queued
    builder.wait(60)
    assert [each for each in waits(run) if each[0] == "Pool"] == [("Pool", 1, 61)]


@pytest.mark.parametrize(("takes", "is_named"), [(1, True), (60, False)])
def test_holds_that_arise_during_a_wait_are_named(tmp_path, builder, takes, is_named):
    builder.append((LevelRaised(5),))
    builder.configure(JOBS, holds={"db": 60}, db=1)
    first, second = builder.enqueue("many"), builder.enqueue("many")
    builder.observe(first, Phase.RUNNING, ATTEMPT)
    finish(builder, first, seconds=takes)
    builder.wait(60 - takes)
    with closing(LoggedDirectory(tmp_path, builder)) as log, log.history() as history:
        [wait] = history.run(second).value.waits
    assert (wait.until - wait.since, "MinHoldSeconds" in wait.detail) == (60_000, is_named)


def test_wait_for_a_hold_from_before_a_snapshot_is_explained(tmp_path):
    builder = LogBuilder()
    builder.append((LevelRaised(5),))
    builder.configure({"fib": FIB}, holds={"all": 30}, all=1)
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        finish(builder, builder.enqueue("fib"))
        builder.wait(1)
        builder.delete("fib", builder.enqueue("fib"))
        log.drop_before(log.snapshot() + 1)
        run = builder.enqueue("fib")
        builder.wait(29)
        with log.history() as history:
            assert [(wait.kind, wait.until - wait.since) for wait in history.run(run).value.waits] == [("Pool", 29_000)]
