"""The runs of a queue that are not due yet, sorted by their `NotBefore` and then by place, in 13 bytes a run.

An entry is both numbers in big-endian order, so entries compare as bytes. They are joined into blocks of at most 256,
and a change moves the bytes of one block only.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from typing import Final

BLOCK_ENTRIES: Final = 256

_TIME_BYTES: Final = 6
_PLACE_BYTES: Final = 7
_ENTRY_BYTES: Final = _TIME_BYTES + _PLACE_BYTES


class Delays:
    """A sorted set of pairs of an instant (Unix ms) and a place. No block is empty."""

    __slots__ = ("_blocks",)

    def __init__(self) -> None:
        self._blocks: list[bytes] = []

    def __bool__(self) -> bool:
        return bool(self._blocks)

    def __len__(self) -> int:
        return sum(map(len, self._blocks)) // _ENTRY_BYTES

    def __iter__(self) -> Iterator[tuple[int, int]]:
        for block in self._blocks:
            for start in range(0, len(block), _ENTRY_BYTES):
                yield divmod(int.from_bytes(block[start : start + _ENTRY_BYTES]), 1 << 8 * _PLACE_BYTES)

    @property
    def first_instant(self) -> int:
        """The earliest instant of a set that is not empty."""
        return int.from_bytes(self._blocks[0][:_TIME_BYTES])

    def add(self, instant: int, place: int) -> None:
        """Adds a pair, which must not be in the set."""
        entry = _entry(instant, place)
        if not self._blocks:
            self._blocks.append(entry)
            return
        number, offset = self._locate(entry)
        block = self._blocks[number]
        block = self._blocks[number] = block[:offset] + entry + block[offset:]
        if len(block) > BLOCK_ENTRIES * _ENTRY_BYTES:
            middle = BLOCK_ENTRIES // 2 * _ENTRY_BYTES
            self._blocks[number : number + 1] = block[:middle], block[middle:]

    def remove(self, instant: int, place: int) -> None:
        """Removes a pair, which must be in the set."""
        number, offset = self._locate(_entry(instant, place))
        block = self._blocks[number]
        if rest := block[:offset] + block[offset + _ENTRY_BYTES :]:
            self._blocks[number] = rest
        else:
            del self._blocks[number]

    def before(self, instant: int, place: int = 0) -> int:
        """The number of lower pairs."""
        if not self._blocks:
            return 0
        number, offset = self._locate(_entry(instant, place))
        return (sum(map(len, self._blocks[:number])) + offset) // _ENTRY_BYTES

    def _locate(self, entry: bytes) -> tuple[int, int]:
        """The number of the block that has this entry or would get it, and the offset there."""
        number = max(bisect_right(self._blocks, entry, key=lambda block: block[:_ENTRY_BYTES]) - 1, 0)
        block = self._blocks[number]
        starts = range(0, len(block), _ENTRY_BYTES)
        return number, _ENTRY_BYTES * bisect_left(starts, entry, key=lambda start: block[start : start + _ENTRY_BYTES])


def _entry(instant: int, place: int) -> bytes:
    return instant.to_bytes(_TIME_BYTES) + place.to_bytes(_PLACE_BYTES)
