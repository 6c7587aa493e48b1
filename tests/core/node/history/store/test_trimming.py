"""The limits of a node's store."""

import os
import time
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from slimjobs.core.node.history.copies.transfer import wanted_gaps
from slimjobs.core.node.history.queries.conditions import ALL_ROWS
from slimjobs.core.node.history.queries.reader import HistoryReader
from slimjobs.core.node.history.store import limits
from slimjobs.core.node.history.store.limits import (
    BoundedWriter,
    NodeState,
    NoSpace,
    StoreDisplaced,
    ballast_of,
    size_limit,
)
from slimjobs.core.node.history.store.schema import STORE_NAME, open_for_reading, store_bytes
from slimjobs.core.node.history.store.writer import LogSource
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import EntryKind, HardState, Membership
from slimjobs.eventlog.storage import retention as retention_module
from slimjobs.eventlog.storage.files import Volume
from slimjobs.eventlog.storage.log_reader import read_log
from slimjobs.eventlog.storage.pages import PageReader
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.fold import apply
from slimjobs.projections.history.views import HistoryStart, RunFilter
from slimjobs.projections.snapshot import snapshot_frames
from slimjobs.projections.state import State
from tests.core.decide.support.log_builder import FIB, LogBuilder
from tests.core.node.history.support.logs import LoggedDirectory, UnsyncedDirectory
from tests.core.node.history.support.month import write_month
from tests.core.node.history.support.oracle import all_pages, assert_equals_fold, ids_of

MIB = 1 << 20


class SmallVolume(UnsyncedDirectory):
    """A volume of `total` bytes, of which the log and other files leave `spare` to the store."""

    total = spare = 64 * MIB

    @property
    def store_bytes(self):
        ballast = ballast_of(self._directory / STORE_NAME)
        return store_bytes(self._directory / STORE_NAME) + (ballast.stat().st_size if ballast.exists() else 0)

    def fill(self):
        self.spare = self.store_bytes

    def volume(self):
        return Volume(self.total, max(0, self.spare - self.store_bytes))


@contextmanager
def month_of(directory, runs, retention):
    write_month(directory, runs)
    files = SmallVolume(directory)
    with closing(Storage.open(files, "0" * 32)) as storage:
        log = LogSource(files, storage.incarnation, storage.pages(), storage.last_index, storage.size_budget)
        with closing(BoundedWriter(directory / STORE_NAME, log, retention)) as writer:
            yield writer, log, [(entry.index, decode_record(entry.payload)) for entry in storage.entries(2)]


def settle(writer, log, directory, now_ms=None, demanded_bytes=0):
    """Returns the greatest size of the store on the way."""
    peak = 0
    node = NodeState(log.last_index, now_ms or time.time_ns() // 1_000_000, EVENT_LEVEL, demanded_bytes)
    while writer.step(node):
        peak = max(peak, store_bytes(directory / STORE_NAME))
    return peak


def checked(directory, records):
    """The start of the history and its number of runs, after comparing it with the log."""
    with closing(open_for_reading(directory / STORE_NAME)) as connection:
        reader = HistoryReader(connection, ALL_ROWS)
        return assert_equals_fold(reader, records), reader.tables.number("SELECT count(*) FROM runs")


@pytest.mark.slow
def test_store_takes_a_share_of_a_small_volume(tmp_path):
    with month_of(tmp_path, 4000, Retention()) as (writer, log, records):
        log.files.total = log.files.spare = 6 * MIB
        limit = size_limit(log.files.volume(), Retention().bytes)
        assert settle(writer, log, tmp_path) <= 1.25 * limit
        assert limit / 2 < store_bytes(tmp_path / STORE_NAME) <= limit < 2 * MIB
        start, _ = checked(tmp_path, records)
        assert 1 < start.index < log.last_index - 2000
        assert not start.partial
        assert not writer.progress.space_lost_at


@pytest.mark.slow
def test_full_volume_costs_only_what_the_log_needs(tmp_path):
    with month_of(tmp_path, 3000, Retention()) as (writer, log, records):
        files, now = log.files, time.time_ns() // 1_000_000
        settle(writer, log, tmp_path)
        size = files.store_bytes

        def count():
            return writer.tables.number("SELECT count(*) FROM runs")

        files.fill()
        for demanded_bytes in (0, size + MIB, limits.BALLAST_BYTES // 2):  # not needed, no help, or enough without rows
            settle(writer, log, tmp_path, now, demanded_bytes)
            assert (count(), writer.progress.space_lost_at) == (3000, 0)

        settle(writer, log, tmp_path, now)
        demanded_bytes = files.volume().free + size // 5
        settle(writer, log, tmp_path, now, demanded_bytes)
        assert demanded_bytes <= files.volume().free < demanded_bytes + size // 20
        start, left = checked(tmp_path, records)
        assert (1500 < left < 3000, start.partial, writer.progress.space_lost_at) == (True, False, now)

        files.spare -= size // 10  # another process takes what was freed
        settle(writer, log, tmp_path, now + 1000, demanded_bytes)
        assert count() == left
        assert not wanted_gaps(writer.progress)

        files.spare = files.total
        settle(writer, log, tmp_path, now + 2000)
        assert [gap.end for gap in wanted_gaps(writer.progress)] == [start.index]
        assert checked(tmp_path, records) == (start, left)

        files.fill()
        with pytest.raises(StoreDisplaced):
            settle(writer, log, tmp_path, now + 3000, files.store_bytes - 1000)


def test_store_waits_for_space_and_then_continues(tmp_path):
    with month_of(tmp_path, 100, Retention()) as (writer, log, records):
        settle(writer, log._replace(last_index=log.last_index // 2), tmp_path)
        log.files.spare = 0
        with pytest.raises(NoSpace):
            settle(writer, log, tmp_path)
        log.files.spare = log.files.total
        settle(writer, log, tmp_path)
        assert checked(tmp_path, records) == (HistoryStart(), 100)


@pytest.mark.slow
def test_old_runs_are_dropped_once_the_log_has_dropped_them(tmp_path, monkeypatch):
    now = time.time_ns() // 1_000_000
    with month_of(tmp_path, 290, Retention(days=10)) as (writer, log, records):
        settle(writer, log, tmp_path, now)
        assert writer.progress.start.index == 1
        later = PageReader(log.files, bytes.fromhex(log.incarnation), log.last_index - 100)
        monkeypatch.setattr(log.pages, "read", later.read)
        settle(writer, log, tmp_path, now + 60_000)
        with closing(open_for_reading(tmp_path / STORE_NAME)) as connection:
            reader = HistoryReader(connection, ALL_ROWS)
            assert now - 10.2 * DAY_MS < assert_equals_fold(reader, records).at <= now - 10 * DAY_MS + 60_000
            assert len(all_pages(reader.runs, RunFilter())) == 99


@pytest.mark.slow
def test_huge_record_stays_within_limit(tmp_path):
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    builder.trigger(*["fib"] * 10_000)
    with closing(LoggedDirectory(tmp_path, builder)) as logged:
        logged.write()
        log = logged.source()._replace(files=SmallVolume(tmp_path))
        log.files.total = log.files.spare = 4 * MIB
        with closing(BoundedWriter(tmp_path / STORE_NAME, log, Retention())) as writer:
            assert settle(writer, log, tmp_path) <= 1.25 * size_limit(log.files.volume(), 0)
        with logged.store.reading() as reader:
            newest = reader.runs(RunFilter(), 1)
            assert (ids_of(newest.value)[0], newest.start.partial) == (builder.runs[-1][1], True)


@contextmanager
def starting_at_snapshot(directory, runs):
    """A new store on a volume of 10 MiB, whose log begins after a snapshot with queued runs."""
    builder = LogBuilder()
    builder.configure({"fib": FIB})
    builder.trigger(*["fib"] * runs, overrides=Overrides(args=("x" * 300,)))
    with closing(LoggedDirectory(directory, builder)) as logged:
        log = logged.source(logged.snapshot() + 1)._replace(files=SmallVolume(directory), last_index=logged.write())
        log.files.total = log.files.spare = 10 * MIB
        with closing(BoundedWriter(directory / STORE_NAME, log, Retention())) as writer:
            yield writer, log


def has_open_snapshot(directory):
    files = (Path(os.path.realpath(each)) for each in Path("/proc/self/fd").iterdir())
    return any(each.parent == directory and each.suffix == ".snap" for each in files)


@pytest.mark.slow
def test_large_snapshot_stays_within_limit(tmp_path):
    with starting_at_snapshot(tmp_path, 5000) as (writer, log):
        assert settle(writer, log, tmp_path) <= 1.25 * size_limit(log.files.volume(), 0)
        assert writer.index == log.last_index


def test_store_that_stops_holds_no_snapshot_open(tmp_path):
    """The log may remove the snapshot, and gets its space only once the file is closed."""
    with starting_at_snapshot(tmp_path, 500) as (writer, log):
        writer.advance(log.last_index, 1)
        assert has_open_snapshot(tmp_path)
        log.files.spare = 0
        with pytest.raises(NoSpace):
            settle(writer, log, tmp_path)
        assert not has_open_snapshot(tmp_path)

        log.files.spare = log.files.total
        settle(writer, log, tmp_path)
        assert (writer.index, writer.tables.number("SELECT count(*) FROM runs")) == (log.last_index, 500)

        writer.go_back_to_snapshot()
        writer.advance(log.last_index, 1)
        assert has_open_snapshot(tmp_path)
    assert not has_open_snapshot(tmp_path)


def test_huge_retention_period_drops_nothing(tmp_path):
    with month_of(tmp_path, 10, Retention(days=999_999_999_999)) as (writer, log, _):
        settle(writer, log, tmp_path)
        assert writer.progress.start.index == 1


@pytest.mark.slow
def test_store_is_trimmed_before_the_log(tmp_path, monkeypatch):
    """At the size limit, the log follows the start of the store, so both cover the same period."""
    for module in (retention_module, limits):
        monkeypatch.setattr(module, "UNCOUNTED_STORE_BYTES", 0)
    retention, files = Retention(bytes=MIB), UnsyncedDirectory(tmp_path)
    write_month(tmp_path / "source", 4000)
    entries, state, snapshot_every = list(read_log(tmp_path / "source").entries()), State(), 500
    with closing(
        Storage.open(files, "0" * 32, StorageOptions(segment_bytes=32 * 1024, retention=retention))
    ) as storage:
        storage.write_hard_state(HardState(1, 1))
        log = LogSource(files, storage.incarnation, storage.pages(), 0, storage.size_budget)
        with closing(BoundedWriter(tmp_path / STORE_NAME, log, retention)) as writer:
            for batch in (entries[at : at + snapshot_every] for at in range(0, len(entries), snapshot_every)):
                storage.append(None, batch)
                for entry in batch:
                    if entry.kind is EntryKind.RECORD:
                        apply(state, entry.index, entry.payload, decode_record(entry.payload))
                settle(writer, log._replace(last_index=state.index), tmp_path)
                snapshot = storage.snapshot_writer(SnapshotHeader(state.index, 1, Membership((1,)), state.chain))
                for frame in snapshot_frames(state):
                    snapshot.write(frame)
                assert snapshot.finish() is None
                storage.publish(state.index)
                # The log can begin only at a snapshot.
                assert 0 < writer.progress.start.index - storage.log_start.dropped <= snapshot_every
            assert state.index - storage.log_start.dropped < len(entries) / 2
            assert sum(map(files.size_of, segment_names(files))) + store_bytes(tmp_path / STORE_NAME) < 1.25 * MIB
