"""A node does its other work between the steps of a long read, however many callers ask."""

from collections import Counter
from itertools import groupby

import pytest
import trio

from slimjobs.core.machine.stepping import StepBudget
from slimjobs.core.node import state_reads
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, running
from tests.http.support.live_node import live_node

JOBS = [(f"job-{number}", Definition(image="job:1")) for number in range(20)]


@pytest.mark.parametrize("path", ["/attention", "/metrics"])
async def test_concurrent_reads_take_their_steps_one_read_after_another(monkeypatch, path):
    passes = 0
    steps = []

    def end_step(budget, visits=1):
        steps.append((budget, passes))
        return (None,)

    async def count_passes():
        nonlocal passes
        while True:
            passes += 1
            await trio.lowlevel.checkpoint()

    async def read(limit):
        response = await client.get(f"{path}?limit={limit}")
        assert response.status == 200

    async with live_node(JOBS) as live, running(live.node, ApiSettings(trusted_networks=LOOPBACK)) as client:
        monkeypatch.setattr(StepBudget, "spend", end_step)
        monkeypatch.setattr(state_reads, "JOINED_STEP_SECONDS", 0)  # as if each step were long
        async with trio.open_nursery() as background:
            background.start_soon(count_passes)
            async with trio.open_nursery() as readers:
                for limit in range(1, 9):
                    readers.start_soon(read, limit)
            background.cancel_scope.cancel()

    assert len(steps) >= len(JOBS)
    # Tasks run in any order within a pass, so two steps may see the same count.
    assert max(Counter(number for _, number in steps).values()) <= 2
    reads = [budget for budget, _ in groupby(budget for budget, _ in steps)]
    assert len(reads) == len(set(reads))
