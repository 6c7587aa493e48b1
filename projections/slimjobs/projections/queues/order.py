"""The order of a queue: finds the n-th run and the position of a run in O(log n), with little memory.

    band       the runs of one priority. Band 0 has the highest priority
    ordinal    the sequence number that a run gets when it joins its band. Only a replacement takes it over
    place      band and ordinal as one number, by which the whole queue is sorted. A run's place never changes
    position   1 plus the number of smaller places still in the queue: the `PositionInQueue` that users see

Ordinals are bits in masks of 256, called chunks. A Fenwick tree over the counts of a band's chunks gives the number of
runs before a chunk.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, insort
from collections.abc import Iterator
from itertools import accumulate, islice
from typing import Final

from slimjobs.eventlog.events.definitions import MAX_PRIORITY, MIN_PRIORITY, Overrides
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId

CHUNK_BITS = 8
CHUNK_SIZE = 1 << CHUNK_BITS
_OFFSET = CHUNK_SIZE - 1

ORDINAL_BITS = 48
_ORDINAL = (1 << ORDINAL_BITS) - 1

DEFAULT_BAND = MAX_PRIORITY
"""The band of priority 0. Bands are numbered from 0, which has the highest priority."""

END_PLACE: Final = (MAX_PRIORITY - MIN_PRIORITY + 1) << ORDINAL_BITS
"""Higher than every place."""


def band_of(overrides: Overrides) -> int:
    """The band of a run with these overrides."""
    return DEFAULT_BAND - (overrides.priority or 0)


def place_of(ordinal: int, overrides: Overrides) -> int:
    """The place of a run with this ordinal and these overrides."""
    return (DEFAULT_BAND - (overrides.priority or 0)) << ORDINAL_BITS | ordinal


class PlaceSet:
    """A set of places that iterates in order.

    Most places follow the one before, and are removed in order. So the newest consecutive places are kept as a range,
    from `_first` to before `_next`. The range is moved into bit masks when an operation needs more than its first
    place. `_chunks` has the keys of `_masks` in order, and `_counts` the number of places before each, until the next
    change.
    """

    __slots__ = ("_chunks", "_counts", "_first", "_masks", "_next")

    def __init__(self) -> None:
        self._masks: dict[int, int] = {}
        self._chunks: list[int] = []
        self._counts: array[int] | None = None
        self._first = self._next = 0

    def __bool__(self) -> bool:
        return self._first < self._next or bool(self._masks)

    def __len__(self) -> int:
        return self.before(END_PLACE)

    def __contains__(self, place: int) -> bool:
        if self._first <= place < self._next:
            return True
        return bool(self._masks and self._masks.get(place >> CHUNK_BITS, 0) >> (place & _OFFSET) & 1)

    def copy(self) -> PlaceSet:
        self._flush()
        copied = PlaceSet()
        copied._masks, copied._chunks = self._masks.copy(), self._chunks.copy()
        return copied

    def lowest(self) -> int:
        """The first place of a set that is not empty."""
        if not self._chunks:
            return self._first
        place = next(_ordinals(self._chunks[0], self._masks[self._chunks[0]]))
        return min(place, self._first) if self._first < self._next else place

    def add(self, place: int) -> None:
        """Adds a place, which must not be in the set."""
        if place != self._next:
            self._flush()
            self._first = place
        self._next = place + 1

    def _flush(self) -> None:
        """Moves the newest places into the masks."""
        while self._first < self._next:
            chunk = self._first >> CHUNK_BITS
            end = min(self._next, (chunk + 1) << CHUNK_BITS)
            if chunk not in self._masks:
                insort(self._chunks, chunk)
            row = ((1 << (end - self._first)) - 1) << (self._first & _OFFSET)
            self._masks[chunk] = self._masks.get(chunk, 0) | row
            self._first, self._counts = end, None

    def remove(self, place: int) -> None:
        """Removes a place, which must be in the set."""
        if self._first <= place < self._next:
            if place == self._first:
                self._first += 1
                return
            self._flush()
        chunk, self._counts = place >> CHUNK_BITS, None
        mask = self._masks[chunk] ^ (1 << (place & _OFFSET))
        if mask:
            self._masks[chunk] = mask
        else:
            del self._masks[chunk], self._chunks[bisect_left(self._chunks, chunk)]

    def before(self, place: int) -> int:
        """The number of lower places. The first call after a change takes one step per chunk."""
        self._flush()
        if self._counts is None:
            self._counts = array("I", accumulate((self._masks[each].bit_count() for each in self._chunks), initial=0))
        chunk = place >> CHUNK_BITS
        within = self._masks.get(chunk, 0) & ((1 << (place & _OFFSET)) - 1)
        return self._counts[bisect_left(self._chunks, chunk)] + within.bit_count()

    def after(self, place: int) -> Iterator[int]:
        """The higher places, in order; all of them for -1."""
        self._flush()
        start = place >> CHUNK_BITS
        for chunk in islice(self._chunks, bisect_left(self._chunks, start), None):
            mask = self._masks[chunk]
            if chunk == start:
                mask &= ~((2 << (place & _OFFSET)) - 1)
            yield from _ordinals(chunk, mask)


def add_place[Key](sets: dict[Key, PlaceSet], key: Key, place: int) -> bool:
    """Adds a place to the set under this key. Returns True if it had to create that set."""
    if is_new := key not in sets:
        sets[key] = PlaceSet()
    sets[key].add(place)
    return is_new


def remove_place[Key](sets: dict[Key, PlaceSet], key: Key, place: int) -> bool:
    """Removes a place from the set under this key. Drops the set, and returns True, if it is then empty."""
    places = sets[key]
    places.remove(place)
    if places:
        return False
    del sets[key]
    return True


class QueueOrder:
    """The runs of one queue by place: higher priorities first, then in the order in which they joined it.

    `bands` is sorted, and has the default band and all that were ever used.
    """

    __slots__ = ("_lengths", "bands", "length")

    def __init__(self) -> None:
        self.length = 0
        self.bands = {DEFAULT_BAND: Band()}
        self._lengths = [0] * (MAX_PRIORITY - MIN_PRIORITY + 1)

    def open_band(self, band: int, first_ordinal: int = 0, next_ordinal: int = 0) -> Band:
        """Starts a band without runs. The ordinals are those of a snapshot."""
        opened = Band(first_ordinal)
        opened.next_ordinal = next_ordinal
        self.bands = dict(sorted({**self.bands, band: opened}.items()))
        return opened

    def next_ordinal(self, band: int) -> int:
        """The ordinal of the next run that joins this band."""
        return (self.bands.get(band) or self.open_band(band)).next_ordinal

    def join(self, place: int, run: RunId) -> None:
        """Adds a run at this place: the next of its band, or one from a snapshot."""
        self.bands[band := place >> ORDINAL_BITS].join(place & _ORDINAL, run)
        self._lengths[band] += 1
        self.length += 1

    def remove(self, place: int) -> None:
        """Removes the run at this place, which must be in the queue."""
        self.bands[band := place >> ORDINAL_BITS].remove(place & _ORDINAL)
        self._lengths[band] -= 1
        self.length -= 1

    def put(self, place: int, run: RunId) -> None:
        """Gives a place that is in the queue to another run."""
        self.bands[place >> ORDINAL_BITS].put(place & _ORDINAL, run)

    def position(self, place: int) -> int:
        """The position, from 1, of the run at this place, which must be in the queue."""
        band = place >> ORDINAL_BITS
        return sum(self._lengths[:band]) + self.bands[band].position(place & _ORDINAL)

    def run_at(self, place: int) -> RunId:
        """The run at this place, which must be in the queue."""
        return self.bands[place >> ORDINAL_BITS].run_at(place & _ORDINAL)

    def after(self, place: int) -> Iterator[int]:
        """The higher places, in order; all of them for -1."""
        for number, band in self.bands.items():
            start = number << ORDINAL_BITS
            yield from (start | ordinal for ordinal in band.after(max(place - start, -1)))


class Band:
    """The runs of one priority in a queue, in the order in which they joined it."""

    __slots__ = ("_base", "_ids", "_masks", "_tree", "first_chunk", "next_ordinal")

    def __init__(self, first_ordinal: int = 0) -> None:
        self.next_ordinal = first_ordinal
        self.first_chunk = first_ordinal >> CHUNK_BITS
        self._base = self.first_chunk
        self._masks: dict[int, int] = {}
        self._ids: dict[int, bytearray] = {}
        self._tree = array("I", [0])

    def join(self, ordinal: int, run: RunId) -> None:
        """Adds a run at this ordinal: `next_ordinal`, or one from a snapshot, where replacements are out of order."""
        chunk, offset = ordinal >> CHUNK_BITS, ordinal & _OFFSET
        ids = self._ids.get(chunk)
        if ids is None:
            self._grow(chunk)
            self._masks[chunk] = 0
            if chunk - self._base + 1 < len(self._tree):
                self._masks = dict(sorted(self._masks.items()))
            ids = self._ids[chunk] = bytearray()
        if len(ids) < (start := offset * RUN_ID_BYTES):
            ids.extend(bytes(start - len(ids)))
        ids[start : start + RUN_ID_BYTES] = run
        self._masks[chunk] |= 1 << offset
        if ordinal >= self.next_ordinal:
            self.next_ordinal = ordinal + 1
        else:
            self._count(chunk, 1)

    def put(self, ordinal: int, run: RunId) -> None:
        start = (ordinal & _OFFSET) * RUN_ID_BYTES
        self._ids[ordinal >> CHUNK_BITS][start : start + RUN_ID_BYTES] = run

    def remove(self, ordinal: int) -> None:
        """Removes the run at this ordinal, which must be in the queue."""
        chunk = ordinal >> CHUNK_BITS
        mask = self._masks[chunk] ^ (1 << (ordinal & _OFFSET))
        self._count(chunk, -1)
        if mask:
            self._masks[chunk] = mask
            return
        del self._masks[chunk], self._ids[chunk]
        self._drop_empty_front()

    def position(self, ordinal: int) -> int:
        """The position, from 1, of the run at this ordinal, which must be in the queue."""
        chunk = ordinal >> CHUNK_BITS
        ahead = self._masks[chunk] & ((1 << (ordinal & _OFFSET)) - 1)
        return self._sum_before(chunk) + ahead.bit_count() + 1

    def run_at(self, ordinal: int) -> RunId:
        """The run at this ordinal, which must be in the queue."""
        start = (ordinal & _OFFSET) * RUN_ID_BYTES
        return RunId(bytes(self._ids[ordinal >> CHUNK_BITS][start : start + RUN_ID_BYTES]))

    # `_masks` is sorted. It has only few chunks when most runs have left.
    def after(self, ordinal: int) -> Iterator[int]:
        """The higher ordinals, in order; all of them for -1."""
        start = ordinal >> CHUNK_BITS
        for chunk, mask in self._masks.items():
            if chunk == start:
                yield from _ordinals(chunk, mask & ~((2 << (ordinal & _OFFSET)) - 1))
            elif chunk > start:
                yield from _ordinals(chunk, mask)

    # The Fenwick tree: node i (from 1) has the sum of the chunks in its range. Chunk numbers count from `_base`. The
    # last chunk, where runs still join, is before no other, so it is counted only when the next one begins.

    def _count(self, chunk: int, change: int) -> None:
        tree, node = self._tree, chunk - self._base + 1
        while node < len(tree):
            tree[node] += change
            node += node & -node

    def _sum_before(self, chunk: int) -> int:
        tree, node, total = self._tree, chunk - self._base, 0
        while node > 0:
            total += tree[node]
            node -= node & -node
        return total

    def _grow(self, chunk: int) -> None:
        """Extends the tree by all chunks before this one."""
        for node in range(len(self._tree), chunk - self._base + 1):
            low, total = node - (node & -node), self._masks.get(self._base + node - 1, 0).bit_count()
            below = node - 1
            while below > low:
                total += self._tree[below]
                below -= below & -below
            self._tree.append(total)

    # Queues drain at the front, so the tree would grow forever. It is rebuilt when most of it is for empty chunks.
    # That takes one step per chunk, and at least as many chunks were emptied before.
    def _drop_empty_front(self) -> None:
        last = self.next_ordinal >> CHUNK_BITS
        while self.first_chunk < last and self.first_chunk not in self._masks:
            self.first_chunk += 1
        if self.first_chunk - self._base <= max(64, len(self._tree) // 2):
            return
        self._base = self.first_chunk
        counts = (self._masks.get(chunk, 0).bit_count() for chunk in range(self._base, last))
        self._tree = tree = array("I", [0, *counts])
        for node in range(1, len(tree)):
            if (above := node + (node & -node)) < len(tree):
                tree[above] += tree[node]


def _ordinals(chunk: int, mask: int) -> Iterator[int]:
    start = chunk << CHUNK_BITS
    while mask:
        yield start | ((mask & -mask).bit_length() - 1)  # the lowest set bit
        mask &= mask - 1
