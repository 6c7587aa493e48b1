"""Finds the runs of a schedule for a list, including their retries by hand.

Say a schedule's run A fails, an operator retries it as B, and B is requeued as C. Only the row of A names the schedule.
B and C are found by the column `retry_of`, so they are found only while the history has A.

There are two ways to find them, and either can be slow:

    from the schedule   visit all its runs, and follow them to their retries    slow for a schedule of every minute
    from the list       visit the newest runs, and follow each retry back       slow among 10,000 schedules

So the search reads the list in growing windows, until the page is full or the schedule has fewer runs than a window.
It then costs a few times as much as the cheaper way.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.node.history.queries.conditions import Conditions, Scope, index_for, of_runs_in_range, visible
from slimjobs.core.node.history.queries.schedule_successes import latest_seqs
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history.views import RunFilter

FIRST_WINDOW_ROWS: Final = 128
_WINDOW_GROWTH: Final = 4


def newest_of_schedule(tables: Tables, scope: Scope, selected: RunFilter, before: int | None, count: int) -> list[int]:
    """The `seq` of the newest `count` runs below `before` that match a filter with a `schedule`, newest first."""
    schedule = selected.schedule
    assert schedule is not None
    other_filters = replace(selected, schedule=None)
    where, first, last = of_runs_in_range(tables, scope, other_filters, before)
    listed = f"runs {index_for(tables, scope, other_filters)}"
    found: list[int] = []
    window_rows = FIRST_WINDOW_ROWS
    while len(found) < count and first <= last:
        if not _has_more_runs(tables, schedule, last, window_rows):
            return found + _search_from_schedule(tables, scope, schedule, where, first, last, count - len(found))
        window_start = max(first, _window_start(tables, selected.job, last, window_rows))
        in_window = where.between(window_start, last)
        add_schedule_with_retries(in_window, scope, schedule)
        found += latest_seqs(tables, listed, in_window, count - len(found))
        last = window_start - 1
        window_rows *= _WINDOW_GROWTH
    return found


def add_schedule_with_retries(where: Conditions, scope: Scope, schedule: ScheduleId) -> None:
    """Select the runs of a schedule and their retries. It uses no index: each retry is followed back to its origin."""
    own = _own_runs(scope, schedule)
    is_retry_of_own = f"""EXISTS (
        WITH RECURSIVE line (seq, retry_of) AS (
            SELECT runs.seq, runs.retry_of
            UNION ALL
            SELECT original.seq, CASE WHEN original.schedule IS NULL THEN original.retry_of END
            FROM line CROSS JOIN runs AS original INDEXED BY runs_by_id
            WHERE original.id = line.retry_of AND original.seq < line.seq
        ) SELECT 1 FROM line CROSS JOIN runs AS origin NOT INDEXED WHERE origin.seq = line.seq AND {own.sql})"""
    where.add(
        f"CASE WHEN schedule IS NULL AND retry_of IS NOT NULL THEN {is_retry_of_own} ELSE schedule = ? END",
        *own.parameters,
        schedule,
    )


def _own_runs(scope: Scope, schedule: ScheduleId) -> Conditions:
    """Selects the runs that name the schedule. A hidden run does not count, so its retry reveals nothing about it."""
    own = visible(scope)
    own.add("schedule = ?", schedule)
    return own


def _has_more_runs(tables: Tables, schedule: ScheduleId, last: int, count: int) -> bool:
    """Whether more than `count` runs up to the `seq` `last` name the schedule."""
    select = "SELECT 1 FROM runs INDEXED BY runs_by_schedule WHERE schedule = ? AND seq <= ? LIMIT 1 OFFSET ?"
    return tables.value(select, (schedule, last, count)) is not None


def _window_start(tables: Tables, job: str | None, last: int, rows: int) -> int:
    """The `seq` from which a job has this many runs up to `last`; 0 if it has fewer. Without a job, all runs count."""
    where = Conditions()
    where.add("seq <= ?", last)
    if job is not None:
        where.add("job = ?", job)
    index = "NOT INDEXED" if job is None else "INDEXED BY runs_by_job"
    select = f"SELECT seq FROM runs {index} WHERE {where.sql} ORDER BY seq DESC LIMIT 1 OFFSET ?"
    return tables.number(select, (*where.parameters, rows - 1))


def _search_from_schedule(
    tables: Tables, scope: Scope, schedule: ScheduleId, where: Conditions, first: int, last: int, count: int
) -> list[int]:
    """The newest matches from `first` to `last`. The original of a retry may be older, and need not match."""
    matching_own = where.between(first, last)
    matching_own.add("schedule = ?", schedule)
    found = latest_seqs(tables, "runs INDEXED BY runs_by_schedule", matching_own, count)

    originals = _own_runs(scope, schedule).between(0, last)
    retries = f"""WITH RECURSIVE retries (seq, id) AS (
            SELECT retry.seq, retry.id
            FROM (SELECT seq, id FROM runs INDEXED BY runs_by_schedule WHERE {originals.sql}) AS original
            CROSS JOIN runs AS retry INDEXED BY runs_by_original
            WHERE retry.retry_of = original.id AND retry.seq > original.seq AND retry.schedule IS NULL
            UNION ALL
            SELECT retry.seq, retry.id FROM retries CROSS JOIN runs AS retry INDEXED BY runs_by_original
            WHERE retry.retry_of = retries.id AND retry.seq > retries.seq AND retry.schedule IS NULL
        ) SELECT seq FROM retries"""
    matching_retries = where.copy()
    matching_retries.add(f"seq IN ({retries} WHERE seq BETWEEN ? AND ?)", *originals.parameters, first, last)
    found += latest_seqs(tables, "runs NOT INDEXED", matching_retries, count)
    return sorted(found, reverse=True)[:count]
