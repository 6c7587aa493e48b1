"""Reading the log forward while the disk thread writes it: readers get only settled entries, whatever happens."""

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
from tests.eventlog.storage.support.simulated_files import SimulatedFiles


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


def test_pages_give_every_entry_once_and_in_order_across_segments() -> None:
    storage = opened(SimulatedFiles())
    for first in range(1, 100, 3):
        append(storage, entries(first, first + 2))
    reader = Reader(storage)
    assert list(reader.read(50)) == entries(1, 50)
    assert list(reader.read(99)) == entries(51, 99)
    append(storage, entries(100, 140))
    assert list(reader.read(140)) == entries(100, 140)
    assert list(Reader(storage, 77).read(90)) == entries(77, 90)


def test_what_is_not_settled_is_not_looked_at_and_what_took_its_place_is() -> None:
    storage = opened(SimulatedFiles())
    append(storage, entries(1, 20))
    reader = Reader(storage)
    assert list(reader.read(12)) == entries(1, 12)
    append(storage, entries(15, 30, term=2), truncate_after=14)
    append(storage, entries(17, 40, term=3), truncate_after=16)
    assert list(reader.read(40)) == [*entries(13, 14), *entries(15, 16, term=2), *entries(17, 40, term=3)]


def test_the_log_is_followed_through_any_appends_and_cuts() -> None:
    random = Random(7)
    storage = opened(SimulatedFiles())
    reader, settled, truth, term = Reader(storage), 0, list[Entry](), 1
    for _ in range(400):
        cut = random.randint(settled, len(truth)) if random.random() < 0.2 else None
        if cut is not None:
            del truth[cut:]
            term += 1
        new = entries(len(truth) + 1, len(truth) + random.randint(1, 6), term, size=random.choice([8, 40, 500]))
        append(storage, new, cut)
        truth += new
        if random.random() < 0.5:
            settled = random.randint(settled, len(truth))
        if random.random() < 0.3:
            begun = reader.next
            assert list(reader.read(settled, random.choice([1, 100, 5000]))) == truth[begun - 1 : settled]
    assert len(list(Reader(storage).read(settled))) == settled > 500


def test_before_the_oldest_segment_that_retention_has_left_there_is_nothing() -> None:
    storage = opened(SimulatedFiles(), StorageOptions(Retention(bytes=0), segment_bytes=900))
    append(storage, entries(1, 10))
    reader = Reader(storage)
    assert list(reader.read(5)) == entries(1, 5)
    for first in range(11, 200, 10):
        append(storage, entries(first, first + 9))
    for index in (100, 150):
        snapshot(storage, index)
        storage.publish(Index(index))
    gone = reader.pages.read(reader.next, reader.near, Index(200), 100)
    assert isinstance(gone, Compacted)
    assert (50 < gone.oldest <= 101, gone.from_snapshot) == (True, False)
    assert list(Reader(storage, gone.oldest).read(200)) == entries(gone.oldest, 200)


def test_a_log_that_began_anew_behind_a_snapshot_says_so() -> None:
    storage = opened(SimulatedFiles())
    append(storage, entries(1, 10))
    reader = Reader(storage)
    assert list(reader.read(5)) == entries(1, 5)
    install(storage, 50)
    storage.append(None, entries(51, 60, term=2), Index(50))
    assert reader.pages.read(reader.next, reader.near, Index(60), 100) == Compacted(Index(51), True)
    assert list(Reader(storage, 51).read(60)) == entries(51, 60, term=2)


def test_what_a_snapshot_stands_for_is_not_read_though_the_log_does_not_say_so_yet() -> None:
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


def test_what_was_settled_and_cannot_be_read_is_damage() -> None:
    files = SimulatedFiles()
    storage = opened(files)
    for first in (1, 4):
        append(storage, entries(first, first + 2))
    files.flip("segment-000000000001.log", 300)
    reader = Reader(storage)
    read: list[Entry] = []
    with pytest.raises(Damage, match="the entry at index 4, which was surely written"):
        read.extend(reader.read(6))
    assert read == entries(1, 3)
