"""Founding a log, replaying it, and the hints `leader_gone` and `ticks_until_due`."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import (
    EntryKind,
    HardState,
    Index,
    Membership,
    NodeId,
    Options,
    Raft,
    Ready,
    Role,
    Start,
    Term,
    decode_membership,
)
from slimjobs.eventlog.raft.messages import Heartbeat, PreVoteRequest, PreVoteResponse
from tests.eventlog.raft.support.single_node import ME, A

NOT_FOUNDED = Start(id=ME, seed=1, membership=Membership())
FINE_TICKS = Options(election_ticks=100, heartbeat_ticks=10)


def drain(raft: Raft) -> list[Ready]:
    """Everything that the core returns, with each write made durable at once."""
    out = []
    while (ready := raft.ready()) is not None:
        out.append(ready)
        if ready.needs_disk:
            raft.persisted(ready.ticket)
    return out


def test_node_without_log_never_campaigns() -> None:
    raft = Raft(NOT_FOUNDED, Options())
    for _ in range(100):
        raft.tick()
    raft.campaign()
    assert raft.role is Role.FOLLOWER
    assert not drain(raft)


def test_founder_writes_membership_then_leads() -> None:
    raft = Raft(NOT_FOUNDED, Options())
    raft.found()
    first = raft.ready()
    assert first is not None
    assert first.hard_state == HardState(Term(1), NodeId(0)), "a crash before the entry leaves a node that never voted"
    assert [(entry.index, entry.term, entry.kind) for entry in first.entries] == [(1, 1, EntryKind.CONFIGURATION)]
    assert decode_membership(first.entries[0].payload) == Membership((ME,))
    raft.persisted(first.ticket)
    raft.campaign()
    drain(raft)
    assert raft.role is Role.LEADER
    assert raft.term == 2
    assert raft.commit == 2


def test_log_is_founded_once() -> None:
    raft = Raft(NOT_FOUNDED, Options())
    raft.found()
    with pytest.raises(AssertionError, match="once"):
        raft.found()


def test_replay_returns_committed_entries_again() -> None:
    raft = Raft(NOT_FOUNDED, Options())
    raft.found()
    drain(raft)
    raft.campaign()
    drain(raft)
    raft.propose([(EntryKind.RECORD, b"a"), (EntryKind.RECORD, b"b")])
    assert [entry.index for ready in drain(raft) for entry in ready.committed_entries] == [3, 4]
    raft.replay(Index(1))
    assert [entry.index for ready in drain(raft) for entry in ready.committed_entries] == [2, 3, 4]


def follower() -> Raft:
    """One of three voters, which follows a leader."""
    start = Start(id=ME, seed=7, membership=Membership((ME, A, NodeId(3))), hard_state=HardState(Term(2), A))
    raft = Raft(start, FINE_TICKS)
    raft.step(Heartbeat(A, ME, Term(2), Index(0)))
    drain(raft)
    return raft


def test_leader_gone_speeds_up_campaign() -> None:
    raft = follower()
    raft.leader_gone()
    assert raft.ticks_until_due <= 2 * FINE_TICKS.heartbeat_ticks
    for _ in range(raft.ticks_until_due):
        raft.tick()
    sent = [message for ready in drain(raft) for message in ready.messages]
    assert {message.to for message in sent if isinstance(message, PreVoteRequest)} == {A, NodeId(3)}


def test_leader_gone_ends_lease() -> None:
    raft, other = follower(), NodeId(3)
    request = PreVoteRequest(other, ME, Term(3), Index(0), Term(0))
    raft.step(request)
    assert not drain(raft)
    raft.leader_gone()
    raft.step(request)
    responses = [message for ready in drain(raft) for message in ready.messages]
    assert responses == [PreVoteResponse(ME, other, Term(3), granted=True)]


def test_heartbeat_cancels_leader_gone() -> None:
    raft = follower()
    raft.leader_gone()
    raft.step(Heartbeat(A, ME, Term(2), Index(0)))
    for _ in range(FINE_TICKS.election_ticks - 1):
        raft.tick()
    assert raft.role is Role.FOLLOWER


def test_no_output_before_tick_is_due() -> None:
    raft = follower()
    while raft.ticks_until_due > 1:
        raft.tick()
        assert not drain(raft)
    raft.tick()
    assert drain(raft)
