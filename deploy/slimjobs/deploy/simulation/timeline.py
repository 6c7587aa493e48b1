"""The event queue of a simulation: actions by the time at which they are due."""

from __future__ import annotations

import heapq
from collections.abc import Callable

MILLISECOND, SECOND = 10**6, 10**9


class Timeline:
    """`now_ns` is the simulated time. Actions that are due at the same time run in the order of `after`."""

    def __init__(self, now_ns: int = 0) -> None:
        self.now_ns = now_ns
        self._queue: list[tuple[int, int, Callable[[], None]]] = []
        self._entered = 0

    @property
    def now_ms(self) -> int:
        return self.now_ns // MILLISECOND

    @property
    def next_ns(self) -> int | None:
        """When the next action is due, if there is one."""
        return self._queue[0][0] if self._queue else None

    def after(self, delay_ns: int, action: Callable[[], None]) -> None:
        self._entered += 1
        heapq.heappush(self._queue, (self.now_ns + max(delay_ns, 0), self._entered, action))

    def step(self) -> None:
        """Jump to the next action, and run it."""
        self.now_ns, _, action = heapq.heappop(self._queue)
        action()

    def run_for(self, delay_ns: int) -> None:
        """Run everything that is due within this time."""
        until_ns = self.now_ns + delay_ns
        while self._queue and self._queue[0][0] <= until_ns:
            self.step()
        self.now_ns = until_ns
