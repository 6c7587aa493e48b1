"""Finds the last run of each schedule that succeeded, so that `unresolved` can leave out the failures before it.

Say Monday's and Tuesday's runs fail. A successful retry of Tuesday's run counts as the success of that run, so it
settles Monday too. So does a success on Wednesday, even if an edit has given the schedule a new id in between.

But if somebody has asked for Monday, by a make-up or a retry, only another run for Monday settles that run's failure.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.node.history.queries.conditions import Scope, visible
from slimjobs.core.node.history.queries.schedule_edits import ScheduleEdits
from slimjobs.core.node.history.store.schema import STATUS_CODES
from slimjobs.core.node.history.store.tables import EACH, Tables, json_array
from slimjobs.eventlog.events.actors import ActorKind
from slimjobs.projections.history.views import HistoryStatus

_SUCCEEDED: Final = STATUS_CODES[HistoryStatus.SUCCEEDED]
_IS_BY_HAND: Final = f"+caller IN (SELECT caller FROM callers WHERE name = '{ActorKind.INTERNAL.casefold()}')"
_REQUESTED_TIME: Final = f"""CASE WHEN coalesce(schedule, retry_of) IS NOT NULL AND {_IS_BY_HAND}
    THEN scheduled_at(body) END"""
"""SQL for the scheduled time of a make-up or a retry that a caller has asked for; NULL for any other run."""


def is_settled(schedule: str) -> str:
    """SQL for whether this schedule is known to have a later success that settles the row `runs`."""
    last_success = f"(SELECT seq FROM last_successes WHERE last_successes.schedule = {schedule})"
    return f"{last_success} > runs.seq AND {_REQUESTED_TIME} IS NULL"


def origin_schedule(row: str) -> str:
    """SQL for the column `schedule` of a row. A retry by hand has none, so it gets that of the run which it repeats."""
    return f"""CASE WHEN {row}.schedule IS NOT NULL OR {row}.retry_of IS NULL THEN {row}.schedule ELSE (
        WITH RECURSIVE line (schedule, retry_of) AS (
            SELECT NULL, {row}.retry_of
            UNION ALL
            SELECT original.schedule, original.retry_of FROM line CROSS JOIN runs AS original INDEXED BY runs_by_id
            WHERE original.id = line.retry_of AND line.schedule IS NULL
        ) SELECT max(schedule) FROM line) END"""


class LastSuccesses:
    """Fills the table `last_successes` on demand, within one transaction. Runs before the position `first` are ignored.

    The table is in SQLite's memory, where 10,000 schedules take a fifth of what they would in a dictionary.
    """

    def __init__(self, tables: Tables, scope: Scope, first: int) -> None:
        self._tables = tables
        self._scope = scope
        self._first = first
        self._edits = ScheduleEdits(tables, scope, first)
        tables.connection.execute("CREATE TEMP TABLE last_successes (schedule PRIMARY KEY, seq) WITHOUT ROWID")

    def read_for(self, runs: list[int]) -> None:
        """Adds the schedules of the runs with these `seq`."""
        of_runs = f"SELECT {origin_schedule('runs')} AS origin, job FROM runs WHERE seq IN {EACH}"
        is_new = "typeof(origin) = 'blob' AND origin NOT IN (SELECT schedule FROM last_successes)"
        select = f"SELECT DISTINCT origin, job FROM ({of_runs}) WHERE {is_new}"
        jobs = {job for (job,) in self._tables.tuples(tuple[str], "job", select, (json_array(runs),))}
        if not jobs:
            return
        self._edits.read(jobs)
        seen = visible(self._scope)
        retry_succeeded = f"""EXISTS (
            WITH RECURSIVE retries (id, has_succeeded) AS (
                SELECT run.id, 0
                UNION ALL
                SELECT retry.id, retry.status = {_SUCCEEDED} AND {seen.sql}
                FROM retries CROSS JOIN runs AS retry INDEXED BY runs_by_original
                WHERE retry.retry_of = retries.id AND retry.schedule IS NULL
            ) SELECT 1 FROM retries WHERE has_succeeded)"""
        has_retry = "EXISTS (SELECT 1 FROM runs INDEXED BY runs_by_original WHERE retry_of = run.id)"
        of_form = f"""SELECT seq FROM runs AS run INDEXED BY runs_by_schedule
            WHERE schedule = forms.form AND seq >= ? AND {seen.sql}
            AND CASE WHEN status = {_SUCCEEDED} THEN 1 WHEN {has_retry} THEN {retry_succeeded} END
            ORDER BY seq DESC LIMIT 1"""
        self._tables.connection.execute(
            f"""INSERT OR IGNORE INTO last_successes WITH RECURSIVE forms (origin, form) AS (
                SELECT origin, origin FROM ({select})
                UNION
                SELECT origin, new FROM forms CROSS JOIN edits WHERE old = form
            ) SELECT origin, max(({of_form})) FROM forms GROUP BY origin""",
            (json_array(runs), self._first, *seen.parameters, *seen.parameters),
        )

    def requested_again(self, runs: list[int]) -> set[int]:
        """The make-ups and retries among these `seq` whose time another one has taken over. Call `read_for` first."""
        seen = visible(self._scope)
        origin = origin_schedule("runs")
        select = f"""WITH RECURSIVE failures (seq, ended_at, job, form, instant) AS (
                SELECT seq, ended_at, job, {origin}, {_REQUESTED_TIME} AS instant FROM runs
                WHERE seq IN {EACH} AND instant IS NOT NULL
                UNION
                SELECT failures.seq, ended_at, failures.job, new, instant FROM failures CROSS JOIN edits ON old = form
            ) SELECT seq FROM (
                SELECT {origin} AS form, {_REQUESTED_TIME} AS instant, max(seq) AS newest,
                    max(CASE WHEN status = {_SUCCEEDED} THEN ended_at END) AS succeeded_at
                FROM runs INDEXED BY runs_by_job WHERE job IN (SELECT job FROM failures) AND seq >= ? AND {seen.sql}
                AND CASE WHEN form IN (SELECT form FROM failures) THEN instant IN (SELECT instant FROM failures) END
                GROUP BY form, instant
            ) JOIN failures USING (form, instant) WHERE newest > seq OR succeeded_at >= ended_at"""
        parameters = (json_array(runs), self._first, *seen.parameters)
        return {seq for (seq,) in self._tables.tuples(tuple[int], "seq", select, parameters)}
