"""Finds the scheduled times of one schedule whose work is late, although no single run need be.

A schedule *owes* each due time until a run has succeeded for it or for a later one. Two things can go wrong:

- A time is *unmet*: no unfinished run is working on it. For example, the policy `Replace` has stopped its run.
- The schedule has a *backlog*: further runs are queued behind its oldest one.

Take an hourly schedule with the policy `Replace`, whose job used to take 10 minutes and now needs 90:

    02:00  a run starts
    03:00  the next run replaces it  02:00 is unmet
    03:10                            02:00 is a notice, although the active run is only 10 minutes old
    05:00                            its grace is over, and no run has succeeded since: a fault
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.machine.attention.grace import (
    NOTICE_AFTER_MS,
    Late,
    Moment,
    is_lateness_tolerated,
    is_restricted,
    judge,
    queue_pauses,
    schedule_pauses,
)
from slimjobs.core.machine.attention.late_runs import late_queued
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.core.machine.attention.waits import Waits
from slimjobs.core.machine.attention.workers import as_possible_worker, may_restart_worker
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, State
from slimjobs.projections.work.catch_up import is_each_time_work
from slimjobs.projections.work.missing import summary_of_schedule
from slimjobs.projections.work.owed import Claim, Owed, Pending
from slimjobs.projections.work.unmet import MISSED, Cause, Unmet

BACKLOG_SHRINK_MS: Final = DAY_MS
"""A backlog is catching up if it has shrunk within its usual time plus this. Load often varies with the time of day."""


def may_be_late(moment: Moment, schedule: Schedule, owed: Owed) -> bool:
    """A quick check, which rules out most schedules."""
    if moment.now_ms - owed.oldest < NOTICE_AFTER_MS:
        return False
    return not (is_lateness_tolerated(schedule) or _has_fault_of_its_own(moment.state, schedule, owed))


def find_late_times(moment: Moment, waits: Waits, schedule: Schedule, owed: Owed) -> list[Late]:
    """For a schedule that `may_be_late`: the oldest time of its backlog and its oldest unmet time, if they are late."""
    state = moment.state
    version = state.definition_for(schedule.job)
    if version is None:
        return []
    queue = state.queues[version.name]
    if is_restricted(moment, queue):
        return []

    found: list[Late | None] = []
    unmet = [each for each in owed.unmet() if each.cause not in MISSED]
    oldest = _oldest_unfinished(schedule, owed)
    if oldest is not None:
        # `Forbid` has skipped these times because of the oldest run. Its success will settle them, so they wait for it.
        blocked = [each for each in unmet if each.cause is Cause.OVERLAP and each.instant > oldest.instant]
        unmet = [each for each in unmet if each not in blocked]
        has_backlog = _has_other_queued_run(state, owed, oldest.run) or (blocked and oldest.run in state.queued)
        if has_backlog:
            found.append(_judge_backlog(moment, waits, queue, schedule, oldest.instant, oldest.run))
    if unmet:
        run = None if oldest is None else oldest.run
        found.append(_judge_unmet(moment, waits, queue, schedule, unmet, run))
    return [each for each in found if each is not None]


def _has_fault_of_its_own(state: State, schedule: Schedule, owed: Owed) -> bool:
    """Missing work is a fault anyway. But without `CatchUpSeconds`, the run for a skipped time may be late."""
    if not owed.packed_unmet:
        return False
    if is_each_time_work(state, schedule):
        return owed.missing_count > 0
    return not summary_of_schedule(state, schedule).is_catching_up


def _oldest_unfinished(schedule: Schedule, owed: Owed) -> Pending | None:
    """The schedule's oldest unfinished run for a time that it owes.

    Without one, any unfinished run of the schedule counts. For example, a dismissed run still blocks under `Forbid`.
    """
    for_owed_times = (each for each in owed.pending() if each.claim == Claim.DUE)
    others = (Pending(schedule.last_fired, Claim.DUE, run) for run in schedule.unfinished)
    return next(for_owed_times, None) or next(others, None)


def _has_other_queued_run(state: State, owed: Owed, oldest: RunId) -> bool:
    return any(each.claim == Claim.DUE and each.run != oldest and each.run in state.queued for each in owed.pending())


def _judge_unmet(
    moment: Moment, waits: Waits, queue: Queue, schedule: Schedule, unmet: list[Unmet], run: RunId | None
) -> Late | None:
    """Judges the oldest of these times. `run` is the schedule's oldest unfinished run."""
    since = unmet[0].instant
    # Under `Replace`, each new run stops the queued one, so a long wait for a slot leaves unmet times, not a backlog.
    # It was such a wait if the present run still has no slot, or if other runs have ended in these slots meanwhile.
    was_stopped_before_start = any(each.cause is Cause.STOPPED for each in unmet)
    has_waited_for_slot = was_stopped_before_start and (
        run not in moment.state.active or waits.last_outcome_around(queue) > since
    )
    if has_waited_for_slot and run is not None:
        late = _judge_backlog(moment, waits, queue, schedule, since, run)
    else:
        late = _judge_time(moment, queue, schedule, since, run)
    if late is not None and may_restart_worker(moment, queue, schedule, unmet[-1], run):
        return as_possible_worker(moment, late)
    return late


def _judge_time(moment: Moment, queue: Queue, schedule: Schedule, since: int, run: RunId | None) -> Late | None:
    """Judges the scheduled time `since` by the schedule's own usual time and grace."""
    usual_ms = moment.pace.usual_ms(queue, schedule, since)
    pauses = *schedule_pauses(moment.state, schedule), *queue_pauses(moment, queue)
    return judge(moment, Late(schedule.job, since, run, schedule), queue, usual_ms, grace_by=schedule, pauses=pauses)


def _judge_backlog(
    moment: Moment, waits: Waits, queue: Queue, schedule: Schedule, since: int, run: RunId
) -> Late | None:
    """Judges a backlog by its oldest time, `since`, and its oldest run.

    If that run is on time, the backlog is probably waiting for healthy work, and is judged mildly. It is not late while
    it shrinks. Otherwise it gets the usual time of the slowest job in its slots, and a whole day of grace.
    """
    if not _is_on_time(moment, waits, queue, run, since):
        return _judge_time(moment, queue, schedule, since, run)
    own_ms = moment.pace.usual_ms(queue, schedule, since) + moment.pace.delay_ms(queue)
    usual_ms = max(own_ms, waits.longest_run_ms(queue, since))
    lag = moment.state.owed.by_id[schedule.schedule].lag
    shrank_at = None if lag is None else lag.shrank_at
    if shrank_at is not None and moment.now_ms - shrank_at < usual_ms + BACKLOG_SHRINK_MS:
        return None
    pauses = *schedule_pauses(moment.state, schedule), *queue_pauses(moment, queue), *moment.outages
    return judge(moment, Late(schedule.job, since, run, schedule), queue, usual_ms, grace_by=None, pauses=pauses)


def _is_on_time(moment: Moment, waits: Waits, queue: Queue, run: RunId, due_at: int) -> bool:
    """Whether an unfinished run is still within its grace."""
    if run not in moment.state.queued:
        return run not in waits.overstaying
    late = late_queued(moment, waits, queue, run, due_at)
    return late is None or not late.is_fault
