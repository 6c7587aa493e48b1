"""The two worlds of the simulation: with disks in memory, and with the real storage on simulated files."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.ports import Scale, Scaling
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.projections.queues.restrictions import needed_now
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.discovery import SLEEPS
from tests.simulation.engine.stored_world import StoredWorld
from tests.simulation.job_controller import JobController

DEPENDENCIES: Final = ("db", "cache")
"""The services that runs name."""

INDIRECT: Final = "store"
"""No run names this service, but the others depend on it."""

SERVICES: Final = {"db": (INDIRECT,), "cache": ("absent", INDIRECT), INDIRECT: ("db",)}
"""What each service depends on itself."""

SCALING: Final = dict.fromkeys(("cache", INDIRECT), Scaling(1, 0, sleep_after_seconds=20))
"""The services that are scaled to zero when idle. The other one is not ours to scale."""


class SimulatedWorld(ClusterWorld):
    """A world with a `JobController` and the `SERVICES`."""

    def __init__(self, names: Sequence[str], definitions: dict[str, Definition], seed: int = 0) -> None:
        super().__init__(names, definitions, seed)
        for name, depends_on in SERVICES.items():
            scaling = SCALING.get(name)
            replicas = 0 if scaling else 1
            self.discovery.put(
                name, ready=not scaling, replicas=replicas, reason=SLEEPS, scaling=scaling, depends_on=depends_on
            )

    def new_orchestrator(self, caps: dict[str, int]) -> JobController:
        return JobController(caps, self.random)

    @property
    def server(self) -> JobController:
        """The orchestrator, typed as what it is here."""
        assert isinstance(self.orchestrator, JobController)
        return self.orchestrator

    def _start_scaling(self, host: Host, number: int, scale: Scale) -> None:
        has_seen_all = host is self.leader and not self.discovery.events.get(host.name)
        if has_seen_all and (scale.name, scale.replicas) == (INDIRECT, 0):
            users = self.discovery.services.keys() & needed_now(host.machine.state)
            assert not users, f"scaled down while a run needs it through {sorted(users)}"
        super()._start_scaling(host, number, scale)

    def _on_message(self, sender: str, message: PeerMessage, content: bytes) -> None:
        super()._on_message(sender, message, content)
        self.messages.clear()


class SimulatedStoredWorld(SimulatedWorld, StoredWorld):
    """The same with the real storage on simulated files."""
