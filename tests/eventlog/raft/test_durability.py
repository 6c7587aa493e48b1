"""Nothing is sent before it is durable, writes overlap, and no crash takes back what was sent."""

from __future__ import annotations

from slimjobs.eventlog.raft import HardState, Index, Options, Ready, Role, Term
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    Heartbeat,
    HeartbeatResponse,
    VoteRequest,
    VoteResponse,
)
from tests.eventlog.raft.support.simulated import Node
from tests.eventlog.raft.support.single_node import (
    ME,
    A,
    B,
    ack,
    append,
    lead,
    node_with,
    only,
    propose,
    step,
    terms,
    vote_request,
)


def writes(node: Node) -> list[Ready]:
    return [work for work in node.work if isinstance(work, Ready)]


def test_vote_is_sent_after_sync() -> None:
    node = node_with()
    node.raft.step(vote_request(3))
    node.drain()
    assert node.outbox == []
    assert [write.hard_state for write in writes(node)] == [HardState(Term(3), A)]
    assert step(node) == [VoteResponse(ME, A, Term(3), granted=True)]


def test_ack_is_sent_after_sync() -> None:
    node = node_with(term=1)
    node.raft.step(append(1, (0, 0), 1))
    node.drain()
    assert node.outbox == []
    assert only(AppendResponse, step(node))[0].index == 1


def test_repeated_append_is_acked_once_after_sync() -> None:
    node = node_with(term=1)
    for _ in range(2):
        node.raft.step(append(1, (0, 0), 1))
        node.drain()
    assert node.outbox == []
    assert [response.index for response in only(AppendResponse, step(node))] == [1]


def test_held_responses_are_bounded() -> None:
    node = node_with(term=1)
    node.raft.step(append(2, (0, 0), 1))  # neither the new term nor the entry is durable
    for number in range(1, 100):
        node.drain()
        node.raft.step(Heartbeat(A, ME, Term(2), Index(0), round=number))
        node.raft.step(append(2, (1, 1)))
    assert node.outbox == []
    sent = step(node)
    assert [response.index for response in only(AppendResponse, sent)] == [1]
    assert [response.round for response in only(HeartbeatResponse, sent)] == [99]


def test_rejection_waits_only_for_the_term() -> None:
    node = node_with(term=1)
    node.raft.step(append(1, (0, 0), 1))
    node.drain()
    node.raft.step(append(1, (9, 1)))
    node.drain()
    assert [response.accepted for response in only(AppendResponse, node.outbox)] == [False]


def test_heartbeat_response_does_not_wait_for_entries() -> None:
    node = node_with(term=1)
    node.raft.step(append(1, (0, 0), 1))
    node.drain()
    node.raft.step(Heartbeat(A, ME, Term(1), Index(0), round=4))
    node.drain()
    assert node.outbox == [HeartbeatResponse(ME, A, Term(1), round=4)]


def test_own_vote_counts_after_sync() -> None:
    node = node_with(voters=1)
    node.raft.campaign()
    node.drain()
    roles = [node.raft.role]
    node.settle()
    assert [*roles, node.raft.role] == [Role.CANDIDATE, Role.LEADER]


def test_vote_requests_are_sent_after_sync() -> None:
    node = node_with()
    node.raft.campaign()
    node.drain()
    assert node.outbox == []
    assert len(only(VoteRequest, step(node))) == 2


def test_leader_replicates_while_writing() -> None:
    node = lead(node_with())
    propose(node, b"x")
    node.drain()
    assert {message.to for message in only(Append, node.outbox)} == {A, B}


def test_leader_counts_itself_after_sync() -> None:
    node = lead(node_with())
    propose(node, b"x")
    node.drain()
    node.raft.step(ack(node, A))
    assert node.raft.commit == 1
    node.settle()
    assert node.raft.commit == 2


def test_followers_commit_without_leader_disk() -> None:
    node = lead(node_with())
    propose(node, b"x")
    node.drain()
    node.raft.step(ack(node, A))
    node.raft.step(ack(node, B))
    node.drain()
    assert (node.raft.commit, node.applied) == (2, [b"x"])


def test_ticket_covers_earlier_writes() -> None:
    node = lead(node_with(voters=1))
    for payload in (b"x", b"y", b"z"):
        propose(node, payload)
        node.drain()
    tickets = [write.ticket for write in writes(node)]
    assert len(tickets) == 3
    node.raft.persisted(tickets[1])
    assert node.raft.commit == 3
    node.raft.persisted(tickets[2])
    assert node.raft.commit == 4


def test_entries_are_submitted_once() -> None:
    node = lead(node_with(voters=1))
    propose(node, b"x")
    first, second = node.raft.ready(), node.raft.ready()
    assert first is not None
    assert [entry.payload for entry in first.entries] == [b"x"]
    assert second is None


def test_truncated_entries_never_become_durable() -> None:
    node = node_with(term=1)
    node.raft.step(append(1, (0, 0), 1, 1, 1))
    node.drain()
    node.raft.step(append(2, (1, 1), 2, sender=B))
    node.drain()
    first, second = writes(node)
    node.disk.persist(first)
    node.raft.persisted(first.ticket)
    assert node.raft.log.persisted == 1
    assert (second.truncate_after, [entry.term for entry in second.entries]) == (1, [2])


def test_ack_of_truncated_entries_is_dropped() -> None:
    node = node_with(term=1)
    node.raft.step(append(1, (0, 0), 1, 1, 1))
    node.drain()
    responses = step(node, append(2, (1, 1), 2, sender=B))
    assert [(response.to, response.index) for response in only(AppendResponse, responses)] == [(B, 2)]


def test_unsubmitted_entries_need_no_truncation() -> None:
    node = node_with([1], term=1)
    node.raft.step(append(1, (1, 1), 1, 1))
    node.raft.step(append(2, (1, 1), 2, sender=B))
    node.drain()
    (write,) = writes(node)
    assert (write.truncate_after, [entry.term for entry in write.entries]) == (None, [2])


def test_term_and_vote_survive_crash() -> None:
    node = node_with()
    step(node, vote_request(3, sender=A))
    node.start(seed=2)
    assert step(node, vote_request(3, (9, 9), sender=B)) == [VoteResponse(ME, B, Term(3), granted=False)]


def test_unsynced_entries_are_lost_unacked() -> None:
    node = node_with(term=1)
    step(node, append(1, (0, 0), 1))
    node.raft.step(append(1, (1, 1), 1))
    node.drain()
    node.start(seed=2)
    assert terms(node) == [1]
    assert node.outbox == []


def test_leader_steps_down_on_stalled_disk() -> None:
    node = lead(node_with(options=Options(pre_vote=False)))
    propose(node, b"x")
    node.drain()
    for _ in range(node.options.election_ticks + 1):
        assert node.raft.role is Role.LEADER
        node.raft.tick()
        node.drain()
        for voter in (A, B):
            node.raft.step(HeartbeatResponse(voter, ME, node.raft.term))
    assert node.raft.role is Role.FOLLOWER


def test_single_voter_waits_for_its_disk() -> None:
    node = lead(node_with(voters=1))
    propose(node, b"x")
    node.drain()
    for _ in range(100):
        node.raft.tick()
    assert node.raft.role is Role.LEADER


def test_ready_without_write_needs_no_disk() -> None:
    node = lead(node_with())
    node.raft.tick()
    ready = node.raft.ready()
    assert ready is not None
    assert not ready.needs_disk
    assert ready.messages


def test_stale_loaded_entries_are_ignored() -> None:
    node = node_with([1, 1, 1], term=1)
    node.raft.step(append(1, (3, 1), commit=2))
    node.drain()
    stale = node.disk.load(Index(1), Index(3), 3)
    node.raft.step(append(2, (2, 1), 2, commit=2, sender=B))
    node.raft.loaded(stale)
    node.drain()
    assert node.applied == []
    node.settle()
    assert node.applied == [b"1@1", b"2@1"]
