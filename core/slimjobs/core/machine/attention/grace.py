"""The formula of late work: it is a notice an hour after its usual time, and a fault when its grace is over too.

Paused time does not count. `pace` has the lengths of the usual time and the grace. Times are Unix ms.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import partial
from typing import NamedTuple

import msgspec

from slimjobs.core.machine.attention.pace import HOUR_MS, Pace
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, State
from slimjobs.projections.work.outcomes import Interval


class Late(NamedTuple):
    """Work that is late."""

    job: str
    since: int
    run: RunId | None
    """The unfinished run that is to do the work; None if there is none."""
    schedule: Schedule | None
    """The schedule that owes the time `since`; None if only the run is late."""
    is_fault: bool = False
    may_be_worker: bool = False
    """Whether it is a notice only because the run may be a permanent worker."""


class Moment(msgspec.Struct, frozen=True):
    """One state at one time, which is all that the rules of late work read."""

    state: State
    now_ms: int
    pace: Pace
    outages: Collection[Interval]
    held_up: Collection[str]
    """The jobs with a run that the orchestrator holds up."""
    by_hand: Collection[RunId]
    """The runs that were triggered to do what a schedule owes."""


def moment_of(state: State, holdups: Holdups, now_ms: int) -> Moment:
    held_up = {state.active[run].job for run, _ in holdups.reasons if run in state.active}
    schedules, rows = state.schedules.by_id, state.owed.by_id
    by_hand = {owed.by_hand for each, owed in rows.items() if owed.by_hand and not schedules[each].is_paused}
    return Moment(state, now_ms, Pace(state), holdups.outages, held_up, by_hand)


def judge(
    moment: Moment, work: Late, queue: Queue, usual_ms: int, *, paced_by: Schedule | None, pauses: Iterable[Interval]
) -> Late | None:
    """The work with its severity; None if it is on time. `paced_by` is the schedule that shortens its grace."""
    is_grace_over = partial(moment.pace.is_grace_over, queue, paced_by)
    expected_at, counted_until = work.since + usual_ms, work.since
    for began, ended in sorted(pauses):
        if ended > counted_until and not is_grace_over(expected_at, began):  # a pause ends no earlier fault
            expected_at += ended - max(began, counted_until)
            counted_until = ended
    if moment.now_ms - expected_at < HOUR_MS:
        return None
    # For an hour after an outage, work is a fault only if it was one before.
    recent_outages = (began for began, ended in moment.outages if 0 <= moment.now_ms - ended < HOUR_MS)
    judged_at = min(recent_outages, default=moment.now_ms)
    return work._replace(is_fault=is_grace_over(expected_at, judged_at))


def schedule_pauses(state: State, schedule: Schedule | None) -> list[Interval]:
    if schedule is None or (pause := state.owed.by_id[schedule.schedule].last_pause) is None:
        return []
    return [pause]


def queue_pauses(moment: Moment, queue: Queue) -> list[Interval]:
    return [pause for each in moment.pace.with_items(queue) for pause in moment.state.work.of(each.name).pauses]


def is_restricted(moment: Moment, queue: Queue) -> bool:
    """Whether the queue is paused or limited now, which is a fault of its own."""
    queues = moment.pace.with_items(queue)
    return any(each.operator_limit is not None or is_halted(moment.state, each) for each in queues)


def is_exempt(schedule: Schedule | None) -> bool:
    """Whether a schedule is left out of the search for late work.

    Nobody wants the work of a paused schedule, and an external caller could make its own schedule late at will.
    """
    return schedule is not None and (schedule.is_paused or schedule.author is Author.EXTERNAL)
