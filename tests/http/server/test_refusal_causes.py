"""A request that cannot be read is refused with its cause, and never counts as an error of the server."""

import json

import pytest
import structlog.testing

from tests.http.hostile.support.raw import request, send_raw, statuses

GET = b"GET /health HTTP/1.1"
POST = b"POST /job/fibonacci HTTP/1.1"
CHUNKED = b"transfer-encoding: chunked"
LONG = b"secret" * 2200

CAUSES = {
    "large cookies": (request(GET, b"cookie: " + LONG), 431, "headers, including cookies, exceed 12 KiB"),
    "long URL": (request(b"GET /%b HTTP/1.1" % LONG), 431, "The URL and"),
    "many headers": (request(GET, *[b"a: b"] * 126), 431, "more than 126 headers"),
    "umlaut in the URL": (request("GET /?secret=müller HTTP/1.1".encode()), 400, "percent-encoded"),
    "space in the URL": (request(b"GET /?secret=a b HTTP/1.1"), 400, "percent-encoded"),
    "relative URL": (request(b"GET secret HTTP/1.1"), 400, "begin with '/'"),
    "no version": (request(b"GET /secret"), 400, "METHOD /path HTTP/1.1"),
    "space before the method": (request(b" " + GET), 400, "METHOD /path HTTP/1.1"),
    "TLS": (b"\x16\x03\x01\x02\x00\x01", 400, "http://"),
    "HTTP/2": (b"PRI * HTTP/2.0\r\n\r\n", 505, "HTTP/2 needs HTTPS"),
    "line without CR": (GET + b"\nhost: x\n\n", 400, "CRLF"),
    "folded header": (request(GET, b"a: b", b" secret"), 400, "folded"),
    "no host": (GET + b"\r\n\r\n", 400, "one Host header"),
    "two hosts": (request(GET, b"host: y"), 400, "one Host header"),
    "no colon": (request(GET, b"secret"), 400, "Name: value"),
    "space before the colon": (request(GET, b"a : secret"), 400, "Name: value"),
    "control character": (request(GET, b"a: secret\x01"), 400, "control character"),
    "negative length": (request(POST, b"content-length: -1"), 400, "number of bytes"),
    "two lengths": (request(POST, b"content-length: 1, 2"), 400, "different values"),
    "length and chunks": (request(POST, CHUNKED, b"content-length: 1"), 400, "both Content-Length and"),
    "chunks in HTTP/1.0": (request(b"POST / HTTP/1.0", CHUNKED), 400, "HTTP/1.0"),
    "gzip": (request(POST, b"transfer-encoding: gzip"), 501, "'chunked'"),
    "short body": (request(POST, b"content-length: 9", body=b"{}"), 400, "before the end of the body"),
    "no chunk size": (request(POST, CHUNKED, body=b"secret\r\n"), 400, "hexadecimal"),
    "long chunk": (request(POST, CHUNKED, body=b"1\r\nsecret\r\n"), 400, "longer than its size"),
    "folded trailer": (request(POST, CHUNKED, body=b"0\r\na: b\r\n secret\r\n\r\n"), 400, "folded"),
    "long trailer": (request(POST, CHUNKED, body=b"0\r\na: " + LONG), 431, "trailers exceed 12 KiB"),
}

INVALID_HOSTS = [b"a..b", b".a", b".", b"a..b:8080", b"a" * 64, b"a" * 64 + b".test"]


def detail_of(received):
    return json.loads(received.partition(b"\r\n\r\n")[2])["detail"]


def with_host(line, host):
    return b"%b\r\nhost: %b\r\n\r\n" % (line, host)


@pytest.mark.slow_after(4)
@pytest.mark.parametrize(("sent", "status", "cause"), CAUSES.values(), ids=CAUSES.keys())
async def test_response_and_log_name_the_cause_without_quoting_the_request(internal_client, sent, status, cause):
    with structlog.testing.capture_logs() as logged:
        received = await send_raw(internal_client, sent)
    assert statuses(received) == [status]
    assert cause in detail_of(received)
    assert b"secret" not in received
    [message] = (each for each in logged if each["event"] == "received an invalid request")
    assert message["reason"] == detail_of(received)


async def test_as_many_headers_as_the_refusal_names_are_accepted(internal_client):
    received = await send_raw(internal_client, request(GET, *[b"a: b"] * 125))
    assert statuses(received) == [200]


@pytest.mark.parametrize("line", [b"GET / HTTP/1.1", b"OPTIONS /health HTTP/1.1", b"DELETE /unknown HTTP/1.0"])
async def test_invalid_host_is_the_fault_of_the_client(internal_client, line):
    for host in INVALID_HOSTS:
        received = await send_raw(internal_client, with_host(line, host))
        assert statuses(received) == [400]
        assert "Host header" in detail_of(received)


@pytest.mark.parametrize(("line", "status"), [(GET, 200), (POST, 202)])
async def test_probes_and_triggers_still_work_with_an_invalid_host(internal_client, line, status):
    for host in INVALID_HOSTS:
        received = await send_raw(internal_client, with_host(line, host))
        assert statuses(received) == [status]


async def test_unusual_hosts_are_served(internal_client):
    for host in (b"", b"a.", b"my_service", b"[::1]:80", b"a" * 63 + b":8080", "müller".encode()):
        received = await send_raw(internal_client, with_host(b"HEAD /health HTTP/1.1", host))
        assert statuses(received) == [200]
