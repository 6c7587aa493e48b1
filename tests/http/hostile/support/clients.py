"""Many hostile clients at once. They connect from many loopback addresses, send a little, and stay connected."""

from __future__ import annotations

import socket
import struct
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import cycle, islice
from typing import Final

from tests.http.hostile.support.raw import request

GET: Final = b"GET /health HTTP/1.1"
POST: Final = b"POST /job/fibonacci HTTP/1.1"
UPGRADE: Final = b"connection: upgrade, http2-settings"

BEHAVIOURS: Final = {
    "sends nothing": b"",
    "never ends its head": request(GET, b"x: " + b"y" * 10_000).removesuffix(b"\r\n\r\n"),
    "never ends its body": request(POST, b"content-length: 4096", body=b" " * 4095),
    "never ends its chunks": request(POST, b"transfer-encoding: chunked", body=b"1\r\n \r\n" * 1000),
    "never reads": request(b"GET /openapi.json HTTP/1.1") * 40,
    "asks for HTTP/2": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes(1000),
    "asks for an upgrade to it": request(GET, UPGRADE, b"upgrade: h2c", b"http2-settings: AAMAAABkAAQAAP__") * 3,
    "asks for a websocket": request(GET, b"connection: upgrade", b"upgrade: websocket", b"sec-websocket-version: 13")
    + bytes(1000),
    "speaks TLS": b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(range(256)),
}
"""The bytes that each kind of client sends. None of it is a whole trigger."""


def connect_hostile(port: int, number: int, data: bytes) -> socket.socket:
    """A client from one of 250 addresses that sends this and waits."""
    client = socket.socket()
    client.bind((f"127.0.1.{number % 250 + 1}", 0))
    client.connect(("127.0.0.1", port))
    client.setblocking(False)
    with suppress(OSError):  # the server may have closed the connection already
        client.send(data)
    return client


def leave(client: socket.socket) -> None:
    """Reset the connection, so that no address stays in use."""
    client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    client.close()


@contextmanager
def hostile_clients(port: int, count: int) -> Iterator[None]:
    """This many clients, of every kind, until the block ends."""
    with ExitStack() as stack:
        for number, data in enumerate(islice(cycle(BEHAVIOURS.values()), count)):
            stack.callback(leave, connect_hostile(port, number, data))
        yield
