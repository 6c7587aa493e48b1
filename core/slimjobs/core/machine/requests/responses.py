"""Holds responses back: results until their record is committed, reads until they are linearizable.

A read is computed on arrival, at index N. It is held until N is committed and a quorum has acknowledged a message that
was sent after the read arrived. A refusal counts as a read. If the disk or the quorum does not respond by the deadline,
a read fails, and a command gets `OutcomeUnknown`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import msgspec

from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.requests.pending import PendingRequest, RequestQueue, Value, timeout_error
from slimjobs.eventlog.raft.types import Index, Term


class _PendingResult(msgspec.Struct, frozen=True, gc=False):
    """A result that is released once the entry of this index and term is committed."""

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
    """The held responses, in the order of their release. A *barrier* numbers a quorum read."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self._results: RequestQueue[_PendingResult] = RequestQueue()
        self._in_doubt: list[_PendingResult] = []
        self._reads: RequestQueue[_PendingRead] = RequestQueue()
        self._barrier = 1
        self._is_barrier_needed = False
        self._confirmed = 0

    def hold_until_committed(self, request: PendingRequest, index: Index, term: Term, value: Value) -> None:
        """Release this response once the entry at the index is committed."""
        self._results.append(_PendingResult(request, index, term, value))

    def hold_read(self, request: PendingRequest, index: Index, value: Value) -> None:
        """Release this response once everything up to the index is committed and the next barrier is confirmed."""
        self._reads.append(_PendingRead(request, index, self.next_barrier(), value))

    def hold_stale_read(self, request: PendingRequest, index: Index, value: Value) -> None:
        """Release this response once everything up to the index is committed, without a quorum."""
        self._reads.append(_PendingRead(request, index, 0, value))

    # Barriers -------------------------------------------------------------------------------------------------------

    def next_barrier(self) -> int:
        """The barrier that is requested at the end of this call of the machine."""
        self._is_barrier_needed = True
        return self._barrier

    def barrier_to_request(self) -> int | None:
        """The barrier to request from Raft now, if a response waits for it."""
        if not self._is_barrier_needed:
            return None
        self._is_barrier_needed = False
        self._barrier += 1
        return self._barrier - 1

    def confirm(self, barrier: int) -> None:
        """A quorum has confirmed this barrier, and so all earlier ones."""
        self._confirmed = max(self._confirmed, barrier)

    def is_confirmed(self, barrier: int) -> bool:
        """Whether this barrier is confirmed."""
        return barrier <= self._confirmed

    # Outcomes -------------------------------------------------------------------------------------------------------

    def release_due(self, committed: Index, term_at: Callable[[Index], Term | None]) -> list[PendingRequest]:
        """Send the responses that are due. Returns the requests whose records were overwritten, to be decided again."""
        while self._results and self._results[0].index <= committed:
            result = self._results.popleft()
            self._outbox.respond(result.request.token, result.index, result.value)
        while self._reads and self._reads[0].barrier <= self._confirmed and self._reads[0].index <= committed:
            read = self._reads.popleft()
            self._outbox.respond(read.request.token, read.index, read.value)
        return list(self._resolve_in_doubt(committed, term_at)) if self._in_doubt else []

    # A truncated entry may still be committed by a later leader that has it (Raft, figure 8). Only another entry that
    # is committed at its index proves that it never will be.
    def _resolve_in_doubt(self, committed: Index, term_at: Callable[[Index], Term | None]) -> Iterator[PendingRequest]:
        in_doubt, self._in_doubt = self._in_doubt, []
        for result in in_doubt:
            term = term_at(result.index) if result.index <= committed else None
            if term is None:
                self._in_doubt.append(result)
            elif term == result.term:
                self._outbox.respond(result.request.token, result.index, result.value)
            else:
                yield result.request

    def on_step_down(self) -> list[PendingRequest]:
        """Step down. The held results may still be committed. Returns the held reads, to be retried."""
        self._in_doubt += self._results.take_all()
        self._is_barrier_needed = False
        return [read.request for read in self._reads.take_all()]

    def expire_requests(self, committed: Index, now_ns: int) -> None:
        """Fail the requests whose deadline has passed."""
        for result in self._results.take_overdue(now_ns):
            self._respond_unknown(result, committed)
        for read in self._reads.take_overdue(now_ns):
            self._outbox.respond(read.request.token, committed, timeout_error(read.request, "the log does not respond"))
        if self._in_doubt:
            expired = [result for result in self._in_doubt if result.request.until_ns <= now_ns]
            self._in_doubt = [result for result in self._in_doubt if result.request.until_ns > now_ns]
            for result in expired:
                self._respond_unknown(result, committed)

    def _respond_unknown(self, result: _PendingResult, committed: Index) -> None:
        request = msgspec.structs.replace(result.request, was_forwarded=True)
        self._outbox.respond(request.token, committed, timeout_error(request))

    def deadlines(self) -> Iterator[int]:
        """The deadlines of the requests. The earliest is among them."""
        for queue in (self._results, self._reads):
            if (deadline := queue.deadline_ns()) is not None:
                yield deadline
        yield from (result.request.until_ns for result in self._in_doubt)
