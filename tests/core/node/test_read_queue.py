"""Reads behind a long queue ask for their read index together."""

import pytest
import trio
import trio.testing

from slimjobs.core.node.read_queue import GATHER_SECONDS, SHORT_QUEUE, ReadQueue


@pytest.fixture
def clock():
    return trio.testing.MockClock(autojump_threshold=0)


async def queue_of(length, nursery):
    """A queue whose only slot is taken, and for which so many reads wait. None of them releases its slot."""
    queue = ReadQueue(1)
    await queue.acquire()
    for _ in range(length):
        nursery.start_soon(queue.acquire)
    await trio.testing.wait_all_tasks_blocked()
    return queue


async def test_read_behind_a_short_queue_does_not_wait(clock, nursery):
    queue = await queue_of(SHORT_QUEUE, nursery)
    with trio.testing.assert_no_checkpoints():
        await queue.gather()


async def test_gathered_reads_go_on_once_the_queue_is_short(clock, nursery):
    queue = await queue_of(SHORT_QUEUE + 2, nursery)
    released = []

    async def read():
        await queue.gather()
        released.append(None)

    for _ in range(10):
        nursery.start_soon(read)
    await trio.testing.wait_all_tasks_blocked()
    queue.release()
    await trio.testing.wait_all_tasks_blocked()
    assert not released
    queue.release()
    await trio.testing.wait_all_tasks_blocked()
    assert len(released) == 10


async def test_gathered_reads_go_on_together_if_the_queue_stays_long(clock, nursery):
    queue = await queue_of(SHORT_QUEUE + 1, nursery)
    began = trio.current_time()
    waited = []

    async def read(delay):
        await trio.sleep(delay)
        await queue.gather()
        waited.append(trio.current_time() - began)

    async with trio.open_nursery() as readers:
        readers.start_soon(read, 0)
        readers.start_soon(read, GATHER_SECONDS / 2)
    assert waited == pytest.approx([GATHER_SECONDS, GATHER_SECONDS])


async def test_cancelled_reads_leave_the_queue(clock):
    async with trio.open_nursery() as waiting:
        queue = await queue_of(SHORT_QUEUE + 1, waiting)
        waiting.cancel_scope.cancel()
    with trio.testing.assert_no_checkpoints():
        await queue.gather()
