"""Limits the output of attempts to what the runner's volume has left.

A runner whose volume is full cannot record the end of an attempt, so it could never remove the outputs that fill it.
"""

from __future__ import annotations

import math
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

import trio

from slimjobs.eventlog.storage.files import Volume

KEPT_FREE_BYTES: Final = 1024 * 1024
"""The space that outputs leave free, for the files of objects and for an event log on the same volume."""

BASIC_OUTPUT_BYTES: Final = 1024 * 1024
SHARE: Final = 4
"""An attempt may take 1/SHARE of the space that is neither used nor reserved, up to `BASIC_OUTPUT_BYTES`."""

AMPLE_BYTES: Final = 128 * 1024 * 1024
"""A limit above `BASIC_OUTPUT_BYTES` must leave this much to the log and the history, or 3/5 of a small volume.

It must also leave half of the free space. Otherwise a few attempts could reserve the space that hundreds of others need
for their basic size.
"""

MIN_OUTPUT_BYTES: Final = 4096

MEASUREMENT_SECONDS: Final = 0.1
"""How long a measurement of free space is reused. When space is short, every attempt measures again."""


class OutputBudget:
    """Gives each attempt a limit for its output: `max_bytes`, or less if space is short. `volume` may block."""

    def __init__(self, max_bytes: int, volume: Callable[[], Volume]) -> None:
        self._max_bytes = max_bytes
        self._volume = volume
        self._reserved_bytes = 0
        self._released_bytes = 0  # by all attempts that have ended; they may have written as much
        self._free_bytes = 0  # at the last measurement, plus what had been released by then
        self._total_bytes = 0
        self._measured_at = -math.inf
        self._is_scanned = False  # see `Volume.scanned_at`
        self._unscanned: list[tuple[float, int]] = []  # the end and the size of outputs that the last scan may lack

    @asynccontextmanager
    async def allowance(self, written: Callable[[], int] = lambda: 0) -> AsyncIterator[int]:
        """Reserve space for the output of an attempt that runs during the block, and yield its limit.

        `written` returns the size that the output has afterwards.
        """
        if self._share() < self._max_bytes or trio.current_time() > self._measured_at + MEASUREMENT_SECONDS:
            await self._measure()
        limit = min(self._max_bytes, max(MIN_OUTPUT_BYTES, self._share()))
        self._reserved_bytes += limit
        try:
            yield limit
        finally:
            self._reserved_bytes -= limit
            self._released_bytes += limit
            if self._is_scanned:
                with suppress(OSError):
                    self._unscanned.append((time.monotonic(), written()))

    def _share(self) -> int:
        free = self._free_bytes - self._released_bytes
        unreserved = free - self._reserved_bytes
        basic = min(BASIC_OUTPUT_BYTES, (unreserved - KEPT_FREE_BYTES) // SHARE)
        kept_free = max(free // 2, min(AMPLE_BYTES, self._total_bytes * 3 // 5))
        return basic if basic < BASIC_OUTPUT_BYTES else max(basic, (unreserved - kept_free) // SHARE)

    async def _measure(self) -> None:
        began, released_bytes = trio.current_time(), self._released_bytes
        ended = tuple(self._unscanned)
        try:
            self._total_bytes, free, _, scanned_at = await trio.to_thread.run_sync(self._volume)
        except OSError:  # the attempt's own writes report a disk that fails
            free, scanned_at = 0, None
        if scanned_at is not None:
            free -= sum(size for at, size in ended if at >= scanned_at)
            self._is_scanned, self._unscanned = True, [each for each in self._unscanned if each[0] >= scanned_at]
        self._free_bytes, self._measured_at = free + released_bytes, began
