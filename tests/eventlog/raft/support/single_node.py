"""One node without a cluster. The test writes its disk and the messages that it gets, and reads its responses."""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.eventlog.raft import Entry, EntryKind, HardState, Index, Membership, Message, NodeId, Options, Term
from slimjobs.eventlog.raft.messages import Append, AppendResponse, HeartbeatResponse, VoteRequest, VoteResponse
from tests.eventlog.raft.support.cluster import Cluster, cluster_of
from tests.eventlog.raft.support.simulated import Disk, Node, Snapshot

LEARNER = Membership((NodeId(2), NodeId(3)), (NodeId(1),))
"""Node 1 is only a learner."""
PLAIN = Options(pre_vote=False, check_quorum=False)
ME, A, B, C, D = map(NodeId, range(1, 6))


def entries(*terms: int, after: int = 0) -> tuple[Entry, ...]:
    """Entries of these terms, after that index. The same term and index always have the same payload."""
    return tuple(
        Entry(Index(index), Term(term), EntryKind.RECORD, f"{index}@{term}".encode())
        for index, term in enumerate(terms, after + 1)
    )


def node_with(
    log: Sequence[int] = (),
    *,
    term: int = 0,
    vote: int = 0,
    voters: int = 3,
    learners: Sequence[int] = (),
    options: Options = PLAIN,
    membership: Membership | None = None,
) -> Node:
    """Node 1 of a cluster with this many voters. `log` gives the terms of the entries on its disk.

    It knows at least the term of its last entry.
    """
    membership = membership or Membership(tuple(map(NodeId, range(1, voters + 1))), tuple(map(NodeId, learners)))
    disk = Disk(Snapshot(Index(0), Term(0), membership))
    disk.hard_state = HardState(Term(max(term, *log, 0)), NodeId(vote))
    disk.entries = list(entries(*log))
    return Node(ME, disk, options, lambda _: disk.snapshot, seed=1)


def step(node: Node, *messages: Message) -> list[Message]:
    """Give the node these messages. Returns its responses once everything is durable."""
    for message in messages:
        node.raft.step(message)
    node.settle()
    responses, node.outbox = node.outbox, []
    return responses


def only[M: Message](kind: type[M], messages: Sequence[Message]) -> list[M]:
    return [message for message in messages if isinstance(message, kind)]


def append(term: int, prev: tuple[int, int], *new: int, commit: int = 0, sender: NodeId = A) -> Append:
    """An append from a leader: entries of these terms, after the entry whose index and term are `prev`."""
    index, prev_term = prev
    return Append(sender, ME, Term(term), Index(index), Term(prev_term), Index(commit), entries(*new, after=index))


def vote_request(term: int, last: tuple[int, int] = (0, 0), sender: NodeId = A, *, forced: bool = False) -> VoteRequest:
    """A vote request. `last` is the index and term of the candidate's last entry."""
    return VoteRequest(sender, ME, Term(term), Index(last[0]), Term(last[1]), forced)


def vote(term: int, sender: NodeId, *, granted: bool = True) -> VoteResponse:
    return VoteResponse(sender, ME, Term(term), granted)


def ack(node: Node, sender: NodeId, index: int | None = None) -> AppendResponse:
    """The follower's acknowledgement of everything up to that index, or up to the end."""
    held = node.raft.last_index if index is None else Index(index)
    return AppendResponse(sender, ME, node.raft.term, accepted=True, index=held)


def heartbeat_response(node: Node, sender: NodeId) -> HeartbeatResponse:
    """The follower's response to the newest heartbeat."""
    return HeartbeatResponse(sender, ME, node.raft.term, node.raft.reads.round)


def lead(node: Node, *, committed: bool = True) -> Node:
    """Make the node the leader of its next term, with its no-op committed or not."""
    node.raft.campaign()
    node.settle()
    for voter in node.raft.membership.voters:
        if voter != ME:
            step(node, vote(node.raft.term, voter))
    if committed and node.raft.membership.voters != (ME,):
        step(node, *(ack(node, voter) for voter in node.raft.membership.voters if voter != ME))
    return node


def propose(node: Node, *payloads: bytes) -> Index | None:
    return node.raft.propose([(EntryKind.RECORD, payload) for payload in payloads])


def terms(node: Node) -> list[int]:
    return [entry.term for entry in node.log()]


def cluster_with(*logs: Sequence[int], options: Options = PLAIN) -> Cluster:
    """Voters whose disks hold logs of these terms. All of them know the highest term."""
    cluster = cluster_of(len(logs), options=options)
    for node, log in zip(cluster.live(), logs, strict=True):
        node.disk.entries = list(entries(*log))
        node.disk.hard_state = HardState(Term(max(map(max, filter(None, logs)))))
        cluster.restart(node.id)
    return cluster
