"""Every wait is answered within 58 s, since nginx counts a node as failed after 60. Only the tests move the clock."""

import time
from contextlib import asynccontextmanager
from types import SimpleNamespace

import pytest
import trio

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.routes.log import log_index
from slimjobs.http.routes.table import ROUTES
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status
from tests.timing import HANG_SECONDS

DEFINITIONS = {"default": Definition(image="a:1"), "work": Definition(image="a:1", keep_result=True)}.items()
TRIGGERS = ["POST /job/{name}?", "POST /job/{name}/{id}?", "POST /job/{name}/{id}/logs?"]
READS = ["GET /job/{name}/{id}?", "GET /runs/{id}/status?", "GET /runs/status?id={id}&"]
WAITS = [*TRIGGERS, *READS, "GET /log/index?after={index}&"]
KEY = {"idempotency-key": "one"}


@pytest.fixture
async def served(tmp_path, orchestrator, mock_clock, monkeypatch):
    """A node with a running run. `waits` gets an element whenever a request begins to wait."""
    waits = []

    def announce(owner, name, is_wait=lambda *_: True):
        original = getattr(owner, name)

        async def announced(*arguments):
            if is_wait(*arguments):
                waits.append(name)
            return await original(*arguments)

        monkeypatch.setattr(owner, name, announced)

    mock_clock.rate = 0.1
    async with node_with_history(tmp_path, DEFINITIONS, orchestrator) as node, running(node, TRUSTING) as client:
        run = (await client.post("/job/work", headers=KEY)).json["Id"]
        await in_status(client, run, "Running")
        announce(node, "wait_for_end")
        announce(node, "query", lambda query, *_: getattr(query, "wait_seconds", 0))
        announce(log_index, "_wait_for_change")
        mock_clock.rate = 0
        try:
            yield SimpleNamespace(node=node, client=client, run=run, waits=waits)
        finally:
            mock_clock.rate = 1


async def until(condition):
    """Let the node work, while its clock stands still."""
    hangs_at = time.monotonic() + HANG_SECONDS
    while not condition():
        assert time.monotonic() < hangs_at
        await trio.testing.wait_all_tasks_blocked(0.002)
    await trio.testing.wait_all_tasks_blocked(0.002)


@asynccontextmanager
async def waiting(served, request, headers=()):
    """Runs the block while the request waits. Its response must then come without any further time."""
    method, target = request.format(name="work", id=served.run, index=served.node.settled).split()
    responses = []

    async def ask():
        responses.append(await served.client.request(method, f"{target}wait=60", headers=dict(headers)))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        await until(lambda: served.waits)
        yield responses
        await until(lambda: responses)


def hang(monkeypatch, *methods):
    """Makes these methods wait for ever. Returns a list of their calls."""
    calls = []

    async def never(*arguments, **_):
        calls.append(arguments)
        await trio.sleep_forever()

    for owner, name in methods:
        monkeypatch.setattr(owner, name, never)
    return calls


def test_all_routes_that_wait_are_tested():
    declared = {f"{each.method} {each.path}" for each in ROUTES if any(it.name == "wait" for it in each.parameters)}
    assert declared == {each.partition("?")[0] for each in WAITS}


@pytest.mark.parametrize("asked", WAITS)
async def test_longest_wait_ends_after_55_seconds(served, mock_clock, asked):
    async with waiting(served, asked) as responses:
        mock_clock.jump(54.9)
        await served.client.get(f"/runs/{served.run}/status")
        assert not responses
        mock_clock.jump(0.2)
    assert responses[0].status == (202 if asked in TRIGGERS else 200)


@pytest.mark.parametrize("asked", [TRIGGERS[0], *READS])
async def test_last_read_that_hangs_is_given_up(served, mock_clock, monkeypatch, asked):
    async with waiting(served, asked) as responses:
        calls = hang(monkeypatch, (served.node, "query"), (served.node, "read_index"))
        mock_clock.jump(55.1)
        await until(lambda: calls)
        mock_clock.jump(2.8)
    [response] = responses
    if asked in TRIGGERS:
        assert (response.status, response.json["Status"]) == (202, "Queued")
    else:
        assert (response.status, response.headers["retry-after"]) == (503, "1")


@pytest.mark.parametrize(("asked", "slow_step"), [(TRIGGERS[0], "command"), (READS[1], "read_index")])
async def test_time_before_the_wait_counts(served, mock_clock, monkeypatch, asked, slow_step):
    step, delays = getattr(served.node, slow_step), [4]

    async def delayed(*arguments):
        if delays:
            mock_clock.jump(delays.pop())
        return await step(*arguments)

    monkeypatch.setattr(served.node, slow_step, delayed)
    async with waiting(served, asked) as responses:
        mock_clock.jump(51.1)
    assert responses[0].status in (200, 202)


async def test_trigger_keeps_its_id_if_the_result_comes_too_late(served, orchestrator, mock_clock, monkeypatch):
    async with waiting(served, TRIGGERS[0], KEY) as responses:
        mock_clock.jump(54.9)
        calls = hang(monkeypatch, (served.node.history, "read"))
        orchestrator.end(parse_run_id(served.run), 0)
        await until(lambda: calls)
        mock_clock.jump(2.9)
    warning = f"the result cannot be read now; ask GET /runs/{served.run}"
    assert responses[0].json == {"Id": served.run, "Status": "Succeeded", "Reason": "", "Warnings": [warning]}
