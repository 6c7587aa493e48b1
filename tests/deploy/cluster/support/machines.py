"""Three nodes and the runner that they share, each a process with its own directory."""

from __future__ import annotations

import json
import os
import shutil
import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.support.http_requests import request, try_request
from tests.support.network import Network
from tests.support.nodes import SLIMJOBS, Definitions, Node, configuration
from tests.support.ports import LOOPBACK, free_ports
from tests.support.processes import until
from tests.timing import HANG_SECONDS

NAMES: Final = ("node-0", "node-1", "node-2")
SETTLE_SECONDS: Final = HANG_SECONDS


HttpResult = tuple[int, Any, Mapping[str, str]]


class ClusterMember:
    """A node across restarts: its ports, its directory and its successive processes."""

    def __init__(self, name: str, port: int, raft_port: int, settings: Mapping[str, str], network: Network) -> None:
        self.name, self.port, self.raft_port = name, port, raft_port
        self.settings = dict(settings)
        self.directory = Path(settings["SlimData__Directory"])
        self.processes: list[Node] = []
        self._network = network

    @property
    def node(self) -> Node:
        """The current process, or the last one."""
        return self.processes[-1]

    def start(self, program: Sequence[str] = SLIMJOBS, /, **settings: str) -> None:
        self.processes.append(Node(self.settings | settings, program=program))
        self._network.switch_on(self.name)

    def kill(self) -> None:
        self._network.switch_off(self.name)
        self.node.kill()

    def stop(self, seconds: float = SETTLE_SECONDS) -> None:
        """Stop the process with SIGTERM. It must exit with 0 in this time."""
        code = self.node.stop(seconds)
        self._network.switch_off(self.name)
        assert code == 0, (self.name, code, self.node.messages[-5:])

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Pause the process during this block. Its peers are not notified."""
        self.node.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.node.signal(signal.SIGCONT)

    def request(self, method: str, path: str, body: object = None, seconds: float = 10.0) -> HttpResult:
        """Status, body and headers of the response. Raises OSError or HTTPException."""
        response = request(self.port, method, path, body, seconds=seconds)
        return response.status, response.json() if response.content else None, dict(response.headers.items())

    @property
    def is_ready(self) -> bool:
        """Whether the node says that it is ready. Fails if its process has ended by itself."""
        assert self.node.is_running, (self.name, self.node.popen.returncode, self.node.messages[-5:])
        return try_request(self.port, "GET", "/ready", seconds=10).status == 200

    def cluster(self, *, stale: bool = False) -> Mapping[str, Any]:
        status, body, _ = self.request("GET", f"/cluster{'?consistency=stale' if stale else ''}")
        assert status == 200, (self.name, status, body)
        view: Mapping[str, Any] = body
        return view

    def logged(self, text: str) -> list[dict[str, Any]]:
        """All messages of its processes that begin with this text."""
        return [message for process in self.processes for message in process.logged(text)]


class Cluster:
    """The machines, the runner, and the network between the nodes."""

    def __init__(self, machines: Sequence[ClusterMember], runner: Node, network: Network, seed: int) -> None:
        self.machines, self.runner, self.network, self.seed = machines, runner, network, seed

    def __getitem__(self, name: str) -> ClusterMember:
        return next(machine for machine in self.machines if machine.name == name)

    @property
    def ports(self) -> list[int]:
        return [machine.port for machine in self.machines]

    def until_ready(self, seconds: float = SETTLE_SECONDS) -> ClusterMember:
        """Wait until every node is ready. Returns the leader."""
        until(lambda: all(machine.is_ready for machine in self.machines), "all nodes are ready", seconds)
        return self.leader(seconds)

    def leader(self, seconds: float = SETTLE_SECONDS) -> ClusterMember:
        """The leader, according to the first node that can be reached and knows one."""

        def known() -> str | None:
            for machine in self.machines:
                response = try_request(machine.port, "GET", "/cluster", seconds=10)
                if response.status == 200 and response.body["Leader"]:
                    return response.body["Leader"]
            return None

        return self[until(known, "a leader is known", seconds)]

    def followers(self) -> list[ClusterMember]:
        leader = self.leader()
        return [machine for machine in self.machines if machine is not leader]

    def rows(self) -> Mapping[str, Mapping[str, Any]]:
        """The members as the leader sees them, by name."""
        return {row["Name"]: row for row in self.leader().cluster()["Members"]}

    def until_caught_up(self, seconds: float = SETTLE_SECONDS) -> int:
        """Wait until all nodes have committed the whole log. Returns the commit index."""
        found: list[int] = []

        def caught_up() -> bool:
            rows = self.rows().values()
            found[:] = {row["CommitIndex"] for row in rows} | {row["Index"] for row in rows}
            return len(found) == 1

        until(caught_up, "all nodes have caught up", seconds)
        return found[0]

    def stop_all(self) -> None:
        for machine in self.machines:
            machine.stop()

    def end(self) -> None:
        for machine in self.machines:
            if machine.processes and machine.node.is_running:
                machine.node.signal(signal.SIGCONT)
                machine.kill()
        self.runner.kill()

    def diagnostics(self) -> str:
        """The last log messages of all processes, to explain a failure."""
        lines = []
        for machine in self.machines:
            lines.append(f"--- {machine.name}: {machine.directory}, http {machine.port}, raft {machine.raft_port}")
            for number, process in enumerate(machine.processes):
                lines.append(f"    process {number}, pid {process.pid}, code {process.popen.returncode}")
                lines += [f"        {json.dumps(message)}" for message in process.messages[-40:]]
        lines.append("--- runner")
        lines += [f"        {json.dumps(message)}" for message in self.runner.messages[-20:]]
        return "\n".join(lines)


@contextmanager
def cluster(
    directory: Path,
    definitions: Definitions,
    seed: int = 0,
    /,
    *,
    programs: Mapping[str, Sequence[str]] | None = None,
    source: str = LOOPBACK,
    **settings: str,
) -> Iterator[Cluster]:
    """A cluster whose nodes are started, but may not be ready. All processes end with the block.

    `programs` replace `slimjobs` for the first start of some nodes. The nodes see their peers connect from `source`.
    """
    ports = free_ports(2 * len(NAMES) + len(NAMES) * (len(NAMES) - 1))
    http_ports, raft_ports = ports[: len(NAMES)], dict(zip(NAMES, ports[len(NAMES) :], strict=False))
    shared = {
        "SlimFaas__Runner": f"unix:{directory / 'runner.sock'}",
        "SlimFaas__JobsConfiguration": configuration(definitions),
        **settings,
    }
    with Network(raft_ports, ports[2 * len(NAMES) :], source) as network:
        runner = Node({**shared, "SlimData__Directory": str(directory / "runner")}, "runner")
        machines = [
            ClusterMember(
                name,
                port,
                raft_ports[name],
                {**shared, **node_settings(directory, name, network, raft_ports, port)},
                network,
            )
            for name, port in zip(NAMES, http_ports, strict=True)
        ]
        for machine in machines if "SlimFaas__JobsConfigurationFile" not in settings else ():
            machine.settings["SlimFaas__JobsConfiguration"] = configuration(definitions)
        running = Cluster(machines, runner, network, seed)
        try:
            for machine in machines:
                machine.start((programs or {}).get(machine.name, SLIMJOBS))
            runner.ready()
            yield running
        except BaseException:
            sys.stdout.write(f"{running.diagnostics()}\n")
            raise
        finally:
            running.end()


def node_settings(
    directory: Path, name: str, network: Network, raft_ports: Mapping[str, int], port: int
) -> Mapping[str, str]:
    """The settings of one node. It reaches itself at its own port, and each peer through its link to that peer."""
    peers = [
        f"{other}={LOOPBACK}:{raft_ports[other] if other == name else network.port(name, other)}" for other in NAMES
    ]
    return {
        "SlimData__Directory": str(directory / name),
        "SlimData__Name": name,
        "SlimData__Peers": ",".join(peers),
        "SlimFaas__HttpPort": str(port),
    }


def set_aside(directory: Path, to: Path) -> None:
    """Take a node's directory away. It is kept, to explain a failure."""
    to.mkdir(parents=True, exist_ok=True)
    shutil.move(directory, to / f"{directory.name}-{len(os.listdir(to))}")
