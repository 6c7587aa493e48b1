"""A *sighting* is a fault or a notice that exists now, in the form in which the alerts compare it.

The leader repeatedly compares the sightings with the faults that it has reported. So a sighting adds two things to an
entry of `GET /attention`: a key, by which the next comparison recognises the same fault, and the time from which it may
be sent. If the queue of `dump` is paused at 09:00, its sighting has the key `QueuePaused/dump` and is due at 10:00.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.schedules.tables import NEVER, Schedule

AT_ONCE: Final = 0
"""The `due_at` of a fault that need not last before it is sent."""

RESTRICTIONS: Final = AttentionKind.QUEUE_PAUSED, AttentionKind.QUEUE_LIMITED, AttentionKind.POOL_PAUSED


class Sighting(NamedTuple):
    """Times are Unix ms."""

    key: str
    kind: str
    job: str
    at: int
    """The time in the entry's text. If a message cannot name all faults, it prefers the recent ones."""
    describe: Callable[[], AttentionEntry]
    due_at: int | None = AT_ONCE
    """When the fault may first be sent. None if time alone will not make it due, as when a failed run is requeued.

    A sighting that is not due begins no fault, but it keeps a reported one from ending.
    """
    schedule: ScheduleId | None = None
    next_run_at: float = inf
    """When a scheduled run is next due whose success would end the fault; `inf` if there is none."""
    is_notice: bool = False
    """It is no fault, and only the daily message lists it."""
    late_runs: Sequence[RunId] = ()
    """For late work: all the job's active runs that are past their grace. The entry names only one."""
    failing_schedules: int = 0
    """For a failure: how many of the job's schedules have failed, and have not succeeded since."""
    began_at: int | None = None
    """For a skip: the first time that the schedule has missed. Further skips change `at`, but are no new fault."""
    missing_times: int = 0
    """With `CatchUpSeconds`: the missing times of a skip's schedule, or of a failure's job."""


def fault_key(kind: str, job: str = "", subject: str = "") -> str:
    return "/".join(filter(None, (kind, job, subject)))


def sighting_of(entry: AttentionEntry, due_at: int | None = AT_ONCE) -> Sighting:
    """The sighting for an entry.

    The key of a job's fault omits the entry's subject, such as a run. So all failed runs of a job are one fault. The
    subject is kept for a `Problem` and for a fault without a job, where it tells different faults apart.
    """
    subject = entry.subject if entry.kind == AttentionKind.PROBLEM or not entry.job else ""
    key = fault_key(entry.kind, entry.job, subject)
    return Sighting(key, entry.kind, entry.job, entry.at or 0, lambda: entry, due_at)


def sighting_of_item(item: AttentionItem, due_at: int | None = AT_ONCE) -> Sighting:
    """Like `sighting_of`, for a job's fault whose text has not been written yet."""
    key = fault_key(item.kind, item.job)
    return Sighting(key, item.kind, item.job, item.at, item.describe, due_at, late_runs=item.late_runs)


def next_run_at(schedule: Schedule) -> float:
    return inf if schedule.next_due == NEVER else schedule.next_due
