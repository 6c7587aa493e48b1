"""A leader's decisions: entries, commits, members, reads, and stepping down (Raft §5.4.2; thesis §3.10, §4, §6)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import count
from typing import cast

from slimjobs.eventlog.raft.membership import apply_change, encode_membership, majority, quorum_value
from slimjobs.eventlog.raft.messages import ReadRequest, ReadResponse, TimeoutNow
from slimjobs.eventlog.raft.progress import Progress
from slimjobs.eventlog.raft.state import NOBODY, RaftState
from slimjobs.eventlog.raft.types import Entry, EntryKind, Index, MembershipChange, NodeId, Role


# Thesis §6.4, step 1 (Raft §8): a new leader appends an empty entry at once, because it knows what is committed only
# when an entry of its own term is.
def become_leader(state: RaftState) -> None:
    """Takes the leader role, and appends the empty entry of the new term."""
    state.set_role(Role.LEADER, state.id)
    sync_progress(state)
    append(state, [(EntryKind.NO_OP, b"")])
    state.heartbeat_due = True


def sync_progress(state: RaftState) -> None:
    """Updates `progress` to have one entry for each other current member."""
    members = (*state.membership.voters, *state.membership.learners)
    last_index, known = state.log.last_index, state.progress
    state.progress = {node: known.get(node) or Progress(last_index) for node in members if node != state.id}
    if state.transferee not in state.membership.voters:
        state.transferee = NOBODY


def append(state: RaftState, payloads: Sequence[tuple[EntryKind, bytes]]) -> Index:
    """Appends entries of this term, and returns the first index. The next `ready` sends them to followers."""
    first, term = Index(state.log.last_index + 1), state.term
    indices = cast(Iterator[Index], count(first))
    entries = [Entry(index, term, kind, payload) for index, (kind, payload) in zip(indices, payloads, strict=False)]
    if entries and state.append(entries):
        sync_progress(state)
    return first


# Thesis §4.1 and its erratum of 2015: memberships change one at a time, each in force when appended, and only after an
# entry of this term is committed. Otherwise two majorities that do not overlap could both decide.
def change_membership(state: RaftState, change: MembershipChange) -> Index | None:
    """Appends the changed membership. Returns its index, or None if it cannot be now or would change nothing."""
    if state.memberships.changed_at > state.log.commit or not has_committed_in_term(state):
        return None
    membership = apply_change(state.membership, change)
    if membership is None:
        return None
    return append(state, [(EntryKind.CONFIGURATION, encode_membership(membership))])


def has_committed_in_term(state: RaftState) -> bool:
    """Whether an entry of this leader's term is committed, so that its commit index is current."""
    return state.log.term_at(state.log.commit) == state.term


# Figure 2, leaders, last rule; §5.4.2: replicas count only for entries of this term. An older entry on a majority can
# still be overwritten (figure 8), so it commits only together with a later one of this term. The leader's own disk
# counts like any other (thesis §10.2.1), and not at all if the leader is not a voter (§4.2.2).
def advance_commit(state: RaftState) -> None:
    """Commits the entries that are on the disks of a majority."""
    matches = [state.log.persisted if v == state.id else state.progress[v].match for v in state.membership.voters]
    index = Index(quorum_value(matches))
    if index > state.log.commit and state.log.term_at(index) == state.term:
        state.commit_to(index)


def on_read_request(state: RaftState, request: ReadRequest) -> None:
    """Queues a follower's read. Only a leader that has committed in its term can serve it."""
    if state.role is Role.LEADER and has_committed_in_term(state):
        state.reads.add(request.sender, request.read, state.log.commit)
    else:
        state.send(ReadResponse(state.id, request.sender, state.term, request.read, Index(0)))


# Thesis §6.4, step 3: a leader may have been deposed without knowing it. If a majority acknowledges a later heartbeat
# of its term, it was still the leader when the read arrived.
def confirm_reads(state: RaftState) -> None:
    """Completes the reads whose heartbeat round a majority has acknowledged."""
    if not state.reads.has_pending:
        return
    rounds = [
        state.reads.round if voter == state.id else state.progress[voter].round for voter in state.membership.voters
    ]
    for pending in state.reads.take_confirmed(quorum_value(rounds)):
        if pending.origin == state.id:
            state.reads.finish(pending.read, pending.index)
        else:
            state.send(ReadResponse(state.id, pending.origin, state.term, pending.read, pending.index))


# Thesis §6.2: a leader that does not hear from a majority within an election timeout steps down, so that its
# clients go elsewhere. The voters' lease lasts at least as long.
def has_quorum(state: RaftState) -> bool:
    """Whether a majority of the voters responded within the shortest election timeout."""
    limit = state.options.election_ticks
    active = [v == state.id or state.progress[v].silent_ticks < limit for v in state.membership.voters]
    return sum(active) >= majority(len(active))


# A leader without a working disk is of little use, and another node could lead. A single voter has no successor.
def is_disk_stalled(state: RaftState) -> bool:
    """Whether one write has taken a whole election timeout. Called once per tick."""
    oldest = state.disk.oldest_write
    state.stalled_ticks = state.stalled_ticks + 1 if oldest and oldest == state.stalled_write else 0
    state.stalled_write = oldest
    return state.stalled_ticks >= state.options.election_ticks and len(state.membership.voters) > 1


# Thesis §3.10: accept no new entries until the target has the whole log, then let it campaign at once.
def transfer(state: RaftState, to: NodeId) -> bool:
    """Starts a transfer to that voter, and returns whether it could. It is aborted after an election timeout."""
    if state.role is not Role.LEADER or to == state.id or to not in state.membership.voters:
        return False
    state.transferee, state.transfer_elapsed = to, 0
    transfer_if_caught_up(state)
    return True


def transfer_if_caught_up(state: RaftState) -> None:
    """Sends `TimeoutNow` to the target, if it has the whole log."""
    if state.progress[state.transferee].match == state.log.last_index:
        state.send(TimeoutNow(state.id, state.transferee, state.term))


# Thesis §4.2.2: a leader that was removed leads until its removal is committed, then steps down.
def step_down_if_removed(state: RaftState) -> None:
    """Steps down once this node's removal is committed, which `broadcast` has announced."""
    if not state.is_voter and state.memberships.changed_at <= state.log.commit:
        state.become_follower(state.term, NOBODY)


def tick(state: RaftState) -> None:
    """Counts a tick on a leader."""
    for progress in state.progress.values():
        progress.tick()
    state.heartbeat_elapsed += 1
    if state.heartbeat_elapsed >= state.options.heartbeat_ticks:
        state.heartbeat_elapsed, state.heartbeat_due = 0, True
    state.transfer_elapsed += 1
    if state.transfer_elapsed >= state.options.election_ticks:
        state.transferee = NOBODY
    if is_disk_stalled(state) or (state.options.check_quorum and not has_quorum(state)):
        state.become_follower(state.term, NOBODY)
