"""Expiries that wait for a quiet moment.

They are the only effects that nobody waits for. An object's time to live counts from its end, so until that is over, it
makes no difference when the object is told of it. Jobs that are to start come first.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.events.runs import RunId

QUIET_SECONDS: Final = 3
"""An expiry waits until no other effect was started for this long. The last runs of a burst need time to start."""

MAX_WAIT_SECONDS: Final = 60
"""The longest wait, so that not too many pile up. Half of the time to live ends it too, if that is earlier."""

_SECOND_NS: Final = 1_000_000_000


class ExpiryQueue:
    """The runs whose expiry waits. Times are monotonic, in ns."""

    def __init__(self) -> None:
        self._by_deadline: list[tuple[int, RunId]] = []
        self._waiting: set[RunId] = set()
        self._quiet_at_ns = 0

    def __iter__(self) -> Iterator[RunId]:
        return (run for _, run in self._by_deadline)  # in an order that does not depend on hashes

    def add(self, run: RunId, ttl_seconds: int, now_ns: int) -> None:
        """Let the expiry of a run wait, unless it does already."""
        if run not in self._waiting:
            self._waiting.add(run)
            max_wait_ns = min(ttl_seconds // 2, MAX_WAIT_SECONDS) * _SECOND_NS
            heapq.heappush(self._by_deadline, (now_ns + max_wait_ns, run))

    def postpone(self, now_ns: int) -> None:
        """Another effect was started."""
        self._quiet_at_ns = now_ns + QUIET_SECONDS * _SECOND_NS

    @property
    def due_ns(self) -> int | None:
        """When the next one is due, if nothing else happens. None if none waits."""
        return min(self._quiet_at_ns, self._by_deadline[0][0]) if self._by_deadline else None

    def take(self, now_ns: int) -> RunId | None:
        """The next one that is due. It no longer waits."""
        if self.due_ns is None or now_ns < self.due_ns:
            return None
        _, run = heapq.heappop(self._by_deadline)
        self._waiting.discard(run)
        return run
