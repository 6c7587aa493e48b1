"""Adds the notifications about skipped times. A time that waits has none yet (`work.refusals`, `work.catch_up`)."""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.schedules import MakeUpGivenUp, ScheduleId, ScheduleSkipped, SkipReason
from slimjobs.projections.notifications.parameters import aliases_to_send
from slimjobs.projections.notifications.tables import Notification, SkippedInstants
from slimjobs.projections.state import State
from slimjobs.projections.work import catch_up
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.owed import DEFERRED_SKIP_LEVEL, SkipNotification
from slimjobs.projections.work.refusals import awaits_make_up
from slimjobs.projections.work.unmet import Unmet


def notify_of_skip(state: State, event: ScheduleSkipped, given_up: Sequence[Unmet]) -> None:
    """Notifies of times that were skipped outside a pause. Call it after the skip is applied to its schedule.

    `given_up` are earlier times of the schedule that have stopped waiting.
    """
    schedule = state.schedules.by_id[event.schedule]
    owed = state.owed.by_id.get(event.schedule)
    if owed is not None:
        owed.skip_notification = None  # it was about an earlier time
    if event.reason is SkipReason.PAUSED:
        return
    if state.level < LIST_LEVEL and not _subscribers(state, schedule.job):
        return  # from that level on, the list of missing work also needs to know when the leader gives the time up
    if event.instants:
        _notify_of_times_that_do_not_wait(state, event, given_up)
        if owed is not None and not event.waiting and state.level >= LIST_LEVEL and awaits_make_up(state, schedule):
            owed.skip_notification = SkipNotification.RELEASED  # a handler may run it now, so the leader must not
    elif owed is not None and state.level >= DEFERRED_SKIP_LEVEL and awaits_make_up(state, schedule):
        owed.skip_notification = SkipNotification.DEFERRED
    else:
        instants = SkippedInstants(event.schedule, event.first, event.last, event.count)
        _notify(state, schedule.job, event.reason, instants)


def _notify_of_times_that_do_not_wait(state: State, event: ScheduleSkipped, given_up: Sequence[Unmet]) -> None:
    not_waiting = event.instants[: len(event.instants) - event.waiting]
    if not not_waiting:
        notify_of_listed_times(state, event.schedule, given_up)
        return
    first = given_up[0].instant if given_up else event.first
    count = len(given_up) + event.count - event.waiting
    _notify(state, event.job, event.reason, SkippedInstants(event.schedule, first, not_waiting[-1], count))


def notify_of_listed_times(state: State, schedule: ScheduleId, given_up: Sequence[Unmet]) -> None:
    """Sends one notification for these times of a schedule with `CatchUpSeconds`, which have stopped waiting."""
    if given_up:
        instants = SkippedInstants(schedule, given_up[0].instant, given_up[-1].instant, len(given_up))
        reason = given_up[-1].skip_reason
        assert reason is not None, "only skipped times wait"
        _notify(state, state.schedules.by_id[schedule].job, reason, instants)


def notify_of_given_up_time(state: State, event: MakeUpGivenUp) -> None:
    listed = state.owed.stop_waiting(event.schedule, through=event.instant)
    if listed:
        notify_of_listed_times(state, event.schedule, listed)
        catch_up.note_change(state, event.schedule)
        return
    owed = state.owed.by_id.get(event.schedule)
    if owed is not None:
        owed.skip_notification = SkipNotification.RELEASED
    _notify(state, event.job, SkipReason.REFUSED, SkippedInstants(event.schedule, event.instant, event.instant, 1))


def _subscribers(state: State, job: str) -> list[tuple[str, str]]:
    """The webhooks that get the job's skips, each with the name of the job's current definition."""
    version = state.definition_for(job)
    if version is None:
        return []
    subscriptions = version.definition.notify
    return [(each.webhook, version.name) for each in subscriptions if NotifyOutcome.SCHEDULE_SKIPPED in each.on]


def _notify(state: State, job: str, reason: SkipReason, instants: SkippedInstants) -> None:
    notification = Notification(
        job=job,
        outcome=NotifyOutcome.SCHEDULE_SKIPPED,
        reason=reason.value,
        at=state.at,
        details=instants,
        aliases=aliases_to_send(state, (instants.schedule,)),
    )
    for webhook, definition in _subscribers(state, job):
        state.notifications.add_skip(webhook, definition, notification, state.cluster, state.index, state.at)
