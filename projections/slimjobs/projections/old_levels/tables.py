"""The snapshot tables that only old event levels fill, and the types of their rows.

Every snapshot declares these tables, so they are apart from the rules, which only an old log loads.
"""

from __future__ import annotations

from operator import setitem
from typing import Final

import msgspec

from slimjobs.eventlog.events.faults import OUTCOMES_LEVEL
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.topic import SnapshotTable, mapping_table
from slimjobs.projections.work.given_up import GivenUp

DETAILS_LEVEL: Final = 8
"""From this event level on, an entry keeps the details of its failure (`Undone.packed_failure`)."""

REQUESTED_LEVEL: Final = 10
"""From this event level on, a later time does not do the work of a failed make-up or retry."""

REMOVED_JOBS_LEVEL: Final = 10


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


@added(REMOVED_JOBS_LEVEL)
class RemovedJob(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How the job's program differed from that of `Default` at the removal."""

    at: int
    """When the job was removed (Unix ms)."""
    had_other_command: bool
    """A schedule cannot override the command, but it can override the image and the arguments."""
    had_other_image: bool
    had_other_args: bool


TABLES: Final = (
    mapping_table(13, tuple[str, RemovedJob], lambda state: state.removed_jobs),
    SnapshotTable(
        56,
        tuple[ScheduleId, bytes],
        save=lambda state: sorted(state.skipped_times.items()),
        restore=lambda state, row: setitem(state.skipped_times, *row),
    ),
    mapping_table(69, tuple[str, dict[str, UndoneList]], lambda state: state.undone),
)
