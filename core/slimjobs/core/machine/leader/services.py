"""The services on which runs depend: the leader observes them, records their readiness, and scales them.

Readiness is recorded only for names on which a definition in force or a run depends. A namespace has hundreds of
services, and most are of no interest. A new name is looked up in the picture at once.
"""

from __future__ import annotations

from slimjobs.core.decide.runs.admission import admit_waiting_for, record_readiness
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.outputs import StartScaling
from slimjobs.core.orchestrators.ports import DiscoveryEvent, Outcome
from slimjobs.core.supervisor.autoscaler import Autoscaler
from slimjobs.core.supervisor.service_cache import ServiceCache


class ServiceTracker:
    """The leader's view of services. `observed`: those whose present readiness is in the log, since this node leads."""

    def __init__(self, journal: Journal, outbox: Outbox) -> None:
        self.observed: set[str] = set()
        self._journal = journal
        self._outbox = outbox
        self._picture = ServiceCache()
        self._waking = Autoscaler()
        self._is_news = False

    def on_elected(self) -> None:
        """Start to lead. Nothing has been seen yet."""
        self.observed.clear()
        self._picture = ServiceCache()
        self._waking.on_elected()
        self._is_news = False

    def observe(self, sight: DiscoveryEvent) -> None:
        """Take in an observation."""
        self._picture.observe(sight)
        self._is_news = True

    def on_scaled(self, number: int, outcome: Outcome, now: Now) -> None:
        """A request to scale has ended."""
        self._waking.ended(number, outcome, now.monotonic_ns)
        self._is_news = True

    @property
    def watch_error(self) -> str | None:
        """Why services cannot be seen; empty if they can, None if that is not known yet."""
        return self._picture.watch_error or ("" if self._picture.listed else None)

    @property
    def persistent_error(self) -> str:
        """Why a request to scale keeps failing; empty if none does."""
        return self._waking.persistent_error

    @property
    def has_changes(self) -> bool:
        """Whether something must be recorded: an observation, or a name that was not looked up yet."""
        if not self._picture.listed:
            return False
        return self._is_news or not self._journal.state.needed.keys() <= self.observed

    def reconcile(self, now: Now) -> None:
        """Record what is new, and admit the runs that waited for it. What found no room in the log is tried again."""
        state, settled = self._journal.state, True
        names = sorted({*state.needed, *state.named})
        self.observed.intersection_update(names)
        for name in names:
            ready, reason = self._readiness(name)
            if not self._journal.record(record_readiness(state, name, ready, reason), "surroundings", now.wall_ms):
                self.observed.discard(name)
                settled = False
                continue
            is_new = name not in self.observed
            self.observed.add(name)
            if ready and (is_new or self._is_news):
                admitted = admit_waiting_for(state, name, self.observed)
                settled &= self._journal.record(admitted, "surroundings", now.wall_ms)
        self._is_news = not settled

    def _readiness(self, name: str) -> tuple[bool, str]:
        ready, reason = self._picture.readiness(name)
        if ready and self._waking.is_scaled_down(name, self._picture.services[name].version):
            return False, "it is being scaled down"
        trouble = self._waking.error(name)
        return ready, reason if ready or not trouble else f"{reason}, and could not be scaled up: {trouble}"

    def scale(self, now: Now) -> None:
        """Wake the services that are needed, and put idle ones to sleep."""
        if self._picture.listed:
            state = self._journal.state
            for number, scale in self._waking.due(self._picture, state.needed, state.named, now.monotonic_ns):
                self._outbox.outputs.append(StartScaling(number, scale))
                self._is_news = True  # a service that is put to sleep is no longer ready

    def next_wake_ns(self) -> int | None:
        """When a service must be woken or put to sleep."""
        return self._waking.next_wake_ns(self._picture, self._journal.state.needed) if self._picture.listed else None
