"""Manages the runner's services: declares, scales and watches them, and probes their ports.

It shares the runner's guard and settings. Every change of a service is a step of `services.py`. `_reconcile` then
starts and stops replicas, which run the processes, and probes the port until it is known to be open.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from functools import partial
from pathlib import Path

import structlog
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.process.attempts import Guard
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
    leftovers = list(outputs.glob("*.[0-9]*.output"))
    if leftovers:
        kill_orphans(services_mark(outputs, {path.name for path in leftovers}))
    for path in leftovers:
        path.unlink()


class ServiceManager:
    """All services of a runner: a `ServiceHost`. `outputs` is the folder that `prepare` made."""

    def __init__(self, context: RunnerContext, guard: Guard, outputs: Path, nursery: trio.Nursery) -> None:
        self._context = context
        self._guard = guard
        self._outputs = outputs
        self._nursery = nursery
        self._states: dict[str, ServiceState] = {}
        self._replicas: dict[tuple[str, int], Replica] = {}
        self._probing: set[str] = set()
        self.watchers: Watchers[ports.DiscoveryEvent] = Watchers(ports.DefinitionsFound(()), self._list)
        self._idle = trio.Event()
        # Every version includes this, so that a `Scale` meant for an earlier runner process never matches.
        self._incarnation = uuid.uuid4().hex[:12]
        self._versions = 0

    # Node requests -----------------------------------------------------------------------------------------------

    def watch_services(self) -> LocalServiceWatch:
        """See `ServiceHost`."""
        return LocalServiceWatch(self)

    async def scale(self, effect: ports.Scale) -> ports.Outcome:
        """See the port `Discovery`."""
        if self._context.closing.is_set():
            return ports.Unavailable("the runner is closing")
        state = self._states.get(effect.name)
        if state is None or state.version != effect.version:
            return ports.Missing()
        version = self._next_version()
        self._change(effect.name, lambda state: scaled(state, effect.replicas, version))
        _log.info("scaling a service", service=effect.name, replicas=effect.replicas)
        return ports.Accepted()

    def declare(self, declared: Mapping[str, Service]) -> None:
        """Have exactly these services. Those that are declared as before are not touched."""
        for name in self._states.keys() - declared.keys():
            del self._states[name]
            self.watchers.publish(ports.ServiceVanished(name))
            self._reconcile(name)
        for name, service in declared.items():
            if name in self._states:
                self._change(name, partial(redeclared, declared=service, version=self._next_version()))
            else:
                self._put(ServiceState(name, service, self._next_version()))

    async def close(self) -> None:
        """Wait until no process is left. `RunnerContext.closing` must be set."""
        for replica in self._replicas.values():
            replica.notify()
        while self._replicas:
            self._idle = trio.Event()
            await self._idle.wait()

    # State changes -----------------------------------------------------------------------------------------------

    def _change(self, name: str, step: Step) -> None:
        """Apply a step to a service, if it still exists."""
        state = self._states.get(name)
        if state is not None and (changed := step(state)) != state:
            self._put(changed)

    def _put(self, state: ServiceState) -> None:
        before = self._states.get(state.name)
        self._states[state.name] = state
        shown = observed(state)
        if before is None or observed(before) != shown:
            self.watchers.publish(ports.ServiceChanged(shown))
        self._reconcile(state.name)

    def _next_version(self) -> str:
        self._versions += 1
        return f"{self._incarnation}.{self._versions}"

    def _list(self) -> ports.ServicesListed:
        return ports.ServicesListed(tuple(map(observed, self._states.values())))

    # Reconciliation ----------------------------------------------------------------------------------------------

    def _reconcile(self, name: str) -> None:
        """Start or stop replicas, and probe the port, as the service's state requires."""
        for (service, _), replica in self._replicas.items():
            if service == name:
                replica.notify()
        state = self._states.get(name)
        if state is None or self._context.closing.is_set():
            return
        for ordinal in range(state.replicas):
            if (name, ordinal) not in self._replicas:
                output, get = self._outputs / f"{name}.{ordinal}.output", partial(self._states.get, name)
                self._replicas[name, ordinal] = Replica(
                    self._context, self._guard, ordinal, output, get, partial(self._change, name)
                )
                self._nursery.start_soon(self._run_replica, name, ordinal)
        if state.needs_probe and name not in self._probing:
            self._probing.add(name)
            self._nursery.start_soon(self._probe_port, name)

    async def _run_replica(self, name: str, ordinal: int) -> None:
        await self._replicas[name, ordinal].run()
        del self._replicas[name, ordinal]
        self._idle.set()

    async def _probe_port(self, name: str) -> None:
        """Probe the port until it is open. A result does not count if the service has changed meanwhile."""
        backoff = ProbeBackoff()
        while (
            (state := self._states.get(name)) is not None and state.needs_probe and not self._context.closing.is_set()
        ):
            listening = await is_listening(state.declared.ready_port)
            if self._states.get(name) is state:
                self._put(probed(state, listening))
            if not listening:
                await trio.sleep(backoff.next_seconds())
        self._probing.discard(name)


class LocalServiceWatch:
    """See `ServiceWatch`."""

    def __init__(self, manager: ServiceManager) -> None:
        self._manager = manager
        self._watch = manager.watchers.watch()

    async def next(self, declared: Mapping[str, Service]) -> ports.DiscoveryEvent:
        """See `ServiceWatch`."""
        self._manager.declare(declared)
        return await anext(self._watch)
