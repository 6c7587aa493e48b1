"""What only `AsyncClient` has. The other files of this folder test it together with `Client`."""

import asyncio
import gc
import inspect
import math
import os
from datetime import timedelta
from functools import partial

import anyio
import pytest

from slimjobs.client import AsyncClient, Client
from tests.client.support.proxy import recording_proxy
from tests.support.documents import blocks
from tests.support.nodes import node
from tests.support.processes import until
from tests.timing import HANG_SECONDS

LATER = timedelta(days=1)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    jobs = {"greet": {"Command": ["echo", "hello"]}}
    with node(tmp_path_factory.mktemp("async") / "data", jobs) as running:
        yield running.ready()


@pytest.fixture(params=["asyncio", "trio"])
def run_async(request):
    async def bounded(function):
        with anyio.fail_after(2 * HANG_SECONDS):
            return await function()

    return partial(anyio.run, bounded, backend=request.param)


def open_files():
    return len(os.listdir("/proc/self/fd"))


def test_methods_and_settings_are_those_of_client():
    settings = [each for each in inspect.signature(Client).parameters.values() if each.name != "connector"]
    assert list(inspect.signature(AsyncClient).parameters.values()) == settings
    assert {name for name in set(dir(Client)) ^ set(dir(AsyncClient)) if name[0] != "_"} == set()


def test_documented_example_runs(served, monkeypatch, capsys):
    monkeypatch.setenv("SLIMJOBS_URL", served.url)
    [example] = (each for each in blocks("docs/reference/python-client.md", "python") if "AsyncClient" in each)
    exec(example, {})
    assert capsys.readouterr().out == "hello Ada\nSucceeded\n"


def test_callback_is_awaited_and_connections_end_with_the_block(served, run_async):
    async def start_if_queued(state):
        if state.status == "Queued":
            await client.start(state)

    async def main():
        async with client:
            ended = await client.wait(await client.trigger("greet", not_before=LATER), on_status=start_if_queued)
            assert proxy.open
        assert (await client.status(ended)).succeeded
        await anyio.to_thread.run_sync(until, lambda: not proxy.open, "all connections are closed")

    with recording_proxy(served) as proxy:
        client = AsyncClient(proxy.url)
        run_async(main)
        run_async(main)  # as when each test of an application has its own event loop


@pytest.mark.slow
def test_cancelled_poller_hands_over_and_its_run_goes_on(served, run_async, set_constant):
    set_constant("waiters.OWN_POLLS", 0)
    abandoned, awaited = (served.client.trigger("greet", not_before=LATER) for _ in range(2))

    async def main():
        async with AsyncClient(proxy.url) as client, anyio.create_task_group() as patient:
            async with anyio.create_task_group() as hasty:
                hasty.start_soon(client.wait, abandoned)
                await anyio.to_thread.run_sync(proxy.until_listed, 1)
                patient.start_soon(client.wait, awaited)
                await anyio.to_thread.run_sync(proxy.until_listed, 2)
                hasty.cancel_scope.cancel()
            await client.start(awaited)

    with recording_proxy(served) as proxy:
        run_async(main)
    assert [served.row(*run)["Status"] for run in (abandoned, awaited)] == ["Queued", "Succeeded"]


async def cancel_scope_after(steps, function):
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(function)
        for _ in range(steps):
            await anyio.lowlevel.checkpoint()
        tasks.cancel_scope.cancel()


async def cancel_task_after(steps, function):
    task = asyncio.create_task(function())
    for _ in range(steps):
        await asyncio.sleep(0)
    task.cancel()
    await asyncio.wait([task])
    assert task.cancelled()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("run_async", "cancel_after"),
    [("trio", cancel_scope_after), ("asyncio", cancel_scope_after), ("asyncio", cancel_task_after)],
    indirect=["run_async"],
)
def test_cancellation_at_any_step_leaks_no_connection_and_no_turn(served, run_async, cancel_after, set_constant):
    set_constant("pool.MAX_TURNS", 1)
    set_constant("pool.TURN_SECONDS", math.inf)
    run = served.client.trigger("greet", not_before=LATER)

    async def main():
        async with AsyncClient(served.url) as client:
            for steps in range(80):
                await cancel_after(steps, partial(client.wait, run))
            return await client.get(run)

    before = open_files()
    assert run_async(main).status == "Queued"
    gc.collect()  # a socket that was left open would warn
    assert open_files() <= before


@pytest.mark.release_check
@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_thousands_of_tasks_wait_within_the_limit_for_one_address(tmp_path, backend):
    reasons, retries = [], []

    async def call(client, run):
        reasons.append((await client.wait(run)).reason)

    async def main():
        async with AsyncClient(proxy.url, on_retry=retries.append) as client, anyio.create_task_group() as tasks:
            await client.pause_queue("greet")
            for created in (await client.request("POST", "/jobs", [{"Name": "greet"}] * 2000)).body:
                tasks.start_soon(call, client, f"greet/{created['Id']}")
            for count in range(190, 2000, 200):
                await anyio.to_thread.run_sync(proxy.until_listed, count)
            assert len(proxy.open) < 100
            await client.cancel_runs(job="greet")
            tasks.cancel_scope.deadline = anyio.current_time() + 10 * HANG_SECONDS

    with node(tmp_path, {"greet": {"Command": ["true"]}}) as served, recording_proxy(served) as proxy:
        anyio.run(main, backend=backend)
    assert (reasons, retries) == (["Cancelled"] * 2000, [])
