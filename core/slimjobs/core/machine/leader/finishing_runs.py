"""Keeps stops from changing the outcome of runs whose job has exited with 0 (see `decide.runs.finishing`).

A cancellation and the policy `Replace` spare such a run for a while, so that it can end by itself. One that comes later
stops its object, and the run still succeeds. A deletion cannot wait, so the run's success is recorded before it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.finishing import is_finishing
from slimjobs.core.decide.runs.observation import events_before_deletion
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.leader.follow_ups import FollowUpRecorder
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import ObservedJob
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunDeleted, RunId
from slimjobs.projections.state import Run

SPARED_NS: Final = 30 * 10**9
"""How long a finishing run is spared. That is a pod's default grace period, which its sidecars may use up."""


class FinishingRuns:
    """Knows since when each run is finishing. A new leader counts that time again."""

    def __init__(
        self, journal: Journal, supervisor: Supervisor, memory: MemoryGauge, settings: MachineSettings
    ) -> None:
        self._journal = journal
        self._supervisor = supervisor
        self._memory = memory
        self._follow_ups = FollowUpRecorder(journal, memory, settings)
        self._spared_until_ns: dict[RunId, int] = {}

    def track(self, run: RunId, now: Now) -> None:
        """Note whether a run is finishing, after the run or its object has changed."""
        active = self._journal.state.active.get(run)
        if active is not None and is_finishing(active, self._object_of(active)):
            self._spared_until_ns.setdefault(run, now.monotonic_ns + SPARED_NS)
        else:
            self._spared_until_ns.pop(run, None)

    def is_spared(self, run: RunId, now: Now) -> bool:
        """Whether the run must be left to end by itself for now."""
        self.track(run, now)
        return run in self._spared_until_ns and now.monotonic_ns < self._spared_until_ns[run]

    def next_wake_ns(self, now: Now) -> int | None:
        """When a cancelled group may stop an item that it has spared."""
        ends = self._spared_until_ns.values() if self._journal.state.groups.ending else ()
        return min((end for end in ends if end > now.monotonic_ns), default=None)

    def on_step_down(self) -> None:
        """Stop leading."""
        self._spared_until_ns.clear()

    def deleted_by(self, events: Iterable[Event]) -> list[RunId]:
        """The finishing runs that these events would delete."""
        active = self._journal.state.active
        deleted = (event.run for event in events if type(event) is RunDeleted and event.run in active)
        return [run for run in deleted if self._end_events(run)]

    def end_before(self, events: Iterable[Event], now: Now) -> bool:
        """Record the success of the finishing runs that these events would delete. False: try again after a write."""
        for run in self.deleted_by(events):
            end = with_evictions(self._journal.state, self._end_events(run), self._memory.limits_for_ended_runs())
            if not self._follow_ups.record(end, causes.ORCHESTRATOR, now):
                return False
        return True

    def _end_events(self, run: RunId) -> tuple[Event, ...]:
        state = self._journal.state
        return events_before_deletion(state, state.active[run], self._object_of(state.active[run]))

    def _object_of(self, run: Run) -> ObservedJob | None:
        job = self._supervisor.cache.get(run.run).job
        return job if job is not None and job.uid == run.uid else None
