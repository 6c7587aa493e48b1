"""Ends the delay of runs whose `NotBefore` has come, or that an operator starts early.

The leader's clock decides, not the log's time: after some clock was wrongly ahead, the log's time is too.
"""

from __future__ import annotations

from itertools import islice, takewhile
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.decide.commands import DelayEnded, StartRun
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.errors import Refusal, UnknownRun
from slimjobs.core.decide.runs.cancellation import has_ended
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunDue
from slimjobs.projections.state import State, unpack_queued

MAX_DUE_PER_RECORD: Final = 1000

START_RULE: Final = "only a run that has not ended can be started"


def next_delay_end(state: State) -> int | None:
    """When the next run becomes due, in Unix ms; None if no run is delayed."""
    return min(state.queues[name].delays.lowest for name in state.delaying) if state.delaying else None


def end_delays(state: State, wall_ms: int) -> tuple[Event, ...]:
    """The events for the runs that are due at this time, at most `MAX_DUE_PER_RECORD`, earliest first in each queue.

    Short backlogs come first, so that many runs of one job do not delay those of another.
    """
    queues = [queue for name in state.delaying if (queue := state.queues[name]).delays.lowest <= wall_ms]
    events: list[Event] = []
    room = MAX_DUE_PER_RECORD
    for queue in sorted(queues, key=lambda queue: (queue.delays.before(wall_ms + 1), queue.name)):
        due = [place for _, place in islice(takewhile(lambda delay: delay[0] <= wall_ms, queue.delays), room)]
        room -= len(due)
        events += (RunDue(queue.order.run_at(place)) for place in due)
    return tuple(events)


def decide_start(state: State, command: StartRun) -> Decision | Refusal:
    """Make a delayed run due. For one that is due or active nothing changes, so the request can be repeated."""
    run = command.run
    if not command.rights.has_role or not access.may_use_run(state, command.rights, Right.OPERATE, run):
        return UnknownRun("", run)
    if (packed := state.queued.get(run)) is not None:
        return Decision(DelayEnded(), (RunDue(run),) if unpack_queued(packed).is_delayed else ())
    if (known := state.active_or_finished(run)) is None:
        return UnknownRun("", run)
    if run in state.active or (command.repeated and known.admitted_at >= 0):
        return Decision(DelayEnded())
    return has_ended(known, START_RULE)
