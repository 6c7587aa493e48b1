"""Retention: the log starts at a snapshot whatever is dropped, for whatever reason, and after any crash."""

from random import Random

import pytest

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.log_reader import LogReader
from slimjobs.eventlog.storage.log_start import log_start_names
from slimjobs.eventlog.storage.pages import Compacted
from slimjobs.eventlog.storage.requests import ApplyRetention, LogStart, SnapshotPublished
from slimjobs.eventlog.storage.retention import UNCOUNTED_STORE_BYTES, Retention
from slimjobs.eventlog.storage.segments import segment_names
from slimjobs.eventlog.storage.snapshots import snapshot_indices, snapshot_name
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.eventlog.storage.worker import DiskWorker
from tests.eventlog.storage.support.entries import append, entries, install, opened, snapshot, state
from tests.support.simulated_files import PowerLost, SimulatedFiles

DAY = 86_400


def open_storage(files, **retention):
    return opened(files, StorageOptions(segment_bytes=900, retention=Retention(**retention)))


def filled(files, **retention):
    """100 entries in segments of 15, with a snapshot after every tenth."""
    storage = open_storage(files, **retention)
    storage.write_hard_state(state(1))
    for last in range(5, 101, 5):
        append(storage, entries(last - 4, last, size=30))
        if last % 10 == 0:
            snapshot(storage, last)
            storage.publish(Index(last))
    return storage


def age_through(files, monkeypatch, index):
    """Lets the snapshots up to this index be older than the default retention."""
    old = {snapshot_name(each) for each in range(index + 1)}
    monkeypatch.setattr(files, "age_seconds", lambda name: 31 * DAY if name in old else 1)


def replayable_start(files):
    """The first retained index, after checking that a state precedes it and that all entries follow."""
    reader = LogReader(files)
    assert reader.verify().usable
    first, replayable = reader.start()
    assert first == replayable == reader.stat().first_index
    assert first == 1 or first - 1 in snapshot_indices(files)
    assert [entry.index for entry in reader.entries()] == list(range(first, 101))
    return first


@pytest.mark.parametrize("size", range(0, 8000, 700))
def test_size_limit_keeps_start_snapshot(size):
    files = SimulatedFiles()
    storage = filled(files, bytes=size)
    first = replayable_start(files)
    assert first <= 91
    assert storage.log_start == (LogStart(first - 1, DropReason.SIZE) if first > 1 else LogStart())
    history = segment_names(files)[:-1] + [snapshot_name(index) for index in snapshot_indices(files)[2:]]
    assert sum(map(files.size_of, history)) <= size + 900


def test_one_old_snapshot_is_kept_for_each_segment():
    files = SimulatedFiles()
    filled(files)
    assert replayable_start(files) == 1
    assert 2 < len(snapshot_indices(files)) <= len(segment_names(files)) + 1 < 10


def test_age_applies_without_a_new_snapshot(monkeypatch):
    files, responses = SimulatedFiles(), []
    filled(files).close()
    start = sorted(snapshot_indices(files))[2]
    age_through(files, monkeypatch, start)
    storage = open_storage(files)
    DiskWorker(storage, responses.extend).serve([ApplyRetention()])
    assert replayable_start(files) == start + 1
    assert responses[-2:] == [LogStart(start, DropReason.AGE), SnapshotPublished(100, 91)]
    assert storage.pages().read(Index(1), None, Index(100), 1000) == Compacted(start + 1, False)


def test_size_limit_waits_for_the_history_store():
    files = SimulatedFiles()
    files.replace("history.sqlite", bytes(UNCOUNTED_STORE_BYTES + 6000))
    storage = filled(files, bytes=6000)
    assert replayable_start(files) == 1
    cut = sorted(snapshot_indices(files))[2]
    storage.size_budget.store_start = cut + 1
    DiskWorker(storage, lambda _: None).serve([ApplyRetention()])
    assert replayable_start(files) == cut + 1


def test_small_history_store_does_not_count():
    starts = []
    for store_bytes in (0, UNCOUNTED_STORE_BYTES):
        files = SimulatedFiles()
        files.replace("history.sqlite", bytes(store_bytes))
        filled(files, bytes=3000)
        starts.append(replayable_start(files))
    assert 1 < starts[0] == starts[1] < 91


def test_full_volume_keeps_start_snapshot():
    files = SimulatedFiles()
    storage = filled(files)
    files.volume_bytes = files.capacity = files.used
    storage.reclaim()
    assert storage.log_start == LogStart(100, DropReason.SPACE)
    assert replayable_start(files) == 101


def test_only_a_full_volume_drops_what_is_not_archived(monkeypatch):
    files = SimulatedFiles()
    filled(files).close()
    start = sorted(snapshot_indices(files))[2]
    age_through(files, monkeypatch, 100)
    storage = open_storage(files, bytes=0)
    DiskWorker(storage, lambda _: None).serve([ApplyRetention(archived=start + 1)])
    assert replayable_start(files) == start + 1
    files.volume_bytes = files.capacity = files.used
    storage.reclaim()
    assert storage.log_start == LogStart(100, DropReason.SPACE)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("steps", range(1, 12))
def test_power_loss_keeps_start_snapshot(steps, monkeypatch):
    for seed in range(8):
        files = SimulatedFiles()
        storage = filled(files)
        age_through(files, monkeypatch, 100)
        files.steps_to_power_loss = steps
        with pytest.raises(PowerLost):  # noqa: PT012 - the point of failure varies
            storage.apply_retention()
            raise PowerLost
        files.crash(Random(seed))
        assert replayable_start(files) in (1, 91)
        open_storage(files).apply_retention()
        assert replayable_start(files) == 91
        assert snapshot_indices(files) == [100, 90]
        assert len(segment_names(files)) <= 2


def test_installed_snapshot_becomes_the_start():
    files = SimulatedFiles()
    storage = filled(files)
    install(storage, 200)
    storage.append(None, entries(201, 202), restart_after=Index(200))
    assert storage.log_start == LogStart(200, DropReason.REPLACED)
    assert snapshot_indices(files) == [200]


def test_released_directory_ages_by_segment(monkeypatch):
    files = SimulatedFiles()
    filled(files).close()
    for name in [*log_start_names(files), *map(snapshot_name, snapshot_indices(files)[2:])]:
        files.remove(name)
    before = segment_names(files)
    monkeypatch.setattr(files, "age_seconds", lambda name: 31 * DAY if name in before[:2] else 1)
    storage = open_storage(files)
    storage.apply_retention()
    assert segment_names(files) == before
    append(storage, entries(101, 101))
    snapshot(storage, 101)
    storage.publish(Index(101))
    assert segment_names(files)[0] == before[2]
    assert LogReader(files).start() == (storage.log_start.dropped + 1, 91)
