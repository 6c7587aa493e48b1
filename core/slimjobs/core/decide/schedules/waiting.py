"""Decides about a skipped time that the leader makes up by itself.

Take a report that is scheduled for 09:00, and may start six hours late:

    09:00  the queue is full          the time is skipped as refused. It is owed, and *waits*
    09:02  the queue is under half    the leader queues its run

A time waits for one of two reasons. Its trigger was refused, or `Forbid` skipped it in a schedule that `catches_up`.
Only a schedule's latest time can wait, and only until its starting deadline.
"""

from __future__ import annotations

from typing import NamedTuple

from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.schedules.firing import is_too_late
from slimjobs.projections.schedules.ledger import LastOutcome, LedgerOutcome, TimeStatus
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.owed import Cause, Unmet


class WaitingTime(NamedTuple):
    instant: int
    was_refused: bool
    """Otherwise `Forbid` has skipped it."""


def may_wait(schedule: Schedule, at: int) -> bool:
    """A fast test that is true for every schedule with a `waiting_time`, and for few others."""
    is_in_time = schedule.missed_at != NEVER and not is_too_late(schedule, schedule.missed_at, at)
    return is_in_time or blocked_instant(schedule) is not None


def waiting_time(state: State, schedule: Schedule, at: int) -> WaitingTime | None:
    """The time of this schedule that waits for its run."""
    was_refused = _is_refusal_owed(state, schedule)
    instant = schedule.missed_at if was_refused else blocked_instant(schedule)
    if instant is None or instant > at or schedule.is_paused or is_too_late(schedule, instant, at):
        return None
    is_superseded = NEVER != schedule.next_due <= at
    return None if is_superseded else WaitingTime(instant, was_refused)


def blocked_instant(schedule: Schedule) -> int | None:
    """The latest instant of a schedule that catches up, if it was skipped because an earlier run was active."""
    row = next(schedule.rows(), None) if schedule.plan.catches_up else None
    return row.last if row is not None and row.outcome is LedgerOutcome.OVERLAP else None


# The folds clear `missed_at` at a dismissal, a change of the times, a make-up, a run by hand and a full restore.
# Below event level 9 they keep no last outcome, so a time that was refused then never waits.
def _is_refusal_owed(state: State, schedule: Schedule) -> bool:
    """Whether the latest instant was refused, is still owed, and has seen no pause since."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is None or schedule.last_outcome != LastOutcome(TimeStatus.SKIPPED, schedule.missed_at):
        return False
    if owed.last_pause is not None and owed.last_pause[1] >= schedule.missed_at:
        return False
    refusal = Unmet(schedule.missed_at, Cause.REFUSED)
    return any(each._replace(is_outdated=False) == refusal for each in owed.unmet())


# Thousands of waiting times would keep the queue full, and every trigger and every schedule on time would be refused.
def is_half_full(state: State, job: str, limits: Limits) -> bool:
    """Whether a queue limit that applies to this job's runs is at least half used. Refused times then keep waiting."""
    usages = [(len(state.queued), limits.queued_jobs), (state.queued_bytes, limits.queued_bytes)]
    version = state.definition_for(job)
    item_jobs = () if version is None else version.definition.group_of
    if item_jobs:
        usages.append((len(state.groups), limits.groups))
    for each in filter(None, map(state.definition_for, (job, *item_jobs))):
        queue = state.queues[each.name]
        if queue.max_queued is not None:
            usages.append((queue.order.length, queue.max_queued))
    return any(2 * used >= limit for used, limit in usages)
