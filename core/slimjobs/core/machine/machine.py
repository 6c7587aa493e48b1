"""The node: one machine without I/O. `handle` takes everything that waits, and returns everything that should be done.

    inputs -> consensus -> (leader)   members, callers, supervision, time, checkpoints -> consensus -> outputs
                           (follower) requests to the leader, lists from what is committed here

It contains Raft, the state, what is wanted and seen of the world, and every timer, but no clock, no randomness and no
I/O. The trio program and the simulator both drive exactly this class.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, get_args

from slimjobs.core.machine.cluster.checkpoints import Checkpoints
from slimjobs.core.machine.cluster.compaction import Compaction
from slimjobs.core.machine.cluster.level_gate import LevelGate
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.messages import (
    BackfillMessage,
    BackfillRequest,
    BackfillResponse,
    ChunkRequest,
    ForwardedRequest,
    ForwardedResponse,
    MemberReport,
    NotLeader,
    PeerMessage,
    RequestCancelled,
    SnapshotChunk,
)
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.cluster.retention import RetentionTimer
from slimjobs.core.machine.cluster.snapshot_transfer import SnapshotTransfer
from slimjobs.core.machine.cluster.status import RaftStatus
from slimjobs.core.machine.cluster.ticker import ELECTION_TICKS, Ticker
from slimjobs.core.machine.disk_gauge import DiskGauge
from slimjobs.core.machine.inputs import (
    Abandoned,
    BackupStatus,
    CommandRequest,
    ConfigurationRefused,
    DiscoveryObserved,
    EffectEnded,
    HandOver,
    HistoryProblem,
    Input,
    JobObserved,
    MemoryMeasured,
    Now,
    PeersExpected,
    QueryRequest,
    ScalingEnded,
    Started,
    Tick,
)
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.leader.leader import Leader
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.outputs import LogMessage, Output, Stop, StopReason, WakeAt
from slimjobs.core.machine.requests.dispatcher import RequestDispatcher
from slimjobs.core.machine.requests.forwarder import Forwarder
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.supervisor.output_reads import OutputRead
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.record import UnreadableRecord, runs_of
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Entry, EntryKind, Index, NodeId, Raft, Ready, Role, Start, Term
from slimjobs.eventlog.raft.messages import Append, AppendResponse, CommitNotice, Message
from slimjobs.eventlog.storage.requests import (
    ChunkLoaded,
    ChunkSaved,
    FreeSpace,
    Load,
    Loaded,
    LoadState,
    LogStart,
    Persist,
    Persisted,
    SnapshotInstalled,
    SnapshotPublished,
    SnapshotRefused,
    StateLoaded,
    Ticket,
    VolumeUsage,
)
from slimjobs.eventlog.transport.hello import NO_BACKUP, BackupMark, Hello, PeerConnected, PeerDisconnected
from slimjobs.projections.runs.desired import desired_of
from slimjobs.projections.snapshot import restore
from slimjobs.projections.state import State

LOAD_BYTES: Final = 3 << 20
"""How much is read from the disk at once. With a third of it, a node that caught up by log waited half of the time."""

TIGHT_LOAD_BYTES: Final = 512 << 10
"""The same in a small pod. In memory, short entries take three times their size."""

APPLY_BATCH_BYTES: Final = 256 << 10
"""After applying so many bytes of entries (some 30 ms of work) a call ends, and the next one goes on."""

MAX_READY_LAG: Final = 16
"""A follower with fewer committed records to apply than this is not behind."""


class Machine:
    """A node. `founding_id` becomes the cluster's id if this node founds one. `writable_bytes`: free bytes on the disk.

    `blank`: the directory is empty and, as far as it can tell, always was. `cluster`: whose log it contains. `backup`:
    the backup that this node could bring into a new cluster. `checks_addresses`: the founding in the log has
    `checks_peer_addresses`.
    """

    def __init__(
        self,
        start: Start,
        state: State,
        writable_bytes: int,
        founding_id: str,
        settings: MachineSettings,
        blank: bool,
        cluster: str = "",
        backup: BackupMark = NO_BACKUP,
        checks_addresses: bool = False,
    ) -> None:
        self._settings = settings
        self._raft = Raft(start, ELECTION_TICKS)
        self._outbox = Outbox(start.id)
        self._disk = DiskGauge(writable_bytes, settings.request_timeout_seconds)
        self._journal = Journal(state, self._raft, self._disk)
        self._supervisor = Supervisor(desired_of(state), settings.installation)
        self._reports = MemberReports(self._raft, self._outbox, settings)
        self._members = Members(
            self._raft, self._journal, self._reports, blank, cluster, backup, settings, checks_addresses
        )
        self._ticker = Ticker(self._raft, self._members, settings.election_milliseconds)
        self._gate = LevelGate(self._raft, self._journal, self._members, settings)
        self._memory = MemoryGauge(self._journal, self._reports, self._members, settings.limits, settings.name)
        timetables = TimetableCache()
        self._dispatcher = RequestDispatcher(
            self._journal, self._supervisor, self._members, self._gate, self._memory, timetables, self._outbox, settings
        )
        self._forwarder = Forwarder(
            self._raft, self._journal, self._members, self._gate, self._dispatcher, self._outbox, settings, start.seed
        )
        self._snapshot_transfer = SnapshotTransfer(self._outbox)
        self._checkpoints = Checkpoints(self._raft, self._journal, self._outbox, settings)
        self._compaction = Compaction(
            self._raft, self._journal, self._checkpoints, self._members, self._reports, self._outbox
        )
        self._retention = RetentionTimer(
            self._journal, self._checkpoints, self._reports, self._outbox, settings.retention_days
        )
        self._leader = Leader(
            self._raft,
            self._journal,
            self._supervisor,
            self._members,
            self._reports,
            self._gate,
            self._dispatcher,
            self._checkpoints,
            self._compaction,
            self._retention,
            timetables,
            self._outbox,
            founding_id,
            settings,
        )
        self._backlog: deque[Entry] = deque()
        self._applied_bytes = 0
        self._to_load: tuple[Index, Index] | None = None
        self._touched: dict[RunId, None] = {}
        self._states_awaited = 0
        self._saving = False
        self._stopped = False
        self._leader_told: tuple[NodeId, Term] = NodeId(0), Term(0)
        self._now = Now(0, 0)
        self._is_full_turn = True
        self._wake_ns: int | None = None

    # What may be read between calls ---------------------------------------------------------------------------------

    @property
    def state(self) -> State:
        """The state, including records that are not committed yet."""
        return self._journal.state

    @property
    def settled(self) -> Index:
        """Up to here the log can be delivered from this node's disk: all of it is committed, and in `state`."""
        return self._journal.settled

    @property
    def is_leader(self) -> bool:
        """Whether this node leads and has applied everything that was written before."""
        return self._leader.may_write and not self._states_awaited

    @property
    def can_hand_over(self) -> bool:
        """Whether this node leads, and another one could take over."""
        return self._raft.role is Role.LEADER and bool(self._members.best_successor())

    @property
    def ready(self) -> bool:
        """Whether this node can serve: a caught-up voter with a leader, and a configuration in force."""
        return not self.not_ready

    @property
    def not_ready(self) -> str:
        """Why this node is not ready; empty if it is."""
        raft = self._raft
        if self._states_awaited:
            return "the state is being rebuilt"
        if self._disk.is_stalled:
            return "the disk accepts no writes: it is full or does not respond"
        if raft.leader and not raft.is_voter:
            return "this node is not a voter yet; it is still catching up"
        if not raft.leader:
            return self._members.unavailable_reason() or "no leader is known"
        if not raft.is_caught_up or raft.commit - self._journal.applied_index >= MAX_READY_LAG:
            return "this node is catching up"
        if raft.leader == raft.id and not (self.is_leader and self._members.has_enough_voters):
            return self._members.unavailable_reason() or "this node is taking over as leader"
        return "" if self.state.configured else "no configuration is active yet"

    def problems(self, now: Now) -> tuple[str, ...]:
        """This node's problems at this time, as in the status."""
        self._dispatcher.problems.wall_ms = now.wall_ms
        self._dispatcher.problems.stalled.observe(self.state, now.wall_ms)
        return self._dispatcher.problems.describe(self.state)

    @property
    def raft_status(self) -> RaftStatus:
        """Where this node stands in consensus."""
        raft = self._raft
        applied_index, voters = self._journal.applied_index, len(raft.membership.voters)
        return RaftStatus(
            raft.term, self.is_leader, bool(raft.leader), raft.last_index, raft.commit, applied_index, voters
        )

    @property
    def hello(self) -> Hello:
        """How this node introduces itself to others. The sender adds the clock."""
        return self._members.hello

    @property
    def checks_peer_addresses(self) -> bool:
        """Whether plaintext peers must connect from their own addresses, unless a setting decides that."""
        return self._members.checks_peer_addresses

    @property
    def lacks_space_for_snapshot(self) -> bool:
        """Whether the log cannot be compacted until other files of the directory make way."""
        return self._compaction.lacks_space_for_snapshot

    @property
    def backfill_peers(self) -> list[NodeId]:
        """The connected members that can be asked for their history, the leader last. None at event level 1."""
        raft = self._raft
        if self._journal.committed_level == FIRST_LEVEL:
            return []
        peers = filter(self._members.is_connected, self._members.all_nodes - {raft.id})
        return sorted(peers, key=lambda node: (node == raft.leader, node))

    def check_peer(self, hello: Hello, wall_ms: int) -> str:
        """Why this node refuses to talk to that one; empty if it accepts. `wall_ms` is this node's clock."""
        return self._members.check_peer(hello, wall_ms)

    # A call ---------------------------------------------------------------------------------------------------------

    def handle(self, inputs: Sequence[Input], now: Now) -> list[Output]:
        """Take everything that waits and decide it as one batch. Drain a `SaveSnapshot` before the next call."""
        if self._stopped:
            return []
        self._now, self._saving, self._applied_bytes = now, False, 0
        self._dispatcher.problems.wall_ms = now.wall_ms
        self._is_full_turn = self._reports.read_clock(now) or not ROUTINE_INPUTS.issuperset(map(type, inputs))
        for each in inputs:
            _TAKES[type(each)](self, each)
        if self._ticker.tick(now):
            self._is_full_turn = True
        self._turn_consensus()
        self._work(now)
        outputs = self._outbox.take(self._journal.committed_level)
        outputs.append(WakeAt(self._next_look_ns))
        return outputs

    def _work(self, now: Now) -> None:
        if self.is_leader:
            self._leader.run(self._touched, self._is_full_turn, now)
            self._touched.clear()
        elif self._raft.role is not Role.LEADER:
            self._follow()
            self._touched.clear()
        else:
            self._forwarder.forward_waiting(now)  # it leads, but may not write: it can still answer stale reads
            if self._leader.is_transferring and not self._states_awaited:
                self._leader.notify_waiters(self._touched, now)
                self._touched.clear()
        self._turn_consensus()
        self._dispatcher.complete_deletions(now)
        if self._is_full_turn or self._disk.is_reclaiming:
            self._is_full_turn = True
            self._compaction.check(now)
            self._retention.apply_if_due(now)
            self._dispatcher.problems.of_disks = self._compaction.problems
        self._checkpoints.publish()
        self._watch_disk()
        if self._is_full_turn:
            self._look_at_time()
            self._wake_ns = self._next_wake_ns()

    def _look_at_time(self) -> None:
        if self._dispatcher.problems.check_log_ahead(self.state, self._now):
            told = (
                "the log's time is ahead of this node's clock; no schedule is due and nothing expires. If the clocks "
                "of the nodes are right now, run 'slimjobs cluster reset-clock'"
            )
            seconds = (max(self.state.at, self.state.clock.backup_at) - self._now.wall_ms) // 1000
            self._outbox.outputs.append(LogMessage(told, {"seconds": seconds}, warning=True))
        self._dispatcher.expire_requests(self._now, lambda: self.not_ready)
        self._forwarder.expire_requests(self._now)
        self._reports.send_report(
            self._checkpoints.last, self._disk.is_full, self._memory.free, self._gate.accepted_level, self._now
        )

    def _follow(self) -> None:
        self._supervisor.follow()
        self._dispatcher.reject_forwarded()
        if self._ticker.found_or_campaign():
            self._outbox.outputs.append(LogMessage("cluster formed", {"node": self._settings.name}))
        self._forwarder.forward_waiting(self._now)
        self._forwarder.serve_reads(self._now)
        if self._forwarder.is_state_unavailable(self._now):
            self._reload_state()

    # Inputs ---------------------------------------------------------------------------------------------------------

    def _started(self, _: Started) -> None:
        self._check_level()

    def _nothing(self, _: Tick) -> None:
        """Nothing to do here. The call looks at everything, because `Tick` is not in `ROUTINE_INPUTS`."""

    def _said(self, said: CommandRequest | QueryRequest) -> None:
        self._dispatcher.submit(said, self._now)

    def _abandoned(self, abandoned: Abandoned) -> None:
        self._dispatcher.abandon(abandoned.token)
        self._forwarder.abandon(abandoned.token)

    def _heard(self, message: Message) -> None:
        self._raft.step(message)

    def _received(self, message: PeerMessage) -> None:
        if message.to == self._raft.id:
            _READS[type(message)](self, message)

    # A request for an earlier term may have been forwarded to another leader since, and refused there.
    def _forwarded(self, message: ForwardedRequest) -> None:
        if self._raft.role is Role.LEADER and message.term in (self._raft.term, 0):
            self._dispatcher.submit_forwarded(message, self._now)
        else:
            self._outbox.messages.append(NotLeader(self._raft.id, message.sender, message.token))

    def _answered(self, message: ForwardedResponse) -> None:
        self._forwarder.on_response(message)

    def _denied(self, message: NotLeader) -> None:
        self._forwarder.on_not_leader(message, self._now)

    def _withdrawn(self, message: RequestCancelled) -> None:
        self._dispatcher.abandon_forwarded(message.sender, message.token)

    def _piece_wanted(self, message: ChunkRequest) -> None:
        self._snapshot_transfer.on_chunk_request(message)

    def _piece(self, message: SnapshotChunk) -> None:
        self._snapshot_transfer.on_chunk(message)

    def _report(self, message: MemberReport) -> None:
        self._reports.on_report(message, self._now)
        self._gate.on_report(message)

    def _backfill(self, message: BackfillMessage) -> None:
        """The history store is outside the machine, so this is passed on."""
        self._outbox.outputs.append(message)

    def _peers_expected(self, expected: PeersExpected) -> None:
        self._members.expect(expected.peers)

    def _peer_met(self, met: PeerConnected) -> None:
        self._members.on_connected(met.hello)
        self._gate.on_connected(met.hello.node)
        self._raft.reconnected(met.hello.node)

    def _peer_lost(self, lost: PeerDisconnected) -> None:
        self._members.on_disconnected(lost)
        if lost.refused and lost.node == self._raft.leader:
            self._raft.leader_gone()

    def _hand_over(self, _: HandOver) -> None:
        self._leader.is_leaving = True

    def _observed(self, observed: JobObserved) -> None:
        if observed.watch == self._leader.watch:
            self._supervisor.observe(self.state.cluster, observed.observation)

    def _effect_ended(self, ended: EffectEnded) -> None:
        self._supervisor.ended(ended.effect, ended.outcome, self._now.monotonic_ns, self._now.wall_ms)

    def _output_read(self, result: OutputRead) -> None:
        self._supervisor.output_reads.ended(result, self._now.monotonic_ns)

    def _sighted(self, sighted: DiscoveryObserved) -> None:
        if sighted.watch == self._leader.watch:
            self._leader.services.observe(sighted.event)
            self._leader.discovery.observe(sighted.event)

    def _scaling_ended(self, ended: ScalingEnded) -> None:
        self._leader.services.on_scaled(ended.number, ended.outcome, self._now)

    def _configuration_refused(self, refused: ConfigurationRefused) -> None:
        self._dispatcher.problems.of_configuration = refused.problems

    def _backup_told(self, told: BackupStatus) -> None:
        self._dispatcher.problems.of_backups = told.problem

    def _history_problem(self, report: HistoryProblem) -> None:
        self._dispatcher.problems.of_history = report.problem

    def _memory_measured(self, measured: MemoryMeasured) -> None:
        self._memory.on_measured(measured)

    # The disk -------------------------------------------------------------------------------------------------------

    def _persisted(self, persisted: Persisted) -> None:
        self._disk.on_persisted(persisted)
        self._raft.persisted(persisted.ticket)

    def _room(self, writable_bytes: FreeSpace) -> None:
        self._disk.writable_bytes = writable_bytes.writable_bytes

    def _space(self, space: VolumeUsage) -> None:
        self._disk.on_volume_usage(space)

    def _log_start(self, start: LogStart) -> None:
        self._retention.on_log_start(start)

    def _loaded(self, loaded: Loaded) -> None:
        self._raft.loaded(loaded.entries)

    def _snapshot_published(self, published: SnapshotPublished) -> None:
        self._checkpoints.on_snapshot_done(published.index)
        self._raft.compacted(published.index, published.first_index)

    def _snapshot_refused(self, refused: SnapshotRefused) -> None:
        if self._snapshot_transfer.is_downloading(refused.index):
            self._snapshot_transfer.on_finished()
            self._compaction.on_download_failed(self._now)
        self._checkpoints.on_snapshot_done(
            refused.index
        )  # or the node wrote that one itself, as it got the log after all

    def _piece_loaded(self, piece: ChunkLoaded) -> None:
        self._snapshot_transfer.on_chunk_loaded(piece)

    def _piece_saved(self, saved: ChunkSaved) -> None:
        self._snapshot_transfer.on_chunk_saved(saved)

    def _snapshot_installed(self, installed: SnapshotInstalled) -> None:
        self._snapshot_transfer.on_finished()
        header = installed.header
        if self._raft.restored(header.index, header.term, header.membership):
            self._reload_state()

    # Callers need nothing from the disk of a mere follower. While the other nodes go on, nobody would notice that it
    # has stopped.
    def _watch_disk(self) -> None:
        if self._disk.check_stalled(self._now):
            told = (
                "the disk accepts no writes: it is full or does not respond; this node falls behind, but no data is "
                "lost"
            )
            self._outbox.outputs.append(LogMessage(told, {}, warning=True))

    # Several loads may be under way; the last one has the newest snapshot.
    def _state_loaded(self, loaded: StateLoaded) -> None:
        self._states_awaited -= 1
        if self._states_awaited:
            return
        index = loaded.header.index if loaded.header is not None else Index(0)
        self._journal.reset(restore(loaded.frames), index)
        self._supervisor.reset(desired_of(self._journal.state))
        self._raft.replay(self._journal.applied_index)
        self._check_level()

    # The old state is released first, so that there are never two in memory. Reads wait meanwhile.
    def _reload_state(self) -> None:
        self._states_awaited += 1
        self._backlog.clear()
        self._checkpoints.reset()
        self._journal.release_state()
        self._outbox.outputs.append(LoadState())

    # Consensus ------------------------------------------------------------------------------------------------------

    def _turn_consensus(self) -> None:
        self._journal.propose()
        barrier = self._dispatcher.responses.barrier_to_request()
        if barrier is not None:
            self._raft.read(barrier)
        self._look_at_role()
        while (ready := self._raft.ready()) is not None:
            self._look_at_role()
            self._carry_out(ready)
        self._apply_committed()
        self._load_more()
        self._dispatcher.release_due()

    # A truncation must be seen before anything is applied on top of the records that were cut.
    def _look_at_role(self) -> None:
        if self._leader.has_lost_leadership:
            self._leader.on_step_down()
        if self._journal.has_diverged:
            self._reload_state()
        leader = self._raft.leader, self._raft.term
        if leader == self._leader_told:
            return
        self._is_full_turn = True
        if name := self._members.name_of(self._raft.leader):
            self._leader_told = leader
            self._outbox.outputs.append(LogMessage("leader elected", {"leader": name, "term": self._raft.term}))

    def _carry_out(self, ready: Ready) -> None:
        if ready.needs_disk:
            persist = Persist(
                Ticket(ready.ticket), ready.entries, ready.hard_state, ready.truncate_after, ready.restart_after
            )
            self._disk.on_write_requested(persist)
            self._outbox.outputs.append(persist)
        self._outbox.messages.extend(ready.messages)
        if ready.load is not None:
            self._to_load = ready.load
        if ready.snapshot is not None:
            self._snapshot_transfer.on_offer(ready.snapshot)
        # Entries that are handed out while the state is being loaded are handed out again afterwards.
        if not self._states_awaited:
            self._backlog.extend(ready.committed_entries)
            self._apply_committed()
        for number, index in ready.reads:
            if number > 0:
                self._dispatcher.responses.confirm(number)
            else:
                self._forwarder.on_read_index(number, index)
        for number in ready.lost_reads:
            self._forwarder.on_read_index_lost(number)

    # A snapshot shows the state at its checkpoint, so entries committed after that wait for the next call. So does work
    # that would take long: a busy node neither hears the others nor is heard.
    def _apply_committed(self) -> None:
        while self._backlog and not self._saving and not self._stopped and self._applied_bytes < APPLY_BATCH_BYTES:
            entry = self._backlog.popleft()
            self._applied_bytes += len(entry.payload)
            self._commit(entry)

    # The disk reads faster than this node applies. Without waiting, the whole log might end up in memory.
    def _load_more(self) -> None:
        if self._to_load is not None and not self._backlog:
            self._outbox.outputs.append(Load(*self._to_load, TIGHT_LOAD_BYTES if self._memory.is_tight else LOAD_BYTES))
            self._to_load = None

    def _commit(self, entry: Entry) -> None:
        if entry.kind is not EntryKind.RECORD:
            self._pass(entry)
            return
        try:
            applied = self._journal.commit(entry)
        except UnreadableRecord as error:
            self._stop(StopReason.TOO_OLD, f"the record at index {entry.index} cannot be read: {error}")
            return
        if applied is None:
            return
        self._check_level()
        self._supervisor.commit(applied.record)
        if self.is_leader:
            self._leader.log_failures(applied.record)
        if self._dispatcher.has_status_waits:
            self._touched.update(dict.fromkeys(runs_of(applied.record)))
        self._saving = self._checkpoints.on_committed(applied)
        if difference := self._checkpoints.check_divergence(applied):
            self._stop(StopReason.STATE_DIVERGED, difference)

    def _pass(self, entry: Entry) -> None:
        """Take in a committed entry of consensus itself."""
        raft = self._raft
        if entry.kind is EntryKind.NO_OP and entry.term == raft.term and raft.role is Role.LEADER:
            self._forwarder.requeue_all()
            self._leader.on_elected(self._now)
        self._journal.applied_index = entry.index
        self._is_full_turn = True

    def _check_level(self) -> None:
        if (level := self.state.level) > (known := self._settings.event_level):
            self._stop(StopReason.TOO_OLD, f"the cluster uses event level {level}, but this node supports only {known}")

    def _stop(self, reason: StopReason, detail: str) -> None:
        self._stopped = True
        self._outbox.outputs.append(Stop(reason, detail))

    # Time -----------------------------------------------------------------------------------------------------------

    # What a routine call skipped is done with the next tick, whether or not anything comes in until then. A lone voter
    # has no ticks of its own, so it is woken for that.
    @property
    def _next_look_ns(self) -> int | None:
        if self._is_not_done:
            return self._now.monotonic_ns
        if self._is_full_turn:
            return self._wake_ns
        next_tick_ns = self._ticker.next_ns
        look_ns = next_tick_ns if self._wake_ns is None else min(self._wake_ns, next_tick_ns)
        return look_ns + self._ticker.tick_ns // 4  # if calls are frequent, one of them comes before this

    @property
    def _is_not_done(self) -> bool:
        """Whether there is something to do that no input will announce."""
        return (
            bool(self._backlog) or self._checkpoints.can_be_published or (self.is_leader and self._dispatcher.has_more)
        )

    def _next_wake_ns(self) -> int | None:
        wakes = [self._dispatcher.next_deadline_ns(), *self._forwarder.deadlines(), self._ticker.next_due_ns()]
        wakes += self._compaction.next_wake_ns, self._retention.next_wake_ns
        if self.is_leader:
            wakes.append(self._leader.next_wake_ns(self._now))
        return min((wake for wake in wakes if wake is not None), default=None)


ROUTINE_INPUTS: Final = frozenset[type[Input | PeerMessage]](
    {
        CommandRequest,
        QueryRequest,
        ForwardedRequest,
        ForwardedResponse,
        Append,
        AppendResponse,
        CommitNotice,
        Persisted,
        FreeSpace,
        MemoryMeasured,
    }
)
"""There are thousands of these per second. If a call brings nothing else and no tick is due, the rest has to wait.

Such a call skips clocks, deadlines and members, which would take most of its time. It asks to be woken at the next
tick, so nothing is more than a tick late."""

_READS: Final[Mapping[type[PeerMessage], Callable[[Machine, Any], None]]] = {
    ForwardedRequest: Machine._forwarded,
    ForwardedResponse: Machine._answered,
    NotLeader: Machine._denied,
    RequestCancelled: Machine._withdrawn,
    ChunkRequest: Machine._piece_wanted,
    SnapshotChunk: Machine._piece,
    MemberReport: Machine._report,
    BackfillRequest: Machine._backfill,
    BackfillResponse: Machine._backfill,
}
"""Messages besides those of consensus, which `Raft.step` handles.

A table lookup is three times as fast as `isinstance` or `match` on msgspec's structs, which have a metaclass."""

_TAKES: Final[Mapping[type, Callable[[Machine, Any], None]]] = {
    **dict.fromkeys(get_args(Message), Machine._heard),
    **dict.fromkeys(_READS, Machine._received),
    Started: Machine._started,
    CommandRequest: Machine._said,
    QueryRequest: Machine._said,
    Abandoned: Machine._abandoned,
    PeersExpected: Machine._peers_expected,
    PeerConnected: Machine._peer_met,
    PeerDisconnected: Machine._peer_lost,
    HandOver: Machine._hand_over,
    JobObserved: Machine._observed,
    DiscoveryObserved: Machine._sighted,
    ScalingEnded: Machine._scaling_ended,
    EffectEnded: Machine._effect_ended,
    OutputRead: Machine._output_read,
    ConfigurationRefused: Machine._configuration_refused,
    BackupStatus: Machine._backup_told,
    HistoryProblem: Machine._history_problem,
    MemoryMeasured: Machine._memory_measured,
    Tick: Machine._nothing,
    Persisted: Machine._persisted,
    FreeSpace: Machine._room,
    VolumeUsage: Machine._space,
    LogStart: Machine._log_start,
    Loaded: Machine._loaded,
    SnapshotPublished: Machine._snapshot_published,
    SnapshotRefused: Machine._snapshot_refused,
    StateLoaded: Machine._state_loaded,
    ChunkLoaded: Machine._piece_loaded,
    ChunkSaved: Machine._piece_saved,
    SnapshotInstalled: Machine._snapshot_installed,
}
