"""An entry whose text is made only when it is needed. There may be 10,000, and a list or a message names only some."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from slimjobs.core.attention import AttentionEntry
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.work.missing import Summary


class AttentionItem(NamedTuple):
    """The fields by which entries are selected, and a function that makes the whole entry."""

    kind: str
    is_fault: bool
    job: str
    at: int
    """The entry's time (Unix ms), or 0 if it has none."""
    describe: Callable[[], AttentionEntry]
    """It reads the state, so call it in the step that has yielded the item."""
    schedule: ScheduleId | None = None
    """The schedule that was skipped or is paused."""
    may_be_worker: bool = False
    """Whether marking the job as a permanent worker would end the alerts about this late work."""
    missing: Summary | None = None
    """For missing work. Without a `total` all of it is paused, and the item is not listed."""
    deadline: int | None = None
    """See `AttentionEntry`."""


def item_of(entry: AttentionEntry) -> AttentionItem:
    return AttentionItem(entry.kind, entry.is_fault, entry.job, entry.at or 0, lambda: entry, deadline=entry.deadline)
