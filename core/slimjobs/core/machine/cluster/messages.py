"""The messages between nodes besides Raft's: forwarded requests, snapshots, reports and history.

They have the same addressing and transport as Raft's. They may be lost, but never forged.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide import table, validation
from slimjobs.core.decide.commands import Command
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.requests.queries import Query, View
from slimjobs.core.machine.requests.table import QUERIES, AnyQuery
from slimjobs.eventlog.events.actors import Actor, is_valid_actor
from slimjobs.eventlog.events.levels import added, encode
from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.raft.messages import Append, Message
from slimjobs.eventlog.raft.types import Index, Natural, NodeId, Term
from slimjobs.projections.history.views import HistoryCondition


@added(2, "actor", optional=True)
class ForwardedRequest(msgspec.Struct, frozen=True, array_like=True, tag=32, gc=False):
    """A request that a follower forwards to the leader of this term; term 0 means any leader.

    Its sender uses a `token` only once. `cause` and `actor` identify the caller in the log. `session` names the
    sender's process, whose tokens only grow; 0: they are in no order.
    """

    sender: NodeId
    to: NodeId
    token: Natural
    payload: table.AnyCommand | AnyQuery
    cause: str
    term: Term = Term(0)
    session: Natural = 0
    actor: Actor | None = None


class PayloadTag(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The first item of an encoded command or query. The decoder skips the others."""

    tag: str


class UndecodedRequest(ForwardedRequest, frozen=True, tag=32):
    """A `ForwardedRequest` as a node reads it that lacks the memory for its payload. It is refused, and never sent."""

    payload: PayloadTag  # type: ignore[assignment]


class ForwardedResponse(msgspec.Struct, frozen=True, array_like=True, tag=33, gc=False):
    """The response to `ForwardedRequest`, and the log index that it reflects."""

    sender: NodeId
    to: NodeId
    token: Natural
    index: Index
    value: table.AnyResult | View | Refusal


class NotLeader(msgspec.Struct, frozen=True, array_like=True, tag=34, gc=False):
    """The receiver of a `ForwardedRequest` is not the leader, and has not applied it."""

    sender: NodeId
    to: NodeId
    token: Natural


class RequestCancelled(msgspec.Struct, frozen=True, array_like=True, tag=35, gc=False):
    """The caller of a `ForwardedRequest` has stopped waiting."""

    sender: NodeId
    to: NodeId
    token: Natural


class ChunkRequest(msgspec.Struct, frozen=True, array_like=True, tag=36, gc=False):
    """A request for the file of the snapshot of this index, from this offset on."""

    sender: NodeId
    to: NodeId
    index: Index
    offset: Natural


class SnapshotChunk(msgspec.Struct, frozen=True, array_like=True, tag=37, gc=False):
    """A chunk of that file. `size` is that of the whole file; 0: the snapshot does not exist any more."""

    sender: NodeId
    to: NodeId
    index: Index
    offset: Natural
    size: Natural
    content: bytes


@added(6, "problems", optional=True)
@added(5, "runner", "findings", optional=True)
@added(3, "history", optional=True)
@added(2, "free_memory", "dropped", "drop_reason", optional=True)
class MemberReport(msgspec.Struct, frozen=True, array_like=True, tag=38, gc=False):
    """A member's status, for its leader (see `reports`). `digest` is the hash of its state at `checkpoint`.

    `free_memory`: the bytes by which its state may grow; None if it has no budget.
    `dropped` and `drop_reason`: the last index that it has dropped from its log, and why.
    """

    sender: NodeId
    to: NodeId
    wall_ms: Natural
    last_index: Index
    commit: Index
    checkpoint: Index
    digest: bytes
    level: Natural
    version: str
    term: Term
    is_full: bool = False
    free_memory: int | None = None
    dropped: Index = Index(0)
    drop_reason: DropReason | None = None
    history: HistoryCondition = HistoryCondition.UNKNOWN
    runner: str = ""
    """The id of the member's runner; empty if that is unknown."""
    findings: tuple[AttentionEntry, ...] | None = None
    """The entries that need attention on the member. Most reports have None, and the leader keeps the previous ones."""
    problems: tuple[AttentionEntry, ...] = ()
    """All of the member's problems, in the form for webhooks with `Faults`. They are sent together with `findings`."""


@added(2)
class BackfillRequest(msgspec.Struct, frozen=True, array_like=True, tag=91, gc=False):
    """A request for a chunk of the receiver's history store. Only the stores know what `content` means."""

    sender: NodeId
    to: NodeId
    number: Natural
    content: bytes


@added(2)
class BackfillResponse(msgspec.Struct, frozen=True, array_like=True, tag=92, gc=False):
    """The chunk for the `BackfillRequest` of this number, or why there is none."""

    sender: NodeId
    to: NodeId
    number: Natural
    content: bytes
    error: str = ""


BackfillMessage = BackfillRequest | BackfillResponse

PeerMessage = (
    BackfillMessage
    | Message
    | ForwardedRequest
    | ForwardedResponse
    | NotLeader
    | RequestCancelled
    | ChunkRequest
    | SnapshotChunk
    | MemberReport
)

MAX_CAUSE_LENGTH: Final = 100


def validate_message(message: PeerMessage) -> str:
    """Why a message is invalid; empty if it is valid. (Types check the ranges of numbers.)"""
    if type(message) is ForwardedRequest:
        if message.actor is not None and not is_valid_actor(message.actor):
            return "an actor with a field that is too long or not printable"
        return validate_request(message.payload) or validation.validate_text(message.cause, "cause", MAX_CAUSE_LENGTH)
    if type(message) is Append and message.entries:
        first, last = message.entries[0], message.entries[-1]
        if first.index != message.prev_index + 1 or last.index != message.prev_index + len(message.entries):
            return "entries with non-consecutive indices"
        if not first.term <= last.term <= message.term:
            return "entries with invalid terms"
    return ""


def validate_request(request: Command | Query) -> str:
    """Why a forwarded request is invalid; empty if it is valid."""
    spec = table.COMMANDS.get(type(request)) or QUERIES[type(request)]
    return "" if spec.validate is None else spec.validate(request)


encode_message: Final = encode
decode_message: Final = msgspec.msgpack.Decoder(PeerMessage).decode
