"""Reports the stored schedules through which a caller could get a job's secret.

An external caller has scheduled `sync` with an `API_URL` of their own, and the job has an API key from a file. Such a
request is refused now. But a schedule that was accepted earlier keeps firing, since most are harmless and wanted.
"""

from __future__ import annotations

from collections.abc import Iterator

from slimjobs.core.decide.overrides.external import secret_violations
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem, capped
from slimjobs.eventlog.events.schedules import Author, schedule_id_text
from slimjobs.projections.state import State


def exposed_secret_problems(state: State) -> Iterator[Problem]:
    """One problem for each of the first such schedules, and one with the number of the others."""
    what = "variables that can make a job give its secret away"
    return capped(_find_problems(state), f"schedule sets {what}", f"schedules set {what}")


def _find_problems(state: State) -> Iterator[Problem]:
    for schedule in state.schedules.by_id.values():
        # A restored schedule of an administrator has no author.
        is_administrators = schedule.overrides_author is not Author.EXTERNAL and not schedule.owner
        if is_administrators or not schedule.plan.overrides.environments:
            continue
        version = state.definition_for(schedule.job)
        if version is None:
            continue
        violation = next(secret_violations(version.definition, schedule.plan.overrides), None)
        if violation is not None:
            name = schedule_id_text(schedule.schedule)
            yield Problem(
                f"The schedule {schedule.job}/{name} can make its job give a secret away, and would be refused today "
                f"({violation.detail}). Remove it, or list its variables in the job's AllowedOverrides",
                ProblemKind.SECRET_EXPOSED,
                subject=name,
            )
