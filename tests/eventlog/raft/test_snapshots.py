"""Snapshots replace a part of the log that is gone (§7, figure 13)."""

from __future__ import annotations

from slimjobs.eventlog.raft import Index, Membership, Term
from slimjobs.eventlog.raft.messages import Append, AppendResponse, SnapshotOffer
from slimjobs.eventlog.raft.progress import ProgressState
from tests.eventlog.raft.support.cluster import Cluster, cluster_of
from tests.eventlog.raft.support.simulated import Node, Snapshot
from tests.eventlog.raft.support.single_node import (
    ME,
    PLAIN,
    A,
    B,
    ack,
    append,
    cluster_with,
    heartbeat_response,
    lead,
    node_with,
    only,
    propose,
    step,
    terms,
)

THREE = Membership((ME, A, B))
TWO_AND_A_LEARNER = Membership((A, B), (ME,))


def offer_snapshot(node: Node, index: int, term: int, membership: Membership = THREE) -> list[AppendResponse]:
    """The node's responses to the offer of this snapshot, which it can fetch."""
    node.fetch = lambda _: Snapshot(Index(index), Term(term), membership, (b"state",))
    return only(AppendResponse, step(node, SnapshotOffer(A, ME, Term(9), Index(index), Term(term), membership)))


def compacted_leader() -> Node:
    node = lead(node_with())
    propose(node, *[b"x"] * 9)
    step(node, ack(node, A))
    node.compact(keep=0)
    return node


def test_snapshot_is_offered_after_compaction() -> None:
    node = compacted_leader()
    rejection = AppendResponse(B, ME, node.raft.term, accepted=False, index=node.raft.progress[B].next)
    node.raft.progress[B].become(ProgressState.PROBE)
    node.raft.progress[B].next = Index(rejection.index + 1)
    (offered,) = only(SnapshotOffer, step(node, rejection))
    assert (offered.to, offered.index, offered.snapshot_term, offered.membership) == (B, 10, 1, THREE)


def test_offer_repeats_until_restored() -> None:
    cluster, behind = cluster_with_a_follower_behind()
    cluster.blocks = [lambda message: isinstance(message, SnapshotOffer)]
    cluster.tick(3)
    assert behind.applied == []
    cluster.heal()
    cluster.tick(2)
    assert behind.applied == [b"x"] * 5


def cluster_with_a_follower_behind() -> tuple[Cluster, Node]:
    cluster = cluster_of(3)
    cluster.elect(1)
    cluster.crash(3)
    for _ in range(5):
        cluster.propose(1, "x")
    cluster.settle()
    cluster.nodes[ME].compact(keep=0)
    cluster.restart(3)
    return cluster, cluster.nodes[B]


def test_replication_resumes_after_restore() -> None:
    cluster, behind = cluster_with_a_follower_behind()
    cluster.tick(2)
    cluster.propose(1, "y")
    cluster.settle()
    assert behind.applied == [*[b"x"] * 5, b"y"]
    assert behind.raft.log.first_index == 7


def test_restore_sets_state_and_membership() -> None:
    node = node_with([1, 1], term=9)
    (response,) = offer_snapshot(node, 5, 3, TWO_AND_A_LEARNER)
    assert (response.accepted, response.index) == (True, 5)
    assert node.raft.membership == TWO_AND_A_LEARNER
    assert (node.applied, node.raft.commit, node.raft.last_index, node.raft.log.first_index) == ([b"state"], 5, 5, 6)


def test_restore_drops_log_of_equal_length() -> None:
    node = node_with([1, 1, 1], term=9)
    offer_snapshot(node, 3, 2)
    assert (node.disk.entries, node.disk.first_index) == ([], 4)
    step(node, append(9, (3, 2), 9))
    assert terms(node) == [9]


def test_restore_drops_longer_conflicting_log() -> None:
    node = node_with([1, 1, 1, 1, 1], term=9)
    offer_snapshot(node, 3, 2)
    assert (terms(node), node.raft.last_index) == ([], 3)


def test_matching_log_needs_no_snapshot() -> None:
    node = node_with([1, 1, 2, 2], term=9)
    (response,) = offer_snapshot(node, 3, 2)
    assert (response.index, node.raft.commit) == (3, 3)
    assert (terms(node), node.applied) == ([1, 1, 2, 2], [b"1@1", b"2@1", b"3@2"])


def test_snapshot_before_commit_is_ignored() -> None:
    node = node_with([1, 1, 1], term=9)
    step(node, append(9, (3, 1), commit=3))
    (response,) = offer_snapshot(node, 2, 1)
    assert (response.index, node.applied) == (3, [b"1@1", b"2@1", b"3@1"])


def test_outdated_snapshot_is_not_restored() -> None:
    node = node_with(term=9)
    step(node, append(9, (0, 0), 1, 1, commit=2))
    assert not node.raft.restored(Index(1), Term(1), THREE)
    assert node.raft.commit == 2


def test_crash_during_restore_keeps_snapshot() -> None:
    node = node_with([1, 1, 1, 1, 1], term=9)
    node.disk.publish(Snapshot(Index(3), Term(2), THREE, (b"state",)))
    node.start(seed=2)
    node.settle()
    assert (node.raft.last_index, node.raft.commit, node.applied) == (3, 3, [b"state"])
    assert node.disk.entries == []


def test_retained_log_avoids_snapshot() -> None:
    cluster, behind = cluster_with_a_follower_behind()
    cluster.nodes[ME].compact(keep=0)
    cluster.tick(2)
    cluster.crash(3)
    for _ in range(5):
        cluster.propose(1, "y")
    cluster.settle()
    cluster.nodes[ME].compact(keep=20)
    before = len(only(SnapshotOffer, cluster.sent))
    cluster.restart(3)
    cluster.tick(2)
    assert behind.applied == [*[b"x"] * 5, *[b"y"] * 5]
    assert len(only(SnapshotOffer, cluster.sent)) == before


def test_node_restarts_from_snapshot_and_log() -> None:
    node = lead(node_with(voters=1))
    for payload in (b"a", b"b", b"c"):
        propose(node, payload)
        node.settle()
        if payload == b"b":
            node.compact(keep=1)
    node.start(seed=2)
    assert (node.applied, node.raft.commit, node.raft.last_index) == ([b"a", b"b"], 3, 4)
    lead(node)
    assert node.applied == [b"a", b"b", b"c"]


def test_unknown_prev_term_triggers_snapshot() -> None:
    cluster = cluster_with([1] * 9, [], options=PLAIN)
    cluster.elect(1)
    cluster.tick(2)
    leader = cluster.nodes[ME]
    leader.compact(keep=4)
    cluster.crash(2)
    cluster.nodes[A].disk.entries.clear()
    cluster.restart(1, 2)
    cluster.elect(1)
    cluster.tick(3)
    assert cluster.nodes[A].applied == leader.applied
    assert only(SnapshotOffer, cluster.sent)


def test_no_appends_during_snapshot() -> None:
    cluster, behind = cluster_with_a_follower_behind()
    cluster.blocks = [lambda message: isinstance(message, SnapshotOffer)]
    cluster.tick(2)
    cluster.sent.clear()
    cluster.propose(1, "y")
    cluster.tick(1)
    assert not [message for message in only(Append, cluster.sent) if message.to == behind.id]


def test_restoring_follower_counts_as_active() -> None:
    node = compacted_leader()
    node.raft.progress[B].become(ProgressState.SNAPSHOT)
    node.raft.tick()
    node.raft.progress[B].silent_ticks = 5
    step(node, heartbeat_response(node, B))
    assert node.raft.progress[B].silent_ticks == 0
