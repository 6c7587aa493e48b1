"""Records the end of a run together with its follow-ups, within the limits of memory and disk.

Follow-ups are new work, which a full disk refuses. The end of a run is not, so it is then recorded with its follow-ups
dropped.
"""

from __future__ import annotations

from slimjobs.core.decide.commands import Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.follow_ups import decide_follow_ups, due_follow_ups
from slimjobs.core.decide.runs.trigger import decide_trigger
from slimjobs.core.machine.disk_gauge import DEMAND_WAIT_NS
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import FollowUpDropped, RunEnqueued, RunId


class FollowUpRecorder:
    """Writes the records in which runs may end."""

    def __init__(self, journal: Journal, memory: MemoryGauge, settings: MachineSettings) -> None:
        self._journal = journal
        self._memory = memory
        self._image_required = settings.image_required
        self._waiting_since_ns: dict[RunId, int] = {}

    def record(self, events: tuple[Event, ...], cause: str, now: Now) -> bool:
        """Record the events with the follow-ups of the runs that they end. False: no space yet, try again."""
        journal, state = self._journal, self._journal.state
        due = due_follow_ups(state, events)
        if not due:
            return journal.record(events, cause, now.wall_ms)

        def decide(trigger: Trigger, internal: bool) -> Decision | Refusal:
            return self._memory.decide_new_work(
                lambda limits: decide_trigger(state, trigger, limits.of(internal), self._image_required, now.wall_ms)
            )

        follow_ups = decide_follow_ups(state, events, decide)
        new_work = any(type(event) is RunEnqueued for event in follow_ups)
        if journal.append(events + follow_ups, cause, now.wall_ms, new_work=new_work) is not None:
            return True
        if not new_work or self._may_wait_for_disk(due[0].parent, now):
            return False
        dropped = tuple(FollowUpDropped(each.parent, each.target, "The log's disk is full") for each in due)
        return journal.record(events + dropped, cause, now.wall_ms)

    def _may_wait_for_disk(self, run: RunId, now: Now) -> bool:
        """Whether writes or a compaction may still free the space, as for a trigger."""
        disk, active = self._journal.disk, self._journal.state.active
        self._waiting_since_ns = {each: since for each, since in self._waiting_since_ns.items() if each in active}
        waited_ns = now.monotonic_ns - self._waiting_since_ns.setdefault(run, now.monotonic_ns)
        return (disk.is_behind or disk.is_reclaiming) and waited_ns < DEMAND_WAIT_NS
