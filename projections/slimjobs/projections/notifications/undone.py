"""The work that each fault has left undone. A fault is resolved only if none remains.

Only a success removes work from here. In that, it differs from the owed times of `work`, which a cancellation, a
dismissal or the removal of a schedule settles too. `undone_folds` keeps this table while a webhook has `Faults`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events.faults import OUTCOMES_LEVEL
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleId

MAX_PER_FAULT: Final = 50
MAX_ROWS: Final = 600
"""The limit for faults and their pieces of work together. A row takes about 300 bytes."""


@added(OUTCOMES_LEVEL)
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


@added(OUTCOMES_LEVEL)
class FaultWork(msgspec.Struct, array_like=True, gc=False):
    """What one fault has left undone. Times are Unix ms."""

    first_at: int
    last_at: int
    """When its first and its last piece of work were noted."""
    undone: tuple[Undone, ...] = ()
    is_complete: bool = True
    """False once a piece was left out because of a limit."""


class UndoneTable(dict[str, dict[str, FaultWork]]):
    """The work of each fault, by the fault's job and key."""

    def of(self, job: str, key: str) -> FaultWork | None:
        return self.get(job, {}).get(key)

    def every(self) -> Iterator[FaultWork]:
        return (work for by_key in self.values() for work in by_key.values())

    def is_full(self) -> bool:
        return sum(1 + len(each.undone) for each in self.every()) >= MAX_ROWS

    def keep(self, is_needed: Callable[[str, str], bool]) -> None:
        """Keep only the faults whose job and key the function selects."""
        for job in list(self):
            if by_key := {key: work for key, work in self.pop(job).items() if is_needed(job, key)}:
                self[job] = by_key

    def follow_edit(self, job: str, schedule: ScheduleId, successor: ScheduleId) -> None:
        """Pass work on to an edited schedule. Its run is forgotten, since a retry would repeat the old input."""
        for each in (each for work in self.get(job, {}).values() for each in work.undone):
            if each.schedule == schedule:
                each.schedule, each.run = successor, None

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        for work in self.every():
            work.first_at, work.last_at = min(work.first_at, at), min(work.last_at, at)
            for each in work.undone:
                each.scheduled_at = each.scheduled_at and min(each.scheduled_at, at)
