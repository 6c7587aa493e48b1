"""Replication: AppendEntries and the rules for leaders in figure 2, §5.3, §5.4.2, §5.5, §8."""

from __future__ import annotations

import pytest

from slimjobs.eventlog.raft import EntryKind, Index, NodeId, Options, Role, Term
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    VoteResponse,
)
from slimjobs.eventlog.raft.progress import ProgressState
from tests.eventlog.raft.support.cluster import cluster_of
from tests.eventlog.raft.support.single_node import (
    ME,
    PLAIN,
    A,
    B,
    ack,
    append,
    cluster_with,
    entries,
    heartbeat_response,
    lead,
    node_with,
    only,
    propose,
    step,
    terms,
)


def accepted(index: int, term: int) -> AppendResponse:
    return AppendResponse(ME, A, Term(term), accepted=True, index=Index(index))


# Figure 2, AppendEntries.


def test_append_with_mismatched_prev_is_rejected() -> None:
    node = node_with([1, 1])
    for prev in ((2, 2), (3, 1)):
        (response,) = only(AppendResponse, step(node, append(2, prev, 2)))
        assert not response.accepted
    assert terms(node) == [1, 1]


def test_new_entries_are_appended() -> None:
    node = node_with([1])
    assert step(node, append(2, (1, 1), 2, 2)) == [accepted(3, 2)]
    assert terms(node) == [1, 2, 2]


def test_conflict_truncates_suffix() -> None:
    node = node_with([1, 1, 1, 1])
    assert step(node, append(3, (1, 1), 2)) == [accepted(2, 3)]
    assert terms(node) == [1, 2]


def test_duplicate_append_truncates_nothing() -> None:
    node = node_with([1, 1, 1])
    assert step(node, append(1, (0, 0), 1)) == [accepted(1, 1)]
    assert terms(node) == [1, 1, 1]


def test_commit_is_capped_by_append() -> None:
    node = node_with([1, 1, 1])
    step(node, append(1, (1, 1), commit=3))
    assert node.raft.commit == 1
    step(node, append(1, (3, 1), commit=2))
    assert node.raft.commit == 2


def test_commit_never_decreases() -> None:
    node = node_with([1, 1, 1])
    step(node, append(1, (3, 1), commit=3), append(1, (3, 1), commit=1), Heartbeat(A, ME, Term(1), Index(2)))
    assert node.raft.commit == 3


def test_append_before_commit_acks_commit_index() -> None:
    node = node_with([1, 1, 1])
    step(node, append(1, (3, 1), commit=3))
    assert step(node, append(1, (1, 1), 1)) == [accepted(3, 1)]


def test_committed_entry_cannot_be_truncated() -> None:
    node = node_with([1, 1])
    step(node, append(1, (2, 1), commit=2))
    with pytest.raises(AssertionError, match="committed entry"):
        node.raft.truncate(Index(1))


def test_committed_entries_are_applied_once_in_order() -> None:
    node = node_with()
    step(node, append(1, (0, 0), 1, 1, commit=1), append(1, (2, 1), 1, commit=3))
    assert node.applied == [b"1@1", b"2@1", b"3@1"]


# §5.3, end: a rejection skips a whole term at a time.


@pytest.mark.parametrize(
    ("mine", "prev", "hint"),
    [
        ([1, 1, 1], (9, 4), (3, 1)),
        ([1, 4, 4, 4], (3, 3), (1, 1)),
        ([1, 2, 2, 5], (4, 4), (3, 2)),
        ([], (5, 2), (0, 0)),
    ],
)
def test_rejection_hints_at_last_possible_match(mine: list[int], prev: tuple[int, int], hint: tuple[int, int]) -> None:
    (response,) = only(AppendResponse, step(node_with(mine), append(9, prev)))
    assert (response.index, response.hint_index, response.hint_term) == (prev[0], *hint)


def test_leader_probes_at_hint() -> None:
    node = lead(node_with([1, 2, 2, 5, 5]), committed=False)
    rejection = AppendResponse(
        A, ME, node.raft.term, accepted=False, index=Index(5), hint_index=Index(5), hint_term=Term(4)
    )
    (probe, *_) = only(Append, step(node, rejection))
    assert (probe.prev_index, probe.prev_term) == (3, 2)


def test_divergent_tail_takes_one_probe_per_term() -> None:
    cluster = cluster_with([1] + [4] * 200, [1] + [2] * 150 + [3] * 150)
    mine, theirs = cluster.live()
    cluster.elect(1)
    assert terms(theirs) == terms(mine) == [1] + [4] * 200 + [5]
    assert len(only(Append, cluster.sent)) < 8


def test_stale_rejection_is_ignored() -> None:
    node = lead(node_with([1, 1, 1]))
    step(node, AppendResponse(A, ME, node.raft.term, accepted=False, index=Index(2)))
    assert (node.raft.progress[A].next, node.raft.progress[A].state) == (5, ProgressState.REPLICATE)


@pytest.mark.parametrize("kept", [0, 1, 3])
def test_lost_entries_are_replicated_again(kept: int) -> None:
    cluster = cluster_with([1, 1, 1], [1, 1, 1], [1, 1, 1])
    cluster.elect(1)
    follower, leader = cluster.nodes[B], cluster.nodes[ME]
    cluster.crash(B)
    del follower.disk.entries[kept:]
    cluster.restart(B)
    leader.raft.reconnected(B)
    cluster.settle()
    assert terms(follower) == [1, 1, 1, 2]
    assert leader.raft.progress[B].lost_entries
    cluster.crash(A)
    assert cluster.propose(1, "x")
    cluster.settle()
    assert leader.raft.commit == 5


def test_entries_of_old_disk_copy_are_not_committed() -> None:
    cluster = cluster_with([1, 3, 3], [1, 3, 3], [1, 3, 3])
    cluster.elect(1)
    follower, leader = cluster.nodes[B], cluster.nodes[ME]
    cluster.crash(B)
    follower.disk.entries = list(entries(1, 2, 2))
    cluster.restart(B)
    leader.raft.reconnected(B)
    cluster.tick()
    assert terms(follower) == [1, 3, 3, 4]
    assert follower.applied == leader.applied


# Figure 2, leaders; §5.4.2; §8.


def test_new_leader_broadcasts_no_op() -> None:
    node = node_with([1])
    node.raft.campaign()
    node.settle()
    sent = step(node, VoteResponse(A, ME, Term(2), granted=True))
    assert (node.log()[-1].kind, node.log()[-1].term) == (EntryKind.NO_OP, 2)
    assert {message.to for message in only(Append, sent)} == {A, B}


def test_idle_leader_sends_heartbeats() -> None:
    node = lead(node_with())
    node.raft.tick()
    assert {message.to for message in only(Heartbeat, step(node))} == {A, B}


def test_entry_commits_on_majority() -> None:
    node = lead(node_with(voters=5))
    propose(node, b"x")
    step(node, ack(node, A))
    assert node.raft.commit == 1
    step(node, ack(node, B))
    assert (node.raft.commit, node.applied) == (2, [b"x"])


def test_learner_acks_do_not_commit() -> None:
    node = lead(node_with(voters=3, learners=(4, 5), options=PLAIN), committed=False)
    step(node, ack(node, NodeId(4)), ack(node, NodeId(5)))
    assert node.raft.commit == 0


def test_old_term_entries_commit_indirectly() -> None:
    node = lead(node_with([1, 2]), committed=False)
    step(node, ack(node, A, 2), ack(node, B, 2))
    assert node.raft.commit == 0
    step(node, ack(node, A, 3))
    assert node.raft.commit == 3


def test_figure_8_old_term_entry_is_overwritten() -> None:
    cluster = cluster_with([1, 2, 4], [1, 2], [1, 2], [1], [1, 3])  # (c): the entry of term 2 is on three of five
    cluster.crash(1)
    cluster.elect(5)  # (d): node 5 wins by its later last term, and replaces it
    assert {tuple(terms(node)) for node in cluster.live()} == {(1, 3, 5)}


def test_commit_notice_follows_ack() -> None:
    node = lead(node_with())
    propose(node, b"x")
    step(node, ack(node, A))
    assert only(CommitNotice, step(node, ack(node, B))) == [CommitNotice(ME, B, node.raft.term, Index(2))]


def test_commit_notices_are_limited_per_tick() -> None:
    options = Options(pre_vote=False, check_quorum=False, one_notice_a_tick=True, heartbeat_ticks=5)
    node = lead(node_with(options=options))  # its first commit was announced at once
    propose(node, b"x")
    assert not only(CommitNotice, step(node, ack(node, A), ack(node, B)))
    assert node.raft.ticks_until_due == 1
    node.raft.tick()
    assert only(CommitNotice, step(node)) == [CommitNotice(ME, to, node.raft.term, Index(2)) for to in (A, B)]
    assert node.raft.ticks_until_due > 1


def test_stale_acks_do_not_lower_match() -> None:
    node = lead(node_with())
    propose(node, b"x")
    step(node, ack(node, A), ack(node, A, 1), ack(node, A, 1))
    assert (node.raft.commit, node.raft.progress[A].match) == (2, 2)


def test_follower_rejects_proposals() -> None:
    assert propose(node_with(), b"x") is None


def test_proposals_are_batched() -> None:
    node = lead(node_with())
    for payload in (b"x", b"y", b"z"):
        propose(node, payload)
    assert [len(m.entries) for m in only(Append, step(node))] == [3, 3]


# The window of messages in flight, and what is lost in it (§5.5).


def test_inflight_appends_are_bounded() -> None:
    node = lead(node_with(options=Options(pre_vote=False, check_quorum=False, max_inflight_entries_messages=2)))
    sent = []
    for payload in (b"1", b"2", b"3", b"4"):
        propose(node, payload)
        sent += [m for m in only(Append, step(node)) if m.to == A]
    assert [len(m.entries) for m in sent] == [1, 1]
    assert [len(m.entries) for m in only(Append, step(node, ack(node, A, 2))) if m.to == A] == [2]


def test_ack_frees_only_acked_inflights() -> None:
    node = lead(node_with(options=Options(pre_vote=False, check_quorum=False, max_inflight_entries_messages=2)))
    for payload in (b"1", b"2", b"3", b"4"):
        propose(node, payload)
        step(node)
    propose(node, b"5")
    assert [len(m.entries) for m in only(Append, step(node, ack(node, A, 2))) if m.to == A] == [3]
    propose(node, b"6")
    assert [m for m in only(Append, step(node)) if m.to == A] == []


def test_inflight_bytes_are_bounded() -> None:
    node = lead(node_with(options=Options(pre_vote=False, check_quorum=False, max_inflight_bytes=150)))
    sent = []
    for _ in range(4):
        propose(node, b"x" * 100)
        sent += [m for m in only(Append, step(node)) if m.to == A]
    assert len(sent) == 2


def test_append_size_is_bounded() -> None:
    node = lead(node_with(options=Options(pre_vote=False, check_quorum=False, max_append_bytes=100)))
    propose(node, b"x" * 60, b"x" * 40, b"x" * 500, b"x")
    assert [len(m.entries) for m in only(Append, step(node)) if m.to == A] == [2, 1, 1]


def test_lost_append_is_resent_after_heartbeat() -> None:
    cluster = cluster_of(3)
    cluster.elect(1)
    cluster.blocks = [lambda message: isinstance(message, Append) and message.to == A]
    for data in "abc":
        cluster.propose(1, data)
        cluster.settle()
    cluster.heal()
    cluster.tick(1, [1])
    assert cluster.nodes[A].applied == [b"a", b"b", b"c"]


def test_follower_catches_up_from_disk() -> None:
    cluster = cluster_of(3, options=Options(pre_vote=False, check_quorum=False, max_cached_bytes=500))
    cluster.elect(1)
    cluster.crash(2)
    for number in range(100):
        cluster.propose(1, str(number))
        cluster.settle()
    cluster.restart(2)
    cluster.tick(3)
    assert cluster.nodes[A].applied == [str(number).encode() for number in range(100)]


def test_restarted_leader_applies_from_disk() -> None:
    node = lead(node_with([1] * 300, voters=1))
    assert len(node.applied) == 300


def test_caught_up_follower_is_not_probed() -> None:
    node = lead(node_with())
    node.raft.tick()
    step(node)
    assert step(node, HeartbeatResponse(A, ME, node.raft.term), heartbeat_response(node, B)) == []


def test_entry_cache_is_bounded() -> None:
    node = lead(node_with(voters=1, options=Options(max_cached_bytes=10_000)))
    for _ in range(100):
        propose(node, *[b"x" * 100] * 10)
        node.settle()
    assert node.raft.log.in_memory(Index(1), Index(1)) is None
    assert node.raft.role is Role.LEADER
    assert node.raft.log.in_memory(Index(960), Index(1001)) is not None
