"""A node without a log, for tests of what travels over HTTP. It accepts, remembers and refuses as the test says."""

from __future__ import annotations

import os
import time
from collections.abc import AsyncIterator

import msgspec
import trio

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import EventsGone, Forbidden, Invalid, Refusal, UnknownRun
from slimjobs.core.machine.cluster.status import RaftStatus
from slimjobs.core.machine.requests import queries
from slimjobs.core.node.event_feed.cursor import Cursor, EventPage, EventQuery, RenderedEvent
from slimjobs.core.node.event_feed.records import RecordPage
from slimjobs.core.node.history.api import NoHistory
from slimjobs.core.node.service import Reply
from slimjobs.core.ports import OutputMissing
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Source, Visibility
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId, ids_of_batch, job_object_name, run_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections import views
from slimjobs.projections.history.views import HistoryCondition
from slimjobs.projections.metrics.gauges import Gauges
from tests.support.fake_output import OutputFromBytes

PRIVATE = "private"
DEFINITION = Definition(
    image="fibonacci:1",
    visibility=Visibility.PUBLIC,
    environments=(
        EnvironmentVariable("LEVEL", "debug"),
        EnvironmentVariable("TOKEN", None, b'{"secretKeyRef":{"key":"k","name":"s"}}'),
    ),
    pod_template=b'{"spec":{}}',
)


def member(
    name: str, role: queries.MemberRole, index: int = 7, last_contact_ms: int = 20, voter: bool = True
) -> queries.MemberRow:
    """A member of a cluster whose leader is at index 7."""
    address = f"{name}.jobs:3262"
    return queries.MemberRow(
        name,
        address,
        role,
        voter,
        index,
        index,
        7 - index,
        last_contact_ms,
        "0.1.0",
        5,
        "c0ffee",
        HistoryCondition.COMPLETE,
    )


CLUSTER = queries.ClusterView(
    "c1",
    "a",
    3,
    (
        member("a", queries.MemberRole.LEADER, last_contact_ms=0),
        member("b", queries.MemberRole.FOLLOWER),
        member("c", queries.MemberRole.FOLLOWER, 4),
    ),
    "a",
    EVENT_LEVEL,
)


class MemoryService(OutputFromBytes):
    """Every job but `private` is public.

    If `refusal` is set, it is the response to everything that is not forbidden and may not be stale.
    """

    def __init__(self) -> None:
        self.index = 0
        self.history = NoHistory()
        self.not_ready = ""
        self.event_level = EVENT_LEVEL
        self.leads = self.knows_leader = True
        self.gauges: Gauges | Refusal = Gauges((), 0, 0, (0, 0), 0, 0, 0, 0, 0, 0)
        self.cluster = CLUSTER
        self.refusal: Refusal | None = None
        self.commands: list[commands.Command] = []
        self.queries: list[queries.Query] = []
        self.stale: list[bool] = []
        """For each query, whether it accepted the state that this node has."""
        self.replayed = False
        self.promised = True
        self.uid = "uid-1"
        self.output_chunks: list[bytes] = [b"one\n", b"two\n"]
        self.output_source: AsyncIterator[bytes] | None = None
        """If set, the output comes from here, where a test sends it."""
        self.output_missing = ""
        self.output_requests: tuple[int | None, int | None, bool] | None = None
        self.output_ended = trio.Event()
        self.gate: trio.Event | None = None
        """If set, commands and followed output wait for it."""
        self.event = b'{"Type":"Nothing"}'
        self.gone: EventsGone | None = None
        self.pages_sent = 0
        self.unwritten = 0
        """How many entries are committed, but not on this node's disk yet."""
        self._runs: dict[RunId, tuple[str, str]] = {}

    async def command(self, command: commands.Command, actor=None) -> Reply:
        self.commands.append(command)
        if self.gate is not None:
            await self.gate.wait()
        await trio.lowlevel.checkpoint()
        if isinstance(command, commands.Trigger):
            return self._trigger(command)
        if isinstance(command, commands.DeleteRun):
            if command.job == PRIVATE and not command.internal:
                return Reply(Index(self.index), Forbidden("Job 'private' is private."))
            if command.run not in self._runs:
                return Reply(Index(self.index), self.refusal or UnknownRun(command.job, command.run))
            del self._runs[command.run]
            self.index += 1
            return Reply(Index(self.index), self.refusal or commands.Deleted(self.promised))
        assert not isinstance(
            command,
            commands.Configure
            | commands.AddSchedule
            | commands.RemoveSchedule
            | commands.PauseSchedule
            | commands.RunSchedule
            | commands.RestoreBackup,
        )
        return Reply(Index(self.index), self.refusal or self._changed(command))

    @property
    def enqueued(self) -> list[RunId]:
        """The runs that were accepted and not deleted."""
        return list(self._runs)

    @property
    def settled(self) -> Index:
        return Index(self.index - self.unwritten)

    @property
    def raft_status(self) -> RaftStatus:
        return RaftStatus(3, self.leads, self.knows_leader, self.index, self.index, self.index)

    def new_run_ids(self, count: int) -> list[RunId]:
        return ids_of_batch(os.urandom(RUN_ID_BYTES), count)

    @property
    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def jobs_with_known_outcome(self) -> frozenset[str]:
        return frozenset()

    def definition_for(self, job: str) -> None:
        """There is no configuration."""

    async def query(self, query: queries.Query, stale: bool = False) -> Reply:
        self.queries.append(query)
        self.stale.append(stale)
        await trio.lowlevel.checkpoint()
        if isinstance(query, queries.ListRuns | queries.ShowRun) and query.job == PRIVATE and not query.internal:
            return Reply(Index(self.index), Forbidden("Job 'private' is private."))
        if self.refusal is not None and not stale:
            return Reply(Index(self.index), self.refusal)
        if isinstance(query, queries.ShowGauges):
            return Reply(Index(self.index), self.gauges)
        if isinstance(query, queries.ShowCluster):
            return Reply(Index(self.index), self.cluster)
        if isinstance(query, queries.ListRuns):
            return Reply(Index(self.index), self._page(query))
        if isinstance(query, queries.ShowRun):
            return Reply(Index(self.index), self._detail(query))
        row = views.DefinitionStatus("fibonacci", Source.CONFIGURATION, DEFINITION, 1, 0, (), ())
        return Reply(Index(self.index), views.Status((row,), ("something of 'private' is wrong",)))

    async def read_index(self):
        await trio.lowlevel.checkpoint()
        return self.refusal or self.index

    async def events(self, cursor: Cursor, query: EventQuery) -> EventPage | EventsGone:
        """One event at every index, for ever, unless `gone` is set."""
        await trio.lowlevel.checkpoint()
        self.pages_sent += 1
        return self.gone or EventPage((RenderedEvent(cursor, self.event),), Cursor(Index(cursor.index + 1)))

    async def records(self, first, committed, *, accept_gap):
        await trio.lowlevel.checkpoint()
        return RecordPage("5d41402abc4b2a76", 2, committed, first, first, [])

    @property
    def job_output(self):
        return self

    def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        self.output_requests = (attempt, tail_lines, follow)
        return self.output_source or self._output(follow)

    async def _output(self, follow: bool) -> AsyncIterator[bytes]:
        if self.output_missing:
            raise OutputMissing(self.output_missing)
        try:
            for chunk in self.output_chunks:
                yield chunk
            if follow and self.gate is not None:
                await self.gate.wait()
        finally:
            self.output_ended.set()

    def _trigger(self, command: commands.Trigger) -> Reply:
        if not command.internal and any(each.job == PRIVATE for each in command.runs):
            return Reply(Index(self.index), Forbidden("Job 'private' is private."))
        if command.problems:
            return Reply(Index(self.index), Invalid(command.problems))
        if self.refusal is not None:
            return Reply(Index(self.index), self.refusal)
        self.index += 1
        self._runs |= {each.run: (each.job, each.path) for each in command.runs}
        return Reply(Index(self.index), commands.RunsAccepted(tuple(each.run for each in command.runs), self.replayed))

    def _changed(
        self, command: commands.TransferLeadership | commands.RemoveMember | commands.ResetClock
    ) -> commands.Transferred | commands.Removed | commands.ClockResetResult:
        if isinstance(command, commands.ResetClock):
            return commands.ClockResetResult(True, 2000, 1000)
        if isinstance(command, commands.TransferLeadership):
            return commands.Transferred(command.to or "b")
        members = tuple(row for row in self.cluster.members if row.name != command.name)
        self.cluster = msgspec.structs.replace(self.cluster, members=members)
        return commands.Removed(command.name)

    def _page(self, query: queries.ListRuns) -> views.RunPage:
        rows = [self._row(run, job) for run, (job, _) in self._runs.items() if job == query.job]
        start = int(query.cursor or 0)
        page = rows[start : start + query.limit]
        more = start + query.limit < len(rows)
        return views.RunPage(tuple(page), str(start + query.limit) if more else None)

    def _detail(self, query: queries.ShowRun) -> views.RunDetail | UnknownRun:
        if query.run not in self._runs:
            return UnknownRun(query.job, query.run, "It was deleted at 1.")
        job, path = self._runs[query.run]
        return views.RunDetail(self._row(query.run, job), job, path, self.uid, DEFINITION, (), ())

    def _row(self, run: RunId, job: str) -> views.RunRow:
        at = list(self._runs).index(run)
        return views.RunRow(run_id_text(run), job_object_name(job, run), views.RunStatus.QUEUED, at + 1, 1)
