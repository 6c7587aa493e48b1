"""Finds the successes with which a scheduled run is compared: those of its schedule, also from before an edit."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.core.node.history.queries.conditions import Conditions, Scope, bindable, of_runs
from slimjobs.core.node.history.store.links import SAME_RELOAD
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.history.views import HistoryStatus, RunFilter

MAX_FORMS: Final = 10
"""How many forms of a schedule are searched, including the present one. Each edit makes a new form."""


def latest_seqs(tables: Tables, table: str, where: Conditions, limit: int) -> list[int]:
    """The `seq` of the last rows that match, newest first."""
    select = f"SELECT seq FROM {table} WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
    found = tables.tuples(tuple[int], "seq", select, (*where.parameters, bindable(limit)))
    return sorted((seq for (seq,) in found), reverse=True)


def latest_retries(
    tables: Tables, schedule: ScheduleId, matching: Conditions, first: int, last: int, limit: int
) -> list[int]:
    """`latest_seqs` for the retries by hand of a schedule's runs, and their tries, from `first` to `last`."""
    where = Conditions().between(first, last)
    where.add("schedule = ? AND source != seq", schedule)
    where.add(f"EXISTS (SELECT 1 FROM runs NOT INDEXED WHERE seq = retry.seq AND {matching.sql})", *matching.parameters)
    return latest_seqs(tables, "origins AS retry INDEXED BY retries_by_schedule", where, limit)


def schedule_of(tables: Tables, seq: int) -> ScheduleId | None:
    """The schedule that triggered a run, or the run that it retries."""
    schedule = tables.value("SELECT schedule FROM origins WHERE seq = ?", (seq,))
    return ScheduleId(schedule) if isinstance(schedule, bytes) else None


class ScheduleSuccesses:
    """Searches the time before one run."""

    def __init__(self, tables: Tables, scope: Scope, run: StoredRun) -> None:
        self._tables, self._scope, self._run = tables, scope, run

    def latest(self, schedule: ScheduleId, limit: int) -> list[int]:
        """The `seq` of the last successes of this schedule and of retries of its runs, newest first."""
        forms: set[ScheduleId] = set()
        found: set[int] = set()
        for form, start, end in self._forms(schedule):
            forms.add(form)
            where = self._successes(start, end)
            where.add("schedule = ?", form)
            found.update(latest_seqs(self._tables, "runs INDEXED BY runs_by_schedule", where, limit - len(found)))
            if len(found) == limit:
                break
        where = self._successes(0, self._run.seq)
        for form in forms:
            found.update(latest_retries(self._tables, form, where, 0, self._run.seq, limit))
        return sorted(found, reverse=True)[:limit]

    def _successes(self, start: int, end: int) -> Conditions:
        where = of_runs(
            self._tables, self._scope, RunFilter(job=self._run.job, statuses=(HistoryStatus.SUCCEEDED,)), end
        )
        where.add("seq >= ?", start)
        return where

    def _forms(self, schedule: ScheduleId) -> Iterator[tuple[ScheduleId, int, int]]:
        """The schedule and its earlier forms, each with the range of `seq` in which it was in force."""
        end = self._run.seq
        for _ in range(MAX_FORMS):
            edit = self._edit(schedule, end)
            yield schedule, 0 if edit is None else edit[1], end
            if edit is None:
                return
            schedule, end = edit

    def _edit(self, schedule: ScheduleId, before: int) -> tuple[ScheduleId, int] | None:
        """The schedule that this one has replaced, and the `seq` of that edit. None if it has replaced none."""
        select = f"""SELECT (SELECT old FROM {SAME_RELOAD} AND sibling.new = edits.new), seq
            FROM edits INDEXED BY edits_by_new WHERE new = ? AND old IS NULL AND seq < ? ORDER BY seq DESC LIMIT 1"""
        previous, seq = self._tables.connection.execute(select, (schedule, before)).fetchone() or (None, 0)
        return None if previous is None else (previous, seq)
