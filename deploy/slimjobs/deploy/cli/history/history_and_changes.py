"""`slimjobs history` and `changes`: past runs and changes, as text, JSON or CSV."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Final, Unpack

import click

from slimjobs.deploy.cli.arguments.filters import (
    PATTERNS,
    TIMES,
    HistoryFilter,
    RunOptions,
    job_and_schedule,
    period_options,
    run_filter,
    run_options,
    with_patterns,
)
from slimjobs.deploy.cli.arguments.options import LogLocation, combine_options, history_options
from slimjobs.deploy.cli.client import Row, print_warning
from slimjobs.deploy.cli.printing.run_text import actor_text, input_text, reason_text, run_notes, start_ms, status_text
from slimjobs.deploy.cli.printing.summary import are_streams_merged, print_summary, quiet_option
from slimjobs.deploy.cli.printing.tables import local_time, print_line, print_table, truncate
from slimjobs.deploy.cli.reports.coverage import ListRequest, coverage_of
from slimjobs.deploy.cli.reports.failures import duration_between, failure_blocks, with_causes
from slimjobs.deploy.cli.reports.likely_commands import suggesting_ids
from slimjobs.deploy.cli.sources.candidates import ANY_SCHEDULE, GROUP
from slimjobs.deploy.cli.sources.history_location import open_source
from slimjobs.deploy.cli.sources.history_source import HistorySource, Listing
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr, progress
lazy from slimjobs.deploy.cli.printing.csv_stream import print_csv
lazy from slimjobs.deploy.cli.printing.json_stream import print_array
lazy from slimjobs.deploy.cli.reports.after_failure import print_failures
lazy from slimjobs.deploy.cli.reports.changes import change_lines, is_drop_by_age
lazy from slimjobs.deploy.cli.reports.unknown_names import unknown_job_error, unknown_schedule_note

DEFAULT_ROWS: Final = 50
"""The limit for text output without --since and --day."""

DEFAULT_TAIL_LINES: Final = 10
CHANGE_KINDS: Final = ("Definition", "Schedule", "Queue", "Pool", "Member", "Cluster")
EPILOG: Final = (
    f"{TIMES} Exits with 1 for an unknown job, if the history has a gap in the period, or if a schedule "
    "was due in a part of it that a restore has lost or the history has not reached. "
    "With --csv or --json, a summary on stderr says what the list covers. That of a complete list is omitted with "
    "--quiet, and if stderr is the same file or pipe as stdout."
    "\n\n--caller does not find cancellations and deletions; 'slimjobs events --caller' does."
)


_listing_options: Final = combine_options(
    period_options,
    click.option(
        "--limit",
        type=click.IntRange(min=1),
        metavar="N",
        help=f"Only the newest N [{DEFAULT_ROWS}; all with --since, --day, --csv or --json].",
    ),
    click.option("--csv", "as_csv", is_flag=True, help="Print CSV."),
    click.option("--json", "as_json", is_flag=True, help="Print a JSON array."),
    quiet_option,
    history_options,
)


@click.command(epilog=f"{PATTERNS} {EPILOG}")
@click.argument("job", required=False, metavar="[JOB|PATTERN]")
@click.option("--failed", is_flag=True, help="Only failed runs, each with its reason and the end of its output.")
@click.option(
    "--tail",
    type=click.IntRange(min=0),
    metavar="N",
    help=f"Lines of output with --failed [{DEFAULT_TAIL_LINES}]. With --json, adds Output and OutputAttempt.",
)
@run_options
@_listing_options
@click.option(
    "--all-columns",
    is_flag=True,
    help="With --csv, add the scheduled time and day, group, image digest, parameters, key and error.",
)
def history(
    *,
    all_columns: bool,
    tail: int | None,
    limit: int | None,
    as_csv: bool,
    as_json: bool,
    quiet: bool,
    url: str,
    directory: LogLocation | None,
    **options: Unpack[RunOptions],
) -> None:
    """List the runs of JOB, of the jobs that match PATTERN, or of all jobs.

    The last triggered run comes first. Expired and deleted runs are included.
    A run is in the period if it was queued or running at any time in it.

    \b
    What failed last night, and why:
      slimjobs history --failed --since 12h
    Who ran what between 02:00 and 03:00 UTC:
      slimjobs history --since 2026-03-01T02:00 --until 2026-03-01T03:00 --csv
    """
    with suggesting_ids(group=GROUP, schedule=ANY_SCHEDULE):
        where = with_patterns(run_filter(options))
    failed = options["failed"]
    if tail is not None and (as_csv or not failed):
        raise click.UsageError("--tail needs --failed, and does not work with --csv.")
    if all_columns and not as_csv:
        raise click.UsageError("--all-columns needs --csv; --json always has all fields.")

    def print_runs(source: HistorySource, runs: Iterator[Row]) -> None:
        if as_json and "Failed" in where.statuses:
            print_failures(source, directory, runs, tail)
        elif as_json:
            print_array(runs)
        elif failed:
            lines = DEFAULT_TAIL_LINES if tail is None else tail
            _print_blocks(failure_blocks(source, runs, lines), "no failed runs found")
        else:
            header = ("RUN", "STATUS", "QUEUED", "WAITED", "RAN", "REASON", "CALLER", "ARGS", "NOTE")
            print_table(header, map(_run_columns, with_causes(source, runs)), "no runs found", optional_last=True)

    _print_listing(
        url,
        directory,
        "runs",
        where,
        limit,
        print_runs,
        as_csv=as_csv,
        as_json=as_json,
        quiet=quiet,
        all_columns=all_columns,
    )


@click.command(epilog=EPILOG)
@click.argument("job", required=False)
@click.option("--kind", type=click.Choice(CHANGE_KINDS, case_sensitive=False), help="Only changes of this kind.")
@click.option("--schedule", metavar="[NAME/]ID", help="Only changes of this schedule. An alias needs the job.")
@_listing_options
def changes(
    *,
    job: str | None,
    kind: str | None,
    schedule: str | None,
    since: int | None,
    until: int | None,
    caller: str | None,
    limit: int | None,
    as_csv: bool,
    as_json: bool,
    quiet: bool,
    url: str,
    directory: LogLocation | None,
) -> None:
    """List who changed which job, schedule, queue, pool or node, newest first.

    Shows the old and the new value of each field. With JOB, only that job's definition, schedules and queue.
    The routine drops of old history are only counted, except with --kind cluster, --csv or --json.
    """

    def print_changes(_: HistorySource, rows: Iterator[Row]) -> None:
        if as_json:
            print_array(rows)
        else:
            _print_blocks(map(change_lines, rows), "no changes found")

    job, schedule = job_and_schedule(job, schedule)
    where = HistoryFilter(job, since, until, caller, schedule=schedule, kind=kind).checked()
    _print_listing(
        url,
        directory,
        "changes",
        where,
        limit,
        print_changes,
        as_csv=as_csv,
        as_json=as_json,
        quiet=quiet,
        hides_drops=(job, kind, schedule) == (None, None, None),
    )


def _print_listing(
    url: str,
    directory: LogLocation | None,
    listing: Listing,
    where: HistoryFilter,
    limit: int | None,
    print_rows: Callable[[HistorySource, Iterator[Row]], None],
    *,
    as_csv: bool,
    as_json: bool,
    quiet: bool,
    all_columns: bool = False,
    hides_drops: bool = False,
) -> None:
    """Print what the history has, and then what it lacks. Raises `CommandError` with 1 if the list is incomplete.

    `hides_drops`: text leaves out the drops by age, and limits count only the other changes.
    """
    if as_csv and as_json:
        raise click.UsageError("Give only one of --csv and --json.")
    request = ListRequest(listing, where, limit, as_csv or as_json, time.time_ns() // 1_000_000)
    capped = limit is None and where.start is None and not request.is_export
    has_more, count, csv_rows = False, 0, 0
    hidden_drops = 0

    def without_drops(rows: Iterable[Row]) -> Iterator[Row]:
        nonlocal hidden_drops
        for row in rows:
            if is_drop_by_age(row):
                hidden_drops += 1
            else:
                yield row

    def counted(rows: Iterable[Row]) -> Iterator[Row]:
        nonlocal has_more, count
        for row in rows:
            if has_more := capped and count == DEFAULT_ROWS:
                return
            count += 1
            if not (as_json and sys.stdout.isatty()):  # it would overwrite the unfinished line
                report(count, None)
            yield row

    with open_source(url, directory, quiet=quiet or (request.is_export and are_streams_merged())) as source:
        with progress("bytes" if as_csv else listing) as report:
            if as_csv:
                printed = print_csv(source.csv(listing, where, limit, all_columns=all_columns), report)
                count, csv_rows = printed.items, printed.rows
            elif as_json:
                print_rows(source, counted(source.exported_rows(listing, where, limit)))
            elif hides_drops:
                print_rows(source, counted(islice(without_drops(source.rows(listing, where, None)), limit)))
            else:
                print_rows(source, counted(source.rows(listing, where, DEFAULT_ROWS + 1 if capped else limit)))
        coverage = coverage_of(source, request, count, is_capped=has_more)
        unknown_job = "" if count else unknown_job_error(source, where)
        if not (count or unknown_job) and (note := unknown_schedule_note(source, where)):
            coverage.notes.append(note)
    errors = [*source.check_search(where), *coverage.errors]
    if hidden_drops:  # on stdout, in place of their rows, since cron would mail a warning every night
        drops = "1 routine drop" if hidden_drops == 1 else f"{hidden_drops:,} routine drops"
        print_line(f"left out {drops} of old history; --kind cluster shows all")
    if has_more:
        print_warning(f"these are the newest {DEFAULT_ROWS}; use --since or --limit for more")
    for line in (*coverage.notes, *(f"incomplete: {error}" for error in errors)):
        print_warning(line)
    if request.is_export:
        noun = listing.removesuffix("s") if count == 1 else listing
        in_rows = f" in {csv_rows} rows" if csv_rows > count else ""
        exported = f"exported {count} {noun}{in_rows}"
        if errors:
            print_warning(f"{exported} (incomplete); {coverage.summary}")
        else:
            print_summary(f"{exported}; {coverage.summary}", quiet=quiet)
    if errors or unknown_job:
        raise CommandError(ExitCode.FAILED, unknown_job)


def _print_blocks(blocks: Iterable[list[str]], nothing: str) -> None:
    count = 0
    for count, lines in enumerate(blocks, 1):
        for line in lines if count == 1 else ("", *lines):
            print_line(line)
    if not count:
        print_stderr(nothing)


def _run_columns(run: Row) -> tuple[str, ...]:
    queued, started, ended = run["InQueueTimestamp"], start_ms(run), run["FinishTimestamp"]
    return (
        f"{run['Job']}/{run['Id']}",
        status_text(run),
        local_time(queued, dated=True),
        duration_between(queued, started if started >= 0 else ended),
        duration_between(started, ended),
        reason_text(run),
        actor_text(run),
        truncate(input_text(run), 60),
        ", ".join(run_notes(run)),
    )
