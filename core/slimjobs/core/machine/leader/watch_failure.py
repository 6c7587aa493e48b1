"""A leader that cannot see the orchestrator's objects lets another node lead after a while, which may see them.

If no node can, leadership would go round for ever. So each node doubles its patience whenever it gives up, until it
sees them again.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.inputs import Now

INITIAL_TIMEOUT_SECONDS: Final = 15
MAX_TIMEOUT_SECONDS: Final = 600
_SECOND_NS: Final = 1_000_000_000


class WatchFailureTimer:
    """How long this node has led without seeing the objects, and how long it tolerates that."""

    def __init__(self) -> None:
        self._since_ns: int | None = None
        self._timeout_seconds = INITIAL_TIMEOUT_SECONDS

    def on_elected(self, now: Now) -> None:
        """The new leader has not seen anything yet."""
        self._since_ns = now.monotonic_ns

    def should_step_down(self, is_synced: bool, now: Now) -> bool:
        """Whether the patience is exhausted. If so, it starts again and is longer."""
        if is_synced:
            self._since_ns, self._timeout_seconds = None, INITIAL_TIMEOUT_SECONDS
            return False
        if self._since_ns is None:
            self._since_ns = now.monotonic_ns
        if now.monotonic_ns - self._since_ns < self._timeout_seconds * _SECOND_NS:
            return False
        self._since_ns = now.monotonic_ns
        self._timeout_seconds = min(2 * self._timeout_seconds, MAX_TIMEOUT_SECONDS)
        return True
