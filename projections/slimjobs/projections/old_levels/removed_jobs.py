"""What event level 10 remembers of a removed job. Later levels mark its schedules (`definitions.removal_folds`).

A job gets a row only if `Default` has another program for one of its runtime schedules. The row is dropped with the
last of those schedules, by a dismissal, or when the job returns.
"""

from __future__ import annotations

import msgspec

from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.projections.old_levels.tables import REMOVED_JOBS_LEVEL, RemovedJob
from slimjobs.projections.schedules.tables import JOB_REMOVED_LEVEL, Schedule
from slimjobs.projections.state import State


def note_removed_definition(state: State, job: str, former: Definition) -> None:
    """Call it when the definition is no longer in force."""
    if not REMOVED_JOBS_LEVEL <= state.level < JOB_REMOVED_LEVEL:
        return
    fallback = state.definition_for(job)
    default = Definition() if fallback is None else fallback.definition
    removed = RemovedJob(
        at=state.at,
        had_other_command=_command(former) != _command(default),
        had_other_image=former.image != default.image,
        had_other_args=former.args != default.args,
    )
    if any(_affects(removed, schedule) for schedule in state.schedules.of(job)):
        state.removed_jobs[job] = removed


def note_removed_schedule(state: State, job: str) -> None:
    """Call it when a schedule has left the state, unless it has a successor."""
    if job in state.removed_jobs and all(each.source is not Source.API for each in state.schedules.of(job)):
        del state.removed_jobs[job]


def _command(definition: Definition) -> object:
    """Without `Command`, the pod template may have one. A relative one depends on the working directory."""
    return definition.command or definition.pod_template, definition.working_directory


def _affects(removed: RemovedJob, schedule: Schedule) -> bool:
    """Whether this is a runtime schedule for which the two definitions have different programs."""
    overrides = schedule.plan.overrides
    has_other_image = removed.had_other_image and not overrides.image
    has_other_args = removed.had_other_args and overrides.args is None
    return schedule.source is Source.API and (removed.had_other_command or has_other_image or has_other_args)


def is_left_behind(state: State, schedule: Schedule) -> bool:
    """Whether the schedule's job was removed after the schedule was last set, and has not returned."""
    if schedule.job in state.current:
        return False
    row: RemovedJob | None = state.removed_jobs.get(schedule.job)
    is_before_row = row is not None and schedule.source is Source.API and schedule.added_at <= row.at
    return is_before_row or (schedule.private and bool(schedule.owner))  # see `Schedules.hide`


def reset_clock(state: State, at: int) -> None:
    for name, removed in state.removed_jobs.items():
        state.removed_jobs[name] = msgspec.structs.replace(removed, at=min(removed.at, at))
