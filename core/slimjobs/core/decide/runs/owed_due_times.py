"""Finds the due time of work that is owed: a scheduled time, or the missing work that a run repairs."""

from __future__ import annotations

from functools import lru_cache

from slimjobs.core.configuration.cron.grammar import parse_cron
from slimjobs.core.configuration.cron.instants import Timetable, utc_offset_at
from slimjobs.core.configuration.cron.zones import is_time_zone
from slimjobs.eventlog.events.runs import DueTime, RunId
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Run, State
from slimjobs.projections.work import identity
from slimjobs.projections.work.due_times import of_entry, requests_of
from slimjobs.projections.work.owed import Claim
from slimjobs.projections.work.queries import owing_schedules
from slimjobs.projections.work.unmet import LISTED_WITHOUT_KEY


def of_time(schedule: Schedule, instant: int, requested_at: int | None) -> DueTime:
    plan = schedule.plan_of(instant)
    moved_ms = _moved_ms(plan.expression, plan.time_zone, instant)
    return DueTime(instant, plan.time_zone, requested_at=requested_at, moved_ms=moved_ms)


@lru_cache(64)  # thousands of schedules may share a time
def _moved_ms(expression: str, zone: str, instant: int) -> int:
    do_clocks_go_forward = is_time_zone(zone) and utc_offset_at(zone, instant - 1000) < utc_offset_at(zone, instant)
    return Timetable(parse_cron(expression), zone).moved_ms(instant) if do_clocks_go_forward else 0


def of_run(state: State, run: RunId, stored: DueTime | None) -> DueTime | None:
    """An unfinished run from before the key has stored none. But a schedule still knows the times of its own runs."""
    if stored is not None or (schedule_id := state.owed.schedule_of(run)) is None:
        return stored
    schedule = state.schedules.by_id[schedule_id]
    pending = state.owed.by_id[schedule_id].pending_of(run)
    if schedule.author is Author.EXTERNAL or pending.claim not in (Claim.DUE, Claim.REFUSED):
        return None
    return of_time(schedule, pending.instant, None)


def after_success(state: State, run: Run) -> DueTime | None:
    """The due time for the follow-ups of a run that is about to succeed. A repair passes on that of the missing work.

    Otherwise a late follow-up would lose its deadline as soon as its parent was repaired.
    """
    return _of_repaired_time(state, run) or _of_repaired_entry(state, run) or of_run(state, run.run, run.due_time)


def _of_repaired_time(state: State, run: Run) -> DueTime | None:
    if run.scheduled_at is None:
        by_hand = (schedule for schedule, owed in owing_schedules(state, run.job) if owed.by_hand == run.run)
        schedule_id = next((each.schedule for each in by_hand), None)
    else:
        schedule_id = state.owed.schedule_of(run.run)
    if schedule_id is None:
        return None
    owed = state.owed.by_id[schedule_id]
    unmet = owed.latest(LISTED_WITHOUT_KEY) if run.scheduled_at is None else owed.unmet_at(run.scheduled_at)
    if unmet is None:
        return None
    return of_time(state.schedules.by_id[schedule_id], unmet.last_time, requests_of(owed).get(unmet.instant))


def _of_repaired_entry(state: State, run: Run) -> DueTime | None:
    name = state.versions[run.definition].name
    row = state.failed_runs.get(name)
    if row is None:
        return None
    for entry in map(row.at, identity.done_by(state, row, identity.work_of_run(state, run), run.admission)):
        due_times = of_entry(state, name, entry)
        if due_times and run.scheduled_at in (None, entry.instant):  # a later scheduled time has its own deadline
            return due_times[-1]
    return None
