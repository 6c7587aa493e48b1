"""The order of a queue: finds the n-th run and the position of a run in O(log n), with little memory.

A run that joins a queue gets the queue's next *ordinal*. Ordinals are never reused, so the order never changes, and a
position is the number of smaller ordinals still in the queue. They are bits in masks of 256, called chunks. A Fenwick
tree over the counts of the chunks gives the number of runs before a chunk.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Iterator

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId

CHUNK_BITS = 8
CHUNK_SIZE = 1 << CHUNK_BITS
_OFFSET = CHUNK_SIZE - 1


class Lane:
    """A set of ordinals that grows at the end and shrinks anywhere, and iterates in order.

    Most ordinals follow the one before, and are removed in order. So the newest ones without a gap are kept as two
    numbers: they range from `_first` to before `_next`. They are moved into masks when more than the first is needed.
    """

    __slots__ = ("_chunks", "_first", "_masks", "_next")

    def __init__(self) -> None:
        self._masks: dict[int, int] = {}
        self._chunks: deque[int] = deque()
        self._first = self._next = 0

    def __bool__(self) -> bool:
        return self._first < self._next or bool(self._masks)

    def append(self, ordinal: int) -> None:
        """Adds an ordinal, which must be higher than all before."""
        if ordinal != self._next:
            self._flush()
            self._first = ordinal
        self._next = ordinal + 1

    def _flush(self) -> None:
        """Moves the newest ordinals into the masks."""
        while self._first < self._next:
            chunk = self._first >> CHUNK_BITS
            end = min(self._next, (chunk + 1) << CHUNK_BITS)
            if not self._chunks or self._chunks[-1] != chunk:
                self._chunks.append(chunk)
            row = ((1 << (end - self._first)) - 1) << (self._first & _OFFSET)
            self._masks[chunk] = self._masks.get(chunk, 0) | row
            self._first = end

    def remove(self, ordinal: int) -> None:
        """Removes an ordinal, which must be in the lane."""
        if ordinal == self._first:
            self._first += 1
            return
        if ordinal > self._first:
            self._flush()
        chunk = ordinal >> CHUNK_BITS
        mask = self._masks[chunk] ^ (1 << (ordinal & _OFFSET))
        if mask:
            self._masks[chunk] = mask
            return
        del self._masks[chunk]
        self._drop_emptied()

    def before(self, ordinal: int) -> int:
        """The number of lower ordinals, in one step per chunk."""
        self._flush()
        end = ordinal >> CHUNK_BITS
        whole = sum(mask.bit_count() for chunk, mask in self._masks.items() if chunk < end)
        return whole + (self._masks.get(end, 0) & ((1 << (ordinal & _OFFSET)) - 1)).bit_count()

    def after(self, ordinal: int) -> Iterator[int]:
        """The higher ordinals, in order."""
        self._flush()
        start = ordinal >> CHUNK_BITS
        for chunk in self._chunks:
            if chunk < start or chunk not in self._masks:
                continue
            mask = self._masks[chunk]
            if chunk == start:
                mask &= ~((2 << (ordinal & _OFFSET)) - 1)
            yield from _ordinals(chunk, mask)

    # Empty chunks stay in the deque until they reach its front or are most of it. A blocked run at the front may be
    # overtaken by any number of others.
    def _drop_emptied(self) -> None:
        while self._chunks and self._chunks[0] not in self._masks:
            self._chunks.popleft()
        if len(self._chunks) > 2 * len(self._masks) + 64:
            self._chunks = deque(chunk for chunk in self._chunks if chunk in self._masks)


class QueueOrder:
    """The runs of one queue, in the order in which they joined it."""

    __slots__ = ("_base", "_ids", "_masks", "_tree", "first_chunk", "length", "next_ordinal")

    def __init__(self, first_ordinal: int = 0) -> None:
        self.next_ordinal = first_ordinal
        self.length = 0
        self.first_chunk = first_ordinal >> CHUNK_BITS
        self._base = self.first_chunk
        self._masks: dict[int, int] = {}
        self._ids: dict[int, bytearray] = {}
        self._tree = array("I", [0])

    def join(self, ordinal: int, run: RunId) -> None:
        """Adds a run at this ordinal, which must be higher than all before: `next_ordinal`, or one from a snapshot."""
        chunk, offset = ordinal >> CHUNK_BITS, ordinal & _OFFSET
        ids = self._ids.get(chunk)
        if ids is None:
            self._grow(chunk)
            self._masks[chunk] = 0
            ids = self._ids[chunk] = bytearray()
        if len(ids) != offset * RUN_ID_BYTES:
            ids.extend(bytes(offset * RUN_ID_BYTES - len(ids)))
        ids += run
        self._masks[chunk] |= 1 << offset
        self.length += 1
        if ordinal >= self.next_ordinal:
            self.next_ordinal = ordinal + 1

    def remove(self, ordinal: int) -> None:
        """Removes the run at this ordinal, which must be in the queue."""
        chunk = ordinal >> CHUNK_BITS
        mask = self._masks[chunk] ^ (1 << (ordinal & _OFFSET))
        self._count(chunk, -1)
        self.length -= 1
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

    # Chunks are created in order, so `_masks` is sorted. It has only few of them when most runs have left.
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
