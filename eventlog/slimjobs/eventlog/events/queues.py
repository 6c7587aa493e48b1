"""Events of queues, and of the pools that they share. A pause admits no run, and a limit fewer than the cap.

`job` is the name of a definition. `until_ms` is when the leader ends the restriction, and `note` the operator's reason.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.levels import added

MAX_NOTE_CHARACTERS: Final = 256

POOL_OF_ALL: Final = "all"
"""The pool that contains every job. It has no limit unless it is declared."""


@event("QueuePaused", archive="job until reason")
@added(2, name="pausing a queue")
class QueuePaused(msgspec.Struct, frozen=True, array_like=True, tag=60, gc=False):
    """The queue admits no run. It may have been paused already, with another end or note."""

    job: str
    until_ms: int | None = None
    note: str = ""


@event("QueueResumed", archive="job")
@added(2, name="pausing a queue")
class QueueResumed(msgspec.Struct, frozen=True, array_like=True, tag=61, gc=False):
    """The pause has ended."""

    job: str


@event("QueueLimitChanged", archive="job limit until reason")
@added(2, name="limiting a queue")
class QueueLimitChanged(msgspec.Struct, frozen=True, array_like=True, tag=62, gc=False):
    """The queue admits runs only while fewer than `limit` slots are held. None removes the limit."""

    job: str
    limit: int | None = None
    until_ms: int | None = None
    note: str = ""


@event("PoolChanged", archive="pool slots min_hold_seconds")
@added(3, name="pools")
@added(5, "min_hold_seconds")
class PoolChanged(msgspec.Struct, frozen=True, array_like=True, tag=106, gc=False):
    """The configuration declares the pool with this number of slots. None: the pool is removed."""

    pool: str
    slots: int | None = None
    min_hold_seconds: int = 0  # how long after its start a run keeps its slot, even if it ends sooner


@event("PoolHoldEnded", archive="pool until")
@added(5)
class PoolHoldEnded(msgspec.Struct, frozen=True, array_like=True, tag=110, gc=False):
    """The pool's holds that lasted until `until_ms` have ended.

    A hold is a slot that stays taken after its run has ended, because of the pool's `min_hold_seconds`.
    """

    pool: str
    until_ms: int


@event("PoolRetired", archive="pool")
@added(4)
class PoolRetired(msgspec.Struct, frozen=True, array_like=True, tag=109, gc=False):
    """The configuration no longer declares the pool. It keeps its slots for the jobs that are still in it."""

    pool: str


@event("PoolPaused", archive="pool until reason is_copy")
@added(3, name="pools")
@added(12, "is_copy")
class PoolPaused(msgspec.Struct, frozen=True, array_like=True, tag=107, gc=False):
    """No run of the pool's jobs is admitted. It may have been paused already, with another end or note."""

    pool: str
    until_ms: int | None = None
    note: str = ""
    is_copy: bool = False  # `cluster recover --paused` has paused `all`; see `Pools.is_paused_copy`


@event("PoolResumed", archive="pool")
@added(3, name="pools")
class PoolResumed(msgspec.Struct, frozen=True, array_like=True, tag=108, gc=False):
    """The pause of the pool has ended."""

    pool: str


PoolEvent = PoolChanged | PoolPaused | PoolResumed
RestrictionEvent = QueuePaused | QueueResumed | QueueLimitChanged

QueueEvent = RestrictionEvent | PoolEvent | PoolRetired | PoolHoldEnded
"""All events of this module."""
