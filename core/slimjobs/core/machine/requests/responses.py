"""Answers that are ready but held back: results until their record is committed, reads until they are linearizable.

A read is computed on arrival, at index N. It is held until N is committed and a quorum has answered a message that was
sent after the read arrived. A refusal is a read too. Nobody waits for ever: if the disk or the quorum is silent until
the deadline, the caller is told what is certain by then, which for a command is nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec

from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.requests.pending import PendingRequest, RequestQueue, Value, timeout_error
from slimjobs.eventlog.raft.types import Index, Term


class _PendingResult(msgspec.Struct, frozen=True, gc=False):
    """A result that is given once the entry of this index and term is committed."""

    request: PendingRequest
    index: Index
    term: Term
    value: Value


class _PendingRead(msgspec.Struct, frozen=True, gc=False):
    request: PendingRequest
    index: Index
    barrier: int
    value: Value


class PendingResponses:
    """The answers that are held back, in the order in which they will be given. A *barrier* numbers a quorum read."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._promises: RequestQueue[_PendingResult] = RequestQueue()
        self._doubtful: list[_PendingResult] = []
        self._reads: RequestQueue[_PendingRead] = RequestQueue()
        self._barrier = 1
        self._used = False
        self._confirmed = 0

    def hold_until_committed(self, request: PendingRequest, index: Index, term: Term, value: Value) -> None:
        """Give this answer once the entry at the index is committed."""
        self._promises.append(_PendingResult(request, index, term, value))

    def hold_read(self, request: PendingRequest, index: Index, value: Value) -> None:
        """Give this answer once everything up to the index is committed and the next barrier is confirmed."""
        self._reads.append(_PendingRead(request, index, self.next_barrier(), value))

    def hold_stale_read(self, request: PendingRequest, index: Index, value: Value) -> None:
        """Give this answer once everything up to the index is committed, without a quorum."""
        self._reads.append(_PendingRead(request, index, 0, value))

    # Barriers -------------------------------------------------------------------------------------------------------

    def next_barrier(self) -> int:
        """The barrier that is requested at the end of this call of the machine."""
        self._used = True
        return self._barrier

    def barrier_to_request(self) -> int | None:
        """The barrier to request from consensus now, if an answer waits for it."""
        if not self._used:
            return None
        self._used = False
        self._barrier += 1
        return self._barrier - 1

    def confirm(self, barrier: int) -> None:
        """A quorum has confirmed this barrier, and so all earlier ones."""
        self._confirmed = max(self._confirmed, barrier)

    def confirmed(self, barrier: int) -> bool:
        """Whether this barrier is confirmed."""
        return barrier <= self._confirmed

    # Outcomes -------------------------------------------------------------------------------------------------------

    def release_due(self, committed: Index, term_at: Callable[[Index], Term | None]) -> list[PendingRequest]:
        """Give the answers that are due. Returns the requests that certainly were not done, to be decided again."""
        while self._promises and self._promises[0].index <= committed:
            promise = self._promises.popleft()
            self._outbox.respond(promise.request.token, promise.index, promise.value)
        while self._reads and self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:
            read = self._reads.popleft()
            self._outbox.respond(read.request.token, read.index, read.value)
        return list(self._settle_doubts(committed, term_at)) if self._doubtful else []

    # An entry that was cut from this log is not gone: a later leader may have it, and commit it (Raft, figure 8). Only
    # another entry that is committed in its place proves that it never will be.
    def _settle_doubts(self, committed: Index, term_at: Callable[[Index], Term | None]) -> Iterator[PendingRequest]:
        doubtful, self._doubtful = self._doubtful, []
        for promise in doubtful:
            term = term_at(promise.index) if promise.index <= committed else None
            if term is None:
                self._doubtful.append(promise)
            elif term == promise.term:
                self._outbox.respond(promise.request.token, promise.index, promise.value)
            else:
                yield promise.request

    def on_step_down(self) -> list[PendingRequest]:
        """Stop leading. What was promised may still be committed. Returns the held reads, to be made again."""
        self._doubtful += self._promises.take_all()
        self._used = False
        return [read.request for read in self._reads.take_all()]

    def expire_requests(self, committed: Index, now_ns: int) -> None:
        """Answer the requests whose deadline has passed."""
        for promise in self._promises.take_overdue(now_ns):
            self._doubt(promise, committed)
        for read in self._reads.take_overdue(now_ns):
            self._outbox.respond(read.request.token, committed, timeout_error(read.request, "the log does not respond"))
        if self._doubtful:
            late = [promise for promise in self._doubtful if promise.request.until_ns <= now_ns]
            self._doubtful = [promise for promise in self._doubtful if promise.request.until_ns > now_ns]
            for promise in late:
                self._doubt(promise, committed)

    def _doubt(self, promise: _PendingResult, committed: Index) -> None:
        request = msgspec.structs.replace(promise.request, was_forwarded=True)
        self._outbox.respond(request.token, committed, timeout_error(request))

    def deadlines(self) -> Iterator[int]:
        """The deadlines of the requests. The earliest is among them."""
        for line in (self._promises, self._reads):
            if (deadline := line.deadline_ns()) is not None:
                yield deadline
        yield from (promise.request.until_ns for promise in self._doubtful)
