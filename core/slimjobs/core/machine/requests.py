"""A caller's request on its way through the machine. At any time it is in exactly one place, and it has a deadline.

waiting --- this node leads ---> decided, or read
waiting --- it follows a leader ---> forwarded, or read here once the leader has given an index
forwarded, held or promised --- that leader leads no longer ---> waiting
"""

from __future__ import annotations

import msgspec

from slimjobs.core.decide.commands import (
    Command,
    DeleteRun,
    Result,
    RunSchedule,
    ScheduleCommand,
    Trigger,
)
from slimjobs.core.decide.refusals import NoLeader, OutcomeUnknown, Refusal
from slimjobs.core.machine.inputs import Asked, Called, Token
from slimjobs.core.machine.queries import Query, ShowRun, View
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.runs import RunId

Value = Result | View | Refusal
"""What a caller can get as an answer."""


class Request(msgspec.Struct, frozen=True, gc=False):
    """A caller waits until `until_ns` (monotonic). `was_forwarded`: another node may have done the request already."""

    said: Called | Asked
    until_ns: int
    was_forwarded: bool = False

    @property
    def request(self) -> Request:
        """Itself, so that a plain request can be in a `RequestQueue`."""
        return self

    @property
    def token(self) -> Token:
        return self.said.token

    @property
    def wish(self) -> Command | Query:
        """The command or the query."""
        return self.said.command if isinstance(self.said, Called) else self.said.query

    @property
    def actor(self) -> Actor | None:
        """The actor of a command."""
        return self.said.actor if isinstance(self.said, Called) else None


def asked_again(request: Request) -> Request:
    """The request after it was forwarded without an answer. It is harmless if it was done already.

    Triggers have their ids, and such commands say that they may be repeated (see `DeleteRun`). A caller that waited for
    a change of a run gets its present status, since it may have missed the change.
    """
    match request.said:
        case Called(token, command, cause, actor) if isinstance(command, Trigger | DeleteRun | ScheduleCommand):
            said: Called | Asked = Called(token, msgspec.structs.replace(command, repeated=True), cause, actor)
        case Asked(token, ShowRun() as query, stale):
            said = Asked(token, msgspec.structs.replace(query, wait_seconds=0.0), stale)
        case _:
            said = request.said
    return Request(said, request.until_ns, was_forwarded=True)


def told_too_late(request: Request, why: str = "") -> Refusal:
    """What is certain at the deadline. Only a command that was forwarded may have been done."""
    if not request.was_forwarded or isinstance(request.said, Asked):
        return NoLeader(why) if why else NoLeader()
    return OutcomeUnknown(_looked_up_by(request.said.command))


def _looked_up_by(command: Command) -> tuple[RunId, ...]:
    match command:
        case Trigger():
            return tuple(each.run for each in command.runs)
        case RunSchedule():
            return (command.run,)
    return ()
