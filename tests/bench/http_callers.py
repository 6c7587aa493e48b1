"""Callers that post triggers to the nodes over HTTP, each on its own keep-alive connection.

    python tests/bench/http_callers.py --ports=PORT,... --callers=N --seconds=S [--warm-up=S] [--timeout=S]
        [--marks] [--pids=PID,...]

This process is the counterpart of etcd's `puts`. It prints what its callers saw as one line of JSON. It replies to each
mark on stdin with the Unix time, in nanoseconds, of the first acknowledgement of a trigger that was begun after it.

Each caller has one trigger at a time. If a node refuses it or does not respond in time, the caller begins another at
the next node. The output includes the processor time per trigger, for this process and the given ones.
"""

from __future__ import annotations

import argparse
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

from slimjobs.deploy.demo.measurements import is_complete, post_request, summarize
from slimjobs.deploy.server.process import raise_descriptor_limit
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Record, encode_record
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from tests.bench.contenders import PAYLOAD_BYTES, Puts
from tests.bench.cpu_time import processor_seconds
from tests.bench.three_nodes import HOST, JOB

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
    """All callers, spread over these ports. With `marks`, lines on stdin are marks, and its end ends the run."""

    def __init__(self, ports: Sequence[int], count: int, timeout_seconds: float, marks: bool) -> None:
        self._ports = ports
        self._timeout_ns = int(timeout_seconds * 1e9)
        self._callers = [HttpCaller(number) for number in range(count)]
        self._selector = selectors.DefaultSelector()
        if marks:
            self._selector.register(sys.stdin, selectors.EVENT_READ)
        self._mark_ns = 0
        self._latencies: list[float] = []
        self._failed = 0
        # All connect before any sends: a busy node accepts connections slowly.
        for caller in self._callers:
            self._connect(caller, wait=True)
        for caller in self._callers:
            self._send(caller)

    def run(self, seconds: float) -> tuple[list[float], int]:
        """Returns the latencies, in seconds, of the triggers acknowledged in this time, and the number of failures."""
        self._latencies, self._failed = [], 0
        end_ns, retry_ns = time.time_ns() + int(seconds * 1e9), 0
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
        return self._latencies, self._failed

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
        caller.connection.connect_ex((HOST, self._ports[caller.node % len(self._ports)]))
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
        now_ns = time.time_ns()
        self._latencies.append((now_ns - caller.begun_ns) / 1e9)
        if self._mark_ns and caller.begun_ns > self._mark_ns:
            self._mark_ns = 0
            print(now_ns, flush=True)
        self._send(caller)

    def _fail(self, caller: HttpCaller) -> None:
        self._failed += 1
        self._selector.unregister(caller.connection)
        caller.connection.close()
        caller.connection = None
        caller.node += 1


def measure(callers: Callers, seconds: float, pids: Sequence[int]) -> Puts:
    """Run the callers for this many seconds. Returns what they saw."""
    worked, started = [processor_seconds(pid) for pid in pids], time.perf_counter()
    latencies, failed = callers.run(seconds)
    if not latencies:
        sys.exit(f"no trigger was acknowledged; {failed} failed")
    seen = summarize(latencies, time.perf_counter() - started)
    work = (processor_seconds(pid) - before for pid, before in zip(pids, worked, strict=True))
    work_us = tuple(1e6 * each / len(latencies) for each in work)
    return Puts(seen.per_second, 1000 * seen.p50_ms, 1000 * seen.p99_ms, failed, work_us)


def main() -> None:
    """Read the command line, run the callers, and print the results."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--ports", required=True)
    parser.add_argument("--callers", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--warm-up", type=float, default=0.0)
    parser.add_argument("--timeout", type=float, default=10.0)
    parser.add_argument("--marks", action="store_true")
    parser.add_argument("--pids", default="")
    given = parser.parse_args()
    raise_descriptor_limit(given.callers + 64)
    callers = Callers([int(port) for port in given.ports.split(",")], given.callers, given.timeout, given.marks)
    pids = [int(pid) for pid in filter(None, given.pids.split(","))]
    callers.run(given.warm_up)
    print(msgspec.json.encode(measure(callers, given.seconds, [os.getpid(), *pids])).decode(), flush=True)


if __name__ == "__main__":
    main()
