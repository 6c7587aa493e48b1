"""Limits how many parts of outputs are being read at once, by all readers together.

When a job writes, all its followers wake at the same moment. The memory budget counts a part only after it has been
read, so readers take turns, which limits the uncounted memory. A reader never waits for the job during its turn.
"""

from __future__ import annotations

from typing import Final

import trio

MAX_PARTS_AT_ONCE: Final = 4
"""A part takes up to about 400 KiB while it gets its times and is encoded."""

_TURNS: Final = trio.lowlevel.RunVar[trio.CapacityLimiter | None]("output turns", default=None)


def output_turns() -> trio.CapacityLimiter:
    """The limiter of this event loop."""
    if (turns := _TURNS.get()) is None:
        _TURNS.set(turns := trio.CapacityLimiter(MAX_PARTS_AT_ONCE))
    return turns
