"""Keeps each webhook's notifications until they are delivered or given up, so that a new leader can send them.

A notification is *pending* from the moment it is added. It then never changes, so every request with its id has the
same content. Skipped times are the one thing that is not sent at once: a definition gets at most one notification about
them in ten minutes (`SKIP_WINDOW_MS`). Take a schedule that is skipped every minute:

    09:00  the first skip                             a notification is pending
    09:01  the second skip                            another notification is *held*: it is not sent yet
    09:02  the third skip                             the held notification now counts two skips
    09:10  the leader logs `NotificationReleased`     the held notification is pending

A notification contains no message of an orchestrator, because that may quote the value of a variable. The leader bounds
the number and size of notifications.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events import notifications
from slimjobs.eventlog.events.definitions import NotifyOutcome
from slimjobs.eventlog.events.faults import FaultMessageQueued
from slimjobs.eventlog.events.levels import added, encode
from slimjobs.eventlog.events.runs import ITEMS_FAILED, RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import ScheduleId

SKIP_WINDOW_MS: Final = 10 * 60_000
"""The least time between two notifications about the skipped times of one definition."""

MAX_REASON_LENGTH: Final = 48

MAX_OUTPUTS: Final = 3
"""A message about faults has the output of at most this many runs."""

KEPT_WEBHOOKS: Final = 32
"""With more webhooks than this, those without notifications are forgotten, and their counters restart."""


@added(2)
class RunEnding(msgspec.Struct, frozen=True, array_like=True, tag=0, gc=False):
    """How a run ended. `attempt_reason` and `exit_code` are those of its last attempt.

    The id of a notification is a digest of this struct, and the log stores that id. A new field would change it, so add
    new fields to `Notification` instead.
    """

    run: RunId
    enqueued_at: int
    admitted_at: int
    attempts: int
    attempt_reason: str
    exit_code: int | None


@added(2)
class SkippedInstants(msgspec.Struct, frozen=True, array_like=True, tag=1, gc=False):
    """`count` instants from `first` to `last` were skipped. `schedule` is the one that was skipped last."""

    schedule: ScheduleId
    first: int
    last: int
    count: int


@added(7)
class SentValue(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The value of a run's parameter in a message. Only parameters that are declared with `Shown` are sent."""

    name: str
    value: str | None
    """None if it is too long."""


@added(8)
class SentAlias(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The alias of a schedule, in a message."""

    schedule: ScheduleId
    alias: str


RunParameters = tuple[tuple[RunId, tuple[SentValue, ...]], ...]
"""The runs of a message that have shown values, each with its values."""


@added(2)
@added(3, "output_lines", "requeues")
@added(7, "first_try", "parameters")
@added(8, "aliases")
class Notification(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One message for one webhook. Times are Unix ms."""

    job: str
    """Empty in a message about faults."""
    outcome: NotifyOutcome
    reason: str
    at: int
    """When the thing happened that it reports."""
    details: RunEnding | SkippedInstants | notifications.JobOverdue | FaultMessageQueued
    index: int = 0
    """The index of the record that made it pending."""
    pending_since: int = 0
    """The time of that record."""
    output_lines: int = 0
    """How many lines of the run's kept output the sender adds."""
    requeues: int = 0
    """How many automatic tries came before the run."""
    first_try: RunId | None = None
    """The first of those tries. None without any, or if one was requeued below event level 7."""
    parameters: RunParameters = ()
    """The values to show. They are not in `details`, because the notification's id is a digest of that field.

    An archive does not have the values, and must still derive the same id.
    """
    aliases: tuple[SentAlias, ...] = ()
    """The aliases of the schedules that it is about, outside `details` for the same reason.

    Only a message about faults can have several.
    """

    def parameters_of(self, run: RunId | None) -> dict[str, str | None]:
        """The shown values of one of its runs, by name."""
        return {each.name: each.value for owner, values in self.parameters if owner == run for each in values}

    @property
    def first_id(self) -> RunId | None:
        """The id of the run's first try, which is the id that the trigger returned. None if it is unknown."""
        return self.first_try if self.requeues else self.run

    @property
    def is_about_deletion(self) -> bool:
        """A run that is deleted before its end is reported as cancelled, with an empty reason."""
        return self.outcome is NotifyOutcome.CANCELLED and not self.reason

    @property
    def run(self) -> RunId | None:
        """The run that it is about, if any."""
        return self.details.run if isinstance(self.details, RunEnding) else None

    @property
    def attempts_with_output(self) -> dict[RunId, int]:
        """The runs whose output the sender adds, each with its last attempt. A group has 0, and shows an item's."""
        if not self.output_lines:
            return {}
        details = self.details
        if isinstance(details, RunEnding):
            return {details.run: details.attempts}
        if isinstance(details, FaultMessageQueued):
            runs = [each for each in details.failed_runs if each.attempts or each.reason == ITEMS_FAILED]
            return {each.run: each.attempts for each in runs[:MAX_OUTPUTS]}
        return {}

    @property
    def is_about_failed_group(self) -> bool:
        if isinstance(self.details, FaultMessageQueued):
            return any(each.reason == ITEMS_FAILED for each in self.details.failed_runs)
        return self.reason == ITEMS_FAILED


unpack_notification: Final = msgspec.msgpack.Decoder(Notification).decode

_FAULTS_START: Final = encode(("", NotifyOutcome.FAULTS))[1:]
"""The packed `job` and `outcome` of a notification about faults. They follow one byte with the number of fields."""

_CANCELLED: Final = encode(NotifyOutcome.CANCELLED)


def is_about_faults(packed: bytes) -> bool:
    """Whether a packed notification is about faults. These are long, so only the first two fields are compared."""
    return packed.startswith(_FAULTS_START, 1)


def is_about_cancellation(packed: bytes) -> bool:
    """Whether a packed notification is a `run.cancelled`. Searching its bytes first saves decoding all the others."""
    return _CANCELLED in packed and unpack_notification(packed).outcome is NotifyOutcome.CANCELLED


@added(2)
class WebhookQueue(msgspec.Struct, array_like=True):
    """The notifications of one webhook."""

    name: str
    pending: dict[notifications.NotificationId, bytes] = {}
    """Packed, oldest first."""
    windows: dict[str, int] = {}
    """For each definition, when its last notification about skipped times became pending."""
    held: dict[str, Notification] = {}
    """For each definition, the notification that collects the times skipped since then."""
    delivered: int = 0
    given_up: int = 0
    last_given_up: int = -1
    """When a notification was last given up; -1 if none was."""
    error: str = ""
    """Why requests to the webhook keep failing; empty if they do not."""
    failing_since: int = -1
    """When the leader first logged such an error; -1 without one."""

    @property
    def oldest_since(self) -> int:
        """Since when its oldest notification is pending; -1 if none is."""
        if not self.pending:
            return -1
        oldest = next(iter(self.pending.values()))
        return unpack_notification(oldest).pending_since


class Notifications:
    """The queues of all webhooks. `cluster`, `index` and `at` in its methods are those of the current record."""

    def __init__(self) -> None:
        self.queues: dict[str, WebhookQueue] = {}

    @property
    def pending_count(self) -> int:
        """How many notifications are pending, for all webhooks together."""
        return sum(len(queue.pending) for queue in self.queues.values())

    def add(self, webhook: str, notification: Notification, cluster: str, index: int, at: int) -> None:
        """Make a notification pending."""
        pending = msgspec.structs.replace(notification, index=index, pending_since=at)
        digest = hashlib.blake2b(encode((cluster, index, webhook, notification.details)), digest_size=RUN_ID_BYTES)
        self._queue_of(webhook).pending[notifications.NotificationId(digest.digest())] = encode(pending)

    def add_skip(self, webhook: str, definition: str, new: Notification, cluster: str, index: int, at: int) -> None:
        """Make a notification about skipped instants pending, or hold it if the definition had one recently."""
        queue = self._queue_of(webhook)
        held = queue.held.get(definition)
        if held is not None:
            queue.held[definition] = _merge_skips(held, new)
        elif definition in queue.windows and at < queue.windows[definition] + SKIP_WINDOW_MS:
            queue.held[definition] = new
        else:
            self.add(webhook, new, cluster, index, at)
            # Forget the windows that are over and hold nothing, so that they do not pile up.
            queue.windows = {
                name: since
                for name, since in queue.windows.items()
                if name in queue.held or at < since + SKIP_WINDOW_MS
            }
            queue.windows[definition] = at

    def release(self, event: notifications.NotificationReleased, cluster: str, index: int, at: int) -> None:
        """Make a held notification pending, which begins another window."""
        queue = self.queues[event.webhook]
        self.add(event.webhook, queue.held.pop(event.job), cluster, index, at)
        queue.windows[event.job] = at

    def remove(self, event: notifications.NotificationDelivered | notifications.NotificationGivenUp, at: int) -> None:
        """Remove a pending notification, and count it as delivered or given up."""
        queue = self.queues[event.webhook]
        del queue.pending[event.notification]
        is_delivered = isinstance(event, notifications.NotificationDelivered)
        if is_delivered:
            queue.delivered += 1
        else:
            queue.given_up += 1
            queue.last_given_up = at
        if is_delivered or not queue.pending:
            queue.error = ""
            queue.failing_since = -1
        if not queue.pending:
            queue.pending = {}  # an emptied dict would keep its memory

    def mark_failing(self, event: notifications.WebhookFailing, at: int) -> None:
        """Remember why a webhook fails, and since when."""
        queue = self.queues[event.webhook]
        if not queue.error:
            queue.failing_since = at
        queue.error = event.error

    def rebase(self, at: int) -> None:
        """After a clock reset, clamp the times from which deadlines and windows count. Reported times do not change."""
        for queue in self.queues.values():
            queue.last_given_up = min(queue.last_given_up, at)
            queue.failing_since = min(queue.failing_since, at)
            queue.windows = {name: min(since, at) for name, since in queue.windows.items()}
            for key, packed in queue.pending.items():
                notification = unpack_notification(packed)
                if notification.pending_since > at:
                    queue.pending[key] = encode(msgspec.structs.replace(notification, pending_since=at))

    def queue_rows(self) -> Iterator[WebhookQueue]:
        """The queues for a snapshot, without their pending notifications."""
        return (msgspec.structs.replace(queue, pending={}) for queue in self.queues.values())

    def pending_rows(self) -> Iterator[tuple[str, bytes, bytes]]:
        """The pending notifications for a snapshot: webhook, id and packed form."""
        return ((name, *item) for name, queue in self.queues.items() for item in queue.pending.items())

    def restore_queue(self, queue: WebhookQueue) -> None:
        """Restore a row of `queue_rows` from a snapshot."""
        self.queues[queue.name] = queue

    def restore_pending(self, row: tuple[str, bytes, bytes]) -> None:
        """Restore a row of `pending_rows` from a snapshot."""
        webhook, key, packed = row
        self.queues[webhook].pending[notifications.NotificationId(key)] = packed

    def _queue_of(self, webhook: str) -> WebhookQueue:
        if webhook not in self.queues:
            if len(self.queues) >= KEPT_WEBHOOKS:
                self.queues = {name: queue for name, queue in self.queues.items() if queue.pending or queue.held}
            self.queues[webhook] = WebhookQueue(webhook)
        return self.queues[webhook]


def _merge_skips(held: Notification, new: Notification) -> Notification:
    """The new notification, with a range and a count that also cover the times of the held one."""
    assert isinstance(held.details, SkippedInstants)
    assert isinstance(new.details, SkippedInstants)
    merged = SkippedInstants(
        schedule=new.details.schedule,
        first=min(held.details.first, new.details.first),
        last=max(held.details.last, new.details.last),
        count=held.details.count + new.details.count,
    )
    return msgspec.structs.replace(new, details=merged)
