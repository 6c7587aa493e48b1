"""Notifications in the history: how one ended is shown among the events of its run, if it has one.

The start and the end of a lapse are listed among the changes of the job's queue, beside the pause that may explain it.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events import faults, notifications, schedules
from slimjobs.projections.history.mapping import Rules, operation
from slimjobs.projections.history.views import ChangeTopic
from slimjobs.projections.runs.history import add_to_run

RULES: Final[Rules] = {
    notifications.NotificationDelivered: add_to_run,
    notifications.NotificationGivenUp: add_to_run,
    notifications.NotificationReleased: None,
    notifications.WebhookFailing: None,
    schedules.MakeUpGivenUp: None,
    faults.FaultsChanged: None,
    faults.FaultMessageQueued: None,
    notifications.JobOverdue: operation(ChangeTopic.QUEUE, "Overdue", name_field="job"),
    notifications.JobRecovered: operation(ChangeTopic.QUEUE, "Recovered", name_field="job"),
}
