"""Readers of a runner's output take turns, but not while they wait for the job."""

from contextlib import AsyncExitStack

import pytest
import trio

from slimjobs.core.orchestrators.output_turns import MAX_PARTS_AT_ONCE, output_turns
from slimjobs.core.orchestrators.process.outputs.reading import OutputStream
from slimjobs.core.orchestrators.shared.remote import open_remote
from slimjobs.core.ports import OutputMissing
from slimjobs.core.ports.output import OutputQuery
from tests.core.orchestrators.shared.support.shared_world import WithoutServices, free_address, served
from tests.timing import until

READERS = 2 * MAX_PARTS_AT_ONCE


class SilentAtFirst(WithoutServices):
    def __init__(self):
        self.readers, self.writes = 0, trio.Event()

    async def output(self, *_):
        self.readers += 1
        await self.writes.wait()
        yield b"text"


async def test_reads_of_the_disk_wait_for_a_turn():
    def open_output():
        raise OutputMissing("it was read")

    async def read():
        with pytest.raises(OutputMissing):
            await anext(OutputStream(open_output, OutputQuery("name", "uid"), None))

    output_turns().total_tokens = 1
    async with trio.open_nursery() as nursery, output_turns():
        nursery.start_soon(read)
        await until(lambda: output_turns().statistics().tasks_waiting == 1)


async def test_readers_of_a_shared_runner_take_a_turn_once_output_arrives():
    runner, read, turns = SilentAtFirst(), [], output_turns()
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(served(runner, address := stack.enter_context(free_address())))
        remote = await stack.enter_async_context(open_remote(address))

        async def follow():
            read.append([chunk async for chunk in remote.output("name", "uid", None, None, True)])

        async with trio.open_nursery() as nursery:
            for _ in range(READERS):
                nursery.start_soon(follow)
            await until(lambda: runner.readers == READERS and not turns.borrowed_tokens)
            turns.total_tokens = 1
            async with turns:
                runner.writes.set()
                await until(lambda: turns.statistics().tasks_waiting == READERS)
    assert read == [[b"text"]] * READERS
