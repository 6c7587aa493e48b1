"""An iterator with a task behind it, which ends when nobody is left to take its items."""

from __future__ import annotations

import gc
import threading
from collections.abc import AsyncIterator

import pytest
import trio
import trio.testing

from slimjobs.core.orchestrators.kubernetes.api_server.pump import Pump, Send


class Source:
    """Counts for ever, or up to `end`."""

    def __init__(self, end: int | None = None) -> None:
        self.ended = trio.Event()
        self.given = 0
        self._end = end

    async def produce(self, send: Send[int]) -> None:
        try:
            while self._end is None or self.given < self._end:
                await send(self.given)
                self.given += 1
        finally:
            self.ended.set()


@pytest.fixture
async def owner() -> AsyncIterator[trio.Nursery]:
    """The nursery of the tasks. It must be empty at the end."""
    async with trio.open_nursery() as nursery:
        yield nursery
        with trio.fail_after(5):
            while nursery.child_tasks:  # noqa: ASYNC110  # a nursery has no event for being empty
                await trio.sleep(0.001)


async def test_items_are_pulled_in_order(owner: trio.Nursery) -> None:
    source = Source(3)
    pump = Pump(owner, source.produce)
    await trio.testing.wait_all_tasks_blocked()
    assert source.given == 0
    assert [await pump.next() for _ in range(3)] == [0, 1, 2]
    with pytest.raises(trio.EndOfChannel):
        await pump.next()


async def test_buffer_is_bounded_and_drained_together(owner: trio.Nursery) -> None:
    source = Source()
    pump = Pump(owner, source.produce, buffer_size=3)
    await trio.testing.wait_all_tasks_blocked()
    assert source.given == 3
    with trio.testing.assert_no_checkpoints():
        assert [await pump.next() for _ in range(3)] == [0, 1, 2]
    assert [await pump.next() for _ in range(7)] == [*range(3, 10)]
    pump.close()


async def test_cancelled_read_loses_nothing(owner: trio.Nursery) -> None:
    gate = trio.Event()

    async def give(send: Send[str]) -> None:
        await gate.wait()
        await send("late")

    pump = Pump(owner, give)
    with trio.move_on_after(0) as scope:
        await pump.next()
    assert scope.cancelled_caught
    gate.set()
    assert await pump.next() == "late"


async def test_reader_task_may_change(owner: trio.Nursery) -> None:
    pump = Pump(owner, Source().produce)
    taken: list[int] = []

    async def take() -> None:
        taken.append(await pump.next())

    for _ in range(3):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(take)
    assert taken == [0, 1, 2]
    pump.close()


async def test_close_ends_the_source(owner: trio.Nursery) -> None:
    source = Source()
    pump = Pump(owner, source.produce)
    assert await pump.next() == 0
    pump.close()
    pump.close()
    await source.ended.wait()


async def test_item_after_close_ends_the_source_quietly(owner: trio.Nursery) -> None:
    has_arrived, ended = trio.Event(), trio.Event()

    async def watch(send: Send[str]) -> None:
        with trio.CancelScope(shield=True):  # like a read that has succeeded already
            await has_arrived.wait()
        try:
            await send("late")
        except trio.Cancelled:
            ended.set()
            raise

    async def give(send: Send[str]) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(watch, send)

    Pump(owner, give, buffer_size=1).close()
    await trio.testing.wait_all_tasks_blocked()
    has_arrived.set()
    await trio.testing.wait_all_tasks_blocked()
    assert ended.is_set()


async def test_last_reference_ends_the_source(owner: trio.Nursery) -> None:
    source = Source()
    pump = Pump(owner, source.produce)
    assert await pump.next() == 0
    del pump
    gc.collect()
    await source.ended.wait()


async def test_last_reference_may_drop_in_any_thread(owner: trio.Nursery) -> None:
    source = Source()
    kept = [Pump(owner, source.produce)]
    thread = threading.Thread(target=kept.clear)
    thread.start()
    await trio.to_thread.run_sync(thread.join)
    await source.ended.wait()


def test_last_reference_may_drop_after_the_loop() -> None:
    kept: list[Pump[int]] = []

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            kept.append(Pump(nursery, Source().produce))
            nursery.cancel_scope.cancel()

    trio.run(main)
    kept.clear()
