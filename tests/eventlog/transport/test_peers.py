"""Peers on loopback: they connect, exchange messages in order, disconnect and reconnect."""

from __future__ import annotations

import socket
import tracemalloc
from typing import Literal

import pytest
import trio
import trio.abc
import trio.testing

from slimjobs.eventlog.transport.frames import FrameReader
from slimjobs.eventlog.transport.hello import PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.limits import READ_BYTES, TransportLimits
from slimjobs.eventlog.transport.sockets import PeerAddress, listen
from tests.eventlog.transport.support.nodes import (
    SHORT_TIMEOUTS,
    Note,
    Notes,
    TransportNode,
    accept_with_hello,
    logged,
    new_listener,
    rebind,
    running,
)


async def test_messages_reach_their_recipients() -> None:
    listeners = [await new_listener(name) for name in "abc"]
    addresses = [each.address for each in listeners]
    a, b, c = (TransportNode(name, node, addresses) for node, name in enumerate("abc", 1))
    with trio.fail_after(5):
        async with running(*((node, each.listeners) for node, each in zip((a, b, c), listeners, strict=True))):
            for node in (a, b, c):
                for other in {a, b, c} - {node}:
                    await node.connected(other)
            a.transport.send([Note(b.node, "to b"), Note(c.node, "to c"), Note(b.node, "again")])
            c.send(a, "to a")
            assert (await b.received(2), await c.received(1), await a.received(1)) == (
                ["to b", "again"],
                ["to c"],
                ["to a"],
            )
    assert a.transport.dropped == 0


async def test_partial_writes_keep_order() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = (TransportNode(name, node, [here.address, there.address]) for node, name in enumerate("ab", 1))
    long = "x" * 1000
    with trio.fail_after(10):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            for turn in range(100):
                a.send(b, *(f"{number} {long}" for number in range(100 * turn, 100 * turn + 100)))
                if turn % 10 == 0:
                    await trio.lowlevel.checkpoint()
            received = await b.received(10_000 - a.transport.dropped)
    numbers = [int(text.split()[0]) for text in received]
    assert numbers == sorted(numbers)
    assert len(numbers) + a.transport.dropped == 10_000


async def test_short_message_allocates_little() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = (TransportNode(name, node, [here.address, there.address]) for node, name in enumerate("ab", 1))
    with trio.fail_after(10):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            tracemalloc.start()
            try:
                for number in range(1, 10):
                    a.send(b, "short")
                    await b.received(number)
                _, peak = tracemalloc.get_traced_memory()
            finally:
                tracemalloc.stop()
    assert peak < READ_BYTES // 2


async def test_message_without_link_is_dropped() -> None:
    a = TransportNode("a", 1, [])
    a.transport.send([Note(a.node, "to itself"), Note(a.node, "again")])
    assert a.transport.dropped == 2


async def test_peer_reconnects_with_new_id() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, there.address]
    a, b, later = TransportNode("a", 1, addresses), TransportNode("b", 2, addresses), TransportNode("b", 3, addresses)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
            await a.disconnected(b)
            async with running((later, (await rebind(there.address)).listeners)):
                await a.connected(later)
                a.send(b, "to the node that has gone")
                a.send(later, "to the one that is")
                assert await later.received(1) == ["to the one that is"]
    assert a.transport.dropped == 1


async def test_disconnect_and_refusal_are_reported_once() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, there.address]
    a, b = TransportNode("a", 1, addresses), TransportNode("b", 2, addresses)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
            await a.disconnected(b, refused=True)
            await trio.sleep(3 * SHORT_TIMEOUTS.max_redial_seconds)  # time for more refusals
    assert a.events == [
        PeerConnected(b.hello),
        PeerDisconnected("b", b.node),
        PeerDisconnected("b", b.node, refused=True),
    ]


async def test_added_peer_is_dialed_and_accepted() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [here.address]), TransportNode("b", 2, [here.address, there.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await trio.sleep(3 * SHORT_TIMEOUTS.max_redial_seconds)
            assert (a.events, b.events) == ([], []), "unknown nodes do not connect"
            a.transport.set_peers([here.address, there.address])
            await a.connected(b)
            await b.connected(a)


async def test_changed_address_is_dialed() -> None:
    here, old, new = await new_listener("a"), await new_listener("b"), await new_listener("b")
    for listener in old.listeners:
        await listener.aclose()
    a, b = TransportNode("a", 1, [here.address, old.address]), TransportNode("b", 2, [here.address, new.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, new.listeners)):
            a.transport.set_peers([here.address, new.address])
            await a.connected(b)


async def test_removed_peer_is_not_redialed() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, there.address]
    a, b, later = TransportNode("a", 1, addresses), TransportNode("b", 2, addresses), TransportNode("b", 3, addresses)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
                await b.connected(a)
                await trio.sleep(2 * SHORT_TIMEOUTS.max_redial_seconds)
                a.transport.set_peers([here.address])
                b.send(a, "on my way")
                assert await a.received(1) == ["on my way"]
            await a.disconnected(b)
            await a.disconnected(b, refused=True)
            async with running((later, (await rebind(there.address)).listeners)):
                await trio.sleep(3 * SHORT_TIMEOUTS.max_redial_seconds)
                assert PeerConnected(later.hello) not in a.events
                a.transport.set_peers(addresses)
                await a.connected(later)


async def test_stable_link_is_redialed_immediately() -> None:
    limits = TransportLimits(initial_redial_seconds=0.2, max_redial_seconds=0.2)
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address], limits=limits), TransportNode("b", 2, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
                await trio.sleep(0.25)
            await a.disconnected(b)
            lost_at = trio.current_time()
            await a.disconnected(b, refused=True)
    assert trio.current_time() - lost_at < 0.1


async def test_one_read_is_one_delivery() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address]), TransportNode("b", 2, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            await b.connected(a)
            a.send(b, *"abc")
            await b.received(3)
            a.send(b, *"de")
            assert await b.received(5) == [*"abcde"]
    assert b.reads[-2:] == [3, 2]


async def test_send_buffer_is_bounded() -> None:
    tight = TransportLimits(buffered_bytes=100_000)
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address], limits=tight), TransportNode("b", 2, [])
    message = "x" * 10_000
    with trio.fail_after(10):
        async with running((a, here.listeners)), await accept_with_hello(there.listeners[0], b.hello) as stream:
            await a.connected(b)
            sent = 0
            while not a.transport.dropped:
                a.send(b, f"{sent} {message}")
                sent += 1
                await trio.lowlevel.checkpoint()
            a.send(b, *(f"late {message}" for _ in range(100)))
            assert a.transport.dropped == 101
            reader, received = FrameReader(), list[str]()
            while len(received) < sent - 1:
                reader.feed(bytes(await stream.receive_some()))
                received += (Notes().decode(body, a.hello).text for body in reader.take_all())
    assert [int(text.split()[0]) for text in received] == list(range(sent - 1))


async def test_oversized_message_is_dropped(
    caplog: pytest.LogCaptureFixture,
) -> None:
    here, there = await new_listener("a"), await new_listener("b")
    small = TransportLimits(frame_bytes=1000)
    a, b = TransportNode("a", 1, [there.address], limits=small), TransportNode("b", 2, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await a.connected(b)
            a.send(b, "x" * 1000, "short")
            assert await b.received(1) == ["short"]
    assert a.transport.dropped == 1
    assert "is too long to be sent: Note" in caplog.text


async def test_cancellation_is_prompt_with_blocked_peer() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address, PeerAddress("c", "127.0.0.1", 1)]), TransportNode("b", 2, [])
    with trio.fail_after(5):
        async with running((a, here.listeners)), await accept_with_hello(there.listeners[0], b.hello):
            await a.connected(b)
            a.send(b, *("x" * 100_000 for _ in range(70)))
            await trio.lowlevel.checkpoint()
            started = trio.current_time()
    assert trio.current_time() - started < 0.5


Resolved = tuple[Literal[socket.AddressFamily.AF_INET], socket.SocketKind, int, str, tuple[str, int]]
Resolved6 = tuple[
    Literal[socket.AddressFamily.AF_INET6],
    socket.SocketKind,
    int,
    str,
    tuple[str, int, int, int] | tuple[int, bytes],
]


class FakeResolver(trio.abc.HostnameResolver):
    """Resolves names to a given address, and records the queries."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.queries: list[str] = []

    async def getaddrinfo(
        self,
        host: bytes | None,
        port: bytes | str | int | None,
        family: int = 0,
        type: int = 0,
        proto: int = 0,
        flags: int = 0,
    ) -> list[Resolved | Resolved6]:
        assert host is not None
        self.queries.append(host.decode())
        return [(socket.AddressFamily.AF_INET, socket.SOCK_STREAM, 6, "", (self.address, int(port or 0)))]

    async def getnameinfo(self, sockaddr: object, flags: int) -> tuple[str, str]:
        raise NotImplementedError


async def test_host_is_resolved_at_each_dial() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    addresses = [here.address, PeerAddress("b", "b.jobs", there.address.port)]
    a, b, moved = TransportNode("a", 1, addresses), TransportNode("b", 2, addresses), TransportNode("b", 3, addresses)
    resolver = FakeResolver("127.0.0.1")
    trio.socket.set_custom_hostname_resolver(resolver)
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            async with running((b, there.listeners)):
                await a.connected(b)
            resolver.address = "127.0.0.2"
            async with running((moved, await listen("127.0.0.2", there.address.port))):
                await a.connected(moved)
    assert resolver.queries.count("b.jobs") >= 2


async def test_known_address_is_dialed_instead_of_a_stale_host(caplog) -> None:
    caplog.set_level("INFO")
    own, listener, known = await new_listener("a"), await new_listener("b"), {}
    peers = [own.address, PeerAddress("b", "127.0.0.9", listener.address.port)]
    a, b = TransportNode("a", 1, peers, address_of=lambda name: known.get(name, "")), TransportNode("b", 2, peers)
    with trio.fail_after(5):
        async with running((a, own.listeners), (b, listener.listeners)):
            await logged(caplog, "b at 127.0.0.9")
            known["b"] = "127.0.0.1"
            await a.connected(b)


async def test_warnings_about_former_addresses_are_forgotten(caplog) -> None:
    caplog.set_level("INFO")
    closed, known = await new_listener("b"), {}
    await closed.listeners[0].aclose()
    a = TransportNode("a", 1, [closed.address], address_of=lambda name: known.get(name, ""))
    with trio.fail_after(5):
        async with running((a, [])):
            for address in ("127.0.0.1", "127.0.0.2", "127.0.0.1"):
                caplog.clear()
                known["b"] = address
                await logged(caplog, f"b at {address}")
