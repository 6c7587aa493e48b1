"""A *sighting* is a fault or a notice that exists now, in the form in which the alerts compare it.

The leader repeatedly compares the sightings with the faults that it has reported. So a sighting adds two things to an
entry of `GET /attention`: a key, by which the next comparison recognises the same fault, and the time from which it may
be sent. If the queue of `dump` is paused at 09:00, its sighting has the key `QueuePaused/dump` and is due at 10:00.
"""

from __future__ import annotations

from collections.abc import Callable
from math import inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.attention.failures import failure_entry
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.eventlog.events.faults import FailedRun, ReportedFault, failure_key, key_under_default
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.state import State
from slimjobs.projections.work.missing import Summary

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
    """When the fault may first be sent. None if time alone will not make it due, as for a pause with an end.

    A sighting that is not due begins no fault, but it keeps a reported one from ending.
    """
    schedule: ScheduleId | None = None
    next_run_at: float = inf
    """When a scheduled run is next due whose success would end the fault; `inf` if there is none."""
    is_notice: bool = False
    """It is no fault, and only the daily message lists it."""
    missing: Summary | None = None
    """For a job's missing work."""
    is_abridged: bool = False
    """It lacks `missing` and `describe`, to save memory. `Comparison.unabridged` has them."""
    is_for: Callable[[Rights], bool] | None = None
    """Whether a webhook with these rights gets it, if that does not follow from its job."""
    describe_for: Callable[[Rights], AttentionEntry] | None = None
    """Like `describe`, if the entry depends on who reads it."""
    deadline: int | None = None
    """For late work: the latest `DoneBy` that it has missed."""

    def described_now(self) -> Sighting:
        """The same sighting, but its description no longer reads the state, which may change before the next step."""
        entry = self.describe()
        return self._replace(describe=lambda: entry)


AnyFault = Sighting | ReportedFault
"""A fault as it is seen now, or as the state remembers it from the message that reported it."""


def is_missing_work(fault: AnyFault) -> bool:
    """Its kind is `ScheduleSkipped` while no run has failed."""
    return fault.key == failure_key(fault.job)


def is_under_default(fault: AnyFault) -> bool:
    """See `names_under_default`."""
    return fault.key == key_under_default(fault.job)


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


def sighting_of_item(item: AttentionItem) -> Sighting:
    """Like `sighting_of`, for a job's fault whose text has not been written yet."""
    return Sighting(fault_key(item.kind, item.job), item.kind, item.job, item.at, item.describe, deadline=item.deadline)


def unreported_failure(state: State, job: str) -> Sighting | None:
    """The job's last final failure, if no message has counted it. Its work may be done by now."""
    failures = state.faults.failures.get(job)
    if failures is None or not failures.unreported:
        return None
    run = failures.last
    return sighting_of(replace(failure_entry(job, run.id, run.ended_at), text=failure_text(run)))


def failure_text(run: FailedRun) -> str:
    """The text for a failed run that need not be the job's last run."""
    return f"a run failed at {utc_offset_seconds(run.ended_at)}"
