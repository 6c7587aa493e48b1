"""Limits how much of the processor the responses of one route take."""

from __future__ import annotations

import math
from typing import Final

import trio

from slimjobs.core.node.read_queue import ReadQueue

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
        self._slots = ReadQueue(MAX_CONCURRENT)
        self._paused_until = -math.inf

    @property
    def must_wait(self) -> bool:
        """Whether a request would not get its turn at once."""
        return not self._slots.has_free_slot or trio.current_time() < self._paused_until

    async def gather(self) -> None:
        """Call it before asking for a read index (see `ReadQueue`)."""
        await self._slots.gather()

    async def take(self) -> bool:
        """Take a turn, and `release` it afterwards. False if there was none within `WAIT_SECONDS`."""
        if not self.must_wait:
            await self._slots.acquire()
            return True
        with trio.move_on_after(WAIT_SECONDS):
            await self._slots.acquire()
            try:
                while trio.current_time() < self._paused_until:  # noqa: ASYNC110 - it may be extended meanwhile
                    await trio.sleep_until(self._paused_until)
            except trio.Cancelled:
                self.release()
                raise
            return True
        return False

    def release(self) -> None:
        """End a turn."""
        self._slots.release()

    def pause_after(self, size: int, seconds: float) -> None:
        """Delay the next turns after a response of `size` bytes took `seconds` to build, so that other work can run."""
        if size >= LARGE_BYTES:
            pause = min(PAUSE_FACTOR * seconds, MAX_PAUSE_SECONDS)
            self._paused_until = max(self._paused_until, trio.current_time()) + pause
