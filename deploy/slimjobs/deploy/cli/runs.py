"""`slimjobs run`, `list`, `show`, `logs` and `delete`."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

import click

from slimjobs.core.configuration.nearest import nearest
from slimjobs.deploy.cli.client import (
    UNAVAILABLE,
    Client,
    RequestRefused,
    ResponseLost,
    Row,
    ServiceUnreachable,
    UnexpectedServer,
    quote_segment,
    wait_for_service,
)
from slimjobs.deploy.cli.history_source import RemoteHistory, earlier_attempt_note, find_run, open_source
from slimjobs.deploy.cli.json_stream import JsonReader, print_array, print_chunks
from slimjobs.deploy.cli.options import client_options, history_options
from slimjobs.deploy.cli.tables import local_time, print_line, print_table, truncate
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import discard_output, print_stderr, printable

FINAL_STATUSES: Final = frozenset({"Succeeded", "Failed"})
WAIT_SECONDS: Final = 20

RUN_COLUMNS: Final = {
    "ID": 16,
    "STATUS": len("ImagePullBackOff"),
    "POSITION": 0,
    "QUEUED": 24,
    "STARTED": 24,
    "FINISHED": 24,
    "ATTEMPTS": 0,
    "REASON": 0,
}
"""Each with the width that it gets in a long list, whose first rows are queued runs with mostly empty cells."""

STATUS_DEPTH: Final = 4
"""How deep runs and schedules are nested in the status: its definitions, one of them, its list, an element."""


@click.command("run", context_settings={"ignore_unknown_options": True})
@click.argument("name")
@click.argument("arguments", nargs=-1, type=click.UNPROCESSED, metavar="[ARGS]...")
@click.option(
    "--wait", is_flag=True, help="Wait for the run to end, even if the service restarts; exit 1 if it failed."
)
@click.option("--logs", is_flag=True, help="Follow the run's output until it ends.")
@click.option("--key", help="An Idempotency-Key: repeating the command with the same key starts no second run.")
@client_options
def run_job(
    url: str, name: str, arguments: Sequence[str], *, wait: bool, logs: bool, key: str | None, as_json: bool
) -> None:
    """Trigger the job NAME. ARGS, if given, replace its default arguments.

    Unknown options are passed on as ARGS, and so is everything after `--`.
    """
    if logs and as_json:
        raise click.UsageError("--logs and --json both write to stdout: use --wait --json, then `slimjobs logs`.")
    client = Client(url)
    body = {"Args": list(arguments)} if arguments else {}
    headers = {"Idempotency-Key": key} if key is not None else {}
    run_id = client.request("POST", f"/job/{quote_segment(name)}", body, headers).body["Id"]
    if not wait and not logs:
        click.echo(json.dumps({"Id": run_id}) if as_json else f"{name}/{run_id}")
        return
    print_stderr(f"{name}/{run_id} was accepted")
    try:
        detail = _wait_for_run(client, name, run_id, logs=logs)
    except KeyboardInterrupt:
        message = f"{name}/{run_id} continues; `slimjobs delete {name}/{run_id}` stops it"
        raise CommandError(ExitCode.INTERRUPTED, message) from None
    if as_json:
        click.echo(json.dumps(detail))
    elif not logs:
        click.echo(f"{name}/{run_id} {_outcome(detail)}")
    if detail["Status"] != "Succeeded":
        if logs or as_json:
            raise CommandError(ExitCode.FAILED, f"{name}/{run_id} {_outcome(detail)}")
        raise CommandError(ExitCode.FAILED, *([f"see `slimjobs logs {name}/{run_id}`"] if detail["Attempts"] else []))
    if logs:
        print_stderr(f"{name}/{run_id} {_outcome(detail)}")


def _outcome(detail: Row) -> str:
    """The status, and for a failed run the reason."""
    failures = [event["Detail"] for event in detail["Events"] if event["Type"] == "RunFailed"]
    reason = failures[-1] if failures else detail["Reason"]
    return printable(f"{detail['Status'].lower()}{f': {reason}' if reason else ''}")


def _wait_for_run(client: Client, name: str, run_id: str, *, logs: bool) -> Row:
    """Wait for an accepted run to end, and return its last state. With `logs`, show its output meanwhile."""
    if logs:
        try:
            _follow_output(client, name, run_id)
        except BrokenPipeError:  # nobody reads the output any more, but the exit code still depends on the run
            discard_output()
    return _wait_for_end(client, name, run_id)


def _wait_for_end(client: Client, name: str, run_id: str) -> Row:
    path = f"/job/{quote_segment(name)}/{run_id}"
    detail = _get_run(client, path)
    while detail["Status"] not in FINAL_STATUSES:
        print_stderr(f"{name}/{run_id} is {_describe_status(detail)}")
        detail = _get_run(client, f"{path}?wait={WAIT_SECONDS}")
    return detail


def _get_run(client: Client, path: str) -> Row:
    """The state of an accepted run, retried until a node responds."""
    while True:
        try:
            detail: Row = client.request("GET", path).body
            return detail
        except (ResponseLost, ServiceUnreachable, RequestRefused, UnexpectedServer) as error:
            if (expired := _from_history(client, error)) is not None and expired["Status"] in FINAL_STATUSES:
                return expired
            wait_for_service(error)


def _from_history(client: Client, error: CommandError) -> Row | None:
    """The run that a 404 points to, if it has left the lists but is in the history."""
    path = error.problem.get("History") if isinstance(error, RequestRefused) else None
    return None if path is None else RemoteHistory(client).run(path.rpartition("/")[2])


def _describe_status(detail: Row) -> str:
    """The status of a run; while it waits, with the reason."""
    position = detail["PositionInQueue"]
    where = f"queued, number {position}" if position > 0 else detail["Status"].lower()
    return printable(f"{where}: {detail['Why'][0]['Detail']}") if detail["Why"] else where


# Every attempt has its own output, so there is none before the first attempt.
def _follow_output(client: Client, name: str, run_id: str) -> None:
    path, attempt = f"/job/{quote_segment(name)}/{run_id}", 1
    detail = _get_run(client, path)
    while True:
        if detail["Attempts"] >= attempt:
            write_output(_resumable_output(client, path, attempt))
            attempt += 1
            detail = _get_run(client, path)
        elif detail["Status"] in FINAL_STATUSES:
            return
        else:
            print_stderr(f"{name}/{run_id} is {_describe_status(detail)}")
            detail = _get_run(client, f"{path}?wait={WAIT_SECONDS}")


def _resumable_output(client: Client, path: str, attempt: int) -> Iterator[bytes]:
    """The output of an attempt, each byte once, even if it has to be requested again from the beginning.

    Says so on stderr if the output is incomplete or unavailable.
    """
    written, has_ended = 0, False
    while True:
        position = 0
        try:
            for block in client.stream(f"{path}/logs?follow=true&attempt={attempt}"):
                yield block[max(0, written - position) :]
                position += len(block)
                written = max(written, position)
            if position < written:
                command = f"slimjobs logs {path.removeprefix('/job/')}"
                print_stderr(f"slimjobs: part of this output was skipped here; `{command}` shows what was kept")
            return
        except (ResponseLost, ServiceUnreachable, UnexpectedServer) as error:
            wait_for_service(error)
        except RequestRefused as refused:
            if refused.status not in UNAVAILABLE or has_ended:
                print_stderr(f"slimjobs: the output of attempt {attempt} is not available: {refused}")
                return
            wait_for_service(refused)
            detail = _get_run(client, path)
            has_ended = detail["Status"] in FINAL_STATUSES or detail["Attempts"] > attempt


def write_output(blocks: Iterable[bytes]) -> None:
    for block in blocks:
        sys.stdout.buffer.write(block)
        sys.stdout.buffer.flush()


@click.command("list")
@click.argument("name", required=False)
@click.option("--status", help="Only runs with this status.")
@client_options
def list_command(name: str | None, status: str | None, url: str, as_json: bool) -> None:
    """List the runs of the job NAME, or all definitions."""
    if name is None and status is not None:
        raise click.UsageError(f"--status needs a job name: slimjobs list NAME --status {status}")
    if name is None:
        with Client(url).read_json("/jobs/status") as reader:
            print_status(reader, as_json)
    else:
        list_runs(url, name, status, as_json)


def list_runs(url: str, name: str, status: str | None, as_json: bool) -> None:
    """List all runs of a job, page by page."""
    client = Client(url)
    rows = client.pages(f"/job/{quote_segment(name)}" + (f"?status={quote_segment(status)}" if status else ""))
    if as_json:
        print_array(rows)
    elif not print_runs(name, rows, "" if status is None else f" with the status {status}"):
        with client.read_json("/jobs/status") as reader:
            defined = {each["Name"] for each in _definitions(reader, [])}
        if name.lower() in defined:
            print_stderr(
                f"slimjobs: ended runs leave the list after a while; `slimjobs history {name}` still shows them"
            )
        elif (suggestion := nearest(name, defined)) is not None:
            print_stderr(f"slimjobs: '{name}' is not defined; did you mean '{suggestion}'?")


def print_runs(name: str, rows: Iterable[Row], selection: str = "") -> bool:
    """Print these runs of a job as a table; False if there are none. `selection` describes the selection."""
    return print_table([*RUN_COLUMNS], map(_columns, rows), f"no runs of '{name}'{selection}", [*RUN_COLUMNS.values()])


def _columns(row: Row) -> tuple[str, ...]:
    position = str(row["PositionInQueue"]) if row["PositionInQueue"] > 0 else ""
    times = (row["InQueueTimestamp"], row["StartTimestamp"], row["FinishTimestamp"])
    attempts = str(row["Attempts"] or "")
    return (row["Id"], row["Status"], position, *map(local_time, times), attempts, row["Reason"])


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
        )
        for each in _definitions(reader, problems)
    )
    print_table(("NAME", "QUEUED", "SLOTS HELD", "VISIBILITY", "LAST ENDED"), rows, empty_message="no definitions")
    for problem in problems:
        print_stderr(printable(problem))


def _definitions(reader: JsonReader, problems: list[str]) -> Iterator[Row]:
    """The definitions of a status, without their schedules. Its problems are added to `problems`."""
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
        elif key == "Problems":
            problems += reader.value()
        else:
            reader.skip()


@click.command("show")
@click.argument("run", metavar="NAME/ID")
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@history_options
def show_run(run: str, url: str, directory: Path | None, as_json: bool) -> None:
    """Show one run: its status, its events, and why it is waiting.

    Expired and deleted runs are read from the history.
    """
    if directory is not None:
        with open_source(url, directory) as source:
            print_run(find_run(source, *split_name_and_id(run)), as_json)
        return
    name, run_id = _quoted_name_and_id(run)
    client = Client(url)
    try:
        detail = client.request("GET", f"/job/{name}/{run_id}").body
    except RequestRefused as refused:
        if (detail := _from_history(client, refused)) is None:
            raise
    print_run(detail, as_json)


def print_run(detail: Row, as_json: bool) -> None:
    """Print a run, as the lists or the history have it."""
    warn_if_partial(detail)
    if as_json:
        click.echo(json.dumps(detail))
        return
    print_line(f"{detail['Name']}  {_outcome(detail)}")
    definition = detail["Definition"] or {**detail, "Command": ()}
    command = " ".join(filter(None, (definition["Image"], shlex.join((*definition["Command"], *definition["Args"])))))
    print_line(f"  {truncate(command)}")
    if actor := actor_text(detail):
        print_line(f"  triggered by {actor}")
    for why in detail["Why"] if "Why" in detail else (wait for wait in detail["Waits"] if wait["Until"] < 0):
        print_line(f"  waiting ({why['Kind']}): {why['Detail']} {' '.join(why['Ids'])}".rstrip())
    for event in detail["Events"]:
        by = f"by {actor}" if event["Type"] != "RunEnqueued" and (actor := actor_text(event)) else ""
        print_line("  " + "  ".join(filter(None, (local_time(event["At"]), event["Type"], event["Detail"], by))))


def warn_if_partial(run: Row) -> None:
    """Say on stderr that the history lacks details of this run, if it does."""
    if run.get("Partial"):
        name = f"{run['Job']}/{run['Id']}"
        print_stderr(f"slimjobs: incomplete: {name} began before the history or had too many events to keep")


def actor_text(row: Row) -> str:
    """The caller of a run or change in a few words; empty if unknown. `--json` has all its fields."""
    actor = row.get("Caller")
    if not actor:
        return f"schedule {row['Schedule']}" if row.get("Schedule") else ""
    if actor["Kind"] == "Schedule":
        return f"schedule {actor.get('Schedule', '')}"
    name = next((actor[key] for key in ("User", "Name", "Pod", "ServiceAccount") if key in actor), "")
    node = f"on {actor['Node']}" if "Node" in actor else ""
    where = f"{actor['Kind'].lower()} {actor.get('Address', node)}".strip()
    return f"{name} ({where})" if name else where


@click.command("logs")
@click.argument("run", metavar="NAME/ID")
@click.option("--follow", "-f", is_flag=True, help="Follow the output until the attempt ends.")
@click.option("--tail", type=click.IntRange(min=0), help="Only the last lines.")
@click.option("--attempt", type=click.IntRange(min=1), help="Number of the attempt [the latest].")
@history_options
def show_output(
    run: str, url: str, directory: Path | None, *, follow: bool, tail: int | None, attempt: int | None
) -> None:
    """Write the output of a run to stdout, byte for byte.

    Once a run has expired, and with --directory, only the end of the output of its failed attempts is available.
    """
    if follow and directory is not None:
        raise click.UsageError("--follow needs a running service, not --directory.")
    refusal: RequestRefused | None = None
    if directory is None:
        try:
            write_output(_live_output(Client(url), run, follow=follow, tail=tail, attempt=attempt))
            return
        except RequestRefused as refused:
            if refused.status not in (404, 410, *UNAVAILABLE):
                raise
            refusal = refused
    try:
        with open_source(url, directory) as source:
            found = find_run(source, *split_name_and_id(run))
            write_output(source.output(found["Id"], attempt, tail))
    except CommandError:
        if refusal is None or "History" in refusal.problem:
            raise
        raise refusal from None
    if attempt is None and (note := earlier_attempt_note(source, found)):
        print_stderr(f"slimjobs: {note}")
    if source.truncated:
        print_stderr("slimjobs: only the end of this output was kept (KeepFailedOutputBytes)")


def _live_output(client: Client, run: str, *, follow: bool, tail: int | None, attempt: int | None) -> Iterator[bytes]:
    name, run_id = _quoted_name_and_id(run)
    path = f"/job/{name}/{run_id}"
    given = {"follow": "true" if follow else None, "tail": tail, "attempt": attempt}
    query = "&".join(f"{key}={value}" for key, value in given.items() if value is not None)
    if follow:
        detail = client.request("GET", path).body
        while detail["Attempts"] < (attempt or 1) and detail["Status"] not in FINAL_STATUSES:
            print_stderr(f"{run} is {_describe_status(detail)}")
            detail = client.request("GET", f"{path}?wait={WAIT_SECONDS}").body
    return client.stream(f"{path}/logs?{query}")


@click.command("delete")
@click.argument("run", metavar="NAME/ID")
@client_options
def delete_run(url: str, run: str, as_json: bool) -> None:
    """Delete a run, whatever its state.

    A queued run never starts; a running one is stopped.
    """
    name, run_id = _quoted_name_and_id(run)
    response = Client(url).request("DELETE", f"/job/{name}/{run_id}")
    if as_json:
        click.echo(json.dumps({"Id": run_id, "Certain": response.status == 200}))
    elif response.status == 200:
        click.echo(f"{run} is deleted")
    else:
        print_stderr(f"{run} will be deleted; the orchestrator has not confirmed it yet")


def _quoted_name_and_id(run: str) -> tuple[str, str]:
    name, run_id = split_name_and_id(run)
    return quote_segment(name), quote_segment(run_id)


def split_name_and_id(text: str, kind: str = "run", list_command: str = "list") -> tuple[str, str]:
    """Split NAME/ID. `kind` is the kind of thing it names, and `list_command` the command that lists them. Raises
    `CommandError`.
    """
    name, slash, identifier = text.strip("/").partition("/")
    if not slash or not name or not identifier or "/" in identifier:
        raise CommandError(ExitCode.USAGE, f"'{text}' is not NAME/ID; 'slimjobs {list_command} NAME' shows the ids")
    return name, identifier
