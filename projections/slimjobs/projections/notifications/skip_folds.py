"""Adds the notifications about skipped times. That of a refused time may be deferred (see `work.refusals`)."""

from __future__ import annotations

from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.schedules import MakeUpGivenUp, ScheduleSkipped, SkipReason
from slimjobs.projections.notifications.parameters import aliases_to_send
from slimjobs.projections.notifications.tables import Notification, SkippedInstants
from slimjobs.projections.state import State
from slimjobs.projections.work.owed import DEFERRED_SKIP_LEVEL, SkipNotification
from slimjobs.projections.work.refusals import awaits_make_up


def notify_of_skip(state: State, event: ScheduleSkipped) -> None:
    """Notifies of times that were skipped outside a pause. Call it after the skip is applied to its schedule."""
    schedule = state.schedules.by_id[event.schedule]
    owed = state.owed.by_id.get(event.schedule)
    if owed is not None:
        owed.skip_notification = None  # it was about an earlier time
    if event.reason is SkipReason.PAUSED or not _subscribers(state, schedule.job):
        return
    if owed is not None and state.level >= DEFERRED_SKIP_LEVEL and awaits_make_up(state, schedule):
        owed.skip_notification = SkipNotification.DEFERRED
    else:
        instants = SkippedInstants(event.schedule, event.first, event.last, event.count)
        _notify(state, schedule.job, event.reason, instants)


def notify_of_given_up_time(state: State, event: MakeUpGivenUp) -> None:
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
