"""Delays the effects that set an object's TTL until no other effects are being started.

Nobody waits for them: a TTL counts from the object's end, whenever it is set. Jobs that are to start come first.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.events.runs import RunId

QUIET_SECONDS: Final = 3
"""An expiry waits until no other effect was started for this long. The last runs of a burst need time to start."""

MAX_WAIT_SECONDS: Final = 60
"""An expiry waits at most this long, or half of its TTL if that is less. This bounds the queue under steady load."""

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
        """Queue the expiry of a run, unless it is queued already."""
        if run not in self._waiting:
            self._waiting.add(run)
            max_wait_ns = min(ttl_seconds // 2, MAX_WAIT_SECONDS) * _SECOND_NS
            heapq.heappush(self._by_deadline, (now_ns + max_wait_ns, run))

    def postpone(self, now_ns: int) -> None:
        """Restart the quiet period, because another effect was started."""
        self._quiet_at_ns = now_ns + QUIET_SECONDS * _SECOND_NS

    @property
    def due_ns(self) -> int | None:
        """When the next one is due, if nothing else happens. None if none waits."""
        return min(self._quiet_at_ns, self._by_deadline[0][0]) if self._by_deadline else None

    def take(self, now_ns: int) -> RunId | None:
        """Remove and return the next run whose expiry is due."""
        if self.due_ns is None or now_ns < self.due_ns:
            return None
        _, run = heapq.heappop(self._by_deadline)
        self._waiting.discard(run)
        return run
