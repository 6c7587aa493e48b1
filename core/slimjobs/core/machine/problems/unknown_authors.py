"""Reports schedules that an external caller may have added before authors were recorded, with unsafe overrides.

Release 0.1.0 accepted any variable from anybody, and event level 1 records no author. Such schedules keep firing, since
most are an operator's own. The job's visibility does not matter: it may have been public when they were added.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.core.decide.overrides.external import external_violations
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.state import State

MAX_LISTED: Final = 20


class UnknownAuthors:
    """Caches the problems, since finding them reads every variable of every such schedule."""

    def __init__(self) -> None:
        self._cache_key: object = None
        self._problems: tuple[str, ...] = ()

    def problems(self, state: State) -> tuple[str, ...]:
        """The problems of the current definitions and schedules."""
        schedules = state.schedules.by_id
        newest = next(reversed(schedules), None)
        of_schedules = len(schedules), newest, state.schedules.replacements
        cache_key = state.restored_from, state.next_version, len(state.current), of_schedules
        if cache_key != self._cache_key:
            self._cache_key, self._problems = cache_key, tuple(_find_problems(state))
        return self._problems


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
        yield f"{count - MAX_LISTED} more schedules have no recorded author and such overrides"
