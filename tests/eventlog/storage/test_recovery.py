"""Starting from a log with an unexpected end: a torn tail is truncated and reported, everything else is refused."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft.types import Entry, EntryKind, Index, Term
from slimjobs.eventlog.storage import batch
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from tests.eventlog.storage.support.entries import (
    SMALL,
    append,
    entries,
    entry,
    frames_of,
    header,
    log_of,
    opened,
    snapshot,
    state,
)
from tests.support.simulated_files import SimulatedFiles

LARGE_SEGMENTS = StorageOptions(segment_bytes=64 * 1024)
FIRST = "segment-000000000001.log"
SECOND = "segment-000000000002.log"
THIRD = "segment-000000000003.log"


def written(files: SimulatedFiles, *appends: tuple[int, int], options: StorageOptions = LARGE_SEGMENTS) -> Storage:
    """A new log of these batches, each synced before the next."""
    storage = opened(files, options)
    storage.write_hard_state(state(1))
    for first, last in appends:
        append(storage, entries(first, last))
    return storage


def end_of_batch(files: SimulatedFiles, name: str, number: int) -> int:
    """The offset at which this batch of the file ends."""
    content, offset = files.contents(name), 0
    for _ in range(number):
        offset += batch.HEADER_BYTES + batch.header_at(content, offset).length
    return offset


def test_torn_tail_is_truncated_and_reported() -> None:
    files = SimulatedFiles()
    written(files, (1, 3), (4, 5))
    files.kill()
    start, end = end_of_batch(files, FIRST, 1), end_of_batch(files, FIRST, 2)
    files.flip(FIRST, end - 1)
    storage = opened(files, LARGE_SEGMENTS)
    torn = storage.report.torn
    assert log_of(storage) == entries(1, 3)
    assert torn is not None
    assert (torn.file, torn.offset, torn.dropped_bytes, torn.first_index) == (FIRST, start, end - start, 4)
    append(storage, entries(4, 9, size=70))
    files.kill()
    storage = opened(files, LARGE_SEGMENTS)
    assert storage.report.torn is None
    assert log_of(storage) == entries(1, 3) + entries(4, 9, size=70)


def test_unsynced_batch_after_torn_one_is_dropped() -> None:
    files = SimulatedFiles()
    storage = written(files, (1, 3))
    storage.append(None, entries(4, 5))
    storage.append(None, entries(6, 7))
    files.kill()
    files.flip(FIRST, end_of_batch(files, FIRST, 2) - 1)
    storage = opened(files, LARGE_SEGMENTS)
    assert log_of(storage) == entries(1, 3)
    assert storage.report.torn is not None


def test_corrupt_synced_batch_is_damage() -> None:
    files = SimulatedFiles()
    written(files, (1, 3), (4, 5), (6, 7))
    files.kill()
    start, end = end_of_batch(files, FIRST, 1), end_of_batch(files, FIRST, 2)
    files.flip(FIRST, end - 1)
    with pytest.raises(Damage, match=r"batch 2 of 2 \(from index 4 on\), which is known to be durable") as refused:
        opened(files, LARGE_SEGMENTS)
    assert refused.value.offset == start


def test_missing_synced_batch_is_damage() -> None:
    files = SimulatedFiles()
    written(files, (1, 3), (4, 5), (6, 7))
    files.kill()
    content = files.contents(FIRST)
    start, end = end_of_batch(files, FIRST, 1), end_of_batch(files, FIRST, 2)
    files.replace(FIRST, content[:start] + bytes(end - start) + content[end:])
    with pytest.raises(Damage):
        opened(files, LARGE_SEGMENTS)


def test_overwritten_batch_is_damage() -> None:
    files = SimulatedFiles()
    written(files, (1, 2), (3, 4), (5, 6), (7, 8))
    files.kill()
    content = files.contents(FIRST)
    one, two, three = (end_of_batch(files, FIRST, number) for number in (1, 2, 3))
    assert two - one == three - two
    files.replace(FIRST, content[:two] + content[one:two] + content[three:])
    with pytest.raises(Damage, match="batch 2 out of order"):
        opened(files, LARGE_SEGMENTS)


def test_marker_detects_missing_tail() -> None:
    files = SimulatedFiles()
    written(files, (1, 3), (4, 5)).close()
    content = files.contents(FIRST)
    start = end_of_batch(files, FIRST, 1)
    files.replace(FIRST, content[:start] + bytes(len(content) - start))
    with pytest.raises(Damage, match="found nothing, expected batch 2 of 2"):
        opened(files, LARGE_SEGMENTS)


@pytest.mark.parametrize("name", [FIRST, SECOND, THIRD])
def test_missing_segment_is_damage(name: str) -> None:
    files = SimulatedFiles()
    written(files, (1, 10), (11, 20), (21, 30), options=SMALL).close()
    files.remove(name)
    with pytest.raises(Damage):
        opened(files)


def test_swapped_segments_are_damage() -> None:
    files = SimulatedFiles()
    written(files, (1, 10), (11, 20), (21, 30), options=SMALL).close()
    first, second = files.contents(FIRST), files.contents(SECOND)
    files.replace(FIRST, second)
    files.replace(SECOND, first)
    with pytest.raises(Damage):
        opened(files)


def test_foreign_segment_is_damage() -> None:
    files, other = SimulatedFiles(), SimulatedFiles()
    written(files, (1, 8)).close()
    storage = Storage.open(other, "f" * 32, LARGE_SEGMENTS)
    storage.write_hard_state(state(1))
    append(storage, entries(1, 8))
    files.replace(FIRST, other.contents(FIRST))
    with pytest.raises(Damage):
        opened(files, LARGE_SEGMENTS)


def test_payload_cannot_imitate_batch() -> None:
    imitation = bytearray()
    batch.encode(imitation, b"a guessed key", entries(5, 6), first=5, number=9, synced=8, previous=batch.NO_CHECKSUM)
    files = SimulatedFiles()
    storage = written(files, (1, 2))
    append(storage, [Entry(Index(3), Term(1), EntryKind.RECORD, bytes(imitation))])
    files.kill()
    files.flip(FIRST, end_of_batch(files, FIRST, 1))
    assert (
        opened(files, LARGE_SEGMENTS).last_index == 2
    )  # a torn tail; if the imitation were believed, it would prove damage


def test_missing_identity_is_damage() -> None:
    files = SimulatedFiles()
    written(files, (1, 3)).close()
    files.remove("identity")
    with pytest.raises(Damage, match="identity is damaged at byte 0: found no file, although there is a log"):
        opened(files)


def test_truncation_is_durable() -> None:
    files = SimulatedFiles()
    storage = written(files, (1, 6))
    append(storage, [], truncate_after=4)
    files.kill()
    storage = opened(files, LARGE_SEGMENTS)
    assert log_of(storage) == entries(1, 4)
    append(storage, [entry(3)], truncate_after=2)
    append(storage, entries(4, 5, size=9))
    assert log_of(storage) == [*entries(1, 3), *entries(4, 5, size=9)]
    assert storage.load(Index(2), Index(4), 10_000) == [*entries(2, 3), entry(4, size=9)]
    files.kill()
    assert log_of(opened(files, LARGE_SEGMENTS)) == [*entries(1, 3), *entries(4, 5, size=9)]


def test_damaged_snapshot_falls_back_to_older() -> None:
    files = SimulatedFiles()
    storage = written(files, (1, 8))
    for index in (3, 6):
        snapshot(storage, index)
        storage.publish(Index(index))
    storage.close()
    files.flip("snapshot-00000000000000000006.snap", 40)
    storage = opened(files, LARGE_SEGMENTS)
    assert storage.snapshot == header(3)
    assert list(storage.snapshot_frames()) == frames_of(3)
    assert log_of(storage) == entries(4, 8)
    (report,) = storage.report.damaged_snapshots
    assert "snapshot-00000000000000000006.snap is damaged" in report
    snapshot(storage, 8)
    storage.publish(Index(8))
    assert [name for name in files.names() if "snapshot" in name] == [
        "snapshot-00000000000000000003.snap",
        "snapshot-00000000000000000008.snap",
    ]


def test_irreplaceable_snapshot_is_damage() -> None:
    files = SimulatedFiles()
    options = StorageOptions(segment_bytes=900, retention=Retention(bytes=0))
    storage = written(files, (1, 8), (9, 16), (17, 24), options=options)
    for index in (18, 20):
        snapshot(storage, index)
        storage.publish(Index(index))
    storage.close()
    assert FIRST not in files.names()
    for index in (18, 20):
        files.flip(f"snapshot-{index:020}.snap", 40)
    with pytest.raises(Damage, match=r"snapshot-00000000000000000020.snap is damaged"):
        opened(files, options)
