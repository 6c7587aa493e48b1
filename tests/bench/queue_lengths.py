"""The cost of a trigger and of a lookup inside the machine, with a short queue and with a very long one."""

from __future__ import annotations

import secrets
import statistics
import time
from collections.abc import Sequence

from slimjobs.core.decide.commands import Configure, DeclaredDefinition, RunRequest, Trigger
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import CommandRequest, Input, Now, QueryRequest, Started, Token
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.definitions import MAX_PRIORITY, MIN_PRIORITY, Definition, Overrides, Source
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Membership, NodeId, Start
from slimjobs.eventlog.storage.requests import Persist, Persisted
from slimjobs.projections.state import State
from tests.bench.table import Row

SHORT, LONG, TURN = 1_000, 1_000_000, 64
FREE_BYTES = 1 << 50


class QueueMachine:
    """A machine whose disk is ready at once, and the ids of its queued runs. Each run gets one of `priorities`."""

    def __init__(self, priorities: Sequence[int | None] = (None,)) -> None:
        self._overrides = [Overrides(args=("42",), priority=each) for each in priorities]
        limits = Limits(queued_jobs=1 << 40, queued_bytes=1 << 50)
        settings = MachineSettings(limits=limits, snapshot_interval_entries=1 << 40, snapshot_interval_bytes=1 << 50)
        start = Start(id=NodeId(1), seed=1, membership=Membership())
        self._machine = Machine(start, State(), FREE_BYTES, "bench", settings, blank=True)
        self.ids: list[RunId] = []
        self.turn([Started()])
        declared = {"default": DeclaredDefinition(Definition(command=("true",)), Source.BUILT_IN)}
        self.turn([CommandRequest(Token(0), Configure(declared), "bench")])

    def turn(self, inputs: Sequence[Input]) -> None:
        """Call the machine with these inputs, and again with the responses of its disk."""
        waiting = list(inputs)
        while waiting:
            outputs = self._machine.handle(waiting, Now(1_000_000, 1))
            waiting = [Persisted(each.ticket, FREE_BYTES) for each in outputs if isinstance(each, Persist)]

    def trigger(self, count: int) -> float:
        """Microseconds per trigger, with 64 in each call."""
        taken = []
        for _ in range(max(count // TURN, 1)):
            fresh = [RunId(secrets.token_bytes(10)) for _ in range(TURN)]
            requests = [
                CommandRequest(
                    Token(1), Trigger((RunRequest(run, "job", secrets.choice(self._overrides)),), True), "bench"
                )
                for run in fresh
            ]
            started = time.perf_counter()
            self.turn(requests)
            taken.append((time.perf_counter() - started) / TURN)
            self.ids += fresh
        return 1e6 * statistics.median(taken)

    def look_up(self) -> float:
        """Microseconds per lookup of a run with its position, with 64 in each call."""
        taken = []
        for _ in range(50):
            requests = [QueryRequest(Token(1), ShowRun("job", secrets.choice(self.ids), True)) for _ in range(TURN)]
            started = time.perf_counter()
            self.turn(requests)
            taken.append((time.perf_counter() - started) / TURN)
        return 1e6 * statistics.median(taken)


def main() -> list[Row]:
    queue = QueueMachine()
    queue.trigger(SHORT)
    short_trigger, short_look_up = queue.trigger(TURN * 20), queue.look_up()
    queue.trigger(LONG)
    long_trigger, long_look_up = queue.trigger(TURN * 20), queue.look_up()
    queue = QueueMachine(range(MIN_PRIORITY, MAX_PRIORITY + 1))
    queue.trigger(LONG)
    ratio = queue.look_up() / long_look_up
    return [
        Row(f"a trigger in the machine, {SHORT:,} queued", f"{short_trigger:.1f} us", ""),
        Row(f"the same, {LONG:,} queued", f"{long_trigger - short_trigger:+.1f} us", "at most +20"),
        Row(f"a look-up with position, {SHORT:,} queued", f"{short_look_up:.1f} us", ""),
        Row(f"the same, {LONG:,} queued", f"{long_look_up - short_look_up:+.1f} us", "at most +20"),
        Row(f"the same with 19 priorities, {LONG:,} queued", f"{ratio:.2f} times that", "at most 2"),
    ]
