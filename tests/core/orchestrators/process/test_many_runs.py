"""Many runs at once leave nothing behind: no file descriptor, process, task or file."""

from __future__ import annotations

import gc
import os
from contextlib import suppress
from pathlib import Path

import pytest
import trio

from slimjobs.core.ports import Phase
from tests.core.orchestrators.process.support.world import descriptors, make_job, open_world
from tests.timing import until

RUNS = 200


def children_of_the_guard() -> int:
    """The number of this process's grandchildren. Its only child with children is the guard."""
    stats = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        with suppress(FileNotFoundError, ProcessLookupError):  # it has ended meanwhile
            stats.append(path.read_text())
    parents = {int(stat.split()[0]): int(stat.rpartition(")")[2].split()[1]) for stat in stats}
    return sum(parents.get(parent) == os.getpid() for parent in parents.values())


@pytest.mark.slow
async def test_200_concurrent_runs_leak_nothing(tmp_path: Path) -> None:
    async with open_world(tmp_path) as world:
        await world.run(make_job("true"))
        await until(lambda: children_of_the_guard() == 0)
        gc.collect()
        before, tasks = descriptors(), trio.lowlevel.current_statistics().tasks_living

        async def run_one() -> None:
            ended = await world.run(make_job("echo", "hello"))
            assert ended.phase is Phase.SUCCEEDED
            assert await world.output(ended) == b"hello\n"
            await world.expire(ended, 0)
            await world.gone(ended)

        async with trio.open_nursery() as nursery:
            for _ in range(RUNS):
                nursery.start_soon(run_one)
        await until(lambda: children_of_the_guard() == 0)
        gc.collect()
        assert descriptors() == before
        assert trio.lowlevel.current_statistics().tasks_living == tasks
        assert len(list((tmp_path / "objects").iterdir())) == 1
        assert len(list((tmp_path / "outputs").iterdir())) == 1
