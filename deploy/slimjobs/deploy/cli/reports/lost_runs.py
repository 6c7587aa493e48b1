"""Decides whether a lost period (see `restarts`) only gets a warning, or makes a list incomplete.

A quiet service writes nothing, so a lost period may have had no events. But if a schedule was due in it, "none found"
cannot be trusted. What counts are the schedules as the recovery left them: one that was paused a week later was still
due in the lost period. The schedule of a parent or a group counts for the jobs that it starts.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from slimjobs.client import ClientError
from slimjobs.core.node.history.restarts import LostPeriod
from slimjobs.core.work.schedule_past import RESTORE_MS
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.client import is_admin
from slimjobs.deploy.cli.reports.restarts import describe_lost
from slimjobs.deploy.cli.reports.unknown_names import schedule_id_of
from slimjobs.deploy.cli.sources.history_source import HistorySource, SchedulesUnknown
lazy from slimjobs.core.machine.leader.timetable_cache import TimetableCache
lazy from slimjobs.eventlog.events.schedules import Plan

_RUNS_EXAMINED: Final = 100


def judge_lost_periods(
    source: HistorySource, lost: Sequence[LostPeriod], where: HistoryFilter
) -> tuple[list[str], list[str]]:
    """A sentence for each lost period: those that are only warnings, and those that make the list incomplete."""
    notes: list[str] = []
    errors: list[str] = []
    for period in lost:
        try:
            job = _job_that_was_due(source, period, where)
        except (ClientError, SchedulesUnknown) as error:  # a proxy may forbid the routes of schedules
            notes.append(f"{describe_lost(period)}; it is unknown whether a schedule was due in that time: {error}")
            continue
        if job is not None:
            errors.append(f"{describe_lost(period)}, and a schedule was due for '{job}' in that time")
        elif _may_follow_hidden_schedule(source, period, where):
            errors.append(f"{describe_lost(period)}, and a schedule that starts '{where.job}' may have been due then")
        else:
            notes.append(describe_lost(period))
    return notes, errors


def _job_that_was_due(source: HistorySource, period: LostPeriod, where: HistoryFilter) -> str | None:
    """The job of a schedule that the filter can show, and that was due in the requested part of the lost period."""
    _, last = where.period()
    if not _can_show_schedules(where) or not period.fails_request(where.start, last):
        return None
    # With --active-at alone, a run that was due earlier may still have been running.
    first = max(where.start or 0, period.first, 1)
    calendar = TimetableCache()
    only_id = None if where.schedule is None else schedule_id_of(where.job, where.schedule)
    # The schedules that an import has added were not due in this service, so look at those from before the restore.
    schedules_at = period.recovered_at - RESTORE_MS if period.may_be_import else period.recovered_at
    jobs = [None] if where.job is None else _with_starters(source, where.job)
    for row in (row for job in jobs for row in source.active_schedules(job, schedules_at)):
        if only_id not in (None, row["Id"]):
            continue
        plan = Plan(row["Schedule"], row["TimeZone"], not_before=row.get("NotBefore"), not_after=row.get("NotAfter"))
        due = calendar(plan).next_after(first - 1)
        if due is not None and due < min(last, period.last):
            return str(row["Name"])
    return None


def _with_starters(source: HistorySource, job: str) -> Iterator[str]:
    """The job, the jobs that start it, the jobs that start those, and so on."""
    jobs = [job]
    for each in jobs:
        yield each
        jobs += [starter for starter in dict.fromkeys(source.starters(each)) if starter not in jobs]


def _may_follow_hidden_schedule(source: HistorySource, period: LostPeriod, where: HistoryFilter) -> bool:
    """Only administrators learn which jobs start a job. Others see that its runs have inherited a scheduled time."""
    if where.job is None or (period.may_be_import and not period.first) or not _can_show_schedules(where):
        return False
    viewer = source.viewer()
    if (viewer is not None and is_admin(viewer)) or not period.fails_request(where.start, where.period()[1]):
        return False
    runs = source.rows("runs", HistoryFilter(job=where.job), _RUNS_EXAMINED)
    return any("ScheduledTimestamp" in run and not run.get("Schedule") for run in runs)


def _can_show_schedules(where: HistoryFilter) -> bool:
    is_any_caller = where.caller is None or where.caller.lower() == "schedule"
    return is_any_caller and where.group is None and where.kind in (None, "Schedule")
