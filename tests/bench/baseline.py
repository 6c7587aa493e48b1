"""The least time that a commit can take in Python: only trio, sockets, disk threads and fsync, without any decision.

    python tests/bench/baseline.py lead PORT FILE PORT PORT   |   follow PORT FILE

A leader and two followers are processes with a disk thread each, as nodes are. They pass on what they get, make it
durable, and acknowledge it, without looking at a byte. No commit in Python between such processes can be faster.
"""

from __future__ import annotations

import os
import queue
import socket
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

import trio

from tests.support.ports import free_ports

HOST: Final = "127.0.0.1"
REQUEST: Final = bytes(250)
RESPONSE: Final = bytes(40)
READ_BYTES: Final = 1 << 16
WRITE_BYTES: Final = 512
FILE_BYTES: Final = 8 << 20
MAJORITY: Final = 2
START_SECONDS: Final = 30.0
WARM_UP_SECONDS: Final = 1.0
SECONDS: Final = 3.0


def baseline_p50_ms(directory: Path) -> float:
    """The median time of requests that pass through the three processes, one after the other."""
    with _baseline_processes(directory) as caller:
        _call(caller, WARM_UP_SECONDS)
        return 1000 * statistics.median(_call(caller, SECONDS))


@contextmanager
def _baseline_processes(directory: Path) -> Iterator[socket.socket]:
    leader, *followers = free_ports(3)
    names = ["lead", "follow", "follow"]
    ports = [[leader, *followers], followers[:1], followers[1:]]
    processes = []
    try:
        for number, (name, (own, *others)) in enumerate(zip(names, ports, strict=True)):
            words = [name, own, directory / f"way-{number}", *others]
            processes.append(subprocess.Popen([sys.executable, __file__, *map(str, words)], stdin=subprocess.DEVNULL))
        with _connected(leader) as caller:
            yield caller
    finally:
        for process in processes:
            process.kill()
            process.wait()


def _call(caller: socket.socket, seconds: float) -> Sequence[float]:
    taken: list[float] = []
    end = time.perf_counter() + seconds
    while (started := time.perf_counter()) < end:
        caller.sendall(REQUEST)
        if not caller.recv(READ_BYTES):
            raise RuntimeError("the leader of the baseline has ended")
        taken.append(time.perf_counter() - started)
    return taken


def _connected(port: int) -> socket.socket:
    deadline = time.monotonic() + START_SECONDS
    while True:
        try:
            connection = socket.create_connection((HOST, port), timeout=START_SECONDS)
        except ConnectionRefusedError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.02)
        else:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return connection


def _accepted(port: int) -> socket.socket:
    with socket.create_server((HOST, port)) as listener:
        connection, _ = listener.accept()
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def _disk(path: Path, written: Callable[[], None]) -> Callable[[bytes], None]:
    """Returns a function that lets a thread make bytes durable. After each write, trio's loop calls `written`."""
    file = os.open(path, os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(file, 0, FILE_BYTES)
    os.fdatasync(file)
    requests: queue.SimpleQueue[bytes] = queue.SimpleQueue()
    token = trio.lowlevel.current_trio_token()

    def serve() -> None:
        position = 0
        while True:
            os.pwrite(file, requests.get(), position)
            os.fdatasync(file)
            position = (position + WRITE_BYTES) % FILE_BYTES
            with suppress(trio.RunFinishedError):
                token.run_sync_soon(written)

    threading.Thread(target=serve, daemon=True).start()
    return requests.put


async def _receive(connection: socket.socket, on_data: Callable[[bytes], None]) -> None:
    """Pass on everything that comes, until the other side is gone."""
    connection.setblocking(False)
    while True:
        await trio.lowlevel.wait_readable(connection)
        chunk = b""
        with suppress(ConnectionError):
            chunk = os.read(connection.fileno(), READ_BYTES)
        if not chunk:
            return
        on_data(chunk)


async def follow(port: int, path: Path) -> None:
    """Acknowledge what is durable."""
    leader = _accepted(port)
    await _receive(leader, _disk(path, lambda: _send(leader, RESPONSE)))


async def lead(port: int, path: Path, ports: Sequence[int]) -> None:
    """Respond to a request once a majority has made it durable, this process included."""
    followers = [_connected(each) for each in ports]
    caller = _accepted(port)
    votes = 0

    def begin(request: bytes) -> None:
        nonlocal votes
        votes -= len(followers) + 1  # in the end every acknowledgement comes, also those that were not waited for
        for follower in followers:
            _send(follower, request)
        write(request)

    def count(_: bytes = b"") -> None:
        nonlocal votes
        votes += 1
        if votes == MAJORITY - len(followers) - 1:
            _send(caller, RESPONSE)

    write = _disk(path, count)
    async with trio.open_nursery() as nursery:
        for follower in followers:
            nursery.start_soon(_receive, follower, count)
        await _receive(caller, begin)
        nursery.cancel_scope.cancel()


def _send(connection: socket.socket, message: bytes) -> None:
    with suppress(ConnectionError):  # `_receive` notices it too
        os.write(connection.fileno(), message)


def main() -> None:
    """Run one of the three processes."""
    what, port, path, *others = sys.argv[1:]
    if what == "follow":
        trio.run(follow, int(port), Path(path))
    else:
        trio.run(lead, int(port), Path(path), [int(other) for other in others])


if __name__ == "__main__":
    main()
