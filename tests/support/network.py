"""The network between nodes, which tests can cut: a proxy stands between every two nodes.

Node A reaches node B through a port of its own, which belongs to a link. A link has two wires, and shares them with the
link from B to A: data from A to B uses the same wire, whichever of them dialed. So cutting a wire stops all of that,
and nothing else. While the machine of B is off, the links to it refuse connections, as its own port would.
"""

from __future__ import annotations

import enum
import socket
import struct
import threading
from collections.abc import Callable
from contextlib import suppress
from itertools import permutations
from types import TracebackType
from typing import Final

import trio

from tests.support.ports import LOOPBACK, free_port

CHUNK: Final = 65536
TIMEOUT_SECONDS: Final = 10.0
RESET: Final = struct.pack("ii", 1, 0)
"""SO_LINGER: closing discards unsent data, and resets the connection at once."""

CONNECTION_ERRORS: Final = (trio.BrokenResourceError, trio.ClosedResourceError, OSError)


class Cut(enum.Enum):
    """How a wire is cut. SILENT: data is held back without an error. RESET: connections end at once, new ones too."""

    SILENT = "silent"
    RESET = "reset"


class Wire:
    """Carries everything that one node sends to another, on all connections."""

    def __init__(self) -> None:
        self.cut: Cut | None = None
        self.delay_seconds = 0.0
        self.connections: set[trio.CancelScope] = set()
        self._connected = trio.Event()
        self._connected.set()

    async def transmit(self) -> None:
        """Wait for the delay, and until the wire is connected."""
        await trio.sleep(self.delay_seconds)
        await self._connected.wait()

    def disconnect(self, how: Cut) -> None:
        self.cut = how
        if self._connected.is_set():
            self._connected = trio.Event()
        if how is Cut.RESET:
            for connection in self.connections:
                connection.cancel()

    def heal(self) -> None:
        """Repair the wire. What was held up passes now."""
        self.cut, self.delay_seconds = None, 0.0
        self._connected.set()


class Link:
    """The connections of one node to another: a port on this side, and the other's own port behind it."""

    def __init__(self, forward: Wire, back: Wire, port: int, target_port: int, source: str) -> None:
        self.port, self._source = port, source
        self._forward, self._back, self._target_port = forward, back, target_port
        self._listening = trio.CancelScope()
        self._closed = trio.Event()
        self._closed.set()

    async def open(self, nursery: trio.Nursery) -> None:
        """Accept connections. It may be open already, if the other node has ended by itself."""
        if self._closed.is_set():
            listeners = await trio.open_tcp_listeners(self.port, host=LOOPBACK)
            self._listening, self._closed = trio.CancelScope(), trio.Event()
            nursery.start_soon(self._listen, listeners, nursery)

    async def close(self) -> None:
        """Refuse new connections. Existing ones stay."""
        self._listening.cancel()
        await self._closed.wait()

    async def _listen(self, listeners: list[trio.SocketListener], nursery: trio.Nursery) -> None:
        with self._listening:
            await trio.serve_listeners(self._handle, listeners, handler_nursery=nursery)
        self._closed.set()

    async def _handle(self, near: trio.SocketStream) -> None:
        try:
            if Cut.RESET not in (self._forward.cut, self._back.cut):
                await self._forward.transmit()
                await self._back.transmit()
                with suppress(OSError):
                    far = await trio.open_tcp_stream(LOOPBACK, self._target_port, local_address=self._source)
                    await self._join(near, far)
        finally:
            reset(near)

    async def _join(self, near: trio.SocketStream, far: trio.SocketStream) -> None:
        scope = trio.CancelScope()
        self._forward.connections.add(scope)
        self._back.connections.add(scope)
        try:
            with scope:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(copy_stream, near, far, self._forward, self._back, scope)
                    nursery.start_soon(copy_stream, far, near, self._back, self._forward, scope)
        finally:
            self._forward.connections.discard(scope)
            self._back.connections.discard(scope)
            reset(far)


async def copy_stream(
    source: trio.SocketStream, sink: trio.SocketStream, wire: Wire, back: Wire, connection: trio.CancelScope
) -> None:
    """Copy data from source to sink. The end of either side is passed on too, and takes as long."""
    while True:
        try:
            chunk = await source.receive_some(CHUNK)
        except CONNECTION_ERRORS:
            await wire.transmit()
            connection.cancel()
            return
        await wire.transmit()
        try:
            if not chunk:
                await sink.send_eof()
                return
            await sink.send_all(chunk)
        except CONNECTION_ERRORS:
            await back.transmit()
            connection.cancel()
            return


def reset(stream: trio.SocketStream) -> None:
    with suppress(OSError):
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
    stream.socket.close()


class Network:
    """The links between these nodes, in a thread of their own. `ports` are where the nodes listen for their peers.

    Connections arrive there from the address `source`.
    """

    def __init__(self, ports: dict[str, int], source: str = LOOPBACK) -> None:
        self._source = source
        self._ports, self._pairs = ports, {pair: free_port() for pair in permutations(ports, 2)}
        self._started = threading.Event()
        self._thread = threading.Thread(target=trio.run, args=(self._run,), daemon=True)

    def __enter__(self) -> Network:
        self._thread.start()
        assert self._started.wait(TIMEOUT_SECONDS)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._trio(self._nursery.cancel_scope.cancel)
        self._thread.join(TIMEOUT_SECONDS)

    async def _run(self) -> None:
        self._wires = {pair: Wire() for pair in self._pairs}
        self._links = {
            (one, other): Link(self._wires[one, other], self._wires[other, one], port, self._ports[other], self._source)
            for (one, other), port in self._pairs.items()
        }
        self._token = trio.lowlevel.current_trio_token()
        async with trio.open_nursery() as self._nursery:
            self._started.set()
            await trio.sleep_forever()

    def _trio[R](self, function: Callable[[], R]) -> R:
        return trio.from_thread.run_sync(function, trio_token=self._token)

    def port(self, one: str, other: str) -> int:
        """The port at which the one reaches the other."""
        return self._pairs[one, other]

    def switch_on(self, node: str) -> None:
        """Accept connections to this node. If nobody listens there, its kernel refuses them."""
        trio.from_thread.run(self._switch, node, True, trio_token=self._token)

    def switch_off(self, node: str) -> None:
        """Refuse connections to this node, as if nobody listened there."""
        trio.from_thread.run(self._switch, node, False, trio_token=self._token)

    async def _switch(self, node: str, on: bool) -> None:
        for (_, other), link in self._links.items():
            if other == node:
                await (link.open(self._nursery) if on else link.close())

    def cut(self, one: str, other: str, how: Cut) -> None:
        """Stop everything that the one sends to the other."""
        self._trio(lambda: self._wires[one, other].disconnect(how))

    def cut_both_ways(self, one: str, other: str, how: Cut) -> None:
        self.cut(one, other, how)
        self.cut(other, one, how)

    def isolate(self, node: str, how: Cut) -> None:
        """Stop everything between this node and all others."""
        for other in self._ports:
            if other != node:
                self.cut_both_ways(node, other, how)

    def slow_down(self, seconds: float) -> None:
        """Delay everything by this many seconds."""

        def set_delays() -> None:
            for wire in self._wires.values():
                wire.delay_seconds = seconds

        self._trio(set_delays)

    def heal(self) -> None:
        def heal_all() -> None:
            for wire in self._wires.values():
                wire.heal()

        self._trio(heal_all)
