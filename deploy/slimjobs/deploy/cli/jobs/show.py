"""`slimjobs show`: one run, from the service or from the history."""

from __future__ import annotations

from contextlib import ExitStack, suppress

import click

from slimjobs.client import Client, ClientError, JobRun, MissingItem
from slimjobs.deploy.cli.arguments.options import LogLocation, history_options, json_option
from slimjobs.deploy.cli.client import Row, print_warning
from slimjobs.deploy.cli.printing.run_text import status_text
from slimjobs.deploy.cli.printing.tables import print_line
from slimjobs.deploy.cli.reports.overrides import override_lines
from slimjobs.deploy.cli.reports.run_detail import print_run
from slimjobs.deploy.cli.retry_policy import optional_reads
from slimjobs.deploy.cli.sources.history_location import open_source
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.latest_run import run_or_latest
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError
lazy from slimjobs.deploy.cli.reports.after_failure import doubts_about, followed_lines, what_followed
lazy from slimjobs.deploy.cli.reports.failures import last_lines


@click.command("show")
@click.argument("run", metavar="NAME|[NAME/]ID")
@json_option
@history_options
def show_run(run: str, url: str, directory: LogLocation | None, as_json: bool) -> None:
    """Show a run: its status, what happened to it, and why it is waiting.

    The NAME of a job means its latest run. Expired and deleted runs are read from the history. A failure names a
    retry or make-up that has succeeded, and the first dismissal that covers it. It ends with its last lines of output,
    and the commands to retry or dismiss it.
    """
    with open_source(url, directory) as source, ExitStack() as stack:
        run = run_or_latest(source, run)
        if isinstance(source, RemoteHistory):
            found = source.client.get(run)
            stack.enter_context(optional_reads(source.client))
            progress = "" if as_json else _progress(source.client, found)
        else:
            found, progress = JobRun(source.find_run(run)), ""
        recorded = {} if as_json and found.status != "Failed" else _from_history(source, found)
        _print(source, found, recorded, as_json, progress)
        source.warn_if_unfinished(found.raw)
        if not as_json and status_text(found.raw) == "Failed":
            steps = _next_steps(source, found, recorded) if directory is None else []
            for line in (*_output(source, found), *steps):
                print_line(line)


def _print(source: HistorySource, run: JobRun, recorded: Row, as_json: bool, progress: str) -> None:
    if run.status != "Failed":
        print_run(run.raw, as_json, progress, override_lines(recorded))
        return
    followed = what_followed(recorded)
    print_run({**run.raw, **followed}, as_json, progress, (*override_lines(recorded), *followed_lines(followed)))
    if recorded:  # otherwise the user has been warned already
        for reason in doubts_about(source, followed):
            print_warning(f"a retry or dismissal may be missing: {reason}")


def _from_history(source: HistorySource, run: JobRun) -> Row:
    """The run with the fields that only the history has. Empty, with a warning, if that cannot be read."""
    if "LogEvents" in run.raw:
        return run.raw
    try:
        return source.find_run(run.id)
    except (ClientError, CommandError) as error:
        print_warning(f"the overrides of this run, and what followed it, are not known: {error}")
        return {}


def _output(source: HistorySource, run: JobRun) -> list[str]:
    try:
        return last_lines(source, run.raw)
    except ClientError as error:
        return [f"  output: not available. {error}"]


def _next_steps(source: HistorySource, run: JobRun, recorded: Row) -> list[str]:
    """The commands for a failed run. If another run has taken over its work, a retry could do that work twice."""
    if succeeded := recorded.get("SucceededRetry"):
        return [f"to see its retry: slimjobs show {run.job}/{succeeded['Id']}"]
    if make_up := recorded.get("MadeUpBy"):
        return [f"to see its make-up: slimjobs show {make_up['Id']}"]
    if by_hand := recorded.get("SettledBy"):
        return [f"to see the run that did its work: slimjobs show {by_hand['Id']}"]
    if run.requeued_as:
        return [f"to see its next try: slimjobs show {run.job}/{run.requeued_as}"]
    if retries := recorded.get("Retries"):
        return [f"to see its retry: slimjobs show {run.job}/{retries[-1]}"]
    item = _missing_item(source, run)
    if item is not None and item.next_run_id is not None:
        return [f"to see the run that has its work: slimjobs show {item.next_run_id}"]
    lead = "to run it again"
    if run.reason == "ClusterRecovered":
        lead = "it may have finished before the restore; if not"
    elif item is not None and item.similar_run_id is not None:
        lead = f"{item.similar_run_id} has equal input and another idempotency key; if that is other work"
    elif item is not None and item.may_have_run:
        lead = "its work may have been done before the restore; if not"
    flag = "--include-unknown " if item is not None and item.may_have_run else ""
    again = f"{lead}: slimjobs retry {flag}{run.ref}"
    if recorded.get("Dismissal"):
        return [again]
    return [again, f"if you do not need the work: slimjobs dismiss {run.ref}"]


def _missing_item(source: HistorySource, run: JobRun) -> MissingItem | None:
    """The item whose last failed run this is."""
    with suppress(ClientError):  # the caller may have no role
        if isinstance(source, RemoteHistory):
            return next(iter(source.client.missing(job=run.job, ids=[run.id])), None)
    return None


def _progress(service: Client, run: JobRun) -> str:
    """The progress of a running run, such as `40% page 200 of 500`. Empty if it is not known."""
    if run.status == "Running":
        with suppress(ClientError):  # the history may be unavailable
            work = service.status(run.id, progress=True)
            if work.current_id == run.id and work.percent is not None:
                return f"{work.percent:g}% {work.progress_text or ''}".rstrip()
    return ""
