"""`slimjobs show`: one run, from the service or from the history."""

from __future__ import annotations

from contextlib import suppress

import click

from slimjobs.client import Client, ClientError, JobRun
from slimjobs.deploy.cli.arguments.options import LogLocation, history_options, json_option
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.printing.run_text import is_for_terminal
from slimjobs.deploy.cli.reports.run_detail import print_run
from slimjobs.deploy.cli.sources.history_location import open_source
from slimjobs.deploy.cli.sources.latest_run import run_or_latest


@click.command("show")
@click.argument("run", metavar="NAME|[NAME/]ID")
@json_option
@history_options
def show_run(run: str, url: str, directory: LogLocation | None, as_json: bool) -> None:
    """Show a run: its status, what happened to it, and why it is waiting.

    The NAME of a job means its latest run. Expired and deleted runs are read from the history.
    """
    with open_source(url, directory) as source:
        run = run_or_latest(source, run)
        if directory is not None:
            print_run(source.find_run(run), as_json)
            return
        service = connect(url)
        found = service.get(run)
        print_run(found.raw, as_json, _progress(service, found) if is_for_terminal() and not as_json else "")


def _progress(service: Client, run: JobRun) -> str:
    """The progress of a running run, such as `40% page 200 of 500`. Empty if it is not known."""
    if run.status == "Running":
        with suppress(ClientError):  # an older node lacks the route, and the history may be unavailable
            work = service.status(run.id, progress=True)
            if work.current_id == run.id and work.percent is not None:
                return f"{work.percent:g}% {work.progress_text or ''}".rstrip()
    return ""
