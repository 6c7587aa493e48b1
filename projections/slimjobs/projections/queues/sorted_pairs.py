"""Places sorted by another number, such as a `NotBefore` or the digest of a key, in 13 to 15 bytes a run.

An entry is both numbers in big-endian order, so entries compare as bytes. They are joined into blocks of at most 256,
and a change moves the bytes of one block only.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Final

BLOCK_ENTRIES: Final = 256

TIME_BYTES: Final = 6
_PLACE_BYTES: Final = 7


class SortedPairs:
    """A sorted set of pairs of a number and a place. No block is empty."""

    __slots__ = ("_blocks", "_width")

    def __init__(self, number_bytes: int) -> None:
        self._blocks: list[bytes] = []
        self._width = number_bytes + _PLACE_BYTES

    def __bool__(self) -> bool:
        return bool(self._blocks)

    def __len__(self) -> int:
        return sum(map(len, self._blocks)) // self._width

    def __iter__(self) -> Iterator[tuple[int, int]]:
        return self._pairs_from(0, 0)

    @property
    def lowest(self) -> int:
        """The first number of a set that is not empty."""
        return int.from_bytes(self._blocks[0][: self._width - _PLACE_BYTES])

    def places_of(self, number: int) -> Iterator[int]:
        """The places that are paired with this number, in order."""
        for found, place in self._pairs_from(*self._locate(self._entry(number, 0))):
            if found != number:
                return
            yield place

    def add(self, number: int, place: int) -> None:
        """Adds a pair, which must not be in the set."""
        entry = self._entry(number, place)
        if not self._blocks:
            self._blocks.append(entry)
            return
        index, offset = self._locate(entry)
        block = self._blocks[index]
        block = self._blocks[index] = block[:offset] + entry + block[offset:]
        if len(block) > BLOCK_ENTRIES * self._width:
            middle = BLOCK_ENTRIES // 2 * self._width
            self._blocks[index : index + 1] = block[:middle], block[middle:]

    def remove(self, number: int, place: int) -> None:
        """Removes a pair, which must be in the set."""
        index, offset = self._locate(self._entry(number, place))
        block = self._blocks[index]
        if rest := block[:offset] + block[offset + self._width :]:
            self._blocks[index] = rest
        else:
            del self._blocks[index]

    def before(self, number: int, place: int = 0, *, from_number: int = 0) -> int:
        """How many pairs are lower than this one, without those whose number is below `from_number`."""
        first, skipped = self._locate(self._entry(from_number, 0)) if from_number else (0, 0)
        last, offset = self._locate(self._entry(number, place))
        return (sum(map(len, self._blocks[first:last])) - skipped + offset) // self._width

    def _pairs_from(self, first: int, offset: int) -> Iterator[tuple[int, int]]:
        for index in range(first, len(self._blocks)):
            block = self._blocks[index]
            for start in range(offset if index == first else 0, len(block), self._width):
                yield divmod(int.from_bytes(block[start : start + self._width]), 1 << 8 * _PLACE_BYTES)

    def _locate(self, entry: bytes) -> tuple[int, int]:
        """The index of the block that has this entry or would get it, and the offset there."""
        if not self._blocks:
            return 0, 0
        width = self._width
        index = max(bisect_right(self._blocks, entry, key=lambda block: block[:width]) - 1, 0)
        block = self._blocks[index]
        starts = range(0, len(block), width)
        return index, width * bisect_left(starts, entry, key=lambda start: block[start : start + width])

    def _entry(self, number: int, place: int) -> bytes:
        return (number << 8 * _PLACE_BYTES | place).to_bytes(self._width)
