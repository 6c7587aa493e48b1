"""Checks after every call of a node that all nodes of a cluster agree on one log and its state.

What one node considers committed is committed for ever. Every other node must get the same entries and the same states,
whether it read the log or a snapshot. This checker folds the log itself, and passes each record to the others.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable

from slimjobs.core.machine.machine import Machine
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import CHAIN_START, Record, decode_record, runs_of
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunId, RunsExpired
from slimjobs.eventlog.raft import Entry, EntryKind, Index, Membership, NodeId, Raft, Role, Term, decode_membership
from slimjobs.projections.fold import apply
from slimjobs.projections.runs.listing import status_of
from slimjobs.projections.snapshot import state_hash
from slimjobs.projections.state import State
from slimjobs.projections.views import RunStatus
from tests.simulation.checkers.audit_checker import AuditChecker
from tests.simulation.checkers.cluster_log_checker import ClusterLogChecker
from tests.simulation.checkers.invariants import CheckCounter, Invariant
from tests.simulation.checkers.schedule_checker import ScheduleChecker
from tests.support.disk import SimulatedDisk, SnapshotFile


def raft_of(machine: Machine) -> Raft:
    """The node's Raft instance, which is private to the machine. Only the simulator looks into it."""
    return machine._raft


class ConsistencyChecker:
    """`entries`: all that any node ever considered committed, from index 1. `state`: their fold.

    `memberships`: all that were committed, in order. Snapshots of `corrupt` nodes are not compared.
    """

    def __init__(self) -> None:
        self.checked = CheckCounter()
        self.entries: list[Entry] = []
        self.state = State()
        self.log_checker = ClusterLogChecker(self.checked)
        self.schedule_checker = ScheduleChecker(self.checked)
        self.audit_checker = AuditChecker(self.checked)
        self.memberships: list[Membership] = [Membership()]
        self.corrupt: set[NodeId] = set()
        self.enqueued: dict[RunId, Index] = {}
        self.deleted: dict[RunId, Index] = {}
        self.expired: set[RunId] = set()
        self.leaders: dict[Term, NodeId] = {}
        self.on_read: Callable[[Record], None] = lambda record: None
        self.on_applied: Callable[[Record], None] = lambda record: None
        self.on_record: Callable[[Index, Record], None] = lambda index, record: None
        self._statuses: dict[RunId, tuple[list[Index], list[RunStatus | None]]] = {}
        self._chains: dict[Index, bytes] = {Index(0): CHAIN_START}
        self._commits: dict[tuple[NodeId, int], Index] = {}
        self._written: dict[tuple[Index, Term], bytes] = {}
        """The digest of each snapshot. A seed with large triggers writes too many megabytes to keep them whole."""

    @property
    def last_index(self) -> Index:
        """The highest index that any node knows to be committed."""
        return Index(len(self.entries))

    @property
    def membership(self) -> Membership:
        """The latest committed membership."""
        return self.memberships[-1]

    def records(self) -> list[tuple[Index, Record]]:
        """The committed records, each with its index."""
        return [(each.index, decode_record(each.payload)) for each in self.entries if each.kind is EntryKind.RECORD]

    def check_node(self, machine: Machine, disk: SimulatedDisk, generation: int) -> None:
        """Check a node after a call. `generation` numbers its processes."""
        raft = raft_of(machine)
        if raft.role is Role.LEADER:
            leader = self.leaders.setdefault(raft.term, raft.id)
            assert leader == raft.id, f"{leader} and {raft.id} lead term {raft.term}"
        before = self._commits.get((raft.id, generation), Index(0))
        assert raft.commit >= before, f"the commit of {raft.id} went back"
        if raft.commit > before:
            self._take(raft, disk, before)
            self._commits[raft.id, generation] = raft.commit
        self._check_state(machine.state, raft)

    def _take(self, raft: Raft, disk: SimulatedDisk, before: Index) -> None:
        """Compare the node's newly committed entries with `entries`, and add those that no other node had committed."""
        for index in range(before + 1, raft.commit + 1):
            self.checked.count(Invariant.SAME_STATE)
            entry = disk.view.get(Index(index))
            if index <= len(self.entries):
                held = entry is None or entry == self.entries[index - 1]
                assert held, f"{raft.id} has committed {entry}, others {self.entries[index - 1]}"
            else:
                assert entry is not None, f"{raft.id} has committed {index} and does not have it"
                self._append(entry)

    def _append(self, entry: Entry) -> None:
        assert entry.index == len(self.entries) + 1
        self.entries.append(entry)
        if entry.kind is EntryKind.CONFIGURATION:
            self.memberships.append(decode_membership(entry.payload))
        if entry.kind is EntryKind.RECORD:
            self._read(entry)

    def _read(self, entry: Entry) -> None:
        record = decode_record(entry.payload)
        assert record.at >= self.state.at or type(record.events[0]) is ClockReset, "the log's time goes back"
        self.log_checker.read(record, ())
        self.schedule_checker.read(record)
        self.audit_checker.read(record)
        self.on_read(record)
        apply(self.state, entry.index, entry.payload, record)
        self.on_applied(record)
        if record.cause != causes.RECOVER:  # no leader has written it
            self.log_checker.assert_no_idle_slot(self.state)
        self.log_checker.assert_groups_match(self.state)
        self._chains[entry.index] = self.state.chain
        for event in record.events:
            if isinstance(event, RunEnqueued):
                self.enqueued[event.run] = entry.index
            elif isinstance(event, RunDeleted):
                self.deleted[event.run] = entry.index
            elif isinstance(event, RunsExpired):
                self.expired.update(event.runs)
        for run in runs_of(record):
            indices, statuses = self._statuses.setdefault(run, ([], []))
            indices.append(entry.index)
            statuses.append(status_of(self.state, run))
        self.on_record(entry.index, record)

    def status_at(self, run: RunId, index: Index) -> RunStatus | None:
        """A run's status after the entry at this index; None if it was not in the lists."""
        indices, statuses = self._statuses.get(run, ([], []))
        position = bisect_right(indices, index)
        return statuses[position - 1] if position else None

    # A leader has applied records that are not committed yet; a deposed leader, records that may never be.
    def _check_state(self, state: State, raft: Raft) -> None:
        if state.index > raft.commit:
            assert raft.role is Role.LEADER or state.index <= raft.last_index, "more is applied than the log holds"
            return
        self.checked.count(Invariant.SAME_STATE)
        assert state.chain == self._chains.get(state.index), f"{raft.id} has another state at {state.index}"

    # Snapshots --------------------------------------------------------------------------------------------------------

    def snapshot_written(self, node: NodeId, snapshot: SnapshotFile) -> None:
        """Snapshots of the same entry must be identical on all nodes."""
        if node in self.corrupt:
            return
        self.checked.count(Invariant.SAME_STATE)
        at, digest = (snapshot.header.index, snapshot.header.term), snapshot.digest()
        assert self._written.setdefault(at, digest) == digest, f"two snapshots of {at} differ"

    def snapshot_kept(self, node: NodeId, snapshot: SnapshotFile) -> None:
        """A snapshot from which a node would start must be of committed entries."""
        if node in self.corrupt:
            return
        header = snapshot.header
        assert header.index <= self.last_index, f"a snapshot of {header.index} is published before that is committed"
        entry = self.entries[header.index - 1]
        assert (entry.term, self._chains[header.index]) == (header.term, header.chain)
        assert self._written[header.index, header.term] == snapshot.digest()

    # The end ----------------------------------------------------------------------------------------------------------

    def assert_matches(self, machine: Machine) -> None:
        """The node must have the whole log, and exactly its state."""
        self.checked.count(Invariant.SAME_STATE)
        raft = raft_of(machine)
        assert raft.commit == self.last_index, f"{raft.id} is at {raft.commit} of {self.last_index}"
        assert state_hash(machine.state) == state_hash(self.state), f"{raft.id} knows something else than the log"
