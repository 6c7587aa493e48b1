"""The pauses before a lost runner is dialled again."""

from __future__ import annotations

from typing import Final

import trio

INITIAL_SECONDS: Final = 0.05
MAX_SECONDS: Final = 1.0


class ReconnectBackoff:
    """No pause before the first attempt, then from 50 ms doubling to 1 s between attempts, until the runner works."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """The runner works. If it is lost again, the first attempt is at once."""
        self._next_at = 0.0
        self._seconds = INITIAL_SECONDS

    async def wait(self) -> None:
        """Wait until it is time for the next attempt."""
        await trio.sleep_until(self._next_at)
        self._next_at = trio.current_time() + self._seconds
        self._seconds = min(2 * self._seconds, MAX_SECONDS)
