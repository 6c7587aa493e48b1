"""Shortens the retained log by age, by size or for space, so that it still starts at a snapshot.

    snapshot ... snapshot ... snapshot ... snapshot ... snapshot ...
    ^ start      one for each segment      the newest two: the settings never drop the log after the first of them

The log is dropped up to a snapshot: `log_start` is moved there, then the segments and snapshots before it are removed.
The removals are not synced. If a crash undoes some, the next call repeats them.

Release 0.1.0 kept only two snapshots. The segments that it left before them are dropped one by one, since waiting for
the snapshot would keep them for twice as long, and then drop them all at once.
"""

from __future__ import annotations

import contextlib
from typing import Final

import msgspec

from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.files import TRANSIENT_ERRORS, Files
from slimjobs.eventlog.storage.identity import IDENTITY
from slimjobs.eventlog.storage.log_start import log_start_names, read_log_start, write_log_start
from slimjobs.eventlog.storage.requests import LogStart, retention_step_seconds
from slimjobs.eventlog.storage.segments import Segments
from slimjobs.eventlog.storage.snapshots import remove_damaged_snapshots, snapshot_indices, snapshot_name
from slimjobs.eventlog.storage.writer import LogWriter

SNAPSHOTS_KEPT: Final = 2
"""Two are kept, so that the older one and the log after it can rebuild the state if the newest is unreadable."""

HISTORY_STORE_PREFIX: Final = "history.sqlite"

UNCOUNTED_STORE_BYTES: Final = 8 * 1024 * 1024
"""The history store may take this much on top of the size limit, so a tiny limit still leaves it the latest runs."""

_DAY_SECONDS: Final = 86_400


class Retention(msgspec.Struct, frozen=True):
    """`SlimData__RetentionDays` and `SlimData__RetentionBytes`."""

    days: float = 30
    bytes: int = 1024**3


class SizeBudget:
    """Shares the size limit between the log and the history store, so that both cover the same period.

    The store trims itself until it fits together with the log from its start on. The log then drops only what lies
    before that start. Each side runs in its own thread and replaces one attribute, so there is no lock.

    - `store_start`: the index at which the store begins; None while it is closed after an error
    - `log_sizes`: for each index up to which the log may be dropped, ascending, the bytes that would still count
    """

    def __init__(self) -> None:
        self.store_start: int | None = 1
        self.log_sizes: list[tuple[int, int]] = []

    def log_bytes_from(self, start: int) -> int:
        """The bytes of the log that would still count towards the limit after dropping all it can before `start`."""
        return min((size for point, size in self.log_sizes if point < start), default=0)


def first_index_for_replication(files: Files, segments: Segments) -> int:
    """The first index that the settings never drop: the one after the second newest snapshot, if there is one."""
    indices = snapshot_indices(files)
    if len(indices) < SNAPSHOTS_KEPT:
        return segments.first_index or 1
    return indices[SNAPSHOTS_KEPT - 1] + 1


class RetainedLog:
    """Decides how much of the log stays on the disk, and removes the rest.

    `base`: the index of the snapshot from which the node's state can be rebuilt; 0 if there is none. A newer one may be
    on the disk: a fetched snapshot only becomes the base when the log is restarted after it.

    `archived`: the log after this index still waits for an archiver. The limits of age and size do not apply to that
    part, but it is dropped if the disk is full.
    """

    def __init__(self, files: Files, writer: LogWriter, retention: Retention, base: Index) -> None:
        self._files, self._writer, self._segments, self._retention = files, writer, writer.segments, retention
        self.base = base
        self.archived: int | None = None
        self.budget = SizeBudget()
        self.start = read_log_start(files)
        self._is_marked = bool(log_start_names(files))
        self._has_published = False
        self._snapshots: dict[Index, int] = {}

    def list_snapshots(self) -> dict[Index, int]:
        """The size of each snapshot by its index, ascending. A published one never changes, so it is measured once.

        The private methods use this list, so a public one must refresh it before it calls them.
        """
        self._snapshots = {
            index: self._snapshots.get(index) or self._files.size_of(snapshot_name(index))
            for index in reversed(snapshot_indices(self._files))
        }
        return self._snapshots.copy()

    def published(self, index: Index) -> None:
        """Registers a new snapshot of this node, and applies the settings."""
        self.base, self._has_published = max(self.base, index), True
        if not self._is_marked and self._segments.first_index == 1 and snapshot_indices(self._files) == [index]:
            self._move_start(LogStart())
        remove_damaged_snapshots(self._files)
        self._close_old_segment()
        self.apply_settings()

    def apply_settings(self) -> None:
        """Drops what is too old or takes too much space, and removes the snapshots that are redundant."""
        first = self._segments.locate(self._segments.first_index or 0)
        if first is not None and first[0].restarts and first[0].first - 1 > self.start.dropped:
            self._move_start(LogStart(Index(first[0].first - 1), DropReason.REPLACED))
        self.list_snapshots()
        self._remove_dropped()
        self._thin_snapshots()
        # Release 0.1.0 applied the settings only at a snapshot, and may have kept much more than they say. Its segments
        # stay until the next snapshot, so that an upgrade does not remove them at once.
        if not (self._is_marked or self._has_published):
            return
        expendable = self._expendable
        points = self._drop_points(expendable)
        if old := [
            point for point, name in points if self._files.age_seconds(name) > self._retention.days * _DAY_SECONDS
        ]:
            self._drop(old[-1], DropReason.AGE)
        store_bytes, store_start, limit = self._counted_store_bytes(), self.budget.store_start, expendable
        if store_bytes and store_start is not None:
            limit = Index(min(limit, store_start - 1))
        self._measure(expendable)
        while self.budget.log_sizes[0][1] + store_bytes > self._retention.bytes:
            if not self.drop_oldest(limit, DropReason.SIZE):
                break
            self._measure(expendable)

    @property
    def droppable(self) -> Index:
        """The index up to which the log is kept only for audits."""
        return Index(min(first_index_for_replication(self._files, self._segments) - 1, self.base))

    @property
    def _expendable(self) -> Index:
        """The index up to which the settings may drop the log."""
        return self.droppable if self.archived is None else Index(min(self.droppable, self.archived))

    def drop_oldest(self, limit: Index, reason: DropReason) -> bool:
        """Drops just enough of the log to remove a file, but nothing after `limit`. Returns whether it could."""
        self.list_snapshots()
        if self._remove_dropped():
            return True
        oldest = min(self._snapshots, default=limit)
        for point, _ in self._drop_points(limit):
            if point > oldest or self._segments.before(point + 1):
                self._drop(point, reason)
                return True
        return False

    @property
    def _dropped(self) -> Index:
        return Index(max(self.start.dropped, (self._segments.first_index or 1) - 1))

    def _starts_with_state(self, snapshots: list[Index]) -> bool:
        """Whether the log starts at a snapshot, or at index 1 with a snapshot for every retention step since.

        A log of release 0.1.0 may do neither, and is then dropped segment by segment.
        """
        return self._dropped in snapshots or (self._is_marked and self._dropped == 0)

    def _drop_points(self, limit: Index) -> list[tuple[Index, str]]:
        """The indices up to which the log may be dropped, ascending. Each comes with the file that gives its age."""
        dropped = self._dropped
        snapshots = [index for index in self._snapshots if index >= dropped]
        points = [(index, snapshot_name(index)) for index in snapshots]
        if snapshots and not self._starts_with_state(snapshots):
            for segment in self._segments.before(snapshots[0] + 1):
                location = self._segments.locate(segment.first)
                if location is not None and location[0] is segment and location[1] is not None:
                    points.append((Index(location[1] - 1), segment.name))
        return sorted(point for point in points if dropped < point[0] <= limit)

    def _drop(self, through: Index, reason: DropReason) -> None:
        start = LogStart(through, reason)
        is_durable = self._move_start(start)
        self._remove_dropped()
        if not is_durable:
            self._move_start(start)

    # If the `log_start` file cannot be written, readers see the dropped entries of the oldest segment as partial
    # records.
    def _move_start(self, start: LogStart) -> bool:
        """Records the new start. Returns False if the disk is too full for that; the caller removes files anyway."""
        self._writer.sync()  # the segment that replaces a dropped one may not be durable yet
        self.start, self._is_marked = start, True
        try:
            write_log_start(self._files, start)
        except OSError as error:
            if error.errno not in TRANSIENT_ERRORS:
                raise
            return False
        return True

    def _remove_dropped(self) -> bool:
        """Removes the files before the start. Returns whether there were any."""
        dropped = min(self._dropped, self.base)
        segments = self._segments.before(dropped + 1)
        snapshots = [index for index in self._snapshots if index < dropped]
        if segments:
            self._writer.sync()
        for segment in segments:
            self._files.remove(segment.name)
            self._segments.forget(segment)
        for index in snapshots:
            self._remove_snapshot(index)
        return bool(segments or snapshots)

    def _remove_snapshot(self, index: Index) -> None:
        self._files.remove(snapshot_name(index))
        del self._snapshots[index]

    def _thin_snapshots(self) -> None:
        """Removes all snapshots but the first of each segment and the newest two.

        Segments are removed whole, so dropping the log up to a later snapshot in the same segment would free no further
        one.
        """
        snapshots = list(self._snapshots)
        previous = self._segments.locate(self._dropped + 1) if self._starts_with_state(snapshots) else None
        for index in snapshots[:-SNAPSHOTS_KEPT]:
            location = self._segments.locate(index + 1)
            if location is not None and location == previous and self._dropped < index < self.base:
                self._remove_snapshot(index)
            previous = location

    def _counted_store_bytes(self) -> int:
        size = 0
        for name in self._files.names():
            if name.startswith(HISTORY_STORE_PREFIX):
                with contextlib.suppress(FileNotFoundError):
                    size += self._files.size_of(name)
        return max(0, size - UNCOUNTED_STORE_BYTES)

    def _measure(self, droppable: Index) -> None:
        """Updates `budget.log_sizes`. Only the segments and snapshots that the settings may drop count."""
        snapshots = {index: size for index, size in self._snapshots.items() if index < droppable}
        segments = [segment.size for segment in self._segments.before(droppable + 1)]
        sizes = [(0, sum(segments) + sum(snapshots.values()))]
        for point, _ in self._drop_points(droppable):
            kept = segments[len(self._segments.before(point + 1)) :]
            sizes.append((point, sum(kept) + sum(size for index, size in snapshots.items() if index >= point)))
        self.budget.log_sizes = sizes

    def _close_old_segment(self) -> None:
        """Closes the current segment once it is half a retention step old.

        On a quiet node it would otherwise never fill, and so never be removed.
        """
        earlier = list(self._segments)[:-1]
        age = self._files.age_seconds(earlier[-1].name if earlier else IDENTITY)
        if age >= retention_step_seconds(self._retention.days) / 2 and self._writer.can_close_segment:
            self._writer.close_segment()
