"""A follower forwards requests to the leader. It serves lists locally, after a ReadIndex request.

A request may be forwarded several times, to different leaders. Its ids were assigned here, so it is applied once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from slimjobs.core.decide.commands import TransferLeadership
from slimjobs.core.decide.errors import (
    NotPossible,
    OutcomeUnknown,
    Unavailable,
    UnavailableKind,
    is_selection_outdated,
)
from slimjobs.core.machine.cluster.level_gate import LevelGate
from slimjobs.core.machine.cluster.members import NO_NODE, Members
from slimjobs.core.machine.cluster.messages import ForwardedRequest, ForwardedResponse, NotLeader, RequestCancelled
from slimjobs.core.machine.inputs import Now, QueryRequest, Token
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.requests import queries as request_queries
from slimjobs.core.machine.requests.dispatcher import RequestDispatcher
from slimjobs.core.machine.requests.pending import PendingRequest, as_retry, timeout_error, unless_applied
from slimjobs.core.machine.requests.query_server import QueryServer
from slimjobs.core.machine.requests.table import QUERIES
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.raft import Index, NodeId, Raft, Role
from slimjobs.eventlog.raft.splitmix import SplitMix64

_LOCAL_QUERIES = tuple(kind for kind, row in QUERIES.items() if row.is_local)

_CATCHING_UP = Unavailable("this node is catching up", kind=UnavailableKind.NOT_READY)
_LEADER_SILENT = Unavailable("the leader does not respond", kind=UnavailableKind.NO_LEADER)


class _InFlight(msgspec.Struct, frozen=True):
    """A request that was forwarded. `request` is as it was before.

    `until_ns` is its deadline, including the time for which a query waits for a change. At `retry_ns` it is forwarded
    again, since messages may be lost. A query that waits for a change is not: its silence does not indicate a loss.
    """

    request: PendingRequest
    leader: NodeId
    until_ns: int
    retry_ns: int


class _PendingReads(msgspec.Struct):
    """Reads that wait for an index from the leader; 0: it is not known yet."""

    requests: list[PendingRequest]
    retry_ns: int
    index: Index = Index(0)


class Forwarder:
    """This node's requests that depend on the leader."""

    def __init__(
        self,
        raft: Raft,
        journal: Journal,
        members: Members,
        gate: LevelGate,
        dispatcher: RequestDispatcher,
        queries: QueryServer,
        outbox: Outbox,
        settings: MachineSettings,
        seed: int,
    ) -> None:
        self._raft = raft
        self._journal = journal
        self._members = members
        self._gate = gate
        self._dispatcher = dispatcher
        self._queries = queries
        self._outbox = outbox
        # Half of the timeout: long enough for a slow response, and a lost request can be retried once.
        self._retry_interval_ns = int(settings.request_timeout_seconds * 500_000_000)
        self._heartbeat_ns = settings.election_milliseconds * 100_000
        # Responses to requests from before a restart may still arrive, so the numbers start at a random value.
        self._session = self._last_number = SplitMix64(seed).draw() >> 3
        self._in_flight: dict[int, _InFlight] = {}
        self._numbers: dict[Token, int] = {}
        self._pending_reads: dict[int, _PendingReads] = {}
        self._last_read = 0
        self._leader = NO_NODE
        self._backoff_until_ns = 0

    # In each call ---------------------------------------------------------------------------------------------------

    def forward_waiting(self, now: Now) -> None:
        """Forward the queued requests. Those that were forwarded to a former leader are requeued first."""
        leader = self._reachable_leader(now)
        if leader != self._leader:
            self._leader = leader
            self.requeue_all()
        waiting = self._dispatcher.waiting
        if waiting:
            for request in list(self._route(waiting.take_all(), leader, now)):
                waiting.append(request)
        # Messages may be lost. A request that is forwarded again gets another number, and only the response to that one
        # counts: the leader may refuse the first copy and accept the second, never the reverse (see `forwarded_order`).
        for number, in_flight in list(self._in_flight.items()):
            if in_flight.retry_ns <= now.monotonic_ns < in_flight.until_ns:
                del self._in_flight[number]
                self._outbox.messages.append(RequestCancelled(self._outbox.node, in_flight.leader, number))
                self._forward(self._as_retry(in_flight), in_flight.leader, now)

    def _reachable_leader(self, now: Now) -> NodeId:
        leader = self._raft.leader
        if self._raft.role is Role.LEADER or not self._members.is_connected(leader):
            return NO_NODE
        return leader if now.monotonic_ns >= self._backoff_until_ns else NO_NODE

    def _route(self, waiting: Iterable[PendingRequest], leader: NodeId, now: Now) -> Iterator[PendingRequest]:
        local_reads: list[PendingRequest] = []
        for request in waiting:
            if isinstance(request.message, QueryRequest) and self._try_stale_read(request, request.message, now):
                continue
            if leader == NO_NODE:
                yield request
            elif isinstance(request.payload, _LOCAL_QUERIES):
                local_reads.append(request)
            elif self._gate.must_wait(request.payload, request.actor):
                yield request
            elif self._gate.refusal(request.payload, request.actor, self._gate.usable_level):
                local_reads.append(request)  # the level may have risen, so a refusal needs a linearizable read
            else:
                self._forward(request, leader, now)
        if local_reads:
            yield from self._request_read_index(local_reads, now)

    # Uncommitted records may still be lost, so a state that contains them must not be read.
    def _try_stale_read(self, request: PendingRequest, message: QueryRequest, now: Now) -> bool:
        if isinstance(message.query, request_queries.ShowCluster):
            is_allowed = message.stale or not self._leader
        else:
            is_allowed = message.stale and not self._journal.is_ahead
        if is_allowed:
            self._read_locally(request, message, now)
        return is_allowed

    def is_state_unavailable(self, now: Now) -> bool:
        """Whether a stale read waits in vain: the state has uncommitted records, and no leader could confirm them."""
        if self._raft.leader != NO_NODE or not self._journal.has_uncommitted:
            return False
        return any(
            isinstance(request.message, QueryRequest)
            and request.message.stale
            and request.until_ns - now.monotonic_ns < self._retry_interval_ns
            for request in self._dispatcher.waiting
        )

    def _read_locally(self, request: PendingRequest, message: QueryRequest, now: Now) -> None:
        assert not isinstance(message.query, request_queries.CheckTrigger), "only the leader decides a trigger"
        view = self._queries.read_locally(message.query, message.token, self._journal.state.dependencies, now)
        self._outbox.respond(request.token, self._journal.applied_index, view)

    # Forwarding -----------------------------------------------------------------------------------------------------

    def _forward(self, request: PendingRequest, leader: NodeId, now: Now) -> None:
        long_poll_ns = (
            int(request.payload.wait_seconds * 1e9) if isinstance(request.payload, request_queries.ShowRun) else 0
        )
        self._last_number += 1
        number = self._numbers[request.token] = self._last_number
        self._in_flight[number] = _InFlight(
            request,
            leader,
            request.until_ns + long_poll_ns,
            retry_ns=request.until_ns + long_poll_ns if long_poll_ns else now.monotonic_ns + self._retry_interval_ns,
        )
        cause = "" if isinstance(request.message, QueryRequest) else request.message.cause
        node, term = self._outbox.node, self._raft.term
        self._outbox.messages.append(
            ForwardedRequest(
                sender=node,
                to=leader,
                token=number,
                payload=request.payload,
                cause=cause,
                term=term,
                session=self._session,
                actor=request.actor,
            )
        )

    def requeue_all(self) -> None:
        """Requeue all forwarded requests and pending reads. Responses with their old numbers are ignored."""
        in_flight, self._in_flight = self._in_flight, {}
        reads, self._pending_reads = self._pending_reads, {}
        self._numbers.clear()
        retries = [self._as_retry(each) for each in in_flight.values()]
        # A transfer without a target was meant for the former leader. The next leader must not transfer again.
        for request in [each for each in retries if each.payload == TransferLeadership("")]:
            retries.remove(request)
            self._outbox.respond(request.token, self._journal.committed, OutcomeUnknown())
        self._dispatcher.requeue([*retries, *(request for each in reads.values() for request in each.requests)])

    # A long poll keeps its wait time in addition to the request timeout.
    def _as_retry(self, in_flight: _InFlight) -> PendingRequest:
        return msgspec.structs.replace(as_retry(in_flight.request), until_ns=in_flight.until_ns)

    def on_response(self, message: ForwardedResponse) -> None:
        """Pass on the leader's response. If it could not decide, an earlier leader may have applied the request."""
        in_flight = self._take(message.token)
        if in_flight is None:
            return
        value, request = message.value, in_flight.request
        # An outdated selection is a definite refusal: the leader reports it only if no earlier copy was applied.
        if isinstance(value, Unavailable) and not is_selection_outdated(value):
            value = unless_applied(request, value)
        elif isinstance(value, NotPossible) and request.was_forwarded:
            value = timeout_error(request, value.detail)
        self._outbox.respond(request.token, message.index, value)

    def on_not_leader(self, message: NotLeader, now: Now) -> None:
        """The target is not the leader. Back off for a heartbeat interval before forwarding again."""
        in_flight = self._take(message.token)
        if in_flight is not None:
            self._backoff_until_ns = now.monotonic_ns + self._heartbeat_ns
            self._dispatcher.requeue([self._as_retry(in_flight)])

    def abandon(self, token: Token) -> None:
        """A caller has stopped waiting, so the leader can forget it too."""
        number = self._numbers.get(token)
        in_flight = self._take(number) if number is not None else None
        if number is not None and in_flight is not None:
            self._outbox.messages.append(RequestCancelled(self._outbox.node, in_flight.leader, number))

    def _take(self, number: int) -> _InFlight | None:
        in_flight = self._in_flight.pop(number, None)
        if in_flight is not None:
            del self._numbers[in_flight.request.token]
        return in_flight

    # Local reads ----------------------------------------------------------------------------------------------------

    # Thesis §6.4: a read must see the leader's commit index at the time of the request, confirmed by a quorum.
    def _request_read_index(self, requests: list[PendingRequest], now: Now) -> Iterable[PendingRequest]:
        number = self._last_read - 1  # negative, since barriers count upwards
        if not self._raft.read(number):
            return requests
        self._last_read = number
        self._pending_reads[number] = _PendingReads(requests, now.monotonic_ns + self._retry_interval_ns)
        return ()

    def on_read_index(self, read_number: int, index: Index) -> None:
        """Store the index that must be applied before these reads are served."""
        if (reads := self._pending_reads.get(read_number)) is not None:
            reads.index = index

    def on_read_index_lost(self, read_number: int) -> None:
        """The ReadIndex request was lost, so requeue its reads."""
        if (reads := self._pending_reads.pop(read_number, None)) is not None:
            self._dispatcher.requeue(reads.requests)

    def serve_reads(self, now: Now) -> None:
        """Serve the reads whose index is applied. Requeue those whose ReadIndex request has timed out."""
        for number, reads in list(self._pending_reads.items()):
            if reads.index and self._journal.applied_index >= reads.index and not self._journal.is_ahead:
                del self._pending_reads[number]
                for request in reads.requests:
                    self._serve_read(request, now)
            elif not reads.index and reads.retry_ns <= now.monotonic_ns:
                self.on_read_index_lost(number)

    def _serve_read(self, request: PendingRequest, now: Now) -> None:
        if isinstance(request.message, QueryRequest) and isinstance(request.payload, _LOCAL_QUERIES):
            self._read_locally(request, request.message, now)
        elif refusal := self._gate.refusal(request.payload, request.actor, self._gate.usable_level):
            self._outbox.respond(request.token, self._journal.committed, refusal)
        else:
            self._forward(request, self._leader, now)

    # Timeouts -------------------------------------------------------------------------------------------------------

    def expire_requests(self, now: Now) -> None:
        """Fail the requests whose deadline has passed."""
        for in_flight in list(self._in_flight.values()):
            if in_flight.until_ns <= now.monotonic_ns:
                token = in_flight.request.token
                self.abandon(token)
                forwarded = msgspec.structs.replace(in_flight.request, was_forwarded=True)
                self._outbox.respond(token, self._journal.committed, unless_applied(forwarded, _LEADER_SILENT))
        for reads in self._pending_reads.values():
            expired = [request for request in reads.requests if request.until_ns <= now.monotonic_ns]
            refusal = _CATCHING_UP if reads.index else _LEADER_SILENT
            for request in expired:
                reads.requests.remove(request)
                self._outbox.respond(request.token, self._journal.committed, refusal)

    def deadlines(self) -> Iterator[int]:
        """The deadlines of requests, and the times of retries."""
        yield from (min(in_flight.until_ns, in_flight.retry_ns) for in_flight in self._in_flight.values())
        for reads in self._pending_reads.values():
            yield from (request.until_ns for request in reads.requests)
            if not reads.index:
                yield reads.retry_ns
