"""The network between nodes: the real transport on real sockets, with a simulated link in the middle.

Each connection consists of two pairs of Unix sockets. What is written to one pair reaches the other when the link lets
it pass: late, not while the direction is cut, and perhaps only in part before the connection ends. As with TCP, the
bytes of a connection are never lost, doubled or reordered, and both ends give up a connection that is cut for too long.
"""

from __future__ import annotations

import socket
from contextlib import suppress
from random import Random
from typing import Final

import trio

from slimjobs.eventlog.transport.limits import DEFAULT_LIMITS, TransportLimits
from slimjobs.eventlog.transport.sockets import DialError, PeerAddress
from tests.simulation.programs.process import current_process
from tests.simulation.programs.trace import ProgramTrace

HEALTHY: Final = (0.00005, 0.0005)
CARRIED_BYTES: Final = 64 * 1024
NARROW_BYTES: Final = 4096
ENDED: Final = (OSError, trio.BrokenResourceError, trio.ClosedResourceError)

Direction = tuple[str, str]


class SimulatedNetwork:
    """All links. `cut`: directions in which nothing passes. `held`: hosts that are paused. `blackholed`: hosts without
    power.

    `narrow`: sockets have small buffers, so that outgoing messages pile up. `latency`: the shortest and longest delay
    in seconds. `late`: the share of messages that take up to two seconds. `open_connections`: the open connections by
    number, in the order in which they were made.
    """

    def __init__(self, random: Random, trace: ProgramTrace, nursery: trio.Nursery) -> None:
        self.latency = HEALTHY
        self.late = 0.0
        self.cut: set[Direction] = set()
        self.held: set[str] = set()
        self.blackholed: set[str] = set()
        self.connections = 0
        self.narrow = random.random() < 0.5
        self._random, self._trace, self._nursery = random, trace, nursery
        self._endpoints: dict[str, socket.socket] = {}
        self.open_connections: dict[int, Connection] = {}
        self._changed = trio.Event()

    def changed(self) -> None:
        self._changed.set()
        self._changed = trio.Event()

    # Connecting -------------------------------------------------------------------------------------------------------

    def listen(self, name: str) -> trio.SocketListener:
        """Listen for connections to this host, until the listener is closed."""
        listener = socket.socket(socket.AF_UNIX)
        listener.bind("")  # Linux chooses an abstract name, outside the file system
        listener.listen()
        self._endpoints[name] = listener
        return trio.SocketListener(trio.socket.from_stdlib_socket(listener))

    async def dial(self, near: str, far: str, limits: TransportLimits) -> trio.SocketStream:
        """Connect to a host. Raises `DialError` as dialing over TCP does."""
        with trio.move_on_after(limits.connect_seconds):
            await trio.sleep(self._random.uniform(*self.latency))
            while self._is_cut(near, far) or {near, far} & self.blackholed:
                await self._changed.wait()
            return self._connect(near, far)
        raise DialError(f"no connection within {limits.connect_seconds:g} s")

    def _connect(self, near: str, far: str) -> trio.SocketStream:
        listener, end = self._endpoints.get(far), socket.socket(socket.AF_UNIX)
        end.bind("")  # the accepting side reads its name
        try:
            end.connect(listener.getsockname() if listener is not None and listener.fileno() >= 0 else b"\0nobody")
        except ConnectionRefusedError:
            end.close()
            raise DialError("Connection refused", refused=True) from None
        own, begin = socket.socketpair()
        if self.narrow:
            own.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, NARROW_BYTES)
        self.connections += 1
        self._trace.record(near, "is connected to", far)
        connection = Connection(self, near, far, begin, end)
        self._nursery.start_soon(self._carry, self.connections, connection)
        return _stream(own)

    async def _carry(self, number: int, connection: Connection) -> None:
        self.open_connections[number] = connection
        try:
            await connection.run()
        finally:
            del self.open_connections[number]

    # Passing ----------------------------------------------------------------------------------------------------------

    def _is_cut(self, near: str, far: str) -> bool:
        return bool(self.cut & {(near, far), (far, near)})

    def reset(self) -> None:
        """End a random connection, whatever it is doing."""
        if self.open_connections:
            number = self._random.choice(list(self.open_connections))
            self.open_connections[number].reset()

    async def pass_over(self, near: str, far: str, content: bytes) -> None:
        """Return when this content has passed the link."""
        seconds = self._random.uniform(*self.latency)
        if self.late and self._random.random() < self.late:
            seconds = self._random.uniform(0, 2)
        await trio.sleep(seconds)
        while (near, far) in self.cut or {near, far} & (self.held | self.blackholed):
            await self._changed.wait()
        self._trace.note(content)

    async def until_given_up(self, near: str, far: str) -> None:
        """Return when the link was cut for as long as the kernel keeps a connection."""
        while True:
            while not (self._is_cut(near, far) or {near, far} & self.blackholed):
                await self._changed.wait()
            with trio.move_on_after(DEFAULT_LIMITS.dead_after_seconds * self._random.uniform(0.6, 1)):
                while self._is_cut(near, far) or {near, far} & self.blackholed:
                    await self._changed.wait()
                continue
            return

    def part_of(self, content: bytes) -> bytes:
        """The part of the content that arrives before the connection ends."""
        return content[: self._random.randint(0, len(content))]


class Connection:
    """A connection, with the two sockets in its middle."""

    def __init__(
        self, network: SimulatedNetwork, near: str, far: str, begin: socket.socket, end: socket.socket
    ) -> None:
        self._network, self._near, self._far = network, near, far
        self._begin, self._end = _stream(begin), _stream(end)
        self._is_reset = False

    async def run(self) -> None:
        """Carry data both ways until the connection ends."""
        try:
            async with trio.open_nursery() as nursery:
                scope = nursery.cancel_scope
                nursery.start_soon(self._one_way, self._near, self._far, self._begin, self._end, scope)
                nursery.start_soon(self._one_way, self._far, self._near, self._end, self._begin, scope)
                await self._network.until_given_up(self._near, self._far)
                scope.cancel()
        finally:
            self._close()

    def reset(self) -> None:
        """End the connection. Data in flight arrives in part."""
        self._is_reset = True
        self._begin.socket.close()

    def _close(self) -> None:
        self._begin.socket.close()
        self._end.socket.close()

    async def _one_way(
        self, near: str, far: str, source: trio.SocketStream, sink: trio.SocketStream, both: trio.CancelScope
    ) -> None:
        with suppress(*ENDED):
            while content := bytes(await source.receive_some(CARRIED_BYTES)):
                await self._network.pass_over(near, far, content)
                await sink.send_all(self._network.part_of(content) if self._is_reset else content)
            while {near, far} & (self._network.held | self._network.blackholed):
                await self._network.pass_over(near, far, b"")
        both.cancel()


def _stream(end: socket.socket) -> trio.SocketStream:
    return trio.SocketStream(trio.socket.from_stdlib_socket(end))


async def dial(peer: PeerAddress, limits: TransportLimits) -> trio.SocketStream:
    """Replaces `sockets.dial`."""
    process = current_process()
    return await process.network.dial(process.name, peer.name, limits)
