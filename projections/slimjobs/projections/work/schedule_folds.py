"""Updates the owed times (see `owed`) when a schedule fires, skips a time, or is edited. `schedules.folds` calls this.

Take an hourly report:

    09:00  the queue is full, so the time is skipped    09:00 is unmet
    09:30  someone edits the schedule                   the edited schedule still owes 09:00
    10:00  the schedule fires                           10:00 is pending
    10:05  someone removes the schedule                 both times are forgotten
"""

from __future__ import annotations

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.schedules import Author, ScheduleId
from slimjobs.projections.schedules.inputs import input_of
from slimjobs.projections.schedules.tables import FORMER_ZONES_LEVEL, MAX_FORMER_ZONES, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work import intended, last_outcomes
from slimjobs.projections.work.incidents import note_incident
from slimjobs.projections.work.outcomes import WORK_LEVEL
from slimjobs.projections.work.owed import Cause, Claim, Pending, Unmet


def mark_pending(state: State, schedule_id: ScheduleId, pending: Pending) -> None:
    """Records that a run was enqueued for a scheduled time: the schedule has fired, or it is a retry or a make-up.

    A *make-up* is a new run for a time that has passed. This does nothing in a state that is folded without runs
    (`apply_without_runs`).
    """
    if state.level < WORK_LEVEL or pending.run not in state.queued:
        return
    state.owed.add_pending(schedule_id, pending)
    schedule = state.schedules.by_id[schedule_id]
    if pending.claim == Claim.DUE:
        last_outcomes.note_firing(state, schedule, pending.instant, pending.run)
    else:
        last_outcomes.note_repeat(state, schedule, pending.instant, pending.run)


def mark_unmet(state: State, schedule_id: ScheduleId, unmet: Unmet) -> None:
    """Records that a scheduled time lacks a success, unless an external caller has added the schedule.

    Such a caller could otherwise raise alerts at will, by making its own schedule fail or skip.
    """
    if state.schedules.by_id[schedule_id].author is not Author.EXTERNAL:
        state.owed.put_unmet(schedule_id, unmet)


def note_skip(state: State, event: schedules.ScheduleSkipped) -> None:
    """Marks skipped times as unmet."""
    last_outcomes.note_skip(state, event)
    if state.level < WORK_LEVEL or event.reason is schedules.SkipReason.PAUSED:
        return
    if event.detail == schedules.RESTORE_DETAIL:
        return  # the schedule was restored from a backup, and may have fired at these times after that was written
    for instant in sorted({event.first, event.last}):  # `put_unmet` would not keep the times between them
        mark_unmet(state, event.schedule, Unmet(instant, Cause[event.reason.name]))
    if event.reason is not schedules.SkipReason.OVERLAP:
        note_incident(state, state.schedules.by_id[event.schedule], event.first, event.last)


def note_removal(state: State, event: schedules.ScheduleRemoved) -> None:
    """Drops the owed times of a removed schedule. Call it while the schedule is still in the state.

    An edit that changes a schedule's id is logged as a removal and an addition. The removal then names the new id as
    its `successor`, which takes over the owed times.
    """
    owed = state.owed.leave(event.schedule)
    schedule = state.schedules.by_id[event.schedule]
    if event.successor is not None:
        if owed is not None:
            state.owed.enter(event.successor, owed)
        state.owed.edited[event.successor] = schedule
    elif state.level >= WORK_LEVEL and schedule.is_paused and schedule.source is not Source.API:
        # If the same record declares new schedules for the job, a notice warns that they are not paused.
        version = state.definition_for(schedule.job)
        if version is not None:
            state.work.row(version.name).pause_lost_at = state.at


def note_addition(state: State, event: schedules.ScheduleAdded) -> None:
    """If the new schedule is the successor of an edited one, it takes over that one's usual time and last outcome."""
    intended.note_addition(state, event)
    former = state.owed.edited.pop(event.schedule, None)
    if former is None:
        return
    successor = state.schedules.by_id[event.schedule]
    state.schedules.set_successes(successor, former.successes)
    state.schedules.set_last_outcome(successor, former.last_outcome)
    successor.former_zones = former.former_zones
    note_edit(state, former, event)


def note_edit(state: State, former: Schedule, event: schedules.ScheduleAdded) -> None:
    """Settles the times before a new `NotBefore` or after a new `NotAfter`.

    If the edit changes the input, the unmet times are marked as outdated, because a retry would repeat the old input.
    """
    if event.owed_from is not None:
        state.owed.settle(event.schedule, through=event.owed_from - 1)
    if event.owed_until is not None:
        state.owed.settle_after(event.schedule, event.owed_until)
    owed = state.owed.by_id.get(event.schedule)
    if owed is not None and former.plan.time_zone != event.plan.time_zone:  # the times keep their former dates
        instants = [each.instant for each in owed.pending()] + [each.instant for each in owed.unmet()]
        note_incident(state, former, min(instants), max(instants))
        if state.level >= FORMER_ZONES_LEVEL and all(last < max(instants) for last, _ in former.former_zones):
            zones = (*former.former_zones, (max(instants), former.plan.time_zone))
            state.schedules.by_id[event.schedule].former_zones = zones[-MAX_FORMER_ZONES:]
    if owed is not None and input_of(former.plan.overrides) != input_of(event.plan.overrides):
        state.owed.mark_outdated(event.schedule)
        state.undone.mark_outdated(event.job, event.schedule)


def note_resumed_schedule(state: State, schedule: Schedule) -> None:
    """Records the pause that ends now, if the schedule owes a time. Call it while the schedule is still paused."""
    owed = state.owed.by_id.get(schedule.schedule)
    if owed is not None:
        owed.last_pause = (schedule.paused_since, state.at)
