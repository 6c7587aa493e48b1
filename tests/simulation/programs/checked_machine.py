"""The production machine in a simulated process, with all its inputs, responses and commits checked."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.machine.inputs import Abandoned, CommandRequest, Input, Now, QueryRequest, Token
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.outputs import LogMessage, Output, Response, SaveSnapshot, Send, Stop, WakeAt
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.raft import Index, NodeId, Start, Term
from slimjobs.eventlog.raft.messages import VoteRequest, VoteResponse
from slimjobs.eventlog.storage.requests import Persist
from slimjobs.projections.state import State
from tests.simulation.checkers.consistency_checker import raft_of
from tests.simulation.engine.cluster_world import ROUND_TRIP_NS
from tests.simulation.programs.process import current_process
from tests.support.disk import SimulatedDisk, SnapshotFile

MAX_TURNS_PER_INSTANT = 20_000


class ProcessMachine(Machine):
    """Pauses with its process, and returns nothing after that has died. `_held`: inputs that came during a pause."""

    def __init__(self, start: Start, *arguments, **keywords) -> None:
        super().__init__(start, *arguments, **keywords)
        self.id: NodeId = start.id
        self._held: list[Input] = []
        self._suspended_since: int | None = None
        self._turned_at, self._turns = 0, 0
        self._process = current_process()
        self._process.machine = self
        self._process.cluster.trace.record(
            self._process.name, "opens as", start.id, "with", start.last_index, "entries"
        )

    def handle(self, inputs: Sequence[Input], now: Now) -> list[Output]:
        process = self._process
        if process.dead:
            return []
        if process.suspended:
            self._held += inputs
            self._suspended_since = self._suspended_since or now.monotonic_ns
            return [WakeAt(None)]
        taken = [*self._held, *inputs]
        self._held.clear()
        self._on_resume(now)
        self._check_time(now)
        process.cluster.trace.note(" ".join((process.name, *map(_input_name, taken))).encode())
        return self._take_turn(taken, now)

    def _take_turn(self, inputs: Sequence[Input], now: Now) -> list[Output]:
        return super().handle(inputs, now)

    def _on_resume(self, now: Now) -> None:
        if self._suspended_since is not None:
            self._process.cluster.clients.node_suspended(self._process.name, now.monotonic_ns - self._suspended_since)
            self._suspended_since = None

    def _check_time(self, now: Now) -> None:
        self._turns = self._turns + 1 if now.monotonic_ns == self._turned_at else 0
        self._turned_at = now.monotonic_ns
        assert self._turns < MAX_TURNS_PER_INSTANT, f"{self._process.name} loops while no time passes"


class CheckedMachine(ProcessMachine):
    """`expected_log`: the log once the disk has done its work."""

    def __init__(
        self,
        start: Start,
        state: State,
        writable_bytes: int,
        founding_id: str,
        settings: MachineSettings,
        *rest,
        **keywords,
    ) -> None:
        super().__init__(start, state, writable_bytes, founding_id, settings, *rest, **keywords)
        self.expected_log = SimulatedDisk(start.id)
        self._timeout_seconds = settings.request_timeout_seconds

    @property
    def committed(self) -> Index:
        """The commit index that this node knows."""
        return raft_of(self).commit

    def _take_turn(self, inputs: Sequence[Input], now: Now) -> list[Output]:
        for each in inputs:
            self._on_input(each, now)
        outputs = [self._check_output(output) for output in super()._take_turn(inputs, now)]
        self._check(outputs, now)
        return outputs

    # Inputs -----------------------------------------------------------------------------------------------------------

    def _on_input(self, item: Input, now: Now) -> None:
        clients = self._process.cluster.clients
        match item:
            case CommandRequest(token, message, _):
                clients.on_request(self._known_as(token), self._process.name, message, self._until(0, now))
            case QueryRequest(token, message, stale):
                wait_seconds = message.wait_seconds if isinstance(message, ShowRun) else 0.0
                until_ns = self._until(wait_seconds, now)
                clients.on_request(self._known_as(token), self._process.name, message, until_ns, stale=stale)
            case Abandoned(token):
                self._process.cluster.abandoned.add(self._known_as(token))

    def _known_as(self, token: Token) -> Token:
        return Token(self._process.first_token + token)

    def _until(self, wait_seconds: float, now: Now) -> int:
        return now.monotonic_ns + int((self._timeout_seconds + wait_seconds) * 1e9) + ROUND_TRIP_NS

    # Outputs ----------------------------------------------------------------------------------------------------------

    def _check_output(self, output: Output) -> Output:
        """The output to carry out. Snapshot frames can be read only once, so the checks read them and return a copy."""
        match output:
            case SaveSnapshot(header, frames):
                snapshot = SnapshotFile(header, tuple(frames))
                self._process.cluster.consistency.snapshot_written(self.id, snapshot)
                return SaveSnapshot(header, iter(snapshot.frames))
            case Persist():
                self.expected_log.take(output)
                self.expected_log.pending.clear()
            case Send(messages):
                for message in messages:
                    self._check_vote(message)
            case LogMessage(text):
                self._process.cluster.consistency.audit_checker.note_message(text)
            case Stop():
                raise AssertionError(f"{self._process.name} stops: {output}")
        return output

    def _check(self, outputs: Sequence[Output], now: Now) -> None:
        process, cluster = self._process, self._process.cluster
        cluster.consistency.check_node(self, self.expected_log, process.number)
        for output in outputs:
            if isinstance(output, Response):
                response = msgspec.structs.replace(output, token=self._known_as(output.token))
                cluster.trace.record(process.name, "responds", response.token, response.index, response.value)
                cluster.clients.on_response(process.name, response)
                cluster.abandoned.discard(response.token)
        for token in cluster.abandoned:
            if token in cluster.clients.waiting:
                cluster.clients.waiting[token].until_ns = 1 << 63
        cluster.clients.check_deadlines(process.name, now.monotonic_ns)

    def _check_vote(self, message: PeerMessage) -> None:
        match message:
            case VoteResponse(node, candidate, term, granted=True):
                self._check_durable(node, term, candidate)
            case VoteRequest(node, _, term):
                self._check_durable(node, term, node)

    def _check_durable(self, node: NodeId, term: Term, candidate: NodeId) -> None:
        voted = self._process.cluster.votes.setdefault((node, term), candidate)
        assert voted == candidate, f"{node} votes for {voted} and for {candidate} in term {term}"
        assert self._process.disk is not None
        kept = self._process.disk.storage.hard_state
        durable = kept.term > term or (kept.term, kept.vote) == (term, candidate)
        assert durable, f"{node} votes for {candidate} in term {term}, and its disk has {kept}"


def _input_name(item: Input) -> str:
    return type(item).__name__
