"""Reading the log forward while the disk thread writes it: readers get only committed entries, whatever happens."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

import pytest

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, Page
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import Storage, StorageOptions
from tests.eventlog.storage.support.entries import append, entries, install, opened, snapshot, state
from tests.support.simulated_files import SimulatedFiles


class Reader:
    """A reader that continues from its last entry."""

    def __init__(self, storage: Storage, index: int = 1) -> None:
        self.pages = storage.pages()
        self.next, self.near = Index(index), None

    next: Index
    near: BatchPosition | None

    def read(self, through: int, max_bytes: int = 300) -> Iterator[Entry]:
        """Read everything up to this index, in pages."""
        while self.next <= through:
            page = self.pages.read(self.next, self.near, Index(through), max_bytes)
            assert isinstance(page, Page), page
            assert sum(len(entry.payload) for entry in page.entries) <= max(max_bytes, len(page.entries[0].payload))
            self.next, self.near = Index(page.entries[-1].index + 1), page.near
            yield from page.entries


def test_pages_cross_segments_in_order() -> None:
    storage = opened(SimulatedFiles())
    for first in range(1, 100, 3):
        append(storage, entries(first, first + 2))
    reader = Reader(storage)
    assert list(reader.read(50)) == entries(1, 50)
    assert list(reader.read(99)) == entries(51, 99)
    append(storage, entries(100, 140))
    assert list(reader.read(140)) == entries(100, 140)
    assert list(Reader(storage, 77).read(90)) == entries(77, 90)


def test_uncommitted_entries_are_not_read() -> None:
    storage = opened(SimulatedFiles())
    append(storage, entries(1, 20))
    reader = Reader(storage)
    assert list(reader.read(12)) == entries(1, 12)
    append(storage, entries(15, 30, term=2), truncate_after=14)
    append(storage, entries(17, 40, term=3), truncate_after=16)
    assert list(reader.read(40)) == [*entries(13, 14), *entries(15, 16, term=2), *entries(17, 40, term=3)]


def test_reader_follows_random_truncations() -> None:
    random = Random(7)
    storage = opened(SimulatedFiles())
    reader, committed, expected, term = Reader(storage), 0, list[Entry](), 1
    for _ in range(400):
        cut = random.randint(committed, len(expected)) if random.random() < 0.2 else None
        if cut is not None:
            del expected[cut:]
            term += 1
        new = entries(len(expected) + 1, len(expected) + random.randint(1, 6), term, size=random.choice([8, 40, 500]))
        append(storage, new, cut)
        expected += new
        if random.random() < 0.5:
            committed = random.randint(committed, len(expected))
        if random.random() < 0.3:
            start = reader.next
            assert list(reader.read(committed, random.choice([1, 100, 5000]))) == expected[start - 1 : committed]
    assert len(list(Reader(storage).read(committed))) == committed > 500


def test_dropped_entries_are_reported_compacted() -> None:
    storage = opened(SimulatedFiles(), StorageOptions(Retention(bytes=0), segment_bytes=900))
    append(storage, entries(1, 10))
    reader = Reader(storage)
    assert list(reader.read(5)) == entries(1, 5)
    for first in range(11, 200, 10):
        append(storage, entries(first, first + 9))
    for index in (100, 150):
        snapshot(storage, index)
        storage.publish(Index(index))
    compacted = reader.pages.read(reader.next, reader.near, Index(200), 100)
    assert isinstance(compacted, Compacted)
    assert (50 < compacted.oldest <= 101, compacted.from_snapshot) == (True, False)
    assert list(Reader(storage, compacted.oldest).read(200)) == entries(compacted.oldest, 200)


def test_restart_is_reported_as_snapshot() -> None:
    storage = opened(SimulatedFiles())
    append(storage, entries(1, 10))
    reader = Reader(storage)
    assert list(reader.read(5)) == entries(1, 5)
    install(storage, 50)
    storage.append(None, entries(51, 60, term=2), Index(50))
    assert reader.pages.read(reader.next, reader.near, Index(60), 100) == Compacted(Index(51), True)
    assert list(Reader(storage, 51).read(60)) == entries(51, 60, term=2)


def test_superseded_entries_are_not_read() -> None:
    files = SimulatedFiles()
    storage = opened(files)
    storage.write_hard_state(state(2))
    append(storage, entries(1, 10))
    install(storage, 50)
    storage.close()
    storage = opened(files)
    reader = Reader(storage, 51)
    assert reader.pages.read(Index(5), None, Index(50), 100) == Compacted(Index(51), True)
    append(storage, entries(51, 60, term=2))
    assert reader.pages.read(Index(5), None, Index(60), 100) == Compacted(Index(51), True)
    assert list(reader.read(60)) == entries(51, 60, term=2)


def test_unreadable_committed_entry_is_damage() -> None:
    files = SimulatedFiles()
    storage = opened(files)
    for first in (1, 4):
        append(storage, entries(first, first + 2))
    files.flip("segment-000000000001.log", 300)
    reader = Reader(storage)
    read: list[Entry] = []
    with pytest.raises(Damage, match="the entry at index 4, which is known to be durable"):
        read.extend(reader.read(6))
    assert read == entries(1, 3)
