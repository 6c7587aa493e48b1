"""The services on which runs depend: the leader observes them, records their readiness, and scales them.

Readiness is recorded only for names on which a definition in force or a run depends. A namespace has hundreds of
services, and most are of no interest. A new name is looked up in the cache at once.
"""

from __future__ import annotations

from slimjobs.core.decide.runs.admission import record_readiness
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.outputs import StartScaling
from slimjobs.core.machine.state_cache import state_key
from slimjobs.core.ports import DiscoveryEvent, Outcome
from slimjobs.core.supervisor.autoscaler import Autoscaler
from slimjobs.core.supervisor.service_cache import ServiceCache
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.cluster import DependencyReleased, DependencyWoken
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.projections.queues.restrictions import needed_now


class ServiceTracker:
    """The leader's view of services. `observed`: those whose readiness was checked and recorded in this term."""

    def __init__(self, journal: Journal, outbox: Outbox, owns_services: bool) -> None:
        self.observed = journal.observed
        self._journal = journal
        self._outbox = outbox
        self._cache = ServiceCache()
        self._autoscaler = Autoscaler(owns_services)
        self._woken_index = 0
        self._may_wake = True
        self._is_dirty = False
        self._idle_at: object = None

    def on_elected(self) -> None:
        """Start to lead, with an empty cache."""
        self.observed.clear()
        self._cache = ServiceCache()
        self._autoscaler.on_elected(self._journal.state.woken)
        self._woken_index, self._may_wake = 0, True
        self._is_dirty, self._idle_at = False, None

    def observe(self, event: DiscoveryEvent) -> None:
        """Update the cache."""
        self._cache.observe(event)
        self._is_dirty, self._idle_at = True, None

    def on_scaled(self, number: int, outcome: Outcome, now: Now) -> None:
        """A request to scale has ended."""
        self._autoscaler.ended(number, outcome, now.monotonic_ns)
        self._is_dirty, self._idle_at = True, None

    @property
    def watch_error(self) -> str | None:
        """Why the service watch fails; empty if it works, None if that is not known yet."""
        return self._cache.watch_error or ("" if self._cache.listed else None)

    @property
    def persistent_error(self) -> str:
        """Why a request to scale keeps failing; empty if none does."""
        return "" if self._is_idle else self._autoscaler.persistent_error

    @property
    def has_changes(self) -> bool:
        """Whether something must be recorded: an observation, or a name that was not looked up yet."""
        if not self._cache.listed:
            return False
        return self._is_dirty or not self._journal.state.needed.keys() <= self.observed

    @property
    def has_committed_wake(self) -> bool:
        """Whether a request to scale up waited for a commit that has happened since."""
        return not self._may_wake and self._journal.committed >= self._woken_index

    def reconcile(self, now: Now) -> None:
        """Record changes of readiness, and admit the runs that waited. Without disk space, a later call tries again."""
        state, recorded = self._journal.state, True
        names = sorted({*state.needed, *state.named})
        self.observed.intersection_update(names)
        for name in names:
            ready, reason = self._readiness(name)
            if not self._journal.record(record_readiness(state, name, ready, reason), causes.SURROUNDINGS, now.wall_ms):
                self.observed.discard(name)
                recorded = False
                continue
            is_new = name not in self.observed
            self.observed.add(name)
            if ready and name in state.needed and (is_new or self._is_dirty):
                recorded &= self._journal.admit_waiting(causes.SURROUNDINGS, now.wall_ms)
        self._is_dirty = not recorded

    def _readiness(self, name: str) -> tuple[bool, str]:
        ready, reason = self._cache.readiness(name)
        if ready and self._autoscaler.is_scaled_down(name, self._cache.services[name].version):
            return False, "it is being scaled down"
        error = self._autoscaler.error(name)
        return ready, reason if ready or not error else f"{reason}, and could not be scaled up: {error}"

    def scale(self, now: Now) -> None:
        """Scale needed services up, and idle ones down."""
        if not self._cache.listed or self._is_idle:
            return
        state, autoscaler = self._journal.state, self._autoscaler
        needed = needed_now(state)
        autoscaler.update_woken(self._cache, needed, now.monotonic_ns)
        self._may_wake = self._record_woken(now)
        for number, scale in autoscaler.due(self._cache, needed, state.named, now.monotonic_ns, self._may_wake):
            self._outbox.outputs.append(StartScaling(number, scale))
            self._is_dirty = True  # a service that is scaled down is no longer ready
        self._idle_at = state_key(state) if self._may_wake and autoscaler.is_idle(self._cache, needed) else None

    @property
    def _is_idle(self) -> bool:
        """Whether `scale` left nothing to do, and no record, observation or outcome has come since."""
        return self._idle_at == state_key(self._journal.state)

    # A service is scaled up only after the commit, or a leader that fails in between would leave it running for ever.
    # At event level 1 only this leader knows what it woke.
    def _record_woken(self, now: Now) -> bool:
        """Record which services this cluster woke. Returns whether those that it will wake are committed."""
        state, woken = self._journal.state, self._autoscaler.woken
        if state.level > FIRST_LEVEL and woken != state.woken:
            added = [DependencyWoken(name) for name in sorted(woken - state.woken)]
            released = [DependencyReleased(name) for name in sorted(state.woken - woken)]
            if not self._journal.record([*released, *added], causes.SURROUNDINGS, now.wall_ms):
                return False
            if added:
                self._woken_index = self._journal.seal()
        return self._journal.committed >= self._woken_index

    def next_wake_ns(self) -> int | None:
        """When a service must be scaled up or down."""
        if not self._cache.listed or self._is_idle:
            return None
        return self._autoscaler.next_wake_ns(self._cache, needed_now(self._journal.state), self._may_wake)
