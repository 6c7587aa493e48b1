"""The chunks of a stream are counted while they are sent, and nothing holds them afterwards."""

import json
import tracemalloc
from contextlib import AsyncExitStack, contextmanager

import pytest
import trio
import trio.testing

from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import MINIMUM_BYTES, Share
from slimjobs.http.context import ApiSettings
from slimjobs.http.long_json import json_array_response, long_json_response
from slimjobs.http.metrics.process import MEMORY, ProcessMetrics
from tests.http.support.client import LOOPBACK, running
from tests.http.support.event_client import open_event_stream
from tests.http.support.event_node import client, events_of, node
from tests.http.support.runs import trigger
from tests.timing import until

__all__ = ["client", "node"]

FOLLOWERS, LONG = 8, 200_000
ANONYMOUS = {"X-Forwarded-For": "192.0.2.1"}


@contextmanager
def traced():
    """Yields a function that counts the long blocks that were allocated since, and still exist."""
    tracemalloc.start()
    try:
        yield lambda: sum(each.size >= LONG for each in tracemalloc.take_snapshot().traces)
    finally:
        tracemalloc.stop()


async def follow(stack, client, target, accept):
    stream = await stack.enter_async_context(await client.connect())
    await stream.send_all(f"GET {target} HTTP/1.1\r\nhost: x\r\naccept: {accept}\r\n\r\n".encode())
    return stream


async def count_held_chunks(streams, count_long_blocks):
    """Read one long chunk from each stream, and wait until the server waits for the next."""
    for stream in streams:
        size = 0
        while size < LONG:
            size += len(await stream.receive_some())
    await trio.testing.wait_all_tasks_blocked(0.005)
    return count_long_blocks()


@pytest.mark.parametrize("accept", ["text/plain", "application/x-ndjson"])
async def test_follower_of_output_holds_no_chunk_while_it_waits(service, internal_client, monkeypatch, accept):
    async def output(*_):
        yield b"a" * LONG
        await trio.sleep_forever()

    target = (await internal_client.post("/job/fibonacci")).headers["location"] + "/logs?follow=true"
    monkeypatch.setattr(service, "output", output)
    async with AsyncExitStack() as stack:
        count_long_blocks = stack.enter_context(traced())
        streams = [await follow(stack, internal_client, target, accept) for _ in range(FOLLOWERS)]
        assert await count_held_chunks(streams, count_long_blocks) == 0


async def test_follower_of_events_holds_no_chunk_while_it_waits(client):
    await trigger(client, "fib", {"Args": ["a" * (LONG // 2)] * 2})
    async with AsyncExitStack() as stack:
        count_long_blocks = stack.enter_context(traced())
        target = "/events?from=1&type=RunEnqueued"
        streams = [await follow(stack, client, target, "text/event-stream") for _ in range(FOLLOWERS)]
        assert await count_held_chunks(streams, count_long_blocks) < FOLLOWERS / 2  # they share the cached page


@pytest.mark.parametrize("is_status", [True, False], ids=["status", "array"])
async def test_streamed_json_holds_only_the_chunk_that_is_sent(is_status):
    items, held = ["a" * LONG] * 20, []
    with MemoryBudget(limit=1).reservation(Share.EXTERNAL), traced() as count_long_blocks:
        if is_status:
            response = await long_json_response(lambda: {"a": iter(items)}, 1)
        else:
            response = json_array_response(items, 1)
        async for chunk in response.chunks:
            del chunk
            held.append(count_long_blocks())
    assert held == [0] * (len(items) + 1)


async def test_short_chunk_of_a_stalled_follower_is_counted(service, monkeypatch):
    async def output(*_):
        while True:
            yield b"a" * 8192

    monkeypatch.setattr(service, "output", output)
    metrics = ProcessMetrics()
    async with running(service, ApiSettings(trusted_networks=LOOPBACK), metrics) as client, AsyncExitStack() as stack:
        await follow(stack, client, (await client.post("/job/fibonacci")).headers["location"] + "/logs", "text/plain")
        await until(lambda: metrics.responses.taken == 8192)


async def test_page_of_events_takes_the_share_of_its_caller(node, monkeypatch):
    monkeypatch.setattr("slimjobs.core.node.memory.reservations.WAIT_SECONDS", 0)
    metrics = ProcessMetrics(memory=MemoryBudget(limit=1))
    async with running(node, ApiSettings(trusted_networks=LOOPBACK), metrics) as client:
        async with open_event_stream(client, "/events?type=RunEnqueued", ANONYMOUS) as live:
            for share in (Share.EXTERNAL, Share.EFFECT):
                assert metrics.memory.reservation(share).extend(MINIMUM_BYTES[share])
            await trigger(client, "fib", {"Args": ["a" * 50_000]})
            while frame := await live.frame():
                assert "data" not in frame.fields, "the command line of 0.1.0 exits at a problem document"
        resume = {"Accept": "text/event-stream", "Last-Event-ID": live.last_id}
        assert (await client.get("/events?type=RunEnqueued", ANONYMOUS | resume)).status == 503
        refused = await client.get("/events?type=RunEnqueued", ANONYMOUS)
        problem = json.loads(refused.body.splitlines()[-1])
        assert (problem["status"], "SlimFaas__MaxMemoryBytes" in problem["detail"]) == (503, True)
        assert len(events_of(await client.get("/events?type=RunEnqueued"))) == 1
        async with open_event_stream(client, "/events?type=RunEnqueued", resume) as resumed:
            assert (await resumed.event())["Type"] == "RunEnqueued"
        assert metrics.refusals[MEMORY] == 3
