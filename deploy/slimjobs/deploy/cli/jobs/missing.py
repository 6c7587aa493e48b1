"""`slimjobs missing`: the work that was not done."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Unpack

import click

from slimjobs.client import Client
from slimjobs.client.transport import with_query
from slimjobs.deploy.cli.arguments.filters import (
    PATTERNS,
    TIMES,
    RunOptions,
    period_options,
    run_filter,
    run_options,
    with_patterns,
)
from slimjobs.deploy.cli.arguments.options import client_options
from slimjobs.deploy.cli.client import Row, connect, print_warning, warn_if_restricted
from slimjobs.deploy.cli.printing.tables import local_time, print_table, truncate
from slimjobs.deploy.exits import CommandError, ExitCode
lazy from slimjobs.deploy.cli.arguments.confirmation import counted
lazy from slimjobs.deploy.cli.printing.json_stream import print_array
lazy from slimjobs.deploy.cli.printing.run_text import input_text


@click.command(epilog=f"{PATTERNS} {TIMES}")
@click.argument("job", required=False, metavar="[NAME|PATTERN]")
@run_options
@period_options
@client_options
def missing(*, url: str, as_json: bool, **options: Unpack[RunOptions]) -> None:
    """List the missing work of the job NAME, of the jobs that match PATTERN, or of all jobs.

    An item is a run that has failed for good, a dropped follow-up, or a scheduled time without a success. It stays
    until its work succeeds or you dismiss it. `slimjobs retry --missing NAME` runs the items again.

    --day, --schedule, --param, --since and --until apply to all items. The other filters select only items that have
    a matching failed run, or whose input is gone.

    Exits with 1 if the list is incomplete: the service only counts some items, or a job waits for the missing work
    of a job before it that you cannot see.
    """
    where = with_patterns(run_filter({**options, "failed": False}))
    client = connect(url)
    query = {**where.parameters(), "limit": 1000}
    first = client.request("GET", with_query("/missing", query)).body
    items = _items(client, query, first)
    held_up = first.get("HeldUp") or ()  # an older node does not tell
    if as_json:
        has_items = print_array(items)
    else:
        empty = "no listed item matches" if first["Total"] or first["Paused"] else "no work is missing"
        if held_up:
            empty = "no item is listed"
        has_items = print_table(("JOB", "ID", "DAY", "FOR", "STATE", "CAUSE"), map(_cells, items), empty)
    if not has_items and where.job is None:
        warn_if_restricted(client)
    for each in held_up:
        print_warning(_wait_text(each))
    if first["Counted"]:
        more = counted(first["Counted"], "more item")
        raise CommandError(ExitCode.FAILED, f"the service only counts {more}, and cannot list them")
    if any(each["HasHiddenCause"] for each in held_up):
        raise CommandError(ExitCode.FAILED)


def _wait_text(wait: Row) -> str:
    causes = [*wait["WaitsFor"], *(["a job before it"] if wait["HasHiddenCause"] else [])]
    since = local_time(wait["SinceTimestamp"], dated=True)
    return f"{wait['Job']} is held up: since {since}, it waits for the missing work of {' and '.join(causes)}"


def _items(client: Client, query: Row, page: Row) -> Iterator[Row]:
    yield from page["Items"]
    while page["Next"] is not None:
        page = client.request("GET", with_query("/missing", {**query, "after": page["Next"]})).body
        yield from page["Items"]


def _cells(item: Row) -> tuple[str, ...]:
    day = item["ScheduledDate"] or local_time(item["SinceTimestamp"], dated=True).partition(" ")[0]
    customer = item["Alias"] or input_text({"Args": item["Args"] or (), "Parameters": item["Parameters"] or {}})
    progress = "under way" if item["NextRun"] else "waiting"
    state = progress if item["State"] == "UnderWay" else item["State"].lower()
    return item["Name"], item["Id"], day, truncate(customer, 80), state, item["Detail"]
