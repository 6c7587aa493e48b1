"""A namespace of a real control plane, with the orchestrator on it, and an observer of its port."""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server import api as kubernetes
from slimjobs.core.orchestrators.kubernetes.api_server.access import find_access
from slimjobs.core.orchestrators.kubernetes.runs.jobs import KubernetesJobs, open_jobs
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunId, job_object_name
from tests.cluster.api import AdminResponse
from tests.cluster.control_plane import ControlPlane
from tests.e2e.support.namespaces import temporary_namespace

CLUSTER: Final = "c1"
SECONDS: Final = 60.0
FINAL: Final = frozenset({ports.Phase.SUCCEEDED, ports.Phase.FAILED})


def shell(script: str, **fields: Any) -> Definition:
    return Definition(image="none", command=("sh", "-c", script), **fields)


class JobsWorld:
    """What is seen through the port, and what an administrator does beside it. Containers share the `directory`."""

    def __init__(
        self, plane: ControlPlane, directory: Path, namespace: str, api: kubernetes.Api, jobs: KubernetesJobs
    ) -> None:
        self.plane = plane
        self.directory = directory
        self.namespace = namespace
        self.jobs = jobs
        self._api = api
        self.seen: list[ports.Observation] = []
        self._runs = (RunId(number.to_bytes(10, "big")) for number in itertools.count())
        self._changed = trio.Event()

    # The port -------------------------------------------------------------------------------------------------------

    def job(self, definition: Definition) -> ports.Job:
        """A new run of this definition."""
        run = next(self._runs)
        return ports.Job(job_object_name("test", run), CLUSTER, run, "test", "a/path", definition)

    async def create(self, definition: Definition) -> ports.ObservedJob:
        """Create an object, which is suspended."""
        outcome = await self.jobs.carry_out(ports.Create(self.job(definition)))
        assert isinstance(outcome, ports.Created), outcome
        return outcome.job

    async def start(self, definition: Definition) -> ports.ObservedJob:
        """Create an object and release it."""
        job = await self.create(definition)
        assert await self.jobs.carry_out(ports.Release(job.run, job.name, job.uid)) == ports.Accepted()
        return job

    async def output(self, job: ports.ObservedJob, attempt: int | None = None, tail_lines: int | None = None) -> bytes:
        """The present output of an attempt."""
        chunks = self.jobs.output(job.name, job.uid, attempt, tail_lines, follow=False)
        return b"".join([chunk async for chunk in chunks])

    async def watch(self) -> None:
        """Record all observations, for ever."""
        async for observation in self.jobs.observe():
            self.seen.append(observation)
            self._changed.set()
            self._changed = trio.Event()

    async def wait_for(self, holds: Callable[[ports.Observation], bool], since: int = 0) -> ports.Observation:
        """The first observation for which this holds, from number `since` on. Waits until there is one."""
        with trio.fail_after(SECONDS):
            while True:
                for observation in self.seen[since:]:
                    if holds(observation):
                        return observation
                await self._changed.wait()

    async def phase(self, job: ports.ObservedJob, phase: ports.Phase, since: int = 0) -> ports.ObservedJob:
        """The object as it was when it was first seen in this phase."""
        observation = await self.wait_for(
            lambda seen: any(each.uid == job.uid and each.phase is phase for each in jobs_in(seen)), since
        )
        return next(each for each in jobs_in(observation) if each.uid == job.uid)

    async def vanishes(self, job: ports.ObservedJob) -> ports.ObservedJob:
        """The last version of the object. Waits until it is gone."""
        observation = await self.wait_for(lambda seen: isinstance(seen, ports.Vanished) and seen.job.uid == job.uid)
        assert isinstance(observation, ports.Vanished)
        return observation.job

    async def unobserved(self, since: int) -> ports.Unobserved:
        """The next report that nothing can be seen, with its reason."""
        observation = await self.wait_for(lambda seen: isinstance(seen, ports.Unobserved) and seen.detail != "", since)
        assert isinstance(observation, ports.Unobserved)
        return observation

    async def listed(self, since: int = 0) -> ports.Listed:
        """The next full list."""
        observation = await self.wait_for(lambda seen: isinstance(seen, ports.Listed), since)
        assert isinstance(observation, ports.Listed)
        return observation

    # The administrator ----------------------------------------------------------------------------------------------

    @property
    def requests(self) -> Counter[tuple[str, str]]:
        """The number of requests to the API server so far, by verb and kind."""
        return Counter(self._api.counts)

    @property
    def path(self) -> str:
        return f"/apis/batch/v1/namespaces/{self.namespace}/jobs"

    async def admin(self, method: str, path: str, given: Mapping[str, object] | None = None) -> AdminResponse:
        """A request by an administrator. A relative path is below the namespace."""
        whole = path if path.startswith("/") else f"/api/v1/namespaces/{self.namespace}/{path}"
        return await trio.to_thread.run_sync(self.plane.api("admin").request, method, whole, given)

    async def object(self, job: ports.ObservedJob) -> Any:
        return (await self.admin("GET", f"{self.path}/{job.name}")).body

    async def pods(self, job: ports.ObservedJob) -> list[Any]:
        return list((await self.admin("GET", f"pods?labelSelector=job-name={job.name}")).body["items"])


def jobs_in(observation: ports.Observation) -> tuple[ports.ObservedJob, ...]:
    """The existing objects in an observation."""
    match observation:
        case ports.Listed(jobs):
            return jobs
        case ports.Changed(job):
            return (job,)
    return ()


@asynccontextmanager
async def jobs_of(plane: ControlPlane) -> AsyncIterator[tuple[str, kubernetes.Api, KubernetesJobs]]:
    """A new namespace, and the orchestrator on it."""
    access = find_access({"KUBECONFIG": str(plane.kubeconfig("admin"))}, Path("/none"))
    with temporary_namespace(plane.api("admin")) as namespace:
        async with kubernetes.open_api(access) as api, open_jobs(api, namespace) as jobs:
            yield namespace, api, jobs


@asynccontextmanager
async def world_of(plane: ControlPlane, directory: Path) -> AsyncIterator[JobsWorld]:
    """A new namespace, observed through the port."""
    async with jobs_of(plane) as opened, trio.open_nursery() as nursery:
        world = JobsWorld(plane, directory, *opened)
        nursery.start_soon(world.watch)
        await world.listed()
        yield world
        nursery.cancel_scope.cancel()
