"""The messages between nodes: a tagged union, encoded as arrays. Fields are only ever appended, with defaults.

Every message names its sender, its recipient and the sender's term. A pre-vote names the term that it asks about.
"""

from __future__ import annotations

import msgspec

from slimjobs.eventlog.raft.types import Entry, Index, Membership, Natural, NodeId, Term


class BaseMessage(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The fields that every message begins with."""

    sender: NodeId
    to: NodeId
    term: Term


class PreVoteRequest(BaseMessage, frozen=True, tag=1):
    """Asks whether the recipient would vote for the sender in `term`. It changes no term (thesis §9.6)."""

    last_index: Index
    last_term: Term


class PreVoteResponse(BaseMessage, frozen=True, tag=2):
    """The response to a `PreVoteRequest`. If it is granted, `term` is the requested one, otherwise the voter's own."""

    granted: bool


class VoteRequest(BaseMessage, frozen=True, tag=3):
    """RequestVote (figure 2). `forced`: the leader itself asked for this election (thesis §3.10)."""

    last_index: Index
    last_term: Term
    forced: bool = False


class VoteResponse(BaseMessage, frozen=True, tag=4):
    """The response to a `VoteRequest`."""

    granted: bool


class Append(BaseMessage, frozen=True, tag=5):
    """AppendEntries (figure 2). Without entries it is a probe: do the logs agree at `prev_index`?"""

    prev_index: Index
    prev_term: Term
    commit: Index
    entries: tuple[Entry, ...] = ()


class AppendResponse(BaseMessage, frozen=True, tag=6):
    """Accepted: the log is durable and equal up to `index`. Rejected: `index` is the `prev_index` that did not match.

    A rejection hints at the last index where the logs may match: the follower has no entry in `hint_index+1..index`
    whose term the leader's log could have there (§5.3, end).
    """

    accepted: bool
    index: Index
    hint_index: Index = Index(0)
    hint_term: Term = Term(0)


class Heartbeat(BaseMessage, frozen=True, tag=7):
    """Keeps the leader's lease, and commits the follower's log up to `commit`. A response to `round` confirms reads.

    `leader_commit` is the leader's own commit index. It commits nothing, but shows a follower whether it is behind.
    """

    commit: Index
    round: Natural = 0
    leader_commit: Index = Index(0)


class HeartbeatResponse(BaseMessage, frozen=True, tag=8):
    """The follower knows of no newer term."""

    round: Natural = 0


class CommitNotice(BaseMessage, frozen=True, tag=9):
    """Commits the follower's log up to `commit`. It has no response."""

    commit: Index


class SnapshotOffer(BaseMessage, frozen=True, tag=10):
    """InstallSnapshot (§7) without its bytes: the entries are compacted, so the follower must fetch this snapshot."""

    index: Index
    snapshot_term: Term
    membership: Membership


class TimeoutNow(BaseMessage, frozen=True, tag=11):
    """Makes a follower that has the leader's whole log campaign immediately (thesis §3.10)."""


class ReadRequest(BaseMessage, frozen=True, tag=12):
    """Requests a read index from the leader. `read` is unique across restarts of the sender."""

    read: Natural


class ReadResponse(BaseMessage, frozen=True, tag=13):
    """The read index, or 0 if the read must be retried."""

    read: Natural
    index: Index


Message = (
    Append
    | AppendResponse
    | Heartbeat
    | HeartbeatResponse
    | CommitNotice
    | PreVoteRequest
    | PreVoteResponse
    | VoteRequest
    | VoteResponse
    | SnapshotOffer
    | TimeoutNow
    | ReadRequest
    | ReadResponse
)
