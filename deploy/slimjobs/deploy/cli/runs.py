"""`slimjobs list` and `show`: the definitions, the current runs of a job, and one run."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Final

import click

from slimjobs.client import JobRun
from slimjobs.client.json_reader import JsonReader
from slimjobs.client.transport import quote_segment
from slimjobs.core.configuration.nearest import nearest
from slimjobs.deploy.cli import run_text
from slimjobs.deploy.cli.client import Row, connect
from slimjobs.deploy.cli.history_location import open_source
from slimjobs.deploy.cli.json_stream import print_array, print_chunks
from slimjobs.deploy.cli.options import LogLocation, client_options, history_options, json_option, run_argument
from slimjobs.deploy.cli.tables import local_time, print_line, print_table, truncate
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

STATUS_DEPTH: Final = 4
"""How deep runs and schedules are nested in the status: its definitions, one of them, its list, an element."""


@click.command("list")
@click.argument("name", required=False)
@click.option("--status", help="Only runs with this status.")
@client_options
def list_command(name: str | None, status: str | None, url: str, as_json: bool) -> None:
    """List the runs of the job NAME, or all definitions."""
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
        with transport.read_json("/jobs/status") as reader:
            defined = {each["Name"] for each in _definitions(reader, [])}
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
        row["Status"],
        position,
        *map(local_time, times),
        attempts,
        row["Reason"],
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
            f"{ended['Status']} {local_time(ended['FinishTimestamp'])}" if (ended := each.get("LastEnded")) else "",
            "; ".join(filter(None, _definition_notes(each))),
        )
        for each in _definitions(reader, problems)
    )
    header = ("NAME", "QUEUED", "SLOTS HELD", "VISIBILITY", "LAST ENDED", "NOTE")
    print_table(header, rows, empty_message="no definitions", optional_last=True)
    for problem in problems:
        print_stderr(printable(problem))


def _definition_notes(status: Row) -> Iterator[str]:
    if (since := status.get("OverdueSinceTimestamp", -1)) >= 0:
        yield f"overdue since {local_time(since)}"
    yield run_text.restriction_text(status.get("Pause"))
    yield run_text.restriction_text(status.get("Limit"))


def _definitions(reader: JsonReader, problems: list[str]) -> Iterator[Row]:
    """The definitions of a status, without their schedules. Its problems and paused pools are added to `problems`."""
    for key in reader.members():
        if key == "Definitions":
            for _ in reader.elements():
                definition = {}
                for field in reader.members():
                    if field == "Schedules":
                        reader.skip()
                    else:
                        definition[field] = reader.value()
                yield definition
        elif key == "Pools":
            paused = (each for each in reader.value() if each["Pause"])
            problems += (f"The pool '{each['Name']}' is {run_text.restriction_text(each['Pause'])}" for each in paused)
        elif key == "Problems":
            problems += reader.value()
        else:
            reader.skip()


@click.command("show")
@click.argument("run", metavar="[NAME/]ID")
@json_option
@history_options
def show_run(run: str, url: str, directory: LogLocation | None, as_json: bool) -> None:
    """Show one run: its status, its events, and why it is waiting.

    Expired and deleted runs are read from the history.
    """
    if directory is not None:
        with open_source(url, directory) as source:
            print_run(source.find_run(run_argument(run)), as_json)
        return
    print_run(connect(url).get(run_argument(run)).raw, as_json)


def print_run(detail: Row, as_json: bool) -> None:
    """Print a run, as the lists or the history have it."""
    run_text.warn_if_partial(detail)
    if as_json:
        click.echo(json.dumps(detail))
        return
    run = JobRun(detail)
    print_line(f"{detail['Name']}  {run_text.outcome_text(run)}")
    print_line(f"  {truncate(run_text.command_text(run.definition or detail))}")
    if actor := run_text.actor_text(detail):
        print_line(f"  triggered by {actor}")
    for line in _details(run):
        print_line(f"  {line}")
    for why in run.why:
        print_line(f"  waiting ({why.kind}): {why.detail} {' '.join(why.run_ids)}".rstrip())
    for event in detail["Events"]:
        by = f"by {actor}" if event["Type"] != "RunEnqueued" and (actor := run_text.actor_text(event)) else ""
        print_line("  " + "  ".join(filter(None, (local_time(event["At"]), event["Type"], event["Detail"], by))))


def _details(run: JobRun) -> Iterator[str]:
    """The lines that only some runs have."""
    yield from (f"parameter {truncate(word)}" for word in run_text.parameter_words(run.raw))
    yield from run_text.run_notes(run.raw)
    yield from run_text.result_lines(run)
    if retries := run.raw.get("Retries"):
        yield f"retried as {' '.join(retries)}"
    for each in run.follow_ups:
        yield f"follow-up {each.job}/{each.id}" if each.id else f"follow-up {each.job} was dropped: {each.error}"
