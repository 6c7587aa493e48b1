"""Three simulated hosts, the processes on them, and the checks of everything that they do.

A host keeps its name, disk and wall clock. Its process is started again whenever it ends, as a supervisor would do.
"""

from __future__ import annotations

import copy
import errno
import json
from random import Random
from typing import Final

import trio
from msgspec.structs import replace

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import Settings, read_settings
from slimjobs.core.decide.commands import Command
from slimjobs.core.machine.inputs import Token
from slimjobs.core.machine.requests.queries import Query
from slimjobs.core.node.program import Node
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.raft import Membership, NodeId, Role, Term
from slimjobs.eventlog.storage.errors import DiskFailed
from slimjobs.eventlog.storage.retention import Retention
from tests.simulation.checkers.client_checker import ClientChecker
from tests.simulation.checkers.consistency_checker import ConsistencyChecker, raft_of
from tests.simulation.engine.stored_disk import OPTIONS
from tests.simulation.programs.histories import AgingFiles, Histories
from tests.simulation.programs.network import SimulatedNetwork
from tests.simulation.programs.process import NodeProcess
from tests.simulation.programs.server import Objects, OrchestratorServer
from tests.simulation.programs.trace import ProgramTrace
from tests.support.simulated_files import PowerLost

NAMES: Final = ("node-0", "node-1", "node-2")
CAPS: Final = {"fib": 2, "web": 1}
FAST: Final = (0.0001, 0.001)

KEPT_SECONDS: Final = 10**6
RETENTION_SECONDS: Final = (30 * 86_400, 30 * 86_400, 30, 8)


def configuration(version: int) -> bytes:
    """The content of the configuration file. All versions have the same jobs, with different arguments."""
    return json.dumps(
        {
            "Configurations": {
                name: {
                    "Command": ["run"],
                    "Args": [str(version)],
                    "Visibility": "Public",
                    "NumberParallelJob": cap,
                    "TtlSecondsAfterFinished": KEPT_SECONDS,
                }
                for name, cap in CAPS.items()
            }
        }
    ).encode()


class ProgramHost:
    """A host with its disk and its clock. `process` is the process that runs on it now.

    `disk_seconds`: the shortest and longest time that the disk takes for a batch. `skew_ms`: the error of the wall
    clock. `configuration`: the content of the configuration file.
    """

    def __init__(self, name: str, settings: Settings) -> None:
        self.name, self.settings = name, settings
        self.files = AgingFiles()
        self.was_full = False
        self.configuration = configuration(0)
        self.disk_seconds = FAST
        self.skew_ms = 0
        self.process: NodeProcess | None = None


class ProgramCluster:
    """The hosts, the network, the orchestrator, and what checks them.

    `abandoned`: callers that stopped waiting. `votes`: for whom each node voted in each term. `stopping`: nothing is
    restarted.
    """

    process_type = NodeProcess
    retention_seconds = RETENTION_SECONDS
    configuration = staticmethod(configuration)

    def __init__(self, seed: int, nursery: trio.Nursery) -> None:
        self.random = Random(seed)
        self.trace = ProgramTrace()
        self.nursery = nursery
        self.network = SimulatedNetwork(self.random, self.trace, nursery)
        self.server = OrchestratorServer(Objects(dict(CAPS)), self.random, self.trace, nursery)
        self.consistency = ConsistencyChecker()
        self.server.objects.checked = self.consistency.checked
        self.clients = ClientChecker(self.consistency, self.server.objects)
        self.abandoned: set[Token] = set()
        self.votes: dict[tuple[NodeId, Term], NodeId] = {}
        self.stopping = False
        self.slowest_start_seconds = 3.0
        self._process_count = 0
        interval = self.random.choice([7, 30, 50_000])
        election = self.random.choice([1000, 1000, 400])
        days = self.random.choice(self.retention_seconds) / 86_400
        self.options = replace(OPTIONS, retention=Retention(days, OPTIONS.retention.bytes))
        self.histories = Histories(self.options.retention)
        self.hosts = {name: ProgramHost(name, settings_of(name, interval, election, days)) for name in NAMES}

    # Processes --------------------------------------------------------------------------------------------------------

    def boot(self, host: ProgramHost) -> None:
        """Start a process on the host. It is started again when it ends."""
        assert host.process is None, f"{host.name} is already running"
        self._process_count += 1
        host.process = self.process_type(self, host, self._process_count)
        self.network.blackholed.discard(host.name)
        self.network.changed()
        self.nursery.start_soon(self._live, host, host.process)

    async def _live(self, host: ProgramHost, process: NodeProcess) -> None:
        try:
            await process.run()
        except* PowerLost:
            self.on_power_loss(process)
        except* DiskFailed as failures:
            self.trace.record(host.name, "ends:", *map(str, failures.exceptions))
            if process.disk is None:  # it failed while it was opened
                self.disk_failed(process, failures.exceptions[0].__cause__)
        self._on_exit(host, process)
        if not self.stopping:
            await trio.sleep(self.random.uniform(0.01, self.slowest_start_seconds))
            self.boot(host)

    def _on_exit(self, host: ProgramHost, process: NodeProcess) -> None:
        process.dead = True
        self.clients.node_died(host.name)
        self.server.objects.feeds.pop(host.name, None)
        host.process = None
        if host.files is process.files:  # a kill leaves a copy instead
            host.files.kill()
        self.resume(host)
        process.ended.set()

    def kill(self, process: NodeProcess, steps: int = 0, *, power: bool = False) -> None:
        """Kill the process after this many more operations of its disk.

        With `power`, part of what was not synced is lost, and the peers are not notified that the process is gone.
        """
        self.trace.record(process.name, "loses its power" if power else "is killed", "after", steps, "operations")
        if power:
            self.network.blackholed.add(process.name)
        process.end()
        if process.disk is not None:
            process.disk.work_on(steps)
        self._leave_files(process, power=power)

    def on_power_loss(self, process: NodeProcess) -> None:
        """The power fails in the middle of a disk operation."""
        if not process.dead:
            self.trace.record(process.name, "loses its power while its disk works")
            self.network.blackholed.add(process.name)
            process.end()
            self._leave_files(process, power=True)

    def disk_failed(self, process: NodeProcess, error: BaseException | None) -> None:
        """A sync has failed, or the disk is full. After a failed sync, unsynced data may or may not be on the disk."""
        assert isinstance(error, OSError), f"no disk does this: {error!r}"
        assert error.errno in {errno.EIO, errno.ENOSPC}, f"no disk here does this: {error!r}"
        self.trace.record(process.name, "has a disk that fails:", error)
        process.files.syncs_to_failure = None
        if error.errno == errno.EIO:
            process.files.forget_unsynced(self.random)

    def _leave_files(self, process: NodeProcess, *, power: bool) -> None:
        """Give the host a copy of the files, which the dead process cannot change."""
        process.files.steps_to_power_loss = None
        left = copy.deepcopy(process.files)
        if power:
            left.crash(self.random)
        else:
            left.kill()
        process.host.files = left

    async def stop(self, process: NodeProcess) -> None:
        """Stop the process as SIGTERM does: a leader hands over first, then everything is closed."""
        self.trace.record(process.name, "is stopped")
        if process.node is not None:
            await process.node.hand_over(process.host.settings.election_milliseconds / 1000)
        if not process.dead:
            process.cancel_tasks()
            await process.ended.wait()

    def suspend(self, process: NodeProcess) -> None:
        """Pause the process while time passes."""
        self.trace.record(process.name, "is suspended")
        process.suspended = True
        self.network.held.add(process.name)

    def resume(self, host: ProgramHost) -> None:
        """Let the messages of a paused host pass again."""
        self.network.held.discard(host.name)
        self.network.changed()

    # Status -----------------------------------------------------------------------------------------------------------

    @property
    def serving(self) -> list[NodeProcess]:
        """The processes that can serve requests."""
        return [host.process for host in self.hosts.values() if host.process is not None and host.process.serves]

    @property
    def membership(self) -> Membership:
        """The latest committed membership."""
        return self.consistency.membership

    @property
    def leader(self) -> NodeProcess | None:
        """The process that leads in the highest term, if there is one."""
        leading = [process for process in self.serving if raft_of(process.checked_machine).role is Role.LEADER]
        return max(leading, key=lambda process: raft_of(process.checked_machine).term, default=None)

    # Requests ---------------------------------------------------------------------------------------------------------

    async def request(
        self, process: NodeProcess, message: Command | Query, seconds: float = 60.0, *, stale: bool = False
    ) -> Reply | None:
        """A node's reply. None if the node died, or if the caller gave up."""

        async def call(node: Node) -> Reply:
            if isinstance(message, Command):
                return await node.command(message, self.consistency.audit_checker.actor_for(message))
            return await node.query(message, stale)

        reply = await process.request(call, seconds)
        self.trace.record(
            process.name, "gets", type(message).__name__, "and", "does not respond" if reply is None else "responds"
        )
        return reply


def settings_of(name: str, snapshot_interval_entries: int, election_milliseconds: int, days: float) -> Settings:
    """The settings of one of the three nodes, read from environment variables as in production."""
    environment = {
        "SlimData__Name": name,
        "SlimData__Peers": ",".join(f"{each}={each}:3262" for each in NAMES),
        "SlimData__CheckPeerAddresses": "false",  # the simulated connections have no source addresses
        "SlimData__SnapshotIntervalEntries": str(snapshot_interval_entries),
        "SlimData__ElectionMilliseconds": str(election_milliseconds),
        "SlimData__RetentionDays": f"{days:.9f}",
        "SlimFaas__Runner": "127.0.0.1:1",
    }
    reading = read_settings(environment, {}, Environment(name))
    assert reading.settings is not None, reading.problems
    return reading.settings
