"""Nodes that only exchange messages: the transport on loopback, with a record of everything that it reports."""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager

import msgspec
import pytest
import trio

from slimjobs.eventlog.raft.types import NodeId
from slimjobs.eventlog.transport.frames import FrameReader, frame
from slimjobs.eventlog.transport.handshake import AddressCheck
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.sockets import PeerAddress, listen
from slimjobs.eventlog.transport.tls import TlsFiles
from slimjobs.eventlog.transport.transport import Transport

SHORT_TIMEOUTS = TransportLimits(initial_redial_seconds=0.01, max_redial_seconds=0.05)
HELLO = frame(msgspec.msgpack.encode([PROTOCOL, "c", "b", 2, False, False, 1, "1"]))


class Note(msgspec.Struct, frozen=True, array_like=True):
    """The message type of these tests."""

    to: NodeId
    text: str


class Notes:
    def encode(self, message: Note) -> bytes:
        return msgspec.msgpack.encode(message)

    def decode(self, body: bytes, sender: Hello) -> Note:
        return msgspec.msgpack.decode(body, type=Note)


Delivery = Note | PeerConnected | PeerDisconnected


class TransportNode:
    """A node, and the events that its transport has delivered."""

    def __init__(
        self,
        name: str,
        node: int,
        peers: Sequence[PeerAddress],
        *,
        cluster: str = "c",
        protocol: int = PROTOCOL,
        tls: TlsFiles | None = None,
        limits: TransportLimits = SHORT_TIMEOUTS,
        allow_plaintext: bool = False,
        check_address: AddressCheck | None = None,
        address_of: Callable[[str], str] | None = None,
    ) -> None:
        self.node = NodeId(node)
        self.hello = Hello(protocol, cluster, name, self.node, False, False, 1, "1")
        self.events: list[Delivery] = []
        self.reads: list[int] = []
        self._changed = trio.Event()
        self.transport: Transport[Note] = Transport(
            name,
            peers,
            lambda: self.hello,
            self._check_peer,
            Notes(),
            self._deliver,
            tls,
            limits,
            allow_plaintext=allow_plaintext,
            check_address=check_address,
            address_of=address_of,
        )

    def _check_peer(self, hello: Hello) -> str:
        if hello.cluster == self.hello.cluster:
            return ""
        return f"it belongs to cluster {hello.cluster}, not to {self.hello.cluster}"

    def _deliver(self, events: Sequence[Delivery]) -> None:
        self.events += events
        self.reads.append(len(events))
        self._changed.set()

    async def until(self, satisfied: Callable[[list[Delivery]], bool]) -> None:
        while not satisfied(self.events):
            self._changed = trio.Event()
            await self._changed.wait()

    async def connected(self, other: TransportNode) -> None:
        await self.until(lambda events: PeerConnected(other.hello) in events)

    async def disconnected(self, other: TransportNode, refused: bool = False) -> None:
        await self.until(lambda events: PeerDisconnected(other.hello.name, other.node, refused) in events)

    async def received(self, count: int) -> list[str]:
        await self.until(lambda events: len(texts(events)) >= count)
        return texts(self.events)

    def send(self, other: TransportNode, *contents: str) -> None:
        self.transport.send([Note(other.node, text) for text in contents])


async def logged(caplog: pytest.LogCaptureFixture, text: str) -> None:
    """Wait until the log contains this text."""
    while text not in caplog.text:  # noqa: ASYNC110 - pytest's log has no event
        await trio.sleep(0.005)


def texts(events: Sequence[Delivery]) -> list[str]:
    return [each.text for each in events if isinstance(each, Note)]


class Listener:
    """Where a node listens. The socket is bound first, so that others can dial it before the node exists."""

    def __init__(self, name: str, listeners: list[trio.SocketListener]) -> None:
        self.listeners = listeners
        self.address = PeerAddress(name, "127.0.0.1", listeners[0].socket.getsockname()[1])


async def new_listener(name: str) -> Listener:
    return Listener(name, await listen("127.0.0.1", 0))


async def rebind(address: PeerAddress) -> Listener:
    """The same address again, after its listener has closed."""
    return Listener(address.name, await listen(address.host, address.port))


async def accept_with_hello(listener: trio.SocketListener, hello: Hello) -> trio.SocketStream:
    """Accept the next connection and send a `Hello` on it, and nothing more."""
    async with listener:
        stream = await listener.accept()
    reader = FrameReader()
    while reader.take() is None:
        reader.feed(bytes(await stream.receive_some()))
    await stream.send_all(frame(msgspec.msgpack.encode(hello)))
    return stream


@asynccontextmanager
async def running(*nodes: tuple[TransportNode, Sequence[trio.SocketListener]]) -> AsyncIterator[None]:
    """Run these transports until the block ends."""
    async with trio.open_nursery() as nursery:
        for node, listeners in nodes:
            await nursery.start(node.transport.run, listeners)
        yield
        nursery.cancel_scope.cancel()


async def exchange(address: PeerAddress, data: bytes) -> bytes:
    """Everything that comes back until the other side closes."""
    stream = await trio.open_tcp_stream(address.host, address.port)
    async with stream:
        try:
            await stream.send_all(data)
            return b"".join([chunk async for chunk in stream])
        except trio.BrokenResourceError:  # closed with unread data
            return b""


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]
