"""What a node offers to its users (REST, benchmarks). The history and backups have interfaces of their own."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Sequence
from typing import Protocol

import msgspec

from slimjobs.core.decide.commands import Command, Result
from slimjobs.core.decide.errors import EventsGone, NotPossible, Refusal, Unavailable
from slimjobs.core.machine.cluster.status import RaftStatus
from slimjobs.core.machine.requests.queries import Query, View
from slimjobs.core.node.event_feed.cursor import Cursor, EventPage, EventQuery
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.core.node.history.api import HistoryService
from slimjobs.core.ports.output import OutputPort
from slimjobs.eventlog.events.actors import Actor
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.history.views import RunFilter
from slimjobs.projections.runs.selection import Selection
from slimjobs.projections.schedules.listing import Obstacle
from slimjobs.projections.state import State, Version


class Reply(msgspec.Struct, frozen=True):
    """A result and the log index that it reflects: it includes everything up to there, all of it committed."""

    index: Index
    value: Result | View | Refusal


class SelectedRuns(msgspec.Struct, frozen=True):
    """The runs that match a filter, and the log index that confirms them."""

    selection: Selection
    index: int


class NodeService(Protocol):
    """A running node. Every command and query ends within a bounded time, with a result or a refusal."""

    async def command(self, command: Command, actor: Actor | None = None) -> Reply:
        """Submit a command. Returns once its record, which names the actor, is committed, or with a refusal."""

    async def query(self, query: Query, stale: bool = False) -> Reply:
        """Run a query linearizably. With `stale`, use this node's state without contacting other nodes, so
        acknowledged changes may be missing. Cancellation abandons the query.
        """

    async def read_index(self) -> int | Refusal:
        """Wait until this node's state has all that the cluster has acknowledged, and return its index."""

    @property
    def job_output(self) -> OutputPort:
        """The output of runs, as the orchestrator has it."""

    async def events(self, cursor: Cursor, query: EventQuery) -> EventPage | EventsGone | Unavailable:
        """The next events from a cursor on, all committed and in the order of the log. Waits for them without a limit.
        A page is empty if none of the new events are wanted. It is refused if the caller's reservation does not fit.
        """

    async def records(self, first: Index, committed: Index, *, accept_gap: bool) -> RecordPage | Unavailable:
        """A page of committed records from `first` on, once this node has the log up to `committed`.

        Waits without a limit. Entries that this node has dropped are skipped with `accept_gap`, or if no other node has
        them.
        """

    async def select_runs(
        self, where: RunFilter, limit: int, caller: Rights, among: bytearray | None = None
    ) -> SelectedRuns | Refusal:
        """Select the runs that match and have not expired, from this node's state. Refused if more than `limit` match.

        The filter must have neither `caller` nor `schedule`, which only the history knows. To filter by those, query
        the history first, and pass the concatenated ids that it finds as `among`.
        """

    async def read_in_steps[T](self, read: Callable[[State], Generator[None, None, T]], index: int) -> T | Refusal:
        """Build a view of this node's state, which must have reached `index`. Returns once that state is committed.

        Other tasks run, and may change the state, whenever the generator yields. It must check the caller's rights.
        """

    async def wait_for_end(self, runs: Sequence[RunId], index: int, seconds: float) -> float | NotPossible:
        """Wait until one of these runs may have ended, and return the seconds that are left.

        All of them were unfinished at this index of the log. Only a simulation refuses, at its horizon.
        """

    def queue_position(self, run: RunId) -> int:
        """The position of a run in its queue on this node now, from 1; -1 if it is not queued."""

    def schedule_obstacle(self) -> Obstacle:
        """Tells which schedules can start no run, by this node's state."""

    def paused_jobs(self, jobs: Iterable[str], viewer: Rights) -> list[str]:
        """Those of these names whose queue is paused, or a pool that the viewer may see, by this node's state."""

    def jobs_with_known_outcome(self) -> frozenset[str]:
        """The definitions of which this node's state can tell whether they are failing."""

    def estimated_start(self, run: RunId) -> int | None:
        """When a queued run will start, by this node's state (Unix ms); None if that is unknown."""

    def definition_for(self, job: str) -> Version | None:
        """The definition that applies to this name, by this node's state; None before the first configuration."""

    def report_refused_delivery(self, job: str, cause: str) -> None:
        """Tell operators that a request to this job's hook was refused."""

    def is_being_deleted(self, run: RunId) -> bool:
        """Whether a run was deleted before its end and may still be running, by this node's state."""

    def new_run_ids(self, count: int) -> list[RunId]:
        """Random ids for new runs."""

    @property
    def wall_ms(self) -> int:
        """This node's clock (Unix ms). Routes read no other, since it may be a virtual one."""

    @property
    def event_level(self) -> int:
        """The cluster's event level, by this node's state."""

    @property
    def history(self) -> HistoryService:
        """Queries about runs and changes, for as long as they are retained."""

    @property
    def settled(self) -> Index:
        """The last index whose events this node can return now, without waiting."""

    @property
    def not_ready(self) -> str:
        """Why this node cannot serve. Empty if it is a caught-up voter with a leader and a committed configuration."""

    @property
    def raft_status(self) -> RaftStatus:
        """This node's role, term and indices in Raft."""
