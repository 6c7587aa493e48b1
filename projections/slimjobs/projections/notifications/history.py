"""Notifications in the history: how one ended is shown among the events of its run, if it has one."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events import notifications
from slimjobs.projections.history.mapping import Rules
from slimjobs.projections.runs.history import add_to_run

RULES: Final[Rules] = {
    notifications.NotificationDelivered: add_to_run,
    notifications.NotificationGivenUp: add_to_run,
    notifications.NotificationReleased: None,
    notifications.WebhookFailing: None,
}
