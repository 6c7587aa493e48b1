"""Marks the schedules that a removed job leaves behind, so that they do not start the program of `Default`.

Take a job `payroll`, to which an application has added a nightly schedule:

    Mon  a reload renames the job        the schedule is marked with `job_removed`
    Tue  the schedule is due             it starts nothing, and its time is missing
    Wed  the job is declared again       the schedule fires again. It also does once somebody has set it again

Below event level 11, the state has no marks. `removed_jobs` has what it knows instead.
"""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.projections.definitions.removed_jobs import REMOVED_JOBS_LEVEL, RemovedJob
from slimjobs.projections.notifications.undone import GivenUp
from slimjobs.projections.schedules.tables import JOB_REMOVED_LEVEL, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work import failed_run_folds, removed_time_folds


def is_left_behind(state: State, schedule: Schedule) -> bool:
    """Whether the schedule's job was removed after the schedule was last set, and has not returned."""
    if schedule.job in state.current:
        return False
    if state.level >= JOB_REMOVED_LEVEL:
        return schedule.job_removed
    row = state.removed_jobs.get(schedule.job)
    is_before_row = row is not None and schedule.source is Source.API and schedule.added_at <= row.at
    return is_before_row or (schedule.private and bool(schedule.owner))  # see `Schedules.hide`


def note_removed_definition(state: State, job: str, former: Definition) -> None:
    """Call it when the definition is no longer in force."""
    if state.level >= JOB_REMOVED_LEVEL:
        for schedule in state.schedules.of(job):
            schedule.job_removed = True
        removed_time_folds.give_up(state, job, GivenUp.REMOVED)
        failed_run_folds.give_up(state, job, None, GivenUp.REMOVED)
    elif state.level >= REMOVED_JOBS_LEVEL:
        _add_row(state, job, former)


def note_level(state: State, level: int) -> None:
    """Turns the rows into marks. Call it just before the state gets this level."""
    if state.level < JOB_REMOVED_LEVEL <= level:
        for schedule in state.schedules.by_id.values():
            schedule.job_removed = is_left_behind(state, schedule)
        state.removed_jobs.clear()


def _add_row(state: State, job: str, former: Definition) -> None:
    fallback = state.definition_for(job)
    default = Definition() if fallback is None else fallback.definition
    removed = RemovedJob(
        at=state.at,
        had_other_command=_command(former) != _command(default),
        had_other_image=former.image != default.image,
        had_other_args=former.args != default.args,
    )
    if any(map(removed.affects, state.schedules.of(job))):
        state.removed_jobs[job] = removed


def note_removed_schedule(state: State, job: str) -> None:
    """Call it when a schedule has left the state, unless it has a successor."""
    if job in state.removed_jobs and all(each.source is not Source.API for each in state.schedules.of(job)):
        del state.removed_jobs[job]


def _command(definition: Definition) -> object:
    """Without `Command`, the pod template may have one. A relative one depends on the working directory."""
    return definition.command or definition.pod_template, definition.working_directory
