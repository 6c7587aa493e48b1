"""Fits the log to its volume: sizes the segments, removes old ones when space is low, and reports what is left.

A node needs only the base snapshot and the log after it. The rest of the retained log serves audits, and `retention`
drops it from snapshot to snapshot, the oldest first. Making the needed part smaller takes a new snapshot, which the
machine decides on from the `VolumeUsage` reported here.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Final

import msgspec

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.descriptors import unless_out_of_descriptors
from slimjobs.eventlog.storage.files import Files, Volume
from slimjobs.eventlog.storage.requests import VolumeUsage
from slimjobs.eventlog.storage.retention import RetainedLog
from slimjobs.eventlog.storage.segments import Segment
from slimjobs.eventlog.storage.writer import LogWriter

FIRST_SEGMENT_BYTES: Final = 768 * 1024
"""A new directory has two segments of this size. Later ones are as large as the log before them, up to the maximum."""

SEGMENTS_PER_VOLUME: Final = 20
SMALL_VOLUME_BYTES: Final = 10 * 1024 * 1024
"""A segment takes at most a twentieth of the space that the log can use. Other files on the volume do not push that
space below this size, since the margins that the machine keeps are counted in segments."""

LAST_RESORT_SEGMENT_BYTES: Final = 16 * 1024
"""The smallest size of a segment on a nearly full volume, where a new one otherwise takes half of the free space."""

MAX_HEADROOM_BYTES: Final = 1024 * 1024


class SpaceManager:
    """Measures the volume, and frees space on it."""

    def __init__(self, files: Files, writer: LogWriter, log: RetainedLog, max_segment_bytes: int) -> None:
        self._files, self._writer, self._log, self._max_segment_bytes = files, writer, log, max_segment_bytes
        self._last: VolumeUsage | None = None
        self._choose_segment_size(files.volume(), self._log.list_snapshots())

    def reclaim(self, extra_bytes: int) -> bool:
        """Frees space for the next snapshot, and for `extra_bytes` of log or fetched snapshot, as far as possible.

        Returns whether a part of the log was dropped.
        """
        before = self._log.start
        with unless_out_of_descriptors():
            self._drop_old_segments(extra_bytes)
        return self._log.start != before

    def _drop_old_segments(self, extra_bytes: int) -> None:
        writer, snapshots = self._writer, self._log.list_snapshots()
        volume = self._files.volume()
        limit = self._segment_limit(volume, snapshots)
        # A segment is only removed whole. One that was sized for more space, or for one large batch, is ended early.
        if writer.capacity > 2 * limit:
            writer.close_segment()
            volume = self._files.volume()
        # Leave room for the next snapshot in the worst case: all queued runs may be admitted, and a snapshot then has
        # their overrides twice.
        log_bytes = sum(segment.size for segment in self._needed_segments()) + extra_bytes
        target = 2 * snapshots.get(self._log.base, 0) + 3 * log_bytes + 8 * limit + volume.allowance
        free = volume.free
        while free < target:
            before = self._written_bytes(snapshots)
            if not self._log.drop_oldest(self._log.base, DropReason.SPACE):
                break
            snapshots = self._log.list_snapshots()
            free += before - self._written_bytes(snapshots)
        self._choose_segment_size(Volume(volume.total, free), snapshots)

    def measure(self, reserved: int | None) -> VolumeUsage:
        """The space at this moment, or as last measured if that fails. `reserved`: the `Reserve` to respond to."""
        if self._last is None:
            self._last = self._measure()
        else:
            with unless_out_of_descriptors():
                self._last = self._measure()
        return msgspec.structs.replace(self._last, writable_bytes=self._writer.writable_bytes, reserved=reserved)

    def _measure(self) -> VolumeUsage:
        writer, snapshots, volume = self._writer, self._log.list_snapshots(), self._files.volume()
        needed = self._needed_segments()
        stored = snapshots.get(self._log.base, 0) + sum(segment.size for segment in needed)
        written = self._written_bytes(snapshots)
        newer = sum(size for index, size in snapshots.items() if index > self._log.base)
        return VolumeUsage(
            total=volume.total,
            free=volume.free + written - stored - newer,
            preallocated=writer.unused_bytes,
            stored=stored,
            replaceable=stored - (needed[-1].size if needed else 0),
            closed_segments=tuple((following.first - 1, segment.size) for segment, following in pairwise(needed)),
            margin=2 * self._segment_limit(volume, snapshots),
            writable_bytes=writer.writable_bytes,
            headroom=min(MAX_HEADROOM_BYTES, (writer.last_segment_bytes or writer.segment_bytes) // 4),
            reserved=None,
        )

    def _written_bytes(self, snapshots: dict[Index, int]) -> int:
        return sum(snapshots.values()) + sum(segment.size for segment in self._writer.segments)

    def _needed_segments(self) -> list[Segment]:
        segments = self._writer.segments
        return list(segments)[len(segments.before(self._log.base + 1)) :]

    def _segment_limit(self, volume: Volume, snapshots: dict[Index, int]) -> int:
        own = self._writer.unused_bytes + self._written_bytes(snapshots)
        usable = max(volume.free + own, min(volume.total, SMALL_VOLUME_BYTES))
        return min(self._max_segment_bytes, usable // SEGMENTS_PER_VOLUME)

    def _choose_segment_size(self, volume: Volume, snapshots: dict[Index, int]) -> None:
        log_bytes = sum(segment.size for segment in self._writer.segments)
        self._writer.segment_bytes = min(
            self._segment_limit(volume, snapshots),
            max(FIRST_SEGMENT_BYTES, log_bytes),
            max(LAST_RESORT_SEGMENT_BYTES, volume.free // 2),
        )
