"""The status of work whose tries the history has only in part, or that needs much memory."""

from contextlib import closing

import pytest

from slimjobs.core.decide.runs.requeue import with_requeues
from slimjobs.core.node.history.api import HistoryIncomplete, HistoryUnavailable
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.definitions import Definition, Requeue
from tests.core.decide.support.log_builder import DEFAULT_LIMITS, LogBuilder, run_of
from tests.core.node.history.support.logs import LoggedDirectory


@pytest.fixture
def log(tmp_path):
    builder = LogBuilder()
    builder.append((LevelRaised(3),))
    builder.configure({"fib": Definition(command=("fib",), requeue=Requeue(3, 1), keep_result=True)})
    with closing(LoggedDirectory(tmp_path, builder)) as directory:
        yield directory


def fail(builder, run):
    """Fail a try, let it expire, and return the next one."""
    failure = runs.RunFailed(run, "CreateRejected")
    events = with_requeues(builder.state, [failure], lambda decide: decide(DEFAULT_LIMITS), builder.now)
    builder.append(events)
    builder.wait(3600)
    return events[0].requeued_as


def summary(history, run):
    [work] = history.work_statuses([run]).value
    return work.status.status, work.status.has_ended, work.status.tries, work.status.reason


def run_with_gap(log, failures):
    first = run = log.builder.enqueue("fib")
    log.store.catch_up(log.write())
    for _ in range(failures):
        run = fail(log.builder, run)
    log.drop_before(log.snapshot() + 1)
    log.builder.enqueue("fib")
    return first


def test_try_after_a_gap_is_found(log):
    run = run_with_gap(log, 3)
    with log.history(clusters=[log.builder.state.cluster]) as history:
        assert history.row(run).value.reason == "OutcomeUnknown"
        assert summary(history, run) == ("Pending", False, 4, None)


def test_end_in_a_gap_is_unknown_only_once_no_peer_can_fill_it(log):
    run = run_with_gap(log, 4)
    with log.history(is_copying=True) as history:
        for each in (run, run_of(999)):
            with pytest.raises(HistoryIncomplete):
                history.work_statuses([each])
    with log.history() as history:
        assert summary(history, run) == ("Deleted", True, 1, "OutcomeUnknown")
    with closing(log.peer()) as peer:
        log.store.copy_from(peer)
    with log.history() as history:
        assert summary(history, run) == ("Failed", True, 4, "CreateRejected")


def test_end_from_a_snapshot_waits_for_the_copy_of_its_result(log):
    run = log.builder.enqueue("fib")
    log.store.catch_up(log.write())
    for _ in range(3):
        run = fail(log.builder, run)
    log.builder.append((runs.ResultKept(run, b"55"), runs.RunFailed(run, "CreateRejected")))
    unfinished = log.builder.enqueue("fib")
    log.drop_before(log.snapshot() + 1)
    log.builder.enqueue("fib")
    with log.history(is_copying=True) as history:
        assert history.row(run).value.status == "Failed"
        assert summary(history, unfinished) == ("Pending", False, 1, None)
        with pytest.raises(HistoryIncomplete):
            history.work_statuses([run])
    with closing(log.peer()) as peer:
        log.store.copy_from(peer)
    with log.history() as history:
        assert history.work_statuses([run]).value[0].status.result == "55"


def test_failure_that_is_stored_before_its_next_try_is_no_end(log):
    run = log.builder.enqueue("fib")
    log.store.catch_up(log.write())
    fail(log.builder, run)
    log.store.advance(log.write(), max_bytes=1)
    with log.store.reading() as history:
        assert history.row(run).value.status == "Failed"
        with pytest.raises(HistoryUnavailable):
            history.work_statuses([run])


@pytest.mark.slow
def test_long_results_need_memory(log):
    ids = []
    for _ in range(200):
        ids.append(run := log.builder.enqueue("fib"))
        log.builder.append((runs.RunBound(run, run.hex()), runs.ResultKept(run, b"x" * 4096), runs.RunSucceeded(run)))
    with log.history() as history:
        assert [each.status.result for each in history.work_statuses(ids).value] == ["x" * 4096] * 200
    with log.history(take_memory=lambda _: False) as history:
        assert len(history.work_statuses(ids[:50]).value) == 50
        with pytest.raises(HistoryUnavailable, match="Ask for fewer"):
            history.work_statuses(ids)
