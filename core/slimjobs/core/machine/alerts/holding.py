"""How long a job's fault is held back when it returns soon after its end.

A flaky job fails and recovers all day. So a fault that returns is sent only once it has lasted an hour. For the failure
of a scheduled run, waiting helps only if a run is coming that can end it. Take a failure that returns at 09:00:

    the schedule's next run                               the failure is sent
    is due tomorrow                                       at once
    is due at 09:30 and fails, and further runs follow    at 10:00
    is due at 09:30, and is still running at 10:00        when it fails, or at 11:00

Times are Unix ms.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.attention.late_times import has_settling_run
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import window_ms
from slimjobs.projections.work.queries import failed_schedules

HOLD_MS: Final = HOUR_MS
"""How long a returning fault must last before it is sent. A frequent job that is only flaky recovers sooner."""

LONGEST_HOLD_MS: Final = 2 * HOUR_MS
"""The limit while a run is under way that may end the fault. An hourly job's next run can end after `HOLD_MS`."""


class NextRun(msgspec.Struct, frozen=True):
    """What is known of the run whose success would end one scheduled failure."""

    is_under_way: bool
    """It is queued or active, and was due within `HOLD_MS` of the fault's return. Later runs do not extend the hold."""
    is_coming_soon: bool
    """Such a run is expected within `HOLD_MS` from now."""


def hold_ms(state: State, row: ReportedFault, returned_at: int, now_ms: int) -> int:
    """How long the fault must have lasted before it is sent. Of several failed schedules, the shortest wait counts."""
    if row.kind != AttentionKind.RUN_FAILED:
        return HOLD_MS
    due_by = returned_at + HOLD_MS
    next_runs = set(_next_runs_of_own_schedules(state, row.job, due_by, now_ms))
    if next_runs:
        return min(map(_hold_for, next_runs))
    next_run = _next_run_through_parents(state, row.job, due_by, now_ms)
    if next_run is None:
        return HOLD_MS  # no schedule tells when the job runs next
    return _hold_for(next_run)


def _hold_for(run: NextRun) -> int:
    if run.is_under_way:
        return LONGEST_HOLD_MS
    return HOLD_MS if run.is_coming_soon else 0


def _next_runs_of_own_schedules(state: State, job: str, due_by: int, now_ms: int) -> Iterator[NextRun]:
    for schedule, failure in failed_schedules(state, job):
        owed = state.owed.by_id[schedule.schedule]
        unfinished_times = (each.instant for each in owed.pending() if each.instant >= failure.instant)
        due_at = next(unfinished_times, failure.instant)  # a run that a caller has triggered has no time of its own
        is_under_way = due_at <= due_by and has_settling_run(state, schedule, failure)
        is_settled_by_next_time = not window_ms(state, schedule)
        yield NextRun(is_under_way, is_settled_by_next_time and _is_due_soon(schedule, now_ms))


def _next_run_through_parents(state: State, job: str, due_by: int, now_ms: int) -> NextRun | None:
    """For a job that other jobs start, as a follow-up or as an item of a group. None if no schedule is behind it.

    Such a run inherits the scheduled time of its parent, and the parent's schedule tells when the next one comes.
    """
    failure = state.work.of(job).failure
    if failure is None or not failure.is_scheduled:
        return None
    jobs = _with_ancestors(state, job)
    schedules = [each for name in jobs for each in state.schedules.of(name) if not each.is_paused]
    if not schedules:
        return None
    active_times = (run.scheduled_at or 0 for run in state.active.values() if run.job in jobs)
    is_under_way = any(failure.due_at < each <= due_by for each in active_times)
    is_due_soon = any(_is_due_soon(each, now_ms) for each in schedules)
    return NextRun(is_under_way, is_due_soon or _has_sibling_runs(state, jobs, failure.due_at))


def _has_sibling_runs(state: State, jobs: set[str], due_at: int) -> bool:
    """Whether one of these jobs has runs that wait to start, or an active run for the same time as the failed one.

    A hundred schedules can be due at the same time, each with a follow-up. The success of any follow-up ends the fault.
    """
    if any(queue.name in jobs for queue in state.waiting_queues()):
        return True
    running = (run for run in state.active.values() if run.job in jobs and run.run not in state.groups)
    return any(run.scheduled_at == due_at for run in running)


def _with_ancestors(state: State, job: str) -> set[str]:
    """The job, the jobs that start it, the jobs that start those, and so on."""
    definitions = ((name, state.versions[number].definition) for name, number in state.current.items())
    children_of = {name: (*each.group_of, *each.on_success, *each.on_failure) for name, each in definitions}
    jobs = {job}
    while True:
        parents = {name for name, children in children_of.items() if not jobs.isdisjoint(children)}
        if parents <= jobs:
            return jobs
        jobs |= parents


def _is_due_soon(schedule: Schedule, now_ms: int) -> bool:
    return schedule.next_due != NEVER and schedule.next_due <= now_ms + HOLD_MS
