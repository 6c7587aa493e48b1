"""The callers of an outage: they post triggers to the nodes over HTTP, each on its own keep-alive connection.

    python tests/bench/http_callers.py CALLERS PORT ...

This process is the counterpart of etcd's `puts`. It replies to each mark on stdin with the Unix time, in nanoseconds,
of the first acknowledgement of a trigger that was begun after it.

Each caller has one trigger at a time. If a node refuses it or does not respond in time, the caller begins another at
the next node.
"""

from __future__ import annotations

import os
import selectors
import socket
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

import msgspec

from slimjobs.deploy.demo.measurements import is_complete, post_request
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from tests.bench.contenders import PAYLOAD_BYTES
from tests.bench.outage import MAX_SECONDS, REQUEST_TIMEOUT_SECONDS
from tests.bench.three_nodes import JOB
from tests.support.ports import LOOPBACK

PAUSE_NS: Final = 5_000_000
"""How often failed callers retry. It equals the pause of etcd's callers after a failure."""


def _record(argument: str) -> bytes:
    """The payload of the record for one trigger with this argument."""
    event = RunEnqueued(RunId(bytes(10)), JOB, 2, Overrides(args=(argument,)))
    return encode_record(Record(1 << 40, "external", (event,)))


PADDING: Final = "x" * (PAYLOAD_BYTES - len(_record("x" * 32)) + 32)
"""The argument that makes the payload as long as etcd's values."""

assert len(_record(PADDING)) == PAYLOAD_BYTES

REQUEST: Final = post_request(f"/job/{JOB}", msgspec.json.encode({"Args": [PADDING]}))


@dataclass
class HttpCaller:
    """`node` selects its port. It has no connection after a failure."""

    node: int
    connection: socket.socket | None = None
    begun_ns: int = 0
    received: bytes = b""


class Callers:
    """All callers, spread over these ports. Lines on stdin are marks, and its end ends the run."""

    def __init__(self, count: int, ports: Sequence[int]) -> None:
        self._ports = ports
        self._timeout_ns = int(REQUEST_TIMEOUT_SECONDS * 1e9)
        self._callers = [HttpCaller(number) for number in range(count)]
        self._selector = selectors.DefaultSelector()
        self._selector.register(sys.stdin, selectors.EVENT_READ)
        self._mark_ns = 0
        # All connect before any sends: a busy node accepts connections slowly.
        for caller in self._callers:
            self._connect(caller, wait=True)
        for caller in self._callers:
            self._send(caller)

    def run(self) -> None:
        end_ns, retry_ns = time.time_ns() + int(MAX_SECONDS * 1e9), 0
        while (now_ns := time.time_ns()) < end_ns:
            if now_ns >= retry_ns:
                retry_ns = now_ns + PAUSE_NS
                self._retry(now_ns)
            for key, _ in self._selector.select(PAUSE_NS / 1e9):
                if key.data is not None:
                    self._receive(key.data)
                elif os.read(key.fd, 4096):
                    self._mark_ns = time.time_ns()
                else:
                    end_ns = 0

    def _retry(self, now_ns: int) -> None:
        for caller in self._callers:
            if caller.connection is not None and now_ns - caller.begun_ns >= self._timeout_ns:
                self._fail(caller)
            if caller.connection is None:
                self._connect(caller, wait=False)
                self._send(caller)

    def _connect(self, caller: HttpCaller, wait: bool) -> None:
        """On loopback a connection is usually made at once. If it is not, the next send fails."""
        caller.connection = socket.socket()
        caller.connection.setblocking(wait)
        caller.connection.connect_ex((LOOPBACK, self._ports[caller.node % len(self._ports)]))
        caller.connection.setblocking(False)
        self._selector.register(caller.connection, selectors.EVENT_READ, caller)

    def _send(self, caller: HttpCaller) -> None:
        caller.begun_ns, caller.received = time.time_ns(), b""
        try:
            caller.connection.sendall(REQUEST)
        except OSError:
            self._fail(caller)

    def _receive(self, caller: HttpCaller) -> None:
        try:
            chunk = caller.connection.recv(65536)
        except OSError:
            chunk = b""
        caller.received += chunk
        if chunk and not is_complete(caller.received):
            return
        if not chunk or not caller.received.startswith(b"HTTP/1.1 202 "):
            self._fail(caller)
            return
        if self._mark_ns and caller.begun_ns > self._mark_ns:
            self._mark_ns = 0
            print(time.time_ns(), flush=True)
        self._send(caller)

    def _fail(self, caller: HttpCaller) -> None:
        self._selector.unregister(caller.connection)
        caller.connection.close()
        caller.connection = None
        caller.node += 1


if __name__ == "__main__":
    Callers(int(sys.argv[1]), [int(port) for port in sys.argv[2:]]).run()
