"""A real control plane with one node of ours, and a namespace without a node for Jobs that are created directly.

The node has the rights of the manifests, so that the API server's audit log shows its requests.
"""

from __future__ import annotations

import itertools
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from slimjobs.core.orchestrators.kubernetes.api_server.access import KubeconfigAccess
from slimjobs.core.orchestrators.kubernetes.api_server.api import Api, open_api
from slimjobs.core.orchestrators.kubernetes.runs.manifest import JsonObject, manifest
from slimjobs.core.ports import Job
from slimjobs.eventlog.events.definitions import Definition, Resources
from slimjobs.eventlog.events.runs import RunId
from tests.bench.on_kubernetes.observer import JobObserver
from tests.cluster.control_plane import ControlPlane, control_plane
from tests.e2e.support.manifests import DEMO, apply, built, one
from tests.e2e.support.namespaces import await_account
from tests.e2e.support.node_pods import ACCOUNT, only_pod
from tests.support.nodes import Node, configuration
from tests.support.ports import LOOPBACK, free_port

CAP: Final = 50
NAMESPACE: Final = "slimfaas-demo"
DIRECT: Final = "direct"
IMAGE: Final = "axaguildev/fibonacci-batch:latest"
RESOURCES: Final = {"cpu": "1m", "memory": "1Mi"}
JOB_PREFIX: Final = "once-slimfaas-job-"
"""The name of a run's Job is this and its id."""


class BenchCluster:
    """The control plane, the node, and the administrator's observations. The node's job `once` ends at once."""

    def __init__(self, plane: ControlPlane, node: Node, api: Api, seen: JobObserver, ttl_seconds: int) -> None:
        self.plane = plane
        self.node = node
        self.api = api
        self.seen = seen
        self._ttl_seconds = ttl_seconds
        self._client = node.client
        self._numbers = itertools.count()

    async def request(self, method: str, path: str, body: object = None) -> Any:
        """The body of the node's response."""
        return (await trio.to_thread.run_sync(self._client.request, method, path, body)).body

    async def trigger(self) -> str:
        """Trigger a run. Returns the name of its Job."""
        return JOB_PREFIX + (await self.request("POST", "/job/once", {}))["Id"]

    async def create_job(self) -> str:
        """Create a Job like that of a run, but not suspended, and with its TTL from the start. Returns its name."""
        name = f"direct-{next(self._numbers)}"
        definition = Definition(image=IMAGE, command=("true",), resources=Resources(RESOURCES, RESOURCES))
        job = manifest(Job(name, NAMESPACE, RunId(bytes(10)), "once", "", definition))
        changes = {"suspend": False, "ttlSecondsAfterFinished": self._ttl_seconds}
        job = {**job, "spec": msgspec.convert(job["spec"], JsonObject) | changes}
        response = await self.api.call("POST", f"/apis/batch/v1/namespaces/{DIRECT}/jobs", job)
        assert response.status == 201, response
        return name


@asynccontextmanager
async def bench_cluster(ttl_seconds: int = 36_000, **more_settings: str) -> AsyncIterator[BenchCluster]:
    """A new control plane and a node. Ended Jobs stay for this long."""
    with tempfile.TemporaryDirectory(dir=".") as directory, control_plane(Path(directory) / "plane") as plane:
        objects, admin = built(DEMO), plane.api("admin")
        named = [("Namespace", NAMESPACE), ("ServiceAccount", ACCOUNT), ("Role", ACCOUNT), ("RoleBinding", ACCOUNT)]
        direct = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": DIRECT}}
        apply(admin, [*(one(objects, *each) for each in named), direct])
        for namespace in (NAMESPACE, DIRECT):
            await_account(admin, namespace)
        resources = {"Requests": RESOURCES, "Limits": RESOURCES}
        once = {"Image": IMAGE, "Command": ["true"], "NumberParallelJob": CAP, "TtlSecondsAfterFinished": ttl_seconds}
        settings = {
            "SlimFaas__JobsConfiguration": configuration({"once": {**once, "Resources": resources}}),
            "SlimFaas__HttpPort": "0",
            "SlimData__Peers": f"slimfaas-0={LOOPBACK}:{free_port()}",
            **more_settings,
        }
        with only_pod(plane, NAMESPACE, {}, Path(directory) / "pod", **settings) as node:
            async with (
                open_api(KubeconfigAccess(str(plane.kubeconfig("admin")))) as api,
                trio.open_nursery() as nursery,
            ):
                seen = JobObserver()
                nursery.start_soon(seen.watch_jobs, api)
                nursery.start_soon(seen.watch_pods, api)
                await seen.pods_listed.wait()  # or the first pod could run unseen
                yield BenchCluster(plane, node, api, seen, ttl_seconds)
                nursery.cancel_scope.cancel()
