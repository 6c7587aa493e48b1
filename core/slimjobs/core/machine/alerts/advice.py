"""The commands that list a job's failures, and that do the work which a fault has left undone."""

from __future__ import annotations

from datetime import date
from typing import Final

from slimjobs.core.configuration.cron import Timetable, is_time_zone, parse_cron
from slimjobs.core.machine.attention.missing_times import period_command
from slimjobs.core.machine.attention.remedies import for_unknown_time, make_up
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.notifications.undone import Undone, UndoneList
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import DEFAULT_DEFINITION, State

MAX_COMMANDS: Final = 3


def failures_command(job: str, since: int | None) -> str:
    """The runs of `Default` have names of their own, so its command lists the failures of all jobs."""
    command = "slimjobs history --failed" if job == DEFAULT_DEFINITION else f"slimjobs history {job} --failed"
    return command if since is None else f"{command} --since {utc_seconds(since)}"


def for_undone(state: State, job: str, work: UndoneList, undone: list[Undone], kept_since: int) -> str:
    """The commands for this part of a fault's undone work."""
    is_kept = work.last_at >= kept_since
    commands = "; ".join(dict.fromkeys(_command(state, each, is_kept) for each in undone[:MAX_COMMANDS]))
    if len(undone) <= MAX_COMMANDS and work.is_complete:
        return commands
    listing = failures_command(job, work.first_at)
    if work.first_at is None or not all(each.job == job and each.run and not each.schedule for each in undone):
        return f"{commands}; for the others, see: {listing}"
    # A retry by filters also repeats a run whose input has been triggered again.
    retry = f"slimjobs retry --job {job} --failed --since {utc_seconds(work.first_at)}"
    return f"check the list: {listing}; if you need them all: {retry}"


def _command(state: State, undone: Undone, is_kept: bool) -> str:
    run = undone.next_run or undone.run
    schedule = None if undone.schedule is None else state.schedules.by_id.get(undone.schedule)
    owed = None if schedule is None else state.owed.by_id.get(schedule.schedule)
    if (
        schedule is not None
        and owed is not None
        and (undone.scheduled_at or 0) <= owed.restored_at
        and owed.unknown_count
    ):
        return for_unknown_time(schedule)
    if run is not None and is_kept and not undone.is_outdated and not _has_moved(undone, schedule):
        return f"slimjobs retry {undone.job}/{run_id_text(run)}"
    if undone.schedule is None or schedule is None:
        return f"slimjobs run {undone.job}"
    if undone.requested_date:
        day = date.fromisoformat(undone.requested_date)
        return period_command(schedule.job, day, day)
    # A time that has fired can be made up for only while it is owed.
    if undone.scheduled_at is not None and (undone.run is None or state.owed.latest_unmet(undone.schedule)):
        return make_up(schedule, undone.scheduled_at)
    return f"slimjobs schedule run {schedule.job}/{schedule_id_text(undone.schedule)}"


def _has_moved(undone: Undone, schedule: Schedule | None) -> bool:
    """Whether the schedule no longer has this requested time. Its new time may then have done that day's work."""
    if schedule is None or not undone.requested_date or not is_time_zone(schedule.plan.time_zone):
        return False
    return not Timetable(parse_cron(schedule.plan.expression), schedule.plan.time_zone).has(undone.scheduled_at or 0)


def for_removed_job(undone: Undone) -> str:
    at = undone.scheduled_at
    command = "run NAME" if at is None else f"schedule run NAME/ID --for {utc_seconds(at)}"
    return f"if the job has a new name, run it under that: slimjobs {command}"


def for_dropped_follow_up(state: State, job: str) -> str:
    dropped = state.dropped_follow_ups.get(job)
    parent = "" if dropped is None else f" for run {run_id_text(dropped.parent)}"
    return f"if you have not run it{parent} since: slimjobs run {job}"
