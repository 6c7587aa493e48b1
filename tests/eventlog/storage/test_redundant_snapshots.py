"""Opening a full directory of release 0.1.0, whose snapshots lie in the middle of its only segment."""

from random import Random

import pytest

from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage import space
from slimjobs.eventlog.storage.log_start import log_start_names
from slimjobs.eventlog.storage.segments import segment_name, segment_names
from slimjobs.eventlog.storage.snapshots import snapshot_indices
from slimjobs.eventlog.storage.store import Storage
from slimjobs.eventlog.storage.writer import SEGMENT_BYTES
from tests.eventlog.storage.support.entries import INCARNATION, header
from tests.eventlog.storage.support.filling import MIB, open_storage, take_snapshot, write
from tests.support.simulated_files import PowerLost, SimulatedFiles


@pytest.fixture(autouse=True)
def large_first_segment(monkeypatch):
    monkeypatch.setattr(space, "FIRST_SEGMENT_BYTES", SEGMENT_BYTES)


def release_directory(*, step=35, tail=2, free=MIB, is_marked=False):
    """Two snapshots, `step` entries apart, and `tail` entries after them."""
    files = SimulatedFiles()
    storage = open_storage(files)
    for _ in range(2):
        write(storage, step)
        take_snapshot(storage)
    write(storage, tail)
    storage.close()
    for name in [segment_names(files)[-1], *(() if is_marked else log_start_names(files))]:
        files.remove(name)
    files.sync_names()
    files.volume_bytes = files.used + free
    return files


def indices(storage):
    return [entry.index for entry in storage.entries(storage.first_index)]


def test_log_replaces_snapshots_that_free_nothing():
    files = release_directory()
    storage = Storage.open(files, INCARNATION)
    assert not snapshot_indices(files)
    assert storage.report.removed_snapshots == (70, 35)
    assert storage.snapshot is None
    assert indices(storage) == list(range(1, 73))

    storage.reclaim()
    write(storage, 1)
    take_snapshot(storage)
    assert segment_name(1) not in files.names()


@pytest.mark.parametrize(
    "directory",
    [{"free": 100 * MIB}, {"tail": 0}, {"step": 45}, {"is_marked": True}],
    ids=["ample space", "at the end of the log", "in the second segment", "of a later release"],
)
def test_other_snapshots_stay(directory):
    files = release_directory(**directory)
    before = snapshot_indices(files)
    storage = Storage.open(files, INCARNATION)
    assert snapshot_indices(files) == before
    assert storage.snapshot.index == before[0]


def test_fetched_snapshot_that_contradicts_the_log_stays():
    files = release_directory(free=100 * MIB)
    storage = Storage.open(files, INCARNATION)
    writer = storage.snapshot_writer(header(71, term=2))
    writer.write(b"state")
    assert writer.finish() is None
    storage.publish(Index(71))
    storage.close()
    for name in log_start_names(files):
        files.remove(name)
    files.volume_bytes = files.used + MIB
    assert Storage.open(files, INCARNATION).snapshot.index == 71


@pytest.mark.slow
def test_power_loss_during_the_removal_loses_nothing():
    for steps in range(1, 100):
        files = release_directory()
        files.steps_to_power_loss = steps
        try:
            Storage.open(files, INCARNATION)
        except PowerLost:
            files.crash(Random(steps))
            assert indices(Storage.open(files, INCARNATION)) == list(range(1, 73))
        else:
            assert steps > 2
            return
    pytest.fail("the directory never opened")
