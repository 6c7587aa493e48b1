"""The schedules in a data directory, as `GET /job-schedules/NAME` gives them to an administrator."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

from slimjobs.deploy.cli.arguments.options import MAX_MS
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.sources.event_log import state_at
from slimjobs.deploy.cli.sources.offline import parse_job_name, plain_json
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.http.rendering import schedule_json
from slimjobs.projections.runs.parameter_filter import PAIR_FORM, ParameterFilter, filter_of, parse_pair
from slimjobs.projections.schedules.listing import filter_error, schedules_of


def stored_schedules(directory: Path, name: str | None, parameters: Mapping[str, str]) -> Iterator[Row]:
    """The schedules of one job, or of all, at the end of the log. Raises `CommandError` before it returns."""
    job = None if name is None else parse_job_name(name)
    wanted = _checked_filter(parameters)
    state = state_at(directory, MAX_MS)
    jobs = sorted(state.schedules.by_job) if job is None else [job]
    if error := filter_error(state, jobs, wanted, ADMINISTRATOR):
        raise CommandError(ExitCode.USAGE, error)
    lists = (schedules_of(state, each, wanted, ADMINISTRATOR) for each in jobs)
    return (plain_json(schedule_json(row, ADMINISTRATOR, state.at)) for each in lists for row in each.rows)


def _checked_filter(parameters: Mapping[str, str]) -> ParameterFilter:
    for name, value in parameters.items():
        if parse_pair(f"{name}={value}") is None:
            raise CommandError(ExitCode.USAGE, f"--param must be {PAIR_FORM}")
    try:
        return filter_of(parameters.items())
    except ValueError as error:
        raise CommandError(ExitCode.USAGE, f"--param: {error}") from None
