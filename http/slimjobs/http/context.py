"""State and helpers that all routes share: the node's service, the settings, and concurrency limits."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from itertools import product
from typing import Final

import msgspec
import trio

from slimjobs.core.configuration.settings.logs_url import LogsUrl
from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.configuration.settings.stateful_set import parse_pod_name
from slimjobs.core.decide import access
from slimjobs.core.decide.commands import Command, Trigger
from slimjobs.core.decide.errors import FieldError, Invalid, OutcomeUnknown, Refusal, Unavailable, UnavailableKind
from slimjobs.core.json.tree import printable
from slimjobs.core.machine.memory_gauge import REMEDY
from slimjobs.core.machine.requests.queries import (
    ListRuns,
    Query,
    ShowRun,
)
from slimjobs.core.node.backups.api import BackupService, NoBackups
from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.core.node.service import NodeService, Reply
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.names import JOB_NAME_RULE, job_name
from slimjobs.eventlog.events.roles import CarriesRights, Right, Rights, Role
from slimjobs.eventlog.raft.types import Index
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.read_log import ReadLog
from slimjobs.http.middleware.tracing import Trace
from slimjobs.http.middleware.trust import Network
from slimjobs.http.problems import PROBLEM_TYPES, problem, refusal_response
from slimjobs.http.progress.reader import READ_SECONDS, ProgressReader
from slimjobs.http.reads.sharing import CACHE_BYTES, SharedReads
from slimjobs.http.responses import HttpResponse
from slimjobs.http.server import ConnectionLimits
from slimjobs.projections.views import RunDetail
lazy from slimjobs.core.node.access.tokens import AccessTokens

MAX_CONCURRENT_VIEWS: Final = 4
"""How many queries with a potentially large result run at once for internal callers; the same for external ones."""

QUEUE_TIMEOUT_SECONDS: Final = 5.0
"""How long such a query waits for its turn before it is refused."""

LONGEST_WAIT_SECONDS: Final = 55.0
WAIT_RESPONSE_SECONDS: Final = 57.5
"""A wait ends at the first of these times after its request has arrived, and is answered by the second.

After 60 s, nginx and many load balancers give up. nginx then counts the node as failed, for all callers.
"""

SHORT_OF_MEMORY: Final = Unavailable(f"this node is short of memory. {REMEDY}", kind=UnavailableKind.MEMORY)

LATE: Final = Unavailable(
    "this node has stalled, and the client has closed its side of the connection", kind=UnavailableKind.NOT_READY
)


class SimulationSettings(msgspec.Struct, frozen=True):
    """Settings of the API in a simulation, where a month may pass in a real second.

    So no response is cached there, and no wait ends by the real clock: only the service ends it.
    """

    has_timeouts: bool
    """Whether a wait ends after the seconds that its request names, counted in virtual time."""
    secrets: Mapping[str, str]
    """Secrets for hooks, used in place of the files and variables that the hooks name."""


class ApiSettings(msgspec.Struct, frozen=True):
    """The settings that the REST API uses."""

    trusted_networks: tuple[Network, ...] | None = ()  # None: the default, the node's own user on loopback
    trusted_proxies: tuple[Network, ...] = ()
    names: frozenset[str] = frozenset()
    max_body_bytes: int = 256 * 1024
    max_batch_bytes: int = 1024 * 1024
    external_requests_per_second: float = 0.0
    default_time_zone: str = "UTC"
    connections: ConnectionLimits = ConnectionLimits()
    local_token: str = ""
    in_pod: bool = False
    user_header: str | None = None
    groups_header: str | None = None
    access_tokens: AccessTokens | None = None
    reviews_tokens: Callable[[], Awaitable[bool]] | None = None
    """Whether the node can check the token of a service account. None if it has no Kubernetes."""
    cors_origins: tuple[str, ...] = ()
    orchestrator: OrchestratorKind | None = None
    refuses_container_jobs: bool = False
    internal_role: Role | None = None
    logs_url: LogsUrl | None = None
    simulation: SimulationSettings | None = None
    enforces_resources: Callable[[], bool] = lambda: False
    """Whether the runner applies the limits of processes. A shared one may be restarted with another setting."""


def api_settings(
    settings: Settings, local_token: str = "", access_tokens: AccessTokens | None = None, *, in_pod: bool = False
) -> ApiSettings:
    """The part of a node's settings that the REST API uses."""
    return ApiSettings(
        trusted_networks=settings.trusted_networks,
        trusted_proxies=settings.trusted_proxies,
        names=frozenset(service_names(settings)),
        max_body_bytes=settings.max_body_bytes,
        max_batch_bytes=settings.max_batch_bytes,
        external_requests_per_second=settings.external_requests_per_second,
        default_time_zone=settings.job_default_time_zone,
        connections=ConnectionLimits(
            settings.max_connections, settings.max_connections_per_address, settings.http_keep_alive_seconds
        ),
        local_token=local_token,
        in_pod=in_pod,
        user_header=settings.trusted_proxy_user_header,
        groups_header=settings.trusted_proxy_groups_header,
        access_tokens=access_tokens,
        internal_role=settings.internal_role,
        logs_url=settings.logs_url,
        cors_origins=settings.cors_allow_origin,
        orchestrator=settings.orchestrator,
        refuses_container_jobs=settings.refuses_container_jobs,
    )


def service_names(settings: Settings) -> Iterator[str]:
    """The names of this service that look like public domain names: those configured, and those of its nodes.

    For the pod `slimfaas-0` in the namespace `jobs`, they include `slimfaas.jobs`, the usual name of its Service.
    """
    yield from settings.host_names
    yield settings.node_name.lower()
    yield from (peer.host.removesuffix(".svc").lower() for peer in settings.peers)
    if (pod := parse_pod_name(settings.node_name)) is not None:
        yield f"{pod.name}.{settings.namespace}"


async def never_late() -> bool:
    """The `is_late` of a request that has not come through the server."""
    return False


class RequestContext(msgspec.Struct, frozen=True):
    """What every route needs of a request: its caller, its path, and its ids for tracing.

    `right` is the one that the route needs. It is set only for a caller with a grant.
    `has_left` says whether the client has closed its connection, or the sending side of it.
    """

    caller: Caller
    path: str
    trace: Trace
    has_left: Callable[[], bool] = lambda: False
    right: Right = Right.ADMIN
    read_index: int | None = None  # one that was confirmed while a shared read waited for its turn
    arrived_at: float = math.inf  # by trio's clock; infinite in a simulation, where that clock ends no wait
    is_late: Callable[[], Awaitable[bool]] = never_late
    """Whether the node has stalled since the request may have arrived, and its client's input has ended.

    The client may then have sent the request to another node, and later ones too. So a late write is refused.
    """

    @property
    def rights(self) -> Rights:
        return self.caller.rights

    def with_rights(self, rights: Rights) -> RequestContext:
        return msgspec.structs.replace(self, caller=msgspec.structs.replace(self.caller, rights=rights))

    def as_decided[C: Command](self, command: C) -> C:
        """A command that was built with `rights`, as the leader must get it. See `Caller.command_rights`."""
        if self.caller.commands_as_admin and isinstance(command, CarriesRights):
            return msgspec.structs.replace(command, **self.caller.command_rights.as_fields())
        return command

    def limit_wait(self, seconds: float) -> float:
        """For how long a wait may last if it begins now, and the caller has asked for `seconds`."""
        left = self.arrived_at + LONGEST_WAIT_SECONDS - trio.current_time()
        return max(0.0, min(seconds, left))

    def until_wait_is_overdue(self) -> trio.CancelScope:
        """A scope that is cancelled when a request with a wait must get its response."""
        return trio.move_on_at(self.arrived_at + WAIT_RESPONSE_SECONDS)


@asynccontextmanager
async def acquire_slot(limiter: trio.Lock | trio.CapacityLimiter, seconds: float) -> AsyncIterator[bool]:
    """Hold the limiter during the block. Yields False if it could not be acquired in time."""
    try:
        limiter.acquire_nowait()
    except trio.WouldBlock:
        with trio.move_on_after(seconds) as timeout:
            await limiter.acquire()
        if timeout.cancelled_caught:
            yield False
            return
    try:
        yield True
    finally:
        limiter.release()


class BadRequest(Exception):
    """A request that is refused before it reaches the service."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal)
        self.refusal = refusal


class ApiContext:
    """The service as the routes see it, and what they keep between requests.

    An attribute with boolean keys has one value for internal (True) and one for external callers, so that neither
    kind can use up the share of the other.
    """

    def __init__(self, service: NodeService, settings: ApiSettings, stop: trio.Event, metrics: ProcessMetrics) -> None:
        self.service = service
        self.settings = settings
        self.metrics = metrics
        self.reads = SharedReads(service, metrics.memory, 0 if settings.simulation else CACHE_BYTES)
        self.read_log = ReadLog()
        self.progress = ProgressReader(service, self.read_log, math.inf if settings.simulation else READ_SECONDS)
        self._stop = stop
        self.awaits_pods: Callable[[], bool] = lambda: False
        self.backups: BackupService = NoBackups()
        self.openapi_document: Callable[[], bytes] = lambda: b"{}"
        self.newest_index = 0  # the newest log index that any response reflected
        self.counted_until = 0  # the log index of the counters on the last metrics page
        self.metrics_lock = trio.Lock()
        self.metrics_pages: dict[bool, tuple[float, bytes]] = {}  # the last page, and when it was started
        # By job, whether the caller is an administrator, and whether resources are enforced. See `run_warnings`.
        self.known_warnings: dict[tuple[str, bool, bool], tuple[Definition, tuple[str, ...]]] = {}
        self.streams = Counter[bool]()  # open event streams
        self.index_waits = Counter[bool]()  # requests that wait for the log to change
        self.exports = Counter[bool]()  # exports of the history in progress
        self.waiting_triggers, self.waiting_bytes = Counter[bool](), Counter[bool]()
        self.long_batches = {True: trio.Lock(), False: trio.Lock()}  # one large batch at a time
        self.previews = {True: trio.Lock(), False: trio.Lock()}  # one preview of a schedule at a time
        self.dashboard_files = {True: trio.Lock(), False: trio.Lock()}  # one file of the dashboard at a time
        self.output_searches = {True: trio.Lock(), False: trio.Lock()}  # one step of a search at a time
        self.secret_reads = trio.CapacityLimiter(1)  # one thread reads the secrets of hooks
        self.bulk_lock = trio.Lock()  # one request at a time cancels or deletes many runs
        kinds = product((True, False), repeat=2)  # internal or external, stale or not
        self._views = {each: trio.CapacityLimiter(MAX_CONCURRENT_VIEWS) for each in kinds}

    def observe(self, reply: Reply) -> Reply:
        """Record the index of a reply, and return the reply."""
        self.newest_index = max(self.newest_index, reply.index)
        return reply

    async def command(self, command: Command, context: RequestContext) -> Reply:
        """Submit a command, with the caller as its actor, unless the request `is_late`."""
        if await context.is_late():
            return Reply(Index(self.newest_index), LATE)
        return await self._submit(command, context)

    def trigger(self, trigger: Trigger, context: RequestContext) -> Awaitable[Reply]:
        """Like `command`, for the routes of triggers and hooks. They undo nothing, so they may be late."""
        return self._submit(trigger, context)

    async def _submit(self, command: Command, context: RequestContext) -> Reply:
        self.reads.last_command_at = trio.current_time()
        actor = context.caller.actor(context.trace.request)
        return self.observe(await self.service.command(context.as_decided(command), actor))

    # All reads that wait for the same index complete in one iteration of the event loop. Without a limit, external
    # callers would decide how much time and memory that takes. Stale reads have limits of their own, so that they never
    # queue behind reads that wait for a leader.
    async def view(self, query: Query, stale: bool, read_index: int | None = None) -> Reply:
        """Run a query with a potentially large result, once fewer than `MAX_CONCURRENT_VIEWS` others run.

        With the request's `read_index`, a leader needs no further round of heartbeats.
        """
        waits_for_leader = not (stale or self.service.raft_status.knows_leader)  # that needs no slot and no memory
        if waits_for_leader and isinstance(refusal := await self.service.read_index(), Refusal):
            return Reply(Index(self.newest_index), refusal)
        async with acquire_slot(self._views[query.rights.has_role, stale], QUEUE_TIMEOUT_SECONDS) as acquired:
            if not acquired:
                busy = Unavailable("too many large responses are being sent", kind=UnavailableKind.BUSY)
                return Reply(Index(self.newest_index), busy)
            if not await current_reservation().reserve_for_read():
                return Reply(Index(self.newest_index), SHORT_OF_MEMORY)
            if read_index is not None and not stale and self.service.raft_status.is_leader:
                reply = await self.service.query(query, stale=True)
                if reply.index >= read_index:  # a leader that was deposed meanwhile may be rebuilding its state
                    return self.observe(reply)
            return self.observe(await self.service.query(query, stale))

    async def read_history[T](
        self, context: RequestContext, query: Callable[[HistoryQueries], T], *, stale: bool = False, wait: bool = True
    ) -> T:
        """Run a query on the part of the history that the caller may see. Raises `HistoryError`."""
        return await self.service.history.read(query, viewer=context.rights, stale=stale, wait=wait)

    async def read_history_alone[T](
        self, context: RequestContext, query: Callable[[HistoryQueries], T], *, stale: bool
    ) -> T:
        """Like `read_history`, but uses the request's read index if it has one, which saves a round of heartbeats.

        The result may then be older than that of a query which the handler has made before.
        """
        return await self.service.history.read(query, viewer=context.rights, stale=stale, read_index=context.read_index)

    async def wait_for_change(self, query: ShowRun, stale: bool, read_index: int | None = None) -> Reply:
        """The state of a run after waiting for a change of its status.

        Stopping the node ends the wait: the client then gets the present state, not a closed connection.
        """
        if query.wait_seconds:
            reply = await self.unless_stopped(lambda: self.service.query(query, stale))
            if reply is not None and not isinstance(reply.value, RunDetail):
                return reply
        return await self.view(msgspec.structs.replace(query, wait_seconds=0.0), stale, read_index)

    def is_revoked(self, caller: Caller) -> bool:
        """Whether the token file no longer gives the caller the rights with which its request began."""
        tokens = self.settings.access_tokens
        return tokens is not None and caller.credential is not None and tokens.is_revoked(caller.credential)

    def until_revoked(self, caller: Caller) -> AbstractContextManager[trio.CancelScope]:
        """A scope that is cancelled once the caller `is_revoked`."""
        if (tokens := self.settings.access_tokens) is None or caller.credential is None:
            return trio.CancelScope()
        return tokens.until_revoked(caller.credential)

    @property
    def is_stopping(self) -> bool:
        """Whether the node is shutting down."""
        return self._stop.is_set()

    async def unless_stopped[T](self, call: Callable[[], Awaitable[T]]) -> T | None:
        """The result of `call`; None if the node is stopped first."""
        result = None
        if not self.is_stopping:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._cancel_at_stop, nursery.cancel_scope)
                result = await call()
                nursery.cancel_scope.cancel()
        return result

    async def _cancel_at_stop(self, scope: trio.CancelScope) -> None:
        await self._stop.wait()
        scope.cancel()

    def refusal(self, reply: Reply, context: RequestContext, lines: Sequence[int] | None = None) -> HttpResponse:
        """The response to a request that the service refused."""
        if not isinstance(reply.value, Refusal):
            raise TypeError(f"unexpected reply to {context.path}: {type(reply.value).__name__}")
        self.metrics.count_refusal(reply.value)
        return msgspec.structs.replace(refusal_response(reply.value, context.path, lines), index=reply.index)

    def failure(self, reply: Reply, context: RequestContext, if_unknown: str) -> HttpResponse:
        """The response to a command that did not succeed. If its outcome is unknown, `if_unknown` says what to do."""
        if not isinstance(reply.value, OutcomeUnknown):
            return self.refusal(reply, context)
        unknown = problem(PROBLEM_TYPES[OutcomeUnknown], if_unknown, context.path, {})
        return msgspec.structs.replace(unknown, index=reply.index)

    async def forbidden(self, job: str, context: RequestContext, stale: bool = False) -> HttpResponse | None:
        """The 403 for a caller that may not see this job; None if it may.

        Call it before rejecting a request locally: an external caller must learn nothing else about a private job.
        """
        if (grant := context.rights.grant) is not None and not grant.covers(job):
            return refusal_response(access.missing_right(grant, context.right, job), context.path)
        if context.rights.has_role:
            return None
        reply = self.observe(await self.service.query(ListRuns(job, internal=False, limit=1), stale))
        return self.refusal(reply, context) if isinstance(reply.value, Refusal) else None


def parse_job_name(text: str) -> str:
    """Read a part of the path as a job's name. Raises BadRequest."""
    name = job_name(text)
    if name is None:
        raise BadRequest(Invalid((FieldError("", f"'{printable(text)}' is not a valid job name: {JOB_NAME_RULE}"),)))
    return name
