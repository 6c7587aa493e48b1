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
from slimjobs.eventlog.events.schedules import MakeUpGivenUp
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.refusals import awaits_make_up, is_notification_deferred


class WaitingTime(NamedTuple):
    instant: int
    was_refused: bool
    """Otherwise `Forbid` has skipped it."""


def may_wait(schedule: Schedule, at: int) -> bool:
    """A fast test that is true for every schedule with a `waiting_time`, and for few others."""
    is_in_time = schedule.missed_at != NEVER and not is_too_late(schedule, schedule.missed_at, at)
    return is_in_time or schedule.blocked_instant is not None


def waiting_time(state: State, schedule: Schedule, at: int) -> WaitingTime | None:
    """The time of this schedule that waits for its run."""
    was_refused = awaits_make_up(state, schedule)
    instant = schedule.missed_at if was_refused else schedule.blocked_instant
    if instant is None or instant > at or schedule.is_paused or is_too_late(schedule, instant, at):
        return None
    is_superseded = NEVER != schedule.next_due <= at
    return None if is_superseded else WaitingTime(instant, was_refused)


def give_up(state: State, schedule: Schedule) -> tuple[MakeUpGivenUp, ...]:
    """The event for a refused time that can wait no longer; none unless its notification is deferred."""
    if not is_notification_deferred(state, schedule):
        return ()
    return (MakeUpGivenUp(schedule.schedule, schedule.missed_at, schedule.job),)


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
