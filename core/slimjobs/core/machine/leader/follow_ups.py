"""Records the end of a run together with its next try or its follow-ups, within the limits of memory and disk.

Tries and follow-ups are new work, which a full disk refuses. The run's end is then still recorded, and they are
recorded as dropped.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import QueueFull, Refusal
from slimjobs.core.decide.runs.follow_ups import decide_follow_ups, due_follow_ups
from slimjobs.core.decide.runs.requeue import with_requeues
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.machine.disk_gauge import DEMAND_WAIT_NS
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import FollowUpDropped, RunEnqueued, RunFailed, RunId, RunSucceeded

DISK_FULL: Final = "The log's disk is full"


class FollowUpRecorder:
    """Writes the records in which runs may end."""

    def __init__(self, journal: Journal, memory: MemoryGauge, settings: MachineSettings) -> None:
        self._journal = journal
        self._memory = memory
        self._image_required = settings.image_required
        self._has_jitter = settings.has_requeue_jitter
        self._waiting_since_ns: dict[RunId, int] = {}

    def record(self, events: tuple[Event, ...], cause: str, now: Now) -> bool:
        """Record the events with the follow-ups of the runs that they end. False: try again after the next write."""
        journal, state = self._journal, self._journal.state
        decided = with_requeues(state, events, self._memory.decide_new_work, now.wall_ms, has_jitter=self._has_jitter)
        if len(decided) == len(events) and not due_follow_ups(state, events):
            return journal.record(decided, cause, now.wall_ms)
        if journal.has_backlog(cause):
            return False

        def decide(trigger: Trigger, may_use_reserve: bool) -> Decision | Refusal:
            return self._memory.decide_new_work(
                lambda limits: decide_trigger(
                    state, trigger, limits.of(may_use_reserve=may_use_reserve), self._image_required, now.wall_ms
                )
            )

        decided += decide_follow_ups(state, decided, decide)
        new_work = any(type(event) is RunEnqueued for event in decided)
        if journal.append(decided, cause, now.wall_ms, new_work=new_work) is not None:
            return True
        ended = next(event.run for event in events if isinstance(event, RunSucceeded | RunFailed))
        if not new_work or self._may_wait_for_disk(ended, now):
            return False
        final = with_requeues(state, events, lambda _: QueueFull(DISK_FULL), now.wall_ms)
        dropped = tuple(FollowUpDropped(each.parent, each.target, DISK_FULL) for each in due_follow_ups(state, final))
        return journal.record(final + dropped, cause, now.wall_ms)

    def _may_wait_for_disk(self, run: RunId, now: Now) -> bool:
        """Whether to keep waiting for space, as a trigger does: pending writes or a compaction may still free some."""
        disk, active = self._journal.disk, self._journal.state.active
        self._waiting_since_ns = {each: since for each, since in self._waiting_since_ns.items() if each in active}
        waited_ns = now.monotonic_ns - self._waiting_since_ns.setdefault(run, now.monotonic_ns)
        return disk.awaits_preallocation or ((disk.is_behind or disk.is_reclaiming) and waited_ns < DEMAND_WAIT_NS)
