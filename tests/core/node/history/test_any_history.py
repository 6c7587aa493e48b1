"""The store equals a fold of the log after any crash, rebuild, retention, trimming or copy from a peer."""

import random
import shutil
import tempfile
from contextlib import closing, suppress
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from slimjobs.core.decide.decision import Limits
from slimjobs.core.node.history.copies import transfer
from slimjobs.core.node.history.store.schema import wal_of
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.core.node.history.store.trimming import trim_by_age, trim_by_size
from slimjobs.projections.history import rules
from slimjobs.projections.history.views import HistoryStart, RunFilter
from tests.core.decide.support.log_builder import CONFIGURATIONS, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory
from tests.core.node.history.support.oracle import all_pages, assert_equals_fold, ids_of
from tests.seeds import seeds

LIMITS = Limits(queued_jobs=12, finished_jobs=3)
ROUNDS = st.lists(
    st.tuples(st.lists(st.tuples(*[st.integers(0, 20)] * 3), max_size=15), st.integers(0, 20), st.integers(0, 20)),
    max_size=15,
)


class Killed(Exception):
    pass


def advance(log, number):
    log.store.advance(log.write(), 1 + 5 * number**2)


def die_in_a_transaction(log, _):
    with suppress(Killed), patch.object(Tables, "add_sums", side_effect=Killed):
        log.store.advance(log.write())
    log.store.close()


def lose_power(log, number):
    """Keep the file, and only the beginning of its write-ahead log."""
    if log.store.writer is not None:
        path = log.store.path
        shutil.copy(path, path.with_name("kept"))
        wal = wal_of(path).read_bytes() if wal_of(path).exists() else b""
        log.store.close()
        path.with_name("kept").rename(path)
        wal_of(path).write_bytes(wal[: len(wal) * number // 20])


def retain(log, number):
    """Drop the log up to a snapshot, or up to some records before it as 0.1.0 does."""
    if log.snapshots:
        log.drop_before(log.snapshots[number % len(log.snapshots)] + 1 - number % 3 * 6)


def trim(log, number):
    if (writer := log.store.writer) is not None and number % 2:
        trim_by_size(writer, 50 * number)
    elif writer is not None:
        trim_by_age(writer, log.builder.now - 1000 * number, log.first)


def backfill(log, chunks=10_000, first=1):
    """Copy from a peer whose log began at this index."""
    log.store.catch_up(log.write())
    with closing(log.peer(first)) as peer, patch.object(transfer, "CHUNK_BYTES", 1000):
        log.store.copy_from(peer, chunks)


def backfill_from_later_peer(log, number):
    if log.snapshots:
        backfill(log, first=log.snapshots[number % len(log.snapshots)] + 1)


def install_snapshot(log, _):
    log.drop_before(log.snapshot() + 1)


def go_back(log, _):
    if (writer := log.store.writer) is not None and writer.index > 0:
        writer.progress.dropped, writer.progress.dropped_unfinished = HistoryStart(), False
        writer.go_back_to_snapshot()


FAULTS = (
    advance,
    lambda log, _: log.snapshot(),
    retain,
    advance,
    die_in_a_transaction,
    lose_power,
    lambda log, _: log.store.remove(),
    trim,
    lambda log, _: log.snapshot(),
    lambda log, _: log.store.catch_up(log.write()),
    backfill,
    backfill_from_later_peer,
    install_snapshot,
    install_snapshot,
    go_back,
)


def play(rounds):
    builder = LogBuilder(LIMITS)
    builder.configure(CONFIGURATIONS[0])
    with (
        tempfile.TemporaryDirectory() as directory,
        closing(LoggedDirectory(Path(directory), builder)) as log,
        patch.object(rules, "SLICE_EVENTS", 5),
    ):
        for steps, fault, number in rounds:
            builder.run_steps(steps)
            FAULTS[fault % len(FAULTS)](log, number)
            if (
                log.store.writer is not None
                and log.store.writer.index > 0
                and not log.store.writer.progress.events_ahead
            ):
                with log.store.reading() as reader:
                    assert_equals_fold(reader, log.records)
        with log.history() as reader:
            assert_equals_fold(reader, log.records)
        builder.drain()
        with log.history() as reader:
            assert_equals_fold(reader, log.records)
        assert not log.store.writer.progress.loads


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(ROUNDS)
@example([([], FAULTS.index(each), 0) for each in (advance, advance, advance, go_back, advance, advance)])
def test_store_equals_fold(rounds):
    play(rounds)


def random_steps(rng, count):
    return [(rng.randrange(14), rng.randrange(21), rng.randrange(21)) for _ in range(count)]


@pytest.mark.parametrize("seed", seeds(20, fast=1))
def test_store_equals_fold_of_long_history(seed):
    rng = random.Random(seed)
    play([(random_steps(rng, 8), rng.randrange(len(FAULTS)), rng.randrange(21)) for _ in range(30)])


def runs_without_waits(reader):
    runs = ids_of(all_pages(reader.runs, RunFilter()))
    return [(replace(reader.run(run).value, waits=()), reader.row(run).value.listed) for run in runs]


@pytest.mark.parametrize("keeps_store", [False, True])
@pytest.mark.parametrize("seed", seeds(10, fast=1))
def test_backfill_gives_the_history_of_the_whole_log(tmp_path, seed, keeps_store):
    rng, builder = random.Random(seed), LogBuilder(LIMITS)
    builder.configure(CONFIGURATIONS[0])
    with closing(LoggedDirectory(tmp_path, builder)) as log:
        builder.run_steps(random_steps(rng, 100))
        if keeps_store:
            log.store.catch_up(log.write())
        builder.run_steps(random_steps(rng, 50))
        first = log.snapshot() + 1
        builder.run_steps(random_steps(rng, 30))
        with closing(log.peer()) as peer, peer.reading() as reader:
            whole = runs_without_waits(reader)
        log.drop_before(first)
        with log.history() as reader:
            assert assert_equals_fold(reader, log.records).index == first
        backfill(log, chunks=3)
        backfill(log)
        with log.history() as reader:
            assert assert_equals_fold(reader, log.records) == HistoryStart()
            copied = runs_without_waits(reader)
        assert copied == whole
        assert not transfer.wanted_gaps(log.store.writer.progress)
