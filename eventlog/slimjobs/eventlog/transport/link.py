"""One connection, plain or TLS: sends data at once if the socket accepts it, and buffers up to a limit otherwise.

Without TLS, data is written in the same pass of the loop, and only the rest is left to the writer task. With TLS, all
data goes through its stream, and so through that task. The order is kept.
"""

from __future__ import annotations

import os
import ssl
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio

from slimjobs.eventlog.transport.frames import FrameReader, ProtocolError
from slimjobs.eventlog.transport.limits import MAX_HELLO_BYTES, READ_BYTES

WRITE_BYTES: Final = READ_BYTES
"""The most that the writer task joins into one write."""

_READ: Final = memoryview(bytearray(READ_BYTES))
"""The read buffer that all links share.

A new buffer for every read, cut to the few bytes received, fragments memory: a busy node grew by a MiB a minute.
"""

ByteStream = trio.SocketStream | trio.SSLStream[trio.SocketStream]


class LinkClosed(Exception):
    """The connection ended, without a sign that the other side broke the protocol. The message says how."""


class Link:
    """One task reads and another runs `write_forever`; any task may call `offer` and `close`."""

    def __init__(self, plain: trio.SocketStream, stream: ByteStream) -> None:
        self._socket, self._stream = plain.socket, stream
        self._direct = plain is stream
        self._buffer_limit = 0
        self._queue: deque[bytes] = deque()
        self._queued_bytes = 0
        self._wake = trio.Event()
        self._closed = False
        self.frames = FrameReader(MAX_HELLO_BYTES)
        """The bytes that were read and not taken yet."""

    def open(self, frame_bytes: int, buffered_bytes: int) -> None:
        """Sets the limits for received frames and for the send buffer, once the other side is known."""
        self.frames.max_bytes, self._buffer_limit = frame_bytes, buffered_bytes

    def offer(self, frames: Sequence[bytes]) -> int:
        """Sends these frames, and returns how many were dropped. If the queue is empty, one may exceed the limit."""
        if self._closed:
            return len(frames)
        accepted: list[bytes] = []
        size = self._queued_bytes
        for frame in frames:
            if not size or size + len(frame) <= self._buffer_limit:
                accepted.append(frame)
                size += len(frame)
        self._send(b"".join(accepted))
        return len(frames) - len(accepted)

    def _send(self, chunk: bytes) -> None:
        # Write directly only if the queue is empty, to keep the order. `_queued_bytes` includes the chunk that is being
        # written.
        if chunk and self._direct and not self._queued_bytes:
            chunk = chunk[self._try_write(chunk) :]
        if chunk:
            self._queue.append(chunk)
            self._queued_bytes += len(chunk)
            self._wake.set()

    def _try_write(self, chunk: bytes) -> int:
        """Returns how many bytes the socket accepted."""
        try:
            return os.write(self._socket.fileno(), chunk)
        except BlockingIOError:
            return 0
        except OSError:
            return len(chunk)  # the connection has ended, which its reader is about to notice

    async def write_forever(self) -> None:
        """Writes the queued data until the connection ends."""
        try:
            while not self._closed:
                await self._wake.wait()
                self._wake = trio.Event()
                while self._queue:
                    await self._write(self._next_chunk())
        except OSError, trio.BrokenResourceError, trio.ClosedResourceError:
            self.close()

    def _next_chunk(self) -> bytes:
        chunks = [self._queue.popleft()]
        size = len(chunks[0])
        while self._queue and size + len(self._queue[0]) <= WRITE_BYTES:
            chunks.append(self._queue.popleft())
            size += len(chunks[-1])
        return b"".join(chunks) if len(chunks) > 1 else chunks[0]

    async def _write(self, chunk: bytes) -> None:
        # In parts: TLS copies what it is given twice, and keeps a buffer of that size.
        for start in range(0, len(chunk), WRITE_BYTES):
            await self._stream.send_all(chunk[start : start + WRITE_BYTES])
        self._queued_bytes -= len(chunk)

    async def send_frame(self, frame: bytes) -> None:
        """Writes a frame and waits until it is sent; only before the first `offer`. Raises like `read`."""
        try:
            await self._stream.send_all(frame)
        except (OSError, trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise classify_error(error) from error

    async def read(self) -> None:
        """Reads more bytes into `frames`. Raises `LinkClosed` at the end, or `ProtocolError` for a TLS error."""
        try:
            chunk = await self._receive()
        except (OSError, trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise classify_error(error) from error
        if not chunk:
            raise LinkClosed("closed by the other side")
        self.frames.feed(chunk)

    async def _receive(self) -> bytes:
        if not self._direct:
            return bytes(await self._stream.receive_some(READ_BYTES))
        # Wait first: after a delivery there is rarely more, and a stream would try to read in vain.
        while True:
            await trio.lowlevel.wait_readable(self._socket)
            with suppress(BlockingIOError):
                return bytes(_READ[: os.readv(self._socket.fileno(), [_READ])])

    def close(self) -> None:
        """Ends the connection now, and wakes the tasks that use it. Idempotent."""
        self._closed = True
        self._socket.close()
        self._queue.clear()
        self._wake.set()


def classify_error(error: BaseException) -> LinkClosed | ProtocolError:
    """Distinguishes a TLS error from a plain end of the connection."""
    cause = error.__cause__ or error
    if isinstance(cause, ssl.SSLCertVerificationError):
        return ProtocolError(f"TLS: {cause.verify_message}")
    if isinstance(cause, ssl.SSLError) and not isinstance(cause, ssl.SSLEOFError | ssl.SSLZeroReturnError):
        return ProtocolError(f"TLS: {cause.reason or cause}")
    if isinstance(error, trio.ClosedResourceError):
        return LinkClosed("closed by this side")
    return LinkClosed(cause.strerror or str(cause) if isinstance(cause, OSError) else str(cause))
