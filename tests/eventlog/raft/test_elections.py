"""Elections: the rules of figure 2 for voters and candidates, §5.1, §5.2, §5.4.1, and thesis §4.2.3, §6.2, §9.6."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import NodeId, Options, Role, Term
from slimjobs.eventlog.raft.core import MESSAGES_BY_ROLE
from slimjobs.eventlog.raft.membership import VoteResult, majority, quorum_value, vote_result
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    Heartbeat,
    Message,
    PreVoteRequest,
    PreVoteResponse,
    TimeoutNow,
    VoteRequest,
    VoteResponse,
)
from slimjobs.eventlog.raft.state import ROLE_CHANGES
from slimjobs.eventlog.raft.types import Index
from tests.eventlog.raft.support.cluster import cluster_of
from tests.eventlog.raft.support.simulated import Node
from tests.eventlog.raft.support.single_node import (
    LEARNER,
    ME,
    A,
    B,
    append,
    heartbeat_response,
    lead,
    node_with,
    only,
    propose,
    step,
    vote,
    vote_request,
)

PRE_VOTE = Options(check_quorum=False)
CHECK_QUORUM = Options(pre_vote=False)


def candidate(term: int = 0) -> Node:
    node = node_with(term=term)
    node.raft.campaign()
    node.settle()
    return node


# Figure 2, RequestVote.


def test_stale_vote_request_is_rejected() -> None:
    assert step(node_with(term=5), vote_request(4)) == [VoteResponse(ME, A, Term(5), granted=False)]


def test_vote_goes_to_first_candidate() -> None:
    node = node_with()
    (first,) = only(VoteResponse, step(node, vote_request(1, sender=A)))
    (second,) = only(VoteResponse, step(node, vote_request(1, sender=B)))
    assert (first.granted, second.granted) == (True, False)


def test_repeated_vote_request_is_granted() -> None:
    assert all(response.granted for response in only(VoteResponse, step(node_with(), vote_request(1), vote_request(1))))


def test_vote_resets_in_new_term() -> None:
    responses = step(node_with(), vote_request(1, sender=A), vote_request(2, sender=B))
    assert VoteResponse(ME, B, Term(2), granted=True) in responses


@pytest.mark.parametrize(
    ("last", "granted"),
    [((1, 2), False), ((9, 1), False), ((3, 2), True), ((2, 2), False), ((4, 2), True), ((1, 3), True)],
)
def test_vote_requires_up_to_date_log(last: tuple[int, int], granted: bool) -> None:
    (response,) = only(VoteResponse, step(node_with([1, 2, 2]), vote_request(4, last)))
    assert response.granted == granted


def test_rejected_candidate_still_raises_term() -> None:
    node = node_with([1, 2])
    step(node, vote_request(7, (1, 1)))
    assert (node.raft.term, node.raft.vote) == (7, 0)


def test_known_leader_prevents_vote() -> None:
    node = node_with()
    responses = step(node, append(1, (0, 0), sender=A), vote_request(1, (9, 1), sender=B))
    assert only(VoteResponse, responses) == [VoteResponse(ME, B, Term(1), granted=False)]


def test_vote_resets_election_timer() -> None:
    node = node_with()
    for _ in range(node.raft.election_timeout - 1):
        node.raft.tick()
    step(node, vote_request(1))
    node.raft.tick()
    assert node.raft.role is Role.FOLLOWER


# Figure 2, all servers, and §5.1.


def test_higher_term_forces_follower_role() -> None:
    for node in (node_with(), candidate(), lead(node_with())):
        step(node, append(9, (0, 0)))
        assert (node.raft.role, node.raft.term, node.raft.leader) == (Role.FOLLOWER, 9, A)


@pytest.mark.parametrize("message", [append(1, (0, 0)), Heartbeat(A, ME, Term(1), Index(0))])
def test_stale_leader_learns_current_term(message: Message) -> None:
    (response,) = only(AppendResponse, step(node_with(term=3), message))
    assert (response.term, response.accepted) == (3, False)


def test_stale_responses_are_ignored() -> None:
    node = candidate(term=4)
    step(node, vote(4, A), vote(4, B))
    assert node.raft.role is Role.CANDIDATE


def test_message_for_other_node_is_ignored() -> None:
    node = node_with()
    node.raft.step(VoteRequest(A, NodeId(99), Term(7), Index(0), Term(0)))
    assert node.raft.term == 0


# Figure 2, followers and candidates, and §5.2.


def test_follower_campaigns_after_timeout() -> None:
    node = node_with()
    for _ in range(node.raft.election_timeout):
        node.raft.tick()
    assert node.raft.role is Role.CANDIDATE


def test_heartbeats_prevent_campaign() -> None:
    node = node_with()
    for _ in range(50):
        node.raft.tick()
        step(node, Heartbeat(A, ME, Term(1), Index(0)))
    assert node.raft.role is Role.FOLLOWER


def test_candidate_requests_votes_in_new_term() -> None:
    node = candidate(term=4)
    assert (node.raft.term, node.raft.vote) == (5, ME)
    assert [(m.to, m.term) for m in only(VoteRequest, node.outbox)] == [(A, 5), (B, 5)]


def test_candidate_wins_with_majority() -> None:
    node = candidate()
    step(node, vote(1, B))
    assert (node.raft.role, node.raft.leader) == (Role.LEADER, ME)


def test_duplicate_and_unknown_votes_do_not_count() -> None:
    node = node_with(voters=5)
    node.raft.campaign()
    step(node, vote(1, A), vote(1, A), vote(1, NodeId(77)))
    assert node.raft.role is Role.CANDIDATE


def test_rejected_candidate_becomes_follower() -> None:
    node = candidate()
    step(node, vote(1, A, granted=False), vote(1, B, granted=False))
    assert node.raft.role is Role.FOLLOWER


def test_candidate_follows_leader_of_its_term() -> None:
    node = candidate()
    step(node, append(1, (0, 0)))
    assert (node.raft.role, node.raft.leader, node.raft.vote) == (Role.FOLLOWER, A, ME)


def test_candidate_campaigns_again_after_timeout() -> None:
    node = candidate()
    for _ in range(node.raft.election_timeout):
        node.raft.tick()
    assert (node.raft.role, node.raft.term) == (Role.CANDIDATE, 2)


def test_candidate_resends_unanswered_requests() -> None:
    node = node_with(voters=4)
    node.raft.campaign()
    step(node, vote(1, A))
    node.raft.tick()
    assert [(request.to, request.term) for request in only(VoteRequest, step(node))] == [(B, 1), (NodeId(4), 1)]


def test_lease_delays_election_only_until_expiry() -> None:
    cluster = cluster_of(3, options=Options())
    cluster.elect(1)
    first, later = cluster.nodes[A], cluster.nodes[B]
    cluster.crash(1)
    first.raft.election_timeout = 10
    cluster.tick(7, [A])
    cluster.tick(3, [A, B])
    assert (first.raft.role, later.raft.role) == (Role.PRE_CANDIDATE, Role.FOLLOWER)
    later.raft.election_timeout = 20
    cluster.tick(7, [A, B])
    assert cluster.leader() is first


def test_election_timeout_is_randomized() -> None:
    node, drawn = node_with(), set()
    for _ in range(200):
        node.raft.reset_timers()
        drawn.add(node.raft.election_timeout)
    assert drawn == set(range(10, 20))


def test_split_vote_is_resolved() -> None:
    cluster = cluster_of(4)
    for node in cluster.live()[:2]:
        node.raft.campaign()
    cluster.tick(100)
    assert cluster.leader()


def test_single_voter_elects_itself() -> None:
    node = lead(node_with(voters=1))
    propose(node, b"a")
    node.settle()
    assert (node.raft.role, node.raft.commit, node.applied) == (Role.LEADER, 2, [b"a"])


def test_learner_votes_but_never_campaigns() -> None:
    node = node_with(membership=LEARNER)
    node.raft.campaign()
    assert node.raft.role is Role.FOLLOWER
    assert only(VoteResponse, step(node, vote_request(1)))[0].granted


# Thesis §9.6: pre-vote.


def test_isolated_pre_candidate_keeps_its_term() -> None:
    node = node_with(options=PRE_VOTE)
    for _ in range(200):
        node.raft.tick()
    node.settle()
    assert (node.raft.term, node.raft.role) == (0, Role.PRE_CANDIDATE)


def test_pre_vote_changes_no_hard_state() -> None:
    node = node_with(term=3, options=PRE_VOTE)
    responses = step(node, *(PreVoteRequest(each, ME, Term(4), Index(0), Term(0)) for each in (A, B)))
    assert responses == [PreVoteResponse(ME, each, Term(4), granted=True) for each in (A, B)]
    assert (node.raft.term, node.raft.vote) == (3, 0)


def test_pre_vote_requires_up_to_date_log() -> None:
    responses = step(node_with([1, 2]), PreVoteRequest(A, ME, Term(3), Index(1), Term(1)))
    assert responses == [PreVoteResponse(ME, A, Term(2), granted=False)]


def test_pre_vote_majority_starts_election() -> None:
    node = node_with(options=PRE_VOTE)
    node.raft.campaign()
    step(node, PreVoteResponse(A, ME, Term(1), granted=True))
    assert (node.raft.role, node.raft.term) == (Role.CANDIDATE, 1)


def test_pre_vote_rejection_raises_term() -> None:
    node = node_with(options=PRE_VOTE)
    node.raft.campaign()
    step(node, PreVoteResponse(A, ME, Term(6), granted=False))
    assert (node.raft.role, node.raft.term) == (Role.FOLLOWER, 6)


# Thesis §6.2 and §4.2.3: check-quorum, and followers that ignore candidates during a leader's lease.


def test_leader_steps_down_without_quorum() -> None:
    node = lead(node_with(options=CHECK_QUORUM))
    for _ in range(CHECK_QUORUM.election_ticks):
        node.raft.tick()
    assert (node.raft.role, node.raft.leader) == (Role.FOLLOWER, 0)


def test_leader_stays_with_quorum() -> None:
    node = lead(node_with(options=CHECK_QUORUM))
    for _ in range(100):
        node.raft.tick()
        step(node, heartbeat_response(node, A))
    assert node.raft.role is Role.LEADER


def test_check_quorum_ignores_learners() -> None:
    node = lead(node_with(options=CHECK_QUORUM, learners=(4, 5)))
    for _ in range(CHECK_QUORUM.election_ticks):
        node.raft.tick()
        step(node, heartbeat_response(node, NodeId(4)), heartbeat_response(node, NodeId(5)))
    assert node.raft.role is Role.FOLLOWER


def test_lease_ignores_vote_request() -> None:
    node = node_with(options=CHECK_QUORUM)
    assert only(VoteResponse, step(node, append(1, (0, 0)), vote_request(9, (9, 9), sender=B))) == []
    assert node.raft.term == 1


def test_lease_expires_after_election_timeout() -> None:
    node = node_with(options=CHECK_QUORUM)
    step(node, append(1, (0, 0)))
    node.raft.election_timeout = 2 * CHECK_QUORUM.election_ticks
    for _ in range(CHECK_QUORUM.election_ticks):
        node.raft.tick()
    assert step(node, vote_request(2, sender=B)) == [VoteResponse(ME, B, Term(2), granted=True)]


def test_lease_expires_on_learner() -> None:
    node = node_with(membership=LEARNER, options=Options())
    step(node, append(1, (0, 0)))
    for _ in range(5 * CHECK_QUORUM.election_ticks):
        node.raft.tick()
    request = PreVoteRequest(B, ME, Term(2), Index(0), Term(0))
    assert all(step(node, request) == [PreVoteResponse(ME, B, Term(2), granted=True)] for _ in range(3))


def test_forced_vote_overrides_lease() -> None:
    node = node_with(options=CHECK_QUORUM)
    responses = step(node, append(1, (0, 0)), vote_request(2, (0, 0), sender=B, forced=True))
    assert VoteResponse(ME, B, Term(2), granted=True) in responses


# The tables of roles and messages.


def test_role_changes_match_figure_4() -> None:
    assert ROLE_CHANGES[Role.LEADER] == {Role.FOLLOWER}
    assert [role for role, targets in ROLE_CHANGES.items() if Role.LEADER in targets] == [Role.CANDIDATE]


def test_messages_are_handled_by_role() -> None:
    assert [role for role, handled in MESSAGES_BY_ROLE.items() if TimeoutNow in handled] == [Role.FOLLOWER]
    assert [role for role, handled in MESSAGES_BY_ROLE.items() if AppendResponse in handled] == [Role.LEADER]
    assert [role for role, handled in MESSAGES_BY_ROLE.items() if Append not in handled] == [Role.LEADER]


@pytest.mark.parametrize(("voters", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)])
def test_majority_is_more_than_half(voters: int, needed: int) -> None:
    assert majority(voters) == needed
    assert quorum_value([7] * needed + [3] * (voters - needed)) == 7
    assert quorum_value([7] * (needed - 1) + [3] * (voters - needed + 1)) == 3


def test_vote_result_is_pending_until_decided() -> None:
    voters = tuple(map(NodeId, range(1, 5)))
    assert vote_result(voters, {}) is VoteResult.PENDING
    assert vote_result(voters, {ME: True, A: True}) is VoteResult.PENDING
    assert vote_result(voters, {ME: True, A: True, B: True}) is VoteResult.WON
    assert vote_result(voters, {ME: True, A: False, B: False}) is VoteResult.LOST
