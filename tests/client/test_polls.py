"""How long the clients poll, and what they do behind a gateway that ends every request after 15 s. In virtual time."""

import json
import math
import re
from contextlib import aclosing
from urllib.parse import parse_qs, urlsplit

import pytest
import trio

from slimjobs.client import AsyncClient, WaitTimeout
from tests.client.support.scripted import ENDED, RUN, from_node, response, stream_head

GATEWAY_SECONDS = 15
LINES = stream_head("application/x-ndjson")
EVENTS = stream_head("text/event-stream")
FIRST = b'{"Content":"Zmlyc3QK","Position":"6"}\n'
LAST = b'{"Content":"bGFzdAo=","Position":"11"}\n{"End":true}\n'


class RunBehindGateway:
    """Responds for one run as a node does: a poll ends at the first change, or at once if it knows an older state.

    `changes` has the status and the number of attempts from each time on. Every poll takes `delay` seconds to arrive.
    """

    def __init__(self, changes, delay=0):
        self._changes = changes
        self._delay = delay

    def _at(self, time):
        return self._changes[max(at for at in self._changes if at <= time)]

    def __call__(self, target, head):
        url = urlsplit(target)
        if url.path.endswith("/logs"):
            return [LINES, LAST]
        wait = float(parse_qs(url.query).get("wait", [0])[0])
        now = trio.current_time()
        arrives_at = now + self._delay if wait else now
        wakes = [max(self._changes)] if url.path.endswith("/status") else self._changes
        changes_at = min((at for at in wakes if at > arrives_at), default=math.inf)
        responds_at = arrives_at if arrives_at >= max(self._changes) else min(changes_at, arrives_at + wait)
        known = re.search(r"x-slimfaas-known-state: (\w+)/(\d+)", head, re.IGNORECASE)
        if known and (known[1], int(known[2])) != self._at(arrives_at):
            responds_at = arrives_at
        if responds_at - now >= GATEWAY_SECONDS:
            return [GATEWAY_SECONDS, response(504)]
        status, attempts = self._at(responds_at)
        run = {"Id": "a" * 16, "CurrentId": "a" * 16, "Job": "work", "Status": status, "Attempts": attempts}
        return [responds_at - now, from_node(200, {**run, "HasEnded": status == "Succeeded"})]


@pytest.fixture
def client_for(serve):
    """Returns a client and its server. The test must also take `clock`."""

    async def start(changes, **options):
        server = await serve()
        server.default = RunBehindGateway(changes, **options)
        return AsyncClient(server.url, on_retry=pytest.fail), server

    return start


def waits(server):
    return [float(target.partition("wait=")[2]) for target in server.targets if "wait=" in target]


async def test_wait_for_the_end_polls_for_ten_seconds(client_for, clock):
    client, server = await client_for({0: ("Running", 1), 35: ("Succeeded", 1)})
    assert (await client.wait(RUN)).succeeded
    assert waits(server) == [10] * 4
    assert trio.current_time() == 35


async def test_timeout_shortens_the_last_poll(client_for, clock):
    client, server = await client_for({0: ("Running", 1), 99: ("Succeeded", 1)})
    with pytest.raises(WaitTimeout):
        await client.wait(RUN, timeout=25)
    assert waits(server) == [10, 10, 5]


@pytest.mark.parametrize(("ends_at", "expected_waits"), [(25, [10, 10, 10]), (99, [10, 10, 10, 4])])
async def test_status_divides_its_wait_into_polls_of_ten_seconds(client_for, clock, ends_at, expected_waits):
    client, server = await client_for({0: ("Running", 1), ends_at: ("Succeeded", 1)})
    work = await client.status("a" * 16, wait=34)
    assert work.has_ended == (ends_at < 34)
    assert waits(server) == expected_waits
    assert trio.current_time() == min(ends_at, 34)


async def test_status_returns_when_a_stopping_node_ends_its_poll_early(serve, clock):
    running = from_node(200, {"Id": "a" * 16, "CurrentId": "a" * 16, "Status": "Running", "HasEnded": False})
    ended = from_node(200, {"Id": "a" * 16, "CurrentId": "a" * 16, "Status": "Succeeded", "HasEnded": True})
    server = await serve(running, [10, running], [2, running], ended)
    work = await AsyncClient(server.url).status("a" * 16, wait=60)
    assert work.status == "Running"
    assert waits(server) == [10, 10]


async def test_unchanged_status_is_still_reported_every_twenty_seconds(client_for, clock):
    client, _ = await client_for({0: ("Queued", 0), 25: ("Running", 1), 50: ("Succeeded", 1)})
    reports = []
    await client.wait(RUN, on_status=lambda run: reports.append((trio.current_time(), run.status)))
    assert reports == [(0, "Queued"), (20, "Queued"), (25, "Running"), (45, "Running")]


# Each poll takes a second to arrive. So the first and the last of these changes fall between two polls.
CHANGE_TIMES = [0.5, 3.5, 11.5]


@pytest.mark.parametrize("starts_at", CHANGE_TIMES)
async def test_output_begins_soon_after_a_start_just_before_a_poll(client_for, clock, starts_at):
    client, _ = await client_for({0: ("Queued", 0), starts_at: ("Running", 1), 99: ("Succeeded", 1)}, delay=1)
    async with aclosing(client.follow_logs(RUN)) as output:
        await anext(output)
    assert trio.current_time() <= starts_at + 0.5


async def test_output_of_a_later_attempt_begins_soon_after_its_start(client_for, clock):
    client, _ = await client_for({0: ("Pending", 1), 0.5: ("Running", 2), 99: ("Succeeded", 2)}, delay=1)
    async with aclosing(client.follow_logs(RUN)) as output:
        await anext(output)
        await anext(output)
    assert trio.current_time() == 1


@pytest.mark.parametrize("changes_at", CHANGE_TIMES)
async def test_status_that_changes_just_before_a_poll_is_reported_soon(client_for, clock, changes_at):
    client, _ = await client_for({0: ("Running", 1), changes_at: ("Pending", 1), 16: ("Succeeded", 2)}, delay=1)
    reported_at = {}
    await client.wait(RUN, on_status=lambda run: reported_at.setdefault(run.status, trio.current_time()))
    assert reported_at["Pending"] <= changes_at + 0.5


def event(number):
    return b"id: %d.0\ndata: %b\n\n" % (number, json.dumps({"Index": f"{number}.0"}).encode())


async def test_output_that_a_gateway_cuts_off_is_resumed_at_once_without_a_report(serve, clock):
    server = await serve(ENDED, [LINES, FIRST, GATEWAY_SECONDS], [LINES, GATEWAY_SECONDS], [LINES, LAST])
    client = AsyncClient(server.url, on_retry=pytest.fail)
    assert b"".join([block async for block in client.follow_logs(RUN)]) == b"first\nlast\n"
    assert server.times[:4] == [0, 0, 15, 30]


async def test_events_that_a_gateway_cuts_off_are_resumed_at_once_without_a_report(serve, clock):
    chunked = EVENTS.replace(b"Connection: close", b"Transfer-Encoding: chunked")
    server = await serve([chunked, b"%x\r\n%b\r\n" % (len(event(1)), event(1)), GATEWAY_SECONDS], [EVENTS, event(2)])
    async with aclosing(AsyncClient(server.url, on_retry=pytest.fail).events(follow=True)) as events:
        assert (await anext(events)).cursor == "1.0"
        assert (await anext(events)).cursor == "2.0"
    assert server.times == [0, 15]


@pytest.mark.parametrize(
    "broken",
    [[[LINES, FIRST, 1]], [[LINES, FIRST, 99]], [[LINES, FIRST, GATEWAY_SECONDS], response(502)]],
    ids=["early", "silent", "not-resumed"],
)
async def test_output_that_an_outage_breaks_is_reported(serve, clock, broken):
    server = await serve(ENDED, *broken, [LINES, LAST])
    retries = []
    client = AsyncClient(server.url, on_retry=retries.append)
    assert b"".join([block async for block in client.follow_logs(RUN)]) == b"first\nlast\n"
    assert len(retries) == 1
