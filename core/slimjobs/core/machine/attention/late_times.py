"""Judges the times that one schedule owes: its backlog, and the times that no run is working on."""

from __future__ import annotations

from slimjobs.core.machine.attention.grace import (
    Late,
    Moment,
    is_exempt,
    is_restricted,
    judge,
    queue_pauses,
    schedule_pauses,
)
from slimjobs.core.machine.attention.late_runs import late_queued
from slimjobs.core.machine.attention.pace import DAY_MS, HOUR_MS
from slimjobs.core.machine.attention.waits import Waits
from slimjobs.core.machine.attention.workers import as_worker, may_restart_worker
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, State, queued_numbers
from slimjobs.projections.work.owed import MISSED, Cause, Claim, Owed, Pending, Unmet


def late_times(moment: Moment, waits: Waits, schedule: Schedule, owed: Owed) -> list[Late]:
    """The oldest time of the schedule's backlog and its oldest unmet time, as far as they are late."""
    state = moment.state
    if moment.now_ms - owed.oldest < HOUR_MS or is_exempt(schedule) or _has_other_fault(state, owed):
        return []
    version = state.definition_for(schedule.job)
    if version is None or is_restricted(moment, queue := state.queues[version.name]):
        return []
    unmet = [each for each in owed.unmet() if each.cause not in MISSED]
    found, run = [], None
    if (first := _first_unfinished(schedule, owed)) is not None:
        run = first.run
        blocked = [each for each in unmet if each.cause is Cause.OVERLAP and each.instant > first.instant]
        unmet = [each for each in unmet if each not in blocked]  # the run's success will settle them
        has_backlog = _has_other_queued(state, owed, run) or (blocked and run in state.queued)
        if has_backlog:
            found.append(_late_backlog(moment, waits, queue, schedule, first.instant, run))
    if unmet:
        found.append(_late_unmet(moment, waits, queue, schedule, unmet, run))
    return [each for each in found if each is not None]


def skip_is_under_way(state: State, owed: Owed, skip: Unmet) -> bool:
    """Whether an unfinished run will settle a skipped time if it succeeds."""
    latest, by_hand = owed.latest_pending(), owed.by_hand
    if latest is not None and latest.instant >= skip.instant:
        return True
    if by_hand is None or (by_hand not in state.active and by_hand not in state.queued):
        return False
    run = state.active.get(by_hand)
    return (queued_numbers(state.queued[by_hand]).at if run is None else run.enqueued_at) >= skip.instant


def _has_other_fault(state: State, owed: Owed) -> bool:
    """Whether the schedule is listed as failed or skipped."""
    if owed.has(Cause.FAILED):
        return True
    skip = owed.latest(MISSED)
    return skip is not None and not skip_is_under_way(state, owed, skip)


def _first_unfinished(schedule: Schedule, owed: Owed) -> Pending | None:
    """The oldest run for an owed time. Without one, a run whose time was settled may still block the schedule."""
    due = (each for each in owed.pending() if each.claim == Claim.DUE)
    blockers = (Pending(schedule.last_fired, Claim.DUE, run) for run in schedule.unfinished)
    return next(due, None) or next(blockers, None)


def _has_other_queued(state: State, owed: Owed, first: RunId) -> bool:
    return any(each.claim == Claim.DUE and each.run != first and each.run in state.queued for each in owed.pending())


def _late_unmet(
    moment: Moment, waits: Waits, queue: Queue, schedule: Schedule, unmet: list[Unmet], run: RunId | None
) -> Late | None:
    since = unmet[0].instant
    # Under `Replace`, a long wait leaves stopped runs instead of a backlog.
    was_stopped = any(each.cause is Cause.STOPPED for each in unmet)
    has_waited = was_stopped and (run not in moment.state.active or waits.progress_at(queue) > since)
    if has_waited and run is not None:
        late = _late_backlog(moment, waits, queue, schedule, since, run)
    else:
        late = _late_time(moment, queue, schedule, since, run)
    if late is not None and may_restart_worker(moment, queue, schedule, unmet[-1], run):
        return as_worker(late)
    return late


def _late_time(moment: Moment, queue: Queue, schedule: Schedule, since: int, run: RunId | None) -> Late | None:
    usual_ms = moment.pace.usual_ms(queue, schedule, since)
    pauses = *schedule_pauses(moment.state, schedule), *queue_pauses(moment, queue)
    return judge(moment, Late(schedule.job, since, run, schedule), queue, usual_ms, paced_by=schedule, pauses=pauses)


def _late_backlog(
    moment: Moment, waits: Waits, queue: Queue, schedule: Schedule, since: int, run: RunId
) -> Late | None:
    """A backlog whose first run is on time gets a day more than a single run explains. One that shrinks is not late."""
    if not _is_on_time(moment, waits, queue, run, since):
        return _late_time(moment, queue, schedule, since, run)
    own_ms = moment.pace.usual_ms(queue, schedule, since) + moment.pace.delay_ms(queue)
    usual_ms = max(own_ms, waits.longest_run_ms(queue, since))
    lag = moment.state.owed.by_id[schedule.schedule].lag
    is_shrinking = lag is not None and lag.shrank_at is not None and moment.now_ms - lag.shrank_at < usual_ms + DAY_MS
    if is_shrinking:
        return None
    pauses = *schedule_pauses(moment.state, schedule), *queue_pauses(moment, queue), *moment.outages
    return judge(moment, Late(schedule.job, since, run, schedule), queue, usual_ms, paced_by=None, pauses=pauses)


def _is_on_time(moment: Moment, waits: Waits, queue: Queue, run: RunId, due_at: int) -> bool:
    if run not in moment.state.queued:
        return run not in waits.overdue
    late = late_queued(moment, waits, queue, run, due_at)
    return late is None or not late.is_fault
