"""Events of overdue jobs, and of the notifications that tell webhooks about runs, schedules and overdue jobs.

A notification follows from `RunSucceeded`, `RunFailed`, `RunDeleted`, `ScheduleSkipped`, `MakeUpGivenUp` or
`JobOverdue` and the job's `Notify`, or from `FaultMessageQueued`. It ends with exactly one `NotificationDelivered` or
`NotificationGivenUp`. The log knows only the name of a webhook; its URL and secret stay in each node's configuration.
"""

from __future__ import annotations

import enum
from typing import NewType

import msgspec

from slimjobs.eventlog.events.declaration import event
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId

NotificationId = NewType("NotificationId", bytes)
"""10 bytes, derived from the log, and shown like a run's id."""


class GiveUpReason(enum.StrEnum):
    """Why a notification is no longer sent."""

    DEADLINE = "Deadline"
    OVERFLOW = "Overflow"  # too many were pending, and its webhook had the most
    WEBHOOK_REMOVED = "WebhookRemoved"  # neither the configuration nor any definition names its webhook


@event("NotificationDelivered", archive="run job notification webhook outcome")
@added(2)
class NotificationDelivered(msgspec.Struct, frozen=True, array_like=True, tag=66, gc=False):
    """A notification was delivered: its receiver responded with 2xx.

    If the receiver is a job, the same record enqueues a run of that job, whose id is `notification`. `run` is the run
    that the notification was about, if any. It may have expired by now.
    """

    run: RunId | None
    job: str
    notification: NotificationId
    webhook: str
    outcome: NotifyOutcome


@event("NotificationGivenUp", archive="run job notification webhook outcome reason error")
@added(2)
class NotificationGivenUp(msgspec.Struct, frozen=True, array_like=True, tag=67, gc=False):
    """The notification is no longer sent. `error` is the webhook's last recorded failure, if it has one."""

    run: RunId | None
    job: str
    notification: NotificationId
    webhook: str
    outcome: NotifyOutcome
    reason: GiveUpReason
    error: str = ""


@event("NotificationReleased", archive="webhook job")
@added(2)
class NotificationReleased(msgspec.Struct, frozen=True, array_like=True, tag=68, gc=False):
    """The held notification about the skipped instants of the definition `job` stops collecting, and is now sent."""

    webhook: str
    job: str


@event("WebhookFailing", archive="webhook error")
@added(2)
class WebhookFailing(msgspec.Struct, frozen=True, array_like=True, tag=69, gc=False):
    """Requests to a webhook keep failing. That holds until one of its notifications is delivered, or none is left."""

    webhook: str
    error: str


@event("JobOverdue", archive="job no_success_since expect_success_seconds")
@added(3)
class JobOverdue(msgspec.Struct, frozen=True, array_like=True, tag=122, gc=False):
    """The definition `job` has had no success for `expect_success_seconds`.

    The time counts from its last success, or from when `ExpectSuccessSeconds` was set if that is later.
    """

    job: str
    no_success_since: int
    expect_success_seconds: int


@event("JobRecovered", archive="job overdue_since")
@added(3)
class JobRecovered(msgspec.Struct, frozen=True, array_like=True, tag=123, gc=False):
    """A run of an overdue definition has succeeded. `overdue_since` is the deadline that it had missed."""

    job: str
    overdue_since: int


NotificationEvent = (
    NotificationDelivered | NotificationGivenUp | NotificationReleased | WebhookFailing | JobOverdue | JobRecovered
)
