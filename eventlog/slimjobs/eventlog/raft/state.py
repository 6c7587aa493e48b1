"""All state of a node, and the transitions between roles. The modules with the rules work on it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from slimjobs.eventlog.raft.durability import Durability
from slimjobs.eventlog.raft.log import Log
from slimjobs.eventlog.raft.membership import Memberships
from slimjobs.eventlog.raft.messages import Message, PreVoteRequest, SnapshotOffer, VoteRequest
from slimjobs.eventlog.raft.options import Options, Start
from slimjobs.eventlog.raft.progress import Progress
from slimjobs.eventlog.raft.reads import ReadIndexQueue
from slimjobs.eventlog.raft.splitmix import SplitMix64
from slimjobs.eventlog.raft.types import Entry, HardState, Index, Membership, NodeId, Role, Term

NOBODY: Final = NodeId(0)

ROLE_CHANGES: Final[Mapping[Role, frozenset[Role]]] = {
    Role.FOLLOWER: frozenset({Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE}),
    Role.PRE_CANDIDATE: frozenset({Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE}),
    Role.CANDIDATE: frozenset({Role.FOLLOWER, Role.PRE_CANDIDATE, Role.CANDIDATE, Role.LEADER}),
    Role.LEADER: frozenset({Role.FOLLOWER}),
}
"""Raft, figure 4, with the pre-candidate of thesis §9.6."""


class RaftState:
    """The state of figure 2, the timers in ticks, and what waits for the disk or for peers."""

    def __init__(self, start: Start, options: Options) -> None:
        self.id = start.id
        self.options = options
        self.term, self.vote = start.hard_state.term, start.hard_state.vote
        self.role = Role.FOLLOWER
        self.leader = NOBODY
        self.leader_commit = Index(0)
        self.log = Log(start, options.max_cached_bytes)
        in_log = [each for each in start.configurations if each[0] <= self.log.last_index]
        self.memberships = Memberships((start.snapshot_index, start.membership), in_log)
        self.disk = Durability(start.hard_state)
        self.random = SplitMix64(start.seed)
        self.reads = ReadIndexQueue(self.random.draw() >> 2)
        self.votes: dict[NodeId, bool] = {}
        self.requests: Sequence[PreVoteRequest | VoteRequest] = ()
        self.progress: dict[NodeId, Progress] = {}
        self.transferee = NOBODY
        self.heartbeat_due = False
        self.snapshot: SnapshotOffer | None = None
        self.pending_loads: list[tuple[Index, Index]] = []
        self.loading = False
        self.stalled_write = self.stalled_ticks = 0
        self.reset_timers()

    @property
    def membership(self) -> Membership:
        """The membership in force on this node."""
        return self.memberships.current

    @property
    def hard_state(self) -> HardState:
        """What must survive a crash."""
        return HardState(self.term, self.vote)

    @property
    def is_voter(self) -> bool:
        """Whether this node has a vote."""
        return self.id in self.membership.voters

    def send(self, message: Message) -> None:
        """Sends the message once everything that it promises is durable."""
        self.disk.send(message, self.hard_state, self.log.has_unsaved)

    # Raft §5.2: each election timeout is random, so that split votes are rare and do not repeat.
    def reset_timers(self) -> None:
        """Restarts the timers, with a new random election timeout."""
        self.election_elapsed = self.heartbeat_elapsed = self.transfer_elapsed = 0
        self.election_timeout = self.options.election_ticks + self.random.below(self.options.election_ticks)

    def set_role(self, role: Role, leader: NodeId) -> None:
        """Takes another role, and drops the state that belonged to the old one."""
        if role not in ROLE_CHANGES[self.role]:
            raise AssertionError(f"a {self.role.value} cannot become a {role.value}")
        self.role, self.leader = role, leader
        self.reads.fail_all()
        self.votes, self.requests, self.progress, self.transferee = {}, (), {}, NOBODY
        self.reset_timers()

    # Figure 2: a term only increases, and begins without a vote.
    def enter_term(self, term: Term) -> None:
        """Enters this term, if it is later."""
        if term > self.term:
            self.term, self.vote = term, NOBODY
            self.disk.drop_held_before(term)

    def become_follower(self, term: Term, leader: NodeId) -> None:
        """Follows that leader in that term; with `NOBODY`, waits for one."""
        self.enter_term(term)
        self.set_role(Role.FOLLOWER, leader)

    def append(self, entries: Sequence[Entry]) -> bool:
        """Appends entries to the log. Returns whether that changed the membership."""
        self.log.append(entries)
        return self.memberships.append(entries)

    def truncate(self, after: Index) -> None:
        """Removes the entries after this index, which another leader's replace."""
        self.log.truncate(after)
        self.memberships.truncate(after)
        self.disk.truncate(after)

    def commit_to(self, index: Index) -> None:
        """Raises the commit index to `index`, at most to the last entry. It never decreases."""
        self.log.commit = max(self.log.commit, min(index, self.log.last_index))
