"""The event of retention. Each node drops old segments of its own log, and the leader records that for it."""

from __future__ import annotations

import enum

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.raft.types import Index


class DropReason(enum.StrEnum):
    """`AGE` and `SIZE`: the retention settings. `SPACE`: a nearly full disk. `REPLACED`: by a peer's snapshot."""

    AGE = "Age"
    SIZE = "Size"
    SPACE = "Space"
    REPLACED = "Replaced"


@event("HistoryDropped", archive="name through reason")
@added(2)
class HistoryDropped(msgspec.Struct, frozen=True, array_like=True, tag=90):
    """The member of this name no longer has the log up to the index `through`. `reason` is that of its last removal."""

    name: str
    through: Index
    reason: DropReason
