"""The server sees the same HTTP/1 requests as release 0.8.0 did with h11, however their bytes arrive."""

import pytest

from slimjobs.http.server.request_head import HEAD_BYTES
from tests.http.hostile.support.raw import request
from tests.http.server.support.parser_comparison import SERVED, compare, compare_seeds, served_today

POST = b"POST / HTTP/1.1"
CHUNKED = b"transfer-encoding: chunked"
LENGTH = b"content-length: 5"
CHUNKS = b"5\r\nhello\r\n0\r\n\r\n"

ACCEPTED = {
    "repeated length": request(POST, LENGTH, b"Content-Length: 5", body=b"hello"),
    "list of equal lengths": request(POST, b"content-length: 5, 5", body=b"hello"),
    "chunk extensions": request(POST, CHUNKED, body=b'2;a=b\r\nhe\r\n3; c = "d"\r\nllo\r\n0;e\r\n\r\n'),
    "space after a chunk's size": request(POST, CHUNKED, body=b"5  \r\nhello\r\n0\r\n\r\n"),
    "trailer": request(POST, CHUNKED, body=b"5\r\nhello\r\n0\r\ndigest: x\r\n\r\n"),
    "expectation": request(POST, LENGTH, b"expect: 100-continue", body=b"hello"),
    "absolute URL": request(b"POST http://a.test HTTP/1.1", LENGTH, body=b"hello"),
    "HTTP/1.0 without a host": b"POST / HTTP/1.0\r\ncontent-length: 5\r\n\r\nhello",
    "later minor version": request(b"POST / HTTP/1.2", LENGTH, body=b"hello"),
    "upgrade": request(POST, b"connection: upgrade", b"upgrade: h2c", LENGTH, body=b"hello"),
    "upgrade with chunks": request(POST, b"connection: upgrade", b"upgrade: h2c", CHUNKED, body=CHUNKS),
    "unknown method": request(b"BREW / HTTP/1.1", LENGTH, body=b"hello"),
    "method in lower case": request(b"post / HTTP/1.1", LENGTH, body=b"hello"),
    "value that is not ASCII": request(POST, b"x: \xc3\xa9\xff", LENGTH, body=b"hello"),
    "empty lines first": b"\r\n\r\n" + request(POST, LENGTH, body=b"hello"),
}

REFUSED = {
    "RTSP": (request(b"GET / RTSP/1.0"), 400),
    "ICE": (request(b"SOURCE / ICE/1.0"), 400),
    "no version": (request(b"GET /"), 400),
    "HTTP/2": (request(b"GET / HTTP/2.0"), 505),
    "target that is not ASCII": (request(b"GET /\xc3\xa9 HTTP/1.1"), 400),
    "lines without CR": (b"GET / HTTP/1.1\nhost: x\n\n", 400),
    "no host": (b"GET / HTTP/1.1\r\n\r\n", 400),
    "two hosts": (request(b"GET / HTTP/1.1", b"host: y"), 400),
    "gzip before chunked": (request(POST, b"transfer-encoding: gzip, chunked", body=CHUNKS), 501),
    "malformed trailer": (request(POST, CHUNKED, body=b"0\r\nno colon\r\n\r\n"), 400),
}

NEWLY_REFUSED = {
    "control character": request(POST, b"x: a\x01b"),
    "folded trailer": request(POST, CHUNKED, body=b"0\r\nx: a\r\n b\r\n\r\n"),
}


def splits(sent):
    """These bytes whole, split once at each position, and one by one."""
    yield [sent]
    yield from ([sent[:cut], sent[cut:]] for cut in range(1, len(sent)))
    yield [bytes([byte]) for byte in sent]


@pytest.mark.parametrize("sent", ACCEPTED.values(), ids=ACCEPTED.keys())
async def test_unusual_request_stays_accepted(sent):
    [seen] = (await served_today([sent])).seen
    assert seen.path == b"/"
    assert seen.body == b"hello"
    for portions in splits(sent):
        assert await compare(portions) == str(SERVED)


@pytest.mark.parametrize(("sent", "status"), REFUSED.values(), ids=REFUSED.keys())
async def test_invalid_request_keeps_its_status(sent, status):
    for portions in splits(sent):
        assert await compare(portions) == str(status)


@pytest.mark.parametrize("reason", NEWLY_REFUSED)
async def test_request_that_only_the_release_accepted(reason):
    assert await compare([NEWLY_REFUSED[reason]]) == reason


async def test_trailers_do_not_become_headers():
    sent = request(POST, CHUNKED, body=b"0\r\nauthorization: Bearer x\r\n\r\n")
    [seen] = (await served_today([sent])).seen
    assert [name for name, _ in seen.headers] == [b"host", b"transfer-encoding"]


@pytest.mark.parametrize(("excess", "status"), [(0, SERVED), (1, 431), (1024 * 1024, 431)])
async def test_line_before_a_chunk_has_the_limit_of_a_head(excess, status):
    line = b"1;".ljust(HEAD_BYTES + excess - 2, b"x") + b"\r\n"
    sent = request(POST, CHUNKED, body=(line + b"a\r\n") * 2 + b"0\r\n\r\n")
    assert (await served_today([sent])).statuses == [status]


@pytest.mark.parametrize(("excess", "status"), [(0, SERVED), (1, 431), (1024 * 1024, 431)])
async def test_trailers_together_have_the_limit_of_a_head(excess, status):
    trailers = (b"a: b\r\n" * 1000 + b"c: ").ljust(HEAD_BYTES + excess - 4, b"x") + b"\r\n\r\n"
    sent = request(POST, CHUNKED, body=b"0\r\n" + trailers)
    assert (await served_today([sent])).statuses == [status]


@pytest.mark.slow_after(4)
@pytest.mark.parametrize(
    "template",
    [
        request(POST, b"a: b%bc"),
        request(POST, b"a%bb: c"),
        request(POST, b"content-length: 1%b", body=b"a"),
        request(POST, b"transfer-encoding:%bchunked", body=CHUNKS),
        request(POST, b"%bcontent-length: 1", body=b"a"),
        request(POST, b"content-length%b: 1", body=b"a"),
        request(POST, b"connection: close%b") + request(POST),
        request(POST, b"a:%b", b"b: c"),
        request(POST, b"%b", b"b: c"),
        request(b"P%bT / HTTP/1.1"),
        request(b"GET /%b HTTP/1.1"),
        request(b"GET / HTTP/1.1%b"),
        request(POST, CHUNKED, body=b"1%b\r\na\r\n0\r\n\r\n"),
        request(POST, CHUNKED, body=b"0;%b\r\n\r\n"),
        request(POST, CHUNKED, body=b"0\r\na: b\r\n%bc: d\r\n\r\n"),
    ],
)
async def test_every_byte_is_treated_as_in_the_release(template):
    outcomes = {await compare([template % bytes([byte])]) for byte in range(256)}
    assert "400" in outcomes


@pytest.mark.slow
async def test_generated_and_damaged_requests_are_treated_as_in_the_release():
    outcomes = await compare_seeds(range(3000))
    assert outcomes[str(SERVED)] > 1000
    assert outcomes.keys() >= {"400", "431", "501", "505", "no response"}
