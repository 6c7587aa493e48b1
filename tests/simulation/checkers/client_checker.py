"""Checks every response of every node against the log, at once and whenever the log grows.

- An acknowledged trigger is in the log, and one that was refused never is.
- A read shows exactly the state at the index that it names. That index is not before anything that was acknowledged
  when the read began.
- No caller waits longer than its timeout plus an election, measured by the clock of its node while that node runs.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from slimjobs.core.decide import commands, errors
from slimjobs.core.machine.inputs import Token
from slimjobs.core.machine.outputs import Response
from slimjobs.core.machine.requests.queries import ListRuns, Query, ShowCluster, ShowRun
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunId, parse_run_id
from slimjobs.eventlog.raft import Index
from slimjobs.projections.views import RunDetail, RunPage
from tests.simulation.checkers.consistency_checker import ConsistencyChecker
from tests.simulation.checkers.invariants import Invariant
from tests.simulation.engine.shared_orchestrator import SharedOrchestrator

NOT_APPLIED = (
    errors.Forbidden,
    errors.Invalid,
    errors.KeyReused,
    errors.Unavailable,
    errors.DiskFull,
    errors.NotPossible,
    errors.QueueFull,
    errors.TooManyKeys,
    errors.UnknownSchedule,
)


class WaitingCaller(msgspec.Struct):
    """A caller that waits at a node. `until_ns`: the deadline for its response, by the clock of that node.

    `floor`: the highest index that any caller had received when this request began.
    """

    node: str
    message: commands.Command | Query
    floor: Index
    until_ns: int
    stale: bool = False


class ClientChecker:
    """`waiting`: the callers without a response yet. `responses`: those given, by token."""

    def __init__(self, consistency: ConsistencyChecker, orchestrator: SharedOrchestrator) -> None:
        self.waiting: dict[Token, WaitingCaller] = {}
        self.responses: dict[Token, Response] = {}
        self.acknowledged: dict[RunId, str] = {}
        self.unknown: set[RunId] = set()
        self.deletion_requested: set[RunId] = set()
        self._refused: set[RunId] = set()
        self._deletions: dict[RunId, int] = {}
        self._keys: dict[RunId, tuple[bytes, RunId]] = {}
        self._enqueued_keys: dict[bytes, RunId] = {}
        self._floor = Index(0)
        self._abandoned: set[Token] = set()
        self._consistency = consistency
        self._checked = consistency.checked
        self._orchestrator = orchestrator
        consistency.on_record = self._recorded
        consistency.log_checker.finished = orchestrator.finished
        orchestrator.on_removal = consistency.audit_checker.check_removal

    # Requests ---------------------------------------------------------------------------------------------------------

    def on_request(
        self, token: Token, node: str, message: commands.Command | Query, until_ns: int, *, stale: bool = False
    ) -> None:
        """A caller sends a request to a node, which must respond by `until_ns`."""
        self.waiting[token] = WaitingCaller(node, message, self._floor, until_ns, stale)
        match message:
            case commands.Trigger(runs=runs, key=key) if key is not None:
                self._keys.update((each.run, (key.key, runs[0].run)) for each in runs)
            case commands.StartRun(run):
                self._consistency.log_checker.start_requested.add(run)
            case commands.EndRuns(runs, delete=True):
                self.deletion_requested.update(runs)
                self._deletions.update({run: self._deletions.get(run, 0) + 1 for run in runs})
            case commands.DeleteRun(run=run):
                self.deletion_requested.add(run)
                self._deletions[run] = self._deletions.get(run, 0) + 1

    def on_abandon(self, token: Token) -> None:
        """The caller stops waiting. A response may still come."""
        if self.waiting.pop(token, None) is not None:
            self._abandoned.add(token)

    def node_died(self, node: str) -> None:
        """The callers of this node will never get a response."""
        for token in [token for token, caller in self.waiting.items() if caller.node == node]:
            del self.waiting[token]

    def node_suspended(self, node: str, for_ns: int) -> None:
        """The process was suspended for this time, so its callers may wait longer."""
        for caller in self.waiting.values():
            if caller.node == node:
                caller.until_ns += for_ns

    def check_deadlines(self, node: str, now_ns: int) -> None:
        """Check after a call of the node that none of its callers is overdue."""
        for token, caller in self.waiting.items():
            late = caller.node == node and caller.until_ns < now_ns
            assert not late, f"caller {token} waits too long at {node} for {caller.message}"

    # Responses --------------------------------------------------------------------------------------------------------

    def on_response(self, node: str, response: Response) -> None:
        self._checked.count(Invariant.RESPONSES)
        if response.token in self._abandoned:
            return
        assert response.token not in self.responses, f"caller {response.token} gets two responses"
        caller = self.waiting.pop(response.token, None)
        assert caller is not None, f"no request matches {response}"
        assert caller.node == node, f"{response} is given at {node} instead of {caller.node}"
        self.responses[response.token] = response
        assert response.index <= self._consistency.last_index, f"{response} is sent before it is committed"
        if isinstance(
            caller.message,
            commands.Trigger
            | commands.DeleteRun
            | commands.CancelRun
            | commands.EndRuns
            | commands.Configure
            | commands.AddSchedule
            | commands.SetSchedule
            | commands.RemoveSchedule
            | commands.PauseSchedule
            | commands.RunSchedule,
        ):
            self._check_outcome(caller, response)
        elif not isinstance(response.value, errors.Unavailable | errors.OutcomeUnknown):
            self._check_view(caller, response)
        may_be_stale = caller.stale or isinstance(caller.message, ShowCluster)
        if not may_be_stale and not isinstance(response.value, errors.Unavailable | errors.OutcomeUnknown):
            assert response.index >= caller.floor, f"{response} is older than an earlier response ({caller.floor})"
            self._floor = max(self._floor, response.index)

    def _check_outcome(self, caller: WaitingCaller, response: Response) -> None:
        log = self._consistency.log_checker
        if isinstance(caller.message, commands.CancelRun | commands.DeleteRun):
            self._check_tries(caller.message.run, response)
        match caller.message, response.value:
            case commands.Trigger(runs), commands.RunsAccepted(accepted):
                self._accepted([each.run for each in runs], accepted)
            case commands.Trigger(runs), errors.OutcomeUnknown(unknown):
                assert unknown == tuple(each.run for each in runs), "an unknown outcome must carry the run ids"
                self.unknown.update(unknown)
            case commands.Trigger(runs), refusal:
                assert isinstance(refusal, NOT_APPLIED), response
                self._refuse(each.run for each in runs)
            case commands.RunSchedule(run=run), commands.RunsAccepted(accepted):
                self._accepted([run], accepted)
            case commands.RunSchedule(run=run), errors.OutcomeUnknown(unknown):
                assert unknown == (run,), "an unknown outcome must carry the run ids"
                self.unknown.add(run)
            case commands.RunSchedule(run=run), refusal:
                assert isinstance(refusal, NOT_APPLIED), response
                self._refuse([run])
            case commands.CancelRun(run), commands.Deleted(promised):
                self._checked.count(Invariant.CANCELLED)
                run = log.requeues.tries_from(run)[-1]
                assert run in log.cancelled, "a cancellation is acknowledged that is not in the log"
                if promised:
                    self._orchestrator.forbidden.add(run)
            case commands.CancelRun(run), errors.WrongState(status="Running" | "Pending"):
                self._checked.count(Invariant.FINISHED)
                assert response.value.run in log.requeues.tries_from(run), f"{response} about another run"
                assert response.value.run in log.finished, f"{response} about a run whose job has not exited"
            case commands.CancelRun(run), errors.WrongState(status=status):
                assert run in log.outcomes, f"{response} about a run that has not ended"
                assert self._consistency.status_at(run, response.index) == status, f"{response} names another status"
            case commands.EndRuns(runs), commands.RunsEnded(_, holders, rest):
                self._checked.count(Invariant.CANCELLED)
                for run in runs:
                    is_listed = self._consistency.status_at(run, caller.floor) is not None
                    is_done = run in log.outcomes or run in log.cancelled or run in holders + rest
                    is_spared = run in log.finished and not caller.message.delete
                    assert is_done or is_spared or not is_listed, f"{response} has skipped {run.hex()}"
            case commands.DeleteRun(run=run), commands.Deleted(promised=True):
                self._orchestrator.forbidden.add(run)
            case commands.DeleteRun(run=run), errors.Unavailable() | errors.DiskFull():
                self._deletions[run] -= 1
                assert self._deletions[run] or run not in self._consistency.deleted, "a refused deletion was done"
            case commands.DeleteRun(run=run), errors.UnknownRun():
                self._deletions[run] -= 1
                assert self._deletions[run] or run not in self._consistency.deleted, "deleted, but reported as unknown"
                assert self._consistency.status_at(run, response.index) is None, f"{response} about a run that is there"

    def _check_tries(self, run: RunId, response: Response) -> None:
        """Whether a run was stopped, has ended or is unknown: no try of it goes on after that response."""
        if not isinstance(response.value, commands.Deleted | errors.WrongState | errors.UnknownRun):
            return
        log = self._consistency.log_checker
        last = log.requeues.tries_from(run)[-1]
        if last != run and self._consistency.enqueued[run] <= response.index:
            self._checked.count(Invariant.STOPPED)
            is_spared = last in log.finished and isinstance(response.value, errors.WrongState)
            assert last in log.outcomes or last in log.cancelled or is_spared, (
                f"the try {last.hex()} goes on after {response}"
            )

    def _accepted(self, requested: list[RunId], accepted: tuple[RunId, ...]) -> None:
        for run in accepted:
            self._checked.count(Invariant.ONE_END)
            assert run in self._consistency.enqueued, "a trigger is acknowledged that is not in the log"
            self.acknowledged[run] = self._consistency.log_checker.enqueued[run].job
        self._refuse(run for run in requested if run not in accepted)

    def _refuse(self, runs: Iterable[RunId]) -> None:
        """A run that was rejected, or accepted under another id, must not be in the log, now or later."""
        for run in runs:
            assert run not in self._consistency.enqueued, f"{run.hex()} was refused and enqueued"
            self._refused.add(run)

    def _check_view(self, caller: WaitingCaller, response: Response) -> None:
        match caller.message, response.value:
            case ShowRun(run=run), RunDetail(row):
                assert row.status is self._consistency.status_at(run, response.index), (
                    f"{response} differs from the state at its index"
                )
            case ShowRun(run=run), errors.UnknownRun():
                assert self._consistency.status_at(run, response.index) is None, f"{response} about a run that is there"
            case ListRuns(job=job), RunPage(rows):
                shown = {parse_run_id(row.id): row.status for row in rows}
                at = [(run, self._consistency.status_at(run, response.index)) for run in self._runs_of(job)]
                assert shown == {run: status for run, status in at if status is not None}, (
                    "the list differs from the state at its index"
                )

    def _runs_of(self, job: str) -> list[RunId]:
        enqueued = self._consistency.log_checker.enqueued
        return [run for run, event in enqueued.items() if event.job == job]

    # The log ----------------------------------------------------------------------------------------------------------

    def _recorded(self, index: Index, record: Record) -> None:
        for event in record.events:
            self._checked.count(Invariant.RESPONSES)
            if isinstance(event, RunEnqueued):
                assert event.run not in self._refused, f"{event.run.hex()} was refused and is enqueued at {index}"
                self._enqueue_key(event.run)
            elif isinstance(event, RunDeleted):
                replaced = record.cause.startswith(causes.SCHEDULE_PREFIX)  # `ScheduleChecker` checks these
                # The request to delete a group counts for its items, and that to delete a run for its tries.
                earlier = self._consistency.log_checker.requeues.tries_up_to(event.run)[:-1]
                if record.cause == causes.GROUP or any(map(self._deletions.get, earlier)):
                    self._deletions[event.run] = self._deletions.get(event.run, 0) + 1
                assert replaced or self._deletions.get(event.run), f"{event.run.hex()} is deleted without a request"
                self.deletion_requested.add(event.run)

    def _enqueue_key(self, run: RunId) -> None:
        if run in self._keys:
            key, request = self._keys[run]  # a request is known by its first run
            assert self._enqueued_keys.setdefault(key, request) == request, f"the key {key!r} is enqueued twice"
