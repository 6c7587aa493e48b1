"""Counts a job's removed times (see `removed_times`) when a schedule is removed, and when one of its runs ends."""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.schedules.tables import EVERY_TIME_LEVEL, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work import given_up_folds
from slimjobs.projections.work.catch_up import keeps_list
from slimjobs.projections.work.given_up import GivenUp, NamedWork
from slimjobs.projections.work.removed_times import RemovedTimes, RunOfRemoved
from slimjobs.projections.work.unmet import END_OF_TIME, MISSING


def note_removal(state: State, schedule: Schedule) -> bool:
    """Whether the job keeps the schedule's times. From event level 12 on, such a schedule becomes absent instead."""
    owed = state.owed.by_id.get(schedule.schedule)
    is_declared = schedule.source is not Source.API and not schedule.job_removed
    if owed is None or state.level < EVERY_TIME_LEVEL or not is_declared or not keeps_list(state, schedule.schedule):
        return False
    count_times(state, schedule)
    return True


def row_of(state: State, job: str) -> RemovedTimes:
    """The job's row, to which the caller adds."""
    state.listings.note(job)
    return state.removed_times.setdefault(job, RemovedTimes())


def count_times(state: State, schedule: Schedule) -> None:
    """Adds the times of a schedule that owes some, and is about to leave the state."""
    owed = state.owed.by_id[schedule.schedule]
    row = row_of(state, schedule.job)
    ends = owed.ends_of_missing(0, END_OF_TIME)
    if ends:
        row.add(min(ends), max(ends), owed.missing_count)
    latest_runs = {each.instant: each.run for each in owed.pending() if not each.is_settled}
    for instant, run in latest_runs.items():
        unmet = owed.unmet_at(instant)
        row.runs[run] = RunOfRemoved(instant, is_counted=unmet is not None and unmet.cause in MISSING)
    _drop_if_empty(state, schedule.job)


def is_of_removed(state: State, run: RunId) -> bool:
    return any(run in row.runs for row in state.removed_times.values())


def note_next_try(state: State, failed: RunId, next_try: RunId) -> None:
    for row in state.removed_times.values():
        if failed in row.runs:
            row.runs[next_try] = row.runs.pop(failed)


def note_end(state: State, run: RunId, *, is_missing: bool, reason: GivenUp | None = None) -> None:
    """The run has ended or was stopped. `reason` is set if its time is neither missing nor done."""
    job = next((job for job, row in state.removed_times.items() if run in row.runs), None)
    if job is None:
        return
    row = state.removed_times[job]
    ended = row.runs.pop(run)
    if is_missing and not ended.is_counted:
        row_of(state, job).add(ended.instant, ended.instant, 1)
    elif ended.is_counted and not is_missing:
        row.total -= 1
        if reason is not None:
            given_up_folds.note(state, job, 1, [NamedWork(reason, run)])
            given_up_folds.drop_recovery(state, job)
    _drop_if_empty(state, job)


def give_up(state: State, job: str, reason: GivenUp) -> None:
    """Drops the count. As for any dismissal, a run that fails later makes its time missing again."""
    row = state.removed_times.get(job)
    if row is None:
        return
    given_up_folds.note(state, job, row.total + bool(row.suspected_at), [NamedWork(reason)])
    row.total = 0
    row.unpaired_at = row.forgotten_at = None
    kept = {} if reason is GivenUp.REMOVED else row.runs
    row.runs = {run: RunOfRemoved(each.instant, is_counted=False) for run, each in kept.items()}
    _drop_if_empty(state, job)


def _drop_if_empty(state: State, job: str) -> None:
    row = state.removed_times[job]
    if not (row.total or row.runs or row.suspected_at):
        del state.removed_times[job]
