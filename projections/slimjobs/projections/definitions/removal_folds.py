"""Marks the schedules that a removed job leaves behind, so that they do not start the program of `Default`.

Take a job `payroll`, to which an application has added a nightly schedule:

    Mon  a reload renames the job        the schedule is marked with `job_removed`
    Tue  the schedule is due             it starts nothing, and its time is missing
    Wed  the job is declared again       the schedule fires again. It also does once somebody has set it again
"""

from __future__ import annotations

from slimjobs.projections.schedules.tables import JOB_REMOVED_LEVEL, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work import failed_run_folds, removed_time_folds
from slimjobs.projections.work.given_up import GivenUp


def is_left_behind(state: State, schedule: Schedule) -> bool:
    """Whether the schedule's job was removed after the schedule was last set, and has not returned."""
    return schedule.job_removed and schedule.job not in state.current


def note_removed_definition(state: State, job: str) -> None:
    """Call it when the definition is no longer in force."""
    if state.level >= JOB_REMOVED_LEVEL:
        for schedule in state.schedules.of(job):
            schedule.job_removed = True
        removed_time_folds.give_up(state, job, GivenUp.REMOVED)
        failed_run_folds.give_up(state, job, None, GivenUp.REMOVED)
