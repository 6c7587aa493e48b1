"""The container in which the runner itself runs. Jobs join its networks, and depend on services of its project."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from slimjobs.core.orchestrators.containers.engine import Engine
from slimjobs.core.orchestrators.containers.objects import InspectedContainer

PROJECT_LABEL: Final = "com.docker.compose.project"

_NETWORKS_WITHOUT_NAMES: Final = ("bridge", "podman")


class Placement(NamedTuple):
    """Where the runner is; all empty outside a container. Other containers in its `networks` reach it at `address`."""

    project: str = ""
    networks: tuple[str, ...] = ()
    host_name: str = ""
    address: str = ""


def own_container_id(mountinfo: str) -> str:
    """Find the container's id in the text of /proc/self/mountinfo; empty outside a container.

    Engines mount /etc/hostname from a folder that is named after the id.
    """
    match = re.search(r"/([0-9a-f]{64})/(?:userdata/)?hostname /etc/hostname ", mountinfo)
    return match[1] if match else ""


def placement_of(container: InspectedContainer) -> Placement:
    project, mode = container.labels.get(PROJECT_LABEL, ""), container.host_config.network_mode
    endpoints = container.network_settings.networks or {}
    if mode == "host":
        return Placement(project, (mode,), container.config.hostname, address="127.0.0.1")
    # Unlike its address and host name, a container's name stays when Compose replaces it while jobs run.
    if named := sorted(endpoints.keys() - _NETWORKS_WITHOUT_NAMES):
        return Placement(project, tuple(named), container.config.hostname, address=container.name.lstrip("/"))
    address = next((each.address for each in endpoints.values()), "")
    return Placement(project, ("bridge",) if address else (), container.config.hostname, address)


class OwnContainer:
    """Looks up the runner's own container, once the engine responds.

    If the engine does not know that container, the runner is treated as if it ran outside a container.
    """

    def __init__(self, engine: Engine, container: str) -> None:
        self._engine = engine
        self._container = container
        self._placement = None if container else Placement()

    async def placement(self) -> Placement:
        """Raises `EngineError`."""
        if self._placement is None:
            found = await self._engine.inspect(self._container)
            self._placement = Placement() if found is None else placement_of(found)
        return self._placement
