"""`slimjobs list` and `show`: the definitions, the current runs of a job, and one run."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from typing import Final

import click

from slimjobs.client import JobRun, WaitCause
from slimjobs.client.json_reader import JsonReader
from slimjobs.client.transport import quote_segment
from slimjobs.core.configuration.nearest import nearest
from slimjobs.deploy.cli import run_text
from slimjobs.deploy.cli.client import Row, connect
from slimjobs.deploy.cli.history_location import open_source
from slimjobs.deploy.cli.json_stream import print_array, print_chunks
from slimjobs.deploy.cli.latest_run import run_or_latest
from slimjobs.deploy.cli.options import LogLocation, client_options, history_options, json_option
from slimjobs.deploy.cli.service_status import job_names, read_jobs
from slimjobs.deploy.cli.tables import local_time, print_line, print_table, truncate, with_local_times
from slimjobs.deploy.streams import print_stderr, printable

RUN_COLUMNS: Final = {
    "ID": 16,
    "STATUS": len("ImagePullBackOff"),
    "POSITION": 0,
    "QUEUED": 24,
    "STARTED": 24,
    "FINISHED": 24,
    "ATTEMPTS": 0,
    "REASON": 0,
    "NOTE": 0,
}
"""The columns and their minimum widths. A long list is measured by its first rows, whose cells are mostly empty."""

_BOOKKEEPING: Final = ("RunBound", "RunGone", "GroupEnqueued", "NotificationReleased")
"""Events that `show` leaves out on a terminal."""

_EVENT_WORDS: Final = {
    "RunEnqueued": "queued",
    "RunAdmitted": "left the queue",
    "AttemptStarted": "started",
    "AttemptEnded": "ended",
    "FollowUpEnqueued": "triggered",
    "RunsExpired": "expired",
}
"""Other events are named by the words of their type."""

STATUS_DEPTH: Final = 4
"""How deep runs and schedules are nested in the status: its definitions, one of them, its list, an element."""


@click.command("list")
@click.argument("name", required=False)
@click.option("--status", help="Only runs with this status.")
@client_options
def list_command(name: str | None, status: str | None, url: str, as_json: bool) -> None:
    """List the runs of the job NAME, or all jobs."""
    if name is None and status is not None:
        raise click.UsageError(f"--status needs a job name: slimjobs list NAME --status {status}")
    if name is None:
        with connect(url).transport.read_json("/jobs/status") as reader:
            print_status(reader, as_json)
    else:
        list_runs(url, name, status, as_json)


def list_runs(url: str, name: str, status: str | None, as_json: bool) -> None:
    """List all runs of a job, page by page."""
    transport = connect(url).transport
    rows = transport.pages(f"/job/{quote_segment(name)}" + (f"?status={quote_segment(status)}" if status else ""))
    if as_json:
        print_array(rows)
    elif not print_runs(name, rows, "" if status is None else f" with the status {status}"):
        defined = job_names(connect(url))
        if name.lower() in defined:
            print_stderr(
                f"slimjobs: ended runs leave the list after a while; `slimjobs history {name}` still shows them"
            )
        elif (suggestion := nearest(name, defined)) is not None:
            print_stderr(f"slimjobs: '{name}' is not defined; did you mean '{suggestion}'?")


def print_runs(name: str, rows: Iterable[Row], selection: str = "") -> bool:
    """Print runs as a table; False if there are none. `selection` is appended to the message "no runs of ..."."""
    nothing = f"no runs of '{name}'{selection}"
    return print_table([*RUN_COLUMNS], map(_columns, rows), nothing, [*RUN_COLUMNS.values()], optional_last=True)


def _columns(row: Row) -> tuple[str, ...]:
    position = str(row["PositionInQueue"]) if row["PositionInQueue"] > 0 else ""
    times = (row["InQueueTimestamp"], row["StartTimestamp"], row["FinishTimestamp"])
    attempts = str(row["Attempts"] or "")
    return (
        row["Id"],
        run_text.status_text(row),
        position,
        *map(local_time, times),
        attempts,
        "" if run_text.status_text(row) == "Cancelled" else row["Reason"],
        ", ".join(run_text.run_notes(row)),
    )


def print_status(reader: JsonReader, as_json: bool) -> None:
    """Print every definition of the status that the reader has, a line each."""
    if as_json:
        print_chunks(reader.chunks(STATUS_DEPTH))
        return
    problems: list[str] = []
    rows = (
        (
            each["Name"],
            str(each["Queued"]),
            f"{each['Occupied']} of {each['NumberParallelJob']}",
            each["Visibility"],
            f"{run_text.status_text(ended)} {local_time(ended['FinishTimestamp'])}"
            if (ended := each.get("LastEnded"))
            else "",
            "; ".join(run_text.job_notes(each)),
        )
        for each in read_jobs(reader, problems)
    )
    header = ("NAME", "QUEUED", "SLOTS HELD", "VISIBILITY", "LAST ENDED", "NOTE")
    print_table(header, rows, empty_message="no jobs", optional_last=True)
    for problem in problems:
        print_stderr(printable(problem))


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
        print_run(connect(url).get(run).raw if directory is None else source.find_run(run), as_json)


def print_run(detail: Row, as_json: bool) -> None:
    """Print a run, as the lists or the history have it."""
    run_text.warn_if_partial(detail)
    if as_json:
        click.echo(json.dumps(detail))
        return
    run = JobRun(detail)
    run_text.report_warnings(run)
    in_words = run_text.is_for_terminal()
    print_line(f"{run.ref if in_words else detail['Name']}  {run_text.outcome_text(run)}")
    print_line(f"  {truncate(run_text.command_text(run.definition or detail))}")
    if actor := run_text.actor_text(detail):
        print_line(f"  triggered by {actor}")
    if in_words and "ScheduledTimestamp" in detail:
        print_line(f"  scheduled for {local_time(detail['ScheduledTimestamp'], dated=True)}")
    for line in _details(run):
        print_line(f"  {line}")
    for why in run.why:
        line = f"waiting: {_wait_words(why)}" if in_words else f"waiting ({why.kind}): {why.detail}"
        print_line("  " + " ".join((line, *why.run_ids)))
    for event in detail["Events"]:
        if in_words and event["Type"] in _BOOKKEEPING:
            continue
        what = _event_words(event["Type"], run) if in_words else event["Type"]
        by = f"by {actor}" if event["Type"] != "RunEnqueued" and (actor := run_text.actor_text(event)) else ""
        print_line("  " + "  ".join(filter(None, (local_time(event["At"]), what, event["Detail"], by))))


def _wait_words(why: WaitCause) -> str:
    """The cause, worded so that the ids of the runs that hold the slots can follow."""
    if why.run_ids and why.detail.endswith(" held."):
        return f"{why.detail.removesuffix('.')} by"
    return with_local_times(why.detail)


def _event_words(kind: str, run: JobRun) -> str:
    if kind == "RunFailed" and run.reason == "Cancelled":
        return "ended"
    return _EVENT_WORDS.get(kind) or re.sub("(?<=.)(?=[A-Z])", " ", kind.removeprefix("Run")).lower()


def _details(run: JobRun) -> Iterator[str]:
    """The lines that only some runs have."""
    yield from (f"parameter {truncate(word)}" for word in run_text.parameter_words(run.raw))
    yield from _image_lines(run.raw["Events"])
    yield from run_text.run_notes(run.raw)
    yield from run_text.result_lines(run)
    if retries := run.raw.get("Retries"):
        yield f"retried as {' '.join(retries)}"
    for each in run.follow_ups:
        yield f"follow-up {each.job}/{each.id}" if each.id else f"follow-up {each.job} was dropped: {each.error}"


def _image_lines(events: Iterable[Row]) -> list[str]:
    """One line if all attempts ran the same image, otherwise one for each attempt whose image is known."""
    starts = [each for each in events if each["Type"] == "AttemptStarted"]
    known = [each for each in starts if "ImageDigest" in each]
    if known and len({each.get("ImageDigest") for each in starts}) == 1:
        return [f"image {known[0]['ImageDigest']}"]
    return [f"image {each['ImageDigest']} in {each['Detail']}" for each in known]
