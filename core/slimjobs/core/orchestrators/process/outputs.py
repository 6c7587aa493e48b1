"""Reads the outputs of attempts, live or later. Each is a file that the attempt's keeper writes (`guard.OutputRing`).

Implements the port's `output`. A position is a byte's number in all that the attempt ever wrote, kept or not.
"""

from __future__ import annotations

import os
import weakref
from collections.abc import AsyncIterator, Container, Iterable
from pathlib import Path
from typing import Final, NamedTuple

import trio

from slimjobs.core.orchestrators.process.executor import LiveAttempt
from slimjobs.core.orchestrators.process.guard import OUTPUT_HEADER_BYTES
from slimjobs.core.ports import OutputMissing

_CHUNK_BYTES: Final = 65536


class Extent(NamedTuple):
    """The sizes of an output's head and ring, and how many bytes are written, or will be by the write in progress."""

    head: int
    ring: int
    reserved: int
    written: int

    @property
    def oldest(self) -> int:
        """The first position after the head that is still kept."""
        return max(self.head, self.reserved - self.ring)


class OutputFile:
    """An open output. It can be read to its end even if the file is removed, and closes with its last reference."""

    def __init__(self, path: Path) -> None:
        """Raises FileNotFoundError if there is no such output."""
        self._fd = os.open(path, os.O_RDONLY)
        weakref.finalize(self, os.close, self._fd)

    def extent(self) -> Extent:
        """The extent now. All zero before the keeper has written the header."""
        header = os.pread(self._fd, OUTPUT_HEADER_BYTES, 0).ljust(OUTPUT_HEADER_BYTES, b"\0")
        return Extent(
            *(int.from_bytes(header[offset : offset + 8], "big") for offset in range(0, OUTPUT_HEADER_BYTES, 8))
        )

    def read_chunk(self, position: int) -> tuple[bytes, int]:
        """Some bytes from this position, and the position after them. No bytes at the end.

        Bytes that are no longer kept are replaced by a line that says how many they were.
        """
        extent = self.extent()
        if position < min(extent.head, extent.written):
            return self._read(position, min(extent.head, extent.written) - position, position)
        if position >= extent.written:
            return b"", position
        if position < extent.oldest:
            return _omission_marker(extent.oldest - position), extent.oldest
        ring_offset = (position - extent.head) % extent.ring
        size = min(extent.ring - ring_offset, extent.written - position)
        found = self._read(position, size, extent.head + ring_offset)
        after = self.extent()
        if position < after.oldest:  # overwritten during the read; skip half a ring, or it would happen again at once
            ahead = after.reserved - after.ring // 2
            return _omission_marker(ahead - position), ahead
        return found

    def tail(self, lines: int) -> int:
        """The position where the last `lines` lines begin."""
        extent = self.extent()
        # A line feed at the very end begins no further line.
        remaining = lines
        if remaining == 0:
            return extent.written
        for low, high in _windows_backwards(extent, max(0, extent.written - 1)):
            text = self._between(low, high)
            offset = len(text)
            while (offset := text.rfind(b"\n", 0, offset)) >= 0:
                remaining -= 1
                if remaining == 0:
                    return low + offset + 1
        return 0

    def _between(self, low: int, high: int) -> bytes:
        text = b""
        while low < high:
            chunk, low = self.read_chunk(low)
            if not chunk:
                break
            text += chunk
        return text[: len(text) - max(0, low - high)]

    def _read(self, position: int, size: int, offset: int) -> tuple[bytes, int]:
        found = os.pread(self._fd, min(size, _CHUNK_BYTES), OUTPUT_HEADER_BYTES + offset)
        return found, position + len(found)


class Outputs:
    """The outputs of all attempts, by uid of the object and number of the attempt."""

    def __init__(self, directory: Path, max_bytes: int) -> None:
        self._directory = directory.absolute()
        self.max_bytes = max_bytes

    def prepare(self, uids: Container[str]) -> None:
        """Create the directory, and remove the outputs of objects that are gone. Blocks. Raises OSError."""
        self._directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        for path in self._directory.iterdir():
            if path.stem not in uids:
                path.unlink()

    def path(self, uid: str, attempt: int) -> Path:
        """The file for the output of this attempt. It need not exist."""
        return self._directory / f"{uid}.{attempt}"

    def remove(self, uid: str, attempts: Iterable[int]) -> None:
        """Remove the outputs of these attempts, if they exist. Blocks."""
        for attempt in attempts:
            self.path(uid, attempt).unlink(missing_ok=True)


class OutputStream(AsyncIterator[bytes]):
    """One reader of an output: of what there is now, or with `follow` until a live attempt ends.

    It needs no closing: it ends with its last reference.
    """

    def __init__(self, path: Path, tail_lines: int | None, live: LiveAttempt | None, follow: bool) -> None:
        self._path = path
        self._tail_lines = tail_lines
        self._live = live
        self._follow = follow
        self._file: OutputFile | None = None
        self._position = 0
        self._end = 0

    async def __anext__(self) -> bytes:
        while True:
            # Checked before the read, so that nothing written in between is missed.
            ended = self._live is None or self._live.ended
            chunk = await trio.to_thread.run_sync(self._read, ended)
            if chunk:
                return chunk
            if ended or self._live is None or not self._follow:
                raise StopAsyncIteration
            await self._live.wait_for_output()

    def _read(self, ended: bool) -> bytes:
        if self._file is None and not self._open(ended):
            return b""
        assert self._file is not None
        if not self._follow and self._position >= self._end:
            return b""
        chunk, self._position = self._file.read_chunk(self._position)
        return chunk

    def _open(self, ended: bool) -> bool:
        """Open the file for the first read. False if the attempt has only just begun and has written nothing yet."""
        try:
            self._file = OutputFile(self._path)
        except FileNotFoundError:
            if not ended:
                return False
            raise OutputMissing(
                "the output of this attempt does not exist: the attempt never started, or its output was removed"
            ) from None
        self._position = 0 if self._tail_lines is None else self._file.tail(self._tail_lines)
        self._end = self._file.extent().written
        return True


def _omission_marker(count: int) -> bytes:
    return b"\n[... %d bytes left out ...]\n" % count


def _windows_backwards(extent: Extent, end: int) -> list[tuple[int, int]]:
    """What is kept of the bytes before `end`, in windows, the last one first."""
    windows = []
    for low, high in ((extent.oldest, end), (0, min(extent.head, end))):
        for edge in range(high, low, -_CHUNK_BYTES):
            windows.append((max(low, edge - _CHUNK_BYTES), edge))
    return windows
