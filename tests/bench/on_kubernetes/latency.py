"""How soon a run starts on an idle cluster, beside a Job created directly, and a schedule beside a CronJob."""

from __future__ import annotations

import statistics
import time
from collections.abc import Mapping
from typing import Final

import trio

from tests.bench.on_kubernetes.cluster import DIRECT, IMAGE, JOB_PREFIX, RESOURCES, BenchCluster, bench_cluster
from tests.bench.table import Row

SINGLE_RUNS: Final = 30
SCHEDULES: Final = 20
MINUTES: Final = 3
AFTER_A_MINUTE_SECONDS: Final = 5
EVERY_MINUTE: Final = "* * * * *"


def main(minutes: int = MINUTES) -> list[Row]:
    return trio.run(_measure, minutes)


async def _measure(minutes: int) -> list[Row]:
    async with bench_cluster() as cluster:
        return [*await _single_runs(cluster), await _schedules(cluster, minutes)]


async def _single_runs(cluster: BenchCluster) -> list[Row]:
    waits: dict[str, list[float]] = {"ours": [], "direct": [], "log": []}
    for _ in range(SINGLE_RUNS):
        started = time.time()
        name = await cluster.create_job()
        waits["direct"].append(await cluster.seen.running.wait(name) - started)
        await cluster.seen.complete.wait(name)

        name = await cluster.trigger()
        accepted, path, query = time.time(), f"/job/once/{name.removeprefix(JOB_PREFIX)}", ""
        while (await cluster.request("GET", path + query))["Status"] != "Succeeded":
            query = "?wait=10"
        waits["log"].append(time.time() - accepted)
        waits["ours"].append(await cluster.seen.running.wait(name) - accepted)
        await cluster.seen.complete.wait(name)
    ours, direct, log = (1000 * statistics.median(waits[each]) for each in ("ours", "direct", "log"))
    return [
        Row(
            "accept to pod running, p50, beside a Job created directly",
            f"{ours:.0f} ms beside {direct:.0f}: {ours - direct:+.0f}",
            "at most 30 ms more",
        ),
        Row("accept to Succeeded in the log, p50", f"{log:.0f} ms", "under 150 ms"),
    ]


async def _schedules(cluster: BenchCluster, minutes: int) -> Row:
    """Schedules of ours and as many CronJobs, all due in the same minutes."""
    for number in range(SCHEDULES):
        made = await cluster.api.call("POST", f"/apis/batch/v1/namespaces/{DIRECT}/cronjobs", _cron_job(number))
        assert made.status == 201, made
        await cluster.request("POST", "/job-schedules/once", {"Schedule": EVERY_MINUTE})
    first = (time.time() // 60 + 1) * 60
    await trio.sleep(first + 60 * (minutes - 1) + AFTER_A_MINUTE_SECONDS - time.time())
    late_ms: dict[str, list[float]] = {"once": [], "cron": []}
    for name, at in cluster.seen.created.times.items():
        if at >= first:
            late_ms[name.partition("-")[0]].append(1000 * (at % 60))
    assert [len(each) for each in late_ms.values()] == [SCHEDULES * minutes] * 2, late_ms
    what = f"{SCHEDULES} due at once, from their second to the Job seen: ours beside CronJobs"
    return Row(what, f"{_percentiles(late_ms['once'])} beside {_percentiles(late_ms['cron'])}", "")


def _percentiles(late_ms: list[float]) -> str:
    ordered = sorted(late_ms)
    return f"p50 {statistics.median(ordered):.0f} ms, p99 {ordered[int(0.99 * len(ordered))]:.0f} ms"


def _cron_job(number: int) -> Mapping[str, object]:
    resources = {"requests": RESOURCES, "limits": RESOURCES}
    container = {"name": "main", "image": IMAGE, "command": ["true"], "resources": resources}
    job = {"backoffLimit": 1, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    spec = {"schedule": EVERY_MINUTE, "jobTemplate": {"spec": job}, "successfulJobsHistoryLimit": 10}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": f"cron-{number}"}, "spec": spec}
