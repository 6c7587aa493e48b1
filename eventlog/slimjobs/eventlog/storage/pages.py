"""Reads the log forward, a page at a time, while the disk thread writes it. The event feed uses this.

The caller says where to read from, and up to which index the log is committed and durable, so that it cannot change.
What follows on disk may be half written, or another leader may yet truncate it, and is never read. At any time
retention may remove segments, and another node's snapshot may replace all of them.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Entry, Index
from slimjobs.eventlog.storage import segments
from slimjobs.eventlog.storage.batch import HEADER_BYTES
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files, open_file
from slimjobs.eventlog.storage.log_start import read_log_start

READ_ATTEMPTS: Final = 3
"""The most attempts to read a page if retention removes the file that should have it."""


class BatchPosition(NamedTuple):
    """The position of a batch at or before the next entry, which saves a search."""

    segment: str
    offset: int


class Page(NamedTuple):
    """At least one entry, and where to continue."""

    entries: Sequence[Entry]
    near: BatchPosition


class Compacted(NamedTuple):
    """The log no longer has the requested index; `oldest` is the first one that it has.

    `from_snapshot`: the log was restarted there after another node's snapshot. Otherwise older entries have been
    removed.
    """

    oldest: Index
    from_snapshot: bool


class PageReader:
    """Reads one directory. It remembers where each segment begins, and some offsets in those that it has read.

    A snapshot replaces the entries before `first`, even if older ones are still on disk until the next write.
    """

    def __init__(self, files: Files, key: bytes, first: Index) -> None:
        self._files, self._key, self._first = files, key, first
        self._segments = segments.Segments()

    def read(self, index: Index, near: BatchPosition | None, through: Index, max_bytes: int) -> Page | Compacted:
        """Returns entries from `index` on, up to `through`, which must be committed and durable here.

        They are as many as fit into `max_bytes` of payload, at least one. Raises `Damage`. Do not call it concurrently.
        """
        if index < self._first:
            return Compacted(self._first, True)
        # Only a reader at index 1 is sent to the start of the retained log. One that is under way may read dropped
        # entries while their segment exists, so that retention does not interrupt it.
        if index == 1 and (start := read_log_start(self._files)).dropped:
            self._refresh_segments()
            oldest = max(start.dropped + 1, self._segments.first_index or 1)
            return Compacted(Index(oldest), start.reason is DropReason.REPLACED)
        for _ in range(READ_ATTEMPTS - 1):
            with suppress(FileNotFoundError):
                return self._read(index, near, through, max_bytes)
        return self._read(index, near, through, max_bytes)

    def _read(self, index: Index, near: BatchPosition | None, through: Index, max_bytes: int) -> Page | Compacted:
        self._refresh_segments()
        location = self._segments.locate(index)
        if location is None:
            return self._compacted(through)
        segment, following = location
        last = through if following is None else min(through, Index(following - 1))
        offset = near.offset if near is not None and near.segment == segment.name else segment.offset_before(index)
        return self._read_page(segment, offset, index, last, max_bytes)

    def _compacted(self, through: Index) -> Compacted:
        first = self._segments.first_index
        if first is None or (location := self._segments.locate(first)) is None:
            return Compacted(Index(through + 1), False)
        return Compacted(Index(first), location[0].restarts)

    def _refresh_segments(self) -> None:
        """Updates the list of segments with those that were created or removed."""
        names = segments.segment_names(self._files)
        known = {segment.name: segment for segment in self._segments}
        for name in known.keys() - names:
            self._segments.forget(known[name])
        for name in names:
            if name not in known and (new_segment := self._read_segment_start(name)) is not None:
                self._segments.append(new_segment)

    def _read_segment_start(self, name: str) -> segments.Segment | None:
        """The segment in this file; None if it is only preallocated, or its first batch is still being written."""
        with open_file(self._files, name) as file:
            if not any(self._files.read(file, HEADER_BYTES, 0)):
                return None
        first = next(iter(segments.SegmentScan(self._files, name, self._key)), None)
        return (
            None
            if first is None
            else segments.Segment(segments.sequence_of(name), first.header.first, 0, first.header.restarts)
        )

    def _read_page(self, segment: segments.Segment, offset: int, index: Index, last: Index, max_bytes: int) -> Page:
        entries: list[Entry] = []
        size = 0
        scan = segments.SegmentScan(self._files, segment.name, self._key, offset)
        for found in scan:
            if found.offset == segment.size:
                segment.grow(found.header.first, found.offset, scan.offset)
            if found.header.first + found.header.entries <= index:
                continue
            for entry in segments.entries_in(self._files, segment.name, found):
                if entry.index > last or (entries and size + len(entry.payload) > max_bytes):
                    return Page(entries, BatchPosition(segment.name, found.offset))
                if entry.index >= index:
                    entries.append(entry)
                    size += len(entry.payload)
            if entries[-1].index == last:
                break
        if entries:
            return Page(entries, BatchPosition(segment.name, scan.offset))
        found_text = scan.error.found if scan.error is not None else "the end of what was written"
        expected = f"the entry at index {index}, which is known to be durable"
        raise Damage(f"{self._files.location}/{segment.name}", scan.offset, found_text, expected)
