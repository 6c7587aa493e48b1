"""The timeout of a wait, in real or in virtual time."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import Final

LAST_REQUEST_SECONDS: Final = 1.0
"""How long a node may take to respond when the caller's timeout is nearly up."""

VIRTUAL_TIME_HEADER: Final = "X-SlimFaas-Virtual-Time"
"""The time in Unix ms of a simulation in which timeouts count in virtual time."""


class WaitDeadline:
    """The timeout of one or more waits. It counts in real time, unless responses have `VIRTUAL_TIME_HEADER`."""

    def __init__(self, seconds: float | None, now: Callable[[], float]) -> None:
        self._now = now
        self._seconds, self._began = math.inf if seconds is None else seconds, now()
        self._virtual_began_ms: int | None = None
        self._virtual_now_ms = 0

    def read_headers(self, headers: Mapping[str, str]) -> None:
        for name, value in headers.items():
            if name.lower() == VIRTUAL_TIME_HEADER.lower() and value.isdecimal():
                self._virtual_now_ms = int(value)
                self._virtual_began_ms = self._virtual_began_ms or self._virtual_now_ms

    def elapsed(self) -> float:
        if self._virtual_began_ms is None:
            return self._now() - self._began
        return (self._virtual_now_ms - self._virtual_began_ms) / 1000

    def remaining(self) -> float:
        """The seconds that are left. Virtual time moves only in whole milliseconds."""
        seconds = self._seconds - self.elapsed()
        return seconds if self._virtual_began_ms is None else round(seconds, 3)

    def request_seconds(self) -> float:
        """How long the next request may take in real time."""
        return max(0, self.remaining()) + LAST_REQUEST_SECONDS if self._virtual_began_ms is None else math.inf
