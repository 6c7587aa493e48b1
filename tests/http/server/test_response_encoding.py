"""The bytes of an HTTP/1 response are those that h11 would write, and an application cannot break their framing."""

import re
from email.utils import parsedate_to_datetime

import h11
import pytest
import structlog.testing

from slimjobs.http.server import response_encoder
from tests.http.hostile.support.raw import request, send_raw, statuses
from tests.http.support.applications import hello, serving

GET = request(b"GET / HTTP/1.1")
DATE = b"Sun, 09 Sep 2001 01:46:40 GMT"


@pytest.fixture(autouse=True)
def fixed_date(monkeypatch):
    monkeypatch.setattr(response_encoder, "time", lambda: 1e9)


def responding(status, headers, parts):
    async def application(scope, receive, send):
        await send({"type": "http.response.start", "status": status, "headers": headers})
        for part in parts:
            await send({"type": "http.response.body", "body": part, "more_body": True})
        await send({"type": "http.response.body", "body": b"", "more_body": False})

    return application


def written_by_h11(sent, status, headers, parts):
    connection = h11.Connection(h11.SERVER)
    connection.receive_data(sent)
    has_body = connection.next_event().method != b"HEAD" and status not in (204, 304)
    events = [h11.Response(status_code=status, headers=[*headers, (b"date", DATE)])]
    events += [h11.Data(data=part) for part in parts if has_body]
    return b"".join(map(connection.send, [*events, h11.EndOfMessage()]))


def without_close(response):
    return re.sub(rb"(?i)connection: close\r\n", b"", response)


@pytest.mark.parametrize("line", [b"GET / HTTP/1.1", b"HEAD / HTTP/1.1", b"GET / HTTP/1.0", b"HEAD / HTTP/1.0"])
@pytest.mark.parametrize("status", [200, 204, 304])
@pytest.mark.parametrize("length", [[], [(b"Content-Length", b"31")]], ids=["stream", "sized"])
async def test_response_has_the_bytes_that_h11_writes(line, status, length):
    headers = [(b"x-text", b"a \xc3\xa9"), (b"x-empty", b""), *length]
    parts = [b"hello", b"", b"x" * 26]
    async with serving(responding(status, headers, parts)) as client:
        received = await send_raw(client, request(line))
    assert without_close(received) == without_close(written_by_h11(request(line), status, headers, parts))


@pytest.mark.parametrize(
    ("sent", "closes"),
    [
        (GET, False),
        (request(b"GET / HTTP/1.1", b"connection: TE, Close"), True),
        (request(b"GET / HTTP/1.0", b"connection: keep-alive"), True),
    ],
)
async def test_last_response_of_a_connection_says_so(sent, closes):
    async with serving(hello) as client:
        received = await send_raw(client, sent + GET)
    assert (b"connection: close\r\n" in received) is closes
    assert statuses(received) == ([200] if closes else [200, 200])


async def test_date_follows_the_clock(monkeypatch):
    async with serving(hello) as client:
        for now in (1e9, 1e9 + 1):
            monkeypatch.setattr(response_encoder, "time", lambda now=now: now)
            date = re.search(rb"date: (.*)\r\n", await send_raw(client, GET))[1]
            assert parsedate_to_datetime(date.decode()).timestamp() == now


@pytest.mark.parametrize(
    "header",
    [
        (b"location", b"/\r\ninjected: yes"),
        (b"location", b"/\ninjected: yes"),
        (b"location", b"/\rinjected: yes"),
        (b"location", b"/\0injected"),
        (b"a: b\r\ninjected", b"yes"),
        (b"injected: a", b"b"),
        (b"content-length", b"-1"),
        (b"content-length", b"1"),
        (b"transfer-encoding", b"chunked"),
    ],
)
async def test_invalid_header_becomes_a_500(header):
    with structlog.testing.capture_logs() as logged:
        async with serving(responding(200, [(b"content-length", b"0"), header], [])) as client:
            received = await send_raw(client, GET + GET)
    assert statuses(received) == [500]
    assert b"injected" not in received
    assert [line["event"] for line in logged] == ["a request failed"]


@pytest.mark.parametrize("parts", [[b"ab"], [b"ab", b"cdef"]], ids=["shorter", "longer"])
async def test_body_that_differs_from_its_length_ends_the_connection_incomplete(parts):
    with structlog.testing.capture_logs() as logged:
        async with serving(responding(200, [(b"content-length", b"5")], parts)) as client:
            received = await send_raw(client, GET + GET)
    assert statuses(received) == [200]
    assert received.endswith(b"\r\n\r\nab")
    assert [line["event"] for line in logged] == ["a request failed"]
