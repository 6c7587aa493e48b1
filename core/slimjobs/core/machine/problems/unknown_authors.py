"""Reports schedules that an external caller may have added before authors were recorded, with unsafe overrides.

Release 0.1.0 accepted any variable from anybody, and event level 1 records no author. Such schedules keep firing, since
most are an operator's own. The job's visibility does not matter: it may have been public when they were added.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.core.decide.overrides.external import external_violations
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.plural import plural
from slimjobs.projections.state import State

MAX_LISTED: Final = 20


def unknown_author_problems(state: State) -> Iterator[Problem]:
    return (Problem(text, ProblemKind.UNKNOWN_AUTHOR) for text in _find_problems(state))


def _find_problems(state: State) -> Iterator[str]:
    """One problem for each of the first such schedules, and one with the number of the others."""
    count = 0
    for schedule in state.schedules.by_id.values():
        if schedule.overrides_author is not None or (version := state.definition_for(schedule.job)) is None:
            continue
        violation = next(external_violations(version.definition, schedule.plan.overrides, is_stored=True), None)
        if violation is None:
            continue
        count += 1
        if count <= MAX_LISTED:
            yield (
                f"The schedule {schedule.job}/{schedule_id_text(schedule.schedule)} has no recorded author, and fires "
                f"with overrides that are refused to external callers ({violation.detail}). Remove it. If it is "
                "yours, declare it in the configuration, or add it again as an internal caller"
            )
    if count > MAX_LISTED:
        more = count - MAX_LISTED
        yield f"{more} more {plural(more, 'schedule has', 'schedules have')} no recorded author and such overrides"
