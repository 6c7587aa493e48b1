"""A caller's request on its way through the machine. At any time it is in exactly one place, and it has a deadline.

waiting --- this node leads ---> decided, or read
waiting --- it follows a leader ---> forwarded, or read here once the leader has given an index
forwarded, held or promised --- that leader leads no longer ---> waiting
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from typing import Protocol, TypeVar

import msgspec

from slimjobs.core.decide.commands import Command, DeleteRun, Result, RunSchedule, ScheduleCommand, Trigger
from slimjobs.core.decide.errors import NoLeader, OutcomeUnknown, Refusal
from slimjobs.core.machine.inputs import CommandRequest, QueryRequest, Token
from slimjobs.core.machine.requests.queries import Query, ShowRun, View
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.runs import RunId

Value = Result | View | Refusal
"""What a caller can get as an answer."""


class PendingRequest(msgspec.Struct, frozen=True, gc=False):
    """A caller waits until `until_ns` (monotonic). `was_forwarded`: another node may have done the request already."""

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
    """The request after it was forwarded without an answer. It is harmless if it was done already.

    Triggers have their ids, and such commands say that they may be repeated (see `DeleteRun`). A caller that waited for
    a change of a run gets its present status, since it may have missed the change.
    """
    match request.message:
        case CommandRequest(token, command, cause, actor) if isinstance(command, Trigger | DeleteRun | ScheduleCommand):
            said: CommandRequest | QueryRequest = CommandRequest(
                token, msgspec.structs.replace(command, repeated=True), cause, actor
            )
        case QueryRequest(token, ShowRun() as query, stale):
            said = QueryRequest(token, msgspec.structs.replace(query, wait_seconds=0.0), stale)
        case _:
            said = request.message
    return PendingRequest(said, request.until_ns, was_forwarded=True)


def timeout_error(request: PendingRequest, why: str = "") -> Refusal:
    """What is certain at the deadline. Only a command that was forwarded may have been done."""
    if not request.was_forwarded or isinstance(request.message, QueryRequest):
        return NoLeader(why) if why else NoLeader()
    return OutcomeUnknown(_looked_up_by(request.message.command))


def _looked_up_by(command: Command) -> tuple[RunId, ...]:
    match command:
        case Trigger():
            return tuple(each.run for each in command.runs)
        case RunSchedule():
            return (command.run,)
    return ()


class HasRequest(Protocol):
    """Anything that is held for a request."""

    @property
    def request(self) -> PendingRequest: ...


H = TypeVar("H", bound=HasRequest)


class RequestQueue(deque[H]):
    """Deadlines usually rise along the queue, so the first request has the earliest.

    A request that was forwarded and came back may have an earlier deadline. Then all are searched.
    """

    _is_sorted = True
    _last_until_ns = 0

    def append(self, held: H) -> None:
        """Add a request at the end."""
        until_ns = held.request.until_ns
        if until_ns < self._last_until_ns:
            self._is_sorted = False
        self._last_until_ns = until_ns
        deque.append(self, held)  # `super()` takes twice as long, and every request is in two queues

    def prepend(self, held: Iterable[H]) -> None:
        """Put these before all others."""
        before = list(held)
        if before:
            self.extendleft(reversed(before))
            self._is_sorted = False

    def take_all(self) -> list[H]:
        """Remove and return all."""
        everybody = list(self)
        self.clear()
        return everybody

    def take_overdue(self, now_ns: int) -> list[H]:
        """Remove and return those whose deadline has passed."""
        deadline = self.deadline_ns()
        if deadline is None or deadline > now_ns:
            return []
        everybody = self.take_all()
        for held in everybody:
            if held.request.until_ns > now_ns:
                self.append(held)
        return [held for held in everybody if held.request.until_ns <= now_ns]

    def deadline_ns(self) -> int | None:
        """The earliest deadline; None if the queue is empty."""
        if not self:
            self._is_sorted = True
            return None
        return self[0].request.until_ns if self._is_sorted else min(held.request.until_ns for held in self)
