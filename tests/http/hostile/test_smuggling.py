"""No request is accepted behind another whose end two readers could see at different places.

Some proxies have read each message here differently from some servers. Behind each stands a trigger that such a proxy
never saw, and that must never be carried out.
"""

from __future__ import annotations

import pytest

from slimjobs.core.decide.commands import Trigger
from tests.http.hostile.support.raw import request, send_raw, statuses
from tests.http.support.client import Client
from tests.http.support.memory_service import MemoryService

SMUGGLED = request(b"POST /job/smuggled HTTP/1.1", b"content-length: 0")
LINE = b"POST /job/fibonacci HTTP/1.1"
CHUNKED = b"transfer-encoding: chunked"
EMPTY = b"0\r\n\r\n"

REFUSED = {
    "both lengths": request(LINE, b"content-length: 5", CHUNKED, body=EMPTY),
    "both lengths, chunks first": request(LINE, CHUNKED, b"content-length: 5", body=EMPTY),
    "chunks before HTTP/1.1": request(b"POST /job/fibonacci HTTP/1.0", CHUNKED, body=EMPTY),
    "two codings": request(LINE, CHUNKED, b"transfer-encoding: identity", body=EMPTY),
    "unknown coding": request(LINE, b"transfer-encoding: xchunked", b"content-length: 5", body=EMPTY),
    "chunks not last": request(LINE, b"transfer-encoding: chunked, identity", body=EMPTY),
    "coding behind a tab": request(LINE, b"transfer-encoding:\x0bchunked", body=EMPTY),
    "space before the colon": request(LINE, b"transfer-encoding : chunked", body=EMPTY),
    "space before the name": request(LINE, b" transfer-encoding: chunked", body=EMPTY),
    "folded": request(LINE, b"x: y\r\n transfer-encoding: chunked", body=EMPTY),
    "folded with a tab": request(LINE, b"transfer-encoding:\r\n\tchunked", body=EMPTY),
    "line without CR": request(LINE, b"x: y\ncontent-length: 5", body=EMPTY),
    "line without LF": request(LINE, b"x: y\rcontent-length: 5", body=EMPTY),
    "head that ends without CR": LINE + b"\r\nhost: x\n\n",
    "NUL in a field": request(LINE, b"x: \0", b"content-length: 0"),
    "lengths that differ": request(LINE, b"content-length: 5", b"content-length: 0", body=EMPTY),
    "list of lengths that differ": request(LINE, b"content-length: 5, 0", body=EMPTY),
    "positive length": request(LINE, b"content-length: +5", body=EMPTY),
    "negative length": request(LINE, b"content-length: -5", body=EMPTY),
    "length in hex": request(LINE, b"content-length: 0x5", body=EMPTY),
    "length in other digits": request(LINE, "content-length: \N{SUPERSCRIPT TWO}".encode("latin-1")),
    "empty length": request(LINE, b"content-length:"),
    "endless length": request(LINE, b"content-length: " + b"9" * 5000),
    "signed chunk": request(LINE, CHUNKED, body=b"+0\r\n\r\n"),
    "chunk in Python's hex": request(LINE, CHUNKED, body=b"0x0\r\n\r\n"),
    "chunk longer than it says": request(LINE, CHUNKED, body=b"1\r\n{}\r\n0\r\n\r\n"),
    "chunk line without CR": request(LINE, CHUNKED, body=b"0\n\r\n"),
    "chunk extension without CR": request(LINE, CHUNKED, body=b"0;x\n\r\n"),
    "chunk longer than any": request(LINE, CHUNKED, body=b"f" * 21 + b"\r\n"),
    "endless chunk extension": request(LINE, CHUNKED, body=b"0;" + b"x" * 100_000),
}

# HTTP allows these, but what follows them has been read in more than one way.
ALONE = {
    "chunk extension": request(LINE, CHUNKED, body=b'0;a="\r\n\r\n'),
    "last line without CR": request(LINE, CHUNKED, body=b"0\r\n\n"),
    "trailer": request(LINE, CHUNKED, body=b"0\r\ncontent-length: 5\r\n\r\n"),
    "plain chunks": request(LINE, CHUNKED, body=b"2\r\n{}\r\n" + EMPTY),
    "upgrade to HTTP/2 with chunks": request(
        LINE, b"connection: upgrade", b"upgrade: h2c", CHUNKED, body=b"2\r\n{}\r\n" + EMPTY
    ),
}


@pytest.mark.parametrize("message", REFUSED.values(), ids=REFUSED.keys())
async def test_ambiguous_request_is_rejected_and_closes(
    internal_client: Client, service: MemoryService, message: bytes
) -> None:
    received = await send_raw(internal_client, message + SMUGGLED)
    assert len(statuses(received)) == 1
    assert statuses(received)[0] in (400, 431, 501)
    assert service.commands == []


@pytest.mark.parametrize("message", ALONE.values(), ids=ALONE.keys())
async def test_no_request_follows_a_chunked_body(
    internal_client: Client, service: MemoryService, message: bytes
) -> None:
    received = await send_raw(internal_client, message + SMUGGLED)
    assert statuses(received) == [202]
    assert b"connection: close" in received.lower()
    assert triggered(service) == ["fibonacci"]


@pytest.mark.parametrize("length", [b"content-length: %d", b"content-length: %d\r\nContent-Length: %d"])
async def test_request_inside_a_body_is_not_executed(
    internal_client: Client, service: MemoryService, length: bytes
) -> None:
    size = (len(SMUGGLED),) * length.count(b"%d")
    received = await send_raw(internal_client, request(b"GET /health HTTP/1.1", length % size, body=SMUGGLED))
    assert statuses(received) == [200]
    assert service.commands == []


async def test_truncated_request_is_not_executed(internal_client: Client, service: MemoryService) -> None:
    for half in (request(LINE, b"content-length: 3", body=b"{}"), request(LINE, CHUNKED, body=b"2\r\n{}\r\n")):
        assert statuses(await send_raw(internal_client, half)) == [400]
    assert service.commands == []


async def test_pipelined_requests_run_once_in_order(internal_client: Client, service: MemoryService) -> None:
    names = [f"job-{number}" for number in range(100)]
    sent = [request(b"POST /job/%s HTTP/1.1" % name.encode(), b"content-length: 2", body=b"{}") for name in names]
    assert statuses(await send_raw(internal_client, b"".join(sent))) == [202] * len(names)
    assert triggered(service) == names


def triggered(service: MemoryService) -> list[str]:
    return [run.job for command in service.commands if isinstance(command, Trigger) for run in command.runs]
