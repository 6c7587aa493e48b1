"""The commands that do the work which a schedule still owes, with its input and, where possible, its time."""

from __future__ import annotations

from slimjobs.core.configuration.cron import Timetable, is_time_zone, parse_cron
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import Author, schedule_id_text
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.folds import owing
from slimjobs.projections.work.owed import Unmet


def redo(state: State, schedule: Schedule, unmet: Unmet, kept_since: int) -> str:
    """The command for one unmet time. `kept_since`: the history has the runs that ended since then (Unix ms).

    A time can be neither retried nor made up for if its run is too old, or if an edit has outdated the run or the time.
    A plain run of the schedule settles it then.
    """
    if unmet.run is None:
        suffix = f" --for {utc_seconds(unmet.instant)}" if _is_instant(state, schedule, unmet.instant) else ""
        return _run_schedule(schedule) + suffix
    if state.owed.by_id[schedule.schedule].is_outdated(unmet) or unmet.ended_at < kept_since:
        return _run_schedule(schedule)
    return f"slimjobs retry {schedule.job}/{run_id_text(unmet.run)}"


def redo_job(state: State, job: str, kept_since: int) -> str:
    """The command that makes an overdue job succeed: for the latest time that its schedules owe, if there is one."""
    schedules = [each for each in state.schedules.of(job) if each.author is not Author.EXTERNAL]
    rows = [(each, owed) for each, owed in owing(state, job) if not each.is_paused]
    unmet = [(last, each) for each, _ in rows if (last := state.owed.latest_unmet(each.schedule)) is not None]
    pending = [next(owed.pending()) for _, owed in rows if owed.packed_pending]
    if pending:
        return f"slimjobs show {job}/{run_id_text(min(pending).run)}"
    if unmet:
        last, schedule = max(unmet, key=lambda each: each[0].instant)
        return redo(state, schedule, last, kept_since)
    return _run_schedule(max(schedules, key=lambda each: each.last_fired)) if schedules else f"slimjobs run {job}"


def _run_schedule(schedule: Schedule) -> str:
    return f"slimjobs schedule run {schedule.job}/{schedule_id_text(schedule.schedule)}"


def _is_instant(state: State, schedule: Schedule, instant: int) -> bool:
    if instant > schedule.added_at or not is_time_zone(zone := schedule.plan.time_zone):
        return True
    return Timetable(parse_cron(schedule.plan.expression), zone, state.level).next_after(instant - 1) == instant
