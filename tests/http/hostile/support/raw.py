"""Raw bytes to a server and back."""

from __future__ import annotations

import re
from typing import Final

import trio

from tests.http.support.client import Client

TIMEOUT_SECONDS: Final = 30.0  # until a test fails; it normally takes milliseconds

_STATUS: Final = re.compile(rb"HTTP/1\.1 (\d{3}) ")


def request(line: bytes, *fields: bytes, body: bytes = b"") -> bytes:
    """A request with these lines and this body."""
    return b"\r\n".join((line, b"host: x", *fields, b"", body))


async def send_raw(client: Client, sent: bytes) -> bytes:
    """Send these bytes and close that direction. Returns everything that the server sends."""
    received = b""
    with trio.fail_after(TIMEOUT_SECONDS):
        async with await client.connect() as stream:
            try:
                await stream.send_all(sent)
                await stream.send_eof()
                while chunk := await stream.receive_some():
                    received += chunk
            except trio.BrokenResourceError:
                pass  # the server has closed it, after a response if it could
    return received


def statuses(received: bytes) -> list[int]:
    """The status codes of the responses, in order."""
    return [int(found) for found in _STATUS.findall(received)]
