"""Events of a queue that an operator restricts: a pause admits no run, and a limit fewer than the cap.

`job` is the name of a definition. `until_ms` is when the leader ends the restriction, and `note` the operator's reason.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.levels import added

MAX_NOTE_CHARACTERS: Final = 256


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


RestrictionEvent = QueuePaused | QueueResumed | QueueLimitChanged

QueueEvent = RestrictionEvent
"""All events of this module."""
