"""Reserves memory for passing work: requests, forwarded requests, responses, exports, effects and reloads.

Work reserves its `cost` before it decodes anything, and releases it when only bytes are left. Each `Share` has a
minimum, which comes out of the reserve. What the shares hold beyond their minimums must together fit the free memory.

- Each task has one `Reservation`, which waits only while it is empty. So there are no deadlocks.
- Release it before a long wait, such as for a client or for the end of a run.
- Reserve before proposing. After that, a refusal must not turn the response into a 503.
"""

from __future__ import annotations

import enum
import math
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, Protocol, Self

import trio

from slimjobs.core.json.memory_cost import SMALL_COST

WAIT_SECONDS: Final = 5.0
"""How long work waits for the memory of other work before it is refused."""

MEASURE_SECONDS: Final = 0.25
"""How often waiting work measures again. Memory can also become free without a release."""

READ_BYTES: Final = 1 << 20
"""What a read reserves before it knows the size of its result. This is about the largest run, decoded."""

STEP_BYTES: Final = 256 * 1024
"""A thread extends its reservation by at least this much, since it must wait for the event loop each time."""


class Share(enum.IntEnum):
    """The kind of caller or work that a reservation is for. Each has its own minimum."""

    EXTERNAL = enum.auto()
    ROLE = enum.auto()
    CANCELLATION = enum.auto()
    PEER = enum.auto()
    EFFECT = enum.auto()
    RELOAD = enum.auto()


MINIMUM_BYTES: Final = {
    Share.EXTERNAL: 2 << 20,
    Share.ROLE: 2 << 20,
    Share.CANCELLATION: READ_BYTES,
    Share.PEER: 512 << 10,
    Share.EFFECT: 512 << 10,
    Share.RELOAD: 0,  # it reserves in small steps, so a minimum would never stop it
}
"""The memory that each share gets even in a shortage. The sum must fit the reserve of the `MemoryBudget`."""


class FreeMemory(Protocol):
    """What reservations use of `MemoryBudget`."""

    limit: int | None

    def free(self, needed: int = 0) -> int: ...

    def record_refusal(self) -> None: ...


class Reservations:
    """All reservations of a node. Use it through `Reservation`."""

    def __init__(self, memory: FreeMemory) -> None:
        self.memory = memory
        self._held = dict.fromkeys(Share, 0)
        self._waiting: dict[Reservation, tuple[int, trio.Event]] = {}

    @property
    def total(self) -> int:
        """The reserved bytes."""
        return sum(self._held.values())

    def grant(self, reservation: Reservation, size: int) -> bool:
        """Add to a reservation if that fits now."""
        if not self._fits(reservation.share, size):
            return False
        self._held[reservation.share] += size
        reservation.size += size
        return True

    def _fits(self, share: Share, size: int) -> bool:
        held = self._held
        if held[share] + size <= MINIMUM_BYTES[share]:
            return True
        # An effect cannot be refused. One that does not fit runs alone: other work first drains to its minimum.
        if not held[Share.EFFECT]:
            if share is Share.EFFECT and all(held[each] <= MINIMUM_BYTES[each] for each in Share):
                return True
            if share is not Share.EFFECT and any(each.share is Share.EFFECT for each in self._waiting):
                return False
        others = sum(max(held[each] - MINIMUM_BYTES[each], 0) for each in Share if each is not share)
        needed = others + held[share] + size - MINIMUM_BYTES[share]
        return self.memory.free(needed) >= needed

    async def wait(self, reservation: Reservation, size: int, seconds: float) -> bool:
        """Wait until the size is granted. False if the time runs out first."""
        granted = trio.Event()
        self._waiting[reservation] = size, granted
        try:
            with trio.move_on_after(seconds):
                while not granted.is_set():
                    with trio.move_on_after(MEASURE_SECONDS):
                        await granted.wait()
                    if reservation is next(iter(self._waiting), None):
                        self._grant_waiting()
        finally:
            self._waiting.pop(reservation, None)
        return granted.is_set()

    def release(self, reservation: Reservation) -> None:
        """Empty a reservation, and pass its memory on."""
        self._held[reservation.share] -= reservation.size
        reservation.size = 0
        self._grant_waiting()

    def _grant_waiting(self) -> None:
        """Serve waiting work in the order of its arrival. Smaller work may pass larger work that does not fit."""
        too_large: dict[Share, int] = {}
        for reservation, (size, granted) in list(self._waiting.items()):
            if size >= too_large.get(reservation.share, math.inf):
                continue
            if self.grant(reservation, size):
                del self._waiting[reservation]
                granted.set()
            else:
                too_large[reservation.share] = size


class Reservation:
    """The memory of one task. Without `reservations`, or without a limit, all is granted and nothing counted.

    In its `with` block it is the `current_reservation`, also of child tasks. It is released at the end.
    """

    def __init__(self, reservations: Reservations | None, share: Share) -> None:
        self._all = None if reservations is None or reservations.memory.limit is None else reservations
        self.share = share
        self.size = 0
        self.was_refused = False

    def __enter__(self) -> Self:
        self._token = _CURRENT.set(self)
        return self

    def __exit__(self, *_: object) -> None:
        _CURRENT.reset(self._token)
        self.release()

    async def reserve(self, size: int) -> bool:
        """Release what is reserved, then wait for `size` bytes.

        False if they are refused. An effect is never refused.
        """
        self.release()
        if self._all is None or size <= SMALL_COST or self._all.grant(self, size):
            return True
        if self.share is Share.EFFECT:
            return await self._all.wait(self, size, math.inf)
        if self.could_fit(size):
            if await self._all.wait(self, size, WAIT_SECONDS):
                return True
            self._all.memory.record_refusal()
        self.was_refused = True
        return False

    def could_fit(self, size: int) -> bool:
        """Whether this size would fit once all other work has ended.

        If not, its refusal is not reported as a shortage: anybody can send a body that is too large for an idle node.
        """
        if self._all is None:
            return True
        return size <= MINIMUM_BYTES[self.share] + max(self._all.memory.free() + self._all.total, 0)

    async def reserve_for_read(self) -> bool:
        """Reserve `READ_BYTES` for a read.

        Work that already holds memory must not wait, so it reads within what it has.
        """
        return self.size > 0 or await self.reserve(READ_BYTES)

    def extend(self, size: int) -> bool:
        """Add this many bytes if they are free now."""
        return self._all is None or self._all.grant(self, size)

    def meter(self) -> Callable[[int], bool]:
        """Return a function that a reading thread calls before it uses more bytes. It returns False to refuse them.

        It hands out what is reserved, and then extends the reservation for as long as that is possible.
        """
        left = math.inf if self._all is None else min(self.size, READ_BYTES)

        def take(size: int) -> bool:
            nonlocal left
            if size > left:
                step = max(size - int(left), STEP_BYTES)
                # An abandoned thread can outlive its request. Nobody would release what it adds then.
                if not trio.from_thread.run_sync(lambda: self.size > 0 and self.extend(step)):
                    return False
                left += step
            left -= size
            return True

        return take

    def release(self) -> None:
        """Give the memory back. The reservation can be used again."""
        if self.size and self._all is not None:
            self._all.release(self)


_UNLIMITED: Final = Reservation(None, Share.ROLE)
_CURRENT: Final[ContextVar[Reservation]] = ContextVar("reservation")


def current_reservation() -> Reservation:
    """The reservation of the work that this task belongs to; an unlimited one outside of any."""
    return _CURRENT.get(_UNLIMITED)
