"""Reads tracks: streams of bytes of which only the head and the tail may have been kept. Everything here blocks."""

from __future__ import annotations

import os
import weakref
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from slimjobs.core.orchestrators.process.guard.output import OUTPUT_HEADER_BYTES

CHUNK_BYTES: Final = 65536


class Extent(NamedTuple):
    """The positions below `end` can be read, except from `gap_start` to `gap_end`. Without a gap, both are 0."""

    gap_start: int
    gap_end: int
    end: int

    @property
    def left_out(self) -> int:
        return self.gap_end - self.gap_start


class Track(Protocol):
    def extent(self) -> Extent:
        """The extent now."""

    def read(self, position: int, size: int) -> bytes:
        """Up to `size` bytes from this position. Empty at the end, in the gap, and at damage."""

    def after_damage(self, position: int) -> int:
        """Where to go on if a position outside the gap cannot be read."""


class RingFile:
    """A `Track` in a file that `OutputRing` writes.

    It stays readable after the file is removed, and closes with its last reference.
    """

    def __init__(self, path: Path) -> None:
        """Raises FileNotFoundError."""
        self._fd = os.open(path, os.O_RDONLY)
        weakref.finalize(self, os.close, self._fd)

    def has_header(self) -> bool:
        """Whether the file has a header. After a power failure, an unsynced file can be empty or filled with zeros."""
        return os.fstat(self._fd).st_size >= OUTPUT_HEADER_BYTES and any(self._header())

    def extent(self) -> Extent:
        head, ring, reserved, written = self._header()
        oldest = min(reserved - ring, written)
        return Extent(head, oldest, written) if oldest > head else Extent(0, 0, written)

    def read(self, position: int, size: int) -> bytes:
        head, ring, _, written = self._header()
        offset = position if position < head or not ring else head + (position - head) % ring
        size = min(size, written - position, (head if position < head else head + ring) - offset)
        found = os.pread(self._fd, max(0, size), OUTPUT_HEADER_BYTES + offset)
        after = self.extent()  # the bytes may have been overwritten during the read
        return found if position >= after.gap_end else found[: max(0, after.gap_start - position)]

    def after_damage(self, position: int) -> int:
        return self.extent().end

    def _header(self) -> list[int]:
        """All zero before the keeper has written it."""
        header = os.pread(self._fd, OUTPUT_HEADER_BYTES, 0)
        return [int.from_bytes(header[at : at + 8]) for at in range(0, OUTPUT_HEADER_BYTES, 8)]


def read_range(track: Track, low: int, high: int) -> bytes:
    """The bytes between two positions, as far as they can be read without a gap."""
    text = b""
    while low + len(text) < high and (chunk := track.read(low + len(text), high - low - len(text))):
        text += chunk
    return text


def tail_position(track: Track, lines: int, max_bytes: int | None = None) -> int:
    """The position where the last `lines` lines begin, but at most `max_bytes` before the end."""
    extent = track.extent()
    if lines == 0:
        return extent.end
    first = 0 if max_bytes is None else max(0, extent.end - max_bytes)
    # A line feed at the very end begins no further line.
    for start, end in ((max(first, extent.gap_end), extent.end - 1), (first, extent.gap_start)):
        for high in range(end, start, -CHUNK_BYTES):
            low = max(start, high - CHUNK_BYTES)
            text = read_range(track, low, high)
            if (count := text.count(b"\n")) >= lines:
                return low + len(text.rsplit(b"\n", lines)[0]) + 1
            lines -= count
    return first
