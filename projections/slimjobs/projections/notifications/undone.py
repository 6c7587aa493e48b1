"""The work that each fault has left undone, below event level 11. From that level on, `work.given_up` replaces it.

Only a success or a single dismissal removes work from here. A cancellation or the removal of a schedule settles the
owed times of `work`, but not this. `undone_folds` keeps this table while a webhook has `Faults`.

With `CatchUpSeconds`, the owed times list every failed or skipped time, so those get no entries here. A fault only
remembers that one of them was given up.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events.faults import OUTCOMES_LEVEL, FailedRun
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.notifications.tables import SentValue

MAX_PER_FAULT: Final = 50
MAX_ROWS: Final = 600
"""The limit for faults and their `Undone` entries together. A row takes 300 to 700 bytes."""

DETAILS_LEVEL: Final = 8
"""From this event level on, an entry keeps the details of its failure (`Undone.packed_failure`)."""

REQUESTED_LEVEL: Final = 10
"""From this event level on, a later time does not do the work of a failed make-up or retry."""


@added(11, "SUPERSEDED", "EXPIRED", "UNKNOWN")
class GivenUp(enum.StrEnum):
    """Why missing work will get no success."""

    CANCELLED = "Cancelled"
    DISMISSED = "Dismissed"
    OUT_OF_BOUNDS = "OutOfBounds"
    REMOVED = "Removed"
    SUPERSEDED = "Superseded"  # by a later run, since any success counts
    EXPIRED = "Expired"
    UNKNOWN = "Unknown"  # it was noted below event level 11


class UndoneFailure(msgspec.Struct, frozen=True):
    run: FailedRun
    parameters: tuple[SentValue, ...]
    schedule: ScheduleId | None


@added(OUTCOMES_LEVEL)
@added(DETAILS_LEVEL, "packed_failure")
@added(REQUESTED_LEVEL, "requested_date")
class Undone(msgspec.Struct, array_like=True, gc=False):
    """The work of one run, or of one scheduled time. With neither, any success of the job does it."""

    job: str
    """The name under which it was triggered."""
    run: RunId | None = None
    schedule: ScheduleId | None = None
    scheduled_at: int | None = None
    input: bytes = b""
    """A digest of the run's input. It is empty if that is unknown, and for a group, whose work is in its items."""
    next_run: RunId | None = None
    """The last run that was enqueued to do this work."""
    is_outdated: bool = False
    """The schedule's input has been edited, so a retry would repeat the old input."""
    packed_failure: bytes = b""
    """The encoded `FailedRun` and shown values of `run`; empty if they are unknown."""
    requested_date: str = ""
    """The day of `scheduled_at`, if a caller has asked for that time in vain. Only a run for it then does the work."""


@added(OUTCOMES_LEVEL)
@added(10, "follows_owed_times", "given_up")
class UndoneList(msgspec.Struct, array_like=True, gc=False):
    """What one fault has left undone. Times are Unix ms."""

    first_at: int | None
    """When its first entry was noted. None if it has failures from before that."""
    last_at: int
    was_declared: bool
    """Whether its job had a definition of its own."""
    undone: tuple[Undone, ...] = ()
    is_complete: bool = True
    """False if an entry is missing, for example because of a limit."""
    follows_owed_times: bool = False
    """Its work includes the missing times of a job with `CatchUpSeconds`, also if the key was removed since."""
    given_up: GivenUp | None = None
    """The reason for the last of those times that was given up."""


class UndoneTable(dict[str, dict[str, UndoneList]]):
    """The work of each fault, by the fault's job and key."""

    def of(self, job: str, key: str) -> UndoneList | None:
        return self.get(job, {}).get(key)

    def last_failure(self, job: str, key: str) -> UndoneFailure | None:
        """The fault's latest failure whose work is still missing."""
        fault = self.of(job, key)
        if fault is None:
            return None
        known = [entry for entry in fault.undone if entry.packed_failure]
        if not known:
            return None
        run, values = msgspec.msgpack.decode(known[-1].packed_failure, type=tuple[FailedRun, tuple[SentValue, ...]])
        return UndoneFailure(run, values, known[-1].schedule)

    def every(self) -> Iterator[UndoneList]:
        return (work for by_key in self.values() for work in by_key.values())

    def is_full(self) -> bool:
        return sum(1 + len(each.undone) for each in self.every()) >= MAX_ROWS

    def keep(self, is_needed: Callable[[str, str], bool]) -> None:
        """Keep only the faults whose job and key the function selects."""
        for job in list(self):
            by_key = {key: fault for key, fault in self.pop(job).items() if is_needed(job, key)}
            if by_key:
                self[job] = by_key

    def follow_edit(self, job: str, schedule: ScheduleId, successor: ScheduleId) -> None:
        for entry in self._of_schedule(job, schedule):
            entry.schedule = successor

    def mark_outdated(self, job: str, schedule: ScheduleId) -> None:
        for entry in self._of_schedule(job, schedule):
            entry.is_outdated = True

    def _of_schedule(self, job: str, schedule: ScheduleId) -> Iterator[Undone]:
        return (each for work in self.get(job, {}).values() for each in work.undone if each.schedule == schedule)

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        for fault in self.every():
            fault.first_at = fault.first_at and min(fault.first_at, at)
            fault.last_at = min(fault.last_at, at)
            for entry in fault.undone:
                entry.scheduled_at = entry.scheduled_at and min(entry.scheduled_at, at)
