"""The services of the runner's Compose project, on which runs may depend. Their containers are started and stopped,
never created or removed.

The engine is polled, and its events only make the next poll come sooner. A failed poll is also how a node learns that
the engine is unavailable.
"""

from __future__ import annotations

import math
import zlib
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

import structlog
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.document.services import Service
from slimjobs.core.orchestrators.containers import engine
from slimjobs.core.orchestrators.containers.objects import InspectedContainer
from slimjobs.core.orchestrators.containers.own_container import PROJECT_LABEL, OwnContainer
from slimjobs.core.orchestrators.kubernetes.annotations import parse_integer
from slimjobs.core.orchestrators.process.watch import Watch, Watchers

_log = structlog.get_logger("slimjobs.runner")

SERVICE_LABEL: Final = "com.docker.compose.service"
IDLE_LABEL: Final = "SlimFaas/TimeoutSecondBeforeSetReplicasMin"
POLL_SECONDS: Final = 5.0
STOP_SECONDS: Final = 10
"""Compose's default `stop_grace_period`. Without one, Podman 4 would kill a service at once."""

_EVENTS: Final = ["create", "start", "die", "died", "destroy", "remove", "pause", "unpause", "health_status"]


def is_service(labels: Mapping[str, str]) -> bool:
    """Whether a container with these labels belongs to a Compose service.

    One from `compose run` does not. Nor does one that has only inherited labels from an image that Compose built.
    """
    is_numbered = "com.docker.compose.container-number" in labels
    return is_numbered and SERVICE_LABEL in labels and labels.get("com.docker.compose.oneoff") != "True"


def by_service(containers: Sequence[InspectedContainer]) -> dict[str, list[InspectedContainer]]:
    """Group containers by service name, and by their label `app`. If a name is both, the service wins."""
    services: dict[str, list[InspectedContainer]] = {}
    apps: dict[str, list[InspectedContainer]] = {}
    for each in sorted(containers, key=lambda each: each.id):
        services.setdefault(_dependency_name(each.labels[SERVICE_LABEL]), []).append(each)
        if app := each.labels.get("app"):
            apps.setdefault(_dependency_name(app), []).append(each)
    return apps | services


def _dependency_name(label: str) -> str:
    """Respell a label as a Kubernetes name, since `DependsOn` takes no others: `My_Db` becomes `my-db`."""
    return label.lower().replace("_", "-")


def observed(name: str, containers: Sequence[InspectedContainer], stopping: Collection[str]) -> ports.ObservedService:
    """A service as the port shows it. It is ready if one of its containers is."""
    reasons = ["its container is stopping" if each.id in stopping else _unready_reason(each) for each in containers]
    reason = reasons[0] if all(reasons) else ""
    idle_seconds = parse_integer(containers[0].labels.get(IDLE_LABEL, str(ports.Scaling().sleep_after_seconds)))
    if idle_seconds is None and reason:
        reason += f"; its label {IDLE_LABEL} must be a whole number, so it is not started"
    states = [(each.id, each.state.status, each.state.started_at.isoformat()) for each in containers]
    return ports.ObservedService(
        name=name,
        ready=not reason,
        reason=reason,
        replicas=sum(not (each.state.is_unstarted or each.state.has_ended) for each in containers),
        version=str(zlib.crc32(repr(states).encode())),
        scaling=None if idle_seconds is None else ports.Scaling(len(containers), 0, idle_seconds),
    )


def _unready_reason(container: InspectedContainer) -> str:
    state = container.state
    if state.has_ended:
        return f"its container has exited with code {state.exit_code}"
    if state.status != "running":
        return f"its container is {'not started' if state.is_unstarted else state.status}"
    health = state.health.status if state.health else ""
    return "" if health in ("", "none", "healthy") else f"its container's health check says '{health}'"


class ComposeServices:
    """A `ServiceHost` for the runner's Compose project.

    `in_use` returns the services on which active runs depend. `error` says why the engine is unavailable, if it is.
    """

    def __init__(self, client: engine.Engine, own: OwnContainer, in_use: Callable[[], Collection[str]]) -> None:
        self.error = ""
        self._engine = client
        self._own = own
        self._in_use = in_use
        self._containers: dict[str, list[InspectedContainer]] = {}
        self._stopping: set[str] = set()
        self._latest: ports.DiscoveryEvent = ports.DiscoveryUnavailable("services", "")
        self._watchers: Watchers[ports.DiscoveryEvent] = Watchers(ports.DefinitionsFound(()), lambda: self._latest)
        self._refreshing = trio.Lock()
        self._hint = trio.Event()

    def watch_services(self) -> ports.ServiceWatch:
        """See `ServiceHost`. Declared services are ignored: their commands would run on the host."""
        return _ServiceWatch(self._watchers.watch())

    async def scale(self, effect: ports.Scale) -> ports.Outcome:
        """Start or stop all containers of a service. See the port `Discovery`."""
        try:
            await self._refresh()
            containers = self._containers.get(effect.name)
            if not containers or observed(effect.name, containers, ()).version != effect.version:
                return ports.Missing()
            if not effect.replicas:
                return await self._stop(effect.name, containers)
            _log.info("starting a service", service=effect.name)
            for each in containers:
                await self._engine.call("POST", f"/containers/{each.id}/start")
            return ports.Accepted()
        except engine.EngineError as error:
            return ports.Unavailable(str(error))
        finally:
            self._hint.set()

    async def run(self) -> None:
        """Keep the services up to date, for ever."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._follow_events)
            while True:
                self._hint = trio.Event()
                try:
                    await self._refresh()
                except engine.EngineError as error:
                    self.error = str(error)
                    self._publish(ports.DiscoveryUnavailable("services", self.error))
                await trio.sleep(engine.RETRY_SECONDS)
                with trio.move_on_after(0 if self.error else POLL_SECONDS):
                    await self._hint.wait()

    async def close(self) -> None:
        """Services go on without the runner, like the jobs that use them."""

    async def _stop(self, name: str, containers: Sequence[InspectedContainer]) -> ports.Outcome:
        ids = {each.id for each in containers}
        for other in self._in_use():
            if other != name and any(each.id in ids for each in self._containers.get(other, ())):
                return ports.Unavailable(f"'{name}' is not stopped while a run uses its container as '{other}'")
        _log.info("stopping a service", service=name)
        self._stopping |= ids
        self._publish_list()
        try:
            for each in containers:
                grace = each.config.stop_timeout or STOP_SECONDS
                seconds = max(grace, 0) + engine.TIMEOUT_SECONDS
                await self._engine.call("POST", f"/containers/{each.id}/stop?t={grace}", seconds=seconds)
            await self._refresh()
        finally:
            self._stopping -= ids
        return ports.Accepted()

    async def _refresh(self) -> None:
        async with self._refreshing:
            await self._engine.ping()
            project = (await self._own.placement()).project
            listed = await self._engine.labelled(PROJECT_LABEL, project) if project else []
            found = [await self._engine.inspect(each.id) for each in listed if is_service(each.labels or {})]
            self._containers, self.error = by_service([each for each in found if each is not None]), ""
            self._publish_list()

    def _publish_list(self) -> None:
        services = (observed(name, each, self._stopping) for name, each in self._containers.items())
        self._publish(ports.ServicesListed(tuple(services)))

    def _publish(self, event: ports.DiscoveryEvent) -> None:
        if event != self._latest:
            self._latest = event
            self._watchers.publish(event)

    async def _follow_events(self) -> None:
        while True:
            with suppress(engine.EngineError):
                if not (project := (await self._own.placement()).project):
                    return
                query = engine.filters(type=["container"], event=_EVENTS, label=[f"{PROJECT_LABEL}={project}"])
                async with self._engine.stream("GET", f"/events?{query}", seconds=math.inf) as events:
                    while await events.read():
                        self._hint.set()
            self._hint.set()
            await trio.sleep(POLL_SECONDS)


class _ServiceWatch:
    def __init__(self, watch: Watch[ports.DiscoveryEvent]) -> None:
        self._watch = watch

    async def next(self, declared: Mapping[str, Service]) -> ports.DiscoveryEvent:
        return await anext(self._watch)
