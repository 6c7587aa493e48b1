"""Refuses a data directory whose event level `SlimData__HoldEventLevel` cannot hold.

An operator sets the variable to keep a rollback possible. But this version writes no level below `OLDEST_LEVEL`, so its
first record in a directory of 0.5.0 would lock that release out for good. The node therefore does not start.
"""

from __future__ import annotations

from collections.abc import Iterable

from slimjobs.eventlog.events.cluster import LevelRaised
from slimjobs.eventlog.events.levels import OLDEST_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.raft import Entry, EntryKind
from slimjobs.projections.snapshot import restore_without_work


class LevelTooOldToHold(Exception):
    """The directory is older than the previous release. The message is for the operator."""

    def __init__(self, level: int) -> None:
        super().__init__(
            f"SlimData__HoldEventLevel is set, but the data has event level {level}, and this version writes "
            f"only level {OLDEST_LEVEL} or higher. Nothing was changed. To upgrade without a way back, take a full "
            "backup with the old version, stop all nodes, and start this version without the variable"
        )


def check_level_can_be_held(snapshot: Iterable[bytes], entries: Iterable[Entry]) -> None:
    """Raise `LevelTooOldToHold` if this snapshot and the log after it have a cluster below `OLDEST_LEVEL`."""
    state = restore_without_work(snapshot)
    level = state.level
    is_founded = bool(state.cluster)
    for entry in entries:
        if level >= OLDEST_LEVEL:
            return
        if entry.kind is EntryKind.RECORD:
            is_founded = True
            events = decode_record(entry.payload).events
            level = next((event.level for event in events if type(event) is LevelRaised), level)
    if is_founded and level < OLDEST_LEVEL:
        raise LevelTooOldToHold(level)
