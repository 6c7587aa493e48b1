"""Gives the same input to the server and to the parser of release 0.8.0, and compares the requests that they see.

To compare fresh cases for ten minutes:

    .venv/bin/python -m tests.http.server.support.parser_comparison --minutes 10
"""

from __future__ import annotations

import re
import time
from collections import Counter, deque
from random import Random
from types import SimpleNamespace
from typing import NamedTuple

import click
import h11
import structlog.testing
import trio

from slimjobs.http.server.adapter import ServerContext, serve_http1
from slimjobs.http.server.budgets import RESPONSE_BUDGET_BYTES, ResponseBudget
from slimjobs.http.server.client_stream import READ_BYTES, ClientStream
from tests.http.hostile.support.raw import statuses
from tests.http.server.support import strict_h11
from tests.http.server.support.generated_requests import generate

SERVED = 404  # the response to every whole request; after a 200 to CONNECT, h11 would switch protocols
EMPTY = [(b"content-length", b"0")]
CHUNKED_BYTES = 1024  # how much of a chunked body the release parsed at a time

_CONTROL_CHARACTER = re.compile(rb"\n[^\n:]+:[^\n]*[\x01-\x08\x0e-\x1f\x7f]")
_FOLDED_TRAILER = re.compile(rb"\n0[^\n]*\n(?:[^\n]+\n)+[ \t]")


class Seen(NamedTuple):
    """A request that was accepted whole."""

    method: str
    path: bytes
    query: bytes
    version: str
    headers: list[tuple[bytes, bytes]]  # sorted by name: only the order of equal names has a meaning
    body: bytes
    end: int  # how many bytes of the connection had been parsed; after a chunked body, to the end of their portion


class ScriptedClient(ClientStream):
    """A connection without a socket, on which these portions arrive before the client closes it."""

    def __init__(self, portions):
        socket = SimpleNamespace(getpeername=lambda: ("127.0.0.1", 1), getsockname=lambda: ("127.0.0.1", 2))
        super().__init__(SimpleNamespace(socket=socket), keep_alive_seconds=75)
        self.seen = []
        self.statuses = []
        self._portions = deque(portions)
        self._received = 0

    async def fill(self):
        if not self._portions:
            return False
        portion = self._portions.popleft()
        room = READ_BYTES - len(self.buffer)
        if len(portion) > room:
            self._portions.appendleft(portion[room:])
        self.buffer += portion[:room]
        self._received += len(portion[:room])
        return True

    async def write(self, data):
        self.statuses += statuses(data)[:1]

    def reset_on_close(self, enabled):
        """There is no socket to reset."""

    def note(self, method, path, query, version, headers, body):
        by_name = sorted(headers, key=lambda header: header[0])
        self.seen.append(Seen(method, path, query, version, by_name, body, self._received - len(self.buffer)))


async def served_today(portions):
    """The connection, after the server has served it."""
    client = ScriptedClient(portions)

    async def application(scope, receive, send):
        body = b""
        while (event := await receive())["type"] == "http.request":
            body += event["body"]
            if not event["more_body"]:
                parts = ("method", "raw_path", "query_string", "http_version", "headers")
                client.note(*(scope[part] for part in parts), body)
                await send({"type": "http.response.start", "status": SERVED, "headers": EMPTY})
                await send({"type": "http.response.body", "body": b"", "more_body": False})
                return

    async def never_refuse(client):
        return False

    responses = ResponseBudget(RESPONSE_BUDGET_BYTES, lambda limit: None)
    await serve_http1(ServerContext(application, responses, trio.Semaphore(0), never_refuse, None), client)
    return client


async def served_by_release(portions):
    """The connection, after the rules of release 0.8.0 have served it."""
    client = ScriptedClient(portions)
    try:
        while await _serve_with_h11(client):
            pass
    except h11.RemoteProtocolError as error:
        client.statuses.append(error.error_status_hint)
    return client


async def _serve_with_h11(client):
    """Serve one request. Returns whether another may follow."""
    while not (length := strict_h11.head_length(client.buffer)):
        if not await client.fill():
            return False
    parser = strict_h11.StrictParser()
    parser.receive_data(client.take(length))
    request = parser.next_event()
    if parser.they_are_waiting_for_100_continue:
        client.statuses.append(100)
    body = b""
    while type(event := parser.next_event()) is not h11.EndOfMessage:
        if event is h11.NEED_DATA:
            if not client.buffer:
                await client.fill()
            is_chunked = parser.body_length is None
            parser.receive_data(client.take(CHUNKED_BYTES if is_chunked else parser.body_length - len(body)))
        else:
            body += event.data
    path, _, query = request.target.partition(b"?")
    client.note(request.method.decode().upper(), path, query, request.http_version.decode(), request.headers, body)
    client.statuses.append(SERVED)
    parser.send(h11.Response(status_code=SERVED, headers=EMPTY))
    parser.send(h11.EndOfMessage())
    return parser.body_length is not None and parser.our_state is parser.their_state is h11.DONE


async def compare(portions):
    """Assert that the server treats this input as the release did, or is stricter on purpose. Returns the outcome."""
    today = await served_today(portions)
    release = await served_by_release(portions)
    count = len(today.seen)
    assert today.seen == release.seen[:count], portions
    if today.statuses == release.statuses:
        return str(today.statuses[-1]) if today.statuses else "no response"
    *earlier, refusal = today.statuses
    assert refusal in (400, 431), portions
    assert earlier == release.statuses[: len(earlier)], portions
    start = today.seen[-1].end if count else 0
    end = release.seen[count].end if count < len(release.seen) else None
    reason = _reason_to_differ(b"".join(portions)[start:end], {refusal, release.statuses[-1]})
    assert reason, portions
    return reason


def _reason_to_differ(request, last_statuses):
    """Why the server may refuse this request, although the release accepted it or refused it with another status."""
    if 431 in last_statuses and len(request) > strict_h11.HEAD_BYTES:
        return "at the limit"  # h11 applied its limit only between two portions
    if _CONTROL_CHARACTER.search(request):
        return "control character"
    if _FOLDED_TRAILER.search(request):
        return "folded trailer"
    return ""


async def compare_seeds(seeds):
    """Compare one generated connection for each seed. Returns how often each outcome occurred."""
    outcomes = Counter()
    with structlog.testing.capture_logs() as logged:
        for seed in seeds:
            try:
                outcomes[await compare(generate(Random(seed)))] += 1
                assert {line["event"] for line in logged} <= {"received an invalid request"}
            except Exception as error:
                error.add_note(f"seed {seed}")
                raise
            logged.clear()
    return outcomes


@click.command()
@click.option("--minutes", type=float, default=1.0, show_default=True)
@click.option("--first", type=int, default=time.time_ns, help="The first seed. By default it is a fresh one.")
def main(minutes, first):
    """Compare the server's parser with that of release 0.8.0."""
    outcomes = Counter()
    deadline = time.monotonic() + minutes * 60
    while time.monotonic() < deadline:
        start = first + outcomes.total()
        outcomes += trio.run(compare_seeds, range(start, start + 500))
    click.echo(f"{outcomes.total():,} connections from seed {first}, without an unintended difference")
    for outcome, count in outcomes.most_common():
        click.echo(f"{count:>12,}  {outcome}")


if __name__ == "__main__":
    main()
