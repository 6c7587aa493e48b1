"""A queue of reads for a few slots, whose reads share their rounds of heartbeats while it is long.

A read gets its read index before it joins the queue, so that it holds no place while there is no leader. Under load,
one client returns after each response. Each read would then cause a round of its own, which costs more than the read.
But behind a long queue there is no hurry. So new reads `gather` until the queue is short, and then all ask at once.
"""

from __future__ import annotations

from typing import Final

import trio

SHORT_QUEUE: Final = 4
"""So many waiting reads keep the slots busy during a round of heartbeats."""

GATHER_SECONDS: Final = 0.05
"""The longest time for which reads gather. Stale reads do not gather, and may keep the queue long."""


class ReadQueue:
    """Hands out its slots in the order of the requests."""

    def __init__(self, slots: int) -> None:
        self._slots = trio.Semaphore(slots)
        self._waiting = 0
        self._gathered = trio.lowlevel.ParkingLot()

    @property
    def has_free_slot(self) -> bool:
        """Whether `acquire` would return at once."""
        return self._slots.value > 0

    async def gather(self) -> None:
        """If the queue is long, wait for a moment, so that other reads ask for their read index together with this."""
        if self._waiting > SHORT_QUEUE:
            with trio.move_on_after(GATHER_SECONDS):
                await self._gathered.park()
            self._gathered.unpark_all()

    async def acquire(self) -> None:
        """Take a slot. Other tasks run meanwhile only if none is free."""
        if self.has_free_slot:
            self._slots.acquire_nowait()
            return
        self._waiting += 1
        try:
            await self._slots.acquire()
        finally:
            self._waiting -= 1
            if self._waiting <= SHORT_QUEUE and self._gathered:
                self._gathered.unpark_all()

    def release(self) -> None:
        """Give a slot back."""
        self._slots.release()

    async def __aenter__(self) -> None:
        await self.acquire()

    async def __aexit__(self, *_: object) -> None:
        self.release()
