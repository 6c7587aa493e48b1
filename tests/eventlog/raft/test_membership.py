"""Changes of the membership, one node at a time (thesis, chapter 4)."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import ChangeKind, Entry, EntryKind, Index, Membership, MembershipChange, NodeId, Role, Term
from slimjobs.eventlog.raft.membership import Memberships, apply_change, decode_membership, encode_membership
from slimjobs.eventlog.raft.messages import Append, CommitNotice
from slimjobs.eventlog.raft.state import NOBODY
from tests.eventlog.raft.support.cluster import cluster_of
from tests.eventlog.raft.support.simulated import Node
from tests.eventlog.raft.support.single_node import (
    ME,
    A,
    B,
    C,
    ack,
    append,
    lead,
    node_with,
    only,
    propose,
    step,
    terms,
)

THREE = Membership((ME, A, B))


def change(node: Node, kind: ChangeKind, changed: NodeId) -> Index | None:
    return node.raft.change_membership(MembershipChange(kind, changed))


@pytest.mark.parametrize(
    ("kind", "node", "after"),
    [
        (ChangeKind.ADD_LEARNER, 4, Membership((ME, A, B), (C,))),
        (ChangeKind.ADD_VOTER, 4, Membership((ME, A, B, C))),
        (ChangeKind.REMOVE, 2, Membership((ME, B))),
        (ChangeKind.ADD_LEARNER, 2, None),
        (ChangeKind.ADD_VOTER, 2, None),
        (ChangeKind.REMOVE, 4, None),
    ],
)
def test_change_affects_at_most_one_voter(kind: ChangeKind, node: int, after: Membership | None) -> None:
    assert apply_change(THREE, MembershipChange(kind, NodeId(node))) == after


def test_learner_is_promoted_or_removed() -> None:
    with_learner = Membership((ME,), (A,))
    assert apply_change(with_learner, MembershipChange(ChangeKind.ADD_VOTER, A)) == Membership((ME, A))
    assert apply_change(with_learner, MembershipChange(ChangeKind.REMOVE, A)) == Membership((ME,))


def test_last_voter_cannot_be_removed() -> None:
    assert apply_change(Membership((ME,), (A,)), MembershipChange(ChangeKind.REMOVE, ME)) is None


def test_membership_round_trips() -> None:
    assert decode_membership(encode_membership(Membership((ME, A), (B,)))) == Membership((ME, A), (B,))


def test_truncation_reverts_membership() -> None:
    node, smaller = node_with(term=1), Membership((ME, A))
    change = Entry(Index(1), Term(1), EntryKind.CONFIGURATION, encode_membership(smaller))
    step(node, Append(A, ME, Term(1), Index(0), Term(0), Index(0), (change,)))
    assert node.raft.membership == smaller
    step(node, append(2, (0, 0), 2, sender=B))
    assert node.raft.membership == THREE


def test_new_voter_counts_once_appended() -> None:
    node = lead(node_with(voters=1))
    change(node, ChangeKind.ADD_VOTER, A)
    node.settle()
    assert node.raft.commit == 1
    step(node, ack(node, A))
    assert node.raft.commit == 2


def test_removed_voter_does_not_count() -> None:
    node = lead(node_with(voters=2))
    assert change(node, ChangeKind.REMOVE, A) == 2
    node.settle()
    assert node.raft.commit == 2


def test_learner_replicates_without_counting() -> None:
    cluster = cluster_of(2, learners=(3,))
    cluster.elect(1)
    cluster.partition([1, 3], [2])
    cluster.propose(1, "x")
    cluster.settle()
    assert terms(cluster.nodes[B]) == [1, 1]
    assert cluster.nodes[ME].raft.commit == 1


def test_only_one_change_is_pending() -> None:
    node = lead(node_with())
    assert change(node, ChangeKind.ADD_LEARNER, C)
    assert change(node, ChangeKind.REMOVE, A) is None
    step(node, ack(node, A))
    assert change(node, ChangeKind.REMOVE, A)


def test_change_waits_for_commit_in_term() -> None:
    node = lead(node_with([1]), committed=False)
    assert change(node, ChangeKind.ADD_LEARNER, C) is None
    step(node, ack(node, A))
    assert change(node, ChangeKind.ADD_LEARNER, C)


def test_only_leader_changes_membership() -> None:
    assert change(node_with(), ChangeKind.ADD_LEARNER, C) is None


def test_removed_leader_steps_down_after_commit() -> None:
    node = lead(node_with())
    change(node, ChangeKind.REMOVE, ME)
    node.settle()
    step(node, ack(node, A))
    assert (node.raft.role, node.raft.commit) == (Role.LEADER, 1)
    sent = step(node, ack(node, B))
    assert (node.raft.commit, {notice.to for notice in only(CommitNotice, sent)}) == (2, {A, B})
    assert node.raft.leader == NOBODY


def test_removed_node_never_campaigns() -> None:
    node = lead(node_with())
    change(node, ChangeKind.REMOVE, ME)
    node.settle()
    step(node, ack(node, A), ack(node, B))
    for _ in range(100):
        node.raft.tick()
    assert node.raft.role is Role.FOLLOWER


def test_uncommitted_removal_allows_campaign() -> None:
    cluster = cluster_of(2)
    cluster.elect(1)
    cluster.partition([1], [2])
    cluster.nodes[ME].raft.change_membership(MembershipChange(ChangeKind.REMOVE, ME))
    cluster.settle()
    cluster.crash(1)
    cluster.restart(1)
    cluster.heal()
    cluster.tick(100)
    assert cluster.leader() is cluster.nodes[A]
    assert cluster.nodes[A].raft.membership == Membership((A,))


def test_removed_follower_gets_no_messages() -> None:
    node = lead(node_with())
    change(node, ChangeKind.REMOVE, A)
    assert {message.to for message in step(node)} == {B}


def test_empty_node_joins_and_leads() -> None:
    cluster = cluster_of(1)
    cluster.elect(1)
    cluster.propose(1, "x")
    joined = cluster.add(2, Membership())
    leader = cluster.nodes[ME]
    for kind in (ChangeKind.ADD_LEARNER, ChangeKind.ADD_VOTER):
        cluster.settle()
        assert change(leader, kind, A)
        cluster.tick(2)
    cluster.elect(2)
    assert (joined.raft.role, joined.applied) == (Role.LEADER, [b"x"])


def test_membership_survives_restart() -> None:
    node = lead(node_with(voters=1))
    change(node, ChangeKind.ADD_LEARNER, A)
    node.settle()
    node.start(seed=2)
    assert node.raft.membership == Membership((ME,), (A,))


def test_membership_is_known_after_snapshot_index() -> None:
    history = Memberships((Index(0), THREE), [(Index(3), Membership((ME,))), (Index(7), Membership((A,)))])
    assert [history.at(Index(index)) for index in (2, 3, 6, 9)] == [THREE, *[Membership((ME,))] * 2, Membership((A,))]
    history.compact(Index(5))
    assert (history.at(Index(5)), history.current) == (Membership((ME,)), Membership((A,)))


def test_proposal_before_change_commits() -> None:
    node = lead(node_with())
    propose(node, b"x")
    change(node, ChangeKind.REMOVE, B)
    step(node, ack(node, A))
    assert node.applied == [b"x"]
