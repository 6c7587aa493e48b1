"""Finds what a node starts from: the newest readable snapshot and the log after it. Changes nothing on disk.

A snapshot of another node is installed first, and then the log is restarted after it (Raft, figure 13). After a crash
between the two, the snapshot is there beside the old log. The result is the same as without the crash:

- The log ends before the snapshot's index: it is restarted.
- It has the snapshot's term at that index: the log is equal up to there (log matching, Raft §5.3) and continues.
- It has another term at that index: this entry and all later ones conflict with the snapshot, and the log is restarted.

A restarted log says so on disk and no longer has an entry at that index, so the question does not arise again.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from slimjobs.eventlog.raft.types import HardState, Index
from slimjobs.eventlog.storage.errors import Damage
from slimjobs.eventlog.storage.files import Files
from slimjobs.eventlog.storage.recovery import ScannedLog
from slimjobs.eventlog.storage.requests import SnapshotHeader
from slimjobs.eventlog.storage.segments import read_entries
from slimjobs.eventlog.storage.slots import HARD_STATE
from slimjobs.eventlog.storage.snapshots import SnapshotReader, snapshot_indices


class RecoveryPoint(NamedTuple):
    """The snapshot to start from, the log after it, and newer snapshots that are unreadable.

    `restarts`: the log does not continue the snapshot, and has to be restarted after it.
    """

    snapshot: SnapshotReader | None
    scanned: ScannedLog
    damaged: list[tuple[Index, Damage]]
    restarts: bool


def find_recovery_point(files: Files, key: bytes, scan: Callable[[int], ScannedLog]) -> RecoveryPoint:
    """Finds the start; `scan` is `scan_log` from an index on. Raises `Damage` if there is a gap after the snapshot."""
    snapshot, damaged = _newest_readable(files)
    low = snapshot.header.index + 1 if snapshot else 1
    scanned = scan(low)
    if scanned.damage is not None:
        raise scanned.damage
    _check_no_gap(files, scanned, low, damaged)
    restarts = snapshot is not None and _has_diverged(files, key, scanned, snapshot.header)
    return RecoveryPoint(snapshot, scanned, damaged, restarts)


def _newest_readable(files: Files) -> tuple[SnapshotReader | None, list[tuple[Index, Damage]]]:
    damaged = []
    for index in snapshot_indices(files):
        try:
            snapshot = SnapshotReader(files, index)
            snapshot.verify()
        except Damage as damage:
            damaged.append((index, damage))
        else:
            return snapshot, damaged
    return None, damaged


def _check_no_gap(files: Files, scanned: ScannedLog, low: int, damaged: list[tuple[Index, Damage]]) -> None:
    """Checks that the log continues the snapshot without a gap.

    If newer snapshots are damaged, the log must also reach the newest of them.
    """
    holds_low = scanned.segments.locate(low) is not None
    if damaged and not (holds_low and scanned.chain.next_index > damaged[0][0]):
        raise damaged[0][1]
    if scanned.chain.next_index > low and not holds_low:
        oldest = next(iter(scanned.segments))
        found = f"a log that begins with index {oldest.first}"
        raise Damage(f"{files.location}/{oldest.name}", 0, found, f"index {low}, the first that no snapshot holds")


def _has_diverged(files: Files, key: bytes, scanned: ScannedLog, snapshot: SnapshotHeader) -> bool:
    if scanned.chain.next_index <= snapshot.index:
        return True
    entry = next(read_entries(files, key, scanned.segments, snapshot.index), None)
    return entry is not None and entry.term != snapshot.term


def check_terms(files: Files, key: bytes, scanned: ScannedLog, state: HardState) -> None:
    """Raises `Damage` if the hard state is an old copy. A term is written before its entries, so it cannot be lower."""
    last = next(read_entries(files, key, scanned.segments, scanned.chain.next_index - 1), None)
    if last is not None and last.term > state.term:
        found, expected = f"term {state.term}", f"at least term {last.term}, which the log has"
        raise Damage(f"{files.location}/{HARD_STATE}", 0, found, expected)
