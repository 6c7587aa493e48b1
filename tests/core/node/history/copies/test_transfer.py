"""Copying older history between stores: it continues where it stopped, and claims no more than it got."""

from contextlib import closing
from random import Random

import pytest

from slimjobs.core.node.history.api import HistoryIncomplete
from slimjobs.core.node.history.copies import transfer
from slimjobs.core.ports import Phase
from slimjobs.projections.history.views import HistoryStart, RetrySkips, RunFilter
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import all_pages, assert_equals_fold

RUNS, HOUR_MS = 30, 3_600_000


@pytest.fixture
def log(tmp_path, monkeypatch):
    """A log with a deleted run in each hour and a snapshot after every tenth. Its own store begins at the last one."""
    monkeypatch.setattr(transfer, "CHUNK_BYTES", 300)
    monkeypatch.setattr(transfer, "SCAN_ROWS", 4)
    builder = LogBuilder()
    builder.configure(CONFIGURATIONS[0])
    job = next(name for name in builder.state.current if name != "default")
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        for number in range(1, RUNS + 1):
            builder.wait(3600)
            builder.delete(job, builder.enqueue(job))
            if number % 10 == 0:
                log.snapshot()
        log.first = log.snapshots[-1] + 1
        log.store.catch_up(log.write())
        yield log


def peer_from(log, first):
    return closing(log.peer(first))


def copy(log, peer, chunks=1000, max_age_ms=transfer.NO_LIMIT):
    """Returns the number of chunks."""
    return log.store.copy_from(peer, chunks=chunks, copy=transfer.PeerCopy(max_age_ms))


def checked(log):
    """The start of the history and its number of runs, after comparing it with the log."""
    with log.history() as reader:
        return assert_equals_fold(reader, log.records), len(list(all_pages(reader.runs, RunFilter())))


def test_copy_continues_after_a_restart(log):
    with peer_from(log, 1) as peer:
        whole = copy(log, peer)
        log.store.remove()
        log.store.catch_up(log.write())
        copy(log, peer, chunks=5)
        log.store.close()
        log.store.catch_up(log.write())
        assert copy(log, peer) == whole - 5
    assert checked(log) == (HistoryStart(), RUNS)


def test_copy_from_two_peers_takes_later_start(log):
    later = log.snapshots[0] + 1
    with peer_from(log, later) as short, peer_from(log, 1) as whole:
        while checked(log)[1] < 20:
            copy(log, short, chunks=1)
        copy(log, short, chunks=1)  # the end of its runs
        while log.store.writer.progress.backfill:
            copy(log, whole, chunks=1)
        assert checked(log)[0].index == later
        copy(log, whole)
    assert checked(log) == (HistoryStart(), RUNS)


def test_copy_leaves_out_runs_beyond_the_own_retention(log):
    with peer_from(log, 1) as peer:
        copy(log, peer, max_age_ms=7 * HOUR_MS + 1000)
        start, runs = checked(log)
        assert (runs, start.at > 0) == (8, True)
        assert copy(log, peer, max_age_ms=7 * HOUR_MS + 1000) == 0
    assert checked(log) == (start, runs)


def test_copy_tells_who_wrote_the_overrides_of_a_run_from_a_snapshot(tmp_path):
    builder = LogBuilder()
    builder.configure({})
    builder.enqueue("default")
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        log.snapshot()
        log.first = log.snapshots[-1] + 1
        log.store.catch_up(log.write())
        with peer_from(log, 1) as peer:
            copy(log, peer)
        with log.history() as reader:
            selection = reader.retry_sources(RunFilter(), RetrySkips(), 1, 0).value
            assert [each.trusted for each in selection.sources] == [True]


@pytest.mark.parametrize("seconds", [0, 1])
def test_copy_has_a_deleted_run_that_was_still_stopping_at_the_snapshot(tmp_path, seconds):
    builder = LogBuilder()
    builder.configure({})
    run = builder.enqueue("default")
    builder.observe(run, Phase.RUNNING)
    builder.delete("default", run)
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        log.first = log.snapshot() + 1
        log.store.catch_up(log.write())
        builder.wait(seconds)
        builder.observe_gone(run)
        with peer_from(log, 1) as peer:
            copy(log, peer)
        assert checked(log) == (HistoryStart(), 1)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("seed", range(10))
def test_copy_from_a_peer_that_is_ahead_has_every_run_although_the_time_stands_still(tmp_path, seed):
    """The log's time stands still while the clock is behind it."""
    random, builder = Random(seed), LogBuilder()
    builder.configure(CONFIGURATIONS[0])
    builder.now -= 365 * 24 * HOUR_MS

    def act(count):
        builder.run_steps([[random.randrange(1000) for _ in range(3)] for _ in range(count)])

    act(200)
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        log.first = log.snapshot() + 1
        log.store.catch_up(log.write())
        act(50)
        builder.drain()
        with peer_from(log, 1) as peer:
            copy(log, peer)
            assert checked(log) == (HistoryStart(), peer.writer.tables.number("SELECT count(*) FROM runs"))


def test_peer_passes_on_an_unfinished_copy(log):
    own_first, from_unfinished = log.first, transfer.PeerCopy()
    with peer_from(log, 1) as whole, closing(log.peer(own_first, "unfinished")) as unfinished:
        log.store.copy_from(unfinished, copy=from_unfinished)
        assert (from_unfinished.is_exhausted, checked(log)[1]) == (True, 0)
        unfinished.copy_from(whole, chunks=6)
        copied = unfinished.writer.tables.number("SELECT count(*) FROM runs")
        assert 0 < copied < RUNS

        log.store.copy_from(unfinished, copy=from_unfinished)
        start, runs = checked(log)
        assert (start.index, runs) == (own_first, copied)
        assert log.store.copy_from(unfinished, copy=from_unfinished) == 1, "nothing is sent twice"

        unfinished.copy_from(whole)
        log.store.copy_from(unfinished, copy=from_unfinished)
    assert checked(log) == (HistoryStart(), RUNS)


def test_copy_of_a_gap_leaves_out_what_is_long_before_it(log):
    job = log.builder.runs[0][0]
    with peer_from(log, 1) as peer:
        whole = copy(log, peer)
    log.builder.delete(job, log.builder.enqueue(job))
    log.drop_before(log.snapshot() + 1)
    start, runs = checked(log)
    assert (len(start.gaps), runs) == (1, RUNS)
    with peer_from(log, 1) as peer:
        assert copy(log, peer) < whole / 2
    assert checked(log) == (HistoryStart(), RUNS + 1)


def test_selection_for_an_action_is_refused_if_the_copy_may_change_it(log):
    job = log.builder.runs[0][0]
    log.builder.enqueue(job)
    log.drop_before(log.snapshot() + 1)
    log.builder.wait(1)
    after_gap, since = log.builder.enqueue(job), log.builder.now
    skips = RetrySkips()
    with log.history(is_copying=True) as reader:
        for refused in (
            lambda: reader.retry_counts(RunFilter(job), skips),
            lambda: reader.retry_sources(RunFilter(ids=(log.builder.runs[0][1],)), skips, 1, 0),
            lambda: reader.listed_ids(RunFilter(caller="alice"), 10),
        ):
            with pytest.raises(HistoryIncomplete):
                refused()
        assert len(reader.retry_sources(RunFilter(ids=(after_gap,)), skips, 1, 0).value.sources) == 1
        assert not reader.listed_ids(RunFilter(caller="alice", from_ms=since, strict_from=True), 10).value
