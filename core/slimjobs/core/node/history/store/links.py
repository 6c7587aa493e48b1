"""Links a retry to its schedule, and a schedule to its edited form, so that no query has to search for either.

Say the schedule S fires the run A for 06:00. A is requeued as B, and an operator retries B as C. A reload then corrects
S, which gives it the id T, and the new run D makes up for 06:00:

    origins   seq  schedule  instant  root  source          edits   old   new
              A    S         06:00    A     A                       S     T      the removal
              B    S         06:00    A     B                       NULL  T      the addition
              C    S         06:00    A     B
              D    T         06:00    D     D

`root` is the oldest run that `retry_of` leads to, and `source` the nearest one that names the schedule itself. A plain
`schedule run` has the instant -1. Items of groups have no row, and `edits` has only declared schedules.

`dismissed` has the ids of the runs and schedules that each single dismissal names. With `CatchUpSeconds`,
`own_time_successes` has the successes that settle no earlier time, and `moved_times` has the times that a run or a
skip has taken over after a move. `late_successes` has the runs that succeeded after their deadline.

All these tables follow from the stored rows, in whatever order those arrive. So peers do not copy them.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Collection, Iterable
from typing import Final

import msgspec

from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import RunDismissed, ScheduleAdded, ScheduleDismissed
from slimjobs.projections.history.rows import POSITION_BITS, StoredChange, StoredRun, StoredSkip
from slimjobs.projections.runs.listing import has_succeeded_late

_LAST_POSITION: Final = (1 << POSITION_BITS) - 1

SAME_RELOAD: Final = f"""edits AS sibling NOT INDEXED WHERE sibling.job = edits.job AND sibling.seq != edits.seq
    AND sibling.seq BETWEEN edits.seq & ~{_LAST_POSITION} AND edits.seq | {_LAST_POSITION}"""
"""SQL that follows FROM: the other rows of `edits` with the same record and job."""

# A peer sends retries before their original, so a new row is passed on to the retries that are stored already.
_LINK_RUNS: Final = """REPLACE INTO origins WITH RECURSIVE unlinked AS (
    SELECT run.seq, run.id, run.retry_of, coalesce(run.schedule, parent.schedule) AS schedule,
        coalesce(parent.instant, saved.value) AS instant, coalesce(parent.root, run.seq) AS root,
        CASE WHEN run.schedule IS NULL THEN parent.source ELSE run.seq END AS source
    FROM json_each(?) AS saved CROSS JOIN runs AS run ON run.seq = CAST(saved.key AS INTEGER)
    LEFT JOIN origins AS parent ON parent.seq = (SELECT seq FROM runs WHERE id = run.retry_of)
    WHERE coalesce(run.schedule, parent.schedule) IS NOT NULL
    AND NOT EXISTS (SELECT 1 FROM origins WHERE seq = run.seq AND instant >= saved.value)
), tree AS (
    SELECT seq, id, schedule, instant, root, source FROM unlinked
    WHERE retry_of IS NULL OR retry_of NOT IN (SELECT id FROM unlinked)
    UNION ALL
    SELECT retry.seq, retry.id, tree.schedule, instant, root,
        CASE WHEN retry.schedule IS NULL THEN source ELSE retry.seq END
    FROM tree CROSS JOIN runs AS retry INDEXED BY runs_by_original ON retry.retry_of = tree.id AND retry.seq > tree.seq
) SELECT seq, schedule, instant, root, source FROM tree"""

# An old row may lack its successor. But a job's only removal and only addition in a record were always an edit.
_LINK_ONLY_PAIRS: Final = f"""UPDATE edits SET new = (
    SELECT CASE WHEN count(*) = 1 AND count(old) = 0 THEN max(new) END FROM (SELECT * FROM {SAME_RELOAD} LIMIT 2)
) WHERE NOT is_known AND job = ?1 AND seq BETWEEN ?2 - {_LAST_POSITION} AND ?2"""


def link_runs(connection: sqlite3.Connection, runs: Collection[StoredRun]) -> None:
    """Add these stored runs to `origins`, `own_time_successes`, `late_successes` and `moved_times`."""
    instants = {row.seq: row.instant for row in runs if (row.schedule or row.retry_of) and row.group is None}
    if instants:
        connection.execute(_LINK_RUNS, (msgspec.json.encode(instants).decode(),))
    successes = [(row.seq,) for row in runs if row.seq in instants and row.settles_only_own_time]
    if successes:
        connection.executemany("INSERT OR IGNORE INTO own_time_successes VALUES (?)", successes)
    late = [(row.seq,) for row in runs if has_succeeded_late(row)]
    if late:
        connection.executemany("INSERT OR IGNORE INTO late_successes VALUES (?)", late)
    link_moved_times(connection, runs)


def link_moved_times(connection: sqlite3.Connection, rows: Iterable[StoredRun | StoredSkip]) -> None:
    moved = [(row.seq, row.schedule, instant) for row in rows for instant in row.instead_of]
    if moved:
        connection.executemany("INSERT OR IGNORE INTO moved_times VALUES (?, ?, ?)", moved)


def link_changes(connection: sqlite3.Connection, changes: Iterable[StoredChange]) -> None:
    """Add the additions and removals of declared schedules to `edits`, and single dismissals to `dismissed`."""
    edits: list[tuple[int, str, bytes | None, bytes | None, bool]] = []
    for row in changes:
        if isinstance(row.after, RunDismissed | ScheduleDismissed):
            ids: list[bytes | None] = list(map(parse_run_id, row.after.run_ids))
            if isinstance(row.after, RunDismissed):
                ids.append(parse_run_id(row.after.run_id))
            elif row.after.instant is None:
                ids.append(row.after.schedule)
            connection.executemany("INSERT OR IGNORE INTO dismissed VALUES (?, ?)", ((row.seq, each) for each in ids))
        elif _is_declared(row.after):
            edits.append((row.seq, row.job, None, parse_run_id(row.name), True))
        elif row.successor or _is_declared(row.before):
            edits.append((row.seq, row.job, parse_run_id(row.name), row.successor or None, row.successor is not None))
    if edits:
        connection.executemany("REPLACE INTO edits VALUES (?, ?, ?, ?, ?)", edits)
        connection.executemany(_LINK_ONLY_PAIRS, {(job, seq | _LAST_POSITION) for seq, job, *_ in edits})


def _is_declared(event: object) -> bool:
    return isinstance(event, ScheduleAdded) and event.source is not Source.API
