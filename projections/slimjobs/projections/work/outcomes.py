"""How the runs of each definition have ended. An *outcome* is a success or a failure; a cancellation is neither."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId

WORK_LEVEL: Final = 6
"""The event level from which outcomes and owed times are kept."""

DURATIONS_KEPT: Final = 5


@added(WORK_LEVEL)
class Outcome(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The end of one run."""

    run: RunId
    job: str
    """The name under which it was triggered. Only for `Default` does that differ from the definition's."""
    at: int
    admission: int
    """Orders runs by their start, also across a reset of the clock."""
    has_failed: bool
    warning: str
    """The first of its warnings, or empty."""


@added(WORK_LEVEL)
class JobWork(msgspec.Struct, array_like=True, gc=False):
    """What is kept of one definition, for as long as its queue exists. Times are Unix ms."""

    ended_last: Outcome | None = None
    started_last: Outcome | None = None
    """Runs can overlap, and the late success of an old run must not hide the failure of a newer one."""
    durations: tuple[int, ...] = ()
    """How long its last successes took (ms), the latest last."""
    private_until: int | None = None
    """The end of its last private run. External callers learn only of later outcomes."""
    resumed_at: int | None = None
    """When its limit, or a pause of its queue or pool, last ended."""
    dismissed_at: int | None = None
    pause_lost_at: int | None = None
    """When a paused schedule was last removed from its declaration without a successor."""

    @property
    def is_known(self) -> bool:
        """Whether this tells if the job has failed. Until then the history does, which has the earlier runs."""
        return self.ended_last is not None or self.dismissed_at is not None

    @property
    def failure(self) -> Outcome | None:
        """The failed one among the runs that ended last and started last."""
        return next((each for each in (self.ended_last, self.started_last) if each and each.has_failed), None)

    def add(self, outcome: Outcome) -> None:
        """Note that a run has ended."""
        self.ended_last = outcome
        if self.started_last is None or self.started_last.admission < outcome.admission:
            self.started_last = outcome

    def settle(self, run: RunId) -> None:
        """Stop reporting the failure and the warning of this run."""
        self.ended_last, self.started_last = (
            msgspec.structs.replace(each, has_failed=False, warning="") if each and each.run == run else each
            for each in (self.ended_last, self.started_last)
        )

    def rebase(self, at: int) -> None:
        """Clamp the times after a clock reset."""
        if self.ended_last is not None and self.ended_last.at > at and self.durations:
            self.durations = (min(self.durations),)  # one of them may span the jump of the clock
        self.ended_last, self.started_last = (
            each and msgspec.structs.replace(each, at=min(each.at, at)) for each in (self.ended_last, self.started_last)
        )
        self.private_until, self.resumed_at, self.dismissed_at, self.pause_lost_at = (
            each and min(each, at)
            for each in (self.private_until, self.resumed_at, self.dismissed_at, self.pause_lost_at)
        )


class WorkTable(dict[str, JobWork]):
    """By the name of the definition."""

    def of(self, name: str) -> JobWork:
        """For reading: the row, or an empty one that is not kept."""
        return self.get(name) or JobWork()

    def row(self, name: str) -> JobWork:
        """For a fold: the row, which is added if it is missing."""
        return self.get(name) or self.setdefault(name, JobWork())
