"""When a webhook may get its next request. Only the leader knows this, so a new leader starts without any pause.

Each failure delays its notification, with a back-off. What else waits depends on the failure:

- If the receiver is down or asks for a pause, everything waits, and then goes one request at a time.
- If the receiver has only rejected this notification, just the repeats of rejected ones wait, and go one at a time. A
  receiver that rejects everything thus gets one request for each new notification, as it would if it worked, and about
  one repeat a minute.

A timeout can mean either. The handler may be slow for one customer, so it counts as a rejection. The receiver is down
only when two notifications have timed out, and no request has succeeded since their first tries. Those that have timed
out are always repeated one at a time, or a few of them would take all connections.

A new leader cannot know which of the notifications that it *inherits* were rejected before. It tries each of them once.
After a rejection, it pauses briefly and tries the newest, which most likely was never sent. Thousands of them are then
no flood, and newer notifications pass them.
"""

from __future__ import annotations

import heapq
from collections.abc import Collection, Container, Iterable, Iterator, Reversible
from itertools import filterfalse
from typing import Final, NamedTuple

from slimjobs.eventlog.events.notifications import NotificationId
from slimjobs.eventlog.raft.splitmix import SplitMix64

MAX_WEBHOOK_BACKOFF_SECONDS: Final = 60
MAX_NOTIFICATION_BACKOFF_SECONDS: Final = 300
"""Also the longest `Retry-After` that is honoured."""

_SECOND_NS: Final = 1_000_000_000

INHERITED_PAUSE_NS: Final = _SECOND_NS // 10

FIRST_RESPONSE_WAIT_NS: Final = 2 * _SECOND_NS
"""The first request goes alone, in case the receiver is down. It may just be slow, so others wait only this long."""


class _Backoff(NamedTuple):
    """The failures in a row, and the end of the pause after them on the monotonic clock."""

    failures: int = 0
    until_ns: int = 0

    # Jitter spreads the retries of requests that failed together. It is derived from the notification's id, a hash.
    def after_failure(self, key: NotificationId, now_ns: int, max_seconds: int) -> _Backoff:
        """The pause doubles from 1 s to `max_seconds`, and is shortened by up to a quarter."""
        failures = self.failures + 1
        full_ns = min(1 << min(self.failures, 16), max_seconds) * _SECOND_NS
        jitter_ns = SplitMix64(int.from_bytes(key) + failures).below(full_ns // 4)
        return _Backoff(failures, now_ns + full_ns - jitter_ns)


class WebhookPace:
    """The pauses of one webhook. `inherited` are its notifications that were pending at the election."""

    def __init__(self, inherited: Iterable[NotificationId] = ()) -> None:
        self.is_working: bool | None = None
        """Whether the last request has succeeded. None before the first has ended."""
        self._is_rejecting = False
        self._of_all = _Backoff()
        self._of_repeats = _Backoff()
        self._of_notification: dict[NotificationId, _Backoff] = {}
        self._rejected: set[NotificationId] = set()
        self._timed_out: set[NotificationId] = set()
        self._successes = 0
        self._successes_at_first_try: dict[NotificationId, int] = {}
        self._unanswered: NotificationId | None = None  # it has timed out, with no success since its first try
        self._first_wait_until_ns: int | None = None
        self._inherited = set(inherited)
        self._inherited_wait_until_ns = 0

    @property
    def failures(self) -> int:
        """The webhook's failures in a row. Those during the pause of its repeats do not count."""
        return self._of_repeats.failures

    def is_available(self, now_ns: int) -> bool:
        """Whether several requests may be in flight: the last succeeded or was only rejected, or the first is slow."""
        if self.is_working is None:
            return self._first_wait_until_ns is not None and now_ns >= self._first_wait_until_ns
        return self.is_working or self._is_rejecting

    @property
    def paused_until_ns(self) -> int:
        """No request may start before this time."""
        return self._of_all.until_ns

    def start(self, key: NotificationId, now_ns: int) -> None:
        """Note that a request begins."""
        self._successes_at_first_try.setdefault(key, self._successes)
        if self._first_wait_until_ns is None:
            self._first_wait_until_ns = now_ns + FIRST_RESPONSE_WAIT_NS

    def succeed(self) -> None:
        """Note a success. The pauses that have begun still last, but the next ones start at a second again."""
        self.is_working, self._is_rejecting = True, False
        self._successes += 1
        self._unanswered = None
        self._of_all = _Backoff(0, self._of_all.until_ns)
        self._of_repeats = _Backoff(0, self._of_repeats.until_ns)

    def judge_timeout(self, key: NotificationId) -> bool:
        """Note a timeout, and return whether the receiver counts as down. Call `fail` next."""
        self._timed_out.add(key)
        if self.is_working is False and not self._is_rejecting:  # only a response ends an outage
            return True
        if self._successes_at_first_try.get(key, self._successes) < self._successes:
            return False
        if self._unanswered is None:
            self._unanswered = key
        return self._unanswered != key

    def fail(self, key: NotificationId, now_ns: int, *, delays_others: bool) -> None:
        """Delay the notification and the rejected ones. With `delays_others`, delay all."""
        self.is_working, self._is_rejecting = False, not delays_others
        if delays_others:
            self._rejected.discard(key)
        else:
            self._rejected.add(key)
        self.postpone(key, now_ns)
        self._inherited_wait_until_ns = now_ns + INHERITED_PAUSE_NS
        # A failure during a pause does not extend it. So requests that fail together count once, and a stream of
        # rejected new notifications cannot keep the repeats waiting.
        if now_ns >= self._of_repeats.until_ns:
            self._of_repeats = self._of_repeats.after_failure(key, now_ns, MAX_WEBHOOK_BACKOFF_SECONDS)
        if delays_others and now_ns >= self._of_all.until_ns:
            self._of_all = self._of_all.after_failure(key, now_ns, MAX_WEBHOOK_BACKOFF_SECONDS)

    def postpone(self, key: NotificationId, now_ns: int) -> None:
        """Delay only the notification that has failed."""
        before = self._of_notification.get(key, _Backoff())
        self._of_notification[key] = before.after_failure(key, now_ns, MAX_NOTIFICATION_BACKOFF_SECONDS)

    def pause(self, seconds: int, now_ns: int) -> None:
        """Delay every request, as the receiver wants."""
        until_ns = now_ns + min(seconds, MAX_NOTIFICATION_BACKOFF_SECONDS) * _SECOND_NS
        self._of_all = _Backoff(self._of_all.failures, max(self._of_all.until_ns, until_ns))

    def forget(self, key: NotificationId) -> None:
        """Note that a notification is no longer pending."""
        self._of_notification.pop(key, None)
        self._rejected.discard(key)
        self._timed_out.discard(key)
        self._successes_at_first_try.pop(key, None)
        self._inherited.discard(key)
        if not self._inherited:
            self._inherited = set()  # a set does not shrink

    def untried(
        self, pending: Reversible[NotificationId], in_flight: Collection[NotificationId], now_ns: int
    ) -> Iterator[NotificationId]:
        """The notifications that have not failed under this leader and may start. `in_flight` may grow meanwhile."""
        untried = (key for key in pending if key not in self._of_notification)
        if not self._is_rejecting:
            yield from untried
            return
        yield from (key for key in untried if key not in self._inherited)
        if not self._inherited or now_ns < self._inherited_wait_until_ns:
            return
        for key in reversed(pending):
            if not self._inherited.isdisjoint(in_flight):
                return
            if key in self._inherited and key not in self._of_notification:
                yield key

    def due_repeats(
        self, pending: Container[NotificationId], in_flight: Collection[NotificationId], now_ns: int, limit: int
    ) -> Iterator[NotificationId]:
        """The repeats that may start, with the fewest failures first. `in_flight` may grow meanwhile.

        In the order of their age, a few that are always rejected would take every turn from one that has failed once.
        """

        def awaits_slow_repeat(key: NotificationId) -> bool:
            return key in self._timed_out and not self._timed_out.isdisjoint(in_flight)

        candidates = filterfalse(awaits_slow_repeat, self._unpaused(now_ns))
        due = ((self._of_notification[key], key) for key in candidates if key in pending)
        for _, key in heapq.nsmallest(limit, (each for each in due if each[0].until_ns <= now_ns)):
            if awaits_slow_repeat(key):  # one has started meanwhile
                continue
            if self.is_working or key not in self._rejected or self._rejected.isdisjoint(in_flight):
                yield key

    def ends_of_waits_ns(self, now_ns: int) -> Iterator[int]:
        """The later times at which more requests may start."""
        if self.is_working is None and self._first_wait_until_ns is not None and now_ns < self._first_wait_until_ns:
            yield self._first_wait_until_ns
        if self._inherited and now_ns < self._inherited_wait_until_ns:
            yield self._inherited_wait_until_ns
        if now_ns < self._of_repeats.until_ns:
            yield self._of_repeats.until_ns
        ends = (self._of_notification[key].until_ns for key in self._unpaused(now_ns))
        yield from (each for each in ends if each > now_ns)

    def _unpaused(self, now_ns: int) -> Iterable[NotificationId]:
        """The notifications that have failed, except the rejected ones while their repeats are paused."""
        if now_ns < self._of_repeats.until_ns:
            return filterfalse(self._rejected.__contains__, self._of_notification)
        return self._of_notification
