"""A follower forwards requests to the leader. It reads lists itself, once the leader has given an index for them.

A request may be forwarded more than once, to whichever node leads by then. Its ids were made here, so it is done once.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from slimjobs.core.decide.commands import TransferLeadership
from slimjobs.core.decide.errors import NoLeader, NotPossible, OutcomeUnknown
from slimjobs.core.machine.cluster.level_gate import LevelGate
from slimjobs.core.machine.cluster.members import NOBODY, Members
from slimjobs.core.machine.cluster.messages import ForwardedRequest, ForwardedResponse, NotLeader, RequestCancelled
from slimjobs.core.machine.inputs import Now, QueryRequest, Token
from slimjobs.core.machine.journal import Journal
from slimjobs.core.machine.outbox import Outbox
from slimjobs.core.machine.requests.dispatcher import RequestDispatcher
from slimjobs.core.machine.requests.pending import PendingRequest, as_retry, timeout_error
from slimjobs.core.machine.requests.queries import ListRuns, ShowBackup, ShowCluster, ShowGauges, ShowRun, ShowStatus
from slimjobs.core.machine.requests.reads import read
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.raft import Index, NodeId, Raft, Role
from slimjobs.eventlog.raft.splitmix import SplitMix64

_READ_HERE = ListRuns | ShowStatus | ShowBackup | ShowGauges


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
    """The requests of this node's callers that other nodes answer."""

    def __init__(
        self,
        raft: Raft,
        journal: Journal,
        members: Members,
        gate: LevelGate,
        callers: RequestDispatcher,
        outbox: Outbox,
        settings: MachineSettings,
        seed: int,
    ) -> None:
        self._raft = raft
        self._journal = journal
        self._members = members
        self._gate = gate
        self._callers = callers
        self._outbox = outbox
        # Half of the patience: a slow answer gets its time, and a lost one can be requested once more.
        self._again_ns = int(settings.request_timeout_seconds * 500_000_000)
        self._heartbeat_ns = settings.election_milliseconds * 100_000
        # Answers may still arrive for requests that this node forwarded before a restart. So its numbers start at
        # another place each time.
        self._session = self._last_number = SplitMix64(seed).draw() >> 3
        self._passed: dict[int, _InFlight] = {}
        self._numbers: dict[Token, int] = {}
        self._reading: dict[int, _PendingReads] = {}
        self._last_read = 0
        self._leader = NOBODY
        self._denied_until_ns = 0

    # In each call ---------------------------------------------------------------------------------------------------

    def forward_waiting(self, now: Now) -> None:
        """Forward the requests that wait. Those that were forwarded to a former leader wait again."""
        leader = self._leader_reached(now)
        if leader != self._leader:
            self._leader = leader
            self.recall()
        waiting = self._callers.waiting
        if waiting:
            for request in list(self._left_waiting(waiting.take_all(), leader, now)):
                waiting.append(request)
        self._repeat(now)

    def _leader_reached(self, now: Now) -> NodeId:
        leader = self._raft.leader
        if self._raft.role is Role.LEADER or not self._members.is_connected(leader):
            return NOBODY
        return leader if now.monotonic_ns >= self._denied_until_ns else NOBODY

    def _left_waiting(self, waiting: Iterable[PendingRequest], leader: NodeId, now: Now) -> Iterator[PendingRequest]:
        here: list[PendingRequest] = []
        for request in waiting:
            if isinstance(request.message, QueryRequest) and self._answer_as_it_is(request, request.message):
                continue
            if leader == NOBODY:
                yield request
            elif isinstance(request.payload, _READ_HERE):
                here.append(request)
            elif self._gate.must_wait(request.payload, request.actor):
                yield request
            elif (refusal := self._gate.refusal(request.payload, self._journal.committed_level)) is not None:
                self._outbox.respond(request.token, self._journal.committed, refusal)
            else:
                self._pass_on(request, leader, now)
        if here:
            yield from self._ask_for_index(here, now)

    # A node that is ahead has records that may still be lost, which nobody may see.
    def _answer_as_it_is(self, request: PendingRequest, asked: QueryRequest) -> bool:
        if isinstance(asked.query, ShowCluster):
            may_answer = asked.stale or not self._leader
        else:
            may_answer = asked.stale and not self._journal.is_ahead
        if may_answer:
            self._answer(request, asked)
        return may_answer

    def is_state_unavailable(self, now: Now) -> bool:
        """Whether a stale read waits in vain: the state has uncommitted records, and no leader could confirm them."""
        if self._raft.leader != NOBODY or not self._journal.has_uncommitted:
            return False
        return any(
            isinstance(request.message, QueryRequest)
            and request.message.stale
            and request.until_ns - now.monotonic_ns < self._again_ns
            for request in self._callers.waiting
        )

    def _answer(self, request: PendingRequest, asked: QueryRequest) -> None:
        if isinstance(asked.query, ShowCluster):
            self._outbox.respond(request.token, self._journal.applied_index, self._members.view())
        else:
            state = self._journal.state
            view = read(state, asked.query, state.dependencies, self._callers.problems.describe)
            self._outbox.respond(request.token, self._journal.applied_index, self._callers.memory.admit_view(view))

    # Forwarding -----------------------------------------------------------------------------------------------------

    def _pass_on(self, request: PendingRequest, leader: NodeId, now: Now) -> None:
        waits_ns = int(request.payload.wait_seconds * 1e9) if isinstance(request.payload, ShowRun) else 0
        self._last_number += 1
        self._numbers[request.token] = self._last_number
        self._passed[self._last_number] = _InFlight(
            request,
            leader,
            request.until_ns + waits_ns,
            retry_ns=request.until_ns + waits_ns if waits_ns else now.monotonic_ns + self._again_ns,
        )
        self._send(self._last_number, request, leader)

    def _send(self, number: int, request: PendingRequest, leader: NodeId) -> None:
        cause, actor = "" if isinstance(request.message, QueryRequest) else request.message.cause, request.actor
        self._outbox.messages.append(
            ForwardedRequest(
                self._outbox.node, leader, number, request.payload, cause, self._raft.term, self._session, actor
            )
        )

    # Messages may be lost. A request that is forwarded again gets another number, and only the answer to that one
    # counts: the leader may refuse the first copy and accept the second, never the reverse (see `forwarded_order`).
    def _repeat(self, now: Now) -> None:
        for number, passed in list(self._passed.items()):
            if passed.retry_ns <= now.monotonic_ns < passed.until_ns:
                del self._passed[number]
                self._outbox.messages.append(RequestCancelled(self._outbox.node, passed.leader, number))
                self._pass_on(self._asked_again(passed), passed.leader, now)

    def recall(self) -> None:
        """Let all forwarded requests wait here again. Answers with their old numbers are ignored."""
        passed, self._passed = self._passed, {}
        reading, self._reading = self._reading, {}
        self._numbers.clear()
        again = [self._asked_again(each) for each in passed.values()]
        # An unnamed transfer was requested of a leader that leads no longer. The next leader must not be asked for
        # another one.
        for request in [each for each in again if each.payload == TransferLeadership("")]:
            again.remove(request)
            self._outbox.respond(request.token, self._journal.committed, OutcomeUnknown())
        self._callers.requeue([*again, *(request for each in reading.values() for request in each.requests)])

    # A query that waits for a change has that time in addition to its patience.
    def _asked_again(self, passed: _InFlight) -> PendingRequest:
        return msgspec.structs.replace(as_retry(passed.request), until_ns=passed.until_ns)

    def on_response(self, message: ForwardedResponse) -> None:
        """The leader has answered. If it could not decide, an earlier leader may still have done the request."""
        passed = self._take(message.token)
        if passed is None:
            return
        value, request = message.value, passed.request
        if isinstance(value, NoLeader | NotPossible) and request.was_forwarded:
            value = timeout_error(request, value.detail)
        self._outbox.respond(request.token, message.index, value)

    def on_not_leader(self, message: NotLeader, now: Now) -> None:
        """The supposed leader does not lead. Wait for a heartbeat before asking it again."""
        passed = self._take(message.token)
        if passed is not None:
            self._denied_until_ns = now.monotonic_ns + self._heartbeat_ns
            self._callers.requeue([self._asked_again(passed)])

    def abandon(self, token: Token) -> None:
        """A caller has stopped waiting, so the leader can forget it too."""
        number = self._numbers.get(token)
        passed = self._take(number) if number is not None else None
        if number is not None and passed is not None:
            self._outbox.messages.append(RequestCancelled(self._outbox.node, passed.leader, number))

    def _take(self, number: int) -> _InFlight | None:
        passed = self._passed.pop(number, None)
        if passed is not None:
            del self._numbers[passed.request.token]
        return passed

    # Reading here ---------------------------------------------------------------------------------------------------

    # Thesis §6.4: a read must see the leader's commit index at the time of the request, confirmed by a quorum.
    def _ask_for_index(self, requests: list[PendingRequest], now: Now) -> Iterable[PendingRequest]:
        number = self._last_read - 1  # negative, since barriers count upwards
        if not self._raft.read(number):
            return requests
        self._last_read = number
        self._reading[number] = _PendingReads(requests, now.monotonic_ns + self._again_ns)
        return ()

    def on_read_index(self, read_number: int, index: Index) -> None:
        """The leader has given the index from which on these reads may be answered."""
        if (reading := self._reading.get(read_number)) is not None:
            reading.index = index

    def on_read_index_lost(self, read_number: int) -> None:
        """The question for the index was lost, so these reads wait again."""
        if (reading := self._reading.pop(read_number, None)) is not None:
            self._callers.requeue(reading.requests)

    def serve_reads(self, now: Now) -> None:
        """Answer the reads whose index is applied here. Those whose question was lost wait again."""
        for number, reading in list(self._reading.items()):
            if reading.index and self._journal.applied_index >= reading.index and not self._journal.is_ahead:
                del self._reading[number]
                for request in reading.requests:
                    if isinstance(request.message, QueryRequest):
                        self._answer(request, request.message)
            elif not reading.index and reading.retry_ns <= now.monotonic_ns:
                self.on_read_index_lost(number)

    # The end of waiting ---------------------------------------------------------------------------------------------

    def expire_requests(self, now: Now) -> None:
        """Tell the callers whose deadline has passed what is certain."""
        for passed in list(self._passed.values()):
            if passed.until_ns <= now.monotonic_ns:
                token = passed.request.token
                self.abandon(token)
                said = msgspec.structs.replace(passed.request, was_forwarded=True)
                self._outbox.respond(token, self._journal.committed, timeout_error(said, "the leader does not respond"))
        for reading in self._reading.values():
            late = [request for request in reading.requests if request.until_ns <= now.monotonic_ns]
            why = "this node is catching up" if reading.index else "the leader does not respond"
            for request in late:
                reading.requests.remove(request)
                self._outbox.respond(request.token, self._journal.committed, timeout_error(request, why))

    def deadlines(self) -> Iterator[int]:
        """The deadlines of callers, and the times at which something must be asked again."""
        yield from (min(passed.until_ns, passed.retry_ns) for passed in self._passed.values())
        for reading in self._reading.values():
            yield from (request.until_ns for request in reading.requests)
            if not reading.index:
                yield reading.retry_ns
