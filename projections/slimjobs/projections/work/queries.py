"""Finds the schedules of a job that owe a time, or that have failed. Folds and alerts both ask this.

Take a job with one schedule for each of three customers. The run of A has succeeded, that of B has failed, and that of
C is still running:

    owing_schedules     B and C
    failed_schedules    B, unless somebody has paused it since
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import chain

from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.failed_runs import ONCE_LEVEL
from slimjobs.projections.work.owed import Owed
from slimjobs.projections.work.unmet import Cause, Unmet, failed_last


def owing_schedules(state: State, job: str) -> Iterator[tuple[Schedule, Owed]]:
    """The schedules of a job that have a pending or an unmet time, in the order in which they were added."""
    owed_by_id = state.owed.by_id
    if not owed_by_id:
        return
    for schedule_id in state.schedules.by_job.get(job, ()):
        if schedule_id in owed_by_id:
            yield state.schedules.by_id[schedule_id], owed_by_id[schedule_id]


def is_held_by_pause(schedule: Schedule, unmet: Unmet) -> bool:
    """Whether this time is no fault for now.

    Whoever paused the schedule could not know of a run that failed later. And nobody can resume an absent schedule.
    """
    has_failed_since = unmet.cause in (Cause.FAILED, Cause.UNKNOWN) and unmet.ended_at > schedule.paused_since
    return schedule.is_paused and not schedule.is_absent and not has_failed_since


def failed_schedules(state: State, job: str) -> Iterator[tuple[Schedule, Unmet]]:
    """The schedules of a job that owe a failed time, each with the latest such time that no pause holds.

    The schedule of an external caller is never among them, because `mark_unmet` does not record its failures.
    """
    for schedule, _ in owing_schedules(state, job):
        failure = failure_of(state, schedule)
        if failure is not None:
            yield schedule, failure


def failure_of(state: State, schedule: Schedule) -> Unmet | None:
    """The latest failed time of a schedule; None unless it is among the `failed_schedules`."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is None:
        return None
    if not schedule.is_paused:
        return owed.failure
    failure = failed_last(owed.packed_unmet) if state.level >= ONCE_LEVEL else None
    return None if failure is None or is_held_by_pause(schedule, failure) else failure


def has_failed_schedule(state: State, job: str) -> bool:
    """Whether there are any `failed_schedules`."""
    return has_owing_schedule(state, job, lambda schedule: failure_of(state, schedule) is not None)


def has_owing_schedule(state: State, job: str, is_selected: Callable[[Schedule], bool]) -> bool:
    """Whether one of the `owing_schedules` is selected.

    Until a job has recovered, the end of each of its runs asks this, and the job may have 10,000 schedules. So the
    search begins with the schedule that it found last time. It goes on from the newest schedule to the oldest, because
    the work of the newest is usually the last to be done.
    """
    schedules = state.schedules
    owed_by_id = state.owed.by_id
    if not owed_by_id or job not in schedules.by_job:
        return False
    ids_of_job = schedules.by_job[job]
    last_found = schedules.seen_failing.get(job)
    tried_first = [last_found] if last_found is not None and last_found in ids_of_job else []
    search_order = chain(tried_first, reversed(ids_of_job))
    for schedule_id in filter(owed_by_id.__contains__, search_order):
        if is_selected(schedules.by_id[schedule_id]):
            schedules.seen_failing[job] = schedule_id
            return True
    return False
