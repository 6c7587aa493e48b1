"""The queue of attempts whose output is still to be read and committed. It belongs to the leader.

    waiting -> being read -> result taken -> done, when its `OutputKept` is committed or it is skipped
       ^            |
       +-- pause ---+  the orchestrator could not be reached

A run has at most one attempt in the queue, and its attempts are done in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events.runs import OutputKept, RunId

MAX_CONCURRENT_READS: Final = 4
MAX_READ_ATTEMPTS: Final = 3
RETRY_SECONDS: Final = 2

QUEUE_SECONDS: Final = 120
"""A read that has waited this long is given up. That bounds the queue, and the delay of an object's expiry."""

MAX_HELD_RESULT_BYTES: Final = 2 << 20
"""An object keeps its run's result in memory until its output is read. Beyond this total, reads are given up."""

_SECOND_NS: Final = 1_000_000_000


class ReadOutput(msgspec.Struct, frozen=True, gc=False):
    """Read the last `max_bytes` of an attempt's output. Exactly one `OutputRead` must come back, in bounded time."""

    run: RunId
    job: str
    name: str
    uid: str
    attempt: int
    max_bytes: int
    is_followed: bool = False
    """The attempt has ended, and the node already has its output from an earlier `FollowOutput`."""


class FollowOutput(msgspec.Struct, frozen=True, gc=False):
    """Follow the output of a running attempt, and hold its last `max_bytes` until `StopFollowing`."""

    run: RunId
    name: str
    uid: str
    attempt: int
    max_bytes: int


class StopFollowing(msgspec.Struct, frozen=True, gc=False):
    """End the run's `FollowOutput`."""

    run: RunId


class OutputRead(msgspec.Struct, frozen=True, gc=False):
    """The result of a `ReadOutput`. `may_retry`: the `error` may be temporary."""

    request: ReadOutput
    output: bytes = b""
    truncated: bool = False
    error: str = ""
    may_retry: bool = False

    @property
    def event(self) -> OutputKept:
        """The event that records this result."""
        request = self.request
        return OutputKept(request.run, request.job, request.attempt, self.output, self.truncated, self.error)


class _QueuedRead(msgspec.Struct, gc=False, eq=False):
    request: ReadOutput
    give_up_ns: int
    tries: int = 0
    held_bytes: int = 0


class OutputReads:
    """The queue. Times are monotonic, in ns.

    `done`: the last attempt of each run that needs no read any more. Followers keep it too, from committed events, so
    that a new leader rarely repeats a read.
    """

    def __init__(self) -> None:
        self.done: dict[RunId, int] = {}
        self._pending: dict[RunId, _QueuedRead] = {}
        self._waiting: deque[_QueuedRead] = deque()
        self._paused: deque[tuple[int, _QueuedRead]] = deque()
        self._results: list[OutputRead] = []
        self._reading = self._held_bytes = 0

    @property
    def has_pending(self) -> bool:
        return bool(self._pending)

    def is_pending(self, run: RunId) -> bool:
        """Whether the object of this run is still needed for its output."""
        return run in self._pending

    def add(self, request: ReadOutput, now_ns: int) -> None:
        """Queue a read for a run that has none pending."""
        read = self._pending[request.run] = _QueuedRead(request, now_ns + QUEUE_SECONDS * _SECOND_NS)
        self._waiting.append(read)

    def hold_result(self, run: RunId, size: int) -> None:
        """Count the memory of a run's result, which is held until the run's output is read.

        If the total would exceed `MAX_HELD_RESULT_BYTES`, the read is given up unless it has started.
        """
        read = self._pending[run]
        if read.held_bytes:
            return
        if self._held_bytes + size <= MAX_HELD_RESULT_BYTES:
            read.held_bytes = size
            self._held_bytes += size
        elif read in self._waiting:
            self._waiting.remove(read)
            self._results.append(OutputRead(read.request, error="too many runs with results ended at once"))

    def start(self, now_ns: int) -> Iterator[ReadOutput]:
        """The reads to start now."""
        while self._paused and self._paused[0][0] <= now_ns:
            self._waiting.append(self._paused.popleft()[1])
        while self._waiting and self._reading + len(self._results) < MAX_CONCURRENT_READS:
            read = self._waiting.popleft()
            read.tries += 1
            self._reading += 1
            yield read.request

    def ended(self, result: OutputRead, now_ns: int) -> None:
        """Handle the result of a read.

        If the read is from an earlier leadership, this only frees its place among the concurrent reads.
        """
        self._reading -= 1
        read = self._pending.get(result.request.run)
        if read is None or read.request is not result.request:
            return
        if result.may_retry and read.tries < MAX_READ_ATTEMPTS:
            self._paused.append((now_ns + RETRY_SECONDS * _SECOND_NS, read))
        else:
            self._results.append(result)

    def take_events(self, now_ns: int) -> list[OutputKept]:
        """The events for the reads that have ended or are given up. Each stays pending until `finish`."""
        results, self._results = self._results, []
        while self._waiting and self._waiting[0].give_up_ns <= now_ns:
            error = f"too many attempts ended at once; it was not read within {QUEUE_SECONDS} s"
            results.append(OutputRead(self._waiting.popleft().request, error=error))
        return [result.event for result in results]

    def finish(self, run: RunId, attempt: int) -> None:
        """Mark the output of this attempt as committed or skipped."""
        self.done[run] = max(attempt, self.done.get(run, 0))
        if (read := self._pending.get(run)) is not None and read.request.attempt <= attempt:
            self._held_bytes -= self._pending.pop(run).held_bytes

    def clear(self) -> None:
        """Stop leading. The next leader finds the same attempts in its list of objects."""
        self._pending.clear()
        self._waiting.clear()
        self._paused.clear()
        self._results.clear()
        self._held_bytes = 0

    @property
    def next_due_ns(self) -> int | None:
        """When the next pause ends."""
        return self._paused[0][0] if self._paused else None
