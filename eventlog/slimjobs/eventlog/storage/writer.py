"""Appends to the log: batches go to the current segment, and the next one is preallocated.

No write waits for disk space. `reserve` finds the space first, or raises `OutOfSpace` before anything is written. What
is appended is durable after `sync`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final, NamedTuple

from slimjobs.eventlog.raft.types import Entry
from slimjobs.eventlog.storage import batch
from slimjobs.eventlog.storage.errors import OutOfSpace
from slimjobs.eventlog.storage.files import OUT_OF_SPACE, Files
from slimjobs.eventlog.storage.recovery import ScannedLog
from slimjobs.eventlog.storage.segments import Segment, segment_name

SEGMENT_BYTES: Final = 8 * 1024 * 1024
"""The size of segments in a long log on a large volume."""

RESTART_BYTES: Final = batch.HEADER_BYTES
"""The size of the batch that restarts the log."""


class _Spare(NamedTuple):
    """An empty segment: its file is durable and its space reserved."""

    sequence: int
    file: int
    capacity: int


class LogWriter:
    """The end of the log. `number` is the last batch written, `synced` the last one known to be durable.

    `segment_bytes`: the size for the next segment. `last_segment_bytes`: what it was at the last preallocation, or 0.
    `capacity`: the size of the current segment's file, or 0 if it is closed.
    """

    def __init__(self, files: Files, key: bytes, scanned: ScannedLog, segment_bytes: int) -> None:
        self._files, self._key = files, key
        self.segment_bytes, self.last_segment_bytes = segment_bytes, 0
        self.segments = scanned.segments
        self.next_index = scanned.chain.next_index
        self.number = self.synced = scanned.chain.number
        self._previous = scanned.chain.checksum
        self._buffer = bytearray()
        self._file: int | None = None
        self.capacity = 0
        self._spare: _Spare | None = None
        self._restarting = False
        if (last := self.segments.last) is not None and scanned.torn is None:
            self._file = files.open_writable(last.name)
            self.capacity = files.size(self._file)

    @property
    def writable_bytes(self) -> int:
        """How many bytes (see `footprint`) can certainly still be written, in one write or in many."""
        available = max(self._remaining_bytes, self._spare.capacity if self._spare else 0)
        return max(0, available - RESTART_BYTES) if self._restarting else available

    @property
    def unused_bytes(self) -> int:
        """The space that is allocated and not written yet."""
        return self._remaining_bytes + (self._spare.capacity if self._spare else 0)

    @property
    def has_spare(self) -> bool:
        """Whether the next segment is preallocated."""
        return self._spare is not None

    @property
    def can_close_segment(self) -> bool:
        """Whether `close_segment` would leave `writable_bytes` as it is."""
        return self._spare is not None and self._spare.capacity >= self._remaining_bytes

    def reserve(self, size: int, new_segment: bool) -> None:
        """Reserves space for this many bytes, optionally in a new segment. Raises `OutOfSpace`."""
        if self._restarting:
            size += RESTART_BYTES
        if not new_segment and size <= self._remaining_bytes:
            return
        if self._spare is None:
            self.preallocate(size)
        elif self._spare.capacity < size:
            self._spare = self._spare._replace(capacity=self._allocate(self._spare.file, size))

    def preallocate(self, size: int = 0) -> None:
        """Prepares the next segment, with at least this size. Raises `OutOfSpace`."""
        last = self.segments.last
        sequence = last.sequence + 1 if last is not None else 1
        name = segment_name(sequence)
        with self._needing_space("a new segment"):  # inodes can run out too
            file = self._files.open_writable(name)
        try:
            capacity = self._allocate(file, max(size, self.segment_bytes))
        except OutOfSpace:
            self._files.close(file)
            self._files.remove(name)
            raise
        self._files.sync(file)
        self._files.sync_names()
        self._spare = _Spare(sequence, file, capacity)
        self.last_segment_bytes = self.segment_bytes

    def truncate_after(self, index: int) -> None:
        """Truncates the log after `index`. This is durable with the next batch, which begins a new segment."""
        self.close_segment()
        self.next_index = index + 1

    def restart_after(self, index: int) -> None:
        """Restarts the log after `index`. This is durable with the next batch, in a new segment that says so."""
        self.close_segment()
        self.segments.supersede()
        self.next_index = index + 1
        self._restarting = True

    def append(self, entries: Sequence[Entry]) -> None:
        """Appends these entries, for which space was reserved. An empty batch only says where the log ends."""
        if self._restarting:
            self._write_batch(None)
            if not entries:
                return
        for run in batch.split(entries):
            self._write_batch(run)

    def sync(self) -> None:
        """Returns when everything that was appended is durable."""
        if self.synced < self.number and self._file is not None:
            self._files.sync(self._file)
            self.synced = self.number

    def close(self) -> None:
        """Closes the files. What was not synced may be lost."""
        for file in (self._file, self._spare.file if self._spare else None):
            if file is not None:
                self._files.close(file)
        self._file = self._spare = None

    @property
    def _remaining_bytes(self) -> int:
        last = self.segments.last
        return self.capacity - last.size if self._file is not None and last is not None else 0

    def _write_batch(self, entries: Sequence[Entry] | None) -> None:
        first = self.next_index
        checksum = batch.encode(self._buffer, self._key, entries, first, self.number + 1, self.synced, self._previous)
        if len(self._buffer) > self._remaining_bytes:
            self._start_spare(first)
            return self._write_batch(entries)  # again, because `synced` has changed
        file, segment = self._current()
        self._files.write(file, self._buffer, segment.size)
        segment.grow(first, segment.size, segment.size + len(self._buffer))
        self.number, self._previous = self.number + 1, checksum
        self.next_index = first + len(entries or ())
        if len(self._buffer) > 2 * batch.BATCH_BYTES:
            self._buffer = bytearray()
        return None

    def _current(self) -> tuple[int, Segment]:
        last = self.segments.last
        if self._file is None or last is None:
            raise AssertionError("a batch without a segment: nothing was reserved for it")
        return self._file, last

    def _start_spare(self, first: int) -> None:
        self.close_segment()
        if self._spare is None:
            raise AssertionError("a batch beyond what was reserved")
        self._file, self.capacity = self._spare.file, self._spare.capacity
        self.segments.append(Segment(self._spare.sequence, first, 0, self._restarting))
        self._spare, self._restarting = None, False

    def close_segment(self) -> None:
        """Closes the current segment and releases its unused space. The next batch begins a new one.

        It is synced before anything is written to the next one, so a torn segment never has a whole one after it.
        """
        self.sync()
        if self._file is not None:
            file, segment = self._current()
            self._files.truncate(file, segment.size)
            self._files.close(file)
            self._file, self.capacity = None, 0

    def _allocate(self, file: int, size: int) -> int:
        with self._needing_space(f"a segment of {size} bytes"):
            self._files.allocate(file, size)
        return size

    @contextmanager
    def _needing_space(self, what: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            if error.errno not in OUT_OF_SPACE:
                raise
            raise OutOfSpace(f"no space for {what} in {self._files.location}: {error.strerror}") from error
