"""The fault of a job that is no longer declared, while its runtime schedules go on with the program of `Default`.

Say `payroll` is renamed. Its nightly schedule then starts `Default`, as in SlimFaas, and succeeds every night. No run
fails and no time is skipped, so only this fault tells that the payroll is no longer made.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import Final

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.decide.schedules.firing import forbid_fallback
from slimjobs.core.decide.schedules.validity import why_invalid
from slimjobs.core.machine.attention.item import AttentionItem, item_of
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.definitions.removed_jobs import RemovedJob
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State

MAX_REFUSED: Final = 100
"""The search of a job ends after so many schedules that `Default` refuses. Their skips are faults already."""

_VISITS_PER_CHECK: Final = 10


def undeclared_items(state: State, jobs: Container[str], budget: StepBudget) -> Iterator[AttentionItem | None]:
    """At most one item for each of these jobs."""
    for job, removed in list(state.removed_jobs.items()):
        if job in jobs and (yield from _starts_default(state, job, removed, budget)):
            yield item_of(_entry(job, removed))
        yield from budget.spend(VISITS_PER_JOB)


def _starts_default(state: State, job: str, removed: RemovedJob, budget: StepBudget) -> Steps[bool]:
    refused = 0
    for schedule in remaining_schedules(state, job):
        if refused == MAX_REFUSED or job not in state.removed_jobs:
            break
        if removed.affects(schedule) and not _had_stopped(schedule, removed.at):
            if _is_accepted(state, schedule):
                return True
            refused += 1
            yield from budget.spend(_VISITS_PER_CHECK)
        yield from budget.spend()
    return False


def _had_stopped(schedule: Schedule, removed_at: int) -> bool:
    """Whether it has been paused or over since before the removal. One that stops later may have started `Default`."""
    if schedule.is_paused:
        return schedule.paused_since <= removed_at
    return schedule.has_ended and schedule.last_fired < removed_at


def _is_accepted(state: State, schedule: Schedule) -> bool:
    """Whether `Default` allows the schedule's name and input."""
    if state.definition_for(schedule.job) is None or forbid_fallback(state, schedule):
        return False
    return not why_invalid(state, schedule, image_required=False)


def _entry(job: str, removed: RemovedJob) -> AttentionEntry:
    removed_at = utc_offset_seconds(removed.at)
    return AttentionEntry(
        AttentionKind.JOB_UNDECLARED,
        AttentionSeverity.FAULT,
        f"it was removed at {removed_at}, so its runtime schedules start the program of Default",
        f"declare the job again, or move or remove them: slimjobs schedule list {job}; "
        f"if this is intended: slimjobs dismiss {job}",
        job=job,
        at=removed.at,
    )
