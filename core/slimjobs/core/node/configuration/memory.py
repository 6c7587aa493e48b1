"""Keeps the reading of a configuration within the node's memory.

Reading asks for memory in steps, and the process is measured before each. An estimate for the whole would have to
assume the worst, and refuse configurations that fit.
"""

from __future__ import annotations

from typing import Final

import trio

from slimjobs.core.configuration.document.texts import ReserveMemory
from slimjobs.core.node.configuration.files import ConfigurationTooLarge
from slimjobs.core.node.memory.budget import REQUEST_MARGIN_BYTES, MemoryBudget
from slimjobs.core.node.memory.reservations import Reservation

MINIMUM_RELOAD_BYTES: Final = 2 << 20
"""A reload may always make the process this much larger. An operator may need it to end a shortage."""


def reserve_at_start(memory: MemoryBudget) -> ReserveMemory:
    """The `ReserveMemory` for the first load. Nothing else runs yet, so it may use the budget's reserve."""

    def reserve(name: str, size: int) -> None:
        if memory.limit is not None and memory.used() + size > memory.limit - REQUEST_MARGIN_BYTES:
            raise ConfigurationTooLarge(name)

    return reserve


def reserve_for_reload(memory: MemoryBudget, reservation: Reservation) -> ReserveMemory:
    """The `ReserveMemory` for one reload, which runs in a thread.

    Each step waits for the event loop, even without a memory limit. So parsing pauses while a leader decides another
    node's proposal. Under a CPU limit, doing both at once would double the time of that decision.
    """
    always_allowed = memory.used() + MINIMUM_RELOAD_BYTES

    async def is_granted(size: int) -> bool:
        return memory.used() + size <= always_allowed or await reservation.reserve(size)

    def reserve(name: str, size: int) -> None:
        if not trio.from_thread.run(is_granted, size):
            raise ConfigurationTooLarge(name)

    return reserve
