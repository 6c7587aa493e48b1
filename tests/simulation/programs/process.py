"""One process on a host: a node assembled as in production, but without REST, until it is stopped or killed.

What a process does after its death has no effect: its files are a copy by then, and its machine returns nothing.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from pathlib import Path
from typing import TYPE_CHECKING, Any

import trio

from slimjobs.core.configuration.document.texts import ConfigurationText
from slimjobs.core.machine.inputs import Now
from slimjobs.core.node.configuration.source import ConfigurationSource
from slimjobs.core.node.configuration.task import propose_forever
from slimjobs.core.node.history.copies.backfill import Backfill
from slimjobs.core.node.program import Node
from slimjobs.core.node.startup import OpenedNode, open_machine
from slimjobs.deploy.server.node_settings import machine_settings
from slimjobs.deploy.server.peering import create_transport
from tests.support.simulated_files import SimulatedFiles

if TYPE_CHECKING:
    from tests.simulation.programs.checked_machine import CheckedMachine
    from tests.simulation.programs.cluster import ProgramCluster, ProgramHost
    from tests.simulation.programs.disk_task import DiskTask
    from tests.simulation.programs.histories import CheckedHistory
    from tests.simulation.programs.network import SimulatedNetwork


EPOCH_MS = 1_700_000_000_000
CONFIGURATION_FILE = Path("jobs.json")
TOKENS_PER_GENERATION = 1_000_000
"""Each process numbers its callers from 1. This offset tells the callers of different processes apart."""

_current: ContextVar[NodeProcess] = ContextVar("process")


def current_process() -> NodeProcess:
    """The process that the current task belongs to."""
    return _current.get()


def current_configuration(*_: object) -> list[ConfigurationText]:
    """Replaces reading the configuration file: the content of the file on this host."""
    return [ConfigurationText(current_process().host.configuration)]


def current_host_name() -> str:
    """The name of the host that the current task runs on, or "test" outside all processes."""
    process = _current.get(None)
    return "test" if process is None else process.name


class Call[T]:
    """A caller that waits for a node. `reply` stays None if the process dies first, or if the caller gives up."""

    def __init__(self, action: Callable[[Node], Awaitable[T]]) -> None:
        self.action = action
        self.reply: T | None = None
        self.scope = trio.CancelScope()
        self.done = trio.Event()


class NodeProcess:
    """`machine` and `disk` are set while the node opens, `node` once it runs. `dead`: nothing it does counts."""

    def __init__(self, cluster: ProgramCluster, host: ProgramHost, number: int) -> None:
        self.cluster, self.host = cluster, host
        self.name, self.number = host.name, number
        self.files: SimulatedFiles = host.files
        self.first_token = number * TOKENS_PER_GENERATION
        self.dead = False
        self.suspended = self._closing = False
        self.machine: CheckedMachine | None = None
        self.disk: DiskTask | None = None
        self.node: Node | None = None
        self.history: CheckedHistory | None = None
        self.calls: list[Call[Any]] = []
        self.scope = trio.CancelScope()
        self.ended = trio.Event()
        self._running = trio.CancelScope()
        self._resumed = trio.Event()
        self._nursery: trio.Nursery | None = None

    @property
    def network(self) -> SimulatedNetwork:
        return self.cluster.network

    @property
    def nursery(self) -> trio.Nursery:
        """The tasks that end with the process."""
        assert self._nursery is not None, f"{self.name} has not opened its directory yet"
        return self._nursery

    @property
    def checked_machine(self) -> CheckedMachine:
        """Its machine, which exists once the directory is open."""
        assert self.machine is not None, f"{self.name} has not opened its directory yet"
        return self.machine

    @property
    def serves(self) -> bool:
        """Whether it serves requests: it runs and is not paused."""
        return self.node is not None and not self.dead and not self._closing and not self.suspended

    def now(self) -> Now:
        """The time, as a `Clock` gives it.

        Rounded, since a clock that stands still must not do so just before a deadline.
        """
        seconds = trio.current_time()
        return Now(EPOCH_MS + int(seconds * 1000) + self.host.skew_ms, round(seconds * 1e9))

    # Lifetime ---------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Open the directory, run, and close. Raises what ended it, in groups."""
        _current.set(self)
        source = ConfigurationSource("", CONFIGURATION_FILE)
        source.reload()
        with self.scope:
            settings = self.host.settings
            async with (
                open_machine(
                    self.files, self.cluster.options, machine_settings(settings), one_of_several=True
                ) as opened,
                trio.open_nursery() as self._nursery,
            ):
                orchestrator = self.cluster.server.client_of(self)
                node = Node(opened.machine, opened.start_disk, orchestrator, self)
                endpoint = self.network.listen(self.name)
                node.history = self.history = self.cluster.histories.open(self, node, opened)
                transport = create_transport(node, settings, pods=None)
                await self._nursery.start(transport.run, [endpoint])
                backfill = Backfill(
                    self.history, node.hello.node, lambda: opened.machine.backfill_peers, transport.send
                )
                node.on_backfill = backfill.receive
                self._nursery.start_soon(backfill.run)
                self.add_parts(node, opened, source)
                await self._nursery.start(self._run_node, node)
                await self._nursery.start(self.history.run)
                self._nursery.start_soon(propose_forever, node, source)
                self.node = node
                try:
                    await trio.sleep_forever()
                finally:
                    self._closing = True

    def add_parts(self, node: Node, opened: OpenedNode, source: ConfigurationSource) -> None:
        """Lets a subclass assemble more of a node, before its machine starts."""

    async def _run_node(self, node: Node, task_status: trio.TaskStatus[None]) -> None:
        with self._running:
            await node.run(task_status=task_status)

    def end(self) -> None:
        """Kill the process."""
        self.dead = True
        self.cancel_tasks()

    def cancel_tasks(self) -> None:
        """End its tasks. The callers are cancelled one by one, since trio would do it in any order."""
        self._running.cancel()
        for call in self.calls:
            call.scope.cancel()
        self.scope.cancel()

    # Callers ----------------------------------------------------------------------------------------------------------

    async def request[T](self, action: Callable[[Node], Awaitable[T]], seconds: float) -> T | None:
        """The node's response. None if the process died, or if the caller gave up after so many seconds."""
        call = Call(action)
        self.calls.append(call)
        self.nursery.start_soon(self._serve, call)
        with trio.move_on_after(seconds):
            await call.done.wait()
        call.scope.cancel()
        await call.done.wait()
        return call.reply

    async def _serve(self, call: Call[Any]) -> None:
        assert self.node is not None
        try:
            with call.scope:
                call.reply = await call.action(self.node)
        finally:
            self.calls.remove(call)
            call.done.set()

    # Pausing ----------------------------------------------------------------------------------------------------------

    async def until_awake(self) -> None:
        """Return when the process is not paused."""
        while self.suspended:
            await self._resumed.wait()

    async def resume(self) -> None:
        """Resume, and handle what has come meanwhile."""
        self.suspended = False
        self._resumed.set()
        self._resumed = trio.Event()
        if self.node is not None:
            self.node.deliver([])
