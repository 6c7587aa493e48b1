"""How a node handles its leader's messages (Raft §5.3, §7; figure 2, AppendEntries)."""

from __future__ import annotations

from slimjobs.eventlog.raft.membership import Memberships
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    ReadResponse,
    SnapshotOffer,
)
from slimjobs.eventlog.raft.state import RaftState
from slimjobs.eventlog.raft.types import Index, Membership, NodeId, Role, Term


# Figure 2, candidates: a candidate that hears from the leader of its own term becomes its follower.
def follow_leader(state: RaftState, leader: NodeId, commit: Index) -> None:
    """Follows this term's leader, notes its commit index, and restarts the election timeout."""
    if state.role is not Role.FOLLOWER or state.leader != leader:
        state.become_follower(state.term, leader)
    state.election_elapsed = 0
    state.leader_commit = max(state.leader_commit, commit)


# Figure 2, AppendEntries 2-5. Entries that are committed here equal the leader's (leader completeness). So an append
# that begins before them is not examined, and the response has the commit index.
def on_append(state: RaftState, append: Append) -> None:
    """Appends the entries if the logs agree before them."""
    follow_leader(state, append.sender, append.commit)
    log = state.log
    if append.prev_index < log.commit:
        accept(state, append.sender, log.commit)
    elif log.matches(append.prev_index, append.prev_term):
        append_missing(state, append)
        last = Index(append.prev_index + len(append.entries))
        state.commit_to(min(append.commit, last))
        accept(state, append.sender, last)
    else:
        reject(state, append)


# Figure 2, AppendEntries 3-4: truncate only at a conflict. A late append may contain entries that are already in the
# log.
def append_missing(state: RaftState, append: Append) -> None:
    """Appends the entries that are missing, and removes those that conflict."""
    missing = state.log.missing(append.entries)
    if not missing:
        return
    before = Index(missing[0].index - 1)
    if before < state.log.last_index:
        state.truncate(before)
    state.append(missing)


def accept(state: RaftState, leader: NodeId, index: Index) -> None:
    """Acknowledges that the log is equal up to `index`, once that is durable."""
    state.send(AppendResponse(state.id, leader, state.term, accepted=True, index=index))


def reject(state: RaftState, append: Append) -> None:
    """Responds that the logs differ, with a hint of where they may match."""
    hint_index, hint_term = state.log.terms.last_at_most(append.prev_index, append.prev_term)
    prev_index = append.prev_index
    state.send(AppendResponse(state.id, append.sender, state.term, False, prev_index, hint_index, hint_term))


def on_heartbeat(state: RaftState, heartbeat: Heartbeat) -> None:
    """Acknowledges the leader, and learns the commit index."""
    follow_leader(state, heartbeat.sender, heartbeat.leader_commit)
    state.commit_to(heartbeat.commit)
    state.send(HeartbeatResponse(state.id, heartbeat.sender, state.term, heartbeat.round))


def on_commit_notice(state: RaftState, notice: CommitNotice) -> None:
    """Learns of a commit without waiting for the next heartbeat."""
    follow_leader(state, notice.sender, notice.commit)
    state.commit_to(notice.commit)


# Figure 13, InstallSnapshot 6: a log that contains the snapshot's last entry needs no snapshot.
def on_snapshot_offer(state: RaftState, offer: SnapshotOffer) -> None:
    """Requests the snapshot, unless the log already reaches as far."""
    follow_leader(state, offer.sender, offer.index)
    if state.log.matches(offer.index, offer.snapshot_term):
        state.commit_to(offer.index)
    if offer.index <= state.log.commit:
        accept(state, offer.sender, state.log.commit)
    else:
        state.snapshot = offer


# Figure 13, InstallSnapshot 7-8: otherwise the snapshot replaces log, state and membership.
def restore(state: RaftState, index: Index, term: Term, membership: Membership) -> bool:
    """Replaces the log with a durable snapshot. Returns False if the log already reaches as far."""
    if state.log.matches(index, term):
        state.commit_to(index)
    is_needed = index > state.log.commit
    if is_needed:
        state.log.replace(index, term)
        state.memberships = Memberships((index, membership))
        state.disk.truncate(index)
    if state.role is Role.FOLLOWER and state.leader:
        accept(state, state.leader, state.log.commit)
    return is_needed


def on_read_response(state: RaftState, response: ReadResponse) -> None:
    """Receives the index that a read of this node must see."""
    state.reads.finish(response.read, response.index)
