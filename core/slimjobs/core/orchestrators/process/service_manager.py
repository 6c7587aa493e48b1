"""Keeps the runner's services: declares, scales and watches them, and checks whether their ports answer.

Stands beside `runner.py`, and shares its guard and settings. Every change of a service is a step of `services.py`. What
follows from it is done by `_follow_up`: it starts and ends replicas, which run the processes, and checks the port while
it is uncertain whether it answers.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from pathlib import Path

import structlog
import trio

from slimjobs.core.configuration.services import Service
from slimjobs.core.orchestrators.ports import (
    Accepted,
    DefinitionsFound,
    DiscoveryEvent,
    Missing,
    Outcome,
    Scale,
    ServiceChanged,
    ServicesListed,
    ServiceVanished,
    Unavailable,
)
from slimjobs.core.orchestrators.process.orphans import kill_orphans, services_mark
from slimjobs.core.orchestrators.process.port_probe import ProbeBackoff, is_listening
from slimjobs.core.orchestrators.process.replicas import Replica, Step
from slimjobs.core.orchestrators.process.run_drivers import RunnerContext
from slimjobs.core.orchestrators.process.services import ServiceState, observed, probed, redeclared, scaled
from slimjobs.core.orchestrators.process.watch import Watchers

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.runner")


def prepare(outputs: Path) -> None:
    """Create the folder, and remove what a former runner left: its services' processes and their outputs. Blocks.

    Raises OSError if the disk refuses.
    """
    outputs.mkdir(mode=0o700, parents=True, exist_ok=True)
    left = list(outputs.iterdir())
    if left:
        kill_orphans(services_mark(outputs, {path.name for path in left}))
    for path in left:
        path.unlink()


class ServiceManager:
    """All services of a runner: a `declared.ServiceHost`. `outputs` is the folder that `prepare` made."""

    def __init__(self, at: RunnerContext, outputs: Path, nursery: trio.Nursery) -> None:
        self._at = at
        self._outputs = outputs
        self._nursery = nursery
        self._kept: dict[str, ServiceState] = {}
        self._replicas: dict[tuple[str, int], Replica] = {}
        self._looked_at: set[str] = set()
        self.watchers: Watchers[DiscoveryEvent] = Watchers(DefinitionsFound(()), self._list)
        self._idle = trio.Event()
        # Part of each version, so that one of a former runner never matches.
        self._life = uuid.uuid4().hex[:12]
        self._versions = 0

    # What nodes ask ----------------------------------------------------------------------------------------------

    def watch_services(self) -> LocalServiceWatch:
        """See `declared.ServiceHost`."""
        return LocalServiceWatch(self)

    async def scale(self, effect: Scale) -> Outcome:
        """See the port `Discovery`."""
        if self._at.closing.is_set():
            return Unavailable("the runner is closing")
        kept = self._kept.get(effect.name)
        if kept is None or kept.version != effect.version:
            return Missing()
        version = self._next_version()
        self._change(effect.name, lambda kept: scaled(kept, effect.replicas, version))
        _log.info("scaling a service", service=effect.name, replicas=effect.replicas)
        return Accepted()

    def declare(self, declared: Mapping[str, Service]) -> None:
        """Have exactly these services. Those that are declared as before are not touched."""
        for name in self._kept.keys() - declared.keys():
            self._forget(name)
        for name, service in declared.items():
            if name in self._kept:
                self._declare_anew(name, service)
            else:
                self._put(ServiceState(name, service, self._next_version()))

    async def close(self) -> None:
        """Wait until no process is left. `RunnerContext.closing` must be set."""
        for replica in self._replicas.values():
            replica.notify()
        while self._replicas:
            self._idle = trio.Event()
            await self._idle.wait()

    # What happens to services ------------------------------------------------------------------------------------

    def _declare_anew(self, name: str, service: Service) -> None:
        version = self._next_version()
        self._change(name, lambda kept: redeclared(kept, service, version))

    def _forget(self, name: str) -> None:
        del self._kept[name]
        self.watchers.publish(ServiceVanished(name))
        self._follow_up(name)

    def _change(self, name: str, step: Step) -> None:
        """Apply a step to a service, if it still exists."""
        kept = self._kept.get(name)
        if kept is not None and (changed := step(kept)) != kept:
            self._put(changed)

    def _put(self, kept: ServiceState) -> None:
        before = self._kept.get(kept.name)
        self._kept[kept.name] = kept
        shown = observed(kept)
        if before is None or observed(before) != shown:
            self.watchers.publish(ServiceChanged(shown))
        self._follow_up(kept.name)

    def _next_version(self) -> str:
        self._versions += 1
        return f"{self._life}.{self._versions}"

    def _list(self) -> ServicesListed:
        return ServicesListed(tuple(map(observed, self._kept.values())))

    # What follows from it ----------------------------------------------------------------------------------------

    def _follow_up(self, name: str) -> None:
        """Do what follows from the service's present state: end or start replicas, and check the port."""
        for (of, _), replica in self._replicas.items():
            if of == name:
                replica.notify()
        kept = self._kept.get(name)
        if kept is None or self._at.closing.is_set():
            return
        for place in range(kept.replicas):
            if (name, place) not in self._replicas:
                self._replicas[name, place] = self._replica(name, place)
                self._nursery.start_soon(self._keep_up, name, place)
        if kept.needs_probe and name not in self._looked_at:
            self._looked_at.add(name)
            self._nursery.start_soon(self._look_at_port, name)

    def _replica(self, name: str, place: int) -> Replica:
        output = self._outputs / f"{name}.{place}.output"
        return Replica(self._at, place, output, lambda: self._kept.get(name), lambda step: self._change(name, step))

    async def _keep_up(self, name: str, place: int) -> None:
        await self._replicas[name, place].run()
        del self._replicas[name, place]
        self._idle.set()

    async def _look_at_port(self, name: str) -> None:
        """Check the port until it answers. A result does not count if the service has changed meanwhile."""
        pauses = ProbeBackoff()
        while (kept := self._kept.get(name)) is not None and kept.needs_probe and not self._at.closing.is_set():
            answered = await is_listening(kept.declared.ready_port)
            if self._kept.get(name) is kept:
                self._put(probed(kept, answered))
            if not answered:
                await trio.sleep(pauses.next_seconds())
        self._looked_at.discard(name)


class LocalServiceWatch:
    """See `declared.LocalServiceWatch`."""

    def __init__(self, service_keeper: ServiceManager) -> None:
        self._service_keeper = service_keeper
        self._watch = service_keeper.watchers.watch()

    async def next(self, declared: Mapping[str, Service]) -> DiscoveryEvent:
        """See `declared.LocalServiceWatch`."""
        self._service_keeper.declare(declared)
        return await anext(self._watch)
