"""etcd as a contender: three members, and callers in a Go process with etcd's own client."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from signal import Signals

import msgspec

from tests.bench.contenders import (
    FAILOVER_CALLERS,
    PAYLOAD_BYTES,
    REQUEST_TIMEOUT_SECONDS,
    SLICE_SECONDS,
    WARM_UP_SECONDS,
    Puts,
)
from tests.bench.outages import MAX_OUTAGE_SECONDS, outage_seconds
from tests.cluster.binary import built
from tests.cluster.etcd import EtcdCluster, three_members


class Etcd:
    """Three members of etcd."""

    name = "etcd"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def puts(self, callers: int) -> Puts:
        """Puts through the leader's endpoint. Each caller has a key of its own."""
        with self._members() as members:
            command = _callers((members.leader.endpoint,), callers, SLICE_SECONDS, f"-warm-up={WARM_UP_SECONDS}")
            printed = subprocess.run(command, check=True, capture_output=True, stdin=subprocess.DEVNULL).stdout
        return msgspec.json.decode(printed, type=Puts)

    def outage_seconds(self, how: Signals) -> float:
        """See `Contender`. The callers use all three endpoints, and retry 5 ms after a failure."""
        with self._members() as members:
            given_up = f"-timeout={REQUEST_TIMEOUT_SECONDS}"
            command = _callers(members.endpoints, FAILOVER_CALLERS, MAX_OUTAGE_SECONDS, given_up, "-marks")
            return outage_seconds(command, members.leader.component.pid, how)

    @contextmanager
    def _members(self) -> Iterator[EtcdCluster]:
        with tempfile.TemporaryDirectory(dir=self._directory) as directory, three_members(Path(directory)) as members:
            yield members


def _callers(endpoints: tuple[str, ...], callers: int, seconds: float, *more: str) -> list[str]:
    load = [f"-clients={callers}", f"-seconds={seconds}", f"-bytes={PAYLOAD_BYTES}"]
    return [str(built()), "puts", f"-endpoints={','.join(endpoints)}", *load, *more]
