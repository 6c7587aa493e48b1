"""A mapping from run ids to bytes that keeps the order of insertion, with 30 bytes of overhead a row. A dict has 150.

The newest rows are in a dict, so a short table is as fast as one. When that is full, its rows are joined into a chunk.
An index of 1,024 buckets has the id and the chunk number of each such row. `bytes.find` searches both.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterator, MutableMapping
from itertools import accumulate, chain, pairwise
from typing import Final

from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId

CHUNK_ROWS: Final = 64
CHUNK_BYTES: Final = 32 * 1024
"""A chunk ends with the row that reaches this size. Every change of a chunk copies it."""

_BUCKET_MASK: Final = 1023
_NUMBER_BYTES: Final = 6
_ENTRY_BYTES: Final = RUN_ID_BYTES + _NUMBER_BYTES


class _Chunk:
    """Some rows of the table, stored as three columns: their ids, the sizes of their values, and the values."""

    __slots__ = ("ids", "sizes", "values")

    def __init__(self, rows: dict[RunId, bytes]) -> None:
        self.ids = b"".join(rows)
        self.sizes = array("I", map(len, rows.values()))
        self.values = b"".join(rows.values())

    def locate(self, run: RunId) -> tuple[int, int, int]:
        """The row of a run that is in this chunk, and the start and end of its value."""
        row = _find(self.ids, run, RUN_ID_BYTES) // RUN_ID_BYTES
        start = sum(self.sizes[:row]) if row else 0
        return row, start, start + self.sizes[row]

    def frozen(self) -> _Chunk:
        """A copy that keeps the present rows. Only `sizes` is changed in place."""
        copy = _Chunk({})
        copy.ids = self.ids
        copy.sizes = self.sizes[:]
        copy.values = self.values
        return copy

    def runs(self) -> list[RunId]:
        ids = self.ids
        return [RunId(ids[start : start + RUN_ID_BYTES]) for start in range(0, len(ids), RUN_ID_BYTES)]

    def rows(self) -> Iterator[tuple[RunId, bytes]]:
        values = self.values
        bounds = pairwise(accumulate(self.sizes, initial=0))
        return zip(self.runs(), [values[start:end] for start, end in bounds], strict=True)


class PackedTable(MutableMapping[RunId, bytes]):
    """Behaves like a dict whose keys all have `RUN_ID_BYTES`."""

    def __init__(self) -> None:
        self._newest: dict[RunId, bytes] = {}
        self._newest_bytes = 0
        self._chunks: dict[bytes, _Chunk] = {}
        self._next_number = 0
        self._index: defaultdict[int, bytearray] = defaultdict(bytearray)
        self._packed_rows = 0

    def __len__(self) -> int:
        return self._packed_rows + len(self._newest)

    def __contains__(self, run: object) -> bool:
        if run in self._newest:
            return True
        bucket = self._index.get(hash(run) & _BUCKET_MASK)
        return bucket is not None and isinstance(run, bytes) and run in bucket and self._entry(run) is not None

    def __getitem__(self, run: RunId) -> bytes:
        if (entry := self._entry(run)) is None:
            return self._newest[run]
        chunk = self._chunks[entry[2]]
        _, start, end = chunk.locate(run)
        return chunk.values[start:end]

    def __iter__(self) -> Iterator[RunId]:
        for chunk in self._chunks.values():
            yield from chunk.runs()
        yield from self._newest

    def rows(self) -> Iterator[tuple[RunId, bytes]]:
        """The same as `items`, without a search for each row."""
        for chunk in self._chunks.values():
            yield from chunk.rows()
        yield from self._newest.items()

    def present_rows(self) -> Iterator[tuple[RunId, bytes]]:
        """The `rows` of this moment, which may be read while the table changes. The values are not copied."""
        chunks = [each.frozen() for each in self._chunks.values()]
        return chain(chain.from_iterable(each.rows() for each in chunks), list(self._newest.items()))

    def compare(self, first: RunId, second: RunId) -> int:
        """For two different runs of the table: -1 if the first was added earlier, otherwise 1."""
        return -1 if self._rank(first) < self._rank(second) else 1

    def _rank(self, run: RunId) -> tuple[int, int]:
        if (entry := self._entry(run)) is None:
            return self._next_number, list(self._newest).index(run)
        return int.from_bytes(entry[2]), _find(self._chunks[entry[2]].ids, run, RUN_ID_BYTES)

    def append(self, run: RunId, value: bytes) -> None:
        """Adds a run that is not in the table."""
        self._newest[run] = value
        self._newest_bytes += len(value)
        if len(self._newest) >= CHUNK_ROWS or self._newest_bytes >= CHUNK_BYTES:
            self._pack()

    def __setitem__(self, run: RunId, value: bytes) -> None:
        if run in self._newest:
            self._newest_bytes += len(value) - len(self._newest[run])
            self._newest[run] = value
        elif (entry := self._entry(run)) is not None:
            chunk = self._chunks[entry[2]]
            row, start, end = chunk.locate(run)
            chunk.sizes[row], chunk.values = len(value), chunk.values[:start] + value + chunk.values[end:]
        else:
            self.append(run, value)

    def take(self, run: RunId) -> bytes:
        """Removes a run and returns its value. Raises KeyError."""
        if run in self._newest or (entry := self._entry(run)) is None:
            value = self._newest.pop(run)
            self._newest_bytes -= len(value)
            return value
        bucket, offset, number = entry
        del bucket[offset : offset + _ENTRY_BYTES]
        self._packed_rows -= 1
        chunk = self._chunks[number]
        row, start, end = chunk.locate(run)
        value, chunk.values = chunk.values[start:end], chunk.values[:start] + chunk.values[end:]
        chunk.ids = chunk.ids[: row * RUN_ID_BYTES] + chunk.ids[(row + 1) * RUN_ID_BYTES :]
        del chunk.sizes[row]
        if not chunk.ids:
            del self._chunks[number]
        return value

    def __delitem__(self, run: RunId) -> None:
        self.take(run)

    def drop_oldest(self) -> None:
        """Removes the first row of a table that is not empty. It is also the first of its chunk and of its bucket."""
        for number, chunk in self._chunks.items():
            del self._index[hash(chunk.ids[:RUN_ID_BYTES]) & _BUCKET_MASK][:_ENTRY_BYTES]
            self._packed_rows -= 1
            chunk.ids, chunk.values = chunk.ids[RUN_ID_BYTES:], chunk.values[chunk.sizes.pop(0) :]
            if not chunk.ids:
                del self._chunks[number]
            return
        self.take(next(iter(self._newest)))

    def _entry(self, run: bytes) -> tuple[bytearray, int, bytes] | None:
        """The bucket of a packed run, the offset of its entry there, and the number of its chunk."""
        bucket = self._index.get(hash(run) & _BUCKET_MASK)
        if bucket is None or len(run) != RUN_ID_BYTES or (offset := _find(bucket, run, _ENTRY_BYTES)) < 0:
            return None
        return bucket, offset, bytes(bucket[offset + RUN_ID_BYTES : offset + _ENTRY_BYTES])

    def _pack(self) -> None:
        number, index = self._next_number.to_bytes(_NUMBER_BYTES), self._index
        self._next_number += 1
        self._chunks[number] = _Chunk(self._newest)
        for run in self._newest:
            index[hash(run) & _BUCKET_MASK] += run + number
        self._packed_rows += len(self._newest)
        self._newest, self._newest_bytes = {}, 0


def _find(entries: bytes | bytearray, run: bytes, entry_bytes: int) -> int:
    """The offset of the entry that begins with this id, or -1."""
    offset = entries.find(run)
    while offset > 0 and offset % entry_bytes:
        offset = entries.find(run, offset + 1)
    return offset
