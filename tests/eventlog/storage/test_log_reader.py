"""`log cat|verify|stat` read beside a running node, without its lock, and do not trust what is half written."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage.errors import Damage, NotALog
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.identity import read_identity
from slimjobs.eventlog.storage.log_reader import LogReader, read_log
from slimjobs.eventlog.storage.segments import SegmentScan, segment_names
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from tests.eventlog.storage.support.entries import INCARNATION, append, entries, opened, snapshot, state
from tests.support.simulated_files import SimulatedFiles

OPTIONS = StorageOptions(segment_bytes=4096)


def node(files: SimulatedFiles | DirectoryOnDisk) -> Storage:
    storage = opened(files, OPTIONS)
    storage.write_hard_state(state(1, 4))
    for first in range(1, 200, 10):
        append(storage, entries(first, first + 9))
    snapshot(storage, 150)
    storage.publish(Index(150))
    return storage


def test_locked_log_is_readable(tmp_path: Path) -> None:
    storage = node(DirectoryOnDisk(tmp_path))
    reader = read_log(tmp_path)
    assert list(reader.entries()) == entries(1, 200)
    assert list(reader.entries(Index(190))) == entries(190, 200)
    assert reader.verify().usable
    stat = reader.stat()
    assert (stat.incarnation, stat.hard_state, stat.snapshots) == (INCARNATION, state(1, 4), (150,))
    assert (stat.first_index, stat.last_index, stat.batches) == (1, 200, 20)
    append(storage, entries(201, 210))
    assert reader.verify().last_index == 210
    storage.close()


def test_new_log_is_empty_and_usable(tmp_path: Path) -> None:
    opened(DirectoryOnDisk(tmp_path)).close()
    reader = read_log(tmp_path)
    assert (reader.stat().first_index, reader.stat().last_index) == (1, 0)
    assert reader.verify().usable
    assert list(reader.entries()) == []


def test_directory_without_log_is_rejected(tmp_path: Path) -> None:
    for directory in (tmp_path, tmp_path / "missing"):
        with pytest.raises(NotALog, match="holds no event log"):
            read_log(directory)
    assert list(tmp_path.iterdir()) == []


def test_partial_tail_is_ignored() -> None:
    files = SimulatedFiles()
    storage = node(files)
    last = storage.last_index
    storage.append(None, entries(last + 1, last + 3))
    name = [name for name in files.names() if name.startswith("segment")][-1]
    files.flip(name, len(files.contents(name).rstrip(b"\0")) - 1)
    result = LogReader(files).verify()
    assert result.usable
    assert result.torn is not None
    assert list(LogReader(files).entries()) == entries(1, last)


def test_entries_before_damage_are_read() -> None:
    files = SimulatedFiles()
    node(files).close()
    files.flip("segment-000000000001.log", 3000)
    reader = LogReader(files)
    result = reader.verify()
    assert not result.usable
    assert "segment-000000000001.log is damaged at byte" in str(result.damage[0])
    read: list[Entry] = []
    with pytest.raises(Damage):
        read.extend(reader.entries())
    assert read == entries(1, len(read))
    assert 30 < len(read) < 70


@pytest.mark.parametrize("name", ["hard-state", "marker", "snapshot-00000000000000000150.snap"])
def test_damage_outside_segments_is_found(name: str) -> None:
    files = SimulatedFiles()
    node(files).close()
    files.replace(name, b"\1" * len(files.contents(name)))
    (damage,) = LogReader(files).verify().damage
    assert damage.file.endswith(name)


@pytest.mark.parametrize("name", ["hard-state", "marker"])
def test_missing_slot_file_is_found(name: str) -> None:
    files = SimulatedFiles()
    node(files).close()
    files.remove(name)
    (damage,) = LogReader(files).verify().damage
    assert f"{name} is damaged at byte 0: found no file" in str(damage)


def test_stat_needs_hard_state() -> None:
    files = SimulatedFiles()
    node(files).close()
    files.remove("hard-state")
    with pytest.raises(Damage, match="hard-state is damaged at byte 0: found no file"):
        LogReader(files).stat()


def test_gap_before_log_is_damage() -> None:
    files = SimulatedFiles()
    node(files).close()
    files.remove("snapshot-00000000000000000150.snap")
    files.remove("segment-000000000001.log")
    (damage,) = LogReader(files).verify().damage
    assert "expected index 1, the first that no snapshot holds" in str(damage)


def test_reader_scans_again_only_when_files_change() -> None:
    files = SimulatedFiles()
    storage, reader = node(files), LogReader(files)
    last = reader.stat().last_index
    storage.append(None, entries(last + 1, last + 1))
    assert [*reader.entries()][-1].index == last
    snapshot(storage, storage.last_index)
    storage.publish(storage.last_index)
    assert reader.stat().last_index == [*reader.entries()][-1].index == last + 1


def test_reused_scan_outlasts_a_truncation() -> None:
    files = SimulatedFiles()
    storage, reader = node(files), LogReader(files)
    storage.preallocate()
    names, before = files.names(), [*reader.entries()]
    append(storage, entries(196, 205, term=2), truncate_after=195)
    assert files.names() == names
    assert [*reader.entries()] == before
    assert reader.verify().usable
    assert [*reader.entries()] == entries(1, 195) + entries(196, 205, term=2)


def test_scan_tolerates_shrinking_segment(monkeypatch: pytest.MonkeyPatch) -> None:
    files = SimulatedFiles()
    node(files).close()
    name, key, size = segment_names(files)[0], read_identity(files).key, files.size
    found = [batch.header for batch in SegmentScan(files, name, key)]
    files.replace(name, files.contents(name).rstrip(b"\0"))
    monkeypatch.setattr(files, "size", lambda file: size(file) + 4096)  # as it was before the node closed it
    scan = SegmentScan(files, name, key)
    assert [batch.header for batch in scan] == found
    assert scan.error is None


def test_interleaved_writes_are_not_damage(monkeypatch: pytest.MonkeyPatch) -> None:
    files = SimulatedFiles()
    storage, read = node(files), files.read
    reader, before = LogReader(files), storage.last_index

    def read_while_it_writes(file: int, size: int, offset: int) -> bytes:
        content = read(file, size, offset)
        for index in (storage.last_index + 1, storage.last_index + 2):
            storage.append(None, entries(index, index))
            storage.sync()
        storage.update_marker()
        return content

    monkeypatch.setattr(files, "read", read_while_it_writes)
    result = reader.verify()
    assert result.damage == ()
    assert before <= result.last_index <= storage.last_index


def test_concurrent_writer_is_not_damage(tmp_path: Path) -> None:
    storage = node(DirectoryOnDisk(tmp_path))
    stop = threading.Event()

    def write() -> None:
        while not stop.is_set():
            first = storage.last_index + 1
            storage.append(None, entries(first, first + 4))
            storage.sync()
            storage.update_marker()
            if storage.last_index % 200 == 0:
                snapshot(storage, storage.last_index)
                storage.publish(storage.last_index)
            if storage.last_index % 350 == 0:
                storage.append(Index(storage.last_index - 1), [])
                storage.append(None, entries(storage.last_index + 1, storage.last_index + 1))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        reader = read_log(tmp_path)
        seen = [reader.verify() for _ in range(30)]
    finally:
        stop.set()
        writer.join()
    assert [result.damage for result in seen] == [()] * 30
    storage.close()
