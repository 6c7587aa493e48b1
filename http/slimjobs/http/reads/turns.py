"""Limits how much of the processor the responses of one route take."""

from __future__ import annotations

import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

import trio

MAX_CONCURRENT: Final = 4
WAIT_SECONDS: Final = 2.0
"""How long a read waits for its turn before it is refused."""

LARGE_BYTES: Final = 64 * 1024
"""Only responses of at least this size cause a pause.

A smaller one spends most of its time waiting for the cluster or the disk.
"""

PAUSE_FACTOR: Final = 3
MAX_PAUSE_SECONDS: Final = 1.0
"""Less than `WAIT_SECONDS`, so that a client which reads one page after the other is never refused."""


class Turns:
    """Lets a few responses be built at a time, in the order of their requests."""

    def __init__(self) -> None:
        self._slots = trio.Semaphore(MAX_CONCURRENT)
        self._paused_until = -math.inf

    @property
    def must_wait(self) -> bool:
        """Whether a request would not get its turn at once."""
        return not self._slots.value or trio.current_time() < self._paused_until

    @asynccontextmanager
    async def take(self) -> AsyncIterator[bool]:
        """Hold a turn during the block. Yields False if there was none within `WAIT_SECONDS`."""
        has_slot = False
        try:
            with trio.move_on_after(WAIT_SECONDS) as waiting:
                await self._slots.acquire()
                has_slot = True
                while trio.current_time() < self._paused_until:  # noqa: ASYNC110 - it may be extended meanwhile
                    await trio.sleep_until(self._paused_until)
            yield not waiting.cancelled_caught
        finally:
            if has_slot:
                self._slots.release()

    def pause_after(self, size: int, seconds: float) -> None:
        """Delay the next turns after a response of `size` bytes took `seconds` to build, so that other work can run."""
        if size >= LARGE_BYTES:
            pause = min(PAUSE_FACTOR * seconds, MAX_PAUSE_SECONDS)
            self._paused_until = max(self._paused_until, trio.current_time()) + pause
