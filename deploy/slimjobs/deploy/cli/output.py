"""`slimjobs logs`: the output of a run, live or as the history kept it."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator

import click

from slimjobs.client import Client, ClientError, JobRun, RequestRefused, RunRef
from slimjobs.client.errors import UNAVAILABLE
from slimjobs.client.transport import with_query
from slimjobs.client.watch import POLL_SECONDS, run_path
from slimjobs.deploy.cli.client import connect
from slimjobs.deploy.cli.history_location import open_source
from slimjobs.deploy.cli.latest_run import run_or_latest
from slimjobs.deploy.cli.options import LogLocation, history_options
from slimjobs.deploy.cli.run_text import report_status
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr


@click.command("logs")
@click.argument("run", metavar="NAME|[NAME/]ID")
@click.option("--follow", "-f", is_flag=True, help="Follow the output until the attempt ends.")
@click.option("--tail", type=click.IntRange(min=0), help="Only the last lines.")
@click.option("--attempt", type=click.IntRange(min=1), help="Number of the attempt [the latest].")
@history_options
def show_output(
    run: str, url: str, directory: LogLocation | None, *, follow: bool, tail: int | None, attempt: int | None
) -> None:
    """Write the output of a run to stdout, byte for byte. The NAME of a job means its latest run.

    Once a run has expired, and with --directory, only the end of the output of its failed attempts is available.
    """
    if follow and directory is not None:
        raise click.UsageError("--follow needs a running service, not --directory.")
    refusal: RequestRefused | None = None
    if directory is None:
        with open_source(url, None) as source:
            run = run_or_latest(source, run, for_output=not follow)
        try:
            write_output(_live_output(connect(url), run, follow=follow, tail=tail, attempt=attempt))
            return
        except RequestRefused as refused:
            if refused.status not in (404, 410, *UNAVAILABLE):
                raise
            refusal = refused
    try:
        with open_source(url, directory) as source:
            found = source.find_run(run if directory is None else run_or_latest(source, run, for_output=not follow))
            if not (is_group := bool(found.get("Progress"))):
                write_output(source.output(found["Id"], attempt, tail))
    except (CommandError, ClientError):
        if refusal is None or "History" in refusal.problem:
            raise
        raise refusal from None
    if is_group:
        advice = f"`slimjobs history --group {found['Id']}` lists its items"
        raise CommandError(ExitCode.FAILED, f"a group has no output of its own; {advice}")
    if attempt is None and (note := source.earlier_attempt_note(found)):
        print_stderr(f"slimjobs: {note}")
    if source.truncated:
        print_stderr("slimjobs: only the end of this output was kept (KeepFailedOutputBytes)")


def _live_output(client: Client, run: str, *, follow: bool, tail: int | None, attempt: int | None) -> Iterator[bytes]:
    job, _, run_id = run.rpartition("/")
    path = run_path(RunRef(job or client.get(run_id).job, run_id))
    if follow:
        state = JobRun(client.request("GET", path).body)
        while state.attempts < (attempt or 1) and not state.has_ended:
            report_status(run, state)
            state = JobRun(client.request("GET", f"{path}?wait={POLL_SECONDS:g}").body)
    query = {"follow": "true" if follow else None, "tail": tail, "attempt": attempt}
    return client.stream(with_query(f"{path}/logs", query))


def write_output(blocks: Iterable[bytes]) -> None:
    for block in blocks:
        sys.stdout.buffer.write(block)
        sys.stdout.buffer.flush()
