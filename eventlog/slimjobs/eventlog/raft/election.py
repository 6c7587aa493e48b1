"""Elections: campaigning, voting and winning (Raft §5.2, §5.4.1; thesis §4.2.3, §9.6)."""

from __future__ import annotations

from collections.abc import Sequence

from slimjobs.eventlog.raft import leader
from slimjobs.eventlog.raft.membership import VoteResult, vote_result
from slimjobs.eventlog.raft.messages import PreVoteRequest, PreVoteResponse, TimeoutNow, VoteRequest, VoteResponse
from slimjobs.eventlog.raft.state import NOBODY, RaftState
from slimjobs.eventlog.raft.types import NodeId, Role, Term


def tick(state: RaftState) -> None:
    """Counts a tick on a node that does not lead."""
    state.election_elapsed += 1
    state.heartbeat_elapsed += 1
    if state.election_elapsed >= state.election_timeout:
        campaign(state)
    elif state.heartbeat_elapsed >= state.options.heartbeat_ticks:
        state.heartbeat_elapsed = 0
        resend_requests(state)


# The lease of a silent leader must still expire here. Otherwise this node would withhold a vote that others may need.
def tick_without_campaign(state: RaftState) -> None:
    """Counts a tick without campaigning. Once this node may campaign again, a whole timeout passes first."""
    state.election_elapsed += 1
    if state.leader == NOBODY or state.election_elapsed >= state.options.election_ticks:
        state.become_follower(state.term, NOBODY)


# Voters that know that the leader's process has exited need not wait for a timeout. They all learn it at once, so they
# campaign one heartbeat apart, to avoid a split vote.
def shorten_election_timeout(state: RaftState) -> None:
    """Campaigns within a few heartbeat intervals, unless a message from a leader arrives first."""
    successors = sorted(voter for voter in state.membership.voters if voter != state.leader)
    rank = successors.index(state.id) if state.id in successors else len(successors)
    wait = 1 + rank * state.options.heartbeat_ticks + state.random.below(2)
    state.election_elapsed = max(state.election_elapsed, state.options.election_ticks)
    state.election_timeout = state.election_elapsed + wait


def campaign(state: RaftState) -> None:
    """Starts an election, unless this node is the leader or is not promotable."""
    if state.role is Role.LEADER or not promotable(state):
        return
    if state.options.pre_vote:
        become_pre_candidate(state)
    else:
        become_candidate(state, forced=False)


# Raft §5.2: voters campaign; thesis §4.2.1: learners do not. Thesis §4.2.2: a removed voter still campaigns
# until it knows that its removal is committed, since only its log may be able to win. It does not count its own vote.
def promotable(state: RaftState) -> bool:
    """Whether this node is a voter in any membership that may be the last committed one."""
    if state.memberships.changed_at <= state.log.commit:
        return state.is_voter
    return any(state.id in each.voters for each in state.memberships.since(state.log.commit))


# Thesis §9.6: only a node that could win raises the term, so a partitioned one deposes no leader when it returns.
def become_pre_candidate(state: RaftState) -> None:
    """Asks the voters whether they would vote for this node in the next term."""
    state.set_role(Role.PRE_CANDIDATE, NOBODY)
    term, log = Term(state.term + 1), state.log
    request_votes(
        state, [PreVoteRequest(state.id, to, term, log.last_index, log.terms.last_term) for to in other_voters(state)]
    )
    record_vote(state, state.id, granted=True)


# Figure 2, candidates. A candidate's own vote is a message to itself, held back like any other until it is durable. So
# it counts only when no crash can undo it, nor the log that the other voters compared with theirs.
def become_candidate(state: RaftState, *, forced: bool) -> None:
    """Starts a new term and requests votes in it."""
    state.enter_term(Term(state.term + 1))
    state.set_role(Role.CANDIDATE, NOBODY)
    state.vote = state.id
    term, log = state.term, state.log
    request_votes(
        state,
        [VoteRequest(state.id, to, term, log.last_index, log.terms.last_term, forced) for to in other_voters(state)],
    )
    state.send(VoteResponse(state.id, state.id, state.term, granted=True))


def request_votes(state: RaftState, requests: Sequence[PreVoteRequest | VoteRequest]) -> None:
    """Sends the requests of this election, and keeps them for resending."""
    state.requests = requests
    for request in requests:
        state.send(request)


# Raft §5.5: requests are repeated until they are answered. This also shortens elections: a voter that heard from the
# old leader a moment later than this node is still in its lease at first, and does not respond.
def resend_requests(state: RaftState) -> None:
    for request in state.requests:
        if request.to not in state.votes:
            state.send(request)


def other_voters(state: RaftState) -> tuple[NodeId, ...]:
    """The voters other than this node."""
    return tuple(voter for voter in state.membership.voters if voter != state.id)


# Thesis §4.2.3, §6.4.1: a node that heard from a leader within the shortest election timeout does not help to depose
# it, unless the leader itself asked for the election.
def in_lease(state: RaftState) -> bool:
    """Whether this node has heard from its leader recently, and so ignores vote requests."""
    leader_is_recent = state.role is Role.LEADER or state.election_elapsed < state.options.election_ticks
    return state.options.check_quorum and state.leader != NOBODY and leader_is_recent


def on_pre_vote_request(state: RaftState, request: PreVoteRequest) -> None:
    """Responds as it would to a vote request in that term, but promises nothing."""
    may_vote = request.term > state.term or can_vote(state, request.sender)
    granted = may_vote and state.log.is_up_to_date(request.last_index, request.last_term)
    term = request.term if granted else state.term
    state.send(PreVoteResponse(state.id, request.sender, term, granted))


# Figure 2, RequestVote: the first candidate gets the vote, if its log is at least as up to date as this one.
def on_vote_request(state: RaftState, request: VoteRequest) -> None:
    """Votes at most once in a term."""
    up_to_date = state.log.is_up_to_date(request.last_index, request.last_term)
    granted = up_to_date and can_vote(state, request.sender)
    if granted:
        state.vote = request.sender
        state.election_elapsed = 0
    state.send(VoteResponse(state.id, request.sender, state.term, granted))


def can_vote(state: RaftState, candidate: NodeId) -> bool:
    """Whether this node can vote for that candidate in this term."""
    return state.vote == candidate or (state.vote == NOBODY and state.leader == NOBODY)


def on_vote_response(state: RaftState, response: PreVoteResponse | VoteResponse) -> None:
    record_vote(state, response.sender, granted=response.granted)


# Raft §5.2: a majority of the voters decides, and each of them counts once.
def record_vote(state: RaftState, voter: NodeId, *, granted: bool) -> None:
    """Records a vote, and acts if it decides the election."""
    state.votes.setdefault(voter, granted)
    result = vote_result(state.membership.voters, state.votes)
    if result is VoteResult.LOST:
        state.become_follower(state.term, NOBODY)
    elif result is VoteResult.WON and state.role is Role.PRE_CANDIDATE:
        become_candidate(state, forced=False)
    elif result is VoteResult.WON:
        leader.become_leader(state)


def on_timeout_now(state: RaftState, _: TimeoutNow) -> None:
    """Thesis §3.10: the leader wants this node to succeed it, so it skips both the timeout and the pre-vote."""
    if promotable(state):
        become_candidate(state, forced=True)
