"""Finds the runs of a schedule for a list, including their retries by hand.

Say a schedule's run A fails, an operator retries it as B, and B is requeued as C. Only the row of A names the schedule.
B and C are found in the table `origins`, but only while the history has A, and the caller may see it.
"""

from __future__ import annotations

from msgspec.structs import replace

from slimjobs.core.node.history.queries.conditions import Conditions, Scope, of_runs, of_runs_in_range, visible
from slimjobs.core.node.history.queries.schedule_successes import latest_retries, latest_seqs
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history.views import RunFilter


def newest_of_schedule(tables: Tables, scope: Scope, selected: RunFilter, before: int | None, count: int) -> list[int]:
    """The `seq` of the newest `count` runs below `before` that match a filter with a `schedule`, newest first."""
    assert selected.schedule is not None
    found = latest_seqs(tables, "runs INDEXED BY runs_by_schedule", of_runs(tables, scope, selected, before), count)
    matching, first, last = of_runs_in_range(tables, scope, replace(selected, schedule=None), before)
    add_schedule_with_retries(matching, scope, selected.schedule)
    found += latest_retries(tables, selected.schedule, matching, first, last, count)
    return sorted(found, reverse=True)[:count]


def add_schedule_with_retries(where: Conditions, scope: Scope, schedule: ScheduleId) -> None:
    """Select the runs of a schedule and their retries. The retry of a hidden run does not reveal its schedule."""
    seen = visible(scope)
    where.add(
        f"""EXISTS (SELECT 1 FROM origins CROSS JOIN runs AS original NOT INDEXED ON original.seq = source
        WHERE origins.seq = runs.seq AND origins.schedule = ? AND {seen.sql})""",
        schedule,
        *seen.parameters,
    )
