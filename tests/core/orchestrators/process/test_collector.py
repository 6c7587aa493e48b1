"""When objects are collected."""

from __future__ import annotations

from itertools import count

import msgspec
import trio

from slimjobs.core.orchestrators.process.collector import Collector
from slimjobs.core.orchestrators.process.states import Program, RunObject, Stage
from slimjobs.eventlog.events.runs import RunId


# It took the runner down, and all its jobs with it, after minutes or weeks.
async def test_object_due_between_clock_reads_is_collected() -> None:
    collected, readings = trio.Event(), count(step=1_500)

    async def remove(name: str, uid: str) -> None:
        collected.set()

    collector = Collector(remove, readings.__next__)
    ended = RunObject("name", "uid", "cluster", RunId(bytes(10)), "", Program(("true",)), Stage.SUCCEEDED)
    collector.schedule(msgspec.structs.replace(ended, ended_at_ms=0, ttl_seconds=1))
    with trio.fail_after(5):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(collector.run)
            await collected.wait()
            nursery.cancel_scope.cancel()
