"""What event level 10 remembers of a removed job. Later levels mark its schedules instead (see `removal_folds`).

A job gets a row only if `Default` has another program for one of its runtime schedules. The row is dropped with the
last of those schedules, by a dismissal, or when the job returns. Logs of that level must keep folding like this.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.levels import added
from slimjobs.projections.schedules.tables import Schedule

REMOVED_JOBS_LEVEL: Final = 10


@added(REMOVED_JOBS_LEVEL)
class RemovedJob(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """How the job's program differed from that of `Default` at the removal."""

    at: int
    """When the job was removed (Unix ms)."""
    had_other_command: bool
    """A schedule cannot override the command, but it can override the image and the arguments."""
    had_other_image: bool
    had_other_args: bool

    def affects(self, schedule: Schedule) -> bool:
        """Whether this is a runtime schedule for which the two definitions have different programs."""
        overrides = schedule.plan.overrides
        has_other_image = self.had_other_image and not overrides.image
        has_other_args = self.had_other_args and overrides.args is None
        return schedule.source is Source.API and (self.had_other_command or has_other_image or has_other_args)
