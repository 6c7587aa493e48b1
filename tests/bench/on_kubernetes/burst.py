"""A burst of runs on Kubernetes, beside the same Jobs that clients create directly.

    python -m tests.bench.on_kubernetes.burst [ROUNDS]

`CAP` clients start all Jobs without waiting for any. No Job is deleted during the measurement.
"""

from __future__ import annotations

import statistics
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Final

import trio

from tests.bench.contenders import ratio
from tests.bench.on_kubernetes.cluster import CAP, BenchCluster, bench_cluster
from tests.bench.on_kubernetes.sustained import AIM, ROUNDS, TIMEOUT_SECONDS
from tests.bench.table import Row, at_least, print_table

TITLE: Final = "A burst on Kubernetes, beside Jobs created directly"
JOBS: Final = 1000


def main(rounds: int = ROUNDS) -> list[Row]:
    return trio.run(_measure, rounds)


async def _measure(rounds: int) -> list[Row]:
    ours: list[float] = []
    direct: list[float] = []
    async with bench_cluster(SlimFaas__MaxFinishedJobs=str(rounds * JOBS)) as cluster:
        loads = [("slimjobs", cluster.trigger, ours), ("direct", cluster.create_job, direct)]
        for number in range(rounds):
            for name, start_job, rates in loads:
                rates.append(await _jobs_per_second(cluster, start_job))
                print(f"  {number + 1}/{rounds}, {name}: {rates[-1]:.1f} /s", file=sys.stderr)
            loads.reverse()
    share = ratio(ours, direct)
    measured = f"{statistics.median(ours):.1f} /s beside {statistics.median(direct):.1f}: {share:.2f} times"
    return [Row(f"{JOBS:,} Jobs that end at once, cap {CAP}", measured, at_least(AIM, share, "the direct Jobs"))]


async def _jobs_per_second(cluster: BenchCluster, start_job: Callable[[], Awaitable[str]]) -> float:
    """From the first request until the last Job is complete."""
    start, names = time.time(), list[str]()

    async def client() -> None:
        for _ in range(JOBS // CAP):
            names.append(await start_job())

    with trio.fail_after(TIMEOUT_SECONDS):
        async with trio.open_nursery() as nursery:
            for _ in range(CAP):
                nursery.start_soon(client)
        end = max([await cluster.seen.complete.wait(name) for name in names])
    return len(names) / (end - start)


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
