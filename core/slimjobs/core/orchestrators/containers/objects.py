"""The parts of the engine's responses that are read. Engines write null for empty lists and maps."""

from __future__ import annotations

from datetime import datetime

import msgspec


class _Part(msgspec.Struct, frozen=True, rename="pascal"):
    pass


class EngineVersion(_Part, frozen=True):
    oldest_api: str = msgspec.field(default="", name="MinAPIVersion")


class ListedContainer(_Part, frozen=True):
    id: str
    labels: dict[str, str] | None = None


class ContainerHealth(_Part, frozen=True):
    status: str = ""


class EngineState(_Part, frozen=True):
    """The state of a container. A time that has not come yet is in the year 1."""

    status: str
    started_at: datetime
    finished_at: datetime
    exit_code: int = 0
    oom_killed: bool = msgspec.field(default=False, name="OOMKilled")
    health: ContainerHealth | None = None

    @property
    def is_unstarted(self) -> bool:
        return self.status in ("created", "configured", "initialized")

    @property
    def has_ended(self) -> bool:
        return self.status in ("exited", "stopped", "dead", "removing")


class ContainerConfig(_Part, frozen=True):
    hostname: str = ""
    env: list[str] | None = None
    labels: dict[str, str] | None = None
    stop_signal: str | int = ""
    stop_timeout: int | None = None


class HostConfig(_Part, frozen=True):
    network_mode: str = ""
    memory: int = 0  # the limit in bytes; 0 for none
    security_opt: list[str] | None = None


class NetworkEndpoint(_Part, frozen=True):
    address: str = msgspec.field(default="", name="IPAddress")


class NetworkSettings(_Part, frozen=True):
    networks: dict[str, NetworkEndpoint] | None = None


class EventActor(_Part, frozen=True):
    attributes: dict[str, str] | None = None


class EngineEvent(_Part, frozen=True):
    action: str = ""
    actor: EventActor = EventActor()


class PodmanState(_Part, frozen=True):
    stopped_by_user: bool = False  # since Podman 4.7; `podman kill` sets it too, with any signal


class PodmanContainer(_Part, frozen=True):
    """What only Podman's own API tells."""

    state: PodmanState = PodmanState()


class InspectedImage(_Part, frozen=True):
    repo_digests: list[str] | None = None


class InspectedContainer(_Part, frozen=True):
    id: str
    name: str
    state: EngineState
    config: ContainerConfig
    image: str = ""  # its id
    log_path: str = ""
    host_config: HostConfig = HostConfig()
    network_settings: NetworkSettings = NetworkSettings()

    @property
    def labels(self) -> dict[str, str]:
        return self.config.labels or {}
