"""The formula of late work: it is a notice an hour after its usual time, and a fault when its grace is over too.

The *usual time* is how long the job's slowest recent success took. The *grace* follows it, and lasts until the schedule
has been due three more times, but at least an hour and at most a day. `pace` computes both. Take an hourly job that
usually runs for 10 minutes:

    02:00  a run starts, and hangs
    02:10  the run is expected to end, and its grace begins
    03:10  it is an hour late: a notice
    05:00  the schedule is due for the third time since 02:10: a fault

Time that the work has spent in a pause moves its expected end back. Times are Unix ms.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from functools import partial
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.machine.attention.pace import HOUR_MS, Pace
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, State
from slimjobs.projections.work.outcomes import Interval

NOTICE_AFTER_MS: Final = HOUR_MS
"""How far work must be past its usual time before it is listed. Healthy runs often take a little longer than before."""

CATCH_UP_MS: Final = HOUR_MS
"""For this long after an outage of the service, no further work becomes a fault. Jobs need time to catch up."""


class Late(NamedTuple):
    """A run or a scheduled time whose work is late."""

    job: str
    since: int
    """When the work began, or last made progress. Its usual time counts from then."""
    run: RunId | None
    """The unfinished run that is to do the work; None if there is none."""
    schedule: Schedule | None
    """The schedule that was due at `since`, and has no success for that time; None if only the run is late."""
    is_fault: bool = False
    may_be_worker: bool = False
    """Whether an operator can mark it as a permanent worker, and has not done so."""


class Moment(msgspec.Struct, frozen=True):
    """One state at one time, which is all that the rules of late work read."""

    state: State
    now_ms: int
    pace: Pace
    outages: Collection[Interval]
    """When the service may have been down lately."""
    held_up: Collection[str]
    """The jobs with an active run for which the leader knows an obstacle, such as an error from the orchestrator."""
    by_hand: Collection[RunId]
    """The runs that a caller has triggered with a schedule's input, while that schedule lacked a success."""


def moment_of(state: State, holdups: Holdups, now_ms: int) -> Moment:
    held_up = {state.active[run].job for run, _ in holdups.reasons if run in state.active}
    by_hand = {
        owed.by_hand
        for schedule_id, owed in state.owed.by_id.items()
        if owed.by_hand and not state.schedules.by_id[schedule_id].is_paused
    }
    return Moment(state, now_ms, Pace(state), holdups.outages, held_up, by_hand)


def judge(
    moment: Moment, work: Late, queue: Queue, usual_ms: int, *, grace_by: Schedule | None, pauses: Iterable[Interval]
) -> Late | None:
    """Returns `work` as a notice or a fault, or None if it is on time.

    `grace_by` is the schedule whose due times end the grace. Without one, the grace lasts a day.
    """
    is_grace_over = partial(moment.pace.is_grace_over, queue, grace_by)
    expected_at = work.since + usual_ms
    excused_until = work.since  # pauses can overlap, and no time may be excused twice
    for began, ended in sorted(pauses):
        # Work that was a fault when the pause began stays one.
        if ended > excused_until and not is_grace_over(expected_at, began):
            expected_at += ended - max(began, excused_until)
            excused_until = ended
    if moment.now_ms - expected_at < NOTICE_AFTER_MS:
        return None
    # While jobs catch up after an outage, the grace must have been over already when the outage began.
    recent_outages = (began for began, ended in moment.outages if 0 <= moment.now_ms - ended < CATCH_UP_MS)
    judged_at = min(recent_outages, default=moment.now_ms)
    return work._replace(is_fault=is_grace_over(expected_at, judged_at))


def schedule_pauses(state: State, schedule: Schedule | None) -> list[Interval]:
    """The schedule's last pause that has ended, if it had one. The schedule must have a row in `state.owed`."""
    if schedule is None:
        return []
    pause = state.owed.by_id[schedule.schedule].last_pause
    return [] if pause is None else [pause]


def queue_pauses(moment: Moment, queue: Queue) -> list[Interval]:
    """The last few pauses and limits of the queue that have ended. For a group, also those of its items' queues."""
    return [pause for each in moment.pace.with_items(queue) for pause in moment.state.work.of(each.name).pauses]


def is_restricted(moment: Moment, queue: Queue) -> bool:
    """Whether the queue is paused or limited now, which is a fault of its own."""
    queues = moment.pace.with_items(queue)
    return any(each.operator_limit is not None or is_halted(moment.state, each) for each in queues)


def is_lateness_tolerated(schedule: Schedule | None) -> bool:
    """Whether late work of this schedule is never a fault.

    Nobody wants the work of a paused schedule, and an external caller could make its own schedule late at will.
    """
    return schedule is not None and (schedule.is_paused or schedule.author is Author.EXTERNAL)
