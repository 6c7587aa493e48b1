"""What `SlimFaas__GatePods` adds to a run: latency, processor time and writes.

Two clusters, one with gates and one without, take turns run by run. So both see the same load on the machine.
"""

from __future__ import annotations

import statistics
import time
from typing import Final

import trio

from tests.bench.cpu_time import processor_seconds
from tests.bench.on_kubernetes.cluster import BenchCluster, bench_cluster
from tests.bench.on_kubernetes.sustained import node_requests, plane_seconds
from tests.bench.table import Row, print_table

TITLE: Final = "Runs on Kubernetes with gates, beside runs without"
WARM_UP, RUNS = 3, 30
FIGURES: Final = ("cluster's processor time, ms", "node's processor time, ms", "writes")


def main() -> list[Row]:
    return trio.run(_measure)


async def _measure() -> list[Row]:
    async with bench_cluster(2) as gated, bench_cluster(2, SlimFaas__GatePods="false") as plain:
        clusters = gated, plain
        await _take_turns(clusters, WARM_UP)
        before = [_totals(each) for each in clusters]
        waits = await _take_turns(clusters, RUNS)
        after = [_totals(each) for each in clusters]
    figures = {"trigger to pod running, p50, ms": [1000 * statistics.median(each) for each in waits]}
    for at, name in enumerate(FIGURES):
        figures[name] = [(end[at] - start[at]) / RUNS for start, end in zip(before, after, strict=True)]
    return [Row(name, f"{ours:.1f} beside {other:.1f}", "") for name, (ours, other) in figures.items()]


async def _take_turns(clusters: tuple[BenchCluster, ...], runs: int) -> list[list[float]]:
    """For each cluster, the seconds until each pod ran. Returns when all Jobs are gone."""
    waits: dict[BenchCluster, dict[str, float]] = {each: {} for each in clusters}
    for cluster in clusters * runs:
        started = time.time()
        name = await cluster.trigger()
        waits[cluster][name] = await cluster.seen.running.wait(name) - started
        await trio.sleep(0.1)
    for cluster, names in waits.items():
        for name in names:
            await cluster.seen.deleted.wait(name)
    return [list(each.values()) for each in waits.values()]


def _totals(cluster: BenchCluster) -> tuple[float, float, int]:
    return 1000 * plane_seconds(cluster), 1000 * processor_seconds(cluster.node.pid), node_requests(cluster, 0)[0]


if __name__ == "__main__":
    print_table(TITLE, main())
