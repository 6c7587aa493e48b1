"""How a leader replicates its log (Raft §5.3, §7): appends, snapshots, heartbeats, and their responses."""

from __future__ import annotations

from slimjobs.eventlog.raft import leader
from slimjobs.eventlog.raft.messages import (
    Append,
    AppendResponse,
    CommitNotice,
    Heartbeat,
    HeartbeatResponse,
    SnapshotOffer,
)
from slimjobs.eventlog.raft.progress import Progress, ProgressState
from slimjobs.eventlog.raft.state import RaftState
from slimjobs.eventlog.raft.types import Entry, Index, NodeId


def broadcast(state: RaftState) -> None:
    """Sends every follower what it may get now. Called once for all inputs that arrived together."""
    if state.reads.round_due:
        state.reads.round += 1
        state.heartbeat_due = True
    for node, progress in state.progress.items():
        if state.heartbeat_due:
            commit = min(state.log.commit, progress.match)
            state.send(Heartbeat(state.id, node, state.term, commit, state.reads.round, state.log.commit))
        replicate(state, node, progress)
    state.heartbeat_due = False
    leader.confirm_reads(state)
    leader.step_down_if_removed(state)


def replicate(state: RaftState, node: NodeId, progress: Progress) -> None:
    """Sends a follower as many entries as its window allows, and a probe if one is due.

    If no append has told it the latest commit index, it also gets a `CommitNotice`.
    """
    while progress.next <= state.log.last_index and progress.may_send_entries(state.options):
        entries = next_entries(state, progress)
        if not entries or not send_append(state, node, progress, entries):
            break
    if progress.probe_due:
        send_append(state, node, progress, ())
    if has_new_commit(state, progress) and may_send_notice(state, progress):
        progress.sent_commit, progress.notice_sent = min(state.log.commit, progress.match), True
        state.send(CommitNotice(state.id, node, state.term, progress.sent_commit))


# While commits follow each other, each append announces the one before, and a read brings its own commit index. So one
# notice per tick may be enough, and saves work on both sides. A removed leader always announces its last commit.
def may_send_notice(state: RaftState, progress: Progress) -> bool:
    """Whether a follower may get a commit notice now."""
    return not (state.options.one_notice_a_tick and progress.notice_sent and state.is_voter)


def has_new_commit(state: RaftState, progress: Progress) -> bool:
    """Whether the follower has committed entries that it does not know to be committed."""
    return min(state.log.commit, progress.match) > progress.sent_commit


def notice_pending(state: RaftState) -> bool:
    """Whether a follower is due a commit notice at the next tick."""
    return any(has_new_commit(state, progress) for progress in state.progress.values())


def next_entries(state: RaftState, progress: Progress) -> tuple[Entry, ...]:
    """The next entries to send, within the size limit; none if they have to be loaded first."""
    available = state.log.in_memory(progress.next, state.log.last_index)
    if available is None:
        request_load(state, progress)
        return ()
    size, fitting = 0, 0
    for entry in available:
        size += len(entry.payload)
        if size > state.options.max_append_bytes and fitting:
            break
        fitting += 1
    return tuple(available[:fitting])


def request_load(state: RaftState, progress: Progress) -> None:
    """Asks the disk for the entries that a follower needs next.

    This is skipped while the follower is not known to match the log. If the entries are compacted, a probe becomes due
    instead.
    """
    if progress.next < state.log.first_index:
        progress.probe_due = True
    elif progress.state is ProgressState.REPLICATE:
        state.pending_loads.append(state.log.to_load(progress.next, state.log.last_index))


# Raft §5.3: an append names the entry before its first one. §7: if that entry is gone, the follower needs a snapshot.
def send_append(state: RaftState, node: NodeId, progress: Progress, entries: tuple[Entry, ...]) -> bool:
    """Sends an append and returns True, or offers a snapshot if the log no longer reaches back far enough."""
    prev_index = Index(progress.next - 1)
    prev_term = state.log.term_at(prev_index)
    if progress.state is ProgressState.SNAPSHOT or prev_term is None:
        offer_snapshot(state, node, progress)
        return False
    commit, last = state.log.commit, Index(prev_index + len(entries))
    state.send(Append(state.id, node, state.term, prev_index, prev_term, commit, entries))
    progress.sent(last, sum([len(entry.payload) for entry in entries]))
    progress.sent_commit = max(progress.sent_commit, min(commit, last))
    return True


def offer_snapshot(state: RaftState, node: NodeId, progress: Progress) -> None:
    """Offers the newest snapshot. This repeats with every heartbeat response until the follower has it."""
    if progress.state is not ProgressState.SNAPSHOT:
        progress.become(ProgressState.SNAPSHOT)
    progress.probe_due = False
    log = state.log
    membership = state.memberships.at(log.snapshot_index)
    state.send(SnapshotOffer(state.id, node, state.term, log.snapshot_index, log.snapshot_term, membership))


def on_append_response(state: RaftState, response: AppendResponse) -> None:
    """Records how far a follower's log is, or where to probe next."""
    progress = state.progress.get(response.sender)
    if progress is None:
        return
    progress.silent_ticks = 0
    if not response.accepted:
        progress.rejected(response.index, find_conflict(state, response))
        return
    progress.accepted(response.index)
    if progress.state is not ProgressState.REPLICATE and state.log.term_at(progress.match) is not None:
        progress.become(ProgressState.REPLICATE)
    leader.advance_commit(state)
    if response.sender == state.transferee:
        leader.transfer_if_caught_up(state)


def find_conflict(state: RaftState, rejection: AppendResponse) -> Index:
    """The last index where both logs may match.

    A hint with term 0 means that the follower has compacted its log up to the hint's index, so that part is committed.
    """
    if rejection.hint_term == 0:
        return rejection.hint_index
    return state.log.terms.last_at_most(rejection.hint_index, rejection.hint_term)[0]


# An append may be lost, and all that were streamed after it are then useless. So a follower that responds and is behind
# gets a probe. If it is only slow, the probe does no harm.
def on_heartbeat_response(state: RaftState, response: HeartbeatResponse) -> None:
    """Marks the follower as active, probes it if it is behind, and confirms reads."""
    progress = state.progress.get(response.sender)
    if progress is None:
        return
    progress.silent_ticks = 0
    progress.round = max(progress.round, response.round)
    progress.probe_due = progress.match < state.log.last_index or progress.state is not ProgressState.REPLICATE
    leader.confirm_reads(state)
