"""One connection between a node and a shared runner, for either side: sends and receives messages, with time limits."""

from __future__ import annotations

import socket
import weakref
from collections.abc import Callable
from contextlib import ExitStack
from typing import Final, Generic, TypeVar

import msgspec
import trio

from slimjobs.core.configuration.setting_types import RunnerAddress
from slimjobs.core.orchestrators.shared.address import connect, new_socket, shown
from slimjobs.core.orchestrators.shared.protocol import (
    IDLE_TIMEOUT_SECONDS,
    MAX_FRAME_BYTES,
    PROTOCOL,
    HelloAccepted,
    HelloRejected,
    Purpose,
    Reply,
    Request,
    RunnerHello,
    decode_reply,
    framed,
)
from slimjobs.eventlog.transport.frames import FrameReader, ProtocolError

READ_BYTES: Final = 64 * 1024
CONNECT_SECONDS: Final = 5.0
"""For connecting and the handshake together."""

W = TypeVar("W")


class ConnectionLost(Exception):
    """The connection cannot be used any more. The message says why."""


class RunnerConnection(Generic[W]):
    """Sends messages and receives those of the other side. One task may send while another receives."""

    def __init__(self, stream: trio.SocketStream, decode: Callable[[bytes], W], peer: str, frame_bytes: int) -> None:
        self._stream = stream
        self._decode = decode
        self._peer = peer
        self._frames = FrameReader(frame_bytes)

    def lost(self, how: str) -> ConnectionLost:
        """The error to raise when the peer has broken the connection in this way."""
        return ConnectionLost(f"{self._peer} {how}")

    async def send(self, message: Request | Reply) -> None:
        """Send a message. Raises `ConnectionLost`, also if the other side does not read, or `FrameTooLong` with nothing
        sent.
        """
        await self.send_frame(framed(message))

    async def send_frame(self, frame: bytes) -> None:
        """Send a message that is framed already. Raises `ConnectionLost`."""
        try:
            with trio.fail_after(IDLE_TIMEOUT_SECONDS):
                await self._stream.send_all(frame)
        except trio.TooSlowError:
            raise self.lost(f"did not read for {IDLE_TIMEOUT_SECONDS:g} s") from None
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self.lost("closed the connection") from error

    async def receive(self, timeout_seconds: float) -> W:
        """The next message. Raises `ConnectionLost` at the end, for an invalid message, or if none comes in time."""
        try:
            with trio.fail_after(timeout_seconds):
                return await self._receive()
        except trio.TooSlowError:
            raise self.lost(f"sent nothing for {timeout_seconds:g} s") from None
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self.lost("closed the connection") from error

    async def _receive(self) -> W:
        try:
            while (body := self._frames.take()) is None:
                chunk = await self._stream.receive_some(READ_BYTES)
                if not chunk:
                    raise self.lost("closed the connection")
                self._frames.feed(bytes(chunk))
            return self._decode(body)
        except (ProtocolError, msgspec.DecodeError) as error:
            raise self.lost(f"does not speak this protocol: {error}") from error

    def allow_large_frames(self) -> None:
        """Accept long messages from now on: the handshake is complete."""
        self._frames.max_bytes = MAX_FRAME_BYTES

    def close(self) -> None:
        """Close the connection, even while it is in use. Harmless if it is closed already."""
        self._stream.socket.close()


class ClientConnection(RunnerConnection[Reply]):
    """A node's connection. It closes with its last reference, so that iterators over it need no closing."""

    def __init__(self, stream: trio.SocketStream, raw: socket.socket, runner: str) -> None:
        super().__init__(stream, decode_reply, runner, MAX_FRAME_BYTES)
        weakref.finalize(self, raw.close)


async def dial(address: RunnerAddress, purpose: Purpose) -> ClientConnection:
    """Connect and shake hands. Raises `ConnectionLost`, whose text names the address."""
    runner = f"the runner at {shown(address)}"
    raw = new_socket(address)
    with ExitStack() as on_failure:
        on_failure.callback(raw.close)
        try:
            with trio.fail_after(CONNECT_SECONDS):
                connection = ClientConnection(await connect(raw, address), raw, runner)
                await connection.send(RunnerHello(PROTOCOL, purpose))
                reply = await connection.receive(CONNECT_SECONDS)
        except trio.TooSlowError:
            raise ConnectionLost(f"{runner} did not respond within {CONNECT_SECONDS:g} s") from None
        except OSError as error:
            raise ConnectionLost(f"{runner} cannot be reached: {error.strerror or error}") from error
        if isinstance(reply, HelloRejected):
            raise connection.lost(f"refuses: {reply.reason}")
        if not isinstance(reply, HelloAccepted):
            raise connection.lost("sent an unexpected response to the handshake")
        on_failure.pop_all()
    return connection
