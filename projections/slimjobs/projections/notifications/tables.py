"""The notifications that are not delivered yet, by webhook, and the folds of their events.

    a run ends, a job is overdue, or an instant is skipped ------------> pending --> delivered | given up
    another instant is skipped within `SKIP_WINDOW_MS` --> held --> released --^

A pending notification never changes, so every request with its id has the same content. A held one collects the skipped
instants of one definition, which limits them to one message per window. A notification contains no message of an
orchestrator, because that may quote the value of a variable. The leader bounds the number and size of notifications.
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
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import ScheduleId

SKIP_WINDOW_MS: Final = 10 * 60_000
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
    """A parameter with `Shown`, in a message."""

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
    """What happened at the time `at`. It is pending since the record of `index`, whose time was `pending_since`.

    `output_lines`: how many lines of the run's kept output the sender adds. `requeues`: the tries before the run.
    """

    job: str
    outcome: NotifyOutcome
    reason: str
    at: int
    details: RunEnding | SkippedInstants | notifications.JobOverdue | FaultMessageQueued
    index: int = 0
    pending_since: int = 0
    output_lines: int = 0
    requeues: int = 0
    first_try: RunId | None = None
    """See `Run`."""
    parameters: RunParameters = ()
    """Kept apart from `details`, whose digest is the public id. An archive must derive that id without the values."""
    aliases: tuple[SentAlias, ...] = ()
    """Those of the schedules that it is about, kept apart like `parameters`. Only one about faults can have several."""

    def parameters_of(self, run: RunId | None) -> dict[str, str | None]:
        """The shown values of one of its runs, by name."""
        return {each.name: each.value for owner, values in self.parameters if owner == run for each in values}

    @property
    def first_id(self) -> RunId | None:
        """The run with which the work began, if that is known."""
        return self.first_try if self.requeues else self.run

    @property
    def is_about_deletion(self) -> bool:
        return self.outcome is NotifyOutcome.CANCELLED and not self.reason

    @property
    def run(self) -> RunId | None:
        """The run that it is about, if any."""
        return self.details.run if isinstance(self.details, RunEnding) else None

    @property
    def attempts_with_output(self) -> dict[RunId, int]:
        """The runs whose output the sender adds, each with its last attempt."""
        details = self.details
        if self.output_lines and isinstance(details, FaultMessageQueued):
            faults = (*details.began.listed, *details.ended.listed, *details.ongoing.listed)
            runs = [each.failed_run for each in faults if each.failed_run is not None and each.failed_run.attempts]
            return {each.run: each.attempts for each in runs[:MAX_OUTPUTS]}
        return {details.run: details.attempts} if self.output_lines and isinstance(details, RunEnding) else {}


unpack_notification: Final = msgspec.msgpack.Decoder(Notification).decode

_FAULTS_START: Final = encode(("", NotifyOutcome.FAULTS))[1:]
_CANCELLED: Final = encode(NotifyOutcome.CANCELLED)


def is_about_faults(packed: bytes) -> bool:
    """Whether a packed notification is about faults. These are long, so only the first two fields are compared."""
    return packed.startswith(_FAULTS_START, 1)


def is_about_cancellation(packed: bytes) -> bool:
    """Whether a packed notification is a `run.cancelled`. Searching its bytes first saves decoding all the others."""
    return _CANCELLED in packed and unpack_notification(packed).outcome is NotifyOutcome.CANCELLED


@added(2)
class WebhookQueue(msgspec.Struct, array_like=True):
    """The notifications of one webhook.

    - `pending`: packed, oldest first
    - `windows`: for each definition, when its last notification about skipped instants became pending
    - `held`: for each definition, the instants that were skipped since then
    - `error`, `failing_since`: see `WebhookFailing`; empty and -1 otherwise
    """

    name: str
    pending: dict[notifications.NotificationId, bytes] = {}
    windows: dict[str, int] = {}
    held: dict[str, Notification] = {}
    delivered: int = 0
    given_up: int = 0
    last_given_up: int = -1
    error: str = ""
    failing_since: int = -1

    @property
    def oldest_since(self) -> int:
        """Since when its oldest notification is pending; -1 if none is."""
        return unpack_notification(next(iter(self.pending.values()))).pending_since if self.pending else -1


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
        if (held := queue.held.get(definition)) is not None:
            assert isinstance(held.details, SkippedInstants)
            assert isinstance(new.details, SkippedInstants)
            before, latest = held.details, new.details
            first, last = min(before.first, latest.first), max(before.last, latest.last)
            merged = SkippedInstants(latest.schedule, first, last, before.count + latest.count)
            queue.held[definition] = msgspec.structs.replace(new, details=merged)
        elif definition in queue.windows and at < queue.windows[definition] + SKIP_WINDOW_MS:
            queue.held[definition] = new
        else:
            self.add(webhook, new, cluster, index, at)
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

    def end(self, event: notifications.NotificationDelivered | notifications.NotificationGivenUp, at: int) -> None:
        """Remove a pending notification, and count how it ended."""
        queue = self.queues[event.webhook]
        del queue.pending[event.notification]
        if isinstance(event, notifications.NotificationDelivered):
            queue.delivered += 1
        else:
            queue.given_up, queue.last_given_up = queue.given_up + 1, at
        if isinstance(event, notifications.NotificationDelivered) or not queue.pending:
            queue.error, queue.failing_since = "", -1
        if not queue.pending:
            queue.pending = {}  # a dict does not shrink

    def fail(self, event: notifications.WebhookFailing, at: int) -> None:
        """Remember why a webhook fails, and since when."""
        queue = self.queues[event.webhook]
        queue.error, queue.failing_since = event.error, queue.failing_since if queue.error else at

    def rebase(self, at: int) -> None:
        """Clamp the times from which deadlines and windows count. The times that a message reports do not change."""
        for queue in self.queues.values():
            queue.last_given_up, queue.failing_since = min(queue.last_given_up, at), min(queue.failing_since, at)
            queue.windows = {name: min(since, at) for name, since in queue.windows.items()}
            for key, packed in queue.pending.items():
                if (notification := unpack_notification(packed)).pending_since > at:
                    queue.pending[key] = encode(msgspec.structs.replace(notification, pending_since=at))

    def queue_rows(self) -> Iterator[WebhookQueue]:
        """The queues for a snapshot, without their pending notifications."""
        return (msgspec.structs.replace(queue, pending={}) for queue in self.queues.values())

    def pending_rows(self) -> Iterator[tuple[str, bytes, bytes]]:
        """The pending notifications for a snapshot: webhook, id and packed form."""
        return ((name, *item) for name, queue in self.queues.items() for item in queue.pending.items())

    def restore_queue(self, queue: WebhookQueue) -> None:
        """Enter a row of `queue_rows`."""
        self.queues[queue.name] = queue

    def restore_pending(self, row: tuple[str, bytes, bytes]) -> None:
        """Enter a row of `pending_rows`."""
        webhook, key, packed = row
        self.queues[webhook].pending[notifications.NotificationId(key)] = packed

    def _queue_of(self, webhook: str) -> WebhookQueue:
        if webhook not in self.queues:
            if len(self.queues) >= KEPT_WEBHOOKS:
                self.queues = {name: queue for name, queue in self.queues.items() if queue.pending or queue.held}
            self.queues[webhook] = WebhookQueue(webhook)
        return self.queues[webhook]
