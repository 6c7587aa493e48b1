"""`slimjobs replay` and `slimjobs explain`: show the past, using only the log of a directory."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from slimjobs.core.audit.runs import Account, Hindrance
from slimjobs.core.decide.deleting import unknown_run
from slimjobs.core.event_feed.rendering import text_of
from slimjobs.deploy.cli.json_stream import JsonReader, print_array
from slimjobs.deploy.cli.log import UNUSABLE, folding, starting_over, state_at
from slimjobs.deploy.cli.options import MAX_MS, TimeParameter, takes_directory
from slimjobs.deploy.cli.runs import name_and_id, print_run, print_runs, print_status
from slimjobs.deploy.cli.tables import print_line
from slimjobs.deploy.exits import Ended, Exit
from slimjobs.deploy.streams import tell
from slimjobs.eventlog.events.names import JOB_NAME_RULE, job_name
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.http.schemas.responses import run_json, status_json
from slimjobs.projections.listing import detail_of_run, first_page, page_of_runs, parse_cursor, status_of_definitions
from slimjobs.projections.state import State
from slimjobs.projections.views import Status

PAGE_ROWS: Final = 1000


class _IndexOrTime(TimeParameter):
    """An index of the log, or a time."""

    name = "index or time"
    least = 0


@click.command()
@click.option(
    "--at", metavar="INDEX|TIME", type=_IndexOrTime(), default=MAX_MS, help="Log index or time [the end of the log]."
)
@click.option("--job", metavar="NAME[/ID]", help="Show the runs of this job, or one run, instead of all definitions.")
@takes_directory
def replay(directory: Path, at: int, job: str | None, as_json: bool) -> None:
    """Show runs and definitions as they were at an earlier time.

    The output is that of `list` and `show`. Reads only the event log of a data directory; its node may be running.
    """
    named = None if job is None else _run(job) if "/" in job else (_name(job), None)
    state = state_at(directory, at)
    when = f"at index {state.index}, {_time(state.at)}" if state.index else "before the log began"
    tell(f"slimjobs: state {when}")
    match named:
        case None:
            definitions = status_of_definitions(state, lambda _: True)
            print_status(JsonReader([msgspec.json.encode(status_json(Status(definitions, ()), True))]), as_json)
        case (name, None):
            if as_json:
                print_array(_runs(state, name))
            else:
                print_runs(name, _runs(state, name))
        case (name, run):
            print_run(_run_then(state, name, run), as_json)


def _runs(state: State, job: str) -> Iterator[Any]:
    page = page_of_runs(state, job, None, PAGE_ROWS, first_page(state))
    yield from _plain(page.rows)
    while page.next_cursor is not None:
        page = page_of_runs(state, job, None, PAGE_ROWS, parse_cursor(page.next_cursor))
        yield from _plain(page.rows)


def _run_then(state: State, job: str, run: RunId) -> Any:
    detail = detail_of_run(state, run, state.dependencies)
    if detail is None or detail.job != job:
        raise Ended(Exit.NO, unknown_run(state, job, run).detail)
    return _plain(run_json(detail, internal=True))


def _plain(view: object) -> Any:  # parsed JSON, which Python's types cannot describe
    return json.loads(msgspec.json.encode(view))


@click.command()
@click.argument("named", metavar="NAME/ID")
@takes_directory
def explain(directory: Path, named: str, as_json: bool) -> None:
    """Show what happened to a run, and what it waited for.

    Also works for runs that were deleted or are no longer listed.

    Reads only the event log of a data directory; its node may be running.
    """
    name, run = _run(named)
    try:
        account, begin, before = starting_over(lambda: _account(directory, run))
    except UNUSABLE as error:
        raise Ended(Exit.DAMAGE, str(error)) from None
    if before == name:
        left = f"for its state before that: `slimjobs replay --at {begin - 1} --job {named}`"
        tell(f"slimjobs: the log in {directory} begins at index {begin}; {left}")
    if account.job != name:
        raise Ended(Exit.NO, f"the log in {directory} has no run {named} from index {begin} on")
    if as_json:
        hindrances = _plain(list(account.hindrances()))
        click.echo(msgspec.json.encode({"Job": name, "Events": account.events, "HeldBack": hindrances}).decode())
        return
    for line in _story(account):
        print_line(line)


def _account(directory: Path, run: RunId) -> tuple[Account, int, str | None]:
    """What the log tells of a run, the index at which it begins, and the run's job if it was there before that."""
    log = folding(directory)
    account, begin = Account(run, log.state), log.state.index + 1
    before = account.job
    for record in log:
        account.read(log.state, record)
    return account, begin, before


def _story(account: Account) -> Iterator[str]:
    """The events as `log cat` shows them, and between them what the run waited for."""
    lines = [(each.index, _hindrance(each)) for each in account.hindrances()]
    for event in account.events:
        while lines and lines[0][0] < int(event["Index"].partition(".")[0]):
            yield lines.pop(0)[1]
        yield text_of({key: value for key, value in event.items() if key not in ("Job", "Id")}, as_json=False)
    yield from (line for _, line in lines)


def _hindrance(each: Hindrance) -> str:
    waited = "waits" if each.until < 0 else f"waited {(each.until - each.since) / 1000:.1f} s"
    return f"  {_time(each.since)} {waited}: {' '.join((each.detail, *each.ids))}"


def _run(named: str) -> tuple[str, RunId]:
    name, text = name_and_id(named)
    if (run := parse_run_id(text)) is None:
        raise Ended(Exit.USAGE, f"'{text}' is not a run id; 'slimjobs list {name}' shows them")
    return _name(name), run


def _name(text: str) -> str:
    if (name := job_name(text)) is None:
        raise Ended(Exit.USAGE, f"'{text}' is not a valid job name: {JOB_NAME_RULE}")
    return name


def _time(milliseconds: int) -> str:
    return datetime.fromtimestamp(milliseconds / 1000, UTC).isoformat(timespec="milliseconds")
