"""`slimjobs list`: all jobs, or the current runs of one."""

from __future__ import annotations

from datetime import date

import click

from slimjobs.client.transport import quote_segment, with_query
from slimjobs.deploy.cli.arguments.filters import PATTERNS, day_option, is_pattern
from slimjobs.deploy.cli.arguments.options import client_options
from slimjobs.deploy.cli.client import (
    connect,
    fail_if_jobs_are_hidden,
    read_caller,
    read_json,
    warn_if_restricted,
)
from slimjobs.deploy.cli.reports.lists import print_runs, print_status
from slimjobs.deploy.cli.sources.service_status import job_names
from slimjobs.deploy.streams import print_stderr
lazy from slimjobs.core.configuration.nearest import nearest
lazy from slimjobs.deploy.cli.printing.json_stream import print_array
lazy from slimjobs.deploy.cli.reports.failures import with_causes
lazy from slimjobs.deploy.cli.reports.unknown_names import refuse_unknown_job
lazy from slimjobs.deploy.cli.sources.remote_history import RemoteHistory


@click.command("list", epilog=PATTERNS)
@click.argument("name", required=False, metavar="[NAME|PATTERN]")
@click.option("--status", help="Only runs with this status.")
@day_option
@client_options
def list_command(name: str | None, status: str | None, day: date | None, url: str, as_json: bool) -> None:
    """List the runs of the job NAME, or the jobs that match PATTERN, or all jobs."""
    patterns = None
    if is_pattern(name):
        patterns = name
        name = None
    if name is None and status is not None:
        raise click.UsageError(f"--status needs a job name: slimjobs list NAME --status {status}")
    if name is None and day is not None:
        raise click.UsageError(f"--day needs a job name; for all jobs, use slimjobs history --day {day}")
    if name is None:
        client = connect(url)
        with read_json(client, with_query("/jobs/status", {"jobs": patterns})) as reader:
            has_jobs = print_status(reader, as_json)
        fail_if_jobs_are_hidden(read_caller(client))
        if not has_jobs:
            warn_if_restricted(client)
    else:
        list_runs(url, name, status, day, as_json)


def list_runs(url: str, name: str, status: str | None, day: date | None, as_json: bool) -> None:
    """List all runs of a job, page by page."""
    client = connect(url)
    rows = client.transport.pages(with_query(f"/job/{quote_segment(name)}", {"status": status or None, "day": day}))
    selection = "" if status is None else f" with the status {status}"
    if day is not None:
        selection += f" for the day {day}"
    if as_json:
        if not print_array(rows):
            warn_if_restricted(client)
            refuse_unknown_job(client, name)
    elif not print_runs(name, with_causes(RemoteHistory(client), rows), selection):
        warn_if_restricted(client)
        defined = job_names(client)
        if name.lower() in defined:
            print_stderr(
                f"slimjobs: ended runs leave the list after a while; `slimjobs history {name}` still shows them"
            )
        elif (suggestion := nearest(name, defined)) is not None:
            print_stderr(f"slimjobs: '{name}' is not defined; did you mean '{suggestion}'?")
        refuse_unknown_job(client, name)
