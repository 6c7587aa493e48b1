"""The transport between two processes on loopback: round trips of one small message, and bursts of larger ones.

    python tests/bench/transport.py      this table alone

The other process runs this file too, and replies to the messages that need a reply.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Final

sys.path.insert(0, str(Path(__file__).parents[2]))

import msgspec
import trio

from slimjobs.eventlog.raft.types import NodeId
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.sockets import PeerAddress, listen
from slimjobs.eventlog.transport.tls import TlsFiles
from slimjobs.eventlog.transport.transport import Transport
from tests.bench.table import Row, print_table
from tests.eventlog.transport.support.certificates import Authority

HERE: Final = NodeId(1)
THERE: Final = NodeId(2)
PAYLOAD: Final = bytes(128)
ROUND_TRIPS: Final = 20_000
BURST: Final = 64
BURSTS: Final = 4_000
IN_FLIGHT: Final = 16
"""The most bursts in flight at a time."""


class Packet(msgspec.Struct, frozen=True, array_like=True):
    """A message. The last one of a burst needs a reply."""

    to: NodeId
    payload: bytes
    needs_reply: bool = False


_decode: Final = msgspec.msgpack.Decoder(Packet)
_encode: Final = msgspec.msgpack.Encoder()


class PacketCodec:
    def encode(self, message: Packet) -> bytes:
        return _encode.encode(message)

    def decode(self, body: bytes, sender: Hello) -> Packet:
        return _decode.decode(body)


Delivery = Sequence[Packet | PeerConnected | PeerDisconnected]


class EchoPeer:
    """One of the two processes. It replies where needed, and counts the replies that it gets."""

    def __init__(self, name: str, node: NodeId, other: NodeId, peer: PeerAddress, tls: TlsFiles | None) -> None:
        hello = Hello(PROTOCOL, "bench", name, node, False, False, 1, "1")
        self._other = other
        self.connected = trio.Event()
        self._replies = self._wanted = self._unsent = 0
        self._done = trio.Event()
        self._messages: list[Packet] = []
        self.transport: Transport[Packet] = Transport(
            name, [peer], lambda: hello, lambda _: "", PacketCodec(), self._take, tls
        )

    def _take(self, received: Delivery) -> None:
        for each in received:
            if isinstance(each, PeerConnected):
                self.connected.set()
            elif isinstance(each, PeerDisconnected):
                continue
            elif each.needs_reply:
                self.transport.send([Packet(self._other, b"reply")])
            elif each.payload == b"reply":
                self._count()

    def _count(self) -> None:
        self._replies += 1
        if self._unsent:
            self._unsent -= 1
            self.transport.send(self._messages)
        if self._replies == self._wanted:
            self._done.set()

    async def exchange(self, messages: list[Packet], turns: int, in_flight: int) -> float:
        """Send these messages `turns` times, `in_flight` times at once. Returns how many seconds that took.

        The last message needs a reply.
        """
        self._replies, self._wanted, self._unsent = 0, turns, turns - in_flight
        self._messages, self._done = messages, trio.Event()
        started = time.perf_counter()
        for _ in range(in_flight):
            self.transport.send(messages)
        await self._done.wait()
        return time.perf_counter() - started


@asynccontextmanager
async def two_ends(tls: TlsFiles | None) -> AsyncIterator[EchoPeer]:
    """This process, connected to the other one."""
    listeners = await listen("127.0.0.1", 0)
    own_port = listeners[0].socket.getsockname()[1]
    files = [] if tls is None else [str(tls.certificate), str(tls.key), str(tls.authority)]
    command = [sys.executable, __file__, "there", str(own_port), *files]
    start = partial(trio.run_process, command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, check=False)
    async with trio.open_nursery() as nursery:
        there: trio.Process = await nursery.start(start)
        assert there.stdout is not None
        port = int(await there.stdout.receive_some())
        end = EchoPeer("here", HERE, THERE, PeerAddress("there", "127.0.0.1", port), tls)
        await nursery.start(end.transport.run, listeners)
        await end.connected.wait()
        await trio.sleep(0.3)  # until the other direction is connected too
        yield end
        there.kill()
        nursery.cancel_scope.cancel()


async def _there(port: int, tls: TlsFiles | None) -> None:
    listeners = await listen("127.0.0.1", 0)
    print(listeners[0].socket.getsockname()[1], flush=True)
    await EchoPeer("there", THERE, HERE, PeerAddress("here", "127.0.0.1", port), tls).transport.run(listeners)


async def measure(tls: TlsFiles | None) -> list[Row]:
    """The rows for one kind of connection."""
    kind = "plain" if tls is None else "TLS"
    burst = [Packet(THERE, PAYLOAD)] * (BURST - 1) + [Packet(THERE, PAYLOAD, True)]
    async with two_ends(tls) as end:
        await end.exchange([Packet(THERE, b"ask", True)], 1_000, 1)
        alone = await end.exchange([Packet(THERE, b"ask", True)], ROUND_TRIPS, 1)
        together = await end.exchange(burst, BURSTS, IN_FLIGHT)
    return [
        Row(f"round trips, one message, {kind}", f"{ROUND_TRIPS / alone:,.0f} /s", ""),
        Row("", f"{1e6 * alone / ROUND_TRIPS:.0f} us each", ""),
        Row(f"messages of 128 bytes, {kind}", f"{BURST * BURSTS / together:,.0f} /s", ""),
    ]


def main() -> list[Row]:
    """Measure plain connections and TLS, each in a new event loop."""
    with Authority.temporary() as authority:
        return [*trio.run(measure, None), *trio.run(measure, authority.files("here", "there"))]


if __name__ == "__main__":
    if sys.argv[1:2] == ["there"]:
        trio.run(_there, int(sys.argv[2]), TlsFiles(*map(Path, sys.argv[3:])) if sys.argv[3:] else None)
    else:
        print_table("The transport between two processes", main())
