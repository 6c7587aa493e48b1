"""Serves queries on the leader, and holds long polls until their run changes its status."""

from __future__ import annotations

from collections.abc import Collection, Generator, Iterator

import msgspec

from slimjobs.core.machine.attention.findings import Findings
from slimjobs.core.machine.attention.holdups import HoldupTracker
from slimjobs.core.machine.attention.listing import count_faults
from slimjobs.core.machine.cluster.members import Members
from slimjobs.core.machine.inputs import Now, QueryRequest, Token
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.memory_gauge import MemoryGauge
from slimjobs.core.machine.problems.known import KnownProblems
from slimjobs.core.machine.requests.executor import CommandExecutor
from slimjobs.core.machine.requests.pending import PendingRequest, Value, as_retry
from slimjobs.core.machine.requests.queries import ClusterView, Query, ShowRun
from slimjobs.core.machine.requests.responses import PendingResponses
from slimjobs.core.machine.requests.table import QUERIES, QueryContext
from slimjobs.core.machine.requests.waiters import RunWaiters
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.machine.stepping import UNLIMITED, StepBudget, Steps, at_once
from slimjobs.core.supervisor.supervisor import Supervisor
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.projections.runs.listing import or_unset, status_of
from slimjobs.projections.views import RunDetail, RunStatus, Why, WhyKind

_FINAL = frozenset({RunStatus.SUCCEEDED, RunStatus.FAILED})
_OMITTED_DEFINITION = Definition()


class _StatusWait(msgspec.Struct, frozen=True):
    request: PendingRequest
    until_ns: int
    query: ShowRun
    status: RunStatus


class QueryServer:
    """Computes views from the state. `status_waits` has the long polls."""

    def __init__(
        self,
        *,
        journal: Journal,
        supervisor: Supervisor,
        members: Members,
        memory: MemoryGauge,
        problems: KnownProblems,
        attention: Findings,
        holdups: HoldupTracker,
        executor: CommandExecutor,
        responses: PendingResponses,
        settings: MachineSettings,
    ) -> None:
        self.status_waits: RunWaiters[_StatusWait] = RunWaiters()
        self._journal = journal
        self._supervisor = supervisor
        self._members = members
        self._memory = memory
        self._problems = problems
        self._attention = attention
        self._holdups = holdups
        self._name = settings.name
        self._kept_since = settings.kept_since
        self._executor = executor
        self._responses = responses
        self._timeout_ns = int(settings.request_timeout_seconds * 1e9)

    def serve(
        self, request: PendingRequest, message: QueryRequest, dependencies_seen: Collection[str], now: Now
    ) -> None:
        """Compute the view and hold it until it may be sent, or begin a long poll."""
        query, stale = message.query, message.stale
        view = self._view(query, request.token, dependencies_seen, now)
        if isinstance(query, ShowRun) and query.wait_seconds > 0 and isinstance(view, RunDetail):
            if view.row.status not in _FINAL and not query.is_news(view.row.status, view.row.attempts):
                until = now.monotonic_ns + int(query.wait_seconds * 1e9)
                self.status_waits.add(
                    request.token, query.run, until, _StatusWait(request, until, query, view.row.status)
                )
                return
            view = _without_definition(view)
        self._hold_view(request, view, now, stale=stale)

    def _hold_view(self, request: PendingRequest, view: Value, now: Now, *, stale: bool) -> None:
        fresh = PendingRequest(request.message, now.monotonic_ns + self._timeout_ns, request.was_forwarded)
        if stale:
            self._responses.hold_stale_read(fresh, self._journal.seal(), view)
        else:
            self._responses.hold_read(fresh, self._journal.seal(), view)

    def read_locally(self, query: Query, token: Token, dependencies_seen: Collection[str], now: Now) -> Value:
        """The view of this node's state as it is now. Followers use this too."""
        return at_once(self.read_in_steps(query, token, dependencies_seen, now, UNLIMITED))

    def read_in_steps(
        self, query: Query, token: Token, dependencies_seen: Collection[str], now: Now, budget: StepBudget
    ) -> Steps[Value]:
        """The steps that compute a view. Only the queries in `READ_IN_STEPS` may take more than one."""
        context = QueryContext(
            state=self._journal.state,
            observed=dependencies_seen,
            problems=self._problems.describe,
            obstacles=lambda in_detail: self._problems.obstacles(self._journal.state, in_detail=in_detail),
            now_ms=now.wall_ms,
            max_rows=self._memory.view_rows,
            node=self._name,
            kept_since=self._kept_since(now.wall_ms),
            budget=budget,
            count_faults=lambda: self._count_faults(now, budget),
            cluster=lambda: self._cluster(now),
            dry_run=lambda each: self._executor.dry_run(each, token, now),
        )
        result = QUERIES[type(query)].read(query, context)
        view = (yield from result) if isinstance(result, Generator) else result
        return self._memory.admit_view(view)

    def _cluster(self, now: Now) -> ClusterView:
        findings, holdups = self._attention.of_cluster(now), self._holdups.holdups(now.wall_ms)
        return msgspec.structs.replace(self._members.view(), findings=findings, holdups=holdups)

    def _count_faults(self, now: Now, budget: StepBudget) -> Steps[int]:
        of_service = self._attention.faults(now)
        holdups = self._holdups.holdups(now.wall_ms)
        of_state = yield from count_faults(self._journal.state, holdups, of_service, now.wall_ms, budget)
        return len(of_service) + of_state

    def _view(self, query: Query, token: Token, dependencies_seen: Collection[str], now: Now) -> Value:
        view = self.read_locally(query, token, dependencies_seen, now)
        if isinstance(query, ShowRun) and isinstance(view, RunDetail) and view.row.status not in _FINAL:
            stuck = self._attention.stuck_runs.why(self._journal.state, query.run, now.wall_ms)
            return msgspec.structs.replace(view, why=(*view.why, *stuck, *self._retry_reasons(query.run, view)))
        return view

    # An admitted run keeps its slot while its effects are retried, and its view shows the error. A deleted run has no
    # view, so its error is shown for the runs that wait for its slot.
    def _retry_reasons(self, run: RunId, view: RunDetail) -> Iterator[Why]:
        if (held_back := self._supervisor.held_back.get(run)) is not None:
            yield held_back
        runs: list[tuple[RunId, tuple[str, ...]]] = [(run, ())]
        for text in dict.fromkeys(each for why in view.why for each in why.ids):
            holder = parse_run_id(text)
            if holder is not None and holder in self._journal.state.deleted:
                runs.append((holder, (text,)))
        for each, ids in runs:
            error, since_ms = self._supervisor.error(each)
            if error:
                job = self._supervisor.cache.get(each).job
                due_at_ms = job.next_attempt_at_ms if job is not None and job.detail == error else None
                yield Why(WhyKind.RETRY, error, since_ms, ids, or_unset(due_at_ms))

    def notify_waiters(self, changed_runs: Collection[RunId], dependencies_seen: Collection[str], now: Now) -> None:
        """Respond to the long polls whose run has changed, or whose time is over."""
        if not self.status_waits:
            return
        state = self._journal.state
        for token, run, wait in self.status_waits.for_runs(changed_runs):
            attempts = state.active[run].attempt if run in state.active else 0
            if status_of(state, run) is not wait.status or wait.query.is_news(wait.status, attempts):
                self._end_status_wait(token, wait, dependencies_seen, now)
        for token, _, wait in self.status_waits.overdue(now.monotonic_ns):
            self._end_status_wait(token, wait, dependencies_seen, now)

    def _end_status_wait(self, token: Token, wait: _StatusWait, dependencies_seen: Collection[str], now: Now) -> None:
        self.status_waits.drop(token)
        query = msgspec.structs.replace(wait.query, wait_seconds=0.0)
        request = PendingRequest(QueryRequest(token, query), wait.request.until_ns)
        self._hold_view(
            request, _without_definition(self._view(query, request.token, dependencies_seen, now)), now, stale=False
        )

    def on_step_down(self) -> list[PendingRequest]:
        """End all long polls. Returns their requests, to be sent to the next leader."""
        return [
            msgspec.structs.replace(as_retry(wait.request), until_ns=wait.until_ns + self._timeout_ns)
            for _, _, wait in self.status_waits.clear()
        ]


def _without_definition(view: Value) -> Value:
    """The view for a caller that has waited for a change (see `ShowRun`)."""
    return msgspec.structs.replace(view, definition=_OMITTED_DEFINITION) if isinstance(view, RunDetail) else view
