"""The event of retention. Each node drops old segments of its own log, and the leader records that for it."""

from __future__ import annotations

import enum

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.raft.types import Index


class DropReason(enum.StrEnum):
    """Why a node dropped a part of its log.

    `AGE` and `SIZE`: the retention settings required it. `SPACE`: the disk was nearly full. `REPLACED`: a peer's
    snapshot replaced it.
    """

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
