"""Removes objects whose time to live after their end has passed, like Kubernetes' TTL-after-finished controller."""

from __future__ import annotations

import heapq
import math
from collections.abc import Awaitable, Callable
from typing import Final

import structlog
import trio

from slimjobs.core.orchestrators.process.states import RunObject

_log = structlog.get_logger(__name__)

# The wall clock is checked at least this often, because it may be set.
_MAX_SLEEP_SECONDS: Final = 30.0
_DISK_RETRY_MS: Final = 1000

_STARTUP_GRACE_MS: Final = 60_000
"""How long a restarted runner waits before it collects old objects whose output would be stored.

Their runs may have been deleted while the runner was down, and the node needs time to say so.
"""


class Collector:
    """Removes objects when they are due."""

    def __init__(self, remove: Callable[[str, str], Awaitable[object]], now_ms: Callable[[], int]) -> None:
        self._remove = remove
        self._now_ms = now_ms
        self._started_ms = now_ms()
        self._due: dict[str, int] = {}
        self._queue: list[tuple[int, str, str]] = []
        self._wakeup = trio.Event()

    def schedule(self, run: RunObject) -> None:
        """Schedule the removal of this object, if its time is known."""
        at_ms = run.collected_at_ms
        if at_ms is not None and run.program.store_output_days and (run.ended_at_ms or 0) < self._started_ms:
            at_ms = max(at_ms, min(self._started_ms, self._now_ms()) + _STARTUP_GRACE_MS)
        if at_ms is not None and self._due.get(run.uid) != at_ms:
            self._enqueue(at_ms, run.name, run.uid)

    async def run(self) -> None:
        """Collect for ever."""
        while True:
            self._wakeup = trio.Event()
            while self._queue and self._queue[0][0] <= self._now_ms():
                await self._collect(*heapq.heappop(self._queue))
            sleep_seconds = math.inf
            if self._queue:  # the next may have become due since the clock was read
                sleep_seconds = min(max(self._queue[0][0] - self._now_ms(), 0) / 1000, _MAX_SLEEP_SECONDS)
            with trio.move_on_after(sleep_seconds):
                await self._wakeup.wait()

    async def _collect(self, at_ms: int, name: str, uid: str) -> None:
        if self._due.get(uid) != at_ms:  # another time was set meanwhile
            return
        try:
            await self._remove(name, uid)
        except OSError as error:
            _log.error("cannot remove an old object", name=name, error=str(error))
            self._enqueue(self._now_ms() + _DISK_RETRY_MS, name, uid)
        else:
            self._due.pop(uid, None)

    def _enqueue(self, at_ms: int, name: str, uid: str) -> None:
        self._due[uid] = at_ms
        heapq.heappush(self._queue, (at_ms, name, uid))
        self._wakeup.set()
