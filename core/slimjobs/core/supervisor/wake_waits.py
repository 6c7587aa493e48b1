"""Decides how long runs wait for an indirect dependency: a service that one of their dependencies depends on.

A run does not name such a service, so it must not be blocked by it for ever. It waits only for one that this cluster
wakes, and only for a limited time after the wake. A sleeping service is awaited even before a run needs it, because a
trigger is admitted in its own record, before anything could be woken.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from slimjobs.core.supervisor.autoscaler import Autoscaler
from slimjobs.core.supervisor.service_cache import ServiceCache

WAKE_WAIT_MINUTES: Final = 15

_WAIT_MS: Final = WAKE_WAIT_MINUTES * 60_000 - 5_000
"""The wait ends 5 s early, so that every node learns of its end before it would report the wait as a problem."""

_MILLISECOND_NS: Final = 1_000_000


class WakeWaits:
    """The waits of one leader. `ages_ms`: how long ago former leaders woke each service, as far as the log says."""

    def __init__(self, cache: ServiceCache, autoscaler: Autoscaler, ages_ms: Mapping[str, int], now_ns: int) -> None:
        self._cache = cache
        self._autoscaler = autoscaler
        self._deadlines_ns = {
            name: now_ns + (_WAIT_MS - age) * _MILLISECOND_NS for name, age in ages_ms.items() if age < _WAIT_MS
        }
        # The services whose wait has begun. They get no second wait while runs need them. Otherwise somebody who keeps
        # scaling a service to zero, such as a GitOps controller, would block the runs for ever.
        self._begun = set(self._deadlines_ns)

    def is_awaited(self, name: str) -> bool:
        """Whether a run must wait if it needs this service indirectly."""
        if not self._is_asleep(name):
            return name in self._deadlines_ns and self._is_starting(name)
        has_time = name in self._deadlines_ns or name not in self._begun
        return has_time and not self._autoscaler.cannot_wake(name)

    def begin(self, needed: Collection[str], now_ns: int) -> set[str]:
        """Start the wait for each needed service that is asleep and has had no wait yet. Returns their names."""
        names = {name for name in needed if name not in self._begun and self._is_asleep(name)}
        self._begun |= names
        self._deadlines_ns |= dict.fromkeys(names, now_ns + _WAIT_MS * _MILLISECOND_NS)
        return names

    def end(self, needed: Collection[str], now_ns: int) -> bool:
        """End the waits that are over, and allow new ones. Returns whether `is_awaited` may have changed."""
        before = len(self._deadlines_ns), len(self._begun)
        self._deadlines_ns = {
            name: due_ns
            for name, due_ns in self._deadlines_ns.items()
            if due_ns > now_ns and (name in self._autoscaler.woken or self._is_asleep(name))
        }
        self._begun.intersection_update(needed)
        if not any(map(self.is_awaited, self._begun)):  # no run is held back, so a new wait extends none
            self._begun = {name for name in self._begun if self._is_asleep(name) or self._is_starting(name)}
        return before != (len(self._deadlines_ns), len(self._begun))

    def next_end_ns(self, names: Collection[str]) -> int | None:
        """When the first wait for one of these services ends, on the monotonic clock."""
        return min((due_ns for name, due_ns in self._deadlines_ns.items() if name in names), default=None)

    def _is_starting(self, name: str) -> bool:
        service = self._cache.services.get(name)
        return service is not None and service.replicas > 0 and not service.ready

    def _is_asleep(self, name: str) -> bool:
        """Whether the service may be scaled, and has no replicas or is about to lose them."""
        service = self._cache.services.get(name)
        if service is None or service.scaling is None:
            return False
        return not service.replicas or self._autoscaler.is_scaled_down(name, service.version)
