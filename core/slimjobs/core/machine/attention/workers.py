"""Tells which late work an operator can mark as a permanent worker, and applies that mark.

A worker looks like a hung run, so it becomes a fault like any other. `dismiss --notices JOB` turns it into a notice:

    Mon 09:00  a consumer is started
    Tue 09:00  a fault, whose remedy names that command
    Tue 09:30  Ada runs the command                       a notice, which no alert sends
    Fri 12:00  she restarts the consumer                  the mark holds until a run of the job succeeds

A run that waits for the worker's slot is judged like any queued run, and no mark covers it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.attention.grace import Late, Moment
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, QueuedRun, Run
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work import intended
from slimjobs.projections.work.unmet import Cause, Unmet

WORKER_RESTART_MS: Final = DAY_MS
"""A worker that has stopped is expected to be restarted within this time. After that, its work is simply late."""


def as_possible_worker(moment: Moment, late: Late, *, is_external: bool = False) -> Late:
    """It is a notice if it is marked, or if an external caller has started it, who could cause faults at will."""
    if not late.is_fault:
        return late
    if intended.is_worker(moment.state, late.job):
        return late._replace(is_fault=False)
    return late._replace(is_fault=not is_external, may_be_worker=True)


def may_be_worker(moment: Moment, queue: Queue, run_id: RunId, run: Run | QueuedRun) -> bool:
    """Only a scheduled run of a job that has succeeded before is certainly meant to end."""
    is_scheduled = run.scheduled_at is not None or run_id in moment.by_hand
    return not (is_scheduled and moment.pace.has_succeeded(queue))


def may_restart_worker(moment: Moment, queue: Queue, schedule: Schedule, latest: Unmet, run: RunId | None) -> bool:
    """Whether the schedule's only purpose may be to restart a permanent worker, whose runs never succeed."""
    is_replaced = latest.cause is Cause.INTERRUPTED and schedule.plan.concurrency is ConcurrencyPolicy.REPLACE
    is_overlap = is_replaced or latest.cause is Cause.OVERLAP
    is_alive = run is not None or moment.now_ms - max(latest.instant, latest.ended_at) < WORKER_RESTART_MS
    return is_overlap and is_alive and not moment.pace.has_succeeded(queue) and schedule.job not in moment.held_up


def is_working(moment: Moment, run: Run) -> bool:
    """Whether the run's program is running, or is about to be restarted. For a group, that of every item.

    A run that only a sidecar keeps active after the program's end is not working.
    """
    if (group := moment.state.groups.get(run.run)) is not None:
        items = filter(None, map(moment.state.active.get, group.running))
        return not group.queued and all(is_working(moment, each) for each in items)
    if run.status is RunStatus.RUNNING and run.job not in moment.held_up:
        return True
    has_run_before = bool(run.attempt or run.requeues)
    return has_run_before and moment.now_ms - run.events[-1].at < WORKER_RESTART_MS
