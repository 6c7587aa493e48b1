"""Nodes and connections that fall silent, in virtual time. `test_relayed` has real nodes and both clients."""

import copy

import pytest
import trio

from slimjobs.client import AsyncClient
from slimjobs.deploy.cli.client import PROBE_SECONDS
from tests.client.support.scripted import ENDED, RUN, SILENCE, from_node, stream_head

LINES = stream_head("application/x-ndjson")
FIRST = b'{"Content":"Zmlyc3QK","Position":"6"}\n'
LAST = b'{"Content":"bGFzdAo=","Position":"11"}\n{"End":true}\n'


async def followed(*servers, **settings):
    client = AsyncClient([each.url for each in servers], **settings)
    return b"".join([block async for block in client.follow_logs(RUN)])


async def test_silent_output_is_resumed_at_another_url_after_40_seconds(serve, clock):
    frozen, other = await serve(ENDED, [LINES, FIRST, *SILENCE], SILENCE), await serve([LINES, LAST])
    assert await followed(frozen, other) == b"first\nlast\n"
    assert 40 <= other.times[0] <= 41
    assert other.targets[0].endswith("position=6")


async def test_output_without_a_head_is_asked_for_again(serve, clock):
    server = await serve(ENDED, SILENCE, [LINES, FIRST, LAST])
    assert await followed(server) == b"first\nlast\n"
    assert 40 <= server.times[2] <= 41


@pytest.mark.parametrize(
    ("output", "seconds"),
    [
        ([1, LINES, FIRST, *[15, b"{}\n"] * 4, LAST], 0.5),
        ([LINES, FIRST, 99, LAST], 100),
        ([stream_head("text/plain"), 30, b"first\n", 30, b"last\n"], 30),
    ],
    ids=["heartbeats", "long-timeout", "proxy-that-drops-accept"],
)
async def test_quiet_job_keeps_its_connection(serve, clock, output, seconds):
    assert await followed(await serve(ENDED, output), timeout=seconds, on_retry=pytest.fail) == b"first\nlast\n"


async def test_search_of_the_events_may_take_long_once_it_has_begun(serve, clock):
    frozen, other = await serve(SILENCE), await serve([LINES, 3600, b'{"Index":"7.0"}\n'])
    assert [event.cursor async for event in AsyncClient([frozen.url, other.url]).events()] == ["7.0"]
    assert other.times == [40]


async def test_url_is_tried_last_after_three_silent_seconds(serve, clock, nursery):
    frozen, other = await serve(*[SILENCE] * 9), await serve()
    client = AsyncClient([frozen.url, other.url])
    for begin in (0, 2.9):
        await trio.sleep_until(begin)
        nursery.start_soon(client.trigger, "work")
    await trio.sleep_until(3.1)
    await client.trigger("work")
    assert (frozen.times, other.times) == ([0, 2.9], [3.1])


async def test_silence_counts_although_its_callers_have_given_up(serve, clock):
    frozen, other = await serve(*[SILENCE] * 9), await serve()
    client = AsyncClient([frozen.url, other.url])
    for _ in range(3):
        with trio.move_on_after(2):
            await client.get(RUN)
    assert (frozen.times, other.times) == ([0, 2], [4])


async def test_silence_counts_from_the_last_response(serve, clock, nursery):
    first, other = await serve(SILENCE), await serve()
    client = AsyncClient([first.url, other.url])
    nursery.start_soon(client.get, RUN)
    for begin in (2, 4, 6, 10):
        await trio.sleep_until(begin)
        await client.get(RUN)
    assert (first.times, other.times) == ([0, 2, 4, 6], [10])


async def test_long_poll_and_idle_time_are_no_silence(serve, clock, nursery):
    first, other = await serve(ENDED, [20, ENDED]), await serve()
    client = AsyncClient([first.url, other.url])
    await client.get(RUN)
    nursery.start_soon(client.request, "GET", f"/job/{RUN}?wait=20")
    await trio.sleep(10)
    await client.get(RUN)
    assert other.times == []


async def test_url_that_was_silent_takes_over_from_the_next_silent_one(serve, clock, nursery):
    first, second = await serve(SILENCE), await serve(ENDED, SILENCE, SILENCE)
    client = AsyncClient([first.url, second.url])
    for _ in range(3):
        nursery.start_soon(client.get, RUN)
        await trio.sleep(5)
    await client.get(RUN)
    assert (first.times, second.times) == ([0, 15, 15], [5, 10])
    assert first.targets[1:] == ["/health", f"/job/{RUN}"]


@pytest.mark.parametrize("mishap", ["slow-request", "election"])
async def test_url_that_is_still_frozen_costs_only_the_time_for_connecting(serve, clock, nursery, mishap):
    frozen, other = await serve(*[SILENCE] * 9), await serve()
    client = AsyncClient([frozen.url, other.url], generate_keys=False)
    await client.get(RUN)
    if mishap == "election":
        other.script.append(from_node(503, {}))
    else:
        other.script.append([20, ENDED])
        nursery.start_soon(client.get, RUN)
    await trio.sleep_until(34)
    await client.trigger("work")
    assert (frozen.targets[1:], trio.current_time() <= 39.1) == (["/health"], True)


async def test_command_waits_five_seconds_for_a_silent_url_and_sends_it_nothing(serve, clock):
    frozen, other = await serve(SILENCE), await serve(ENDED, [20, ENDED])
    client = AsyncClient([frozen.url, other.url], connect_timeout=30, on_retry=pytest.fail)
    client.transport.probe_seconds = PROBE_SECONDS
    await client.trigger("work")
    assert frozen.targets == ["/health"]
    assert other.targets == ["/health", "/job/work"]
    assert other.times == [5, 5]


async def test_only_url_always_gets_its_whole_timeout(serve, clock, nursery):
    server = await serve(*[[20, ENDED]] * 2)
    client = AsyncClient(server.url, retry_seconds=0)
    nursery.start_soon(client.get, RUN)
    await trio.sleep(10)
    assert (await client.get(RUN)).succeeded


async def test_copy_of_a_client_knows_which_url_works(serve, clock):
    """A forked process starts afresh in the same way."""
    frozen, other = await serve(SILENCE), await serve()
    client = AsyncClient([frozen.url, other.url])
    await client.get(RUN)
    await copy.deepcopy(client).get(RUN)
    assert (frozen.times, other.times) == ([0], [30, 30])
