"""Simulated services and annotated CronJobs of a cluster. Each node sees their changes in order, but at its own pace.

A scaled-up service becomes ready after a while. `perform` checks that the nodes scale only what they may.
"""

from __future__ import annotations

from collections import deque

import msgspec

from slimjobs.core import ports
from tests.simulation.checkers.invariants import CheckCounter, Invariant

SLEEPS = "it sleeps"
STARTS = "0 of 1 replicas are ready"


class SimulatedDiscovery:
    """Services and declared definitions, by name. A `watcher` is a node that watches them."""

    def __init__(self, checked: CheckCounter) -> None:
        self.services: dict[str, ports.ObservedService] = {}
        self.declared: dict[str, ports.FoundDefinition] = {}
        self.events: dict[str, deque[ports.DiscoveryEvent]] = {}
        """What each watcher has yet to see, in order."""
        self._checked = checked
        self._versions = 0

    def put(
        self,
        name: str,
        *,
        ready: bool = True,
        replicas: int = 1,
        reason: str = "",
        scaling: ports.Scaling | None = None,
        depends_on: tuple[str, ...] = (),
    ) -> None:
        """Add a service, or replace it."""
        self._versions += 1
        service = ports.ObservedService(
            name, ready, "" if ready else reason or STARTS, replicas, f"v{self._versions}", scaling, depends_on
        )
        self.services[name] = service
        self._publish(ports.ServiceChanged(service))

    def change(self, name: str, **fields: object) -> None:
        """Change a service, as its controller or a user would."""
        self._versions += 1
        changed = msgspec.structs.replace(self.services[name], version=f"v{self._versions}", **fields)
        self.services[name] = changed
        self._publish(ports.ServiceChanged(changed))

    def vanish(self, name: str) -> None:
        if self.services.pop(name, None) is not None:
            self._publish(ports.ServiceVanished(name))

    def declare(self, found: ports.FoundDefinition) -> None:
        """Apply an annotated CronJob, given as it is read: valid or not."""
        self.declared[found.name] = found
        self._publish(self._declarations())

    def undeclare(self, name: str) -> None:
        del self.declared[name]
        self._publish(self._declarations())

    def fail_cron_job_watch(self, watcher: str) -> None:
        """Break the watcher's watch on CronJobs. After what it has yet to see, it sees the error and a new list."""
        if watcher in self.events:
            self.events[watcher] += (ports.DiscoveryUnavailable("definitions", "connection lost"), self._declarations())

    def fail_watches(self, watcher: str) -> None:
        """Break all its watches. It sees the error and new lists, and nothing of what it had yet to see."""
        if watcher in self.events:
            self.events[watcher] = deque(
                [ports.DiscoveryUnavailable("services", "connection lost"), self._all(), self._declarations()]
            )

    def start_watch(self, watcher: str) -> None:
        self.events[watcher] = deque([self._all(), self._declarations()])

    def stop_watch(self, watcher: str) -> None:
        self.events.pop(watcher, None)

    def next_for(self, watcher: str) -> ports.DiscoveryEvent | None:
        """What a watcher sees next. A list is as of now, so the changes that wait behind it are dropped."""
        ahead = self.events.get(watcher)
        if not ahead:
            return None
        event = ahead.popleft()
        if isinstance(event, ports.ServicesListed):
            self.events[watcher] = deque(
                each for each in ahead if not isinstance(each, ports.ServiceChanged | ports.ServiceVanished)
            )
            return self._all()
        return event

    def perform(self, scale: ports.Scale) -> ports.Outcome:
        """Scale as the Kubernetes API would, and check that the node may request that."""
        service = self.services.get(scale.name)
        if service is None or service.version != scale.version:
            return ports.Missing()
        self._checked.count(Invariant.SCALING)
        assert service.scaling is not None, f"{scale.name} is not ours to scale"
        if scale.replicas > service.replicas:
            assert service.replicas == 0, f"{scale.name} is scaled up though it has replicas"
            self.change(scale.name, replicas=scale.replicas, ready=False, reason=STARTS)
        else:
            assert scale.replicas == service.scaling.replicas_min, f"{scale.name} is scaled down to {scale.replicas}"
            self.change(scale.name, replicas=scale.replicas, ready=scale.replicas > 0, reason=SLEEPS)
        return ports.Accepted()

    def starting(self) -> list[str]:
        """The services that will become ready by themselves."""
        return [name for name, each in self.services.items() if each.replicas and not each.ready and each.scaling]

    def _all(self) -> ports.ServicesListed:
        return ports.ServicesListed(tuple(self.services[name] for name in sorted(self.services)))

    def _declarations(self) -> ports.DefinitionsFound:
        return ports.DefinitionsFound(tuple(self.declared[name] for name in sorted(self.declared)))

    def _publish(self, event: ports.DiscoveryEvent) -> None:
        for ahead in self.events.values():
            ahead.append(event)
