"""Limits the output of attempts to what the runner's volume has left.

A runner whose volume is full cannot record the end of an attempt, so it could never remove the outputs that fill it.
"""

from __future__ import annotations

import math
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final

import trio

from slimjobs.eventlog.storage.files import Volume

KEPT_FREE_BYTES: Final = 1024 * 1024
"""For the files of objects, and for a log on the same volume."""

SHARE: Final = 4
"""An attempt may take 1/SHARE of the space that is neither used nor reserved for running attempts."""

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
        self._measured_at = -math.inf

    @asynccontextmanager
    async def allowance(self) -> AsyncIterator[int]:
        """The limit for an attempt that runs during the block."""
        if self._share() < self._max_bytes or trio.current_time() > self._measured_at + MEASUREMENT_SECONDS:
            await self._measure()
        limit = min(self._max_bytes, max(MIN_OUTPUT_BYTES, self._share()))
        self._reserved_bytes += limit
        try:
            yield limit
        finally:
            self._reserved_bytes -= limit
            self._released_bytes += limit

    def _share(self) -> int:
        return (self._free_bytes - self._released_bytes - self._reserved_bytes - KEPT_FREE_BYTES) // SHARE

    async def _measure(self) -> None:
        began, released_bytes = trio.current_time(), self._released_bytes
        try:
            free = (await trio.to_thread.run_sync(self._volume)).free
        except OSError:  # the attempt's own writes report a disk that fails
            free = 0
        self._free_bytes, self._measured_at = free + released_bytes, began
