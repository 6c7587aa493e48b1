"""A Job with long arguments can take 1.5 MiB in the API server's JSON. No memory is reserved for reading it."""

import itertools
import json
import tracemalloc
from contextlib import aclosing, contextmanager

import msgspec
import pytest
import trio

from slimjobs.core.orchestrators.kubernetes.api_server import watch
from slimjobs.core.orchestrators.kubernetes.api_server.api import LONG_BYTES, MAX_CONCURRENT_CALLS, NoResponse
from slimjobs.core.orchestrators.kubernetes.api_server.html_escapes import without_html_escapes
from tests.core.orchestrators.kubernetes.support.scripted_server import client_of

JOBS = "/apis/batch/v1/namespaces/demo/jobs"
PIECE, PIECES = b"a" * 9000 + b"\\u0026" * 3000, 200
SIZE = 12_000 * PIECES
"""Of the decoded text."""


class Job(msgspec.Struct):
    number: int


@contextmanager
def less_than_two_copies():
    tracemalloc.start()
    try:
        yield
        assert SIZE < tracemalloc.get_traced_memory()[1] < 2 * SIZE
    finally:
        tracemalloc.stop()


async def send_arguments(exchange):
    for _ in range(PIECES):
        await exchange.send(PIECE)


@pytest.mark.slow
async def test_long_responses_are_in_memory_one_at_a_time(tmp_path):
    sizes = []

    async def script(exchange):
        await exchange.send(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % (len(PIECE) * PIECES))
        await send_arguments(exchange)

    async def patch():
        body = (await api.call("PATCH", f"{JOBS}/a", {})).body
        sizes.append(sum(map(body.count, (b"a", b"&", b"\\u0026"))))

    async with client_of(script, tmp_path) as (_, api):
        await patch()  # loads the credentials
        with less_than_two_copies():
            async with trio.open_nursery() as nursery:
                for _ in range(MAX_CONCURRENT_CALLS):
                    nursery.start_soon(patch)
    assert sizes == [SIZE] * (1 + MAX_CONCURRENT_CALLS)


@pytest.mark.slow
async def test_watch_holds_one_copy_of_one_change(tmp_path):
    async def script(exchange):
        if "watch=" not in exchange.path:
            await exchange.respond(200, {"metadata": {"resourceVersion": "1"}})
            return
        await exchange.send(b"HTTP/1.1 200 OK\r\n\r\n")
        for number in range(3):
            await exchange.send(b'{"type": "ADDED", "object": {"number": %d, "args": "' % number)
            await send_arguments(exchange)
            await exchange.send(b'"}}\n')
        await trio.sleep_forever()

    async with (
        client_of(script, tmp_path) as (_, api),
        aclosing(watch.list_and_watch(api, watch.ResourceKind(JOBS, Job))) as changes,
    ):
        assert [await anext(changes), await anext(changes)] == [watch.Relisting(""), watch.FullList(())]
        with less_than_two_copies():
            for number in range(3):
                assert await anext(changes) == watch.Put(Job(number))


def test_shortened_json_means_the_same_wherever_it_is_cut():
    assert without_html_escapes(rb'"\u0026\u0026\u003c\u003e"') == b'"&&<>"'
    for parts in itertools.product([rb"\\", rb"\"", rb"\u0026", rb"\u003c", b"u0026", rb"\u005c"], repeat=4):
        text = b'"%b"' % b"".join(parts)
        for cut in range(len(text)):
            assert json.loads(without_html_escapes(text[:cut]) + without_html_escapes(text[cut:])) == json.loads(text)


async def test_stalled_long_response_gives_up_its_turn_at_its_timeout(tmp_path):
    long = b"a" * 2 * LONG_BYTES

    async def script(exchange):
        if exchange.path.endswith("/stalled"):
            await exchange.send(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (len(long) + 1, long))
            await trio.sleep_forever()
        await exchange.respond(200, long)

    async with client_of(script, tmp_path) as (_, api):
        assert (await api.call("GET", JOBS)).body == long
        with pytest.raises(NoResponse, match="no complete response"):
            await api.call("GET", f"{JOBS}/stalled", timeout_seconds=0.3)
        assert (await api.call("GET", JOBS)).body == long
