"""The real machine and node program, with a disk in memory and an orchestrator whose objects the test moves."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import msgspec
import trio

from slimjobs.core import ports
from slimjobs.core.decide.commands import Configure, Configured, DeclaredDefinition
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.node.clock import Clock, SystemClock
from slimjobs.core.node.history.live import LiveHistory
from slimjobs.core.node.program import Node
from slimjobs.core.node.startup import open_machine
from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.raft import Start
from slimjobs.eventlog.raft.types import Entry, Index, Membership, NodeId
from slimjobs.eventlog.storage import requests
from slimjobs.eventlog.storage.errors import StorageError
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from slimjobs.eventlog.storage.pages import BatchPosition, Compacted, Page
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.projections.state import State
from tests.support.fake_output import OutputFromBytes

FREE_BYTES = 1 << 30
SETTINGS = MachineSettings()
OPTIONS = StorageOptions()


class MemoryDisk:
    """Everything is durable at the next turn.

    `writable_bytes`: the free space that it reports. `reads`: how often it has read a page.
    """

    def __init__(self) -> None:
        self.writable_bytes = FREE_BYTES
        self.entries: list[Entry] = []
        self.reads = 0
        self._deliver: Callable[[Sequence[requests.DiskResponse]], None] = lambda _: None

    def start(
        self, deliver: Callable[[Sequence[requests.DiskResponse]], None], failed: Callable[[StorageError], None]
    ) -> MemoryDisk:
        self._deliver = deliver
        return self

    def submit(self, request: requests.DiskRequest) -> None:
        if isinstance(request, requests.Persist):
            self.entries += request.entries
            self._deliver([requests.Persisted(request.ticket, self.writable_bytes)])

    def read_page(self, index: Index, near: BatchPosition | None, through: Index, max_bytes: int) -> Page | Compacted:
        self.reads += 1
        return Page(self.entries[index - 1 : through], BatchPosition("", 0))

    def snapshot_writer(self, header: requests.SnapshotHeader) -> NoSnapshot:
        return NoSnapshot(header)


class NoSnapshot:
    """A snapshot that is not kept, since tests are short."""

    def __init__(self, header: requests.SnapshotHeader) -> None:
        self._header = header

    def write(self, frame: bytes) -> None:
        assert frame

    def finish(self) -> requests.SnapshotRefused:
        return requests.SnapshotRefused(self._header.index, "nothing is kept here")


class FakeOrchestrator(OutputFromBytes):
    """An orchestrator in memory. Released objects run until the test ends them. `written` replaces their output.

    A stopped object disappears, as on Kubernetes; with `stops_slowly`, it runs until the test ends it.
    """

    def __init__(self) -> None:
        self.jobs: dict[str, ports.ObservedJob] = {}
        self.output_chunks: Mapping[str, list[bytes]] = {}
        self.written: bytes | None = None
        self.stops_slowly = False
        self._send, self._receive = trio.open_memory_channel[ports.Observation](1000)

    async def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        await trio.lowlevel.checkpoint()
        if isinstance(effect, ports.Create):
            job = effect.job
            created = ports.ObservedJob(job.name, f"uid-{len(self.jobs)}", job.cluster, job.run, ports.Phase.SUSPENDED)
            self.jobs[job.name] = created
            return ports.Created(created)
        existing = self.jobs.get(effect.name)
        if existing is None or existing.uid != effect.uid:
            return ports.Missing()
        if isinstance(effect, ports.Release):
            self.move(effect.run, ports.Phase.RUNNING, ports.ObservedAttempt(1, 1))
        elif isinstance(effect, ports.Delete) or (isinstance(effect, ports.Stop) and not self.stops_slowly):
            self._send.send_nowait(ports.Vanished(self.jobs.pop(effect.name)))
        return ports.Accepted()

    def move(self, run: RunId, phase: ports.Phase, attempt: ports.ObservedAttempt) -> None:
        """Set an object's phase and last attempt, and report its whole state. A node may see only the last report."""
        [name] = [name for name, job in self.jobs.items() if job.run == run]
        earlier = [each for each in self.jobs[name].attempts if each.number < attempt.number]
        self.report(msgspec.structs.replace(self.jobs[name], phase=phase, attempts=(*earlier, attempt)))

    def report(self, job: ports.ObservedJob) -> None:
        self.jobs[job.name] = job
        self._send.send_nowait(ports.Changed(job))

    def end(self, run: RunId, exit_code: int, detail: str = "") -> None:
        """End an object and its only attempt."""
        [name] = [name for name, job in self.jobs.items() if job.run == run]
        if exit_code:
            self.jobs[name] = msgspec.structs.replace(self.jobs[name], reason="BackoffLimitExceeded", detail=detail)
        self.move(
            run, ports.Phase.FAILED if exit_code else ports.Phase.SUCCEEDED, ports.ObservedAttempt(1, 1, 2, exit_code)
        )

    async def observe(self) -> AsyncIterator[ports.Observation]:
        yield ports.Listed(tuple(self.jobs.values()))
        async for observation in self._receive:
            yield observation

    def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        if name not in self.jobs:
            raise ports.OutputMissing("The object is gone.")
        if attempt not in (None, 1):
            raise ports.OutputMissing(f"There is no attempt {attempt}.")
        return self._output(self.written or f"{name} {attempt} {tail_lines} {follow}\n".encode())

    async def _output(self, written: bytes) -> AsyncIterator[bytes]:
        yield written


class LiveNode(msgspec.Struct, frozen=True):
    """A running node with its disk and its orchestrator."""

    node: Node
    disk: MemoryDisk
    orchestrator: FakeOrchestrator


@asynccontextmanager
async def live_node(
    definitions: Iterable[tuple[str, Definition]], limits: Limits | None = None, clock: Clock | None = None
) -> AsyncIterator[LiveNode]:
    """A single node that leads, with these definitions."""
    start = Start(id=NodeId(1), seed=7, membership=Membership())
    machine = Machine(start, State(), FREE_BYTES, "cluster", MachineSettings(limits=limits or Limits()), blank=True)
    disk, orchestrator = MemoryDisk(), FakeOrchestrator()
    node = Node(machine, disk.start, orchestrator, clock or SystemClock())
    async with _running(node, definitions):
        yield LiveNode(node, disk, orchestrator)


@asynccontextmanager
async def node_on_disk(
    directory: Path,
    definitions: Iterable[tuple[str, Definition]],
    settings: MachineSettings = SETTINGS,
    options: StorageOptions = OPTIONS,
) -> AsyncIterator[Node]:
    """The same with a log in a real directory."""
    async with open_machine(DirectoryOnDisk(directory), options, settings) as opened:
        node = Node(opened.machine, opened.start_disk, FakeOrchestrator(), SystemClock())
        async with _running(node, definitions):
            yield node


@asynccontextmanager
async def node_with_history(
    directory: Path,
    definitions: Iterable[tuple[str, Definition]],
    orchestrator: FakeOrchestrator,
    clock: Clock | None = None,
) -> AsyncIterator[Node]:
    """The same with a history store, and with this orchestrator."""
    files = DirectoryOnDisk(directory)
    async with open_machine(files, OPTIONS, SETTINGS) as opened:
        node = Node(opened.machine, opened.start_disk, orchestrator, clock or SystemClock())
        node.history = history = LiveHistory(node, opened.machine, opened.log_source(files), Retention())
        async with _running(node, definitions), trio.open_nursery() as nursery:
            await nursery.start(history.run)
            yield node
            nursery.cancel_scope.cancel()


@asynccontextmanager
async def _running(node: Node, definitions: Iterable[tuple[str, Definition]]) -> AsyncIterator[None]:
    async with trio.open_nursery() as nursery:
        await nursery.start(node.run)
        declared = {name: DeclaredDefinition(definition, Source.CONFIGURATION) for name, definition in definitions}
        reply = await node.command(Configure(declared))
        assert isinstance(reply.value, Configured)
        yield
        nursery.cancel_scope.cancel()
