"""Leadership transfer to a named voter (thesis §3.10)."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import ChangeKind, MembershipChange, NodeId, Options, Role, Term
from slimjobs.eventlog.raft.messages import TimeoutNow, VoteRequest
from tests.eventlog.raft.support.cluster import cluster_of
from tests.eventlog.raft.support.single_node import (
    LEARNER,
    ME,
    A,
    B,
    C,
    ack,
    append,
    heartbeat_response,
    lead,
    node_with,
    only,
    propose,
    step,
)


def test_caught_up_target_gets_timeout_now() -> None:
    node = lead(node_with())
    assert node.raft.transfer(A)
    assert only(TimeoutNow, step(node)) == [TimeoutNow(ME, A, node.raft.term)]


def test_lagging_target_catches_up_first() -> None:
    node = lead(node_with())
    propose(node, b"x")
    node.raft.transfer(A)
    assert only(TimeoutNow, step(node)) == []
    assert len(only(TimeoutNow, step(node, ack(node, A)))) == 1


def test_transfer_blocks_proposals() -> None:
    node = lead(node_with())
    node.raft.transfer(A)
    assert propose(node, b"x") is None
    assert node.raft.change_membership(MembershipChange(ChangeKind.ADD_LEARNER, C)) is None


def test_transfer_times_out() -> None:
    node = lead(node_with())
    node.raft.transfer(A)
    for _ in range(node.options.election_ticks):
        node.raft.tick()
        step(node, heartbeat_response(node, B))
    assert propose(node, b"x")


@pytest.mark.parametrize("to", [ME, NodeId(9), NodeId(4)])
def test_target_must_be_another_voter(to: NodeId) -> None:
    node = lead(node_with(learners=(4,)))
    assert not node.raft.transfer(to)
    assert propose(node, b"x")


def test_only_leader_transfers() -> None:
    assert not node_with().raft.transfer(A)


def test_timeout_now_skips_pre_vote() -> None:
    node = node_with(options=Options())
    step(node, append(1, (0, 0)))
    requests = only(VoteRequest, step(node, TimeoutNow(A, ME, Term(1))))
    assert [(request.to, request.term, request.forced) for request in requests] == [(A, 2, True), (B, 2, True)]


def test_learner_ignores_timeout_now() -> None:
    node = node_with(membership=LEARNER)
    step(node, append(1, (0, 0)), TimeoutNow(A, ME, Term(1)))
    assert node.raft.role is Role.FOLLOWER


def test_transfer_overrides_lease() -> None:
    cluster = cluster_of(3, options=Options())
    cluster.elect(1)
    cluster.tick(2)
    cluster.nodes[ME].raft.transfer(B)
    cluster.settle()
    assert cluster.leader() is cluster.nodes[B]
    assert cluster.nodes[ME].raft.leader == B


def test_leader_resigns() -> None:
    node = lead(node_with())
    node.raft.resign()
    assert (node.raft.role, node.raft.leader) == (Role.FOLLOWER, 0)


def test_removed_voter_cannot_be_target() -> None:
    node = lead(node_with())
    node.raft.change_membership(MembershipChange(ChangeKind.REMOVE, A))
    assert not node.raft.transfer(A)
