"""Lets any number of callers wait for their runs over a few connections.

A few callers make long polls of their own. The others share `GET /runs/status`: one of them polls it for all, and wakes
those whose runs have news. When it leaves, for whatever reason, another takes over. So nothing runs in the background,
and no poll outlasts the callers.

The shared poll only tells a caller when to read its run. Results and errors always come from the caller's own request.
"""

from __future__ import annotations

import heapq
import math
import random
import re
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager
from typing import Final

from ..deadline import LAST_REQUEST_SECONDS
from ..errors import ClientError, UnexpectedServer, is_throttled
from ..results import WorkStatus
from . import runtime
from .transport import AsyncHttpTransport

OWN_POLLS: Final = 4
"""The callers that make their own long polls. As many new callers again may make short ones."""

SHORT_POLL_SECONDS: Final = 1.0
"""The length of a shared poll, and of a new caller's own. A caller cannot join a shared poll that has begun."""

MAX_IDS: Final = 200

IDS_PER_SECOND: Final = 250
MIN_INTERVAL_SECONDS: Final = 0.05
"""These two pace the shared polls, so that they take a small part of a node's time however many callers wait."""

FAILURE_PAUSE_SECONDS: Final = 1.0
READS_PER_FAILURE: Final = 50
"""After a shared poll has failed, this many callers read their own runs. That works without the node's history."""

UNSUPPORTED_SECONDS: Final = 60.0
"""For how long all callers poll alone after a node has refused the route. It may be upgraded meanwhile."""

_RUN_ID: Final = re.compile("[a-z2-7]{16}")


class _Waiter:
    """A caller that relies on the shared poll."""

    def __init__(self, run_id: str, is_news: Callable[[WorkStatus], bool]) -> None:
        self.run_id, self.is_news = run_id, is_news
        self.wake_up = runtime.AsyncWakeUp()
        self.arrived_at = self.polled_at = runtime.now()
        self.polls_alone = False
        self.position = 0

    def urgency(self, now: float) -> float:
        """Decides who is in a poll that has no room for all.

        A new caller is polled three times as often as others, and up to 20 times as often as those far back in a queue.
        """
        return (now - self.polled_at) / min(1 + now - self.arrived_at, 3 + self.position / 50, 20)


class AsyncWaiters:
    """The callers of one client that wait for runs."""

    def __init__(self, transport: AsyncHttpTransport) -> None:
        self._transport = transport
        self._lock = threading.Lock()  # never held while waiting
        self._alone: set[_Waiter] = set()
        self._sharing: dict[_Waiter, None] = {}
        self._poller: _Waiter | None = None
        self._max_ids = MAX_IDS
        self._pauses = transport.new_pauses()
        self._gateway_refused_at = math.inf
        self._next_poll_at = self._unsupported_until = -math.inf

    @asynccontextmanager
    async def wait(
        self, run_id: str, seconds: float, is_news: Callable[[WorkStatus], bool], *, is_new: bool = False
    ) -> AsyncIterator[float]:
        """Wait up to `seconds` for news of a run, or leave the waiting to the caller.

        The caller reads its run within the block. This yields the seconds for which that request may wait.
        """
        waiter = _Waiter(run_id, is_news)
        end = waiter.arrived_at + seconds
        try:
            if (own_seconds := self._join(waiter, is_new)) is not None:
                yield min(seconds, own_seconds)
            else:
                await self._share(waiter, end)
                self._leave(waiter)
                yield max(0, end - runtime.now()) if waiter.polls_alone else 0
        finally:
            self._leave(waiter)
        if waiter.arrived_at > self._gateway_refused_at:
            self._end_pause()

    def _end_pause(self) -> None:
        """The gateway has served a later caller, which must not wait for the rest of a long `Retry-After`."""
        with self._lock:
            self._gateway_refused_at = math.inf
            self._pauses.clear()
            self._next_poll_at = min(self._next_poll_at, runtime.now() + FAILURE_PAUSE_SECONDS)
            if self._poller is not None:
                self._poller.wake_up.set()

    def _join(self, waiter: _Waiter, is_new: bool) -> float | None:
        """Returns the limit in seconds of the caller's own poll, or None if it shares."""
        # A wait moves a simulation's time, so it must be exactly the one that the caller has asked for.
        can_share = self._transport.is_simulation is False and runtime.now() >= self._unsupported_until
        can_share &= _RUN_ID.fullmatch(waiter.run_id) is not None  # a node would refuse the whole list
        with self._lock:
            if not can_share or (len(self._alone) < OWN_POLLS and not self._sharing):
                self._alone.add(waiter)
                return math.inf
            if is_new and len(self._alone) < 2 * OWN_POLLS:
                self._alone.add(waiter)
                return SHORT_POLL_SECONDS
            self._sharing[waiter] = None
            self._poller = self._poller or waiter
            return None

    def _leave(self, waiter: _Waiter) -> None:
        with self._lock:
            self._alone.discard(waiter)
            self._sharing.pop(waiter, None)
            if self._poller is waiter:
                self._poller = next(reversed(self._sharing), None)  # the newest is likely to stay longest
                if self._poller is not None:
                    self._poller.wake_up.set()

    async def _share(self, waiter: _Waiter, end: float) -> None:
        while waiter in self._sharing and (now := runtime.now()) < end:
            if self._poller is not waiter:
                await waiter.wake_up.wait(end)
            elif now < self._next_poll_at:
                await waiter.wake_up.wait(min(end, self._next_poll_at))
            else:
                await self._poll(end - now)

    async def _poll(self, seconds: float) -> None:
        """Make one shared poll, within the `seconds` that the poller has left."""
        now = runtime.now()
        with self._lock:
            batch = heapq.nlargest(self._max_ids, self._sharing, key=lambda each: each.urgency(now))
            wait = min(SHORT_POLL_SECONDS, seconds) if len(batch) == len(self._sharing) else 0
        ids = {each.run_id for each in batch}
        self._next_poll_at = now + max(MIN_INTERVAL_SECONDS, len(ids) / IDS_PER_SECOND)
        path = f"/runs/status?id={','.join(ids)}&wait={wait:.3f}"
        timeout = min(wait + self._transport.timeout, seconds + LAST_REQUEST_SECONDS)
        try:
            response = await self._transport.request("GET", path, timeout=timeout, pauses=self._pauses)
        except ClientError as error:
            self._handle_failure(batch, error)
            return
        self._max_ids = min(MAX_IDS, math.ceil(1.1 * self._max_ids))
        statuses = {status.id: status for status in map(WorkStatus, response.body)}
        for each in batch:
            status = statuses.get(each.run_id)
            each.polled_at, each.polls_alone = now, status is None
            each.position = 0 if status is None else status.position or 0
        self._release(each for each in batch if each.polls_alone or each.is_news(statuses[each.run_id]))

    def _handle_failure(self, batch: Sequence[_Waiter], error: ClientError) -> None:
        requested = self._pauses.shortest()
        if error.is_temporary:
            self._next_poll_at = runtime.now() + max(requested, FAILURE_PAUSE_SECONDS * random.uniform(0.5, 1))
        gateway_wants_pause = is_throttled(error) or (requested > 0 and isinstance(error, UnexpectedServer))
        if gateway_wants_pause:  # it would refuse the callers' own reads too
            self._gateway_refused_at = runtime.now()
            self._transport.on_retry(error)
            return
        # The runs' parameters may be too large for one response, or the URL for a proxy.
        self._max_ids = max(1, len(batch) // 2)
        with self._lock:
            oldest_first = list(self._sharing)
        if error.is_temporary:
            self._release(oldest_first[:READS_PER_FAILURE])
        elif len(batch) == 1:  # a proxy forbids the route
            self._unsupported_until = runtime.now() + UNSUPPORTED_SECONDS
            self._release(oldest_first)

    def _release(self, waiters: Iterable[_Waiter]) -> None:
        with self._lock:
            for each in waiters:
                try:
                    self._sharing.pop(each, None)
                finally:  # a KeyboardInterrupt in the poller must not leave another caller asleep
                    each.wake_up.set()
