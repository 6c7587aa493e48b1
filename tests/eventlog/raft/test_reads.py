"""Linearizable reads without a log entry (thesis §6.4)."""

from __future__ import annotations

from slimjobs.eventlog.raft import Index, Options, Role, Term
from slimjobs.eventlog.raft.messages import Heartbeat, HeartbeatResponse, ReadRequest, ReadResponse
from tests.eventlog.raft.support.cluster import cluster_of
from tests.eventlog.raft.support.simulated import Node
from tests.eventlog.raft.support.single_node import (
    ME,
    A,
    B,
    ack,
    append,
    heartbeat_response,
    lead,
    node_with,
    only,
    propose,
    step,
)


def request_read(node: Node, token: int = 7) -> list[Heartbeat]:
    """Ask for a read. Returns the heartbeats that follow."""
    assert node.raft.read(token)
    return only(Heartbeat, step(node))


def test_read_waits_for_heartbeat_quorum() -> None:
    node = lead(node_with(voters=5))
    assert {heartbeat.to for heartbeat in request_read(node)} == {2, 3, 4, 5}
    step(node, heartbeat_response(node, A))
    assert node.reads == {}
    step(node, heartbeat_response(node, B))
    assert node.reads == {7: 1}


def test_earlier_heartbeat_confirms_no_read() -> None:
    node = lead(node_with())
    earlier = heartbeat_response(node, A)
    request_read(node)
    step(node, earlier)
    assert node.reads == {}


def test_read_index_is_commit_at_request() -> None:
    node = lead(node_with())
    request_read(node)
    propose(node, b"x")
    step(node, ack(node, A), heartbeat_response(node, A))
    assert (node.reads, node.raft.commit) == ({7: 1}, 2)


def test_concurrent_reads_share_a_round() -> None:
    node = lead(node_with())
    for token in (1, 2, 3):
        node.raft.read(token)
    assert len(only(Heartbeat, step(node))) == 2
    step(node, heartbeat_response(node, A))
    assert node.reads == {1: 1, 2: 1, 3: 1}


def test_lost_round_is_retried() -> None:
    node = lead(node_with())
    request_read(node)
    node.raft.tick()
    step(node, *(HeartbeatResponse(A, ME, h.term, h.round) for h in only(Heartbeat, step(node)) if h.to == A))
    assert node.reads == {7: 1}


def test_single_voter_reads_immediately() -> None:
    node = lead(node_with(voters=1))
    request_read(node)
    assert node.reads == {7: 1}


def test_read_needs_commit_in_term() -> None:
    assert not lead(node_with([1]), committed=False).raft.read(7)


def test_read_needs_known_leader() -> None:
    assert not node_with().raft.read(7)


def test_deposed_leader_fails_reads() -> None:
    node = lead(node_with())
    request_read(node)
    step(node, append(9, (1, 1)))
    assert (node.reads, node.lost_reads) == ({}, {7})


def test_isolated_leader_fails_reads() -> None:
    cluster = cluster_of(3, options=Options())
    cluster.elect(1)
    cluster.partition([1], [2, 3])
    old = cluster.nodes[ME]
    assert old.raft.read(7)
    cluster.tick(30)
    assert (old.reads, old.lost_reads, old.raft.role is Role.LEADER) == ({}, {7}, False)


def test_follower_forwards_read() -> None:
    cluster = cluster_of(3)
    cluster.elect(1)
    cluster.propose(1, "x")
    cluster.settle()
    assert cluster.nodes[B].raft.read(7)
    cluster.settle()
    assert (cluster.nodes[B].reads, cluster.nodes[B].applied) == ({7: 2}, [b"x"])


def test_forwarded_read_needs_commit_in_term() -> None:
    node = lead(node_with([1]), committed=False)
    assert only(ReadResponse, step(node, ReadRequest(A, ME, node.raft.term, 5))) == [
        ReadResponse(ME, A, node.raft.term, 5, Index(0))
    ]


def test_rejected_read_is_reported_lost() -> None:
    node = node_with(term=1)
    step(node, append(1, (0, 0)))
    node.raft.read(7)
    (request,) = only(ReadRequest, step(node))
    step(node, ReadResponse(A, ME, Term(1), request.read, Index(0)))
    assert node.lost_reads == {7}


def test_forwarded_read_is_lost_on_leader_change() -> None:
    node = node_with(term=1)
    step(node, append(1, (0, 0)))
    node.raft.read(7)
    step(node, append(2, (0, 0), sender=B))
    assert node.lost_reads == {7}


def test_read_numbers_differ_across_restarts() -> None:
    node = node_with(term=1)
    numbers = set()
    for seed in (2, 3):
        node.start(seed)
        step(node, append(1, (0, 0)))
        node.raft.read(7)
        numbers |= {request.read for request in only(ReadRequest, step(node))}
    assert len(numbers) == 2
