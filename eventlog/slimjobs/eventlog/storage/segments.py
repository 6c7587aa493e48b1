"""Which file contains which entries, and reading them.

A segment is a file of batches, named by a sequence number. Within a segment, indices only increase. When a suffix of
the log is truncated, a new segment starts at the next index. So the entry at an index is in the *newest* segment
that starts at or before it, and the first batches of the segments show all truncations.

When the log is restarted after a snapshot of another node, the first batch of a new segment says so. Older segments are
then superseded, and removed.
"""

from __future__ import annotations

import bisect
import re
import sys
from array import array
from collections.abc import Iterator
from itertools import chain
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage import batch
from slimjobs.eventlog.storage.batch import HEADER_BYTES, BatchHeader
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files, open_file

READ_BYTES: Final = 256 * 1024
INDEX_INTERVAL_BYTES: Final = 64 * 1024
"""The distance between remembered offsets: 2 KiB of memory per segment, and a short search."""

_NAME: Final = re.compile(r"segment-(\d{12})\.log")


def segment_name(sequence: int) -> str:
    return f"segment-{sequence:012}.log"


def segment_names(files: Files) -> list[str]:
    """The names of all segments, oldest first."""
    return [name for name in files.names() if _NAME.fullmatch(name)]


def sequence_of(name: str) -> int:
    return int(name.removeprefix("segment-").removesuffix(".log"))


class BatchError(NamedTuple):
    """What was found instead of a batch."""

    found: str
    expected: str


class FoundBatch(msgspec.Struct, gc=False):
    header: BatchHeader
    offset: int
    view: memoryview


class SegmentScan:
    """The verified batches of a segment from an offset on. Afterwards, `offset` is where they ended and `error` why.

    No error means the end of the file, or zeros. At any time, memory holds one batch and up to 256 KiB after it.
    """

    def __init__(self, files: Files, name: str, key: bytes, offset: int = 0, end: int | None = None) -> None:
        self._files, self._name, self._key, self._end = files, name, key, end
        self.offset = offset
        self.error: BatchError | None = None

    def __iter__(self) -> Iterator[FoundBatch]:
        with open_file(self._files, self._name) as file:
            size = self._files.size(file) if self._end is None else min(self._files.size(file), self._end)
            unread = memoryview(b"")
            while size - (offset := self.offset) >= HEADER_BYTES:
                if len(unread) < HEADER_BYTES:
                    unread = memoryview(self._files.read(file, READ_BYTES, offset))
                    if len(unread) < HEADER_BYTES:
                        return  # its node has just closed this segment and shortened it
                header = batch.header_at(unread, 0)
                length = HEADER_BYTES + header.length
                if header.magic != batch.MAGIC or length > size - offset:
                    self.error = _header_error(bytes(unread[:HEADER_BYTES]), header, size - offset)
                    return
                if len(unread) < length:
                    unread = memoryview(self._files.read(file, max(READ_BYTES, length), offset))
                view, unread = unread[:length], unread[length:]
                if batch.checksum_of(view, self._key) != header.checksum:
                    self.error = BatchError("bytes that do not match their checksum", f"batch {header.number}")
                    return
                self.offset = offset + length
                yield FoundBatch(header, offset, view)


def _header_error(header_bytes: bytes, header: BatchHeader, left: int) -> BatchError | None:
    if not any(header_bytes):
        return None
    if header.magic != batch.MAGIC:
        return BatchError(f"the bytes {header_bytes[:16].hex()}", "the start of a batch, or zeros")
    return BatchError(f"a batch of {header.length} bytes", f"at most the {left} bytes that are left in the file")


class Segment:
    """One file: its first index, its used size, and the offsets of some of its batches."""

    def __init__(self, sequence: int, first: int, size: int, restarts: bool) -> None:
        self.sequence = sequence
        self.name = segment_name(sequence)
        self.first = first
        self.size = size
        self.restarts = restarts
        self._indices = array("Q")
        self._offsets = array("Q")

    def grow(self, first: int, offset: int, end: int) -> None:
        """Adds a batch that starts with the index `first` and takes the bytes from `offset` to `end`."""
        self.size = end
        if offset - (self._offsets[-1] if self._offsets else 0) >= INDEX_INTERVAL_BYTES:
            self._indices.append(first)
            self._offsets.append(offset)

    def offset_before(self, index: int) -> int:
        """The offset from which to read to find `index`."""
        position = bisect.bisect_right(self._indices, index)
        return self._offsets[position - 1] if position else 0


class Segments:
    """All segments in the order in which they were written, and the one that counts for each index."""

    def __init__(self) -> None:
        self._written: list[Segment] = []
        self._effective: list[Segment] = []

    def __iter__(self) -> Iterator[Segment]:
        return iter(self._written)

    @property
    def last(self) -> Segment | None:
        return self._written[-1] if self._written else None

    @property
    def first_index(self) -> int | None:
        """The oldest index that is kept."""
        return self._effective[0].first if self._effective else None

    def append(self, segment: Segment) -> None:
        """Adds a new segment. It supersedes the entries that older segments have from its first index on."""
        while self._effective and (segment.restarts or self._effective[-1].first >= segment.first):
            self._effective.pop()
        self._effective.append(segment)
        self._written.append(segment)

    def supersede(self) -> None:
        """Marks everything written so far as superseded. The files are still there."""
        self._effective.clear()

    @property
    def superseded(self) -> list[Segment]:
        """The segments written before the oldest one that counts, oldest first; empty if none counts."""
        return self._written[: self._written.index(self._effective[0])] if self._effective else []

    def locate(self, index: int) -> tuple[Segment, int | None] | None:
        """The segment that would contain `index`, and the first index of the next one."""
        position = bisect.bisect_right(self._effective, index, key=lambda segment: segment.first)
        if position == 0:
            return None
        following = self._effective[position].first if position < len(self._effective) else None
        return self._effective[position - 1], following

    def before(self, index: int) -> list[Segment]:
        """The segments without any valid entry from `index` on, oldest first."""
        location = self.locate(index)
        return self._written[: self._written.index(location[0])] if location else []

    def forget(self, segment: Segment) -> None:
        """Removes a segment from the list, after its file was removed."""
        self._written.remove(segment)
        if segment in self._effective:
            self._effective.remove(segment)


def read_entries(files: Files, key: bytes, segments: Segments, low: int) -> Iterator[Entry]:
    """Yields the entries from `low` to the end of the log, one batch at a time; none if `low` is not in the log.

    Raises `Damage` for one that cannot be read.
    """
    return chain.from_iterable(read_batches(files, key, segments, low))


def read_batches(files: Files, key: bytes, segments: Segments, low: int) -> Iterator[list[Entry]]:
    """The entries of `read_entries`, as one list for each batch. No list is empty."""
    while (location := segments.locate(low)) is not None:
        segment, following = location
        end = sys.maxsize if following is None else following
        scan = SegmentScan(files, segment.name, key, segment.offset_before(low), segment.size)
        for found in scan:
            first = found.header.first
            if first >= end:
                break
            if first + found.header.entries > low:
                entries = entries_in(files, segment.name, found)
                if first < low or first + len(entries) > end:
                    entries = [entry for entry in entries if low <= entry.index < end]
                if entries:
                    low = entries[-1].index + 1
                    yield entries
        if scan.error is not None:
            raise Damage(f"{files.location}/{segment.name}", scan.offset, *scan.error)
        if low != following:
            return


def entries_in(files: Files, name: str, found: FoundBatch) -> list[Entry]:
    """The entries of a verified batch. Raises `Damage` if it cannot be decoded."""
    try:
        return batch.decode(found.view)
    except msgspec.DecodeError as error:
        at = f"{files.location}/{name}"
        raise Damage(at, found.offset, f"a batch that cannot be decoded ({error})", "entries") from error


def load(files: Files, key: bytes, segments: Segments, low: Index, high: Index, max_bytes: int) -> list[Entry]:
    """The entries `low..high`, as many as fit into `max_bytes` of payload, at least one if `low` exists."""
    entries: list[Entry] = []
    size = 0
    for entry in read_entries(files, key, segments, low):
        size += len(entry.payload)
        if entry.index > high or (entries and size > max_bytes):
            break
        entries.append(entry)
    return entries
