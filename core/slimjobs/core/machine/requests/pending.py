"""A pending request. It has a deadline, and is in exactly one of these states:

queued --- this node is the leader ---> decided or read, with a held response
queued --- this node is a follower ---> forwarded, or read locally after a ReadIndex request
forwarded or held --- the leader changes ---> queued
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Protocol

import msgspec

from slimjobs.core.decide.commands import Command, Result
from slimjobs.core.decide.errors import OutcomeUnknown, Refusal, Unavailable, UnavailableKind
from slimjobs.core.decide.table import COMMANDS
from slimjobs.core.machine.inputs import CommandRequest, QueryRequest, Token
from slimjobs.core.machine.requests.queries import Query, ShowRun, View
from slimjobs.eventlog.events.actors import Actor

Value = Result | View | Refusal
"""The value of a response."""


class PendingRequest(msgspec.Struct, frozen=True, gc=False):
    """A caller waits until `until_ns` (monotonic). `was_forwarded`: another node may have applied the request."""

    message: CommandRequest | QueryRequest
    until_ns: int
    was_forwarded: bool = False

    @property
    def request(self) -> PendingRequest:
        """Itself, so that a plain request can be in a `RequestQueue`."""
        return self

    @property
    def token(self) -> Token:
        return self.message.token

    @property
    def payload(self) -> Command | Query:
        """The command or the query."""
        return self.message.command if isinstance(self.message, CommandRequest) else self.message.query

    @property
    def actor(self) -> Actor | None:
        """The actor of a command."""
        return self.message.actor if isinstance(self.message, CommandRequest) else None


def as_retry(request: PendingRequest) -> PendingRequest:
    """The request as a retry after a lost response. It is harmless if the first copy was applied.

    A command keeps its ids, and is marked as repeated if it can be (see `Command`). A caller that waited for a
    change of a run gets its current status, since it may have missed the change.
    """
    match request.message:
        case CommandRequest(token, command, cause, actor) if COMMANDS[type(command)].is_repeatable:
            message: CommandRequest | QueryRequest = CommandRequest(
                token, msgspec.structs.replace(command, repeated=True), cause, actor
            )
        case QueryRequest(token, ShowRun() as query, stale):
            message = QueryRequest(token, msgspec.structs.replace(query, wait_seconds=0.0), stale)
        case _:
            message = request.message
    return PendingRequest(message, request.until_ns, was_forwarded=True)


def timeout_error(request: PendingRequest, reason: str = "") -> Refusal:
    """The error at the deadline."""
    return unless_applied(request, Unavailable(reason or "no leader is known", kind=UnavailableKind.NO_LEADER))


def unless_applied(request: PendingRequest, refusal: Unavailable) -> Refusal:
    """The refusal, or `OutcomeUnknown` for a command that was forwarded and may therefore have been applied."""
    if not request.was_forwarded or isinstance(request.message, QueryRequest):
        return refusal
    return OutcomeUnknown(request.message.command.new_runs())


class HasRequest(Protocol):
    """Anything that is held for a request."""

    @property
    def request(self) -> PendingRequest: ...


class RequestQueue[H: HasRequest](deque[H]):
    """Deadlines usually rise along the queue, so the first request has the earliest.

    A request that was forwarded and came back may have an earlier deadline. Then all are searched.
    """

    _is_sorted = True
    _last_until_ns = 0

    def append(self, item: H) -> None:
        """Add a request at the end."""
        until_ns = item.request.until_ns
        if until_ns < self._last_until_ns:
            self._is_sorted = False
        self._last_until_ns = until_ns
        deque.append(self, item)  # `super()` takes twice as long, and every request is in two queues

    def prepend(self, items: Iterable[H]) -> None:
        """Put these before all others."""
        before = list(items)
        if before:
            self.extendleft(reversed(before))
            self._is_sorted = False

    def take_all(self) -> list[H]:
        """Remove and return all."""
        items = list(self)
        self.clear()
        return items

    def take_overdue(self, now_ns: int) -> list[H]:
        """Remove and return those whose deadline has passed."""
        deadline = self.deadline_ns()
        if deadline is None or deadline > now_ns:
            return []
        items = self.take_all()
        for item in items:
            if item.request.until_ns > now_ns:
                self.append(item)
        return [item for item in items if item.request.until_ns <= now_ns]

    def deadline_ns(self) -> int | None:
        """The earliest deadline; None if the queue is empty."""
        if not self:
            self._is_sorted = True
            return None
        return self[0].request.until_ns if self._is_sorted else min(item.request.until_ns for item in self)
