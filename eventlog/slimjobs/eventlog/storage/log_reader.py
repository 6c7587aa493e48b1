"""Reads a directory that may belong to a running node, without its lock. Used by `log cat|verify|stat`.

Nothing is written. The node may append, create and remove segments meanwhile. So apparent damage is reported only if a
second read finds it at the same offset: a half-written batch changes between reads, real damage does not. A tail that
is just being written is ignored.

A scan reads the whole log, so `stat` and `entries` reuse the last one while the directory has the same files. They may
therefore miss entries that were appended since.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from slimjobs.eventlog import paths
from slimjobs.eventlog.raft.types import Entry, HardState, Index, NodeId, Term
from slimjobs.eventlog.storage.errors import Damage, NotALog
from slimjobs.eventlog.storage.files import DirectoryOnDisk, Files
from slimjobs.eventlog.storage.identity import IDENTITY, read_identity
from slimjobs.eventlog.storage.log_start import read_log_start
from slimjobs.eventlog.storage.recovery import ScannedLog, TornTail, scan_log
from slimjobs.eventlog.storage.recovery_point import find_recovery_point
from slimjobs.eventlog.storage.segments import SegmentScan, read_batches, segment_names
from slimjobs.eventlog.storage.slots import HARD_STATE, MARKER, read_slots
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices

READ_ATTEMPTS: Final = 3
"""How often a file is read at most, if each read finds damage at a different offset."""

PROGRESS_ENTRIES: Final = 100
"""Progress is reported at most once in this many entries."""


class LogStat(msgspec.Struct, frozen=True):
    """The contents of a directory. `first_index` is greater than `last_index` if there is no entry."""

    incarnation: str
    hard_state: HardState
    first_index: Index
    last_index: Index
    batches: int
    segments: int
    log_bytes: int
    snapshots: tuple[Index, ...]


class RetainedRange(NamedTuple):
    """The first retained index, and the first that can be replayed. Entries before the latter are *partial*."""

    first_index: Index
    first_replayable: Index


class VerifyResult(msgspec.Struct, frozen=True):
    """All damage that was found, and the torn tail that a node would truncate at startup."""

    damage: tuple[Damage, ...]
    torn: TornTail | None
    last_index: Index

    @property
    def usable(self) -> bool:
        """Whether the whole retained log can be used, not only the part that a node needs to start."""
        return not self.damage


class LogReader:
    """Reads one directory, and never writes to it."""

    def __init__(self, files: Files) -> None:
        self._files = files
        if IDENTITY not in files.names():
            raise NotALog(files.location)
        self._identity = read_identity(files)
        self._last_scan: tuple[list[str], ScannedLog] | None = None

    def stat(self) -> LogStat:
        """Returns the contents of the directory, as far as they are readable. Raises `Damage` without a hard state."""
        if (damage := self._slot_damage(HARD_STATE)) is not None:
            raise damage
        state = read_slots(self._files, HARD_STATE, self._identity.key)
        scanned = self._whole_log()
        return LogStat(
            incarnation=self._identity.incarnation,
            hard_state=HardState(Term(state.one), NodeId(state.two)),
            first_index=self._first_index(scanned),
            last_index=Index(scanned.chain.next_index - 1),
            batches=scanned.chain.number,
            segments=len(list(scanned.segments)),
            log_bytes=sum(segment.size for segment in scanned.segments),
            snapshots=tuple(snapshot_indices(self._files)),
        )

    def last_index(self) -> Index:
        """The last index of the log or of a snapshot. This reads only the newest segment, and raises its `Damage`."""
        scanned = self._scan(low=sys.maxsize)
        if scanned.damage is not None:
            raise scanned.damage
        return Index(max([scanned.chain.next_index - 1, *snapshot_indices(self._files)]))

    def start(self) -> RetainedRange:
        """Where the retained log begins. This reads only the first batch of the oldest segment."""
        first_index = Index(self._dropped() + 1)
        for name in segment_names(self._files):
            with suppress(FileNotFoundError):
                batch = next(iter(SegmentScan(self._files, name, self._identity.key)), None)
                first_index = Index(max(first_index, batch.header.first if batch else 1))
                break
        following = [index + 1 for index in snapshot_indices(self._files) if index + 1 >= first_index > 1]
        return RetainedRange(first_index, Index(min(following, default=first_index)))

    def entries(self, low: Index | None = None, progress: Callable[[int, int], None] | None = None) -> Iterator[Entry]:
        """Yields the readable entries from `low` (by default the oldest) on, then raises `Damage` if there is any.

        `progress` gets the number of entries read, and their total.
        """
        scanned = self._whole_log()
        low = low or self._first_index(scanned)
        next_report = 0
        for entries in read_batches(self._files, self._identity.key, scanned.segments, low):
            yield from entries
            if progress is not None and (count := entries[-1].index + 1 - low) >= next_report:
                progress(count, scanned.chain.next_index - low)
                next_report = count + PROGRESS_ENTRIES
        if scanned.damage is not None:
            raise scanned.damage

    def verify(self) -> VerifyResult:
        """Checks everything that a node may read: all retained segments, snapshots, hard state and marker."""
        damage = [found for name in (HARD_STATE, MARKER) if (found := self._slot_damage(name))]
        damage += [found for index in snapshot_indices(self._files) if (found := self._snapshot_damage(index))]
        self._last_scan = None
        scanned = self._whole_log()
        if scanned.damage is not None:
            damage.append(scanned.damage)
        if not damage and (found := self._start_damage()):
            damage.append(found)
        return VerifyResult(tuple(damage), scanned.torn, Index(scanned.chain.next_index - 1))

    def _first_index(self, scanned: ScannedLog) -> Index:
        return Index(max(scanned.segments.first_index or scanned.chain.next_index, self._dropped() + 1))

    # Without a snapshot, nothing counts as dropped. That happens if the only snapshot was damaged, and the node has
    # rebuilt its state from the entries that were still in its first segment.
    def _dropped(self) -> int:
        return read_log_start(self._files).dropped if snapshot_indices(self._files) else 0

    def _whole_log(self) -> ScannedLog:
        names = self._files.names()
        if self._last_scan is None or self._last_scan[0] != names:
            self._last_scan = names, self._scan()
        return self._last_scan[1]

    def _scan(self, low: int = 0) -> ScannedLog:
        scanned = self._scan_once(low)
        for _ in range(READ_ATTEMPTS - 1):
            if scanned.damage is None:
                break
            before, scanned = scanned.damage, self._scan_once(low)
            if _is_same(before, scanned.damage):
                return scanned
        return scanned._replace(damage=None)

    def _scan_once(self, low: int) -> ScannedLog:
        for _ in range(READ_ATTEMPTS - 1):
            with suppress(FileNotFoundError):  # retention removed a segment between listing and reading
                return scan_log(self._files, self._identity.key, max(low, self._dropped() + 1), self._durable_batch())
        return scan_log(self._files, self._identity.key, max(low, self._dropped() + 1), self._durable_batch())

    def _durable_batch(self) -> int:
        """The number of the last durable batch, from the marker.

        Read it before the log, so that the log reaches at least that batch even while a node writes.
        """
        try:
            return read_slots(self._files, MARKER, self._identity.key).one
        except Damage, FileNotFoundError:
            return 0

    def _slot_damage(self, name: str) -> Damage | None:
        if name not in self._files.names():
            return Damage(f"{self._files.location}/{name}", 0, "no file", "two slots")
        return _persistent_damage(lambda: read_slots(self._files, name, self._identity.key))

    def _snapshot_damage(self, index: Index) -> Damage | None:
        return _persistent_damage(lambda: SnapshotReader(self._files, index).verify())

    def _start_damage(self) -> Damage | None:
        def scan(low: int) -> ScannedLog:
            return self._whole_log() if low > self._dropped() else scan_log(self._files, self._identity.key, low, 0)

        return _persistent_damage(lambda: find_recovery_point(self._files, self._identity.key, scan))


def _persistent_damage(check: Callable[[], object]) -> Damage | None:
    """Returns damage that two checks find at the same offset. A missing file was removed by retention."""
    before: Damage | None = None
    for _ in range(READ_ATTEMPTS):
        try:
            check()
        except Damage as damage:
            if _is_same(before, damage):
                return damage
            before = damage
        except FileNotFoundError:
            before = None
        else:
            return None
    return None


def _is_same(before: Damage | None, now: Damage | None) -> bool:
    return before is not None and now is not None and (before.file, before.offset) == (now.file, now.offset)


def read_log(directory: Path) -> LogReader:
    """A reader for the log in this directory. Raises `NotALog`, or the errors of `read_identity`."""
    if not paths.is_dir(directory):
        raise NotALog(str(directory))
    return LogReader(DirectoryOnDisk(directory))
