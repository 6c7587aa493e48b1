"""Measures the speed of a disk and of a node, for `slimjobs bench` and for the repository's own benchmarks."""

from __future__ import annotations

import json
import os
import selectors
import socket
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import msgspec

from slimjobs.client import RequestRefused

WARM_UP_SECONDS: Final = 1.0
FILE_BYTES: Final = 1 << 20
WRITE_BYTES: Final = 256


class Measurement(msgspec.Struct, frozen=True, rename="pascal"):
    """Operations per second, and the median and 99th percentile of their duration."""

    per_second: float
    p50_ms: float
    p99_ms: float


def summarize(durations: Sequence[float], seconds: float) -> Measurement:
    """Summarise durations in seconds (at least one), of operations within `seconds`."""
    ordered = sorted(durations)
    p50, p99 = (1000 * ordered[len(ordered) * part // 100] for part in (50, 99))
    return Measurement(len(ordered) / seconds, p50, p99)


# Writes like the log does, and never to the same offset twice: the second time would be cheaper.
def fdatasyncs(directory: Path) -> Iterator[float]:
    """Yield the durations in seconds of repeated fdatasyncs, each after a small write into a preallocated file."""
    with tempfile.TemporaryFile(dir=directory) as stream:
        file = stream.fileno()
        os.posix_fallocate(file, 0, FILE_BYTES)
        os.fdatasync(file)
        for offset in range(0, FILE_BYTES, WRITE_BYTES):
            os.pwrite(file, b"x" * WRITE_BYTES, offset)
            started_at = time.perf_counter()
            os.fdatasync(file)
            yield time.perf_counter() - started_at


def post_request(path: str, body: bytes) -> bytes:
    """The bytes of a POST on a keep-alive connection."""
    return f"POST {path} HTTP/1.1\r\nhost: bench\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body


def load(port: int, path: str, body: bytes, callers: int, seconds: float) -> Measurement:
    """POST this body for `seconds` after a short warm-up, with `callers` loopback connections.

    Each connection has one request at a time. Raises `RequestRefused` for any status but 202, `OSError` if a connection
    ends.
    """
    request = post_request(path, body)
    started_at = dict[socket.socket, float]()
    with ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        for _ in range(callers):
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            selector.register(connection, selectors.EVENT_READ, connection)
            started_at[connection] = time.perf_counter()
            connection.sendall(request)
        _exchange(selector, request, started_at, WARM_UP_SECONDS)
        started = time.perf_counter()
        durations = _exchange(selector, request, started_at, seconds)
        return summarize(durations, time.perf_counter() - started)


def _exchange(
    selector: selectors.BaseSelector, request: bytes, started_at: dict[socket.socket, float], seconds: float
) -> list[float]:
    """Send the next request after each response, for `seconds` and at least once. Returns their durations."""
    deadline = time.perf_counter() + seconds
    durations = list[float]()
    while time.perf_counter() < deadline or not durations:
        for key, _ in selector.select(timeout=1.0):
            connection: socket.socket = key.data
            _read_response(connection)
            now = time.perf_counter()
            durations.append(now - started_at[connection])
            started_at[connection] = now
            connection.sendall(request)
    return durations


def _read_response(connection: socket.socket) -> None:
    """Read one complete response."""
    received = b""
    while not is_complete(received):
        if not (more := connection.recv(65536)):
            raise ConnectionResetError("the node closed a connection without a response")
        received += more
    if not received.startswith(b"HTTP/1.1 202 "):
        raise RequestRefused(int(received.split(maxsplit=2)[1]), json.loads(received.partition(b"\r\n\r\n")[2]))


def is_complete(received: bytes) -> bool:
    """Whether these bytes are a whole response with a Content-Length."""
    head, _, body = received.partition(b"\r\n\r\n")
    length = head.lower().partition(b"content-length:")[2].partition(b"\r\n")[0]
    return length != b"" and len(body) >= int(length)
