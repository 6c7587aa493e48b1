"""The services on which runs may depend, as this leader last saw them.

While the watch is down, the cache keeps its last contents.
"""

from __future__ import annotations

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
