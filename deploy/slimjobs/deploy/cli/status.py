"""`slimjobs status`: what needs attention."""

from __future__ import annotations

import json
from collections.abc import Iterator

import click

from slimjobs.client import Client, RequestRefused
from slimjobs.deploy.cli.client import Row, connect
from slimjobs.deploy.cli.options import client_options
from slimjobs.deploy.cli.run_text import job_notes
from slimjobs.deploy.cli.service_status import read_jobs
from slimjobs.deploy.cli.tables import local_time, print_line, with_local_times
from slimjobs.deploy.exits import CommandError, ExitCode


@click.command()
@client_options
def status(url: str, as_json: bool) -> None:
    """Show what needs attention, and exit with 1 if anything does.

    Lists jobs whose last run failed, overdue jobs, images that cannot be pulled, pauses and limits, and problems of
    the service, such as an invalid configuration.
    """
    client = connect(url)
    problems: list[str] = []
    failures = _last_failures(client, problems)
    jobs: dict[str, list[str]] = {}
    running = queued = 0
    with client.transport.read_json("/jobs/status") as reader:
        for job in read_jobs(reader, problems):
            running, queued = running + job["Occupied"], queued + job["Queued"]
            if notes := list(_job_problems(job, failures.get(job["Name"]))):
                jobs[job["Name"]] = notes
    repeated = tuple(f"Job '{name}' is overdue" for name in jobs)
    problems = [each for each in problems if not each.startswith(repeated)]
    lines = [*problems, *(f"{name}: {note}" for name, notes in jobs.items() for note in notes)]
    if as_json:
        click.echo(json.dumps({"Running": running, "Queued": queued, "Problems": problems, "Jobs": jobs}))
    else:
        for line in (*(lines or ["nothing needs attention"]), f"{running:,} running, {queued:,} queued"):
            print_line(with_local_times(line))
    if lines:
        raise CommandError(ExitCode.FAILED)


def _last_failures(client: Client, problems: list[str]) -> dict[str, Row]:
    """By job, its last outcome if that is a failure. If the history is unavailable, that is added to `problems`."""
    try:
        recent = client.request("GET", "/jobs/recent?limit=1").body
    except RequestRefused as refused:
        problems.append(f"Failed runs cannot be listed: {refused}")
        return {}
    return {each["Job"]: run for each in recent for run in each["Runs"] if run["Status"] == "Failed"}


def _job_problems(job: Row, failure: Row | None) -> Iterator[str]:
    if failure is not None:
        yield f"last run failed at {local_time(failure['FinishTimestamp'])}; slimjobs show {failure['Id']}"
    if stuck := next((run for run in job["Active"] if run["Status"] == "ImagePullBackOff"), None):
        yield f"its image cannot be pulled; slimjobs show {stuck['Id']}"
    yield from job_notes(job)
