"""The production machine, with all its inputs, answers and commits checked in every turn.

It also pauses with its process, and returns nothing after the process has died.
"""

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
from slimjobs.eventlog.transport.hello import NO_BACKUP, BackupMark
from slimjobs.projections.state import State
from tests.core.machine.support.cluster_disk import ClusterDisk, Snapshot
from tests.core.machine.support.consistency_checker import raft_of
from tests.simulation.programs.process import current_process

ROUND_TRIP_NS = 5 * 10**9
"""How much longer than its timeout a caller may wait: an election, and a slow round trip."""

TURNS_AT_ONCE = 20_000


class CheckedMachine(Machine):
    """`expected_log`: the log once the disk has done its work. `_held`: inputs that came during a pause."""

    def __init__(
        self,
        start: Start,
        state: State,
        room: int,
        founding_id: str,
        settings: MachineSettings,
        blank: bool,
        cluster: str = "",
        backup: BackupMark = NO_BACKUP,
        checks_addresses: bool = False,
    ) -> None:
        super().__init__(start, state, room, founding_id, settings, blank, cluster, backup, checks_addresses)
        self.id: NodeId = start.id
        self.expected_log = ClusterDisk(start.id)
        self._patience_seconds = settings.request_timeout_seconds
        self._held: list[Input] = []
        self._still_since: int | None = None
        self._turned_at, self._turns = 0, 0
        self._life = current_process()
        self._life.machine = self
        self._life.cluster.trace.record(self._life.name, "opens as", start.id, "with", start.last_index, "entries")

    @property
    def committed(self) -> Index:
        """The commit index that this node knows."""
        return raft_of(self).commit

    def handle(self, inputs: Sequence[Input], now: Now) -> list[Output]:
        """A turn of the machine, with all checks."""
        life = self._life
        if life.dead:
            return []
        if life.suspended:
            self._held += inputs
            self._still_since = self._still_since or now.monotonic_ns
            return [WakeAt(None)]
        taken = [*self._held, *inputs]
        self._held.clear()
        self._go_on(now)
        self._judge_time(now)
        for each in taken:
            self._hear(each, now)
        life.cluster.trace.note(" ".join((life.name, *map(_named, taken))).encode())
        outputs = [self._told(output) for output in super().handle(taken, now)]
        self._judge(outputs, now)
        return outputs

    def _go_on(self, now: Now) -> None:
        if self._still_since is not None:
            self._life.cluster.clients.node_suspended(self._life.name, now.monotonic_ns - self._still_since)
            self._still_since = None

    def _judge_time(self, now: Now) -> None:
        self._turns = self._turns + 1 if now.monotonic_ns == self._turned_at else 0
        self._turned_at = now.monotonic_ns
        assert self._turns < TURNS_AT_ONCE, f"{self._life.name} turns and turns, and no time passes"

    # Inputs ---------------------------------------------------------------------------------------------------------

    def _hear(self, heard: Input, now: Now) -> None:
        promises = self._life.cluster.clients
        match heard:
            case CommandRequest(token, said, _):
                promises.on_request(self._known_as(token), self._life.name, said, self._until(0, now))
            case QueryRequest(token, said, stale):
                wait_seconds = said.wait_seconds if isinstance(said, ShowRun) else 0.0
                until_ns = self._until(wait_seconds, now)
                promises.on_request(self._known_as(token), self._life.name, said, until_ns, stale=stale)
            case Abandoned(token):
                self._life.cluster.gone.add(self._known_as(token))

    def _known_as(self, token: Token) -> Token:
        return Token(self._life.first_token + token)

    def _until(self, wait_seconds: float, now: Now) -> int:
        return now.monotonic_ns + int((self._patience_seconds + wait_seconds) * 1e9) + ROUND_TRIP_NS

    # Outputs --------------------------------------------------------------------------------------------------------

    def _told(self, output: Output) -> Output:
        """The output to carry out. Snapshot frames can be read only once, so the checks read them and return a copy."""
        match output:
            case SaveSnapshot(header, frames):
                snapshot = Snapshot(header, tuple(frames))
                self._life.cluster.consistency.snapshot_written(self.id, snapshot)
                return SaveSnapshot(header, iter(snapshot.frames))
            case Persist():
                self.expected_log.take(output)
                self.expected_log.pending.clear()
            case Send(messages):
                for message in messages:
                    self._judge_vote(message)
            case LogMessage(text):
                self._life.cluster.consistency.audit_checker.note_message(text)
            case Stop():
                raise AssertionError(f"{self._life.name} stops: {output}")
        return output

    def _judge(self, outputs: Sequence[Output], now: Now) -> None:
        life, cluster = self._life, self._life.cluster
        cluster.consistency.check_node(self, self.expected_log, life.number)
        for output in outputs:
            if isinstance(output, Response):
                answer = msgspec.structs.replace(output, token=self._known_as(output.token))
                cluster.trace.record(life.name, "answers", answer.token, answer.index, answer.value)
                cluster.clients.on_response(life.name, answer)
                cluster.gone.discard(answer.token)
        for token in cluster.gone:
            if token in cluster.clients.waiting:
                cluster.clients.waiting[token].until_ns = 1 << 63
        cluster.clients.check_deadlines(life.name, now.monotonic_ns)

    def _judge_vote(self, message: PeerMessage) -> None:
        match message:
            case VoteResponse(node, candidate, term, granted=True):
                self._judge_durable(node, term, candidate)
            case VoteRequest(node, _, term):
                self._judge_durable(node, term, node)

    def _judge_durable(self, node: NodeId, term: Term, candidate: NodeId) -> None:
        voted = self._life.cluster.votes.setdefault((node, term), candidate)
        assert voted == candidate, f"{node} votes for {voted} and for {candidate} in term {term}"
        assert self._life.disk is not None
        kept = self._life.disk.storage.hard_state
        durable = kept.term > term or (kept.term, kept.vote) == (term, candidate)
        assert durable, f"{node} votes for {candidate} in term {term}, and its disk has {kept}"


def _named(heard: Input) -> str:
    return type(heard).__name__
