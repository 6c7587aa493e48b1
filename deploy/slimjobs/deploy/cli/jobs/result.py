"""`slimjobs result`: what a run returned, or what the items of a group did."""

from __future__ import annotations

import json
import sys

import click

from slimjobs.client import JobRun
from slimjobs.core.work.group_results import ResultsMissing, result_runs
from slimjobs.deploy.cli.arguments.filters import HistoryFilter
from slimjobs.deploy.cli.arguments.options import LogLocation, json_option, url_or_directory_options
from slimjobs.deploy.cli.client import Row
from slimjobs.deploy.cli.printing import run_text
from slimjobs.deploy.cli.sources.history_location import open_source
from slimjobs.deploy.cli.sources.history_source import HistorySource
from slimjobs.deploy.cli.sources.latest_run import run_or_latest
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, printable


@click.command("result")
@click.argument("name", metavar="NAME|[NAME/]ID")
@json_option
@url_or_directory_options  # no --archive, which has digests in the place of results
def show_result(name: str, url: str, directory: LogLocation | None, as_json: bool) -> None:
    """Print only the result of a run; exit 1 if it has none.

    For a group, print a line of JSON for each item, including those that succeeded before the group was retried.
    The NAME of a job means its latest run, and a requeued run its last try.

    \b
    A follow-up reads its parent's result with:
      slimjobs result "$SLIMFAAS_PARENT_JOB_ID"
    """
    with open_source(url, directory) as source:
        run = JobRun(source.find_run(run_or_latest(source, name)))
        while run.requeued_as is not None:
            run = JobRun(source.find_run(run.requeued_as))
        if not run.has_ended:
            raise CommandError(ExitCode.FAILED, f"{run.ref} has not ended; `slimjobs wait {run.ref}` waits for it")
        if run.progress is not None:
            _print_items(source, run)
        elif run.raw.get("ResultWithheld"):
            rule = "external callers may read only the results of runs that were triggered externally"
            raise CommandError(ExitCode.FAILED, f"{run.ref}: {rule}; to send a token, set SLIMJOBS_TOKEN")
        elif run.result is None:
            raise CommandError(ExitCode.FAILED, f"{run.ref} has no result: {_why_no_result(run)}")
        elif as_json:
            click.echo(json.dumps(_as_json(run)))
        else:
            _print_text(run, run.result)


def _print_text(run: JobRun, result: str) -> None:
    run_text.report_warnings(run)
    if not run.succeeded:
        print_stderr(f"slimjobs: {run.ref} {run_text.outcome_text(run)}")
    if run.result_truncated:
        print_stderr(f"slimjobs: {run.ref}: its result is truncated")
    if sys.stdout.isatty():  # a terminal would obey control characters, but a program needs the exact bytes
        click.echo("\n".join(map(printable, result.expandtabs().splitlines())))
    else:
        sys.stdout.buffer.write(result.encode())
        sys.stdout.buffer.flush()


def _why_no_result(run: JobRun) -> str:
    if run.definition and not run.definition.get("KeepResult"):
        return "its job did not have KeepResult"
    if run.raw["Partial"]:
        return "the history lacks some of its details"
    if run.succeeded:
        return "it wrote nothing to $SLIMFAAS_RESULT_FILE"
    return run_text.outcome_text(run)


def _as_json(run: JobRun) -> Row:
    return {
        "Id": run.id,
        "Job": run.job,
        "Status": run.status,
        "Args": run.args,
        "Parameters": run.parameters,
        "Result": run.result,
        "ResultTruncated": run.result_truncated,
        "ResultMasked": run.result_masked,
    }


def _print_items(source: HistorySource, group: JobRun) -> None:
    def list_items(group_id: str) -> list[str]:
        return [row["Id"] for row in source.rows("runs", HistoryFilter(group=group_id), None)]

    try:
        for item in result_runs(group.raw, source.run, source.runs_with_results, list_items):
            click.echo(json.dumps(_as_json(JobRun(item))))
    except ResultsMissing:
        cause = "the history no longer has them, or this caller may not see them"
        raise CommandError(ExitCode.FAILED, f"incomplete: some results of {group.ref} are missing; {cause}") from None
