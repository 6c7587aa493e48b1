"""Drives Raft: proposes the journal's records, turns each `Ready` into outputs, and applies committed entries.

The leader applies its records before they commit. If another leader overwrites them, or a snapshot is installed, the
state is reloaded from the newest snapshot, and Raft replays the entries after it.
"""

from __future__ import annotations

from collections import deque
from typing import Final

from slimjobs.core.machine.components import Components
from slimjobs.core.machine.inputs import (
    Now,
)
from slimjobs.core.machine.outputs import Stop, StopReason
from slimjobs.eventlog.events.levels import OLDEST_LEVEL
from slimjobs.eventlog.events.record import UnreadableRecord, runs_of
from slimjobs.eventlog.events.runs import RunDeleted, RunFailed, RunId, RunSucceeded
from slimjobs.eventlog.raft import Entry, EntryKind, Index, NodeId, Ready, Role, Term
from slimjobs.eventlog.storage import requests
from slimjobs.projections.runs.desired import desired_of
from slimjobs.projections.snapshot import restore

LOAD_BYTES: Final = 3 << 20
"""The size of one read of the log. With a third of it, a node that was catching up was idle half of the time."""

TIGHT_LOAD_BYTES: Final = 512 << 10
"""The same while memory is tight. In memory, short entries take three times their size."""

APPLY_BATCH_BYTES: Final = 256 << 10
"""One call applies at most this many bytes of entries (some 30 ms of work), so that heartbeats are not delayed."""

_RUN_ENDS: Final = (RunSucceeded, RunFailed, RunDeleted)


class RaftDriver:
    """The loop around `Raft.ready`.

    `backlog`: committed entries that are not applied yet. `pending_loads`: outstanding `LoadState` requests.
    `changed_runs`: runs with newly committed events, for long polls. `is_full_pass`: the current call must do the
    periodic work; a change of the leader or the membership sets it.
    """

    def __init__(self, parts: Components) -> None:
        self._parts = parts
        self._raft, self._journal, self._leader, self._outbox = parts.raft, parts.journal, parts.leader, parts.outbox
        self.backlog: deque[Entry] = deque()
        self.changed_runs: dict[RunId, None] = {}
        self.ended_runs: list[RunId] = []
        """See `Machine`."""
        self.pending_loads = 0
        self.is_full_pass = True
        self.is_stopped = False
        self._applied_bytes = 0
        self._is_saving = False
        self._to_load: tuple[Index, Index] | None = None
        self._logged_leader: tuple[NodeId, Term] = NodeId(0), Term(0)

    @property
    def is_leader(self) -> bool:
        """Whether this node is the leader and has applied all entries of earlier terms."""
        return self._leader.may_write and not self.pending_loads

    def begin_call(self, is_full_pass: bool) -> None:
        """Reset the limits that apply to one call of the machine."""
        self.is_full_pass, self._is_saving, self._applied_bytes = is_full_pass, False, 0
        self.ended_runs.clear()

    def advance(self, now: Now) -> None:
        """Propose new records, process every `Ready`, and release the responses that are due."""
        self._journal.propose()
        if (barrier := self._parts.responses.barrier_to_request()) is not None:
            self._raft.read(barrier)
        self._check_leadership()
        while (ready := self._raft.ready()) is not None:
            self._check_leadership()
            self._process(ready, now)
        self._apply_backlog(now)
        # The disk reads faster than this node applies. Without this backpressure, the whole log might be in memory.
        if self._to_load is not None and not self.backlog:
            max_bytes = TIGHT_LOAD_BYTES if self._parts.memory.is_tight else LOAD_BYTES
            self._outbox.outputs.append(requests.Load(*self._to_load, max_bytes))
            self._to_load = None
        self._parts.dispatcher.release_due()

    # A truncation must be detected before anything is applied on top of the truncated records.
    def _check_leadership(self) -> None:
        if self._leader.has_lost_leadership:
            self._leader.on_step_down()
        if self._journal.has_diverged:
            self.reload_state()
        leader = self._raft.leader, self._raft.term
        if leader == self._logged_leader:
            return
        self.is_full_pass = True
        if name := self._parts.members.name_of(self._raft.leader):
            self._logged_leader = leader
            self._outbox.log("leader elected", leader=name, term=self._raft.term)

    def _process(self, ready: Ready, now: Now) -> None:
        parts = self._parts
        if ready.needs_disk:
            persist = requests.Persist(
                requests.Ticket(ready.ticket),
                ready.entries,
                ready.hard_state,
                ready.truncate_after,
                ready.restart_after,
            )
            parts.disk.on_write_requested(persist)
            self._outbox.outputs.append(persist)
        self._outbox.messages.extend(ready.messages)
        if ready.load is not None:
            self._to_load = ready.load
        if ready.snapshot is not None:
            parts.snapshot_transfer.on_offer(ready.snapshot)
        if not self.pending_loads:  # otherwise Raft replays these entries after the load
            self.backlog.extend(ready.committed_entries)
            self._apply_backlog(now)
        for number, index in ready.reads:
            if number > 0:
                parts.responses.confirm(number)
            else:
                parts.forwarder.on_read_index(number, index)
        for number in ready.lost_reads:
            parts.forwarder.on_read_index_lost(number)

    # A snapshot must contain the state at its checkpoint, so later entries wait for the next call.
    def _apply_backlog(self, now: Now) -> None:
        raft = self._raft
        while self.backlog and not self._is_saving and not self.is_stopped and self._applied_bytes < APPLY_BATCH_BYTES:
            entry = self.backlog.popleft()
            self._applied_bytes += len(entry.payload)
            if entry.kind is EntryKind.RECORD:
                self._apply_record(entry)
                continue
            if entry.kind is EntryKind.NO_OP and entry.term == raft.term and raft.role is Role.LEADER:
                if self._must_break_hold:
                    self._stop(StopReason.LEVEL_NOT_HELD, f"it cannot lead at level {self._journal.state.level}")
                    return
                self._parts.forwarder.requeue_all()
                self._parts.executor.on_elected()
                self._parts.holdups.on_elected(now.wall_ms)
                self._leader.on_elected(now)
            self._journal.applied_index = entry.index
            self.is_full_pass = True

    # A node refuses an old directory at its start. But with an empty one, it may have joined an old cluster since.
    @property
    def _must_break_hold(self) -> bool:
        state = self._journal.state
        return self._parts.settings.hold_event_level and bool(state.cluster) and state.level < OLDEST_LEVEL

    def _apply_record(self, entry: Entry) -> None:
        try:
            applied = self._journal.commit(entry)
        except UnreadableRecord as error:
            self._stop(StopReason.TOO_OLD, f"the record at index {entry.index} cannot be read: {error}")
            return
        if applied is None:
            return
        parts = self._parts
        self.check_level()
        parts.supervisor.commit(applied.record)
        if self.is_leader:
            self._leader.log_failures(applied.record)
        self.ended_runs += [event.run for event in applied.record.events if isinstance(event, _RUN_ENDS)]
        if parts.queries.status_waits:
            self.changed_runs.update(dict.fromkeys(runs_of(applied.record)))
        self._is_saving = parts.checkpoints.on_committed(applied, parts.compaction.is_snapshot_premature)
        if difference := parts.checkpoints.check_divergence(applied):
            self._stop(StopReason.STATE_DIVERGED, difference)

    def reload_state(self) -> None:
        """Rebuild the state from the disk. The old one is released first, so that there are never two in memory."""
        self.pending_loads += 1
        self.backlog.clear()
        self._parts.checkpoints.reset()
        self._journal.release_state()
        self._outbox.outputs.append(requests.LoadState())

    def on_state_loaded(self, loaded: requests.StateLoaded, _: Now) -> None:
        """Restore the state. Of several outstanding loads only the last counts, since it has the newest snapshot."""
        self.pending_loads -= 1
        if self.pending_loads:
            return
        self._journal.reset(restore(loaded.frames), Index(0) if loaded.header is None else loaded.header.index)
        self._parts.supervisor.reset(desired_of(self._journal.state))
        self._raft.replay(self._journal.applied_index)
        self.check_level()

    def check_level(self) -> None:
        """Stop the node if it does not support the cluster's event level."""
        if (level := self._journal.state.level) > (known := self._parts.settings.event_level):
            self._stop(StopReason.TOO_OLD, f"the cluster uses event level {level}, but this node supports only {known}")

    def _stop(self, reason: StopReason, detail: str) -> None:
        self.is_stopped = True
        self._outbox.outputs.append(Stop(reason, detail))
