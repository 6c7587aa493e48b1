"""What the server refuses, and what it still serves, while its memory budget is used up."""

import json
from contextlib import AsyncExitStack, asynccontextmanager

import pytest
import trio

from slimjobs.core.node.memory_budget import MemoryBudget
from slimjobs.http.context import ApiSettings
from slimjobs.http.metrics.process import MEMORY, ProcessMetrics
from slimjobs.http.responses import PIECE_BYTES, HttpResponse, json_array_answer
from slimjobs.http.server import ConnectionLimits, listen, port_of, serve
from slimjobs.http.server.budgets import MINIMUM_BODY_BYTES, MINIMUM_CONNECTIONS, MINIMUM_UNSENT_BYTES, ResponseBudget
from tests.http.conftest import LOOPBACK
from tests.http.support.client import Client, exchange, running, until_closed
from tests.http.test_server import hello

PLENTY, NONE_LEFT = 1 << 50, 1


@pytest.fixture
def meters():
    return ProcessMetrics(memory=MemoryBudget(NONE_LEFT))


@pytest.fixture
async def client(service, meters):
    async with running(service, ApiSettings(trusted_networks=LOOPBACK), meters) as client:
        yield client


async def open_connections(stack, client, number):
    streams = [await stack.enter_async_context(await client.connect()) for _ in range(number)]
    for stream in streams:
        assert (await exchange(stream, "GET", "/health")).status == 200
    return streams


def assert_refused(response):
    assert (response.status, response.headers["retry-after"]) == (503, "1")
    assert "SlimFaas__MaxMemoryBytes" in response.json["detail"]


async def test_connections_above_the_minimum_are_refused_but_another_host_gets_in(client, meters, monkeypatch):
    monkeypatch.setattr("slimjobs.http.server.listener.SPARED_SECONDS", 1000)
    async with AsyncExitStack() as stack:
        await open_connections(stack, client, MINIMUM_CONNECTIONS)
        assert_refused(await Client(client.port, client.stop).get("/jobs/status"))
        assert (await Client(client.port, client.stop, address="127.0.0.2").get("/health")).status == 200
    assert meters.refusals[MEMORY] == 2


async def test_shedding_keeps_the_minimum_of_connections(client, meters):
    meters.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        streams = await open_connections(stack, client, MINIMUM_CONNECTIONS + 3)
        meters.memory.shed(PLENTY)
        for stream in streams[:3]:
            assert await until_closed(stream) == b""
        for stream in streams[3:]:
            assert (await exchange(stream, "GET", "/health")).status == 200


async def test_requests_above_the_minimum_are_refused_but_probes_are_not(client, meters):
    meters.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        last, *others = await open_connections(stack, client, MINIMUM_CONNECTIONS + 1)
        for stream in others:
            await stream.send_all(b"POST /job/fibonacci HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\n")
        await trio.testing.wait_all_tasks_blocked(0.01)
        meters.memory.limit = NONE_LEFT
        for path in ("/health", "/metrics"):
            assert (await exchange(last, "GET", path)).status == 200
        assert (await exchange(last, "DELETE", f"/job/fibonacci/{'0' * 32}")).status == 404
        assert_refused(await exchange(last, "GET", "/jobs/status"))


async def test_unfinished_head_above_the_minimum_is_not_kept(client, meters):
    meters.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        stream, *_ = await open_connections(stack, client, MINIMUM_CONNECTIONS + 1)
        meters.memory.limit = NONE_LEFT
        await stream.send_all(b"GET /health HTTP/1.1\r\nPadding: " + b"x" * 2000)
        with trio.fail_after(10):
            assert b"short of memory" in await until_closed(stream)


async def test_body_above_the_minimum_is_refused_until_memory_is_free(client, meters):
    body = json.dumps([{"Name": "fibonacci"}]).encode()
    assert (await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES))).status == 202
    assert_refused(await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES + 1)))
    meters.memory.limit = PLENTY
    assert (await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES + 1))).status == 202


async def test_unread_responses_above_the_minimum_cut_off_the_slowest(meters):
    cut = []
    responses = ResponseBudget(8 * MINIMUM_UNSENT_BYTES, cut.append, meters.memory)
    responses.hold(lambda: cut.append("first"), 2 * MINIMUM_UNSENT_BYTES, 0.0)
    assert cut == []
    responses.hold(lambda: cut.append("second"), 1, 0.0)
    assert cut == [MEMORY, "first"]


@pytest.mark.parametrize("items", [[], ["a", 1], ["x" * (PIECE_BYTES - 4)], ["x" * (PIECE_BYTES - 3)], ["y"] * 10**5])
async def test_json_array_is_the_same_in_pieces(items):
    answer = json_array_answer(iter(items), 1)
    pieces = [answer.body] if isinstance(answer, HttpResponse) else [piece async for piece in answer.chunks]
    assert json.loads(b"".join(pieces)) == items
    assert max(map(len, pieces)) < PIECE_BYTES + 10


@asynccontextmanager
async def streaming(meters):
    """A server whose `/stream` never ends. Yields a function that opens one, and a client."""

    async def app(scope, receive, send):
        if scope["path"] == "/stream":
            await send({"type": "http.response.start", "status": 200, "headers": []})
            await trio.sleep_forever()
        await hello(scope, receive, send)

    async def open_stream(address="127.0.0.1"):
        stream = await stack.enter_async_context(await Client(client.port, client.stop, address=address).connect())
        await stream.send_all(b"GET /stream HTTP/1.1\r\nhost: x\r\n\r\n")
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 200 ")
        return stream

    listeners = await listen("127.0.0.1", 0)
    client = Client(port_of(listeners), trio.Event())
    async with trio.open_nursery() as nursery, AsyncExitStack() as stack:
        nursery.start_soon(serve, app, listeners, ConnectionLimits(), client.stop, meters)
        yield open_stream, client
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("hosts", [1, MINIMUM_CONNECTIONS])
@pytest.mark.parametrize(("method", "path"), [("GET", "/health"), ("GET", "/metrics"), ("DELETE", "/job/a/b")])
async def test_streams_do_not_lock_out_probes(meters, monkeypatch, hosts, method, path):
    monkeypatch.setattr("slimjobs.http.server.listener.SPARED_SECONDS", 0)
    async with streaming(meters) as (open_stream, client):
        streams = [await open_stream(f"127.0.0.{1 + at % hosts}") for at in range(MINIMUM_CONNECTIONS)]
        assert (await client.request(method, path)).status == 200
        assert await until_closed(streams[0]) == b""


async def test_shedding_closes_idle_connections_before_streams(meters):
    meters.memory.limit = PLENTY
    async with streaming(meters) as (open_stream, client), AsyncExitStack() as stack:
        for _ in range(MINIMUM_CONNECTIONS):
            await open_stream()
        [idle] = await open_connections(stack, client, 1)
        await trio.testing.wait_all_tasks_blocked()
        meters.memory.shed(PLENTY)
        with trio.fail_after(3):
            assert await until_closed(idle) == b""
