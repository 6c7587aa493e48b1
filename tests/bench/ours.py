"""This project as a contender: three nodes, and callers in a process that uses our own transport."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import Signals

import msgspec

from slimjobs.deploy.measuring import load
from tests.bench import peer_callers
from tests.bench.contenders import FAILOVER_CALLERS, GIVEN_UP_SECONDS, SLICE_SECONDS, WARM_UP_SECONDS, Puts
from tests.bench.marks import OUTAGE_AT_MOST_SECONDS, outage_seconds
from tests.bench.three_nodes import JOB, Nodes, three_nodes


class Slimjobs:
    """Triggers whose record is as long as the value of an etcd put. Those that arrive together share one."""

    name = "slimjobs"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def puts(self, callers: int) -> Puts:
        """Triggers through the leader's peer port."""
        with self._nodes() as nodes:
            pids = ",".join(str(member.pid) for member in nodes.leader_first)
            command = _callers(nodes, callers, SLICE_SECONDS, f"--warm-up={WARM_UP_SECONDS}", f"--pids={pids}")
            printed = subprocess.run(command, check=True, capture_output=True, stdin=subprocess.DEVNULL).stdout
        return msgspec.json.decode(printed, type=Puts)

    def outage_seconds(self, how: Signals) -> float:
        """See `Contender`. The callers use all three peer ports, and give up and retry as those of etcd do."""
        with self._nodes() as nodes:
            given_up = f"--timeout={GIVEN_UP_SECONDS}"
            command = _callers(nodes, FAILOVER_CALLERS, OUTAGE_AT_MOST_SECONDS, given_up, "--marks")
            return outage_seconds(command, nodes.leader.pid, how)

    @contextmanager
    def _nodes(self) -> Iterator[Nodes]:
        with tempfile.TemporaryDirectory(dir=self._directory) as place, three_nodes(Path(place)) as nodes:
            yield nodes


class OverHttp(Slimjobs):
    """The same through the leader's REST interface, on keep-alive connections."""

    name = "slimjobs over HTTP"

    def puts(self, callers: int) -> Puts:
        """The rate of triggers and their latency. Processor time is not measured here."""
        body = msgspec.json.encode({"Args": [peer_callers.PADDING]})
        with self._nodes() as nodes:
            seen = load(nodes.leader.http_port, f"/job/{JOB}", body, callers, SLICE_SECONDS)
        return Puts(seen.per_second, 1000 * seen.p50_ms, 1000 * seen.p99_ms, 0)


def _callers(nodes: Nodes, callers: int, seconds: float, *more: str) -> list[str]:
    ports = ",".join(str(port) for port in nodes.peer_ports)
    what = [f"--ports={ports}", f"--callers={callers}", f"--seconds={seconds}"]
    return [sys.executable, peer_callers.__file__, *what, *more]
