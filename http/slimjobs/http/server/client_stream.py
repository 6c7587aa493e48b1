"""A client's socket, plain or TLS, with a time limit on every wait and the state by which the listener evicts it.

One cancel scope covers the connection. It expires only while no request is in progress, so it bounds the handshake,
idle time and the arrival of a request's head. Writes have their own timeout; that of a body belongs to the application.
"""

from __future__ import annotations

import math
import os
import select
import socket
import ssl
import struct
from contextlib import suppress
from typing import Final, Protocol

import trio

from slimjobs.core.addresses import host_of

READ_BYTES: Final = 16 * 1024  # the most input of a connection that is buffered here; the rest waits in the kernel
WRITE_BYTES: Final = 16 * 1024  # responses are sent in parts of this size, so a stalled one holds only one copied part
WRITE_SECONDS: Final = 20.0  # for each part
HANDSHAKE_SECONDS: Final = 10.0
LINGER_SECONDS: Final = 1.0
HALF_CLOSED_SECONDS: Final = 6.0  # for a response after the client closed its sending side; the node takes at most 5

CLIENT_STREAM: Final = "slimjobs.client"
"""The key of a request's `ClientStream` in the `state` of its ASGI scope."""


class RequestProgress(Protocol):
    """What eviction needs to know about a request."""

    @property
    def is_safe_to_drop(self) -> bool:
        """Whether nothing half done is lost if the request ends now."""

    @property
    def is_responding(self) -> bool:
        """Whether the response has begun."""


class ClientStream:
    """An accepted connection. `buffer` has the bytes that were received and not parsed yet."""

    def __init__(self, stream: trio.SocketStream, keep_alive_seconds: float) -> None:
        self.peer: tuple[str, int] = stream.socket.getpeername()[:2]
        self.local: tuple[str, int] = stream.socket.getsockname()[:2]
        self.host = host_of(self.peer[0])
        self.socket = stream.socket
        self.buffer = bytearray()
        self.requests: list[RequestProgress] = []
        self.unchanged_since = trio.current_time()
        self.scope = trio.CancelScope(deadline=self.unchanged_since + keep_alive_seconds)
        self.is_closing = False
        """True once no further request will be accepted."""
        self.eviction_response = b""
        """After an eviction, what HTTP/1 sends to a GET that still waits for its response."""
        self._began_closing: trio.Event | None = None  # few connections ever wait for it
        self._has_left = False
        self._stream: trio.SocketStream | trio.SSLStream[trio.SocketStream] = stream
        self._keep_alive_seconds = keep_alive_seconds
        self.is_secure = False
        """Whether it uses TLS."""
        self.uid: int | None = None
        """The user of this machine who has made the connection, if the listener has found one."""

    @property
    def is_idle(self) -> bool:
        """Whether it is waiting for a request. `unchanged_since` is when the last one began or ended."""
        return not self.requests

    @property
    def is_evictable(self) -> bool:
        """Whether nothing half done is lost if the connection ends now."""
        return all(each.is_safe_to_drop for each in self.requests) and not self.scope.cancel_called

    @property
    def is_responding(self) -> bool:
        """Whether the client has received a part of a response, but not all of it."""
        return any(each.is_responding for each in self.requests)

    def has_input_ended(self) -> bool:
        """Whether the client has closed, at least its sending side. The kernel knows that before it has been read."""
        if self._has_left or self.socket.fileno() < 0:
            return True
        poll = select.poll()
        poll.register(self.socket, select.POLLRDHUP)  # a reset is always reported
        return bool(poll.poll(0))

    def add_request(self, request: RequestProgress) -> None:
        """Register a request whose head has arrived, and stop the idle timeout."""
        self.requests.append(request)
        self.unchanged_since = trio.current_time()
        if self.scope.deadline != math.inf:  # setting a deadline is slow, even to the value that it has
            self.scope.deadline = math.inf

    def remove_request(self, request: RequestProgress) -> None:
        """Forget a request. After the last one the idle time begins, which `arm_idle_timeout` limits."""
        self.requests.remove(request)
        self.unchanged_since = trio.current_time()

    def arm_idle_timeout(self) -> None:
        """If the connection is idle, make it end once it has been idle for the keep-alive time. Call it before then."""
        if self.is_idle:
            self.scope.deadline = min(self.scope.deadline, self.unchanged_since + self._keep_alive_seconds)

    def expect_request_within(self, seconds: float) -> None:
        """End the idle connection after this time at the latest, unless a request begins."""
        self.scope.deadline = min(self.scope.deadline, trio.current_time() + seconds)

    def close_when_idle(self) -> None:
        """End the connection now if it is idle, otherwise after its responses."""
        self.is_closing = True
        if self._began_closing is not None:
            self._began_closing.set()
        if self.is_idle:
            self.abort()

    def abort(self) -> None:
        """End the connection now, whatever it is doing."""
        self.scope.cancel()

    def reset_on_close(self, enabled: bool) -> None:
        """Make closing the socket reset the connection, which a client cannot take for the end of a response."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", enabled, 0))

    async def start_tls(self, context: ssl.SSLContext) -> str | None:
        """Complete the handshake and return the protocol that ALPN chose. Raises `trio.BrokenResourceError`."""
        assert isinstance(self._stream, trio.SocketStream)
        self._stream = trio.SSLStream(self._stream, context, server_side=True, https_compatible=True)
        self.is_secure = True
        with trio.move_on_after(HANDSHAKE_SECONDS):
            await self._stream.do_handshake()
            protocol: str | None = self._stream.selected_alpn_protocol()
            return protocol
        raise trio.BrokenResourceError("timed out")

    async def fill(self) -> bool:
        """Wait for more bytes in `buffer`. False once the client has closed."""
        received = None
        try:
            if self.is_secure:
                received = await self._stream.receive_some(READ_BYTES - len(self.buffer))
            while received is None:  # trio's stream would try to read in vain, and yield once more after the wait
                await trio.lowlevel.wait_readable(self.socket)
                with suppress(BlockingIOError):
                    received = os.read(self.socket.fileno(), READ_BYTES - len(self.buffer))
        except OSError, trio.BrokenResourceError:  # a broken TLS stream raises without yielding
            await trio.lowlevel.checkpoint()
            return False
        self.buffer += received
        await trio.lowlevel.checkpoint_if_cancelled()  # if it was evicted meanwhile, act on nothing that arrived
        return bool(received)

    def take(self, max_bytes: int) -> bytes:
        """Remove up to this many bytes from `buffer`."""
        taken = bytes(self.buffer[:max_bytes])
        del self.buffer[:max_bytes]
        return taken

    async def wait_disconnected(self) -> None:
        """Wait until an HTTP/1 client has gone.

        A client that only closed its sending side looks the same, so it gets time for its response. Pipelined requests
        that arrive meanwhile are kept. Once the connection accepts no further request, they are dropped, since the end
        of the input can only be seen by reading past them.
        """
        while True:
            if len(self.buffer) >= READ_BYTES:
                if not self.is_closing:
                    self._began_closing = trio.Event()
                    await self._began_closing.wait()
                self.buffer.clear()
            if not await self.fill():
                break
        self._has_left = True
        if not self.is_closing:
            await trio.sleep(HALF_CLOSED_SECONDS)

    async def write(self, data: bytes) -> None:
        """Send these bytes. If that fails, times out or is cancelled, the connection ends: nothing can follow.

        Other tasks do not run meanwhile if a plain socket takes all bytes at once.
        """
        is_sent = False
        try:
            await trio.lowlevel.checkpoint_if_cancelled()
            if not self.is_secure:
                with suppress(OSError):  # the stream gets the same error, or waits
                    data = data[os.write(self.socket.fileno(), data) :]
            is_sent = not data
            if not is_sent:
                with trio.move_on_after(WRITE_SECONDS), suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                    await self._stream.send_all(data)
                    is_sent = True
        finally:
            if not is_sent:
                self.abort()

    async def linger(self) -> None:
        """Close the sending side, then read for a moment until the client has closed too.

        Closing a socket with unread input resets it, and the client may lose the last response (RFC 9112 §9.6).
        """
        await trio.lowlevel.checkpoint_if_cancelled()  # an aborted connection must not end in an orderly way
        with trio.move_on_after(LINGER_SECONDS), suppress(OSError):
            if isinstance(self._stream, trio.SSLStream):
                with suppress(trio.BrokenResourceError, trio.ClosedResourceError):
                    await self._stream.unwrap()  # sends close_notify
            self.socket.shutdown(socket.SHUT_WR)
            while await self.socket.recv(READ_BYTES):
                pass
