"""The folds and snapshot tables of notifications. The folds of runs and schedules create them, with `notify_of_*`."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.notifications import (
    NotificationDelivered,
    NotificationGivenUp,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.runs import CANCELLED, AttemptEnded
from slimjobs.eventlog.events.schedules import ScheduleSkipped, SkipReason
from slimjobs.projections.notifications import tables
from slimjobs.projections.state import Run, State
from slimjobs.projections.topic import SnapshotTable, Topic, one_per_block
from slimjobs.projections.views import RunStatus


def notify_of_end(state: State, run: Run) -> None:
    """Notify the webhooks of the definition that accepted this run, which has just ended, unless it was cancelled."""
    subscriptions = state.versions[run.definition].definition.notify
    if not subscriptions or run.reason == CANCELLED:
        return
    outcome = NotifyOutcome.SUCCEEDED if run.status is RunStatus.SUCCEEDED else NotifyOutcome.FAILED
    attempt_reason, exit_code = "", None
    for each in run.events:
        if isinstance(each.event, AttemptEnded) and each.event.attempt == run.attempt:
            attempt_reason, exit_code = each.event.reason[: tables.MAX_REASON_LENGTH], each.event.exit_code
    ending = tables.RunEnding(run.run, run.enqueued_at, run.admitted_at, run.attempt, attempt_reason, exit_code)
    notification = tables.Notification(run.job, outcome, run.reason[: tables.MAX_REASON_LENGTH], state.at, ending)
    for subscription in subscriptions:
        if outcome in subscription.on:
            state.notifications.add(subscription.webhook, notification, state.cluster, state.index, state.at)


def notify_of_skip(state: State, event: ScheduleSkipped) -> None:
    """Notify the webhooks of the definition in force, unless the schedule was paused."""
    job = state.schedules.by_id[event.schedule].job
    version = state.definition_for(job)
    if version is None or event.reason is SkipReason.PAUSED:
        return
    skipped = tables.SkippedInstants(event.schedule, event.first, event.last, event.count)
    notification = tables.Notification(job, NotifyOutcome.SCHEDULE_SKIPPED, event.reason.value, state.at, skipped)
    for each in version.definition.notify:
        if notification.outcome in each.on:
            state.notifications.add_skip(each.webhook, version.name, notification, state.cluster, state.index, state.at)


def webhooks_in_use(state: State) -> dict[str, str]:
    """The webhooks that the definitions in force name, each with one of these definitions."""
    versions = (state.versions[number] for _, number in sorted(state.current.items()))
    return {each.webhook: version.name for version in versions for each in version.definition.notify}


def _released(state: State, event: NotificationReleased) -> None:
    state.notifications.release(event, state.cluster, state.index, state.at)


TOPIC: Final = Topic(
    folds={
        NotificationDelivered: lambda state, event: state.notifications.end(event, state.at),
        NotificationGivenUp: lambda state, event: state.notifications.end(event, state.at),
        NotificationReleased: _released,
        WebhookFailing: lambda state, event: state.notifications.fail(event, state.at),
    },
    tables=(
        SnapshotTable(
            67,
            tables.WebhookQueue,
            save=lambda state: state.notifications.queue_rows(),
            restore=lambda state, row: state.notifications.restore_queue(row),
            blocks=one_per_block,
        ),
        SnapshotTable(
            68,
            tuple[str, bytes, bytes],
            save=lambda state: state.notifications.pending_rows(),
            restore=lambda state, row: state.notifications.restore_pending(row),
        ),
    ),
    reset_clock=lambda state, at: state.notifications.rebase(at),
)
