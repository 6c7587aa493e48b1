"""Three nodes, run by `slimjobs serve` as processes with their own directories, with fsync and default settings.

The first run takes the only slot for as long as they run, so that all others stay queued. Only the limits are raised
that so many queued runs and callers would reach.
"""

from __future__ import annotations

import http.client
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.cluster.components import free_ports

JOB: Final = "bench"
ELECTION_MS: Final = 1000
START_SECONDS: Final = 120.0
HOST: Final = "127.0.0.1"
SLIMJOBS: Final = (sys.executable, "-c", "from slimjobs.deploy.entry import main; main()")

_DEFINITIONS: Final = {JOB: {"Command": ["/bin/sleep", "3600"], "Visibility": "Public", "NumberParallelJob": 1}}


class Member:
    """One of the three nodes: its ports, its directory, and its process."""

    def __init__(self, name: str, http_port: int, settings: Mapping[str, str]) -> None:
        self.name, self.http_port = name, http_port
        self.directory = Path(settings["SlimData__Directory"])
        self._settings = settings
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def is_running(self) -> bool:
        return self._process is not None

    @property
    def pid(self) -> int:
        assert self._process is not None, self.name
        return self._process.pid

    def start(self) -> None:
        """Start it, with the data of its previous process."""
        self.directory.mkdir(parents=True, exist_ok=True)
        with self.directory.with_suffix(".log").open("ab") as log:
            self._process = subprocess.Popen(
                [*SLIMJOBS, "serve"],
                env={**os.environ, **self._settings},
                stdin=subprocess.DEVNULL,
                stderr=log,
            )

    def kill(self) -> None:
        """Kill it with SIGKILL, and wait until it is dead."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None

    def get(self, path: str) -> tuple[int, Any]:
        """Status and body of a response. The status is 0 if there is none."""
        connection = http.client.HTTPConnection(HOST, self.http_port, timeout=2)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, json.loads(response.read() or b"null")
        except (OSError, http.client.HTTPException):
            return 0, None
        finally:
            connection.close()


class Nodes:
    """The three nodes. All run, unless one was killed or is absent."""

    def __init__(self, members: tuple[Member, ...]) -> None:
        self.all = members

    @property
    def leader(self) -> Member:
        """The leader, once all running nodes are ready. Raises RuntimeError if that takes too long."""
        running = [member for member in self.all if member.is_running]
        self._until(lambda: all(member.get("/ready")[0] == 200 for member in running), "ready")
        name = running[0].get("/cluster")[1]["Leader"]
        return next(member for member in self.all if member.name == name)

    @property
    def leader_first(self) -> tuple[Member, ...]:
        leader = self.leader
        return (leader, *(member for member in self.all if member is not leader))

    def _until(self, holds: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + START_SECONDS
        while not holds():
            if time.monotonic() > deadline:
                text = self.all[0].directory.with_suffix(".log").read_text(errors="replace")[-2000:]
                raise RuntimeError(f"three nodes: not {what} within {START_SECONDS:.0f} s; log of the first:\n{text}")
            time.sleep(0.02)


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
    with _runner(directory, given["SlimFaas__Runner"]):
        yield from _running(members, absent)


@contextmanager
def _runner(directory: Path, address: str) -> Iterator[None]:
    """The runner for the only run that has a slot."""
    location = {"SlimFaas__Runner": address, "SlimData__Directory": str(directory.resolve() / "runner")}
    with (directory / "runner.log").open("ab") as log:
        environment = {**os.environ, **location}
        process = subprocess.Popen([*SLIMJOBS, "runner"], env=environment, stdin=subprocess.DEVNULL, stderr=log)
    try:
        yield
    finally:
        process.kill()
        process.wait()


def _running(members: tuple[Member, ...], absent: Collection[str]) -> Iterator[Nodes]:
    try:
        for member in members:
            if member.name not in absent:
                member.start()
        nodes = Nodes(members)
        assert nodes.leader.pid
        yield nodes
    finally:
        for member in members:
            member.kill()


def _own(name: str, directory: Path, http_port: int) -> Mapping[str, str]:
    location = str(directory.resolve() / name)
    return {"SlimData__Name": name, "SlimData__Directory": location, "SlimFaas__HttpPort": str(http_port)}
