"""Three nodes, run by `slimjobs serve` as processes with their own directories, with fsync and default settings.

The first run takes the only slot for as long as they run, so that all others stay queued. Only the limits are raised
that so many queued runs and callers would reach.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from tests.support.http_requests import Response, try_request
from tests.support.nodes import SLIMJOBS
from tests.support.ports import free_ports
from tests.support.processes import Process, environment, until

JOB: Final = "bench"
ELECTION_MS: Final = 1000
START_SECONDS: Final = 120.0
HOST: Final = "127.0.0.1"

_DEFINITIONS: Final = {JOB: {"Command": ["/bin/sleep", "3600"], "Visibility": "Public", "NumberParallelJob": 1}}


class Member(Process):
    """One of the three nodes: its ports, its directory, and its process."""

    def __init__(self, name: str, http_port: int, settings: Mapping[str, str]) -> None:
        self.name, self.http_port = name, http_port
        self.directory = Path(settings["SlimData__Directory"])
        super().__init__([*SLIMJOBS, "serve"], self.directory.with_suffix(".log"), env=environment(settings))

    def get(self, path: str) -> Response:
        return try_request(self.http_port, "GET", path, seconds=2)


class Nodes:
    """The three nodes. All run, unless one is absent."""

    def __init__(self, members: tuple[Member, ...]) -> None:
        self.all = members

    @property
    def leader(self) -> Member:
        """The leader, once all started nodes are ready."""
        started = [member for member in self.all if member.popen]
        until(lambda: all(each.get("/ready").status == 200 for each in started), "the nodes are ready", START_SECONDS)
        name = started[0].get("/cluster").body["Leader"]
        return next(member for member in self.all if member.name == name)

    @property
    def leader_first(self) -> tuple[Member, ...]:
        leader = self.leader
        return (leader, *(member for member in self.all if member is not leader))


@contextmanager
def three_nodes(directory: Path, absent: Collection[str] = (), **settings: str) -> Iterator[Nodes]:
    """Three nodes with a leader, and with their files in this directory. They end with the block.

    Those that are `absent` (by name, node-0 to node-2) are not started.
    """
    ports = free_ports(6)
    names = [f"node-{number}" for number in range(3)]
    peers = ",".join(f"{name}={HOST}:{port}" for name, port in zip(names, ports[3:], strict=True))
    given = {
        "SlimFaas__Orchestrator": "Process",
        "SlimFaas__Runner": f"unix:{directory.resolve() / 'runner.sock'}",
        "SlimFaas__LogFormat": "json",
        "SlimFaas__MaxQueuedJobs": "100000000",
        "SlimFaas__MaxQueuedBytes": "64Gi",
        "SlimFaas__MaxConnections": "2000",
        "SlimFaas__MaxConnectionsPerAddress": "2000",
        "SlimFaas__JobsConfiguration": json.dumps({"Configurations": _DEFINITIONS}),
        "SlimData__Peers": peers,
        "SlimData__ElectionMilliseconds": str(ELECTION_MS),
    }
    members = tuple(
        Member(name, http_port, {**given, **settings, **_own(name, directory, http_port)})
        for name, http_port in zip(names, ports[:3], strict=True)
    )
    location = {
        "SlimFaas__Runner": given["SlimFaas__Runner"],
        "SlimData__Directory": str(directory.resolve() / "runner"),
    }
    with Process([*SLIMJOBS, "runner"], directory / "runner.log", env=environment(location)), ExitStack() as stack:
        for member in members:
            if member.name in absent:
                stack.callback(member.kill)
            else:
                stack.enter_context(member)
        nodes = Nodes(members)
        assert nodes.leader.pid
        yield nodes


def _own(name: str, directory: Path, http_port: int) -> Mapping[str, str]:
    location = str(directory.resolve() / name)
    return {"SlimData__Name": name, "SlimData__Directory": location, "SlimFaas__HttpPort": str(http_port)}
