"""Observes the annotated CronJobs of a namespace and the workloads that runs may depend on, by three watches.

A failed watch removes nothing: whatever was seen stays until there is a complete list again.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import aclosing, asynccontextmanager
from typing import Final, Literal

import trio

from slimjobs.core import ports
from slimjobs.core.orchestrators.kubernetes.api_server.api import MERGE_PATCH, Api, NoResponse, api_error
from slimjobs.core.orchestrators.kubernetes.api_server.pump import Pump, Send
from slimjobs.core.orchestrators.kubernetes.api_server.watch import (
    FullList,
    Put,
    Relisting,
    Removal,
    ResourceKind,
    list_and_watch,
)
from slimjobs.core.orchestrators.kubernetes.discovery.cron_jobs import CronJob, cron_jobs_path, found_definition
from slimjobs.core.orchestrators.kubernetes.discovery.workloads import (
    Workload,
    deployments_path,
    observed_service,
    stateful_sets_path,
)
from slimjobs.core.orchestrators.kubernetes.runs.outcomes import PERMANENT_STATUSES

_MISSING_STATUSES: Final = frozenset({404, 409})


class KubernetesDiscovery:
    """The port `Discovery` for a namespace. Made by `open_discovery`."""

    def __init__(self, api: Api, namespace: str, nursery: trio.Nursery) -> None:
        self._api = api
        self._namespace = namespace
        self._nursery = nursery
        self._stateful_sets: set[str] = set()

    def watch(self) -> AsyncIterator[ports.DiscoveryEvent]:
        """See the port. The watch stops when the last reference to the iterator is dropped."""
        return Pump(self._nursery, self._produce)

    async def scale(self, effect: ports.Scale) -> ports.Outcome:
        """See the port."""
        path_of = stateful_sets_path if effect.name in self._stateful_sets else deployments_path
        path = f"{path_of(self._namespace, effect.name)}/scale"
        body = {"metadata": {"resourceVersion": effect.version}, "spec": {"replicas": effect.replicas}}
        try:
            response = await self._api.call("PATCH", path, body, content_type=MERGE_PATCH)
        except NoResponse as error:
            return ports.Unavailable(str(error))
        if response.status < 300:
            return ports.Accepted()
        if response.status in _MISSING_STATUSES:
            return ports.Missing()
        message = str(api_error(response))
        return ports.Rejected(message) if response.status in PERMANENT_STATUSES else ports.Unavailable(message)

    async def _produce(self, send: Send[ports.DiscoveryEvent]) -> None:
        combined = _Combined(self._stateful_sets)
        cron_jobs = ResourceKind(cron_jobs_path(self._namespace), CronJob)
        deployments = ResourceKind(deployments_path(self._namespace), Workload)
        stateful_sets = ResourceKind(stateful_sets_path(self._namespace), Workload)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(lambda: self._watch(cron_jobs, "definitions", combined.apply_cron_jobs, send))
            nursery.start_soon(lambda: self._watch(deployments, "services", combined.deployments.apply, send))
            nursery.start_soon(lambda: self._watch(stateful_sets, "services", combined.stateful_sets.apply, send))

    async def _watch[T](
        self,
        kind: ResourceKind[T],
        what: Literal["services", "definitions"],
        apply: Callable[[FullList[T] | Put[T] | Removal[T]], ports.DiscoveryEvent | None],
        send: Send[ports.DiscoveryEvent],
    ) -> None:
        """Watch one kind, and turn its changes into discovery events."""
        reported = ""
        async with aclosing(list_and_watch(self._api, kind)) as changes:
            async for change in changes:
                if not isinstance(change, Relisting):
                    event = apply(change)
                    del change  # may be a whole list: freed before waiting
                    if event is not None:
                        await send(event)
                    del event
                    reported = ""
                elif change.detail and change.detail != reported:
                    reported = change.detail
                    await send(ports.DiscoveryUnavailable(what, reported))


class _Workloads:
    """Deployments or StatefulSets: those that were seen, by name."""

    def __init__(self, changed: Callable[[str | None], ports.DiscoveryEvent | None]) -> None:
        self.seen: dict[str, ports.ObservedService] | None = None
        self._changed = changed

    def apply(self, change: FullList[Workload] | Put[Workload] | Removal[Workload]) -> ports.DiscoveryEvent | None:
        if isinstance(change, FullList):
            self.seen = {each.metadata.name: observed_service(each) for each in change.items}
            return self._changed(None)
        assert self.seen is not None
        name = change.item.metadata.name
        before = self.seen.get(name)
        if isinstance(change, Put):
            self.seen[name] = observed_service(change.item)
        else:
            self.seen.pop(name, None)
        return self._changed(name) if self.seen.get(name) != before else None


class _Combined:
    """The combined state of the three watches. A Deployment hides a StatefulSet of the same name."""

    def __init__(self, only_stateful_sets: set[str]) -> None:
        self.deployments = _Workloads(self._changed)
        self.stateful_sets = _Workloads(self._changed)
        self._only_stateful_sets = only_stateful_sets
        self._found: dict[str, ports.FoundDefinition] = {}

    def apply_cron_jobs(
        self, change: FullList[CronJob] | Put[CronJob] | Removal[CronJob]
    ) -> ports.DiscoveryEvent | None:
        found = dict(self._found)
        if isinstance(change, FullList):
            found = {each.metadata.name: found_definition(each) for each in change.items if each.declares}
        elif isinstance(change, Put) and change.item.declares:
            found[change.item.metadata.name] = found_definition(change.item)
        else:
            found.pop(change.item.metadata.name, None)
        if found == self._found and not isinstance(change, FullList):
            return None
        self._found = found
        return ports.DefinitionsFound(tuple(found[name] for name in sorted(found)))

    def _changed(self, name: str | None) -> ports.DiscoveryEvent | None:
        """The event for a changed service, or for a new list (None). None until both kinds were listed."""
        deployments, stateful_sets = self.deployments.seen, self.stateful_sets.seen
        if deployments is None or stateful_sets is None:
            return None
        self._only_stateful_sets.clear()
        self._only_stateful_sets.update(stateful_sets.keys() - deployments.keys())
        services = {**stateful_sets, **deployments}
        if name is None:
            return ports.ServicesListed(tuple(services[each] for each in sorted(services)))
        return ports.ServiceChanged(services[name]) if name in services else ports.ServiceVanished(name)


@asynccontextmanager
async def open_discovery(api: Api, namespace: str) -> AsyncIterator[KubernetesDiscovery]:
    """Open the port `Discovery` for this namespace. The API server need not be reachable yet."""
    async with trio.open_nursery() as nursery:
        yield KubernetesDiscovery(api, namespace, nursery)
        nursery.cancel_scope.cancel()
