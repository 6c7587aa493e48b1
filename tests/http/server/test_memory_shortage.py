"""What the server refuses, and what it still serves, while its memory budget is used up."""

import json
import socket
from contextlib import AsyncExitStack, asynccontextmanager

import pytest
import trio

from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import MINIMUM_BYTES, Share
from slimjobs.http.context import ApiSettings
from slimjobs.http.long_json import CHUNK_BYTES, json_array_response, long_json_response
from slimjobs.http.metrics.process import MEMORY, ProcessMetrics
from slimjobs.http.responses import HttpResponse
from slimjobs.http.server import ConnectionLimits, listen, port_of, serve
from slimjobs.http.server.budgets import (
    MINIMUM_BODY_BYTES,
    MINIMUM_CONNECTIONS,
    MINIMUM_RESPONSE_BYTES,
    ResponseBudget,
)
from tests.http.support.applications import hello
from tests.http.support.client import LOOPBACK, Client, exchange, running, until_closed

PLENTY, NONE_LEFT = 1 << 50, 1


@pytest.fixture
def metrics():
    return ProcessMetrics(memory=MemoryBudget(NONE_LEFT))


@pytest.fixture
async def client(service, metrics):
    async with running(service, ApiSettings(trusted_networks=LOOPBACK), metrics) as client:
        yield client


async def open_connections(stack, client, number):
    streams = [await stack.enter_async_context(await client.connect()) for _ in range(number)]
    for stream in streams:
        assert (await exchange(stream, "GET", "/health")).status == 200
    return streams


def assert_refused(response):
    assert (response.status, response.headers["retry-after"]) == (503, "1")
    assert "SlimFaas__MaxMemoryBytes" in response.json["detail"]


async def test_connection_limit_admits_another_host(client, metrics, monkeypatch):
    monkeypatch.setattr("slimjobs.http.server.listener.EVICTION_GRACE_SECONDS", 1000)
    async with AsyncExitStack() as stack:
        await open_connections(stack, client, MINIMUM_CONNECTIONS)
        assert_refused(await Client(client.port, client.stop).get("/jobs/status"))
        assert (await Client(client.port, client.stop, address="127.0.0.2").get("/health")).status == 200
    assert metrics.refusals[MEMORY] == 2


async def test_receive_buffers_are_small_where_they_count_towards_the_limit(tmp_path):
    metrics = ProcessMetrics(memory=MemoryBudget(PLENTY, cgroup=tmp_path))
    listeners = await listen("127.0.0.1", 0)
    client = Client(port_of(listeners), trio.Event())
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve, hello, listeners, ConnectionLimits(), client.stop, metrics)
        assert (await client.get("/")).status == 200
        assert listeners[0].socket.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) == 32 * 1024
        client.stop.set()


async def test_shedding_keeps_minimum_connections(client, metrics):
    metrics.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        streams = await open_connections(stack, client, MINIMUM_CONNECTIONS + 3)
        metrics.memory.shed(PLENTY)
        for stream in streams[:3]:
            assert await until_closed(stream) == b""
        for stream in streams[3:]:
            assert (await exchange(stream, "GET", "/health")).status == 200


async def test_request_limit_exempts_probes(client, metrics):
    metrics.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        last, *others = await open_connections(stack, client, MINIMUM_CONNECTIONS + 1)
        for stream in others:
            await stream.send_all(b"POST /job/fibonacci HTTP/1.1\r\nHost: test\r\nContent-Length: 2\r\n\r\n")
        await trio.testing.wait_all_tasks_blocked(0.01)
        metrics.memory.limit = NONE_LEFT
        for path in ("/health", "/metrics"):
            assert (await exchange(last, "GET", path)).status == 200
        assert (await exchange(last, "DELETE", f"/job/fibonacci/{'0' * 32}")).status == 404
        assert_refused(await exchange(last, "GET", "/jobs/status"))


async def test_unfinished_head_is_dropped(client, metrics):
    metrics.memory.limit = PLENTY
    async with AsyncExitStack() as stack:
        stream, *_ = await open_connections(stack, client, MINIMUM_CONNECTIONS + 1)
        metrics.memory.limit = NONE_LEFT
        await stream.send_all(b"GET /health HTTP/1.1\r\nPadding: " + b"x" * 2000)
        with trio.fail_after(10):
            assert b"short of memory" in await until_closed(stream)


async def test_large_body_is_refused_until_memory_is_free(client, metrics):
    body = json.dumps([{"Name": "fibonacci"}]).encode()
    assert (await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES))).status == 202
    assert_refused(await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES + 1)))
    metrics.memory.limit = PLENTY
    assert (await client.post("/jobs", body.ljust(MINIMUM_BODY_BYTES + 1))).status == 202


async def test_dense_body_is_refused_although_a_longer_text_is_not(client):
    dense = [{"Name": "fibonacci", "Args": [10] * 1000}] * 30
    text = [{"Name": "fibonacci", "Args": [json.dumps(dense)]}]
    assert (await client.post("/jobs", json.dumps(text).encode())).status == 202
    assert_refused(response := await client.post("/jobs", json.dumps(dense).encode()))
    assert "need about 4 MiB" in response.json["detail"]


async def test_read_is_refused_for_memory_but_not_after_a_proposal(client, metrics, monkeypatch):
    monkeypatch.setattr("slimjobs.core.node.memory.reservations.WAIT_SECONDS", 0)
    assert metrics.memory.reservation(Share.ROLE).extend(MINIMUM_BYTES[Share.ROLE])
    for path in ("/job/fibonacci", "/log/records", "/log/snapshot"):
        assert_refused(await client.get(path))
    response = await client.post("/job/fibonacci?wait=5", b"{}")
    assert response.status == 202
    assert (await client.request("DELETE", response.headers["location"])).status == 200


async def test_external_callers_leave_a_minimum_to_those_with_a_role(client, metrics):
    assert metrics.memory.reservation(Share.EXTERNAL).extend(MINIMUM_BYTES[Share.EXTERNAL])
    assert (await client.get("/job/fibonacci")).status == 200
    assert (await client.post("/job/fibonacci", b"{}".ljust(MINIMUM_BODY_BYTES))).status == 202
    assert metrics.memory.reservations.total == MINIMUM_BYTES[Share.EXTERNAL]


async def test_waiting_trigger_holds_no_reservation(client, metrics, service, monkeypatch):
    held, query = [], service.query

    async def observed_query(asked, stale=False):
        if asked.wait_seconds:
            held.append(metrics.memory.reservations.total)
            await trio.sleep_forever()
        return await query(asked, stale)

    monkeypatch.setattr(service, "query", observed_query)
    assert (await client.post("/job/fibonacci?wait=0.01", b"{}".ljust(100_000))).status == 202
    assert held == [0]


async def test_read_that_waits_for_a_leader_holds_no_reservation(client, metrics, service, monkeypatch):
    held, service.knows_leader = [], False

    async def after_election():
        held.append(metrics.memory.reservations.total)
        return service.index

    monkeypatch.setattr(service, "read_index", after_election)
    assert (await client.get("/job/fibonacci")).status == 200
    assert held == [0]


async def test_slowest_response_is_aborted(metrics):
    cut = []
    responses = ResponseBudget(8 * MINIMUM_RESPONSE_BYTES, cut.append, metrics.memory)
    responses.hold(lambda: cut.append("first"), bytes(2 * MINIMUM_RESPONSE_BYTES), 0.0)
    assert cut == []
    responses.hold(lambda: cut.append("second"), bytes(1), 0.0)
    assert cut == [MEMORY, "first"]


@pytest.mark.parametrize("items", [[], ["a", 1], ["x" * (CHUNK_BYTES - 4)], ["x" * (CHUNK_BYTES - 3)], ["y"] * 10**5])
async def test_json_array_is_the_same_in_chunks(items):
    response = json_array_response(iter(items), 1)
    chunks = [response.body] if isinstance(response, HttpResponse) else [chunk async for chunk in response.chunks]
    assert json.loads(b"".join(chunks)) == items
    assert max(map(len, chunks)) < CHUNK_BYTES + 10


@pytest.mark.parametrize("limit", [PLENTY, NONE_LEFT])
async def test_long_json_is_streamed_only_if_it_does_not_fit(limit):
    def value(array):
        return {"a": array({"b": array(["\0" * 10_000] * count), "c": count} for count in range(10)), "d": array([])}

    with MemoryBudget(limit).reservation(Share.EXTERNAL):
        response = await long_json_response(lambda: value(iter), 1)
    body = response.body if limit == PLENTY else b"".join([chunk async for chunk in response.chunks])
    assert body.decode() == json.dumps(value(list), separators=(",", ":")) + "\n"


@asynccontextmanager
async def streaming(metrics):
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
        nursery.start_soon(serve, app, listeners, ConnectionLimits(), client.stop, metrics)
        yield open_stream, client
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("hosts", [1, MINIMUM_CONNECTIONS])
@pytest.mark.parametrize(("method", "path"), [("GET", "/health"), ("GET", "/metrics"), ("DELETE", "/job/a/b")])
async def test_streams_do_not_lock_out_probes(metrics, monkeypatch, hosts, method, path):
    monkeypatch.setattr("slimjobs.http.server.listener.EVICTION_GRACE_SECONDS", 0)
    async with streaming(metrics) as (open_stream, client):
        streams = [await open_stream(f"127.0.0.{1 + at % hosts}") for at in range(MINIMUM_CONNECTIONS)]
        assert (await client.request(method, path)).status == 200
        assert await until_closed(streams[0]) == b""


async def test_shedding_closes_idle_connections_before_streams(metrics):
    metrics.memory.limit = PLENTY
    async with streaming(metrics) as (open_stream, client), AsyncExitStack() as stack:
        for _ in range(MINIMUM_CONNECTIONS):
            await open_stream()
        [idle] = await open_connections(stack, client, 1)
        await trio.testing.wait_all_tasks_blocked()
        metrics.memory.shed(PLENTY)
        with trio.fail_after(3):
            assert await until_closed(idle) == b""
