"""Finds the successes with which a scheduled run is compared: those of its schedule, also from before an edit.

An edit gives a declared schedule a new id, and the history does not link the two. So the schedules that one record has
removed and added are paired again, by the rule with which the leader paired them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from slimjobs.core.decide.schedules.pairing import pair_schedules
from slimjobs.core.node.history.queries.conditions import Conditions, Scope, bindable, of_runs
from slimjobs.core.node.history.store.tables import Tables
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.schedules import ScheduleAdded, ScheduleId, schedule_id_text
from slimjobs.projections.history.rows import POSITION_BITS, StoredChange, StoredRun
from slimjobs.projections.history.views import ChangeTopic, HistoryStatus, RunFilter

MAX_FORMS: Final = 10
"""How many forms of a schedule are searched, including the present one. Each edit makes a new form."""

MAX_RETRIES: Final = 50
"""How many of a job's successful retries are searched, and how many retries in a row are followed to their schedule."""

MAX_EDITED: Final = 200
"""The most schedules of one job that a record may add and remove and still be paired. Pairing decodes them all."""


def latest_seqs(tables: Tables, table: str, where: Conditions, limit: int) -> list[int]:
    """The `seq` of the last rows that match, newest first."""
    select = f"SELECT seq FROM {table} WHERE {where.sql} ORDER BY seq DESC LIMIT ?"
    found = tables.tuples(tuple[int], "seq", select, (*where.parameters, bindable(limit)))
    return sorted((seq for (seq,) in found), reverse=True)


def schedule_of(tables: Tables, seq: int) -> ScheduleId | None:
    """The schedule that triggered a run, or the run that it retries. A retry by hand has no schedule in its own row."""
    for _ in range(MAX_RETRIES):
        schedule = tables.value("SELECT schedule FROM runs WHERE seq = ?", (seq,))
        if isinstance(schedule, bytes):  # a text stands for a group
            return ScheduleId(schedule)
        original = "SELECT seq FROM runs WHERE id = (SELECT retry_of FROM runs WHERE seq = ?)"
        if (seq := tables.number(original, (seq,), -1)) < 0:
            break
    return None


def edited_schedules(changes: Sequence[StoredChange]) -> dict[ScheduleId, ScheduleId]:
    """Maps each new id to the id that it replaces. `changes` are those of one job in one record, in their order."""
    removed = {old.schedule: old.plan for each in changes if isinstance(old := each.before, ScheduleAdded)}
    added = {new.schedule: new.plan for each in changes if isinstance(new := each.after, ScheduleAdded)}
    return pair_schedules(removed, added)


class ScheduleSuccesses:
    """Searches the time before one run. `read_changes` decodes rows within the caller's reservation of memory."""

    def __init__(
        self,
        tables: Tables,
        scope: Scope,
        run: StoredRun,
        read_changes: Callable[[Sequence[int]], Iterator[StoredChange]],
    ) -> None:
        self._tables, self._scope, self._run, self._read_changes = tables, scope, run, read_changes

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
        where = self._successes(min(found) if len(found) == limit else 0, self._run.seq)
        where.add("retry_of IS NOT NULL AND schedule IS NULL")
        retries = latest_seqs(self._tables, "runs INDEXED BY runs_by_job", where, MAX_RETRIES)
        found.update(seq for seq in retries if schedule_of(self._tables, seq) in forms)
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
        kind_name_job_action = (ChangeTopic.SCHEDULE, schedule_id_text(schedule), self._run.job, "Added")
        where = self._changes(0, before)
        where.add("instr(body, ?)", b"".join(map(encode, kind_name_job_action)))  # name and action have no column
        if not (additions := latest_seqs(self._tables, "changes", where, 1)):
            return None
        index = additions[0] >> POSITION_BITS
        where = self._changes(index << POSITION_BITS, (index + 1) << POSITION_BITS)
        if len(seqs := latest_seqs(self._tables, "changes", where, MAX_EDITED + 1)) > MAX_EDITED:
            return None
        previous = edited_schedules(list(self._read_changes(seqs[::-1]))).get(schedule)
        return None if previous is None else (previous, additions[0])

    def _changes(self, start: int, end: int) -> Conditions:
        where = Conditions()
        where.add(
            "kind = ? AND job = ? AND seq >= ? AND seq < ?", ChangeTopic.SCHEDULE.value, self._run.job, start, end
        )
        return where
