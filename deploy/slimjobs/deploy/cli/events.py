"""`slimjobs events`: prints the events of a running service. With `--follow`, new ones as they happen."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator
from contextlib import closing
from http.client import HTTPMessage
from typing import Any, Final
from urllib.parse import urlencode

import click

from slimjobs.core.event_feed.cursor import COMPLETE_FROM
from slimjobs.core.event_feed.rendering import format_event
from slimjobs.deploy.cli.client import (
    RETRY_SECONDS,
    Client,
    RequestRefused,
    ResponseLost,
    ServiceUnreachable,
    wait_for_service,
)
from slimjobs.deploy.cli.options import TimeParameter, client_options
from slimjobs.deploy.cli.tables import print_line
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import print_stderr

IDLE_TIMEOUT_SECONDS: Final = 40.0
"""Reconnect if a stream is idle for this long. The service sends a heartbeat every 15 s."""


@click.command("events")
@click.option("--follow", "-f", is_flag=True, help="Follow new events until interrupted.")
@click.option("--job", help="Only events of this job.")
@click.option("--type", "types", multiple=True, help="Only events of this type, such as RunFailed. May be repeated.")
@click.option("--run", metavar="ID", help="Only events of this run, given as ID or JOB/ID.")
@click.option("--since", type=TimeParameter(), help="Only events from this time on.")
@click.option("--until", type=TimeParameter(), help="Only events before this time.")
@click.option(
    "--from", "first", metavar="INDEX", help="First event to show [the oldest kept; with --follow the next new one]."
)
@client_options
def print_events(
    url: str,
    *,
    first: str | None,
    job: str | None,
    types: tuple[str, ...],
    run: str | None,
    since: int | None,
    until: int | None,
    follow: bool,
    as_json: bool,
) -> None:
    """Print the events of the service, one per line.

    `slimjobs log cat` does the same for a data directory.
    """
    if follow and until is not None:
        raise click.UsageError("--until cannot be used with --follow")
    filters = {
        "from": first,
        "job": job,
        "type": ",".join(types) if types else None,
        "run": run and run.rpartition("/")[2],
        "since": since,
        "until": until,
    }
    parameters = {name: value for name, value in filters.items() if value is not None}
    path = f"/events?{urlencode(parameters)}"
    client = Client(url)
    has_gap, is_empty = False, True

    def on_headers(headers: HTTPMessage) -> None:
        nonlocal has_gap
        has_gap = COMPLETE_FROM in headers
        _warn_of_gap(headers)

    events = _follow(client, path) if follow else map(json.loads, _lines(client.stream(path, on_headers=on_headers)))
    for event in events:
        if "Index" not in event:  # the log no longer has the next events, and this is the problem document
            raise RequestRefused(event["status"], event)
        print_line(format_event(event, as_json=as_json))
        is_empty = False
    if has_gap and (since is not None or (until is not None and is_empty)):
        raise CommandError(ExitCode.FAILED, "the events of this node do not cover the requested period")


def _warn_of_gap(headers: HTTPMessage) -> None:
    if (index := headers.get(COMPLETE_FROM)) is not None:
        print_stderr(
            f"slimjobs: incomplete: events before index {index} are missing; 'slimjobs log cat' may have older ones"
        )


def _follow(client: Client, path: str) -> Iterator[Any]:
    """Every event once and in order, resuming with Last-Event-ID after a disconnect."""
    headers = {"Accept": "text/event-stream"}
    while True:
        try:
            with closing(client.stream(path, headers, IDLE_TIMEOUT_SECONDS, _warn_of_gap)) as blocks:
                for name, value in _sse_fields(blocks):
                    if name == "data":
                        yield json.loads(value)
                    elif name == "id":
                        headers["Last-Event-ID"] = value
        except (ResponseLost, ServiceUnreachable, RequestRefused) as error:
            if "Last-Event-ID" not in headers:
                raise
            wait_for_service(error)
        else:
            time.sleep(RETRY_SECONDS)


def _sse_fields(blocks: Iterable[bytes]) -> Iterator[tuple[str, str]]:
    """The fields of server-sent events. This service writes an event's id before its data."""
    for line in _lines(blocks):
        name, _, value = line.partition(": ")
        yield name, value


def _lines(blocks: Iterable[bytes]) -> Iterator[str]:
    rest = b""
    for block in blocks:
        *lines, rest = (rest + block).split(b"\n")
        yield from (line.decode() for line in lines if line)
