"""The memory of a node that lists as many finished Jobs as a generous `SlimFaas__MaxFinishedJobs` allows."""

from __future__ import annotations

from typing import Final

import trio

from slimjobs.core.supervisor.expiries import QUIET_SECONDS
from tests.bench.on_kubernetes.cluster import JOB_PREFIX, bench_cluster
from tests.bench.table import Row
from tests.support.processes import memory_mib

FINISHED: Final = 10_000
BATCH_SIZE: Final = 500


def main(finished: int = FINISHED) -> list[Row]:
    return trio.run(_measure, finished)


async def _measure(finished: int) -> list[Row]:
    async with bench_cluster(SlimFaas__MaxFinishedJobs=str(finished)) as cluster:
        runs = []
        for at in range(0, finished, BATCH_SIZE):
            runs += await cluster.request("POST", "/jobs", [{"Name": "once"}] * min(BATCH_SIZE, finished - at))
        for run in runs:
            await cluster.seen.complete.wait(JOB_PREFIX + run["Id"])
        await trio.sleep(2 * QUIET_SECONDS)  # the node now sets the TTLs of the last Jobs
        memory = f"{memory_mib(cluster.node.pid):.1f} MiB, {memory_mib(cluster.node.pid, 'VmHWM'):.1f}"
        return [Row(f"RSS of the node with {finished:,} finished Jobs, peak", memory, "under 76 MiB")]
