"""The simulated orchestrator for several nodes: they share its objects, and each node has a watch of its own."""

from __future__ import annotations

from slimjobs.core.ports import Observation
from tests.simulation.engine.orchestrator import SimulatedOrchestrator, SimulatedWatch


class SharedOrchestrator(SimulatedOrchestrator):
    """`watches`: by node, at most one each. Watches of `silent` nodes deliver nothing for now."""

    def __init__(self, caps: dict[str, int]) -> None:
        super().__init__(caps)
        self.watches: dict[str, SimulatedWatch] = {}
        self.silent: set[str] = set()

    def watch_for(self, node: str, number: int | None) -> None:
        """Start a new watch for this node; None: only end its watch."""
        if number is None:
            self.watches.pop(node, None)
        else:
            self.watches[node] = SimulatedWatch(number)

    def lose_watch_of(self, node: str) -> None:
        """Break the node's connection. It is notified, and gets a new list."""
        if (watch := self.watches.get(node)) is not None:
            watch.lose()

    def next_for(self, node: str) -> tuple[int, Observation] | None:
        """The next observation for this node, with the number of its watch."""
        watch = self.watches.get(node)
        if watch is None or not watch.ahead or node in self.silent:
            return None
        return watch.number, watch.next(self.objects.values())

    def _publish(self, observation: Observation) -> None:
        for watch in self.watches.values():
            watch.on_change(observation)
