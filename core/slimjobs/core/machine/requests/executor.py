"""Executes commands on the leader: decides each by its row of the table, appends its events, and holds its response."""

from __future__ import annotations

from functools import partial

import msgspec

from slimjobs.core.decide.commands import (
    CancelRun,
    Command,
    Configure,
    Deleted,
    DeleteRun,
    EditSchedule,
    RunSchedule,
    SetSchedule,
    Transferred,
    Trigger,
)
from slimjobs.core.decide.context import DecisionContext, LeaderContext
from slimjobs.core.decide.decision import Decision, Limits
from slimjobs.core.decide.errors import DiskFull, OutcomeUnknown, Refusal, Unavailable, UnavailableKind
from slimjobs.core.decide.runs.dry_run import dry_run_of
from slimjobs.core.decide.runs.stopping import run_to_stop
from slimjobs.core.decide.runs.trigger import REPEATED_WITHIN_MS
from slimjobs.core.decide.table import COMMANDS
from slimjobs.core.machine.attention.holdups import HoldupTracker
from slimjobs.core.machine.attention.listing import notices_to_dismiss
from slimjobs.core.machine.attention.missing_work import MissingWork
from slimjobs.core.machine.cluster.level_gate import LevelGate
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.cluster.reports import MemberReports
from slimjobs.core.machine.disk_gauge import DEMAND_WAIT_NS
from slimjobs.core.machine.inputs import CommandRequest, Now, Token
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.leader.finishing_runs import FinishingRuns
from slimjobs.core.machine.leader.first_instants import FirstInstants
from slimjobs.core.machine.leader.scheduler import Scheduler
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.leader.transfer import LeadershipTransfer
from slimjobs.core.machine.memory_gauge import HeldTrigger, MemoryGauge
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.requests.pending import PendingRequest, Value
from slimjobs.core.machine.requests.queries import CheckTrigger
from slimjobs.core.machine.requests.recent_retries import RecentRetries, failures_made_up_by
from slimjobs.core.machine.requests.responses import PendingResponses
from slimjobs.core.machine.requests.waiters import RunWaiters
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.machine.stepping import at_once
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.actors import RecordActors, sole_actor
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Index, Term
from slimjobs.projections.views import DryRun
lazy from slimjobs.core.decide.conditions import with_condition

_DELETION_UNCONFIRMED = Deleted(promised=False)
_AWAITS_BACKUP = Unavailable("the schedules are being restored from a backup", kind=UnavailableKind.NOT_READY)


class _DeletionWait(msgspec.Struct, frozen=True):
    """`index` and `term`: the entry that contains the deletion."""

    request: PendingRequest
    index: Index
    term: Term


class CommandExecutor:
    """`deletion_waits` has the callers that wait until the orchestrator has accepted a deletion or cancellation."""

    def __init__(
        self,
        *,
        journal: Journal,
        supervisor: Supervisor,
        members: Members,
        reports: MemberReports,
        transfer: LeadershipTransfer,
        gate: LevelGate,
        memory: MemoryGauge,
        problems: KnownProblems,
        holdups: HoldupTracker,
        finishing: FinishingRuns,
        scheduler: Scheduler,
        timetables: TimetableCache,
        responses: PendingResponses,
        outbox: Outbox,
        settings: MachineSettings,
    ) -> None:
        self.deletion_waits: RunWaiters[_DeletionWait] = RunWaiters()
        self._journal = journal
        self._supervisor = supervisor
        self._finishing = finishing
        self._scheduler = scheduler
        self._reports = reports
        self._gate = gate
        self._memory = memory
        self._responses = responses
        self._outbox = outbox
        self._timeout_ns = int(settings.request_timeout_seconds * 1e9)
        self._limits = settings.limits
        self._retries = RecentRetries(journal.state.index)
        self._waiting_for_disk: Token | None = None
        self._first_instants = FirstInstants(timetables)
        self._leader = LeaderContext(
            calendar=timetables,
            first_instants=self._first_instants.found,
            image_required=settings.image_required,
            kept_since=settings.kept_since,
            receivers=lambda: () if problems.webhooks is None else problems.webhooks.jobs.values(),
            is_selection_outdated=lambda trigger: self._retries.is_outdated(journal.state, trigger),
            limits_for_ended_runs=memory.limits_for_ended_runs,
            tight_limits=memory.tight_limits,
            memory_refusal=memory.refusal,
            decide_transfer=transfer.decide_transfer,
            decide_removal=members.decide_removal,
            find_notices=lambda command, at: notices_to_dismiss(
                journal.state, command, holdups.holdups(at), at, settings.kept_since(at)
            ),
            missing_work=lambda job, viewer: at_once(MissingWork(journal.state, viewer).summary(job)),
        )

    def on_elected(self) -> None:
        """Start to lead, with a state that has all earlier records."""
        self._retries.reset(self._journal.state.index)

    def prepare(self, command: Command, now: Now) -> bool:
        """Do one slice of a command's slow preparation, to keep each call short. True once it can be executed."""
        return type(command) is not Configure or self._first_instants.prepare(self._journal.state, command, now.wall_ms)

    def execute(self, request: PendingRequest, message: CommandRequest, now: Now) -> bool:
        """Execute a command. Returns False if it must wait for the disk, and be executed again later."""
        command, journal = message.command, self._journal
        if request.token == self._waiting_for_disk and journal.disk.is_preallocating:
            return False  # every turn of the machine asks again, and deciding a large batch takes 0.2 s
        level = journal.state.level
        refusal = (
            self._gate.refusal(command, message.actor, level)
            or self._refuse_repetition_after_jump(command, now)
            or self._settle_schedule(command, now)
        )
        decision = refusal or self._decide(command, request.token, now)
        if isinstance(decision, Decision):
            decision = self._gate.refusal(command, message.actor, level, decision.events) or decision
        if isinstance(decision, Decision) and self._finishing.deleted_by(decision.events):
            if self._finishing.end_before(decision.events, now):
                return self.execute(request, message, now)
            if journal.has_backlog(causes.ORCHESTRATOR) or self._may_wait_for_disk(request, now):
                return False
            decision = DiskFull()
        if type(command) is Configure and isinstance(decision, Decision) and not command.only_first:
            journal.configuration_due_ms = 0
        if not isinstance(decision, Decision):
            self._hold(request, decision)
        elif type(decision.result) is Transferred:
            # Respond at once. If the response were held, the next leader would get the same request, and transfer too.
            # The record reaches the successor before it takes over. On a full disk, the transfer goes unrecorded.
            journal.record(decision.events, message.cause, now.wall_ms, _actors_of(message))
            self._outbox.respond(request.token, journal.committed, decision.result)
        elif decision.events:
            return self._append(request, message, decision, now)
        elif (stopping := self._unconfirmed_stop(command, decision)) is not None:
            self._wait_for_deletion(request, stopping, journal.seal())
        else:
            self._hold(request, decision.result)
        return True

    def dry_run(self, query: CheckTrigger, token: Token, now: Now) -> DryRun | Refusal:
        """Decide a trigger without appending anything."""
        journal = self._journal
        decision = self._gate.refusal(query, None, journal.state.level) or self._decide(query.trigger, token, now)
        if not isinstance(decision, Decision):
            return decision
        if decision.events and (journal.disk.is_full or journal.quorum_lacks_space):
            return DiskFull()
        return dry_run_of(journal.state, query.trigger, decision, journal.observed, now.wall_ms)

    def _refuse_repetition_after_jump(self, command: Command, now: Now) -> OutcomeUnknown | None:
        """Refuse a repeated command if the clock has just jumped ahead.

        Its decision looks for recent changes, so that it does not undo them. After a jump, those changes look old.
        """
        jumped_ns = self._reports.jumped_ahead_ns
        if jumped_ns is None or now.monotonic_ns - jumped_ns > REPEATED_WITHIN_MS * 1_000_000:
            return None
        return OutcomeUnknown(command.new_runs()) if getattr(command, "repeated", False) else None

    # A restore adds only the schedules that are missing. One that is set before it would lose its pause.
    def _settle_schedule(self, command: Command, now: Now) -> Unavailable | None:
        """Bring a schedule up to date before it changes: it must have been restored, and have fired if it is due."""
        if not isinstance(command, SetSchedule | EditSchedule):
            return None
        if self._scheduler.awaits_backup(now):
            return _AWAITS_BACKUP
        self._scheduler.fire_one(command.schedule, now)
        return None

    def _decide(self, command: Command, token: Token, now: Now) -> Decision | Refusal:
        decide, state = COMMANDS[type(command)].decide, self._journal.state
        is_spared = partial(self._finishing.is_spared, now=now)

        def decide_within(limits: Limits) -> Decision | Refusal:
            context = DecisionContext(state, limits, now.wall_ms, self._leader, is_spared)
            decision = decide(command, context)
            return with_condition(command, decision, context) if getattr(command, "condition", None) else decision

        # The command passed the memory check before it waited for the disk. A second check would count the memory of
        # its first decision against it.
        if token == self._waiting_for_disk:
            return decide_within(self._limits)
        held = HeldTrigger(command, self._outbox.sender_of(token)) if type(command) is Trigger else None
        return self._memory.decide_new_work(decide_within, held)

    def _append(self, request: PendingRequest, message: CommandRequest, decision: Decision, now: Now) -> bool:
        command = message.command
        new_work, actors = COMMANDS[type(command)].is_new_work, _actors_of(message)
        stopping = self._unconfirmed_stop(command, decision)  # the events may remove the link to it
        made_up = failures_made_up_by(command, self._journal.state) if type(command) is RunSchedule else []
        position = self._journal.append(decision.events, message.cause, now.wall_ms, new_work=new_work, actors=actors)
        if position is None and self._may_wait_for_disk(request, now):
            self._waiting_for_disk = request.token
            return False
        if position is None:
            self._hold(request, DiskFull())
            return True
        self._retries.add(self._journal.state, command, decision.events, position.index)
        self._retries.add_make_up(made_up, position.index)
        if stopping is not None:
            self._wait_for_deletion(request, stopping, position.index)
        else:
            self._responses.hold_until_committed(request, position.index, position.term, decision.result)
        return True

    # Later requests wait behind this one, reads too. So the wait for compaction ends well before they time out.
    def _may_wait_for_disk(self, request: PendingRequest, now: Now) -> bool:
        disk, waited_ns = self._journal.disk, now.monotonic_ns + self._timeout_ns - request.until_ns
        has_demand = disk.preallocation_demand.size > 0 and not disk.is_full  # the disk's response ends the demand
        return disk.is_behind or has_demand or (disk.is_reclaiming and waited_ns < DEMAND_WAIT_NS)

    def _hold(self, request: PendingRequest, value: Value) -> None:
        self._responses.hold_read(request, self._journal.seal(), value)

    def _unconfirmed_stop(self, command: Command, decision: Decision) -> RunId | None:
        """The run that the orchestrator must agree to stop before the caller gets this result."""
        if decision.result != _DELETION_UNCONFIRMED:
            return None
        assert isinstance(command, DeleteRun | CancelRun), "no other command has the result `Deleted`"
        return run_to_stop(self._journal.state, command)

    def _wait_for_deletion(self, request: PendingRequest, run: RunId, index: Index) -> None:
        wait = _DeletionWait(request, index, self._journal.term)
        self.deletion_waits.add(request.token, run, request.until_ns, wait)

    def complete_deletions(self, now: Now) -> None:
        """Respond to the deletions that the orchestrator has accepted, or that have timed out."""
        if not self.deletion_waits:
            return
        for token, run, wait in self.deletion_waits.all():
            if self._journal.is_committed(wait.index, wait.term) and self._is_stopped(run):
                self._end_deletion_wait(token, wait, Deleted(promised=True))
        for token, run, wait in self.deletion_waits.overdue(now.monotonic_ns):
            done = self._journal.is_committed(wait.index, wait.term)
            self._end_deletion_wait(token, wait, Deleted(promised=False) if done else OutcomeUnknown((run,)))

    # An item that has ended only in an uncommitted record may still be released to run. So wait for the commit.
    def _is_stopped(self, run: RunId) -> bool:
        """Whether the orchestrator has accepted to stop a run's object, or those of all items of a group."""
        if run not in self._supervisor.desired.groups:
            return self._supervisor.deletion_accepted(run)
        group = self._journal.state.groups.get(run)
        if group is None or self._journal.has_uncommitted:
            return False
        return all(map(self._supervisor.deletion_accepted, group.running))

    def _end_deletion_wait(self, token: Token, wait: _DeletionWait, value: Value) -> None:
        self.deletion_waits.drop(token)
        self._outbox.respond(token, min(wait.index, self._journal.committed), value)


def _actors_of(message: CommandRequest) -> RecordActors:
    """The actor of a command, for its record. A run of a schedule that was started manually also names the schedule."""
    if message.actor is not None and type(message.command) is RunSchedule:
        return sole_actor(msgspec.structs.replace(message.actor, schedule=message.command.schedule))
    return sole_actor(message.actor)
