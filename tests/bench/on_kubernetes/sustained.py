"""Runs on Kubernetes under sustained load, beside the same Jobs that a client creates directly.

    python -m tests.bench.on_kubernetes.sustained [ROUNDS [WINDOW_SECONDS]]

Both keep `CAP` Jobs active, and their Jobs have the same short TTL. Counting begins once the first `CAP` are
deleted, so that the window includes the cost of expiries and deletions. A turn ends when all its Jobs are gone.
"""

from __future__ import annotations

import math
import statistics
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, NamedTuple

import trio

from tests.bench.contenders import ratio
from tests.bench.cpu_time import processor_seconds
from tests.bench.on_kubernetes.cluster import CAP, NAMESPACE, BenchCluster, bench_cluster
from tests.bench.table import Row, at_least, print_table
from tests.e2e.support.node_pods import ACCOUNT

TITLE: Final = "Sustained load on Kubernetes, beside Jobs created directly"
AIM: Final = 0.85
ROUNDS: Final = 3
TTL_SECONDS: Final = 10
WINDOW_SECONDS: Final = 25
TIMEOUT_SECONDS: Final = 240
"""For the part of a turn that is outside its window."""

STEADY_SHARE: Final = 0.75
"""A window in which fewer Jobs are deleted than this share of the completed ones shows no steady state."""

WRITES: Final = ("create", "update", "patch", "delete")


class LoadTurn(NamedTuple):
    """The rates within the window. The numbers of Jobs and the processor time of each are of the whole turn."""

    completed_per_second: float
    deleted_per_second: float
    jobs: int
    never_complete: int
    cluster_ms: float
    node_ms: float


def main(rounds: int = ROUNDS, window_seconds: int = WINDOW_SECONDS) -> list[Row]:
    return trio.run(_measure, rounds, window_seconds)


async def _measure(rounds: int, window_seconds: int) -> list[Row]:
    ours: list[LoadTurn] = []
    direct: list[LoadTurn] = []
    async with bench_cluster(TTL_SECONDS) as cluster:
        loads = [("slimjobs", cluster.trigger, ours), ("direct", cluster.create_job, direct)]
        audit_start = len(cluster.plane.audit())
        for number in range(rounds):
            for name, start_job, turns in loads:
                turns.append(await _turn(cluster, start_job, window_seconds))
                print(f"  {number + 1}/{rounds}, {name}: {turns[-1].completed_per_second:.1f} /s", file=sys.stderr)
            loads.reverse()
        writes, others = node_requests(cluster, audit_start)

    share = ratio([each.completed_per_second for each in ours], [each.completed_per_second for each in direct])
    median, beside = _median(ours), _median(direct)
    is_steady = all(each.deleted_per_second >= STEADY_SHARE * each.completed_per_second for each in (median, beside))
    return [
        Row(
            f"Jobs that end at once, cap {CAP}, TTL {TTL_SECONDS} s: completed",
            f"{median.completed_per_second:.1f} /s beside {beside.completed_per_second:.1f}: {share:.2f} times",
            at_least(AIM, share, "the direct Jobs") if is_steady else "not judged: there was no steady state",
        ),
        Row(
            "deleted meanwhile",
            f"{median.deleted_per_second:.1f} /s beside {beside.deleted_per_second:.1f}",
            "about as many, in a steady state",
        ),
        Row("expired before they were complete, not counted", f"{sum(each.never_complete for each in ours)}", "0"),
        Row("processor time of a Job: cluster", f"{median.cluster_ms:.0f} ms beside {beside.cluster_ms:.0f}", ""),
        Row("processor time of a Job: node", f"{median.node_ms:.1f} ms", ""),
        Row("the node's writes for a run", f"{writes / sum(each.jobs for each in ours):.3f}", "4"),
        Row("its other requests meanwhile", f"{others}", "two reviews of its rights a minute"),
    ]


async def _turn(cluster: BenchCluster, start_job: Callable[[], Awaitable[str]], window_seconds: int) -> LoadTurn:
    """Each of `CAP` clients starts its next Job when the previous one has ended."""
    names: list[str] = []
    start = end = math.inf

    async def client() -> None:
        while time.time() < end:
            names.append(name := await start_job())
            await cluster.seen.ended.wait(name)

    cluster_before, node_before = plane_seconds(cluster), processor_seconds(cluster.node.pid)
    with trio.move_on_after(window_seconds + TIMEOUT_SECONDS):
        async with trio.open_nursery() as nursery:
            for _ in range(CAP):
                nursery.start_soon(client)
            await trio.sleep(TTL_SECONDS)  # no Job is deleted earlier
            for name in names[:CAP]:
                await cluster.seen.deleted.wait(name)
            start = time.time()
            end = start + window_seconds
        for name in names:
            await cluster.seen.deleted.wait(name)
    if left := [name for name in names if name not in cluster.seen.deleted.times]:
        raise TimeoutError(f"{len(left)} Jobs are not gone in time, such as {left[0]}")
    return LoadTurn(
        completed_per_second=cluster.seen.complete.count(start, end) / window_seconds,
        deleted_per_second=cluster.seen.deleted.count(start, end) / window_seconds,
        jobs=len(names),
        never_complete=sum(name not in cluster.seen.complete.times for name in names),
        cluster_ms=1000 * (plane_seconds(cluster) - cluster_before) / len(names),
        node_ms=1000 * (processor_seconds(cluster.node.pid) - node_before) / len(names),
    )


def _median(turns: Sequence[LoadTurn]) -> LoadTurn:
    return LoadTurn(*map(statistics.median, zip(*turns, strict=True)))


def plane_seconds(cluster: BenchCluster) -> float:
    return sum(processor_seconds(component.pid) for component in cluster.plane.components.values())


def node_requests(cluster: BenchCluster, since: int) -> tuple[int, int]:
    """The writes and the other requests of the node, according to the API server."""
    user = f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}"
    verbs = Counter(
        "review" if each.get("objectRef", {}).get("resource") == "selfsubjectaccessreviews" else each["verb"]
        for each in cluster.plane.audit()[since:]
        if each["user"]["username"] == user and not (each["verb"] == "watch" and each["stage"] == "ResponseComplete")
    )
    writes = sum(verbs[verb] for verb in WRITES)
    return writes, verbs.total() - writes


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
