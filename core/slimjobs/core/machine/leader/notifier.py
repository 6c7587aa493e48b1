"""Sends the pending notifications, on the leader, and records how each one ends.

Only the pending notifications are replicated. Requests in flight and back-offs are the leader's own, so a new leader
sends again whatever is not recorded as delivered.

Webhooks are independent. Each may always have one request in flight. While it is available it may have more, from
a pool that all share. Otherwise it gets one request at a time, so a dead receiver costs one connection however
many notifications wait for it. A notification that failed comes after those that were not tried yet, and
`webhook_pace` has the pauses, so one that is always rejected or times out holds back no others.

Messages about faults go one by one in the order of the log, or an end could arrive before its beginning. Only one that
the receiver has rejected for its content lets the later ones pass.

A rate-limited webhook always gets one request at a time, and the next a second after the response.

For a webhook with `Job`, a request only renders the message, which may need the history. The notification is delivered
by the record that enqueues the run. Such a webhook also gets one request at a time, which keeps its runs in order.
It gets none while its job's share of the queue is full, and its deadlines count from the end of that wait.
Its messages about faults are never given up, since a lost end would leave an incident open. `alerts.job_messages`
bounds them instead.

A paused copy sends nothing. Its notifications stay pending, and their deadlines count from its resumption.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from itertools import chain, islice, takewhile
from typing import Final

from slimjobs.core.machine.inputs import DeliveryEnded, Now
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.leader.webhook_pace import WebhookPace
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.outputs import StartDelivery
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.notifications import (
    GiveUpReason,
    NotificationDelivered,
    NotificationGivenUp,
    NotificationId,
    NotificationReleased,
    WebhookFailing,
)
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.notifications.folds import webhooks_in_use
from slimjobs.projections.notifications.tables import (
    SKIP_WINDOW_MS,
    WebhookQueue,
    is_about_cancellation,
    is_about_faults,
    unpack_notification,
)
lazy from slimjobs.core.decide.runs.receivers import DeliveryRefused, decide_delivery, is_share_full

REQUESTS_PER_WEBHOOK: Final = 8
SHARED_REQUESTS: Final = 12
"""The most requests in flight beyond the first of each webhook."""

RATE_LIMIT_SECONDS: Final = 1

FAILURES_TO_RECORD: Final = 2
"""After this many failures in a row, a webhook is recorded as failing."""

OUTPUT_WAIT_MS: Final = 15_000
"""Output is committed after its run's end. A notification with `OutputLines` waits at most this long for it."""

EVENTS_PER_RECORD: Final = 256

NOTIFICATION_BYTES: Final = 320
"""Only faults or parameters make a notification longer. It then counts as several towards the limit of pending ones."""


class _Receiver:
    """What this leader knows about one webhook. `delivered` and `error` are not recorded yet."""

    def __init__(self) -> None:
        self.in_flight: set[NotificationId] = set()
        self.delivered: dict[NotificationId, None] = {}
        self.rendered: list[DeliveryEnded] = []  # for its job, and not enqueued yet
        self.rejected: set[NotificationId] = set()
        self.pace = WebhookPace()
        self.error = ""
        self.is_share_full = False
        self.has_room_since_ms: int | None = None  # in the share of its job; None if it has no job

    def succeed(self) -> None:
        self.pace.succeed()
        self.error = ""

    def fail(self, key: NotificationId, error: str, now_ns: int, *, delays_others: bool = True) -> None:
        """Back off. Only a failure that the pace counts changes the error, since each change takes a record."""
        before = self.pace.failures
        self.pace.fail(key, now_ns, delays_others=delays_others)
        if self.pace.failures > before:
            self.error = error if self.pace.failures >= FAILURES_TO_RECORD else ""


class Notifier:
    """Delivers notifications. It reads this node's webhooks from `KnownProblems.webhooks`."""

    def __init__(
        self,
        journal: Journal,
        outbox: Outbox,
        problems: KnownProblems,
        memory: MemoryGauge,
        may_keep_output: Callable[[RunId | None], bool],
        settings: MachineSettings,
    ) -> None:
        self._journal = journal
        self._outbox = outbox
        self._problems = problems
        self._memory = memory
        self._image_required = settings.image_required
        self._may_keep_output = may_keep_output
        self._limits = settings.limits
        self._max_pending = settings.max_pending_notifications
        self._deadline_ms = settings.notification_deadline_seconds * 1000
        self._receivers: dict[str, _Receiver] = {}

    def on_ended(self, ended: DeliveryEnded, now: Now) -> None:
        """Take the result of a request, even one of an earlier term."""
        receiver = self._receivers[ended.webhook]
        receiver.in_flight.remove(ended.notification)
        if ended.variables:
            receiver.rendered.append(ended)
            return
        if not ended.error:
            receiver.delivered[ended.notification] = None
            receiver.succeed()
        else:
            is_down = receiver.pace.judge_timeout(ended.notification) if ended.is_timeout else ended.delays_others
            receiver.fail(ended.notification, ended.error, now.monotonic_ns, delays_others=is_down)
            if ended.is_rejected:
                receiver.rejected.add(ended.notification)
        receiver.pace.pause(ended.retry_after_seconds, now.monotonic_ns)
        if self._is_rate_limited(ended.webhook):
            receiver.pace.pause(RATE_LIMIT_SECONDS, now.monotonic_ns)

    def _is_rate_limited(self, webhook: str) -> bool:
        loaded = self._problems.webhooks
        return loaded is not None and webhook in loaded.rate_limited

    @property
    def _jobs(self) -> dict[str, str]:
        return {} if self._problems.webhooks is None else self._problems.webhooks.jobs

    def run(self, now: Now) -> None:
        """Record what has ended, and start the requests that are due. Nothing is sent while records find no space."""
        queues = self._journal.state.notifications.queues
        for name in [name for name, each in self._receivers.items() if name not in queues and not each.in_flight]:
            del self._receivers[name]
        if not queues:
            return
        for name in queues.keys() - self._receivers.keys():
            self._receivers[name] = _Receiver()
        for queue in queues.values():
            while rendered := self._receivers[queue.name].rendered:
                self._enqueue_run(queue, rendered.pop(0), now)
            self._check_share(queue, self._receivers[queue.name], now)
        for events in (self._results, self._expired, self._released, self._overflow):
            while batch := tuple(islice(events(now), EVENTS_PER_RECORD)):
                if not self._journal.record(batch, causes.NOTIFICATIONS, now.wall_ms):
                    return
                self._forget(batch)
        for queue in queues.values():
            if queue.pending:
                self._send(queue, self._receivers[queue.name], now)

    def _enqueue_run(self, queue: WebhookQueue, rendered: DeliveryEnded, now: Now) -> None:
        """Deliver a notification to the webhook's job, or back off."""
        journal, receiver, key = self._journal, self._receivers[queue.name], rendered.notification
        if key not in queue.pending:  # another leader has ended it meanwhile
            return
        decided = decide_delivery(
            state=journal.state,
            delivered=_delivered(queue, key),
            variables=rendered.variables,
            receivers=self._jobs,
            limiter=self._memory.decide_new_work,
            image_required=self._image_required,
            wall_ms=now.wall_ms,
        )
        if isinstance(decided, DeliveryRefused):
            if decided.affects_all:
                receiver.fail(key, decided.error, now.monotonic_ns)
            else:  # external callers must not be able to hold back the alerts of private jobs
                receiver.pace.postpone(key, now.monotonic_ns)
                receiver.error = decided.error
        elif not self._append_delivery(decided, self._jobs[queue.name], now):
            receiver.fail(key, "the log's disk is full", now.monotonic_ns)
        else:
            receiver.succeed()
            self._forget(decided)

    def _append_delivery(self, events: tuple[Event, ...], job: str, now: Now) -> bool:
        """Record the run of a receiving job. It may be the alert about a full disk, so it may use the headroom.

        It may do so only while the job's queue is empty, since runs that pile up would take the space for snapshots.
        """
        journal = self._journal
        if journal.append(events, causes.NOTIFICATIONS, now.wall_ms, new_work=True) is not None:
            return True
        has_room = not journal.state.queues[job].order.length and journal.disk.has_headroom_for_alert(
            len(encode(events))
        )
        return has_room and journal.record(events, causes.NOTIFICATIONS, now.wall_ms)

    def _check_share(self, queue: WebhookQueue, receiver: _Receiver, now: Now) -> None:
        if (job := self._jobs.get(queue.name)) is None:
            receiver.is_share_full = False
            return
        since_ms = receiver.has_room_since_ms
        if since_ms is None and queue.error:
            since_ms = queue.failing_since
        elif since_ms is None or receiver.is_share_full:  # a former leader may have waited for the share until now
            since_ms = now.wall_ms
        receiver.has_room_since_ms = min(since_ms, now.wall_ms)  # the clock may have been set back
        receiver.is_share_full = bool(queue.pending) and is_share_full(self._journal.state, job, self._limits)

    def _expires_at_ms(self, queue: WebhookQueue, packed: bytes) -> int | None:
        """When a pending notification is given up (Unix ms).

        None while its webhook `_is_held`, or while this leader knows nothing of that webhook.
        """
        receiver = self._receivers.get(queue.name) or _Receiver()
        if self._is_held(receiver) or (self._problems.webhooks is None and receiver.pace.is_working is None):
            return None
        free_since_ms = max(receiver.has_room_since_ms or 0, self._journal.state.pools.copy_resumed_at)
        return max(unpack_notification(packed).pending_since, free_since_ms) + self._deadline_ms

    def _is_held(self, receiver: _Receiver) -> bool:
        return receiver.is_share_full or self._journal.state.pools.is_paused_copy

    def _may_be_given_up(self, queue: WebhookQueue) -> Iterable[tuple[NotificationId, bytes]]:
        if queue.name not in self._jobs:
            return queue.pending.items()
        return ((key, each) for key, each in queue.pending.items() if not is_about_faults(each))

    def _results(self, _: Now) -> Iterator[Event]:
        for queue in self._journal.state.notifications.queues.values():
            receiver = self._receivers[queue.name]
            receiver.delivered = {key: None for key in receiver.delivered if key in queue.pending}
            if not queue.pending:
                receiver.error = ""
            if receiver.error and not receiver.delivered and receiver.error != queue.error:
                yield WebhookFailing(queue.name, receiver.error)
            yield from (_delivered(queue, key) for key in receiver.delivered)

    # A request in flight may still succeed, and ends within its timeout.
    def _expired(self, now: Now) -> Iterator[Event]:
        state, loaded = self._journal.state, self._problems.webhooks
        for queue in state.notifications.queues.values():
            is_unknown = loaded is not None and queue.name not in loaded.names
            is_removed = is_unknown and queue.pending and queue.name not in webhooks_in_use(state)
            for key, packed in self._may_be_given_up(queue):
                expires_at_ms = self._expires_at_ms(queue, packed)
                if not is_removed and (expires_at_ms is None or now.wall_ms < expires_at_ms):
                    break
                if key not in self._receivers[queue.name].in_flight:
                    yield _given_up(queue, key, GiveUpReason.WEBHOOK_REMOVED if is_removed else GiveUpReason.DEADLINE)

    def _released(self, now: Now) -> Iterator[Event]:
        for queue in self._journal.state.notifications.queues.values():
            for definition in queue.held:
                if queue.windows[definition] + SKIP_WINDOW_MS <= now.wall_ms:
                    yield NotificationReleased(queue.name, definition)

    # The longest queue loses a notification, so each webhook can always use an equal share of the limit.
    def _overflow(self, _: Now) -> Iterator[Event]:
        queues = self._journal.state.notifications.queues
        lengths = {name: _weight(queue.pending.values(), self._max_pending) for name, queue in queues.items()}
        total = sum(lengths.values())
        if total <= self._max_pending:
            return
        losable = {name: dict(self._may_be_given_up(queue)) for name, queue in queues.items()}
        lengths = {name: _weight(pending.values(), self._max_pending) for name, pending in losable.items()}
        limit = self._max_pending - min(total - sum(lengths.values()), self._max_pending // 2)
        candidates = {name: _in_order_of_loss(pending) for name, pending in losable.items()}
        while sum(lengths.values()) > limit:
            name = max(lengths, key=lengths.__getitem__)
            key = next((key for key in candidates[name] if key not in self._receivers[name].in_flight), None)
            if key is None:
                return
            lengths[name] -= _weight([queues[name].pending[key]], self._max_pending)
            yield _given_up(queues[name], key, GiveUpReason.OVERFLOW)

    def _forget(self, recorded: tuple[Event, ...]) -> None:
        for event in recorded:
            if isinstance(event, NotificationDelivered | NotificationGivenUp):
                self._receivers[event.webhook].pace.forget(event.notification)
                self._receivers[event.webhook].rejected.discard(event.notification)

    def _send(self, queue: WebhookQueue, receiver: _Receiver, now: Now) -> None:
        pace = receiver.pace
        if self._is_held(receiver) or now.monotonic_ns < pace.paused_until_ns:
            return
        shared = sum(len(each.in_flight) - 1 for each in self._receivers.values() if each.in_flight)
        is_serial = self._is_rate_limited(queue.name) or queue.name in self._jobs
        is_concurrent = pace.is_available(now.monotonic_ns) and not is_serial
        free = (not receiver.in_flight) + (SHARED_REQUESTS - shared if is_concurrent else 0)
        free = min(free, REQUESTS_PER_WEBHOOK - len(receiver.in_flight))
        if not free:
            return
        behind = self._messages_behind(queue, receiver)
        untried = (
            key for key in pace.untried(queue.pending, receiver.in_flight, now.monotonic_ns) if key not in behind
        )
        # Notifications behind one that awaits its output wait too. Otherwise a recovery would overtake its failure.
        complete = takewhile(lambda key: not self._awaits_output(queue.pending[key], now), untried)
        due = pace.due_repeats(queue.pending, receiver.in_flight, now.monotonic_ns, REQUESTS_PER_WEBHOOK)
        idle = (key for key in chain(complete, due) if key not in receiver.in_flight)
        while free and (key := next(idle, None)) is not None:
            notification = unpack_notification(queue.pending[key])
            if notification.index <= self._journal.applied_index:  # another leader may overwrite a later record
                free -= 1
                receiver.in_flight.add(key)
                pace.start(key, now.monotonic_ns)
                self._outbox.outputs.append(StartDelivery(queue.name, key, notification))

    def _messages_behind(self, queue: WebhookQueue, receiver: _Receiver) -> set[NotificationId]:
        """The messages about faults that wait for an earlier one."""
        pending = queue.pending.items() if queue.name in self._journal.state.faults.webhooks else ()
        in_line = (key for key, each in pending if is_about_faults(each) and key not in receiver.rejected)
        return set(islice(in_line, 1, None))

    def _awaits_output(self, packed: bytes, now: Now) -> bool:
        notification = unpack_notification(packed)
        # The log's time may be ahead of this node's clock.
        is_recent = abs(now.wall_ms - notification.pending_since) < OUTPUT_WAIT_MS
        runs = notification.attempts_with_output
        if is_recent and runs and notification.is_about_failed_group:
            return self._may_keep_output(None)  # the state no longer says which runs were its items
        return is_recent and any(map(self._may_keep_output, runs))

    def on_elected(self) -> None:
        """Forget the back-offs of an earlier term: other leaders may have ended their notifications."""
        queues = self._journal.state.notifications.queues
        for name in queues.keys() - self._receivers.keys():
            self._receivers[name] = _Receiver()
        for name, receiver in self._receivers.items():
            receiver.pace = WebhookPace(inherited=queues[name].pending if name in queues else ())
            receiver.rejected.clear()
            receiver.error = ""
            receiver.has_room_since_ms = None

    @property
    def next_due_ms(self) -> int | None:
        """When the next notification expires or is released (Unix ms). One in flight expires once its request ends."""
        due: list[int] = []
        for queue in self._journal.state.notifications.queues.values():
            due += (queue.windows[definition] + SKIP_WINDOW_MS for definition in queue.held)
            in_flight = self._receivers[queue.name].in_flight if queue.name in self._receivers else ()
            oldest = next((packed for key, packed in self._may_be_given_up(queue) if key not in in_flight), None)
            if oldest and (expires_at_ms := self._expires_at_ms(queue, oldest)) is not None:
                due.append(expires_at_ms)
        return min(due, default=None)

    def next_retry_ns(self, now: Now) -> int | None:
        """When the next back-off ends, on the monotonic clock."""
        due: list[int] = []
        for receiver in self._receivers.values():
            if receiver.pace.paused_until_ns > now.monotonic_ns:
                due.append(receiver.pace.paused_until_ns)
            elif len(receiver.in_flight) < REQUESTS_PER_WEBHOOK:
                due += receiver.pace.ends_of_waits_ns(now.monotonic_ns)
        return min(due, default=None)


def _in_order_of_loss(pending: Mapping[NotificationId, bytes]) -> Iterator[NotificationId]:
    """Cancellations come first, so that a bulk action does not displace the outcomes of runs. Then the oldest do."""
    yield from (key for key, each in pending.items() if is_about_cancellation(each))
    yield from (key for key, each in pending.items() if not is_about_cancellation(each))


def _weight(pending: Collection[bytes], limit: int) -> int:
    """How much these notifications count towards the limit. One alone never exceeds it, or it could not be sent.

    This runs in every pass, and most have no long one.
    """
    if max(map(len, pending), default=0) < NOTIFICATION_BYTES:
        return len(pending)
    return sum(min(1 + len(each) // NOTIFICATION_BYTES, limit) for each in pending)


def _delivered(queue: WebhookQueue, key: NotificationId) -> NotificationDelivered:
    pending = unpack_notification(queue.pending[key])
    return NotificationDelivered(pending.run, pending.job, key, queue.name, pending.outcome)


def _given_up(queue: WebhookQueue, key: NotificationId, reason: GiveUpReason) -> NotificationGivenUp:
    pending = unpack_notification(queue.pending[key])
    return NotificationGivenUp(pending.run, pending.job, key, queue.name, pending.outcome, reason, queue.error)
