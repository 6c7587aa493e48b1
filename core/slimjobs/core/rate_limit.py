"""Token-bucket rate limiters: a sustained rate per second, and a burst."""

from __future__ import annotations

from typing import Final

import trio

MAX_KEYS: Final = 10_000


class RateLimiter:
    """A token bucket that serves waiters in order."""

    def __init__(self, per_second: float, burst: float) -> None:
        self._interval = 1 / per_second
        self._allowance = burst * self._interval
        self._free_at = -self._allowance

    @property
    def is_busy(self) -> bool:
        """Whether more than half of the burst is used up."""
        return self._free_at > trio.current_time() - self._allowance / 2

    async def acquire(self) -> None:
        """Wait for a token. A cancelled wait consumes none."""
        now = trio.current_time()
        at = max(self._free_at, now - self._allowance + self._interval)
        self._free_at = at + self._interval
        if at > now:
            try:
                await trio.sleep_until(at)
            except trio.Cancelled:
                self._free_at -= self._interval
                raise

    def try_acquire(self) -> bool:
        """Take a token if one is available now."""
        now = trio.current_time()
        at = max(self._free_at, now - self._allowance + self._interval)
        if at > now:
            return False
        self._free_at = at + self._interval
        return True


class KeyedRateLimiter:
    """One token bucket per key. Beyond `MAX_KEYS`, the least recently used key is evicted."""

    def __init__(self, per_second: float, burst: float) -> None:
        self._per_second, self._burst = per_second, burst
        self._limiters: dict[str, RateLimiter] = {}

    def try_acquire(self, key: str) -> bool:
        """Take a token of this key if one is available now."""
        known = self._limiters.pop(key, None)
        limiter = self._limiters[key] = RateLimiter(self._per_second, self._burst) if known is None else known
        if len(self._limiters) > MAX_KEYS:
            del self._limiters[next(iter(self._limiters))]
        return limiter.try_acquire()
