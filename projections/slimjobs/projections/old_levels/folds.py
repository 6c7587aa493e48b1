"""Folds an event of an old level. Each function takes the old steps before and after today's `fold` of its event."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final, override

from slimjobs.eventlog.events import cluster, runs, schedules
from slimjobs.eventlog.events.faults import Fault, FaultsChanged
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.notifications.deferred_failures import RunFailure
from slimjobs.projections.notifications.tables import SentValue
from slimjobs.projections.old_levels import incidents, removed_jobs, skipped_times, undone, upgrade
from slimjobs.projections.schedules.inputs import input_of
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import NO_OLD_RULES, OldRules, Run, State, unpack_finished
from slimjobs.projections.topic import Fold
from slimjobs.projections.work import dismissal_folds
from slimjobs.projections.work.given_up import GivenUp


def apply(state: State, event: Event, fold: Fold) -> None:
    """Applies the event with today's `fold` of it, and with what the state's level adds to that."""
    old_fold = _FOLDS.get(type(event))
    state.old_rules = _RULES
    try:
        if old_fold is None:
            fold(state, event)
        else:
            old_fold(state, event, fold)
    finally:
        state.old_rules = NO_OLD_RULES


class _Rules(OldRules):
    @override
    def note_failure(self, state: State, job: str, run: Run, failure: RunFailure) -> None:
        instant = failure.scheduled_at
        if failure.schedule is not None and instant is not None:
            incidents.note_incident(state, state.schedules.by_id[failure.schedule], instant, instant)
        undone.note_failure(state, job, run, failure)

    @override
    def note_given_up_time(self, state: State, schedule: Schedule, reason: GivenUp) -> None:
        undone.note_given_up_time(state, schedule, reason)

    @override
    def values_of_earlier_failure(self, state: State, fault: Fault) -> tuple[SentValue, ...]:
        return undone.values_of_last_failure(state, fault)


_RULES: Final = _Rules()


# The cluster and its definitions ------------------------------------------------------------------------------------


def _level_raised(state: State, event: cluster.LevelRaised, fold: Fold) -> None:
    upgrade.note_level(state, event.level)
    fold(state, event)


def _clock_reset(state: State, event: cluster.ClockReset, fold: Fold) -> None:
    fold(state, event)
    for table in (incidents, removed_jobs, skipped_times, undone):
        table.reset_clock(state, event.to_ms)


def _definition_declared(state: State, event: cluster.DefinitionDeclared, fold: Fold) -> None:
    fold(state, event)
    state.removed_jobs.pop(event.name, None)


def _definition_removed(state: State, event: cluster.DefinitionRemoved, fold: Fold) -> None:
    former = state.versions[state.current[event.name]].definition
    fold(state, event)
    removed_jobs.note_removed_definition(state, event.name, former)


# Runs ---------------------------------------------------------------------------------------------------------------


def _run_enqueued(state: State, event: runs.RunEnqueued, fold: Fold) -> None:
    fold(state, event)
    if event.retry_of is not None and not event.requeues and event.scheduled_at is not None:
        undone.note_requested(state, event.run)
    undone.note_enqueued(state, event)


def _run_succeeded(state: State, event: runs.RunSucceeded, fold: Fold) -> None:
    run = state.active.get(event.run)
    if run is not None:  # otherwise the log is broken, which today's fold reports
        undone.note_success(state, run, state.owed.schedule_of(event.run))
    fold(state, event)


def _run_failed(state: State, event: runs.RunFailed, fold: Fold) -> None:
    was_queued = event.run in state.queued
    fold(state, event)
    if event.replaced_by is None:
        return
    # A queued run was cancelled for the newer one. An active run has lost its tries, and its failure may be deferred.
    newer = event.replaced_by if was_queued else state.deferred_failures.deferred_to(event.run)
    if newer is not None:
        undone.note_replacement(state, unpack_finished(state.finished[event.run]), newer)


# Schedules ----------------------------------------------------------------------------------------------------------


def _schedule_added(state: State, event: schedules.ScheduleAdded, fold: Fold) -> None:
    former = state.schedules.by_id[event.schedule] if event.replaces else state.owed.edited.get(event.schedule)
    fold(state, event)
    if former is None:
        return
    skipped_times.note_edit(state, former, event)
    owed = state.owed.by_id.get(event.schedule)
    if owed is None:
        return
    if former.plan.time_zone != event.plan.time_zone:
        incidents.note_incident(state, former, owed.oldest, owed.newest)
    if input_of(former.plan.overrides) != input_of(event.plan.overrides):
        undone.mark_outdated(state, event.job, event.schedule)


def _schedule_removed(state: State, event: schedules.ScheduleRemoved, fold: Fold) -> None:
    job = state.schedules.by_id[event.schedule].job
    fold(state, event)
    if event.successor is not None:
        undone.follow_edit(state, job, event.schedule, event.successor)
    else:
        state.skipped_times.pop(event.schedule, None)
        removed_jobs.note_removed_schedule(state, job)


def _schedule_fired(state: State, event: schedules.ScheduleFired, fold: Fold) -> None:
    skipped_times.forget_if_over(state, state.schedules.by_id[event.schedule])
    fold(state, event)


def _schedule_skipped(state: State, event: schedules.ScheduleSkipped, fold: Fold) -> None:
    skipped_times.note_skip(state, event)
    fold(state, event)
    if skipped_times.is_missed(event) and not event.instants:
        incidents.note_incident(state, state.schedules.by_id[event.schedule], event.first, event.last)


def _schedule_made_up(state: State, event: schedules.ScheduleMadeUp, fold: Fold) -> None:
    is_by_leader = event.was_refused or event.instant == state.schedules.by_id[event.schedule].blocked_instant
    fold(state, event)
    skipped_times.note_make_up(state, event)
    if not is_by_leader:
        undone.note_requested(state, event.run)


# Alerts and dismissals ----------------------------------------------------------------------------------------------


def _faults_changed(state: State, event: FaultsChanged, fold: Fold) -> None:
    fold(state, event)
    undone.note_report(state, event)


def _job_dismissed(state: State, event: schedules.JobDismissed, fold: Fold) -> None:
    state.removed_jobs.pop(event.job, None)
    undone.note_dismissed_job(state, event.job)
    fold(state, event)


def _schedule_dismissed(state: State, event: schedules.ScheduleDismissed, fold: Fold) -> None:
    if event.instant is None:
        state.skipped_times.pop(event.schedule, None)  # the make-up command leaves these out, so no message counts them
    undone.note_dismissed_work(state, event.job, dismissal_folds.work_of_schedule(event))
    fold(state, event)


def _run_dismissed(state: State, event: schedules.RunDismissed, fold: Fold) -> None:
    undone.note_dismissed_work(state, event.job, dismissal_folds.work_of_run(state, event))
    fold(state, event)


_FOLDS: Final[Mapping[type[Event], Callable[[State, Any, Fold], None]]] = {
    cluster.LevelRaised: _level_raised,
    cluster.ClockReset: _clock_reset,
    cluster.DefinitionDeclared: _definition_declared,
    cluster.DefinitionRemoved: _definition_removed,
    runs.RunEnqueued: _run_enqueued,
    runs.RunSucceeded: _run_succeeded,
    runs.RunFailed: _run_failed,
    schedules.ScheduleAdded: _schedule_added,
    schedules.ScheduleRemoved: _schedule_removed,
    schedules.ScheduleFired: _schedule_fired,
    schedules.ScheduleSkipped: _schedule_skipped,
    schedules.ScheduleMadeUp: _schedule_made_up,
    FaultsChanged: _faults_changed,
    schedules.JobDismissed: _job_dismissed,
    schedules.ScheduleDismissed: _schedule_dismissed,
    schedules.RunDismissed: _run_dismissed,
}
