"""At event level 10: remembers when a job's schedules have failed or missed times.

The owed times are not enough. Say all reports fail from Monday noon to Tuesday noon. New York's report then succeeds,
which settles its Monday, and only Paris's Tuesday is still owed. But the job keeps an *incident* for each of the two
zones. It also keeps them when a customer moves to another zone, in which the same time has another date.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.schedules import Author
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import window_ms
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.outcomes import INCIDENTS_LEVEL

MAX_GAP_MS: Final = DAY_MS + HOUR_MS
"""Times that are this close belong to one incident. A day has 25 hours when the clocks go back."""

KEPT_PER_ZONE: Final = 4


def note_incident(state: State, schedule: Schedule, first: int, last: int) -> None:
    """Notes that the schedule's times from `first` to `last` may lack a success."""
    version = state.definition_for(schedule.job)
    if not INCIDENTS_LEVEL <= state.level < LIST_LEVEL or version is None or schedule.author is Author.EXTERNAL:
        return
    if window_ms(state, schedule):
        return  # the owed times have each of them
    outcomes = state.work.row(version.name)
    by_zone = outcomes.incidents = outcomes.incidents or {}
    others = []
    for began, ended in by_zone.get(schedule.plan.time_zone, ()):
        if began - MAX_GAP_MS <= last and first <= ended + MAX_GAP_MS:
            first = min(first, began)
            last = max(last, ended)
        else:
            others.append((began, ended))
    by_zone[schedule.plan.time_zone] = (*others, (first, last))[-KEPT_PER_ZONE:]


def reset_clock(state: State, at: int) -> None:
    for outcomes in state.work.values():
        by_zone = outcomes.incidents or {}
        for zone, incidents in by_zone.items():
            by_zone[zone] = tuple((began, min(ended, at)) for began, ended in incidents if began <= at)
