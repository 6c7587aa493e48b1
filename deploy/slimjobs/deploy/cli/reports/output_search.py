"""`slimjobs logs --grep`: prints the matching lines of many runs, and says what could not be searched.

Scripts take exit code 1 for "no run has printed this". So it needs a complete search, and errors get another code.
"""

from __future__ import annotations

import re
import sys
import time
from collections.abc import Callable, Iterator
from itertools import islice
from typing import NamedTuple
lazy import traceback

import click

from slimjobs.client import ClientError
from slimjobs.client.blocking.output_search import search_steps
from slimjobs.client.search_results import OutputMatch, SearchCoverage, count_step, matches_of
from slimjobs.deploy.cli.arguments.filters import HistoryFilter, RunOptions, run_filter, with_patterns
from slimjobs.deploy.cli.arguments.options import RUN_ID
from slimjobs.deploy.cli.client import command_error, connect, print_warning
from slimjobs.deploy.cli.printing.json_stream import print_array
from slimjobs.deploy.cli.reports.coverage import ListRequest, coverage_of
from slimjobs.deploy.cli.reports.likely_commands import suggesting_ids
from slimjobs.deploy.cli.reports.restarts import restarts_for
from slimjobs.deploy.cli.reports.unknown_names import unknown_job_error, unknown_schedule_note
from slimjobs.deploy.cli.sources.candidates import ANY_SCHEDULE, GROUP
from slimjobs.deploy.cli.sources.remote_history import RemoteHistory
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import clear_progress, discard_output, printable, progress


class Grep(NamedTuple):
    text: str
    ignore_case: bool
    limit: int | None
    as_json: bool


class _Selection(NamedTuple):
    where: HistoryFilter
    run_id: str | None
    """Set if the argument names one run."""
    group_ms: int | None
    """When the selected group was triggered. The history before that has none of its items."""


def print_matches(url: str, grep: Grep, options: RunOptions) -> None:
    """Search the runs that the options select. `job` may also name one run. Raises `CommandError`."""
    if not grep.text or len(grep.text) > 1000 or re.search("[\0-\x08\n-\x1f\x7f\ud800-\udfff]", grep.text):
        raise click.UsageError("--grep needs one line of 1 to 1,000 characters, without control characters.")
    try:
        code, message = _search(RemoteHistory(connect(url)), grep, options)
    except ClientError as error:
        code, message = ExitCode.USAGE, str(command_error(error))
    except CommandError as error:
        code, message = ExitCode.USAGE, str(error)
    except BrokenPipeError, click.UsageError:
        raise
    except OSError as error:
        discard_output()
        code, message = ExitCode.USAGE, str(error)
    except Exception:  # noqa: BLE001 - Python would exit with 1
        code, message = ExitCode.USAGE, traceback.format_exc().rstrip()
    if code is not ExitCode.OK:
        raise CommandError(code, message)


def _search(source: RemoteHistory, grep: Grep, options: RunOptions) -> tuple[ExitCode, str]:
    began_ms = time.time_ns() // 1_000_000
    where, run_id, group_ms = _selection(source, options)
    coverage = SearchCoverage()
    with progress("runs", "searching") as report:
        matches = islice(_matches(source, grep, {**where.parameters(), "id": run_id}, coverage, report), grep.limit)
        count = _print_json(matches) if grep.as_json else _print_text(matches)
    if not (coverage.runs or count):
        unknown = unknown_job_error(source, where) or unknown_schedule_note(source, where)
        if unknown:
            return ExitCode.USAGE, unknown
    notes, lacks_runs = ([], False) if run_id else _history_notes(source, where, group_ms, count, began_ms)
    if count == grep.limit:
        notes = [f"the search has stopped at --limit {count}"]
    for note in notes:
        print_warning(note)
    summary = str(coverage)
    if coverage.groups:
        summary += "; name the job of the items, or give --group"
    if coverage.unreachable:
        return ExitCode.USAGE, f"the search is incomplete: {summary}"
    if count:
        if not coverage.is_complete:
            print_warning(f"there may be more: {summary}")
        return ExitCode.OK, ""
    if not coverage.is_complete:
        return ExitCode.INCOMPLETE, f"not found in what could be searched: {summary}"
    if lacks_runs:
        return ExitCode.INCOMPLETE, f"not found, but runs may be missing: {summary}"
    return ExitCode.FAILED, f"not found: {summary if coverage.runs else 'no such run has started'}"


def _selection(source: RemoteHistory, options: RunOptions) -> _Selection:
    """A group stands for its items."""
    name = options["job"] or ""
    run = None
    if "/" in name:
        run = source.find_run(name)
    elif RUN_ID.fullmatch(name):  # a job's name of 16 letters looks the same
        run = source.run(name)
    if run is not None:
        options = {**options, "job": None}
    with suggesting_ids(group=GROUP, schedule=ANY_SCHEDULE):
        where = with_patterns(run_filter(options))
    group = source.find_run(options["group"]) if options["group"] else None
    if group is None and run is not None and run.get("Progress"):
        group = run
        run = None
    run_id = None if run is None else run["Id"]
    if group is None:
        return _Selection(where, run_id, None)
    if not group.get("Progress"):
        raise CommandError(ExitCode.USAGE, f"{options['group']} is not a group")
    return _Selection(where._replace(group=group["Id"]), run_id, group["InQueueTimestamp"])


def _matches(
    source: RemoteHistory,
    grep: Grep,
    filters: dict[str, object],
    coverage: SearchCoverage,
    report: Callable[[int, int | None], None],
) -> Iterator[OutputMatch]:
    transport = source.client.transport
    for step in search_steps(transport, grep.text, filters, source.read_headers, ignore_case=grep.ignore_case):
        count_step(coverage, step)
        if step["Found"] and sys.stdout.isatty():
            clear_progress()
        yield from matches_of(step)
        sys.stdout.flush()
        if not (grep.as_json and sys.stdout.isatty()):  # it would overwrite the unfinished line
            report(coverage.runs, None)


def _print_text(matches: Iterator[OutputMatch]) -> int:
    count = 0
    for match in matches:
        attempt = f"attempt {match.attempt}: " if match.attempts > 1 else ""
        line = "\t".join(map(printable, match.line.split("\t")))
        sys.stdout.buffer.write(f"{match.ref}  {attempt}{line}\n".encode())  # in any locale, as `logs` does
        count += 1
    sys.stdout.flush()
    return count


def _print_json(matches: Iterator[OutputMatch]) -> int:
    count = 0

    def counted() -> Iterator[object]:
        nonlocal count
        for match in matches:
            count += 1
            yield match.raw

    print_array(counted())
    return count


def _history_notes(
    source: RemoteHistory, where: HistoryFilter, group_ms: int | None, count: int, began_ms: int
) -> tuple[list[str], bool]:
    """What `history` would say about these runs, and whether a search without matches may have missed some."""
    if group_ms is not None:
        where = where._replace(since=max(group_ms, where.since or 0))
    coverage = coverage_of(source, ListRequest("runs", where, None, False, began_ms), count, is_capped=False)
    errors = [*source.check_search(where), *coverage.errors]
    first, last = where.period()
    lacks_runs = not count and bool(
        errors or source.gaps_touching(first, last) or restarts_for(source, first, last).lost
    )
    return [*coverage.notes, *errors], lacks_runs
