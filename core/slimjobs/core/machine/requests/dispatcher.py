"""Queues requests, and on the leader decides commands, serves queries and holds long polls."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator

import msgspec

from slimjobs.core.decide.archives import decide_archive
from slimjobs.core.decide.clock import decide_clock_reset
from slimjobs.core.decide.commands import (
    AddSchedule,
    CancelRun,
    Command,
    Configure,
    Deleted,
    DeleteRun,
    EndRuns,
    PauseSchedule,
    RemoveMember,
    RemoveSchedule,
    ResetClock,
    RestoreBackup,
    RestrictQueue,
    RunSchedule,
    ScheduleCommand,
    TransferLeadership,
    Transferred,
    Trigger,
    UpdateArchive,
)
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.definitions import decide_configuration
from slimjobs.core.decide.errors import SELECTION_OUTDATED, DiskFull, NoLeader, OutcomeUnknown, Refusal
from slimjobs.core.decide.runs.cancellation import decide_cancellation, decide_ending
from slimjobs.core.decide.runs.deletion import decide_deletion
from slimjobs.core.decide.runs.dry_run import dry_run_of
from slimjobs.core.decide.runs.restrictions import decide_restriction
from slimjobs.core.decide.runs.trigger import decide_trigger, previous_outcome
from slimjobs.core.decide.schedules.make_up import decide_make_up
from slimjobs.core.decide.schedules.management import (
    decide_add_schedule,
    decide_pause,
    decide_remove_schedule,
    trigger_of,
)
from slimjobs.core.decide.schedules.restore import decide_restore
from slimjobs.core.machine.cluster.level_gate import LevelGate
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.messages import ForwardedRequest
from slimjobs.core.machine.disk_gauge import DEMAND_WAIT_NS
from slimjobs.core.machine.inputs import CommandRequest, Now, QueryRequest, Token
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.leader.transfer import LeadershipTransfer
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.requests.forwarded_order import ForwardedOrder
from slimjobs.core.machine.requests.pending import PendingRequest, RequestQueue, Value, as_retry, timeout_error
from slimjobs.core.machine.requests.queries import CheckTrigger, Query, ShowCluster, ShowRun
from slimjobs.core.machine.requests.reads import Readable, read
from slimjobs.core.machine.requests.recent_retries import RecentRetries
from slimjobs.core.machine.requests.responses import PendingResponses
from slimjobs.core.machine.requests.waiters import RunWaiters
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.actors import RecordActors, sole_actor
from slimjobs.eventlog.events.cluster import LeaderTransferRequested
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.levels import blocking
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.raft import Index, NodeId, Term
from slimjobs.projections.runs.listing import status_of
from slimjobs.projections.views import RunDetail, RunStatus, Why, WhyKind

MAX_WAITING = 10_000

MAX_RUNS_PER_BATCH = 2_000
"""After so many triggered runs (some 10 ms of work) a call ends. A single longer batch is still decided at once."""

_FINAL = frozenset({RunStatus.SUCCEEDED, RunStatus.FAILED})
_OMITTED_DEFINITION = Definition()
_NO_NEW_WORK = frozenset(
    {DeleteRun, RestrictQueue, CancelRun, EndRuns, RemoveSchedule, PauseSchedule, RemoveMember, ResetClock}
    | {UpdateArchive}
)
_DELETION_UNCONFIRMED = Deleted(promised=False)


class _StatusWait(msgspec.Struct, frozen=True):
    request: PendingRequest
    until_ns: int
    query: ShowRun
    status: RunStatus


class _DeletionWait(msgspec.Struct, frozen=True):
    """`index` and `term`: the entry that contains the deletion."""

    request: PendingRequest
    index: Index
    term: Term


class RequestDispatcher:
    """All requests that have no response yet and were not forwarded to another node.

    `has_more`: the last call left requests in the queue, so another call is needed even without input.
    """

    def __init__(
        self,
        journal: Journal,
        supervisor: Supervisor,
        members: Members,
        transfer: LeadershipTransfer,
        gate: LevelGate,
        memory: MemoryGauge,
        timetables: TimetableCache,
        outbox: Outbox,
        settings: MachineSettings,
    ) -> None:
        self.responses = PendingResponses(outbox)
        self.problems = KnownProblems(settings, members.unavailable_reason, members.problems, memory.problems)
        self.memory = memory
        self.waiting: RequestQueue[PendingRequest] = RequestQueue()
        self.has_more = False
        self._journal = journal
        self._supervisor = supervisor
        self._members = members
        self._leadership = transfer
        self._gate = gate
        self._timetables = timetables
        self._outbox = outbox
        self._settings = settings
        self._timeout_ns = int(settings.request_timeout_seconds * 1e9)
        self._forwarded_order = ForwardedOrder()
        self._retries = RecentRetries(journal.state.index)
        self._status_waits: RunWaiters[_StatusWait] = RunWaiters()
        self._deletion_waits: RunWaiters[_DeletionWait] = RunWaiters()

    def submit(self, request: CommandRequest | QueryRequest, now: Now) -> None:
        """Queue a request, or refuse it if the queue is full."""
        if len(self.waiting) >= MAX_WAITING:
            self._outbox.respond(request.token, self._journal.committed, NoLeader("too many requests are waiting"))
        else:
            self.waiting.append(PendingRequest(request, now.monotonic_ns + self._timeout_ns))

    def submit_forwarded(self, message: ForwardedRequest, now: Now) -> None:
        """Queue a forwarded request, unless it is a duplicate or was overtaken."""
        if not self._forwarded_order.admit(message):
            return
        token = self._outbox.register_forwarded(message.sender, message.token)
        if token is not None:
            payload = message.payload
            if isinstance(payload, Command):
                self.submit(CommandRequest(token, payload, message.cause, message.actor), now)
            else:
                self.submit(QueryRequest(token, payload), now)

    def requeue(self, requests: Iterable[PendingRequest]) -> None:
        """Put these requests back at the front of the queue."""
        self.waiting.prepend(requests)

    def abandon(self, token: Token) -> None:
        """A caller has stopped waiting."""
        self._status_waits.drop(token)
        self._deletion_waits.drop(token)

    def abandon_forwarded(self, sender: NodeId, remote_token: int) -> None:
        """A caller of another node has stopped waiting."""
        token = self._outbox.forwarded_token(sender, remote_token)
        if token is not None and (token in self._status_waits or token in self._deletion_waits):
            self.abandon(token)
            self._outbox.unregister_forwarded(token)

    # As a leader ----------------------------------------------------------------------------------------------------

    def on_elected(self) -> None:
        """Start to lead, with a state that has all earlier records."""
        self._retries = RecentRetries(self._journal.state.index)

    def serve(self, dependencies_seen: Collection[str], now: Now) -> None:
        """Process the queue. Each command sees the effects of the ones before it.

        A command that lacks space only until writes or a compaction complete blocks the queue. After
        `MAX_RUNS_PER_BATCH` runs the rest waits for the next call, so that heartbeats are not delayed.
        """
        runs, self.has_more = 0, False
        while self.waiting:
            if runs >= MAX_RUNS_PER_BATCH:
                self.has_more = True
                return
            request = self.waiting[0]
            message = request.message
            if isinstance(message, CommandRequest):
                if not self._execute(request, message, dependencies_seen, now):
                    return
                runs += len(message.command.runs) if isinstance(message.command, (Trigger, EndRuns)) else 1
            else:
                self._read(request, message.query, dependencies_seen, now, stale=message.stale)
            self.waiting.popleft()

    def serve_queries(self, dependencies_seen: Collection[str], now: Now) -> None:
        """Serve queries only. Commands wait until enough voters have joined."""
        self.has_more = False
        for request in self.waiting.take_all():
            message = request.message
            if isinstance(message, QueryRequest):
                self._read(request, message.query, dependencies_seen, now, stale=message.stale)
            else:
                self.waiting.append(request)

    def _execute(
        self, request: PendingRequest, message: CommandRequest, dependencies_seen: Collection[str], now: Now
    ) -> bool:
        """Decide a command. False if it must wait for the disk."""
        command = message.command
        level = self._journal.state.level
        if (refusal := self._gate.refusal(command, level)) is not None:
            self._hold(request, refusal)
            return True
        if isinstance(command, TransferLeadership):
            self._transfer(request, message, command.to, now)
            return True
        decision = self.memory.decide_new_work(
            lambda limits: self._decide_command(command, limits, dependencies_seen, now)
        )
        if isinstance(decision, Decision):
            decision = self._gate.refusal(command, level, decision.events) or decision
        if not isinstance(decision, Decision):
            self._hold(request, decision)
            return True
        if not decision.events:
            if decision.result == _DELETION_UNCONFIRMED:
                self._wait_for_deletion(request, command, self._journal.seal())
            else:
                self._hold(request, decision.result)
            return True
        new_work = type(command) not in _NO_NEW_WORK
        actors = _actors_of(message)
        position = self._journal.append(decision.events, message.cause, now.wall_ms, new_work=new_work, actors=actors)
        if position is None and self._may_wait_for_disk(request, now):
            return False
        if position is None:
            self._hold(request, DiskFull())
            return True
        if type(command) is Trigger:
            self._retries.add(command, position.index)
        if type(decision.result) is Deleted and not decision.result.promised:
            self._wait_for_deletion(request, command, position.index)
        else:
            self.responses.hold_until_committed(request, position.index, position.term, decision.result)
        return True

    # Later requests wait behind this one, reads too. So the wait for compaction ends well before they time out.
    def _may_wait_for_disk(self, request: PendingRequest, now: Now) -> bool:
        disk, waited_ns = self._journal.disk, now.monotonic_ns + self._timeout_ns - request.until_ns
        return disk.is_behind or (disk.is_reclaiming and waited_ns < DEMAND_WAIT_NS)

    def _decide_command(
        self,
        command: Trigger
        | DeleteRun
        | CancelRun
        | EndRuns
        | RestrictQueue
        | UpdateArchive
        | Configure
        | ScheduleCommand
        | RestoreBackup
        | RemoveMember
        | ResetClock,
        limits: Limits,
        dependencies_seen: Collection[str],
        now: Now,
    ) -> Decision | Refusal:
        state, image_required = self._journal.state, self._settings.image_required
        match command:
            case Trigger() if self._retries.is_outdated(command):
                return previous_outcome(state, command, max(state.at, now.wall_ms)) or SELECTION_OUTDATED
            case Trigger():
                return decide_trigger(state, command, limits, dependencies_seen, image_required, now.wall_ms)
            case DeleteRun():
                return decide_deletion(state, command, dependencies_seen)
            case CancelRun():
                return decide_cancellation(state, command, dependencies_seen, self.memory.limits_for_ended_runs())
            case EndRuns():
                return decide_ending(state, command, dependencies_seen, self.memory.limits_for_ended_runs())
            case RestrictQueue():
                return decide_restriction(state, command, dependencies_seen, now.wall_ms)
            case Configure():
                return decide_configuration(state, command, dependencies_seen, self._timetables, now.wall_ms)
            case AddSchedule():
                return decide_add_schedule(state, command, limits, self._timetables, image_required, now.wall_ms)
            case RemoveSchedule():
                return decide_remove_schedule(state, command, self._timetables, now.wall_ms)
            case PauseSchedule():
                return decide_pause(state, command, self._timetables, now.wall_ms)
            case RunSchedule():
                return self._decide_schedule_run(command, limits, dependencies_seen, now)
            case RestoreBackup(expected=None) if (refusal := self.memory.refusal()) is not None:
                return refusal
            case RestoreBackup():
                return decide_restore(state, command, self._timetables, now.wall_ms)
            case RemoveMember(name):
                return self._members.decide_removal(name)
            case UpdateArchive():
                return decide_archive(state, command)
            case ResetClock():
                return decide_clock_reset(state, now.wall_ms)

    def _decide_schedule_run(
        self, command: RunSchedule, limits: Limits, dependencies_seen: Collection[str], now: Now
    ) -> Decision | Refusal:
        state, image_required = self._journal.state, self._settings.image_required

        def decide_run(trigger: Trigger) -> Decision | Refusal:
            author = state.schedules.by_id[command.schedule].overrides_author
            return decide_trigger(state, trigger, limits, dependencies_seen, image_required, now.wall_ms, author=author)

        if command.instant is not None:
            return decide_make_up(state, command, limits, self._timetables, decide_run, now.wall_ms)
        trigger = trigger_of(state, command, now.wall_ms)
        return decide_run(trigger) if isinstance(trigger, Trigger) else trigger

    # Respond at once. If the response were held, the next leader would get the same request, and transfer leadership
    # too. Its record reaches the successor before that takes over. A full disk costs the record, not the transfer.
    def _transfer(self, request: PendingRequest, message: CommandRequest, to: str, now: Now) -> None:
        result = self._leadership.request(to)
        if isinstance(result, Transferred):
            event = LeaderTransferRequested(self._settings.name, result.to)
            if event.to != event.leader and not blocking(event, self._journal.state.level):
                self._journal.record((event,), message.cause, now.wall_ms, _actors_of(message))
            self._outbox.respond(request.token, self._journal.committed, result)
        else:
            self._hold(request, result)

    def _wait_for_deletion(self, request: PendingRequest, command: Command, index: Index) -> None:
        if isinstance(command, DeleteRun | CancelRun):
            wait = _DeletionWait(request, index, self._journal.term)
            self._deletion_waits.add(request.token, command.run, request.until_ns, wait)

    def _hold(self, request: PendingRequest, value: Value) -> None:
        self.responses.hold_read(request, self._journal.seal(), value)

    def _read(
        self, request: PendingRequest, query: Query, dependencies_seen: Collection[str], now: Now, *, stale: bool
    ) -> None:
        if isinstance(query, CheckTrigger):
            self._hold_view(request, self._check_trigger(query, dependencies_seen, now), now, stale=stale)
            return
        view = self._view(query, dependencies_seen, now)
        if isinstance(query, ShowRun) and query.wait_seconds > 0 and isinstance(view, RunDetail):
            if view.row.status not in _FINAL:
                until = now.monotonic_ns + int(query.wait_seconds * 1e9)
                self._status_waits.add(
                    request.token, query.run, until, _StatusWait(request, until, query, view.row.status)
                )
                return
            view = _without_definition(view)
        self._hold_view(request, view, now, stale=stale)

    def _check_trigger(self, query: CheckTrigger, dependencies_seen: Collection[str], now: Now) -> Value:
        journal = self._journal
        decision = self._gate.refusal(query, journal.state.level) or self.memory.decide_new_work(
            lambda limits: self._decide_command(query.trigger, limits, dependencies_seen, now)
        )
        if not isinstance(decision, Decision):
            return decision
        if decision.events and (journal.disk.is_full or journal.quorum_lacks_space):
            return DiskFull()
        return dry_run_of(journal.state, query.trigger, decision)

    def _hold_view(self, request: PendingRequest, view: Value, now: Now, *, stale: bool) -> None:
        fresh = PendingRequest(request.message, now.monotonic_ns + self._timeout_ns, request.was_forwarded)
        if stale:
            self.responses.hold_stale_read(fresh, self._journal.seal(), view)
        else:
            self._hold(fresh, view)

    def _view(self, query: Readable | ShowCluster, dependencies_seen: Collection[str], now: Now) -> Value:
        if isinstance(query, ShowCluster):
            return self._members.view()
        state = self._journal.state
        view = self.memory.admit_view(read(state, query, dependencies_seen, self.problems.describe, now.wall_ms))
        if isinstance(query, ShowRun) and isinstance(view, RunDetail) and view.row.status not in _FINAL:
            return msgspec.structs.replace(view, why=(*view.why, *self._retry_reasons(query.run, view)))
        return view

    # An admitted run keeps its slot while its effects are retried, and its view shows the error. A deleted run has no
    # view, so its error is shown for the runs that wait for its slot.
    def _retry_reasons(self, run: RunId, view: RunDetail) -> Iterator[Why]:
        if (held_back := self._supervisor.held_back.get(run)) is not None:
            yield held_back
        subjects: list[tuple[RunId, tuple[str, ...]]] = [(run, ())]
        for text in next((why.ids for why in view.why if why.kind in (WhyKind.CAP, WhyKind.LIMIT)), ()):
            holder = parse_run_id(text)
            if holder is not None and holder in self._journal.state.deleted:
                subjects.append((holder, (text,)))
        for each, ids in subjects:
            error, since_ms = self._supervisor.error(each)
            if error:
                yield Why(WhyKind.RETRY, error, since_ms, ids)

    # Long polls and deletions ---------------------------------------------------------------------------------------

    @property
    def has_status_waits(self) -> bool:
        """Whether any caller waits for a change of a run's status."""
        return bool(self._status_waits)

    def notify_waiters(self, changed_runs: Collection[RunId], dependencies_seen: Collection[str], now: Now) -> None:
        """Respond to the long polls whose run has changed its status, or whose time is over."""
        if not self._status_waits:
            return
        state = self._journal.state
        for token, run, wait in self._status_waits.for_runs(changed_runs):
            if status_of(state, run) is not wait.status:
                self._end_status_wait(token, wait, dependencies_seen, now)
        for token, _, wait in self._status_waits.overdue(now.monotonic_ns):
            self._end_status_wait(token, wait, dependencies_seen, now)

    def _end_status_wait(self, token: Token, wait: _StatusWait, dependencies_seen: Collection[str], now: Now) -> None:
        self._status_waits.drop(token)
        query = msgspec.structs.replace(wait.query, wait_seconds=0.0)
        request = PendingRequest(QueryRequest(token, query), wait.request.until_ns)
        self._hold_view(request, _without_definition(self._view(query, dependencies_seen, now)), now, stale=False)

    def complete_deletions(self, now: Now) -> None:
        """Respond to the deletions that the orchestrator has accepted, or that have timed out."""
        if not self._deletion_waits:
            return
        for token, run, wait in self._deletion_waits.all():
            if self._journal.is_committed(wait.index, wait.term) and self._supervisor.deletion_accepted(run):
                self._end_deletion_wait(token, wait, Deleted(promised=True))
        for token, run, wait in self._deletion_waits.overdue(now.monotonic_ns):
            done = self._journal.is_committed(wait.index, wait.term)
            self._end_deletion_wait(token, wait, Deleted(promised=False) if done else OutcomeUnknown((run,)))

    def _end_deletion_wait(self, token: Token, wait: _DeletionWait, value: Value) -> None:
        self._deletion_waits.drop(token)
        self._outbox.respond(token, min(wait.index, self._journal.committed), value)

    # Stepping down and timeouts -------------------------------------------------------------------------------------

    def on_step_down(self) -> None:
        """Requeue long polls and held reads for the next leader. Pending deletions stay here."""
        self.requeue(
            msgspec.structs.replace(as_retry(wait.request), until_ns=wait.until_ns + self._timeout_ns)
            for _, _, wait in self._status_waits.clear()
        )
        self.requeue(self.responses.on_step_down())

    def reject_forwarded(self) -> None:
        """As a follower: reject the requests that other nodes have forwarded."""
        if self.waiting and any(self._outbox.is_forwarded(request.token) for request in self.waiting):
            for request in self.waiting.take_all():
                if self._outbox.is_forwarded(request.token):
                    self._outbox.reject_not_leader(request.token)
                else:
                    self.waiting.append(request)

    # Only the forwarding node knows whether its request is still pending: another leader may have refused it.
    def release_due(self) -> None:
        """Send the responses that are due. A request whose record was overwritten is requeued at its own node."""
        for request in reversed(self.responses.release_due(self._journal.committed, self._journal.term_at)):
            if self._outbox.is_forwarded(request.token):
                self._outbox.reject_not_leader(request.token)
            else:
                self.requeue((request,))

    def expire_requests(self, now: Now, why: Callable[[], str]) -> None:
        """Fail the requests that are still queued or unconfirmed at their deadline."""
        committed = self._journal.committed
        for request in self.waiting.take_overdue(now.monotonic_ns):
            self._outbox.respond(request.token, committed, timeout_error(request, why()))
        self.responses.expire_requests(committed, now.monotonic_ns)

    def next_deadline_ns(self) -> int | None:
        """The earliest deadline of a request."""
        deadlines = [
            *self._status_waits.deadlines(),
            *self._deletion_waits.deadlines(),
            *self.responses.deadlines(),
        ]
        if (deadline := self.waiting.deadline_ns()) is not None:
            deadlines.append(deadline)
        return min(deadlines, default=None)


def _actors_of(message: CommandRequest) -> RecordActors:
    """The actor of a command, for its record. A run of a schedule that was started manually also names the schedule."""
    if message.actor is not None and type(message.command) is RunSchedule:
        return sole_actor(msgspec.structs.replace(message.actor, schedule=message.command.schedule))
    return sole_actor(message.actor)


def _without_definition(view: Value) -> Value:
    """The view for a caller that has waited for a change (see `ShowRun`)."""
    return msgspec.structs.replace(view, definition=_OMITTED_DEFINITION) if isinstance(view, RunDetail) else view
