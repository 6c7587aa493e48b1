"""Every part of a request that a client can fill in, with values that nobody should send: refused or harmless."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Sequence

import pytest
import structlog.testing
import trio.testing

from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.http.context import ApiSettings
from slimjobs.http.server.request_head import HEAD_BYTES, HEAD_LINES
from tests.http.hostile.support.raw import request, send_raw, statuses
from tests.http.support.client import LOOPBACK, Client, running
from tests.http.support.live_node import live_node

ID = b"aaaaaaaaaaaaaaaa"
BAD = {
    "NUL": b"%00",
    "no UTF-8": b"%ff%fe",
    "an unpaired surrogate": b"%ed%a0%80",
    "up": b"..",
    "up, encoded": b"%2e%2e%2f%2e%2e%2fetc%2fpasswd",
    "slash": b"a%2fb",
    "backslash": b"..%5c..%5c",
    "lines": b"a%0d%0aset-cookie:%20x",
    "half an escape": b"%2",
    "no escape": b"%zz",
    "long": b"x" * 5000,
    "digits of others": b"%D9%A1",
    "number of others": b"1e999",
}
GETS = (
    b"/job/%s",
    b"/job/fibonacci/%s",
    b"/job/%s/" + ID,
    b"/job/%s/" + ID + b"/logs",
    b"/job/fibonacci?status=%s",
    b"/job/fibonacci?limit=%s",
    b"/job/fibonacci?continue=%s",
    b"/job/fibonacci?%s",
    b"/job/fibonacci/" + ID + b"?wait=%s",
    b"/job/fibonacci/" + ID + b"/logs?tail=%s&attempt=%s",
    b"/job-schedules/%s",
    b"/job-schedules/fibonacci/%s",
    b"/job-schedules/fibonacci/" + ID + b"/fires?from=%s",
    b"/jobs/status?consistency=%s",
    b"/%s",
)
POSTS = (
    b"/job/%s",
    b"/job-schedules/%s",
    b"/job-schedules/fibonacci/%s/run",
    b"/cluster/transfer?to=%s",
)


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    """A client of a real node."""
    definition = Definition(image="fibonacci:1", visibility=Visibility.PUBLIC)
    async with (
        live_node([("default", Definition()), ("fibonacci", definition)]) as live,
        running(live.node, ApiSettings(trusted_networks=LOOPBACK)) as client,
    ):
        yield client


async def send_all_raw(client: Client, sent: Sequence[bytes]) -> list[int]:
    """The statuses of these requests on one connection. Fails if the server logs a warning or an error."""
    with structlog.testing.capture_logs() as logged:
        received = statuses(await send_raw(client, b"".join(sent)))
        await trio.testing.wait_all_tasks_blocked()
    assert [line for line in logged if line["log_level"] in ("warning", "error")] == []
    return received


@pytest.mark.slow_after(3)
@pytest.mark.parametrize("bad", BAD.values(), ids=BAD.keys())
async def test_fuzzed_path_and_query_change_nothing(client: Client, bad: bytes) -> None:
    gets = [request(b"GET %s HTTP/1.1" % target.replace(b"%s", bad)) for target in GETS]
    posts = [request(b"POST %s HTTP/1.1" % target.replace(b"%s", bad), b"content-length: 0") for target in POSTS]
    received = await send_all_raw(client, gets + posts)
    assert len(received) == len(gets) + len(posts)
    assert set(received) <= {200, 400, 404, 405}
    assert set(received[len(gets) :]) <= {400, 404, 405}
    assert (await client.get("/job/fibonacci")).json == []


@pytest.mark.parametrize("body", [b"\0", b'{"Args":["\0"]}', b'{"Args":["\xff"]}', b'{"Args":["\\ud800"]}'])
async def test_body_must_be_text_without_nul(client: Client, body: bytes) -> None:
    length = b"content-length: %d" % len(body)
    targets = (b"/job/fibonacci", b"/jobs", b"/job-schedules/fibonacci", b"/cluster/transfer", b"/cluster/restore")
    assert await send_all_raw(client, [request(b"POST %s HTTP/1.1" % each, length, body=body) for each in targets]) == [
        400 for _ in targets
    ]


async def test_unused_headers_may_be_non_ascii(client: Client) -> None:
    odd = (b"x: \xff\xfe", b"accept: \xff", b"x-request-id: \xff", b"traceparent: \xff", b"x-forwarded-for: \xff")
    assert await send_all_raw(client, [request(b"GET /health HTTP/1.1", *odd)]) == [200]
    assert await send_all_raw(client, [request(b"POST /job/fibonacci HTTP/1.1", b"idempotency-key: \xff")]) == [400]


OVERSIZE = {
    "line": request(b"GET /" + b"x" * HEAD_BYTES + b" HTTP/1.1"),
    "query": request(b"GET /job/fibonacci?" + b"a=b&" * (HEAD_BYTES // 4) + b" HTTP/1.1"),
    "field": request(b"GET /health HTTP/1.1", b"x: " + b"y" * HEAD_BYTES),
    "fields": request(b"GET /health HTTP/1.1", *[b"x: y"] * HEAD_LINES),
    "name": request(b"GET /health HTTP/1.1", b"x" * HEAD_BYTES + b": y"),
    "without an end": b"GET /" + b"x" * 1_000_000,
}


@pytest.mark.parametrize("sent", OVERSIZE.values(), ids=OVERSIZE.keys())
async def test_oversized_head_is_431(client: Client, sent: bytes) -> None:
    assert statuses(await send_raw(client, sent)) == [431]


@pytest.mark.parametrize(("target", "limit"), [(b"/job/fibonacci", 256), (b"/jobs", 1024), (b"/job/x/y", 256)])
async def test_oversized_body_is_413(client: Client, target: bytes, limit: int) -> None:
    body = b" " * (limit * 1024 + 1)
    for framing, sent in (
        (b"content-length: %d" % len(body), body),
        (b"content-length: " + b"9" * 20, b""),
        (b"transfer-encoding: chunked", b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)),
    ):
        assert statuses(await send_raw(client, request(b"POST %s HTTP/1.1" % target, framing, body=sent))) == [413]


SEEDS = 300
PARTS = (
    *(b"GET ", b"POST ", b"DELETE ", b"OPTIONS ", b"/job/fibonacci", b"/jobs", b"/health", b" HTTP/1.1", b" HTTP/1.0"),
    *(b"\r\n", b"\r\n\r\n", b"\n", b"\r", b"host: x\r\n", b"content-length: 2\r\n", b"transfer-encoding: chunked\r\n"),
    *(b"connection: upgrade\r\nupgrade: h2c\r\n", b"connection: close\r\n", b"expect: 100-continue\r\n", b"0\r\n\r\n"),
    *(
        b"{}",
        b"2\r\n{}\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"\0",
        b"\xff",
        b":",
        b" ",
        b"?",
        b"%",
        b"\x16\x03\x01",
    ),
)


@pytest.mark.slow
async def test_random_bytes_close_only_their_connection(client: Client) -> None:
    with structlog.testing.capture_logs() as logged:
        for seed in range(SEEDS):
            drawn = random.Random(seed)
            sent = b"".join(drawn.choice(PARTS) for _ in range(drawn.randrange(40)))
            if seed % 3 == 0:
                sent = drawn.randbytes(drawn.randrange(2000))
            assert all(status < 500 or status in (501, 505) for status in statuses(await send_raw(client, sent))), seed
        await trio.testing.wait_all_tasks_blocked()
    assert [line for line in logged if line["log_level"] in ("warning", "error")] == []
    assert (await client.get("/health")).status == 200
