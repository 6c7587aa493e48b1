"""Scales a service up from zero when a run needs it, and down again when it has been idle.

    replicas       needed by a run    idle for             effect
    0              yes                                     Scale to its number at start; after a growing pause if
                                                           somebody has scaled it back to zero
    above 0        yes                                     none
    above minimum  no                 its idle timeout     Scale to its minimum, if this cluster woke it
    any            no                 less                 none

Only services that are marked for it are scaled, and a request names the version that was seen, so any change made since
wins. A service that this cluster did not wake is left alone: others in the namespace (SlimFaas, another cluster of
ours) may need it. The idle time starts again with every leader, and when somebody else has raised the number, so no
service is scaled down too early.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

import msgspec

from slimjobs.core import ports
from slimjobs.core.supervisor.service_cache import ServiceCache
from slimjobs.core.supervisor.supervisor import FAILURES_TO_REPORT, INITIAL_RETRY_SECONDS, MAX_RETRY_SECONDS

SECOND_NS: Final = 1_000_000_000

LATE_REQUEST_NS: Final = 60 * SECOND_NS
"""How long an unconfirmed request to scale up, such as a former leader's, is assumed to be still in flight."""


class _Progress(msgspec.Struct):
    """The state of the requests to scale one service.

    `handled_version` is the version of the service that needs no further request. `scaled_down` is the version for
    which zero replicas were requested. `scaled_up` counts the scale-ups since a run began to need the service.
    `may_have_woken` is false if its replicas are certainly not from our request. `seen_awake` is true if it had
    replicas after our last request for them.
    """

    needed_ns: int
    replicas: int
    is_needed: bool = False
    scaled_down: str = ""
    scaled_up: int = 0
    may_have_woken: bool = True
    seen_awake: bool = False
    in_flight: int | None = None
    handled_version: str = ""
    failures: int = 0
    retry_ns: int = 0
    error: str = ""


class Autoscaler:
    """Scales services, on the leader.

    `woken` names the services that this cluster has scaled up from zero, or is about to. Only those are scaled down
    again. With `owns_services`, nobody else scales services, so all count as ours and `woken` stays empty.
    """

    def __init__(self, owns_services: bool = False) -> None:
        self.woken: set[str] = set()
        self._owns_services = owns_services
        self._progress: dict[str, _Progress] = {}
        self._in_flight: dict[int, tuple[str, str, bool]] = {}
        self._next_number = 1

    def on_elected(self, woken: Collection[str] = ()) -> None:
        """Start to lead: restart all idle times. The outcomes of requests from an earlier leadership are ignored."""
        self.woken = set(woken)
        self._progress.clear()
        self._in_flight.clear()

    def error(self, name: str) -> str:
        """Why a service that a run needs could not be scaled up; empty if it could."""
        progress = self._progress.get(name)
        return "" if progress is None else progress.error

    @property
    def persistent_errors(self) -> dict[str, str]:
        """The last error of each service whose requests keep failing."""
        return {name: each.error for name, each in self._progress.items() if each.failures >= FAILURES_TO_REPORT}

    def cannot_wake(self, name: str) -> bool:
        """Whether the requests to scale this service up from zero keep failing."""
        progress = self._progress.get(name)
        return progress is not None and not progress.replicas and progress.failures >= FAILURES_TO_REPORT

    def is_scaled_down(self, name: str, version: str) -> bool:
        """Whether we have requested zero replicas for this version of the service. The watch may not show it yet."""
        progress = self._progress.get(name)
        return progress is not None and bool(version) and progress.scaled_down == version

    def update_woken(self, cache: ServiceCache, needed: Collection[str], now_ns: int) -> None:
        """Add the services to `woken` that must be scaled up, and remove those that are no longer ours to scale."""
        for name in [*self.woken]:
            if self._is_released(cache.services.get(name), self._progress.get(name), name in needed, now_ns):
                self.woken.remove(name)
        for name in () if self._owns_services else needed:
            service = cache.services.get(name)
            if service is not None and service.scaling is not None and not service.replicas and name not in self.woken:
                self.woken.add(name)
                self._progress.setdefault(name, _Progress(now_ns, 0)).may_have_woken = False

    @staticmethod
    def _is_released(
        service: ports.ObservedService | None, progress: _Progress | None, needed: bool, now_ns: int
    ) -> bool:
        if service is None or service.scaling is None:
            return service is None or not service.replicas  # a wrong annotation may be corrected
        if progress is None or progress.in_flight is not None or (needed and not service.replicas):
            return False
        if not progress.may_have_woken:
            return True
        is_settled = progress.seen_awake or (not progress.is_needed and now_ns >= progress.needed_ns + LATE_REQUEST_NS)
        return not needed and service.replicas <= service.scaling.replicas_min and is_settled

    def due(
        self, cache: ServiceCache, needed: Collection[str], named: Collection[str], now_ns: int, may_wake: bool = True
    ) -> Iterator[tuple[int, ports.Scale]]:
        """The requests to make now, each with its number.

        `needed` are the services that runs need now, and `named` those that any definition depends on.
        """
        for name in [name for name in self._progress if not _may_be_scaled(cache.services.get(name))]:
            del self._progress[name]
        for name, service in cache.services.items():
            is_relevant = name in self._progress or name in needed or name in named or name in self.woken
            if service.scaling is None or not is_relevant:
                continue
            progress = self._progress.setdefault(name, _Progress(now_ns, service.replicas))
            if progress.is_needed or name in needed or service.replicas > progress.replicas:
                progress.needed_ns = now_ns  # if nobody needs it any more, it was needed until now
            if progress.is_needed and name not in needed:
                progress.scaled_up = progress.retry_ns = 0
            progress.replicas, progress.is_needed = service.replicas, name in needed
            replicas = _desired_replicas(service, service.scaling, name in needed, now_ns - progress.needed_ns)
            progress.seen_awake |= service.replicas > 0
            if progress.seen_awake and not service.replicas:  # it was scaled to zero after our request
                progress.may_have_woken = False
            if replicas is None or not self._is_ours(name):
                progress.error, progress.failures = "", 0
            elif (
                progress.in_flight is None
                and progress.retry_ns <= now_ns
                and progress.handled_version != service.version
                and (may_wake or service.replicas > 0)
            ):
                progress.seen_awake = service.replicas > 0
                number, self._next_number = self._next_number, self._next_number + 1
                self._in_flight[number] = name, service.version, not service.replicas
                progress.in_flight, progress.scaled_down = number, "" if replicas else service.version
                yield number, ports.Scale(name, service.version, replicas)

    def _is_ours(self, name: str) -> bool:
        return self._owns_services or name in self.woken

    def ended(self, number: int, outcome: ports.Outcome, now_ns: int) -> None:
        """Handle the outcome of a request."""
        name, version, is_wake = self._in_flight.pop(number, ("", "", False))
        progress = self._progress.get(name)
        if progress is None or progress.in_flight != number:
            return
        progress.in_flight = None
        if isinstance(outcome, ports.Accepted):
            progress.may_have_woken = is_wake
        elif isinstance(outcome, ports.Unavailable):  # it may have taken effect
            progress.may_have_woken |= is_wake
        match outcome:
            case ports.Unavailable(detail) | ports.Rejected(detail):
                progress.retry_ns, progress.error = now_ns + _backoff_ns(progress.failures), detail
                progress.failures += 1
                progress.scaled_down = ""
            case ports.Accepted() | ports.Missing():
                progress.handled_version, progress.failures, progress.error = version, 0, ""
                if outcome == ports.Accepted() and progress.scaled_down != version:
                    progress.retry_ns = now_ns + _backoff_ns(progress.scaled_up)
                    progress.scaled_up += 1

    def is_idle(self, cache: ServiceCache, needed: Collection[str]) -> bool:
        """After `due`: whether no request keeps failing, and none can become due by time alone."""
        return not (self.woken or self.persistent_errors) and self.next_wake_ns(cache, needed) is None

    def next_wake_ns(self, cache: ServiceCache, needed: Collection[str], may_wake: bool = True) -> int | None:
        """The next retry or idle timeout, on the monotonic clock."""
        return min(self._deadlines(cache, needed, may_wake), default=None)

    def _deadlines(self, cache: ServiceCache, needed: Collection[str], may_wake: bool) -> Iterator[int]:
        for name, progress in self._progress.items():
            service = cache.services.get(name)
            if service is None or service.scaling is None or progress.in_flight is not None:
                continue
            if name in self.woken and name not in needed and service.replicas <= service.scaling.replicas_min:
                yield progress.needed_ns + LATE_REQUEST_NS
            if progress.handled_version == service.version or not self._is_ours(name):
                continue
            if name in needed and service.replicas == 0 and may_wake:
                yield progress.retry_ns
            elif name not in needed and service.replicas > service.scaling.replicas_min:
                yield max(progress.retry_ns, progress.needed_ns + service.scaling.sleep_after_seconds * SECOND_NS)


def _may_be_scaled(service: ports.ObservedService | None) -> bool:
    return service is not None and service.scaling is not None


def _backoff_ns(times: int) -> int:
    """The pause after this many failures, or scale-ups that somebody reverted."""
    return min(INITIAL_RETRY_SECONDS << min(times, 10), MAX_RETRY_SECONDS) * SECOND_NS


def _desired_replicas(service: ports.ObservedService, scaling: ports.Scaling, needed: bool, idle_ns: int) -> int | None:
    """The number of replicas to request; None if nothing needs to change."""
    if needed:
        return max(scaling.replicas_at_start, scaling.replicas_min, 1) if service.replicas == 0 else None
    is_idle = idle_ns >= scaling.sleep_after_seconds * SECOND_NS
    return scaling.replicas_min if is_idle and service.replicas > scaling.replicas_min else None
