"""Finds the scheduled times that keep a job from being healthy, although its last run may have succeeded.

Say a certificate was renewed on Monday, and the service was down at Tuesday's time. The job's last run is a success,
but Tuesday is *missing* until a run settles it. So is a time whose run has failed. As in the faults, paused schedules
and the times that `Forbid` skips are left out.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from slimjobs.core.machine.overview.views import MissingWork
from slimjobs.core.machine.stepping import StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import window_ms
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.unmet import MISSED, MISSING, Cause, Unmet

_SKIPPED_OR_FAILED: Final = MISSED | {Cause.FAILED}

_VISITS_PER_OWING_SCHEDULE: Final = 5
_ENTRIES_PER_VISIT: Final = 10


class _Owing(NamedTuple):
    schedule: Schedule
    owed: Owed
    latest: Unmet


class MissingFinder:
    """Searches the schedules of some names for one caller, who must be allowed to see them."""

    def __init__(self, state: State, viewer: Rights) -> None:
        self._state = state
        self._viewer = viewer
        self._budget = StepBudget()

    def has_any(self, jobs: Sequence[str]) -> Steps[bool]:
        for owing in self._owing(jobs):
            if owing is not None:
                return True
            yield
        return False

    def summary(self, jobs: Sequence[str]) -> Steps[MissingWork | None]:
        newest: _Owing | None = None
        schedules = 0
        times = 0
        is_counted = self._viewer.has_role
        is_in_progress = True
        for owing in self._owing(jobs):
            if owing is None:
                yield
                continue
            if newest is None or owing.latest.last_time > newest.latest.last_time:
                newest = owing
            count = owing.owed.missing_count if window_ms(self._state, owing.schedule) else 0
            schedules += 1
            times += count
            is_counted = is_counted and count > 0
            is_in_progress = is_in_progress and self._is_in_progress(owing, count)
        if newest is None:
            return None
        return MissingWork(
            job=newest.schedule.job,
            schedule=schedule_id_text(newest.schedule.schedule),
            scheduled_timestamp=newest.latest.last_time,
            skipped=newest.latest.cause in MISSED - {Cause.UNLISTED},
            schedules=schedules,
            times=times if is_counted else None,
            in_progress=is_in_progress,
        )

    def _is_in_progress(self, owing: _Owing, count: int) -> bool:
        if count:
            return owing.owed.count_in_progress() == count
        return bool(owing.owed.runs_for(owing.latest.instant))

    def _owing(self, jobs: Sequence[str]) -> Iterator[_Owing | None]:
        """The schedules with a missing time, and None at the end of each step."""
        state = self._state
        for job in jobs if state.owed.by_id else ():
            for schedule in remaining_schedules(state, job):
                owed = state.owed.by_id.get(schedule.schedule)
                if owed is None or not owed.packed_unmet or schedule.is_paused:
                    yield from self._budget.spend()
                    continue
                latest = owed.latest(self._causes(schedule))
                if latest is not None:
                    yield _Owing(schedule, owed, latest)
                yield from self._budget.spend(_VISITS_PER_OWING_SCHEDULE + owed.entry_count // _ENTRIES_PER_VISIT)

    def _causes(self, schedule: Schedule) -> frozenset[Cause]:
        if not self._viewer.has_role:
            return MISSED  # a failed run may be from a time when the job was private
        return MISSING if window_ms(self._state, schedule) else _SKIPPED_OR_FAILED
