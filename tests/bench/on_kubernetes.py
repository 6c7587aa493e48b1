"""Runs as Jobs on a real control plane, compared with the same Jobs that the same client creates directly, one by one.

The latter are in a namespace of their own, where the node does not see them. An administrator watches both, so that
"running" and "complete" mean the same for both. The node has the rights of the manifests, so that the API server's
audit log shows its requests.
"""

from __future__ import annotations

import re
import statistics
import tempfile
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final

import msgspec
import trio

from slimjobs.client import Client
from slimjobs.core.orchestrators.kubernetes.access import KubeconfigAccess
from slimjobs.core.orchestrators.kubernetes.api import Api, open_api
from slimjobs.core.orchestrators.kubernetes.manifest import JsonObject, manifest
from slimjobs.core.orchestrators.kubernetes.watch import FullList, Put, ResourceKind, list_and_watch
from slimjobs.core.orchestrators.ports import Job
from slimjobs.core.supervisor.expiries import QUIET_SECONDS
from slimjobs.eventlog.events.definitions import Definition, Resources
from slimjobs.eventlog.events.runs import RunId
from tests.bench.cpu_time import processor_seconds
from tests.bench.served import Served
from tests.bench.table import Row, with_result
from tests.cluster.control_plane import ControlPlane, control_plane
from tests.deploy.support.nodes import configuration
from tests.e2e.support.manifests import DEMO, apply, built, one
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.node_pods import ACCOUNT, only_pod

RUNS: Final = 1000
GOAL_RATIO: Final = 0.85
ROUNDS: Final = 3
CAP: Final = 50
TTL_SECONDS: Final = 36_000
SINGLE_RUNS: Final = 30
FINISHED: Final = 10_000
BATCH_SIZE: Final = 500
SCHEDULES: Final = 20
MINUTES: Final = 3
MINUTE_MS: Final = 60_000
AFTER_A_MINUTE_SECONDS: Final = 5
NAMESPACE: Final = "slimfaas-demo"
DIRECT: Final = "direct"
"""The namespace without a node."""

JOBS: Final = f"/apis/batch/v1/namespaces/{DIRECT}/jobs"
CRON_JOBS: Final = f"/apis/batch/v1/namespaces/{DIRECT}/cronjobs"
IMAGE: Final = "axaguildev/fibonacci-batch:latest"
RESOURCES: Final = {"cpu": "1m", "memory": "1Mi"}
WRITES: Final = ("create", "update", "patch", "delete")
_WRITTEN: Final = re.compile(r'apiserver_request_total\{.*verb="(POST|PUT|PATCH|DELETE)"')


class _Meta(msgspec.Struct):
    name: str
    labels: dict[str, str] = {}


class _Condition(msgspec.Struct):
    type: str
    status: str = ""


class _Status(msgspec.Struct):
    phase: str = ""
    conditions: tuple[_Condition, ...] = ()


class _Object(msgspec.Struct):
    metadata: _Meta
    status: _Status = msgspec.field(default_factory=_Status)


class JobObserver:
    """When each Job was first seen, by name.

    `there`: when it existed, in Unix ms. `running`, `complete`: on the monotonic clock.
    """

    def __init__(self) -> None:
        self.there: dict[str, int] = {}
        self.running: dict[str, float] = {}
        self.complete: dict[str, float] = {}
        self._changed = trio.Event()

    async def watch(self, api: Api) -> None:
        """Watch Jobs and pods, for ever."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._watch, api, "/apis/batch/v1/jobs", self._take_job)
            nursery.start_soon(self._watch, api, "/api/v1/pods", self._take_pod)

    async def until(self, when: dict[str, float], names: list[str]) -> float:
        """Wait until all these names are in `when`. Returns the latest of their times."""
        while not all(name in when for name in names):
            await self._changed.wait()
        return max(when[name] for name in names)

    async def _watch(self, api: Api, path: str, take: Callable[[_Object], None]) -> None:
        async for event in list_and_watch(api, ResourceKind(path, _Object)):
            for each in event.items if isinstance(event, FullList) else [event.item] if isinstance(event, Put) else []:
                take(each)
            self._changed.set()
            self._changed = trio.Event()

    def _take_job(self, job: _Object) -> None:
        self.there.setdefault(job.metadata.name, time.time_ns() // 1_000_000)
        if any(each.type == "Complete" and each.status == "True" for each in job.status.conditions):
            self.complete.setdefault(job.metadata.name, time.monotonic())

    def _take_pod(self, pod: _Object) -> None:
        if pod.status.phase == "Running":
            self.running.setdefault(pod.metadata.labels["job-name"], time.monotonic())


class BenchCluster:
    """The control plane, the node, and the administrator's observations."""

    def __init__(self, plane: ControlPlane, node: Served, api: Api, seen: JobObserver) -> None:
        self.plane = plane
        self.node = node
        self.api = api
        self.seen = seen
        self._made = 0

    @property
    def client(self) -> Client:
        return self.node.client

    async def trigger(self, count: int) -> list[str]:
        """Trigger this many runs, in batches. Returns the names of their Jobs."""
        names = []
        for at in range(0, count, BATCH_SIZE):
            lines = [{"Name": "once"}] * min(BATCH_SIZE, count - at)
            body = (await trio.to_thread.run_sync(self.client.request, "POST", "/jobs", lines)).body
            names += [f"once-slimfaas-job-{each['Id']}" for each in body]
        return names

    async def create(self, count: int) -> list[str]:
        """Create this many Jobs like those of runs, but not suspended."""
        return [await self._create(_same_job) for _ in range(count)]

    async def create_least(self, count: int) -> list[str]:
        """Create this many Jobs with nothing but what they need."""
        return [await self._create(_least_job) for _ in range(count)]

    async def _create(self, job: Callable[[str], JsonObject]) -> str:
        self._made += 1
        name = f"direct-{self._made}"
        response = await self.api.call("POST", JOBS, job(name))
        assert response.status == 201, response
        return name

    async def until_quiet(self) -> None:
        """Wait until nothing is written any more, such as the expiries of runs."""
        before, now = -1, await _writes_of_all(self.api)
        while now > before:
            await trio.sleep(QUIET_SECONDS + 1)
            before, now = now, await _writes_of_all(self.api)


def _same_job(name: str) -> JsonObject:
    """The Job of a run, under this name, but it starts at once."""
    definition = Definition(image=IMAGE, command=("true",), resources=Resources(RESOURCES, RESOURCES))
    job = manifest(Job(name, NAMESPACE, RunId(bytes(10)), "once", "", definition))
    return {**job, "spec": msgspec.convert(job["spec"], JsonObject) | {"suspend": False}}


def _least_job(name: str) -> JsonObject:
    resources = {"requests": RESOURCES, "limits": RESOURCES}
    container = {"name": "main", "image": IMAGE, "command": ["true"], "resources": resources}
    spec = {"backoffLimit": 1, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name}, "spec": spec}


def main() -> list[Row]:
    return trio.run(_measure)


async def _measure() -> list[Row]:
    async with _world() as world:
        alone = await _alone(world)
        scheduled = await _schedules(world)
        audit_start = len(world.plane.audit())
        ours, direct, least = await _rates(world)
        writes, reads = _node_requests(world, audit_start)
        runs, ratio = ROUNDS * RUNS, direct.seconds / ours.seconds
        if (left := FINISHED - sum(name.startswith("once-") for name in world.seen.complete)) > 0:
            await world.seen.until(world.seen.complete, await world.trigger(left))
            await world.until_quiet()
        return [
            Row(
                f"{RUNS:,} runs of a job that ends at once, cap {CAP}, complete/s beside the same Jobs made directly",
                f"{runs / ours.seconds:.1f} beside {runs / direct.seconds:.1f}: {ratio:.2f} times",
                with_result(
                    f"at least {GOAL_RATIO} times", ratio >= GOAL_RATIO, "for a run takes three writes instead of one"
                ),
            ),
            Row(
                "  beside Jobs made directly with nothing but an image, a command and resources",
                f"{runs / least.seconds:.1f}: {least.seconds / ours.seconds:.2f} times",
                "",
            ),
            Row(
                "  beside the same Jobs by processor time, with the expiries: an estimate for lasting load",
                f"{direct.cluster / (ours.node + ours.cluster):.2f} times",
                "",
            ),
            *alone,
            *scheduled,
            Row("API writes a run", f"{writes / runs:.3f}", "3"),
            Row("other requests meanwhile", f"{reads}", "no polling"),
            Row("a run takes, ours", ours.row(), ""),
            Row("the same Job created directly takes", direct.row(), ""),
            Row("a Job with the least that it needs takes", least.row(), ""),
            Row(
                f"RSS of the node with {FINISHED:,} finished Jobs, peak",
                f"{world.node.rss_mib():.1f} MiB, {world.node.peak_mib():.1f}",
                "under 76 MiB",
            ),
        ]


class _Cost(msgspec.Struct):
    """The cost of many runs: the seconds until they were complete, all writes, and processor seconds."""

    seconds: float = 0.0
    writes: int = 0
    node: float = 0.0
    cluster: float = 0.0

    def row(self) -> str:
        runs = ROUNDS * RUNS
        node, cluster = (1000 * each / runs for each in (self.node, self.cluster))
        return f"{self.writes / runs:.1f} writes, {node:.0f} ms of the node, {cluster:.0f} ms of the cluster"


async def _rates(world: BenchCluster) -> tuple[_Cost, _Cost, _Cost]:
    """The cost of our runs, of the same Jobs created directly, and of the least that is a Job, in alternating rounds.

    Runs expire after a round, and the next one waits for that.
    """
    spent = {world.trigger: _Cost(), world.create: _Cost(), world.create_least: _Cost()}
    for first in range(ROUNDS):
        for make, cost in [*spent.items()][first:] + [*spent.items()][:first]:
            before = await _so_far(world)
            cost.seconds += await world.seen.until(world.seen.complete, await make(RUNS)) - before.seconds
            await world.until_quiet()
            after = await _so_far(world)
            cost.writes += after.writes - before.writes
            cost.node += after.node - before.node
            cost.cluster += after.cluster - before.cluster
    return spent[world.trigger], spent[world.create], spent[world.create_least]


async def _so_far(world: BenchCluster) -> _Cost:
    parts = sum(processor_seconds(part.pid) for part in world.plane.components.values())
    writes = await _writes_of_all(world.api)
    return _Cost(time.monotonic(), writes, processor_seconds(world.node.pid), parts)


async def _alone(world: BenchCluster) -> list[Row]:
    """Single runs on an idle system."""
    waits: dict[str, list[float]] = {"ours": [], "direct": [], "log": []}
    for _ in range(SINGLE_RUNS):
        started = time.monotonic()
        [name] = await world.create(1)
        waits["direct"].append(await world.seen.until(world.seen.running, [name]) - started)
        await world.seen.until(world.seen.complete, [name])
        run = (await trio.to_thread.run_sync(world.client.request, "POST", "/job/once", {})).body["Id"]
        accepted = time.monotonic()
        await trio.to_thread.run_sync(_until_succeeded, world.client, f"/job/once/{run}")
        waits["log"].append(time.monotonic() - accepted)
        name = f"once-slimfaas-job-{run}"
        waits["ours"].append(await world.seen.until(world.seen.running, [name]) - accepted)
        await world.seen.until(world.seen.complete, [name])
    ours, direct, log = (1000 * statistics.median(waits[each]) for each in ("ours", "direct", "log"))
    return [
        Row(
            "accept to pod running, p50, beside a Job created directly",
            f"{ours:.0f} ms beside {direct:.0f}: {ours - direct:+.0f}",
            "at most 30 ms more",
        ),
        Row("accept to Succeeded in the log, p50", f"{log:.0f} ms", "under 150 ms"),
    ]


async def _schedules(world: BenchCluster) -> list[Row]:
    """Schedules of ours and as many CronJobs, all due in the same minutes."""
    body = {"Schedule": "* * * * *"}
    for number in range(SCHEDULES):
        made = await world.api.call("POST", CRON_JOBS, _cron_job(f"cron-{number}"))
        assert made.status == 201, made
        await trio.to_thread.run_sync(world.client.request, "POST", "/job-schedules/once", body)
    first = time.time_ns() // 1_000_000 // MINUTE_MS * MINUTE_MS + MINUTE_MS
    known, minutes = {*world.seen.there}, [first + number * MINUTE_MS for number in range(MINUTES)]
    await trio.sleep((minutes[-1] - time.time_ns() // 1_000_000) / 1000 + AFTER_A_MINUTE_SECONDS)
    late: dict[str, list[int]] = {"once": [], "cron": []}
    for name, at in world.seen.there.items():
        if name not in known:
            late[name.partition("-")[0]].append(at - max(minute for minute in minutes if minute <= at))
    assert [len(each) for each in late.values()] == [SCHEDULES * MINUTES] * 2, late
    for number in range(SCHEDULES):
        await world.api.call("DELETE", f"{CRON_JOBS}/cron-{number}")
    rows = (await trio.to_thread.run_sync(world.client.request, "GET", "/job-schedules/once")).body
    for row in rows:
        await trio.to_thread.run_sync(world.client.request, "DELETE", f"/job-schedules/once/{row['Id']}")
    what = f"{SCHEDULES} due at once, from their second to the Job seen: ours beside CronJobs"
    return [Row(what, f"{_percentiles(late['once'])} beside {_percentiles(late['cron'])}", "")]


def _percentiles(late: list[int]) -> str:
    ordered = sorted(late)
    return f"p50 {statistics.median(ordered):.0f} ms, p99 {ordered[int(0.99 * len(ordered))]} ms"


def _cron_job(name: str) -> Mapping[str, object]:
    job = {"spec": _least_job(name)["spec"]}
    spec = {"schedule": "* * * * *", "jobTemplate": job, "successfulJobsHistoryLimit": 10}
    return {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec}


def _until_succeeded(client: Client, path: str) -> None:
    status = client.request("GET", path).body["Status"]
    while status != "Succeeded":
        status = client.request("GET", f"{path}?wait=10").body["Status"]


def _node_requests(world: BenchCluster, since: int) -> tuple[int, int]:
    """The writes and the other requests of the node, according to the API server."""
    user = f"system:serviceaccount:{NAMESPACE}:{ACCOUNT}"
    verbs = Counter(
        each["verb"]
        for each in world.plane.audit()[since:]
        if each["user"]["username"] == user and not (each["verb"] == "watch" and each["stage"] == "ResponseComplete")
    )
    writes = sum(verbs[verb] for verb in WRITES)
    return writes, verbs.total() - writes


async def _writes_of_all(api: Api) -> int:
    """All writes so far, according to the API server. Leases are left out, since they are always written."""
    exposed = (await api.get("/metrics")).body.decode()
    return sum(
        int(float(line.rpartition(" ")[2]))
        for line in exposed.splitlines()
        if _WRITTEN.match(line) and 'resource="leases"' not in line
    )


@asynccontextmanager
async def _world() -> AsyncIterator[BenchCluster]:
    with tempfile.TemporaryDirectory(dir=".") as directory, control_plane(Path(directory) / "plane") as plane:
        objects, admin = built(DEMO), plane.api("admin")
        named = [("Namespace", NAMESPACE), ("ServiceAccount", ACCOUNT), ("Role", ACCOUNT), ("RoleBinding", ACCOUNT)]
        direct = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": DIRECT}}
        apply(admin, [*(one(objects, *each) for each in named), direct])
        for namespace in (NAMESPACE, DIRECT):
            await_account(admin, namespace)
        resources = {"Requests": RESOURCES, "Limits": RESOURCES}
        once = {"Image": IMAGE, "Command": ["true"], "NumberParallelJob": CAP, "TtlSecondsAfterFinished": TTL_SECONDS}
        settings = {
            "SlimFaas__JobsConfiguration": configuration({"once": {**once, "Resources": resources}}),
            "SlimFaas__HttpPort": "0",
            "SlimFaas__MaxFinishedJobs": str(FINISHED),
            "SlimData__Peers": "slimfaas-0=127.0.0.1:3262",
        }
        with only_pod(plane, NAMESPACE, {}, Path(directory) / "pod", **settings) as node:
            async with (
                open_api(KubeconfigAccess(str(plane.kubeconfig("admin")))) as api,
                trio.open_nursery() as nursery,
            ):
                seen = JobObserver()
                nursery.start_soon(seen.watch, api)
                yield BenchCluster(plane, Served(node.port, node.pid), api, seen)
                nursery.cancel_scope.cancel()
