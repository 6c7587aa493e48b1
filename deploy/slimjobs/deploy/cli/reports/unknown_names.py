"""Tells a misspelt job or `--schedule` from one that merely has no matching runs.

Any text may be a name, so `cancel --job pya` is a valid request that finds nothing. A job or schedule is known if it
exists, or if the history has a run or a change of it. So a script that cleans up after a removed one is not disturbed.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from slimjobs.client import Client, ClientError
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.client import restriction_of, sees_only_own_runs
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError, ExitCode
lazy from slimjobs.eventlog.events.aliases import id_of_alias, is_alias
lazy from slimjobs.eventlog.events.schedules import schedule_id_text


def unknown_job_error(source: HistorySource, where: HistoryFilter) -> str:
    """The error for a filter that has matched nothing. Empty if the job is known, or if nobody can tell."""
    if where.job is None or not _is_unknown(source, partial(_is_job_known, source, where.job.lower())):
        return ""
    return f"no job '{where.job}' is known{_scope(source)}; `slimjobs list` shows the present ones"


def refuse_unknown_job(client: Client, job: str) -> None:
    """For an empty list of runs, schedules or events. A script may look there before it uses a name with `Default`."""
    error = unknown_job_error(RemoteHistory(client), HistoryFilter(job=job))
    if error and not _has_runnable_default(client):
        raise CommandError(ExitCode.FAILED, error)


def _has_runnable_default(client: Client) -> bool:
    """True also if `Default` is hidden from this caller."""
    status = client.request("GET", "/jobs/status?job=default&rows=0").body
    keys = "Command", "Image", "ImagesWhitelist"
    return all(any(map(each["Definition"].get, keys)) for each in status["Definitions"])


def unknown_schedule_note(source: HistorySource, where: HistoryFilter) -> str:
    """The same for the schedule. It is only a warning, since release 0.11.0 exits with 0."""
    if where.schedule is None or not _is_unknown(
        source, partial(_is_schedule_known, source, where.job, where.schedule)
    ):
        return ""
    if where.job is not None:
        name = f"'{where.schedule}' of the job '{where.job}'"
        return f"no schedule {name} is known; `slimjobs schedule list {where.job}` shows the present ones"
    return f"no schedule '{where.schedule}' is known{_scope(source)}; `slimjobs schedule list` shows the present ones"


def _is_unknown(source: HistorySource, is_known: Callable[[], bool]) -> bool:
    viewer = source.viewer()
    if viewer is not None and sees_only_own_runs(viewer):
        return False  # it may not see schedules and changes, and the node would log a refused request
    try:
        return not is_known()
    except ClientError, CommandError:  # the command itself has worked, and a proxy may forbid the other routes
        return False


def _scope(source: HistorySource) -> str:
    viewer = source.viewer()
    return " among those that this caller sees" if viewer is None or restriction_of(viewer) else ""


def _is_job_known(source: HistorySource, job: str) -> bool:
    if source.has_job(job) is not False:
        return True
    return any(any(source.rows(listing, HistoryFilter(job=job), 1)) for listing in ("changes", "runs"))


def _is_schedule_known(source: HistorySource, job: str | None, schedule: str) -> bool:
    """The cheapest search comes first, since a nightly script may ask for each of thousands of customers."""
    schedule_id = schedule_id_of(job, schedule)
    if source.has_schedule(job, schedule_id) is not False:
        return True
    # An archive would read all its runs for this search. Without a gap, it has the change that added the schedule.
    has_all_changes = source.kind == "archive" and not source.missing_periods()
    if not has_all_changes and any(source.rows("runs", HistoryFilter(job=job, schedule=schedule), 1)):
        return True
    changes = source.rows("changes", HistoryFilter(job=job, kind="Schedule"), None)
    return any(change["Name"] == schedule_id for change in changes)


def schedule_id_of(job: str | None, schedule: str) -> str:
    if job is None or not is_alias(schedule):
        return schedule
    return schedule_id_text(id_of_alias(job.lower(), schedule))
