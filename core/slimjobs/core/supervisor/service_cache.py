"""The services on which runs may depend, as this leader last saw them.

While the watch is down, the cache keeps its last contents.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator

from slimjobs.core import ports

NOT_FOUND = "it does not exist"


class ServiceCache:
    """The services by name. `listed`: all were seen since this node leads, so a missing one does not exist."""

    def __init__(self) -> None:
        self.listed = False
        self.watch_error = ""
        self.services: dict[str, ports.ObservedService] = {}

    def observe(self, event: ports.DiscoveryEvent) -> None:
        """Apply an event of the watch."""
        match event:
            case ports.ServicesListed(services):
                self.services = {service.name: service for service in services}
                self.listed, self.watch_error = True, ""
            case ports.ServiceChanged(service):
                self.services[service.name] = service
            case ports.ServiceVanished(name):
                self.services.pop(name, None)
            case ports.DiscoveryUnavailable("services", detail):
                self.watch_error = detail

    def readiness(self, name: str) -> tuple[bool, str]:
        """Whether a service is ready, and if not, why."""
        service = self.services.get(name)
        if service is None:
            return False, NOT_FOUND
        return service.ready, "" if service.ready else service.reason

    def dependencies_of(self, names: Collection[str]) -> set[str]:
        """The names that these services depend on themselves."""
        return {each for name in names if name in self.services for each in self.services[name].depends_on}

    def indirect_dependencies(self, names: Collection[str]) -> Iterator[str]:
        """The other existing services that these depend on, at any depth. Each comes once, and the nearest first."""
        pending = deque(self.services[name] for name in names if name in self.services)
        seen = {service.name for service in pending}
        while pending:
            for name in pending.popleft().depends_on:
                if name not in seen and name in self.services:
                    seen.add(name)
                    pending.append(self.services[name])
                    yield name
