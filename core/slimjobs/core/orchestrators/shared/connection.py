"""One connection between a node and a shared runner, for either side: sends and receives messages, with time limits."""

from __future__ import annotations

import socket
import weakref
from collections.abc import Callable
from contextlib import ExitStack
from typing import Final

import msgspec
import trio

from slimjobs.core.configuration.settings.setting_types import RunnerAddress
from slimjobs.core.orchestrators.shared.address import connect, new_socket, shown
from slimjobs.core.orchestrators.shared.protocol import (
    IDLE_TIMEOUT_SECONDS,
    MAX_FRAME_BYTES,
    PROTOCOL,
    ForEffects,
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
from slimjobs.eventlog.transport.same_user import user_mismatch

READ_BYTES: Final = 64 * 1024
CONNECT_SECONDS: Final = 5.0
"""For connecting and the handshake together."""
MAX_QUEUED_BYTES: Final = 64 * 1024


class ConnectionLost(Exception):
    """The connection cannot be used any more. The message says why."""


class RunnerConnection[W]:
    """Sends messages and receives those of the other side. One task may send while another receives."""

    def __init__(self, stream: trio.SocketStream, decode: Callable[[bytes], W], peer: str, frame_bytes: int) -> None:
        self._stream = stream
        self._decode = decode
        self._peer = peer
        self._frames = FrameReader(frame_bytes)

    def lost(self, how: str) -> ConnectionLost:
        """The error to raise when the peer has broken the connection in this way."""
        return ConnectionLost(f"{self._peer} {how}")

    async def check_user(self) -> str:
        """Why the user at the other end is refused; empty if it is accepted. Raises `ConnectionLost`."""
        try:
            mismatch = await user_mismatch(self._stream, CONNECT_SECONDS)
        except OSError as error:
            raise self.lost(f"cannot be identified: {error.strerror or error}") from error
        return mismatch and f"{mismatch}: run both as one user, or give the runner a unix: address and --socket-group"

    async def send(self, message: Request | Reply) -> None:
        """Send a message. Raises `ConnectionLost`, also if the other side does not read, or `FrameTooLong` with nothing
        sent.
        """
        await self.send_frame(framed(message))

    async def send_frame(self, frame: bytes) -> None:
        """Send messages that are framed already. Raises `ConnectionLost`."""
        try:
            with trio.move_on_after(IDLE_TIMEOUT_SECONDS):
                return await self._stream.send_all(frame)
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self.lost("closed the connection") from error
        raise self.lost(f"did not read for {IDLE_TIMEOUT_SECONDS:g} s")

    async def receive(self, timeout_seconds: float) -> W:
        """The next message. Raises `ConnectionLost` at the end, for an invalid message, or if none comes in time.

        Other tasks do not run between messages that arrived together.
        """
        try:
            return self._decode(self._frames.take() or await self._receive_frame(timeout_seconds))
        except (ProtocolError, msgspec.DecodeError) as error:
            raise self.lost(f"does not speak this protocol: {error}") from error
        except (trio.BrokenResourceError, trio.ClosedResourceError) as error:
            raise self.lost("closed the connection") from error

    async def wait_for_message(self, timeout_seconds: float) -> None:
        """Wait until a message has begun to arrive, without reading it. Raises `ConnectionLost`."""
        if self._frames.buffered_bytes:
            return
        try:
            with trio.move_on_after(timeout_seconds):
                await trio.lowlevel.wait_readable(self._stream.socket)
                return
        except trio.ClosedResourceError as error:
            raise self.lost("closed the connection") from error
        raise self.lost(f"sent nothing for {timeout_seconds:g} s")

    async def _receive_frame(self, timeout_seconds: float) -> bytes:
        with trio.move_on_after(timeout_seconds):
            while chunk := await self._stream.receive_some(READ_BYTES):
                self._frames.feed(bytes(chunk))
                if (body := self._frames.take()) is not None:
                    return body
            raise self.lost("closed the connection")
        raise self.lost(f"sent nothing for {timeout_seconds:g} s")

    def allow_large_frames(self) -> None:
        """Accept long messages from now on: the handshake is complete."""
        self._frames.max_bytes = MAX_FRAME_BYTES

    def close(self) -> None:
        """Close the connection, even while it is in use. Harmless if it is closed already."""
        self._stream.socket.close()


class SendQueue:
    """Frames that many tasks send on one connection. Those that are ready together go out in one write.

    The other side then wakes once for all of them, and a node commits what follows from them at once.
    """

    def __init__(self, connection: RunnerConnection[Request] | RunnerConnection[Reply]) -> None:
        self._connection = connection
        self._frames = bytearray()
        self._ended = False
        self._filled = trio.lowlevel.ParkingLot()
        self._emptied = trio.lowlevel.ParkingLot()

    async def put(self, frame: bytes) -> None:
        """Queue a frame. Waits only while the queue is full and `run` has not ended."""
        while len(self._frames) >= MAX_QUEUED_BYTES and not self._ended:
            await self._emptied.park()
        self._frames += frame
        self._filled.unpark()

    async def run(self) -> None:
        """Send for ever. Raises `ConnectionLost`."""
        try:
            while True:
                if not self._frames:
                    await self._filled.park()
                frames = bytes(self._frames)
                self._frames.clear()
                self._emptied.unpark_all()
                await self._connection.send_frame(frames)
        finally:
            self._ended = True
            self._emptied.unpark_all()


class ClientConnection(RunnerConnection[Reply]):
    """A node's connection. It closes with its last reference, so that iterators over it need no closing."""

    def __init__(self, stream: trio.SocketStream, raw: socket.socket, runner: str) -> None:
        super().__init__(stream, decode_reply, runner, MAX_FRAME_BYTES)
        self.abilities: tuple[str, ...] = ()
        self.runner_id = ""
        weakref.finalize(self, raw.close)


async def dial(address: RunnerAddress, purpose: Purpose) -> ClientConnection:
    """Connect and shake hands. Raises `ConnectionLost`, whose text names the address."""
    runner = f"the runner at {shown(address)}"
    with ExitStack() as on_failure:
        try:
            raw = on_failure.enter_context(new_socket(address))
            with trio.fail_after(CONNECT_SECONDS):
                connection = ClientConnection(await connect(raw, address), raw, runner)
                if reason := await connection.check_user():
                    raise connection.lost(f"is not trusted, since {reason}")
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
        if isinstance(purpose, ForEffects) and not reply.runner_id:  # runners send no version
            raise connection.lost("is older than 0.5.0: upgrade and restart it. Until then, no run starts or stops")
        connection.abilities, connection.runner_id = reply.abilities, reply.runner_id
        on_failure.pop_all()
    return connection
