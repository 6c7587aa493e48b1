"""Adds the row of a removed job (see `removed_jobs`), and drops it with the job's last runtime schedule."""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.projections.definitions.removed_jobs import REMOVED_JOBS_LEVEL, RemovedJob
from slimjobs.projections.state import State


def note_removed_definition(state: State, job: str, former: Definition) -> None:
    """Call it when the definition is no longer in force."""
    if state.level < REMOVED_JOBS_LEVEL:
        return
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
