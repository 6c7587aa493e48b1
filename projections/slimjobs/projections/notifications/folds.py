"""Applies the events that add and end notifications, and saves this package's data in snapshots.

Take a job with `ExpectSuccessSeconds: 3600` and a webhook for `Overdue`. After a success at 09:00, the log has:

    10:00  `JobOverdue`               the job is marked as overdue, and a notification is pending
    10:02  `WebhookFailing`           the receiver is down. The notification stays pending, also for a new leader
    10:15  `NotificationDelivered`    the notification is removed

The notifications about the end of a run are added by `run_folds`, and those about skipped times by `skip_folds`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.faults import TEAMS_LEVEL, FaultMessageQueued, FaultsChanged, ReportedFault
from slimjobs.eventlog.events.notifications import (
    JobOverdue,
    JobRecovered,
    NotificationDelivered,
    NotificationGivenUp,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import MakeUpGivenUp
from slimjobs.projections.notifications import skip_folds, tables
from slimjobs.projections.notifications.faults import ReportedFaults
from slimjobs.projections.notifications.health import JobHealth
from slimjobs.projections.notifications.parameters import aliases_of_faults, parameters_of_faults
from slimjobs.projections.state import State
from slimjobs.projections.topic import SnapshotTable, Topic, one_per_block
from slimjobs.projections.work import given_up_folds, outage_folds


def webhooks_in_use(state: State) -> dict[str, str]:
    """Maps each webhook that a current definition names to the name of one such definition."""
    versions = (state.versions[number] for _, number in sorted(state.current.items()))
    return {subscription.webhook: version.name for version in versions for subscription in version.definition.notify}


def _release_held_notification(state: State, event: NotificationReleased) -> None:
    state.notifications.release(event, state.cluster, state.index, state.at)


def _mark_overdue(state: State, event: JobOverdue) -> None:
    health = state.health.by_name[event.job]
    state.health.put(event.job, replace(health, overdue_since=health.deadline))
    notification = tables.Notification(
        job=event.job, outcome=NotifyOutcome.OVERDUE, reason="", at=state.at, details=event
    )
    definition = state.versions[state.current[event.job]].definition
    for subscription in definition.notify:
        if notification.outcome in subscription.on:
            state.notifications.add(subscription.webhook, notification, state.cluster, state.index, state.at)


def _mark_recovered(state: State, event: JobRecovered) -> None:
    """Clears the job's missed deadline. The webhooks were notified already, when the successful run ended."""
    health = state.health.by_name[event.job]
    state.health.put(event.job, replace(health, recovering_from=-1))


def _update_reported_faults(state: State, event: FaultsChanged) -> None:
    given_up_folds.note_new_rows(state, event)
    state.faults.update(event)
    given_up_folds.forget_ended(state)
    outage_folds.note_webhooks(state, event)


def _add_fault_message(state: State, event: FaultMessageQueued) -> None:
    """The leader has written an alert. This adds it as a pending notification to each webhook that the event names."""
    state.faults.note_message(event.webhooks, event.written_at, event.follows_loss)
    outage_folds.note_message(state, event)
    notification = tables.Notification(
        job="",
        outcome=NotifyOutcome.FAULTS,
        reason="",
        at=event.written_at,
        details=replace(event, webhooks=()),  # each webhook stores a copy, which need not list the receivers
        output_lines=event.output_lines,
        parameters=parameters_of_faults(state, event),
        aliases=aliases_of_faults(state, event),
    )
    for webhook in event.webhooks:
        state.notifications.add(webhook, notification, state.cluster, state.index, state.at)


def _give_up_notification(state: State, event: NotificationGivenUp) -> None:
    state.notifications.remove(event, state.at)
    if event.outcome is NotifyOutcome.FAULTS:
        state.faults.note_loss(event.webhook)


def _save_reported_faults(state: State) -> list[ReportedFaults]:
    """One row, or none while there is neither a webhook for alerts nor a failure."""
    if not (state.faults.webhooks or state.faults.failures):
        return []
    return [replace(state.faults, by_key={}) if state.level >= TEAMS_LEVEL else state.faults]


def _save_fault_rows(state: State) -> Iterable[ReportedFault]:
    """There may be thousands, so they have a table of their own, which is written in small blocks."""
    return state.faults.by_key.values() if state.level >= TEAMS_LEVEL else ()


def _reset_clock(state: State, at: int) -> None:
    state.faults.rebase(at)
    state.deferred_failures.rebase(at)
    state.notifications.rebase(at)
    state.health.rebase(at)


TOPIC: Final = Topic(
    folds={
        NotificationDelivered: lambda state, event: state.notifications.remove(event, state.at),
        NotificationGivenUp: _give_up_notification,
        NotificationReleased: _release_held_notification,
        WebhookFailing: lambda state, event: state.notifications.mark_failing(event, state.at),
        MakeUpGivenUp: skip_folds.notify_of_given_up_time,
        JobOverdue: _mark_overdue,
        JobRecovered: _mark_recovered,
        FaultsChanged: _update_reported_faults,
        FaultMessageQueued: _add_fault_message,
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
        SnapshotTable(
            122,
            tuple[str, JobHealth],
            save=lambda state: sorted(state.health.by_name.items()),
            restore=lambda state, row: state.health.put(*row),
        ),
        SnapshotTable(
            126,
            ReportedFaults,
            save=_save_reported_faults,
            restore=lambda state, row: setattr(state, "faults", row),
        ),
        SnapshotTable(127, ReportedFault, save=_save_fault_rows, restore=lambda state, row: state.faults.put_row(row)),
        SnapshotTable(
            70,
            tuple[RunId, bytes],
            save=lambda state: sorted(state.deferred_failures.items()),
            restore=lambda state, row: state.deferred_failures.put_row(*row),
        ),
    ),
    reset_clock=_reset_clock,
)
