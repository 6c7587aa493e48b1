"""Scales a service up from zero when a run needs it, and down again when it has been idle.

    replicas       needed by a run    idle for             effect
    0              yes                                     Scale to its number at start; after a growing pause if
                                                           somebody has scaled it back to zero
    above 0        yes                                     none
    above minimum  no                 its idle timeout     Scale to its minimum
    any            no                 less                 none

Only services that are marked for it are scaled, and a request names the version that was seen, so any change made since
wins. A service that no job depends on is left alone: others in the namespace (SlimFaas, another cluster of ours) may
need it. The idle time starts again with every leader, and when somebody else has raised the number, so no service is
scaled down too early.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

import msgspec

from slimjobs.core.orchestrators.ports import (
    Accepted,
    Missing,
    ObservedService,
    Outcome,
    Rejected,
    Scale,
    Scaling,
    Unavailable,
)
from slimjobs.core.supervisor.service_cache import ServiceCache
from slimjobs.core.supervisor.supervisor import FAILURES_TO_REPORT, INITIAL_RETRY_SECONDS, MAX_RETRY_SECONDS

SECOND_NS: Final = 1_000_000_000


class _Progress(msgspec.Struct):
    """The progress with one service.

    `handled_version`: the version for which no other request is needed. `scaled_down`: the version that was scaled to
    zero, or soon is. `scaled_up`: how often it was scaled up since a run needs it.
    """

    needed_ns: int
    replicas: int
    is_needed: bool = False
    scaled_down: str = ""
    scaled_up: int = 0
    in_flight: int | None = None
    handled_version: str = ""
    failures: int = 0
    retry_ns: int = 0
    error: str = ""


class Autoscaler:
    """Scales services, on the leader."""

    def __init__(self) -> None:
        self._progress: dict[str, _Progress] = {}
        self._in_flight: dict[int, tuple[str, str]] = {}
        self._next_number = 1

    def on_elected(self) -> None:
        """Start idle times again. Requests from an earlier leadership may still end here, without effect."""
        self._progress.clear()
        self._in_flight.clear()

    def error(self, name: str) -> str:
        """Why a service that a run needs could not be scaled up; empty if it could."""
        progress = self._progress.get(name)
        return "" if progress is None else progress.error

    @property
    def persistent_error(self) -> str:
        """Why a request to scale keeps failing; empty if none does."""
        return next((each.error for each in self._progress.values() if each.failures >= FAILURES_TO_REPORT), "")

    def is_scaled_down(self, name: str, version: str) -> bool:
        """Whether a service that was last seen in this version has no replicas by now, or soon, at our request."""
        progress = self._progress.get(name)
        return progress is not None and bool(version) and progress.scaled_down == version

    def due(
        self, cache: ServiceCache, needed: Collection[str], named: Collection[str], now_ns: int
    ) -> Iterator[tuple[int, Scale]]:
        """The requests to make now, each with its number. `needed` by a run; `named` by a definition."""
        for name in [name for name in self._progress if not _may_be_scaled(cache.services.get(name))]:
            del self._progress[name]
        for name, service in cache.services.items():
            if service.scaling is None or not (name in self._progress or name in needed or name in named):
                continue
            progress = self._progress.setdefault(name, _Progress(now_ns, service.replicas))
            if progress.is_needed or name in needed or service.replicas > progress.replicas:
                progress.needed_ns = now_ns  # if nobody needs it any more, it was needed until now
            if progress.is_needed and name not in needed:
                progress.scaled_up = progress.retry_ns = 0
            progress.replicas, progress.is_needed = service.replicas, name in needed
            replicas = _desired_replicas(service, service.scaling, name in needed, now_ns - progress.needed_ns)
            if replicas is None:
                progress.error, progress.failures = "", 0
            elif (
                progress.in_flight is None
                and progress.retry_ns <= now_ns
                and progress.handled_version != service.version
            ):
                number, self._next_number = self._next_number, self._next_number + 1
                self._in_flight[number] = name, service.version
                progress.in_flight, progress.scaled_down = number, "" if replicas else service.version
                yield number, Scale(name, service.version, replicas)

    def ended(self, number: int, outcome: Outcome, now_ns: int) -> None:
        """Handle the outcome of a request."""
        name, version = self._in_flight.pop(number, ("", ""))
        progress = self._progress.get(name)
        if progress is None or progress.in_flight != number:
            return
        progress.in_flight = None
        match outcome:
            case Unavailable(detail) | Rejected(detail):
                progress.retry_ns, progress.error = now_ns + _backoff_ns(progress.failures), detail
                progress.failures += 1
                progress.scaled_down = ""
            case Accepted() | Missing():
                progress.handled_version, progress.failures, progress.error = version, 0, ""
                if outcome == Accepted() and progress.scaled_down != version:
                    progress.retry_ns = now_ns + _backoff_ns(progress.scaled_up)
                    progress.scaled_up += 1

    def next_wake_ns(self, cache: ServiceCache, needed: Collection[str]) -> int | None:
        """The next retry or idle timeout, on the monotonic clock."""
        return min(self._deadlines(cache, needed), default=None)

    def _deadlines(self, cache: ServiceCache, needed: Collection[str]) -> Iterator[int]:
        for name, progress in self._progress.items():
            service = cache.services.get(name)
            if service is None or service.scaling is None or progress.in_flight is not None:
                continue
            if progress.handled_version == service.version:
                continue
            if name in needed and service.replicas == 0:
                yield progress.retry_ns
            elif name not in needed and service.replicas > service.scaling.replicas_min:
                yield max(progress.retry_ns, progress.needed_ns + service.scaling.sleep_after_seconds * SECOND_NS)


def _may_be_scaled(service: ObservedService | None) -> bool:
    return service is not None and service.scaling is not None


def _backoff_ns(times: int) -> int:
    """The pause after this many failures, or scale-ups that somebody reverted."""
    return min(INITIAL_RETRY_SECONDS << min(times, 10), MAX_RETRY_SECONDS) * SECOND_NS


def _desired_replicas(service: ObservedService, scaling: Scaling, needed: bool, idle_ns: int) -> int | None:
    """The number of replicas to request; None if nothing needs to change."""
    if needed:
        return max(scaling.replicas_at_start, scaling.replicas_min, 1) if service.replicas == 0 else None
    is_idle = idle_ns >= scaling.sleep_after_seconds * SECOND_NS
    return scaling.replicas_min if is_idle and service.replicas > scaling.replicas_min else None
