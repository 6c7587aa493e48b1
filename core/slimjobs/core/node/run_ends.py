"""Lets requests wait for the end of runs, at any node.

A waiting request is unknown to the machine and to the leader. So it costs nothing until a run ends, and it outlasts an
election.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection

import trio

from slimjobs.core.machine.machine import Machine
from slimjobs.eventlog.events.runs import RunId


class RunEnds:
    """The waiting requests. The node calls `wake` after each turn of the machine."""

    def __init__(self, machine: Machine, next_turn: Callable[[], Awaitable[None]]) -> None:
        self._machine, self._next_turn = machine, next_turn
        self._waiting: dict[trio.Event, frozenset[RunId]] = {}

    async def wait(self, runs: Collection[RunId], index: int) -> None:
        """Wait until one of these runs may have ended. All were unfinished at this index of the log."""
        if self._are_unfinished(runs):
            ended = trio.Event()
            self._waiting[ended] = frozenset(runs)
            try:
                await ended.wait()
            finally:
                del self._waiting[ended]
        # The state can be ahead of what this node may serve. Until then, the caller would only read the same again.
        while self._machine.settled <= index:
            await self._next_turn()

    def _are_unfinished(self, runs: Collection[RunId]) -> bool:
        state = self._machine.state
        return all(run in state.active or run in state.queued for run in runs)

    def wake(self) -> None:
        """End the waits for the runs that have just ended. A snapshot that is being loaded may end any run."""
        if not self._waiting:
            return
        ended_runs, is_loading = frozenset(self._machine.ended_runs), not self._machine.settled
        if ended_runs or is_loading:
            for ended, runs in self._waiting.items():
                if is_loading or not runs.isdisjoint(ended_runs):
                    ended.set()
