"""The two worlds of the simulation: with disks in memory, and with the real storage on simulated files."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.ports import Scaling
from slimjobs.eventlog.events.definitions import Definition
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.discovery import SLEEPS
from tests.simulation.engine.stored_world import StoredWorld
from tests.simulation.job_controller import JobController

DEPENDENCIES: Final = ("db", "cache")


SCALING: Final = Scaling(1, 0, sleep_after_seconds=20)


class SimulatedWorld(ClusterWorld):
    """A world with a `JobController` and two services. One is scaled to zero when idle; the other is not ours to
    scale.
    """

    def __init__(self, names: Sequence[str], definitions: dict[str, Definition], seed: int = 0) -> None:
        super().__init__(names, definitions, seed)
        own, scalable = DEPENDENCIES
        self.discovery.put(own)
        self.discovery.put(scalable, ready=False, replicas=0, reason=SLEEPS, scaling=SCALING)

    def new_orchestrator(self, caps: dict[str, int]) -> JobController:
        return JobController(caps, self.random)

    @property
    def server(self) -> JobController:
        """The orchestrator, typed as what it is here."""
        assert isinstance(self.orchestrator, JobController)
        return self.orchestrator

    def _on_message(self, sender: str, message: PeerMessage, content: bytes) -> None:
        super()._on_message(sender, message, content)
        self.messages.clear()


class SimulatedStoredWorld(SimulatedWorld, StoredWorld):
    """The same with the real storage on simulated files."""
