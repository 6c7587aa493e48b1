"""Discovery on a real API server: CronJobs are created, changed, broken and deleted, and services scale."""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.access import find_access
from slimjobs.core.orchestrators.kubernetes.api_server.api import open_api
from slimjobs.core.orchestrators.kubernetes.discovery.discovery import KubernetesDiscovery, open_discovery
from tests.cluster.api import AdminApi
from tests.cluster.control_plane import ControlPlane
from tests.core.orchestrators.kubernetes.support.cron_jobs import FIBONACCI
from tests.e2e.support.namespaces import temporary_namespace
from tests.support.jobs import ENDLESS

SECONDS: Final = 60.0


class DiscoveryWorld:
    """A namespace, a discovery watch on it, and an administrator."""

    def __init__(self, admin: AdminApi, name: str, discovery: KubernetesDiscovery) -> None:
        self.admin = admin
        self.name = name
        self.discovery = discovery
        self._events = discovery.watch()

    async def until(self, holds: Callable[[ports.DiscoveryEvent], bool]) -> ports.DiscoveryEvent:
        """The next observation for which this holds."""
        with trio.fail_after(SECONDS):
            async for event in self._events:
                if holds(event):
                    return event
        raise AssertionError("the watch must not end")

    async def definition(self, holds: Callable[[ports.FoundDefinition], bool]) -> ports.FoundDefinition:
        """The next definition for which this holds."""
        event = await self.until(
            lambda event: isinstance(event, ports.DefinitionsFound) and any(map(holds, event.found))
        )
        assert isinstance(event, ports.DefinitionsFound)
        return next(filter(holds, event.found))

    async def service(self, holds: Callable[[ports.ObservedService], bool]) -> ports.ObservedService:
        """The next state of a service for which this holds."""
        event = await self.until(lambda event: isinstance(event, ports.ServiceChanged) and holds(event.service))
        assert isinstance(event, ports.ServiceChanged)
        return event.service

    def path(self, kind: str, name: str = "") -> str:
        group = "batch" if kind == "cronjobs" else "apps"
        collection = f"/apis/{group}/v1/namespaces/{self.name}/{kind}"
        return f"{collection}/{name}" if name else collection

    def put(self, kind: str, written: dict[str, Any]) -> None:
        response = self.admin.post(self.path(kind), written)
        assert response.status == 201, response

    def patch(self, kind: str, name: str, change: dict[str, Any]) -> None:
        response = self.admin.request("PATCH", self.path(kind, name), change)
        assert response.status == 200, response

    def remove(self, kind: str, name: str) -> None:
        assert self.admin.request("DELETE", self.path(kind, name)).status == 200


@pytest.fixture
def namespace(plane: ControlPlane) -> Iterator[str]:
    with temporary_namespace(plane.api("admin")) as name:
        yield name


@asynccontextmanager
async def watching(plane: ControlPlane, namespace: str, user: str = "admin") -> AsyncIterator[DiscoveryWorld]:
    access = find_access({"KUBECONFIG": str(plane.kubeconfig(user))}, Path("/nowhere"))
    async with open_api(access) as api, open_discovery(api, namespace) as discovery:
        yield DiscoveryWorld(plane.api("admin"), namespace, discovery)


def cron_job(namespace: str) -> dict[str, Any]:
    written = copy.deepcopy(dict(FIBONACCI))
    written["metadata"]["namespace"] = namespace
    return written


def workload(name: str, replicas: int, **annotations: str) -> dict[str, Any]:
    notes = {f"SlimFaas/{key}": value for key, value in annotations.items()}
    container = {"name": "main", "image": "none", "command": ENDLESS}
    template = {"metadata": {"labels": {"app": name}, "annotations": notes}, "spec": {"containers": [container]}}
    return {
        "metadata": {"name": name},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template},
    }


async def test_cron_job_lifecycle_is_observed(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace) as world:
        assert await world.until(lambda event: isinstance(event, ports.DefinitionsFound)) == ports.DefinitionsFound(())
        world.put("cronjobs", cron_job(namespace))
        found = await world.definition(lambda found: found.name == "fibonacci5")
        assert found.problems == ()
        assert found.definition is not None
        assert found.definition.image == "axaguildev/fibonacci-batch:latest"
        world.patch("cronjobs", "fibonacci5", {"metadata": {"annotations": {"SlimFaas/NumberParallelJob": "3"}}})
        found = await world.definition(lambda found: found.definition is not None)
        assert found.definition is not None
        assert found.definition.number_parallel_job == 3
        world.patch("cronjobs", "fibonacci5", {"metadata": {"annotations": {"SlimFaas/NumberParallelJob": "three"}}})
        [problem] = (await world.definition(lambda found: found.definition is None)).problems
        assert problem.startswith("the annotation SlimFaas/NumberParallelJob: ")
        world.patch("cronjobs", "fibonacci5", {"metadata": {"annotations": {"SlimFaas/NumberParallelJob": "1"}}})
        await world.definition(lambda found: found.definition is not None)
        world.patch("cronjobs", "fibonacci5", {"spec": {"suspend": False}})
        [problem] = (await world.definition(lambda found: found.definition is None)).problems
        assert problem.startswith("spec.suspend: ")
        world.remove("cronjobs", "fibonacci5")
        await world.until(lambda event: event == ports.DefinitionsFound(()))


async def test_removed_annotation_removes_definition(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace) as world:
        world.put("cronjobs", cron_job(namespace))
        await world.definition(lambda found: found.definition is not None)
        world.patch("cronjobs", "fibonacci5", {"metadata": {"annotations": {"SlimFaas/Job": None}}})
        await world.until(lambda event: event == ports.DefinitionsFound(()))


async def test_deployment_is_scaled_up_and_down(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace) as world:
        await world.until(lambda event: isinstance(event, ports.ServicesListed))
        world.put("deployments", workload("db", 0, Function="true", ReplicasAtStart="2"))
        asleep = await world.service(lambda service: service.reason == "it has no replicas")
        assert asleep.scaling == ports.Scaling(2, 0, 300)
        assert await world.discovery.scale(ports.Scale("db", asleep.version, 2)) == ports.Accepted()
        ready = await world.service(lambda service: service.ready)
        assert ready.replicas == 2
        assert await world.discovery.scale(ports.Scale("db", asleep.version, 0)) == ports.Missing(), (
            "it is of another version now"
        )
        outcome = None
        while outcome != ports.Accepted():
            outcome = await world.discovery.scale(ports.Scale("db", ready.version, 0))
            assert outcome in (ports.Accepted(), ports.Missing())
            if outcome == ports.Missing():
                ready = await world.service(lambda service: service.ready)
        await world.service(lambda service: service.replicas == 0 and not service.ready)
        assert await world.discovery.scale(ports.Scale("nobody", "1", 0)) == ports.Missing()


async def test_deployment_hides_stateful_set_of_same_name(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace) as world:
        await world.until(lambda event: isinstance(event, ports.ServicesListed))
        stateful_set = workload("db", 1)
        stateful_set["spec"]["serviceName"] = "db"
        world.put("statefulsets", stateful_set)
        await world.service(lambda service: service.ready)
        world.put("deployments", workload("db", 0))
        await world.service(lambda service: service.replicas == 0)
        world.remove("deployments", "db")
        await world.service(lambda service: service.ready and service.replicas == 1)
        scaled = await world.discovery.scale(ports.Scale("db", "", 0))
        assert scaled == ports.Accepted(), "it is the StatefulSet that is scaled"
        await world.service(lambda service: service.replicas == 0)
        world.remove("statefulsets", "db")
        await world.until(lambda event: event == ports.ServiceVanished("db"))


async def test_discovery_survives_api_server_restart(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace) as world:
        await world.until(lambda event: isinstance(event, ports.ServicesListed))
        world.put("deployments", workload("db", 1))
        await world.service(lambda service: service.ready)
        await trio.to_thread.run_sync(plane.components["kube-apiserver"].kill)
        await trio.sleep(7)  # longer than a watch can be resumed
        await trio.to_thread.run_sync(plane.start, "kube-apiserver")
        await world.until(lambda event: isinstance(event, ports.DiscoveryUnavailable) and event.what == "services")
        listed = await world.until(lambda event: isinstance(event, ports.ServicesListed))
        assert isinstance(listed, ports.ServicesListed)
        assert [service.name for service in listed.services] == ["db"]


async def test_missing_permission_is_reported(plane: ControlPlane, namespace: str) -> None:
    async with watching(plane, namespace, "outsider") as world:
        event = await world.until(lambda event: isinstance(event, ports.DiscoveryUnavailable))
        assert isinstance(event, ports.DiscoveryUnavailable)
        assert "forbidden" in event.detail
        outcome = await world.discovery.scale(ports.Scale("db", "1", 1))
        assert isinstance(outcome, ports.Unavailable)
        assert "forbidden" in outcome.detail
