"""Reads `GET /events`, and resumes after the last delivered event when the connection is lost, on any node."""

from __future__ import annotations

import json
import math
import time
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import closing
from email.message import Message
from typing import Final

from .errors import ClientError, refusal
from .results import LogEvent
from .transport import Backoff, HttpTransport, JsonObject

COMPLETE_FROM: Final = "X-SlimFaas-Complete-From"

IDLE_TIMEOUT_SECONDS: Final = 40.0
"""Reconnect if a live stream is idle for this long. The service sends a heartbeat every 15 s."""

RECONNECT_SECONDS: Final = 1.0


def read_events(
    transport: HttpTransport, path: str, after: str | None, *, follow: bool, on_gap: Callable[[int], None]
) -> Generator[LogEvent, None, None]:
    """Every event once and in order. A live stream that has begun outlasts any outage."""

    def on_headers(headers: Message) -> None:
        if (index := headers.get(COMPLETE_FROM)) is not None:
            on_gap(int(index))

    timeout = IDLE_TIMEOUT_SECONDS if follow else None
    backoff: Backoff | None = None
    while True:
        headers = {"Accept": "text/event-stream"} if follow else {}
        if after is not None:
            headers["Last-Event-ID"] = after
        try:
            with closing(transport.stream(path, headers, timeout, on_headers, retry_seconds=0)) as body:
                for cursor, event in (_server_sent_events if follow else _json_lines)(_lines(body)):
                    if event is not None and "Index" not in event:  # a problem document ends the stream
                        raise refusal(event["status"], event)
                    after = cursor or after
                    backoff = Backoff(math.inf, transport.on_retry, RECONNECT_SECONDS) if follow else None
                    if event is not None:
                        yield LogEvent(event)
        except ClientError as error:
            backoff = backoff or Backoff(transport.retry_seconds, transport.on_retry)
            if not backoff.pause(error):
                raise
        else:
            if not follow:
                return
            time.sleep(RECONNECT_SECONDS)  # the node is stopping


def _json_lines(lines: Iterable[bytes]) -> Iterator[tuple[str | None, JsonObject | None]]:
    return ((event.get("Index"), event) for event in map(json.loads, filter(None, lines)))


# An id counts only at the blank line that ends its message. Otherwise an event whose data was cut off would be skipped.
def _server_sent_events(lines: Iterable[bytes]) -> Iterator[tuple[str | None, JsonObject | None]]:
    """The id and the data of each message. A heartbeat has only an id."""
    fields: dict[bytes, bytes] = {}
    for line in lines:
        if line:
            name, _, value = line.partition(b": ")
            fields[name] = value
        elif fields:
            yield fields.get(b"id", b"").decode(), json.loads(fields.get(b"data", b"null"))
            fields = {}


def _lines(blocks: Iterable[bytes]) -> Iterator[bytes]:
    rest = b""
    for block in blocks:
        *lines, rest = (rest + block).split(b"\n")
        yield from lines
