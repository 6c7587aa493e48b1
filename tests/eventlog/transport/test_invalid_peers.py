"""Invalid connections (garbage, other protocols, silence, a wrong `Hello`) are closed and affect nothing else."""

from __future__ import annotations

import msgspec
import pytest
import trio

from slimjobs.eventlog.transport.connection_warnings import (
    MAX_ADDRESSES,
    OTHER_ADDRESSES,
    REPEAT_SECONDS,
    ConnectionWarnings,
)
from slimjobs.eventlog.transport.frames import frame
from slimjobs.eventlog.transport.hello import PROTOCOL
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.sockets import PeerAddress
from tests.eventlog.transport.support.nodes import (
    HELLO,
    SHORT_TIMEOUTS,
    TransportNode,
    exchange,
    logged,
    new_listener,
    running,
    warnings,
)


async def send_slowly(stream: trio.SocketStream) -> None:
    for byte in HELLO:
        await stream.send_all(bytes([byte]))
        await trio.sleep(0.05)


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", "a frame of 1,195,725,856 bytes, where 2,048 are the limit"),
        (b"\x16\x03\x01\x02\x00\x01\x00\x01", "a frame of 369,295,618 bytes, where 2,048 are the limit"),
        (bytes(4), "an empty frame"),
        (frame(b"\xc1"), "invalid hello: "),
        (frame(msgspec.msgpack.encode({"name": "b"})), "invalid hello: "),
        (frame(b"\x91" * 2000), "invalid hello: "),
        (frame(msgspec.msgpack.encode("no")), "expected a hello, got a rejection"),
        (HELLO + frame(b"\xc1"), "invalid message: "),
        (HELLO + b"\xff\xff\xff\xff", "a frame of 4,294,967,295 bytes, where 8,388,608 are the limit"),
    ],
    ids=["HTTP", "TLS", "empty", "no MessagePack", "no hello", "nested", "refusal", "no message", "too long"],
)
async def test_garbage_closes_connection_with_one_warning(
    data: bytes, reason: str, caplog: pytest.LogCaptureFixture
) -> None:
    here = await new_listener("a")
    a = TransportNode("a", 1, [here.address, PeerAddress("b", "127.0.0.1", 1)])
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            for _ in range(20):
                await exchange(here.address, data)
    (warning,) = warnings(caplog)
    assert warning.startswith(f"a connection from 127.0.0.1 was closed: {reason}")
    assert a.events == []


async def test_garbage_does_not_disturb_peers() -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address]), TransportNode("b", 2, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)), trio.open_nursery() as nursery:
            await a.connected(b)
            for _ in range(20):
                nursery.start_soon(exchange, there.address, b"\xff" * 100_000)
            for number in range(100):
                a.send(b, str(number))
                await trio.lowlevel.checkpoint()
            assert await b.received(100) == [str(number) for number in range(100)]


async def test_slow_handshake_times_out(
    caplog: pytest.LogCaptureFixture,
) -> None:
    here = await new_listener("a")
    a = TransportNode("a", 1, [], limits=TransportLimits(handshake_seconds=0.2))
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            stream = await trio.open_tcp_stream(here.address.host, here.address.port)
            started = trio.current_time()
            with pytest.raises(trio.BrokenResourceError):
                await send_slowly(stream)
            assert trio.current_time() - started < 1
            await stream.aclose()
    assert warnings(caplog) == ["a connection from 127.0.0.1 was closed: no handshake within 0.2 s"]


async def test_oldest_handshake_is_evicted() -> None:
    here = await new_listener("a")
    a = TransportNode("a", 1, [], limits=TransportLimits(handshakes=3))
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            silent = [await trio.open_tcp_stream(here.address.host, here.address.port) for _ in range(6)]
            for stream in silent[:3]:
                assert await read_until_closed(stream) == b""
            for stream in silent[3:]:
                with trio.move_on_after(0.1) as waited:
                    await stream.receive_some()
                assert waited.cancelled_caught, "the limit is three, and these are the newest"
            for stream in silent:
                await stream.aclose()


async def read_until_closed(stream: trio.SocketStream) -> bytes:
    """What comes before the other side ends the connection, in whatever way."""
    try:
        return bytes(await stream.receive_some())
    except trio.BrokenResourceError:
        return b""


async def test_other_cluster_is_rejected_and_logged_once(
    caplog: pytest.LogCaptureFixture,
) -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address], cluster="c"), TransportNode("b", 2, [here.address], cluster="d")
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            for where in (f"to {there.address}", f"to {here.address}", "from a at", "from b at"):
                await logged(caplog, f"no connection {where}")
            await trio.sleep(5 * SHORT_TIMEOUTS.max_redial_seconds)  # time for more refusals
    assert a.events == b.events == []
    assert set(warnings(caplog)) == {
        "no connection from a at 127.0.0.1: it belongs to cluster c, not to d",
        "no connection from b at 127.0.0.1: it belongs to cluster d, not to c",
        f"no connection to {there.address}: the peer rejected it: 'it belongs to cluster c, not to d'",
        f"no connection to {here.address}: the peer rejected it: 'it belongs to cluster d, not to c'",
    }
    assert len(warnings(caplog)) == 4


async def test_other_protocol_is_rejected(caplog: pytest.LogCaptureFixture) -> None:
    here, there = await new_listener("a"), await new_listener("b")
    a, b = TransportNode("a", 1, [there.address]), TransportNode("b", 2, [here.address], protocol=PROTOCOL + 1)
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"'b' speaks protocol {PROTOCOL + 1}, 'a' {PROTOCOL}")
            await logged(caplog, f"no connection to {here.address}: the peer rejected it: ")
    assert a.events == b.events == []


async def test_dialer_rejects_unexpected_name(caplog: pytest.LogCaptureFixture) -> None:
    here, there = await new_listener("a"), await new_listener("b")
    mistaken = PeerAddress("c", there.address.host, there.address.port)
    a, b = TransportNode("a", 1, [mistaken]), TransportNode("b", 2, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (b, there.listeners)):
            await logged(caplog, f"no connection to {mistaken}: the node at that address is 'b'")
    assert a.events == []


async def test_unknown_name_is_rejected(caplog: pytest.LogCaptureFixture) -> None:
    here = await new_listener("a")
    a, x = TransportNode("a", 1, []), TransportNode("x", 9, [here.address])
    with trio.fail_after(5):
        async with running((a, here.listeners), (x, [])):
            await logged(caplog, f"no connection to {here.address}: the peer rejected it: \"no peer is named 'x'\"")
    assert x.events == []


@pytest.mark.parametrize("name", ["a", "b"], ids=["its own name", "a former peer"])
async def test_node_without_peers_accepts_none(name):
    here = await new_listener("a")
    a = TransportNode("a", 1, [here.address, PeerAddress("b", "127.0.0.1", 1)])
    a.transport.set_peers([here.address])
    hello = frame(msgspec.msgpack.encode([PROTOCOL, "c", name, 2, False, False, 1, "1"]))
    with trio.fail_after(5):
        async with running((a, here.listeners)):
            response = await exchange(here.address, hello + frame(msgspec.msgpack.encode([1, "a request"])))
    assert response == frame(msgspec.msgpack.encode(f"no peer is named {name!r}"))
    assert a.events == []


def test_warnings_about_claimed_peers_are_bounded(caplog):
    log = ConnectionWarnings(lambda: 0.0)
    for number in range(10 * MAX_ADDRESSES):
        log.warn_peer(f"from b at 10.0.{number // 256}.{number % 256}", "refused")
    assert len(warnings(caplog)) == MAX_ADDRESSES + 1


def test_address_warnings_are_rate_limited(caplog: pytest.LogCaptureFixture) -> None:
    now = 0.0
    log = ConnectionWarnings(lambda: now)
    for _ in range(1000):
        log.warn_address("10.0.0.1", "garbage")
    now = REPEAT_SECONDS
    log.warn_address("10.0.0.1", "garbage\nof two lines")
    assert warnings(caplog) == [
        "a connection from 10.0.0.1 was closed: garbage",
        "a connection from 10.0.0.1 was closed: garbage?of two lines"
        " (and 999 more from this address since the last warning)",
    ]


def test_excess_addresses_share_one_warning(caplog: pytest.LogCaptureFixture) -> None:
    log = ConnectionWarnings(lambda: 0.0)
    for number in range(10 * MAX_ADDRESSES):
        log.warn_address(f"10.0.{number // 256}.{number % 256}", "garbage")
    assert len(warnings(caplog)) == MAX_ADDRESSES + 1
    assert warnings(caplog)[-1].startswith(f"a connection from {OTHER_ADDRESSES} was closed")
