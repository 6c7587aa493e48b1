"""This project as a contender: three nodes, and HTTP callers in another process."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from signal import Signals

import msgspec

from tests.bench import http_callers
from tests.bench.contenders import FAILOVER_CALLERS, REQUEST_TIMEOUT_SECONDS, SLICE_SECONDS, WARM_UP_SECONDS, Puts
from tests.bench.outages import MAX_OUTAGE_SECONDS, outage_seconds
from tests.bench.three_nodes import Member, Nodes, three_nodes


class Slimjobs:
    """Triggers whose record is as long as the value of an etcd put. Those that arrive together share one."""

    name = "slimjobs"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def puts(self, callers: int) -> Puts:
        """Triggers over HTTP to the leader."""
        with self._nodes() as nodes:
            pids = ",".join(str(member.pid) for member in nodes.leader_first)
            command = _callers([nodes.leader], callers, SLICE_SECONDS, f"--warm-up={WARM_UP_SECONDS}", f"--pids={pids}")
            printed = subprocess.run(command, check=True, capture_output=True, stdin=subprocess.DEVNULL).stdout
        return msgspec.json.decode(printed, type=Puts)

    def outage_seconds(self, how: Signals) -> float:
        """See `Contender`. The callers use all three nodes, and give up and retry as those of etcd do."""
        with self._nodes() as nodes:
            given_up = f"--timeout={REQUEST_TIMEOUT_SECONDS}"
            command = _callers(nodes.all, FAILOVER_CALLERS, MAX_OUTAGE_SECONDS, given_up, "--marks")
            return outage_seconds(command, nodes.leader.pid, how)

    @contextmanager
    def _nodes(self) -> Iterator[Nodes]:
        with tempfile.TemporaryDirectory(dir=self._directory) as directory, three_nodes(Path(directory)) as nodes:
            yield nodes


def _callers(members: Sequence[Member], callers: int, seconds: float, *more: str) -> list[str]:
    ports = ",".join(str(member.http_port) for member in members)
    what = [f"--ports={ports}", f"--callers={callers}", f"--seconds={seconds}"]
    return [sys.executable, http_callers.__file__, *what, *more]
