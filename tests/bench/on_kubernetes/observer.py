"""Watches all Jobs and pods as an administrator, so that "running" and "complete" mean the same for every Job."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Sequence

import msgspec
import trio

from slimjobs.core.orchestrators.kubernetes.api_server.api import Api
from slimjobs.core.orchestrators.kubernetes.api_server.watch import FullList, Put, Removal, ResourceKind, list_and_watch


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


class Milestone:
    """When each Job was first seen at a point of its life: Unix times by name."""

    def __init__(self) -> None:
        self.times: dict[str, float] = {}
        self._reached: defaultdict[str, trio.Event] = defaultdict(trio.Event)

    def note(self, name: str) -> None:
        self.times.setdefault(name, time.time())
        self._reached[name].set()

    async def wait(self, name: str) -> float:
        """Wait until this Job gets there. Returns when it did."""
        await self._reached[name].wait()
        return self.times[name]

    def count(self, start: float, end: float) -> int:
        """How many Jobs got there in this period."""
        return sum(start <= at < end for at in self.times.values())


class JobObserver:
    """A Job has `ended` once it is complete or deleted.

    A run ends with its pod. If the Job controller is far behind, its Job may expire before it is complete.
    """

    def __init__(self) -> None:
        self.created, self.running, self.complete, self.ended, self.deleted = (Milestone() for _ in range(5))
        self.pods_listed = trio.Event()

    async def watch_jobs(self, api: Api) -> None:
        async for event in list_and_watch(api, ResourceKind("/apis/batch/v1/jobs", _Object)):
            for job in _present(event):
                self.created.note(job.metadata.name)
                if any(each.type == "Complete" and each.status == "True" for each in job.status.conditions):
                    self.complete.note(job.metadata.name)
                    self.ended.note(job.metadata.name)
            if isinstance(event, Removal):
                self.ended.note(event.item.metadata.name)
                self.deleted.note(event.item.metadata.name)

    async def watch_pods(self, api: Api) -> None:
        async for event in list_and_watch(api, ResourceKind("/api/v1/pods", _Object)):
            if isinstance(event, FullList):
                self.pods_listed.set()
            for pod in _present(event):
                if pod.status.phase == "Running":
                    self.running.note(pod.metadata.labels["job-name"])


def _present(event: object) -> Sequence[_Object]:
    return event.items if isinstance(event, FullList) else [event.item] if isinstance(event, Put) else []
