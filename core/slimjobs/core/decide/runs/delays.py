"""Ends the delay of runs whose `NotBefore` has come.

The leader's clock decides, not the log's time: after some clock was wrongly ahead, the log's time is too.
"""

from __future__ import annotations

from itertools import islice, takewhile
from typing import Final

from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunDue
from slimjobs.projections.state import State

MAX_DUE_PER_RECORD: Final = 1000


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
