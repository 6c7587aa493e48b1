"""`slimjobs replay`: the state at an earlier time, from the log of a directory."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from slimjobs.client.json_reader import JsonReader
from slimjobs.core.configuration.nearest import did_you_mean
from slimjobs.core.decide.runs.deletion import unknown_run
from slimjobs.deploy.cli.arguments import options
from slimjobs.deploy.cli.printing.json_stream import print_array
from slimjobs.deploy.cli.reports.lists import print_runs, print_status
from slimjobs.deploy.cli.reports.run_detail import print_run
from slimjobs.deploy.cli.sources.event_log import state_at
from slimjobs.deploy.cli.sources.offline import parse_job_name, plain_json
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.utc import utc_offset_millis
from slimjobs.http.rendering import run_json, status_json
from slimjobs.projections.runs import listing
from slimjobs.projections.state import State
from slimjobs.projections.views import Status
lazy from slimjobs.deploy.cli.history.replay.what_if import what_if
lazy from slimjobs.deploy.cli.sources.archive import archived_state_at

PAGE_ROWS: Final = 1000


class _IndexOrTime(options.TimeParameter):
    """An index of the log, or a time."""

    name = "index or time"
    minimum = 0


@click.command()
@click.option(
    "--at",
    metavar="INDEX|TIME",
    type=_IndexOrTime(),
    default=options.MAX_MS,
    help="Log index or time [the end of the log].",
)
@click.option("--job", metavar="NAME[/ID]", help="Show the runs of this job, or one run, instead of all jobs.")
@click.option(
    "--what-if",
    "configuration",
    metavar="FILE",
    type=options.FileName(path_type=Path, allow_dash=True),
    help="Simulate the recorded runs under this jobs configuration: a file, a folder, or '-' for stdin.",
)
@click.option(
    "--from", "from_ms", type=options.TimeParameter(), help="Start of the period for --what-if [that of the log]."
)
@click.option("--to", "to_ms", type=options.TimeParameter(), help="End of the period for --what-if [that of the log].")
@options.archive_option
@options.directory_options
def replay(
    directory: options.LogLocation,
    at: int,
    job: str | None,
    as_json: bool,
    *,
    configuration: Path | None,
    from_ms: int | None,
    to_ms: int | None,
) -> None:
    """Show runs and jobs as they were at an earlier time.

    The output is that of `list` and `show`. Reads only the event log of a data directory; its node may be running.

    With --what-if, compares the recorded waits, slots and times without a run of each job with those that another
    configuration would have given.
    """
    if configuration is not None:
        if at != options.MAX_MS or job is not None:
            raise click.UsageError("--what-if takes --from and --to, not --at or --job.")
        what_if(directory, configuration, from_ms or 0, to_ms or options.MAX_MS, as_json)
        return
    if from_ms is not None or to_ms is not None:
        raise click.UsageError("--from and --to need --what-if; --at shows the state at one time.")
    selection = None if job is None else _parse_run(job) if "/" in job else (parse_job_name(job), None)
    if isinstance(directory, options.ArchiveLocation):
        state = archived_state_at(directory, at)
    else:
        state = state_at(directory, at)
    when = f"at index {state.index}, {utc_offset_millis(state.at)}" if state.index else "before the log began"
    print_stderr(f"slimjobs: state {when}")
    match selection:
        case None:
            definitions = listing.status_of_definitions(state, lambda _: True, viewer=ADMINISTRATOR)
            status = status_json(Status(tuple(definitions), ()), ADMINISTRATOR, state.at)
            print_status(JsonReader([msgspec.json.encode(status)]), as_json)
        case (name, None):
            if as_json:
                print_array(_runs(state, name))
            elif not print_runs(name, _runs(state, name)) and name not in state.current:
                print_stderr(f"slimjobs: '{name}' was not defined at that time{did_you_mean(name, state.current)}")
        case (name, run):
            print_run(_run_detail(state, name, run), as_json)


def _runs(state: State, job: str) -> Iterator[Any]:
    page = listing.page_of_runs(state, job, None, PAGE_ROWS, listing.first_page(state), viewer=ADMINISTRATOR)
    yield from plain_json(page.rows)
    while page.next_cursor is not None:
        page = listing.page_of_runs(
            state, job, None, PAGE_ROWS, listing.parse_cursor(page.next_cursor), viewer=ADMINISTRATOR
        )
        yield from plain_json(page.rows)


def _run_detail(state: State, job: str, run: RunId) -> Any:
    detail = listing.detail_of_run(state, run, state.dependencies)
    if detail is None or detail.job != job:
        raise CommandError(ExitCode.FAILED, unknown_run(state, job, run).detail)
    return plain_json(run_json(detail, viewer=ADMINISTRATOR))


def _parse_run(selection: str) -> tuple[str, RunId]:
    name, text = options.split_name_and_id(selection)
    if (run := parse_run_id(text)) is None:
        raise CommandError(ExitCode.USAGE, f"'{text}' is not a run id; 'slimjobs history {name}' shows them")
    return parse_job_name(name), run
