"""A runner with real services, and what tests need to declare them and to wait for what they do."""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import trio

from slimjobs.core import ports
from slimjobs.core.configuration.document.services import Service
from slimjobs.core.node.declared_services import Declaration, DeclaredServices
from slimjobs.core.orchestrators.process import RunnerSettings, open_runner
from tests.core.orchestrators.process.support.world import QUICK, TIMEOUT_SECONDS
from tests.support.ports import free_port
from tests.timing import until

# Writes its pid before it listens, and accepts connections for ever. All replicas share the port (SO_REUSEPORT).
LISTENING = """
import os, socket, sys
port, place = int(sys.argv[1]), sys.argv[2]
with open(os.path.join(place, "started"), "a") as started:
    started.write(f"{os.getpid()}\\n")
with socket.create_server(("127.0.0.1", port), reuse_port=True) as server:
    open(os.path.join(place, f"listening-{os.getpid()}"), "w").close()
    while True:
        server.accept()[0].close()
"""


def server_service(index: Path, port: int | None = None, program: str = LISTENING, replicas: int = 1) -> Service:
    """A service that runs this program. Each of its processes writes its pid into this directory."""
    at = port or free_port()
    return Service((sys.executable, "-I", "-S", "-c", program, str(at), str(index)), at, replicas)


def started(index: Path) -> list[int]:
    """The pids of all service processes ever started with this directory, in order."""
    file = index / "started"
    return [int(line) for line in file.read_text().splitlines()] if file.exists() else []


def have_listened(index: Path) -> int:
    """How many of these processes have opened their port."""
    return len(list(index.glob("listening-*")))


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class ServiceWorld:
    """A runner, the services that are declared to it, and what was seen of them."""

    def __init__(self, runner: ports.Runner, services: Mapping[str, Service]) -> None:
        self.runner = runner
        self.declaration = Declaration(services)
        self.discovery = DeclaredServices(runner, self.declaration)
        self.events: list[ports.DiscoveryEvent] = []
        self.services: dict[str, ports.ObservedService] = {}
        self._changed = trio.Event()

    async def watch(self) -> None:
        async for event in self.discovery.watch():
            self.events.append(event)
            match event:
                case ports.ServicesListed(services=services):
                    self.services = {service.name: service for service in services}
                case ports.ServiceChanged(service=service):
                    self.services[service.name] = service
                case ports.ServiceVanished(name=name):
                    del self.services[name]
            self._changed.set()
            self._changed = trio.Event()

    async def wait_for(self, condition: Callable[[], bool]) -> None:
        """Wait until what was seen fulfils the condition."""
        with trio.fail_after(TIMEOUT_SECONDS):
            while not condition():
                await self._changed.wait()

    async def scale(self, name: str, replicas: int, version: str | None = None) -> ports.Outcome:
        await self.wait_for(lambda: name in self.services)
        return await self.discovery.scale(ports.Scale(name, version or self.services[name].version, replicas))

    async def wake(self, name: str = "web", replicas: int = 1) -> ports.ObservedService:
        """Wake a service, and wait until it is ready."""
        assert await self.scale(name, replicas) == ports.Accepted()
        return await self.ready(name)

    async def ready(self, name: str = "web") -> ports.ObservedService:
        await self.wait_for(lambda: name in self.services and self.services[name].ready)
        return self.services[name]

    async def asleep(self, name: str = "web") -> ports.ObservedService:
        await self.wait_for(lambda: name in self.services and not self.services[name].replicas)
        return self.services[name]

    async def wait_for_reason(self, reason: str, name: str = "web") -> ports.ObservedService:
        """Wait until the service is not ready for this reason."""
        await self.wait_for(lambda: name in self.services and self.services[name].reason == reason)
        return self.services[name]

    def reported(self, since: int = 0) -> list[str]:
        """The states after the first `since` events: "ready", or why a service is not."""
        changes = [event.service for event in self.events[since:] if isinstance(event, ports.ServiceChanged)]
        return ["ready" if service.ready else service.reason for service in changes]


@asynccontextmanager
async def serving(
    directory: Path, services: Mapping[str, Service], settings: RunnerSettings = QUICK
) -> AsyncIterator[ServiceWorld]:
    """Run a runner in this directory, and declare these services to it, while the block runs."""
    async with open_runner(directory, settings) as runner, watching_services(runner, services) as world:
        yield world


@asynccontextmanager
async def watching_services(runner: ports.Runner, services: Mapping[str, Service]) -> AsyncIterator[ServiceWorld]:
    """Declare these services to a runner, and watch them, while the block runs."""
    async with trio.open_nursery() as nursery:
        world = ServiceWorld(runner, services)
        nursery.start_soon(world.watch)
        yield world
        nursery.cancel_scope.cancel()


async def gone(*pids: int) -> None:
    """Wait until none of these processes exists."""
    await until(lambda: not any(os.path.exists(f"/proc/{pid}") for pid in pids))
