"""The part of `NodeService` that is the same however the machine is run: by the trio `program`, or in virtual time."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Generator, Iterable
from typing import Final, Protocol

import structlog
import trio

from slimjobs.core.attention import AttentionEntry
from slimjobs.core.decide.commands import Command
from slimjobs.core.decide.errors import EventsGone, Refusal, Unavailable
from slimjobs.core.machine import inputs as machine_inputs
from slimjobs.core.machine import outputs
from slimjobs.core.machine.cluster.status import RaftStatus
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ListRuns, Query
from slimjobs.core.machine.requests.table import READ_IN_STEPS
from slimjobs.core.machine.stepping import StepBudget, Steps
from slimjobs.core.node.clock import Clock
from slimjobs.core.node.event_feed.cursor import Cursor, EventPage, EventQuery
from slimjobs.core.node.event_feed.feed import EventFeed
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.core.node.history.api import HistoryService, NoHistory
from slimjobs.core.node.selection import select_runs
from slimjobs.core.node.service import Reply, SelectedRuns
from slimjobs.core.node.stalls import can_undo
from slimjobs.core.node.state_reads import RELOADED, join_short_steps, read_in_steps
from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId, ids_of_batch
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.storage.requests import SnapshotRefused
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.runs.estimates import estimated_start
from slimjobs.projections.runs.listing import queue_position
from slimjobs.projections.schedules.listing import Obstacle
from slimjobs.projections.state import State, Version

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.node")

INDEX_QUERY: Final = ListRuns("", internal=True, limit=1)
"""Asked only for the index of its response. It is the cheapest query, since no job has this name."""


MakeRequest = Callable[[machine_inputs.Token], machine_inputs.CommandRequest | machine_inputs.QueryRequest]


class SnapshotFile(Protocol):
    """A snapshot file that is being written."""

    def write(self, frame: bytes) -> None:
        """Add a frame."""

    def finish(self) -> SnapshotRefused | None:
        """Complete the file, or return why there is none."""


class MachineService(ABC):
    """The base class of a node's service. A subclass runs the machine.

    It must set `_feed` once it has a disk, and wake `_turn_waiters` after each turn.
    """

    def __init__(self, machine: Machine, clock: Clock, random_bytes: Callable[[int], bytes]) -> None:
        self.history: HistoryService = NoHistory()
        self._machine = machine
        self._clock = clock
        self._random_bytes = random_bytes
        self._feed: EventFeed | None = None
        self._turn_waiters = trio.lowlevel.ParkingLot()
        self._last_token = 0
        # Scrapes do not wait behind dashboards, nor callers with a role behind external ones.
        self._step_locks = defaultdict[tuple[type, bool], trio.StrictFIFOLock](trio.StrictFIFOLock)

    @abstractmethod
    def _post(self, item: machine_inputs.Input) -> None:
        """Give the machine an input for its next turn."""

    @abstractmethod
    async def _request(self, make_request: MakeRequest) -> Reply:
        """Post a request with a new token, and wait for its response."""

    async def command(self, command: Command, actor: Actor | None = None) -> Reply:
        """See `NodeService`."""
        cause = causes.INTERNAL if command.rights.has_role else causes.EXTERNAL
        # The node may stall before the machine's next turn. That must count towards the timeout.
        posted_ns = self._clock.now().monotonic_ns if can_undo(command) else None
        return await self._request(lambda token: machine_inputs.CommandRequest(token, command, cause, actor, posted_ns))

    async def query(self, query: Query, stale: bool = False) -> Reply:
        """See `NodeService`."""
        if type(query) in READ_IN_STEPS:
            reply = await self._query_in_steps(query, stale)
            if reply.value is RELOADED:  # the machine also repeats its reads after a change of leader
                reply = await self._query_in_steps(query, stale)
            return reply
        return await self._request(lambda token: machine_inputs.QueryRequest(token, query, stale))

    async def _query_in_steps(self, query: Query, stale: bool) -> Reply:
        """The reply has the index of the first step. Later steps may have seen later records."""

        def read(state: State) -> Steps[Reply]:
            index = max(reached.index, state.index)
            steps = self._machine.read_in_steps(query, self._new_token(), self._clock.now(), StepBudget())
            view = yield from join_short_steps(steps)
            return Reply(index, view)

        reached = await self.query(INDEX_QUERY, stale)
        if isinstance(reached.value, Refusal):
            return reached
        lock = self._step_locks[type(query), query.rights.has_role]
        reply = await read_in_steps(self._machine, self._wait_for_commit, read, reached.index, lock)
        return Reply(reached.index, reply) if isinstance(reply, Refusal) else reply

    async def _wait_for_commit(self) -> Reply:
        return await self.query(INDEX_QUERY, stale=True)

    async def events(self, cursor: Cursor, query: EventQuery) -> EventPage | EventsGone | Unavailable:
        """See `NodeService`."""
        assert self._feed is not None, "the node is not running yet"
        return await self._feed.events(cursor, query)

    async def records(self, first: Index, committed: Index, *, accept_gap: bool) -> RecordPage | Unavailable:
        """See `NodeService`."""
        assert self._feed is not None, "the node is not running yet"
        return await self._feed.records(first, committed, accept_gap=accept_gap)

    async def select_runs(
        self, where: RunFilter, limit: int, caller: Rights, among: bytearray | None = None
    ) -> SelectedRuns | Refusal:
        """See `NodeService`."""
        return await select_runs(self._machine, self.read_index, where, limit, caller, among)

    async def read_in_steps[T](self, read: Callable[[State], Generator[None, None, T]], index: int) -> T | Refusal:
        """See `NodeService`."""
        return await read_in_steps(self._machine, self._wait_for_commit, read, index)

    def queue_position(self, run: RunId) -> int:
        """See `NodeService`."""
        return queue_position(self._machine.state, run)

    def schedule_obstacle(self) -> Obstacle:
        """See `NodeService`."""
        return self._machine.schedule_obstacle()

    def paused_jobs(self, jobs: Iterable[str], viewer: Rights) -> list[str]:
        """See `NodeService`."""
        state = self._machine.state
        sees_pools = viewer.role in Right.READ.value

        def is_paused(job: str) -> bool:
            version = state.definition_for(job)
            queue = None if version is None else state.queues.get(version.name)
            return queue is not None and (is_halted(state, queue) if sees_pools else queue.is_paused)

        return list(filter(is_paused, dict.fromkeys(jobs)))

    def jobs_with_known_outcome(self) -> frozenset[str]:
        """See `NodeService`."""
        return frozenset(job for job, outcomes in self._machine.state.work.items() if outcomes.is_known)

    def estimated_start(self, run: RunId) -> int | None:
        """See `NodeService`."""
        return estimated_start(self._machine.state, run, self._clock.now().wall_ms)

    def definition_for(self, job: str) -> Version | None:
        """See `NodeService`."""
        return self._machine.state.definition_for(job)

    @property
    def event_level(self) -> int:
        """See `NodeService`."""
        return self._machine.state.level

    @property
    def settled(self) -> Index:
        """See `NodeService`."""
        return self._machine.settled

    @property
    def not_ready(self) -> str:
        """See `NodeService`."""
        return self._machine.not_ready

    @property
    def raft_status(self) -> RaftStatus:
        """See `NodeService`."""
        return self._machine.raft_status

    async def read_index(self) -> int | Refusal:
        """See `NodeService`."""
        reply = await self.query(INDEX_QUERY)
        return reply.value if isinstance(reply.value, Refusal) else reply.index

    def problems(self) -> tuple[str, ...]:
        """The current problems, as `/jobs/status` of this node lists them."""
        return self._machine.problems(self._clock.now())

    def report_problems(self, source: machine_inputs.ProblemSource, problems: tuple[str, ...]) -> None:
        """Replace the problems that the status lists for this part of the node."""
        # A problem may name a file whose name is not UTF-8. No response could contain that.
        encodable = tuple(each.encode(errors="backslashreplace").decode() for each in problems)
        self._post(machine_inputs.ProblemsReported(source, encodable))

    def problems_and_faults(self) -> tuple[AttentionEntry, ...]:
        """The current problems and faults, for the warnings that `problem_log` writes."""
        return self._machine.problems_and_faults(self._clock.now())

    def report_attention(self, source: str, entries: tuple[AttentionEntry, ...]) -> None:
        """Replace the entries that `source`, a part of this node, adds to `GET /attention` on every node."""
        self._post(machine_inputs.AttentionReported(source, entries))

    def report_configuration(self, jobs: frozenset[str], index: int) -> None:
        """Report the jobs of this node's configuration, which was in force at this index."""
        self._post(machine_inputs.ConfigurationAccepted(jobs, index))

    def report_refused_delivery(self, job: str, cause: str) -> None:
        """See `NodeService`."""
        self._post(machine_inputs.DeliveryRefused(job, cause))

    def report_runner(self, runner: str) -> None:
        """Report the id of this node's runner, or an empty one if it is unknown."""
        self._post(machine_inputs.RunnerIdentified(runner))

    def report_history(self, report: machine_inputs.HistoryReport) -> None:
        """Report the condition of this node's history store. Queries and the leader's view of the cluster show it."""
        self._post(report)

    def report_tokens(self, names: frozenset[str], problems: tuple[str, ...]) -> None:
        """Report the names in the token file, and its problems."""
        self._post(machine_inputs.TokensLoaded(None if problems else names))
        self.report_problems("access tokens", problems)

    def report_webhooks(self, loaded: machine_inputs.WebhooksLoaded) -> None:
        """Report which webhooks this node has, and what is wrong with them. Queries show it."""
        self._post(loaded)

    def is_being_deleted(self, run: RunId) -> bool:
        """See `NodeService`."""
        deleted = self._machine.state.deleted.get(run)
        return deleted is not None and deleted.holds_slot

    def new_run_ids(self, count: int) -> list[RunId]:
        """See `NodeService`."""
        return ids_of_batch(self._random_bytes(RUN_ID_BYTES), count)

    @property
    def wall_ms(self) -> int:
        """See `NodeService`."""
        return self._clock.now().wall_ms

    async def next_turn(self) -> None:
        """Wait until the machine has run once more."""
        await self._turn_waiters.park()

    def _new_token(self) -> machine_inputs.Token:
        self._last_token += 1
        return machine_inputs.Token(self._last_token)

    def _save_snapshot(self, saved: outputs.SaveSnapshot, file: SnapshotFile) -> None:
        for frame in saved.frames:
            file.write(frame)
        refused = file.finish()
        if refused is not None:
            _log.warning("could not write a snapshot; the previous one is kept", reason=refused.reason)
            self._post(refused)
