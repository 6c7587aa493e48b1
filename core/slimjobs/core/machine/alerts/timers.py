"""The waits of one comparison of faults, and when the first of them is over."""

from __future__ import annotations

from collections.abc import Mapping


class Timers:
    """Times are Unix ms. `earlier` is the `started` of the previous comparison.

    Elapsed times are absolute differences, since another leader's clock may have been far ahead.
    """

    def __init__(self, now_ms: int, earlier: Mapping[str, int]) -> None:
        self.now_ms = now_ms
        self.next_ms: int | None = None
        """When the result may next change by time alone."""
        self.started: dict[str, int] = {}
        self._earlier = earlier

    def is_due(self, at: int | None) -> bool:
        """Whether this time has come. None never does."""
        if at is not None and at > self.now_ms:
            self.next_ms = at if self.next_ms is None else min(self.next_ms, at)
        return at is not None and at <= self.now_ms

    def has_passed(self, since: int, length_ms: int) -> bool:
        return since - self.now_ms >= length_ms or self.is_due(since + length_ms)

    def has_lasted(self, name: str, length_ms: int) -> bool:
        """Whether every comparison for this long has asked about the name. A new leader starts again."""
        self.started[name] = self._earlier.get(name, self.now_ms)
        return self.has_passed(self.started[name], length_ms)
