"""The server over HTTP/1: a hostile or failing connection harms no other, and shutdown is bounded.

Hypercorn's own `serve` fails the first of these tests, up to the client that never reads: it ends, waits for ever, or
breaks off its response.
"""

from __future__ import annotations

import math
import re
import socket
import struct
from collections import Counter
from contextlib import ExitStack, suppress
from functools import partial

import pytest
import structlog
import trio
import trio.testing
from hypercorn.typing import ASGIReceiveCallable, ASGISendCallable, Scope

from slimjobs.http.server import AddressUnavailable, ConnectionLimits, listen, port_of, serve
from slimjobs.http.server.adapter import HEAD_SECONDS
from slimjobs.http.server.budgets import RESPONSE_BUDGET_BYTES, STALLED_SECONDS, ResponseBudget
from slimjobs.http.server.client_stream import HALF_CLOSED_SECONDS, READ_BYTES, WRITE_SECONDS, ClientStream
from slimjobs.http.server.listener import EVICTION_GRACE_SECONDS, GRACE_SECONDS
from tests.http.support.applications import DEFAULT_LIMITS, HELLO, endless, fails_midway, hello, respond, serving
from tests.http.support.client import Client, exchange, until_closed

IDLE_SECONDS = DEFAULT_LIMITS.keep_alive_seconds


def reset(stream: trio.SocketStream) -> None:
    """Reset the connection, as a dying client does."""
    stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    stream.socket.close()


async def test_websocket_upgrade_is_ignored() -> None:
    async with serving(hello) as client:
        async with await client.connect() as stream:
            await stream.send_all(
                b"GET / HTTP/1.1\r\nhost: x\r\nconnection: upgrade\r\nupgrade: websocket\r\n"
                b"sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\nx"
            )
            assert HELLO in await stream.receive_some()
        assert (await client.get("/")).body == HELLO


async def test_h2c_upgrade_is_ignored() -> None:
    async with serving(hello) as client:
        offer = {"connection": "Upgrade, HTTP2-Settings", "upgrade": "h2c", "http2-settings": "AAMAAABkAAQAAP__"}
        assert (await client.get("/", headers=offer)).body == HELLO
        async with await client.connect() as stream:
            await stream.send_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
            assert (await stream.receive_some()).startswith(b"HTTP/1.1 ")
        assert (await client.get("/")).body == HELLO


@pytest.mark.parametrize("offer", [b"h2c", b"websocket"])
async def test_upgrade_with_unread_body_is_harmless(offer: bytes) -> None:
    async def early(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await respond(send, HELLO)

    async with serving(early) as client:
        async with await client.connect() as stream:
            await stream.send_all(
                b"POST / HTTP/1.1\r\nhost: x\r\nconnection: upgrade, http2-settings\r\nupgrade: %s\r\n"
                b"http2-settings: AAMAAABkAAQAAP__\r\ncontent-length: 100000\r\n\r\nabc" % offer
            )
            assert HELLO in await until_closed(stream)
        assert (await client.get("/")).body == HELLO


async def test_invalid_response_closes_only_its_connection() -> None:
    async def broken(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        if scope["type"] == "http" and scope["path"] == "/broken":
            await send({"type": "http.response.start", "status": 101, "headers": []})
        else:
            await hello(scope, receive, send)

    with structlog.testing.capture_logs() as logged:
        async with serving(broken) as client:
            async with await client.connect() as stream:
                await stream.send_all(b"GET /broken HTTP/1.1\r\nhost: x\r\n\r\n")
                assert (await until_closed(stream)).startswith(b"HTTP/1.1 500 ")
            assert (await client.get("/")).body == HELLO
    assert [(line["event"], line["exc_info"]) for line in logged] == [("a request failed", True)]


async def test_malformed_request_gets_a_problem() -> None:
    async with serving(hello) as client:
        async with await client.connect() as stream:
            await stream.send_all(b"\x16\x03\x01 what is this\r\n\r\n")
            received = await until_closed(stream)
        assert received.startswith(b"HTTP/1.1 400 ")
        assert b'"status":400' in received
        async with await client.connect() as stream:
            await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\nlong: " + b"x" * 100_000)
            assert (await until_closed(stream)).startswith(b"HTTP/1.1 431 ")
        assert (await client.get("/")).body == HELLO


async def test_early_response_reaches_uploading_client() -> None:
    async def early(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await respond(send, HELLO)

    async with serving(early, ConnectionLimits(total=1)) as client:
        for _ in range(3):  # if a connection were not released, the limit would refuse the next
            async with await client.connect() as stream:
                await stream.send_all(b"POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 4000000\r\n\r\n")
                for _ in range(40):
                    await stream.send_all(bytes(100_000))
                assert HELLO in await until_closed(stream)
            await trio.testing.wait_all_tasks_blocked()


async def test_stalled_reader_does_not_block_shutdown(clock: trio.abc.Clock) -> None:
    parts, ended = 0, trio.Event()

    async def flood(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        async def counted(event):
            nonlocal parts
            await send(event)
            parts += 1

        await endless(scope, receive, counted)

    async def run_server(*arguments) -> None:
        await serve(*arguments)
        ended.set()

    listeners = await listen("127.0.0.1", 0)
    client = Client(port_of(listeners), trio.Event())
    async with trio.open_nursery() as nursery, await client.connect() as stream:
        nursery.start_soon(run_server, flood, listeners, DEFAULT_LIMITS, client.stop)
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        assert await stream.socket.recv(12, socket.MSG_PEEK) == b"HTTP/1.1 200"
        stalled_at = -1
        while parts != stalled_at:  # until the kernel's buffers are full and a write blocks
            stalled_at = parts
            await trio.testing.wait_all_tasks_blocked(0.1)
        client.stop.set()
        await trio.sleep(GRACE_SECONDS - 0.1)
        assert (parts, ended.is_set()) == (stalled_at, False)
        await trio.sleep(0.2)
        assert ended.is_set()  # while the client is still connected: closing it would release any server


async def test_stalled_reader_times_out(clock: trio.abc.Clock) -> None:
    async with serving(endless, ConnectionLimits(total=1)) as client:
        stream = await client.connect()
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await trio.testing.wait_all_tasks_blocked(0.05)
        await trio.sleep(WRITE_SECONDS + 1)
        async with await client.connect() as other:
            await other.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            assert (await other.receive_some()).startswith(b"HTTP/1.1 200 ")
        await stream.aclose()


async def test_silent_client_times_out(clock: trio.abc.Clock) -> None:
    async with serving(hello) as client:
        for begun in (b"", b"GET / HT"):
            async with await client.connect() as stream:
                if begun:
                    await stream.send_all(begun)
                connected = trio.current_time()
                assert await until_closed(stream) == b""
                assert trio.current_time() - connected == pytest.approx(IDLE_SECONDS, abs=0.5)


async def test_keep_alive_does_not_extend_head_timeout(clock: trio.abc.Clock) -> None:
    listeners, stop = await listen("127.0.0.1", 0), trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve, hello, listeners, ConnectionLimits(keep_alive_seconds=620), stop)
        for begun, seconds in ((b"", 620), (b"GET / HT", HEAD_SECONDS)):
            async with await Client(port_of(listeners), stop).connect() as stream:
                await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n" + begun)
                sent = trio.current_time()
                assert (await until_closed(stream)).endswith(HELLO)
                assert trio.current_time() - sent == pytest.approx(seconds, abs=0.5)
        stop.set()


async def test_failed_stream_lacks_its_last_chunk() -> None:
    async with serving(fails_midway) as client:
        for path, end in ((b"/whole", b"hello\r\n0\r\n\r\n"), (b"/", b"hello\r\n")):
            async with await client.connect() as stream:
                await stream.send_all(b"GET %s HTTP/1.1\r\nhost: x\r\n\r\n" % path)
                assert (await until_closed(stream)).endswith(end)


async def test_failed_stream_resets_an_http_1_0_connection() -> None:
    async def fetch(path: bytes) -> bytes:
        async with await client.connect() as stream:
            await stream.send_all(b"GET %s HTTP/1.0\r\n\r\n" % path)
            return b"".join([part async for part in stream])

    async with serving(fails_midway) as client:
        assert (await fetch(b"/whole")).endswith(b"\r\n\r\nhello")
        with pytest.raises(trio.BrokenResourceError):
            await fetch(b"/")


async def test_pipelined_input_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    sizes = []
    take = ClientStream.take

    def measured(client, most):
        sizes.append(len(client.buffer))
        return take(client, most)

    async def listening(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await receive()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(receive)  # as Quart does, to notice a disconnect
            await trio.testing.wait_all_tasks_blocked()
            await respond(send, HELLO)
            nursery.cancel_scope.cancel()

    monkeypatch.setattr(ClientStream, "take", measured)
    async with serving(listening) as client, await client.connect() as stream:
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\nx: %s\r\n\r\n" % (b"y" * 1000) * 60)
        received = b""
        while received.count(HELLO) < 60:
            received += await stream.receive_some()
    assert max(sizes) <= READ_BYTES


async def test_pipelined_requests_let_other_tasks_run() -> None:
    passes, seen = 0, []

    async def count_passes():
        nonlocal passes
        while True:
            passes += 1
            await trio.lowlevel.checkpoint()

    async def noting(scope, receive, send):
        seen.append(passes)
        await respond(send, HELLO)

    async with serving(noting) as client, await client.connect() as stream, trio.open_nursery() as nursery:
        nursery.start_soon(count_passes)
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n" * 100)
        received = b""
        while received.count(HELLO) < 100:
            received += await stream.receive_some()
        nursery.cancel_scope.cancel()
    # Tasks run in any order within a pass, so two requests may see the same count.
    assert max(Counter(seen).values()) <= 2


async def test_requests_that_are_always_ready_starve_neither_other_tasks_nor_other_clients() -> None:
    request = b"GET /busy HTTP/1.1\r\nhost: x\r\n\r\n"
    passes, seen, done = 0, [], trio.Event()

    async def count_passes():
        nonlocal passes
        while True:
            passes += 1
            await trio.lowlevel.checkpoint()

    async def keep_busy(scope, receive, send):
        if scope["path"] == "/busy":
            seen.append(passes)
            if len(seen) < 200:
                busy.sendall(request)  # so the next request has arrived whenever the server reads
            else:
                done.set()
        await respond(send, HELLO)

    async with serving(keep_busy) as client, trio.open_nursery() as nursery:
        with socket.create_connection(("127.0.0.1", client.port)) as busy:
            busy.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            nursery.start_soon(count_passes)
            busy.sendall(request)
            assert (await client.get("/")).body == HELLO
            assert not done.is_set()
            await done.wait()
        nursery.cancel_scope.cancel()
    assert max(Counter(seen).values()) <= 2


async def test_probe_behind_a_burst_of_connections_waits_few_passes() -> None:
    burst, passes = 160, 0

    async def count_passes():
        nonlocal passes
        while True:
            passes += 1
            await trio.lowlevel.checkpoint()

    async with serving(hello) as client, trio.open_nursery() as nursery:
        with ExitStack() as others:
            for _ in range(burst):  # without a checkpoint, so that all of them wait to be accepted
                others.enter_context(socket.create_connection(("127.0.0.1", client.port)))
            nursery.start_soon(count_passes)
            assert (await client.get("/")).body == HELLO
        nursery.cancel_scope.cancel()
    assert passes < burst / 2


@pytest.mark.slow
async def test_slow_head_times_out(clock: trio.abc.Clock) -> None:
    async with serving(hello) as client, await client.connect() as stream:
        connected = trio.current_time()
        with pytest.raises(trio.BrokenResourceError):
            await drip(stream)
        assert trio.current_time() - connected == pytest.approx(IDLE_SECONDS, abs=3)


async def drip(stream: trio.SocketStream) -> None:
    """Send a byte a second."""
    while True:
        await stream.send_all(b"x")
        await trio.sleep(1)


async def test_idle_connection_times_out(clock: trio.abc.Clock) -> None:
    async with serving(hello) as client, await client.connect() as stream:
        for _ in range(2):
            await exchange(stream, "GET", "/")
            await trio.sleep(IDLE_SECONDS / 2)
        responded = trio.current_time() - IDLE_SECONDS / 2
        assert await until_closed(stream) == b""
        assert trio.current_time() - responded == pytest.approx(IDLE_SECONDS, abs=0.5)


@pytest.mark.parametrize("busy_seconds", [0, 0.4, 0.5, 0.9, 3.3])
async def test_idle_time_is_exact_whenever_it_begins(clock: trio.abc.Clock, busy_seconds: float) -> None:
    async def slow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await trio.sleep(busy_seconds)
        await respond(send, HELLO)

    async with serving(slow, ConnectionLimits(keep_alive_seconds=1)) as client, await client.connect() as stream:
        await exchange(stream, "GET", "/")
        await trio.sleep(0.7)  # the connection's timer is running by now, and the next request must stop it
        await exchange(stream, "GET", "/")
        responded = trio.current_time()
        assert await until_closed(stream) == b""
        assert trio.current_time() - responded == pytest.approx(1, abs=0.001)


async def test_half_closed_client_gets_response(clock: trio.abc.Clock) -> None:
    async def slow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        async def leave_with_client(nursery: trio.Nursery) -> None:
            while (await receive())["type"] != "http.disconnect":
                pass
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(leave_with_client, nursery)
            await trio.sleep(5 if scope["type"] == "http" and scope["path"] == "/soon" else math.inf)
            await respond(send, HELLO)
            nursery.cancel_scope.cancel()

    async with serving(slow) as client:
        for path, ending in ((b"/soon", HELLO), (b"/never", b"")):
            async with await client.connect() as stream:
                await stream.send_all(b"GET %s HTTP/1.1\r\nhost: x\r\n\r\n" % path)
                await stream.send_eof()
                assert (await until_closed(stream)).endswith(ending)
        assert trio.current_time() < 5 + HALF_CLOSED_SECONDS + 1


async def test_disconnect_is_noticed_behind_pipelined_input() -> None:
    left = trio.Event()

    async def follow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        while (await receive())["type"] == "http.request":
            await send({"type": "http.response.start", "status": 200, "headers": []})
        left.set()

    async with serving(follow) as client:
        async with await client.connect() as stream:
            await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
            # The head does not wait for the first chunk of the body, which may take long.
            assert (await stream.receive_some()).startswith(b"HTTP/1.1 200 ")
            for _ in range(100):
                await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n" * 100)
        with trio.fail_after(10):
            await left.wait()


async def test_head_and_body_are_one_write(monkeypatch: pytest.MonkeyPatch) -> None:
    written: list[bytes] = []
    write = ClientStream.write

    async def recorded(client: ClientStream, chunk: bytes) -> None:
        written.append(bytes(chunk))
        await write(client, chunk)

    monkeypatch.setattr(ClientStream, "write", recorded)
    async with serving(hello) as client, await client.connect() as stream:
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await stream.receive_some()
    [responded] = written
    assert responded.startswith(b"HTTP/1.1 200 ")
    assert responded.endswith(HELLO)


async def test_expect_100_continue() -> None:
    async with serving(hello) as client, await client.connect() as stream:
        await stream.send_all(b"POST / HTTP/1.1\r\nhost: x\r\nexpect: 100-continue\r\ncontent-length: 1\r\n\r\n")
        assert (await stream.receive_some()).startswith(b"HTTP/1.1 100 ")
        await stream.send_all(b"x")
        assert HELLO in await stream.receive_some()


async def test_keep_alive_serves_several_requests() -> None:
    async with serving(hello) as client, await client.connect() as stream:
        for _ in range(3):
            assert (await exchange(stream, "POST", "/", b"body")).body == HELLO


async def test_pipelined_requests_are_served() -> None:
    async with serving(hello) as client, await client.connect() as stream:
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n" * 3)
        received = b""
        while received.count(HELLO) < 3:
            received += await stream.receive_some()


async def test_connection_above_limit_gets_503() -> None:
    started, may_respond = trio.Event(), trio.Event()

    async def slow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        started.set()
        await may_respond.wait()
        await respond(send, HELLO)

    async with serving(slow, ConnectionLimits(total=1)) as client, await client.connect() as first:
        await first.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await started.wait()
        assert await refusal(client)
        may_respond.set()
        assert HELLO in await first.receive_some()


async def test_idle_connection_is_evicted(clock: trio.abc.Clock) -> None:
    async with (
        serving(hello, ConnectionLimits(total=3)) as client,
        await trio.open_tcp_stream("127.0.0.1", client.port, local_address="127.0.0.2") as elsewhere,
        await client.connect() as silent,
        await client.connect() as used,
    ):
        assert await refusal(client)  # all connections are too new to be closed
        await trio.sleep(EVICTION_GRACE_SECONDS)
        assert (await exchange(used, "GET", "/")).body == HELLO
        assert (await client.get("/")).body == HELLO
        assert await until_closed(silent) == b""
        for spared in (elsewhere, used):
            assert (await exchange(spared, "GET", "/")).body == HELLO


async def test_busiest_host_is_evicted() -> None:
    async with serving(hello, ConnectionLimits(total=3)) as client:
        clients = [await client.connect() for _ in range(3)]
        for stream in clients:
            await exchange(stream, "GET", "/")
        async with await trio.open_tcp_stream("127.0.0.1", client.port, local_address="127.0.0.2") as other:
            assert (await exchange(other, "GET", "/")).body == HELLO
        assert await until_closed(clients[0]) == b""
        for stream in clients:
            await stream.aclose()


async def test_stalled_upload_is_evicted() -> None:
    async with serving(hello, ConnectionLimits(total=4, per_address=2)) as client:
        held = [await start_request(client, address) for address in ("127.0.0.2", "127.0.0.3") for _ in range(2)]
        assert (await client.get("/")).body == HELLO
        assert await until_closed(held[0]) == b""
        for stream in held[1:]:
            await stream.send_all(b"x")
            assert HELLO in await stream.receive_some()
        for stream in held:
            await stream.aclose()


async def start_request(client: Client, address: str, method: bytes = b"POST", length: int = 2) -> trio.SocketStream:
    """A connection from this address, with a request of whose body only one byte has arrived."""
    stream = await trio.open_tcp_stream("127.0.0.1", client.port, local_address=address)
    await stream.send_all(b"%s / HTTP/1.1\r\nhost: x\r\ncontent-length: %d\r\n\r\nx" % (method, length))
    await trio.testing.wait_all_tasks_blocked(0.01)
    return stream


@pytest.mark.parametrize(("method", "length"), [(b"POST", 1), (b"DELETE", 2)])
async def test_mutating_request_is_never_evicted(method: bytes, length: int) -> None:
    may_respond = trio.Event()

    async def slow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(until_disconnect, receive)
            await may_respond.wait()
            await respond(send, HELLO)
            nursery.cancel_scope.cancel()

    async def until_disconnect(receive: ASGIReceiveCallable) -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    async with serving(slow, ConnectionLimits(total=2)) as client:
        served = [await start_request(client, "127.0.0.2", method, length) for _ in range(2)]
        assert await refusal(client)
        may_respond.set()
        for stream in served:
            assert HELLO in await stream.receive_some()
            await stream.aclose()


@pytest.mark.slow
async def test_long_poll_is_evicted() -> None:
    async def never(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        if scope["type"] == "http" and scope["path"] == "/now":
            await respond(send, HELLO)
        await trio.sleep_forever()

    async with serving(never, ConnectionLimits(total=2)) as client:
        held = [await start_request(client, "127.0.0.2", b"GET", 1) for _ in range(2)]
        assert (await client.get("/now")).body == HELLO
        assert re.match(rb"HTTP/1.1 503 .*\(SlimFaas__MaxConnections\)", await until_closed(held[0]), re.DOTALL)
        for stream in held:
            await stream.aclose()


async def test_eviction_never_drops_a_submitted_request() -> None:
    was_forwarded = responded = 0

    async def record(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        nonlocal was_forwarded
        while (event := await receive())["type"] == "http.request" and event["more_body"]:
            pass
        was_forwarded += event["type"] == "http.request"
        await respond(send, HELLO)

    async with serving(record, ConnectionLimits(total=2)) as client:
        for _ in range(10):
            held = [await start_request(client, "127.0.0.2") for _ in range(2)]
            with socket.create_connection(("127.0.0.1", client.port)):
                await held[0].send_all(b"x")  # no wait before this, so the server sees both at once
                with suppress(trio.BrokenResourceError):
                    responded += HELLO in await held[0].receive_some()
            for stream in held:
                await stream.aclose()
            await trio.testing.wait_all_tasks_blocked(0.01)
            assert was_forwarded == responded


async def test_stalled_large_response_is_aborted(clock: trio.abc.Clock) -> None:
    long = RESPONSE_BUDGET_BYTES * 2 // 3

    async def large_response(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await respond(send, bytes(long))

    async with serving(large_response) as client, await client.connect() as first, await client.connect() as second:
        for stream in (first, second):
            await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
            await trio.sleep(STALLED_SECONDS)
        assert len(await until_closed(first)) < long < len(await until_closed(second))


def test_response_budget_spares_active_readers() -> None:
    cut: list[str] = []
    budget = ResponseBudget(100, lambda _: cut.append("somebody"))
    slow, stalled, late = (partial(cut.append, name) for name in ("slow", "stalled", "late"))
    budget.hold(slow, bytes(90), 0.0)
    budget.hold(stalled, bytes(60), 0.1)
    assert cut == []  # above the limit, but all have only just begun
    budget.hold(slow, bytes(80), STALLED_SECONDS)
    budget.hold(late, bytes(10), STALLED_SECONDS + 0.2)
    assert cut == ["somebody", "stalled"]
    budget.hold(late, bytes(150), STALLED_SECONDS + 0.3)
    assert cut == ["somebody", "stalled", "somebody", "slow"]  # above twice the limit nobody is spared
    budget.release(late)
    assert budget.taken == 0


def test_response_budget_counts_a_shared_body_once():
    cut = []
    budget, body = ResponseBudget(100, cut.append), bytes(90)
    clients = [partial(cut.append, number) for number in range(5)]
    for client in clients:
        budget.hold(client, body, 0.0)
    for client in clients:
        assert (budget.taken, cut) == (90, [])
        budget.release(client)
    assert budget.taken == 0


async def test_per_address_limit() -> None:
    limits = ConnectionLimits(total=200, per_address=1)
    async with serving(hello, limits) as client, await client.connect() as first:
        await exchange(first, "GET", "/")
        assert await refusal(client)
        async with await trio.open_tcp_stream("127.0.0.1", client.port, local_address="127.0.0.2") as other:
            assert (await exchange(other, "GET", "/")).body == HELLO


@pytest.mark.parametrize(
    ("limits", "setting"),
    [(ConnectionLimits(total=1), b"MaxConnections"), (ConnectionLimits(per_address=1), b"MaxConnectionsPerAddress")],
)
async def test_each_of_many_refusals_names_its_setting(limits, setting, clock):
    clock.autojump_threshold, clock.rate = math.inf, 0
    async with serving(hello, limits) as client, await client.connect() as first:
        await exchange(first, "GET", "/")
        refused = [await client.connect() for _ in range(100)]
        received = [await until_closed(each) for each in refused]
        for each in refused:
            await each.aclose()
        clock.rate = 1.0
    assert sum(b"retry-after: 1" in each and b"(SlimFaas__%b)" % setting in each for each in received) == 100


@pytest.mark.slow
async def test_per_address_limit_evicts_for_newcomer(clock: trio.testing.MockClock) -> None:
    clock.autojump_threshold = math.inf

    async def never(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await receive()
        if scope["type"] == "http" and scope["path"] == "/health":
            await respond(send, HELLO)
        elif scope["type"] == "http" and scope["path"] == "/events":
            await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"9")]})
            await send({"type": "http.response.body", "body": HELLO, "more_body": True})
        await trio.sleep_forever()

    async with (
        serving(never, ConnectionLimits(total=10, per_address=4)) as client,
        await client.connect() as subscriber,
    ):
        await subscriber.send_all(b"GET /events HTTP/1.1\r\nhost: x\r\n\r\n")
        while not (await subscriber.receive_some()).endswith(HELLO):
            pass
        waiting = await start_request(client, "127.0.0.1", b"GET", 1)
        clock.jump(0.1)
        held = [await client.connect(), waiting, await start_request(client, "127.0.0.1")]
        assert await refusal(client)  # all connections are too new to be closed
        clock.jump(EVICTION_GRACE_SECONDS)
        clock.rate = 1.0
        for evicted in tuple(held):
            held.append(await client.connect())
            assert (await exchange(held[-1], "GET", "/health")).body == HELLO
            if evicted is waiting:
                notice = rb"HTTP/1.1 503 .*retry-after: [4-8]\r\n.*\(SlimFaas__MaxConnectionsPerAddress\)"
                assert re.match(notice, await until_closed(evicted), re.DOTALL)
            else:
                assert await until_closed(evicted) == b""
        with trio.move_on_after(0.1) as still_open:
            await subscriber.receive_some()
        assert still_open.cancelled_caught
        for stream in held:
            await stream.aclose()


@pytest.mark.slow
async def test_evicted_long_polls_return_ten_a_second_and_within_30_seconds(clock):
    clock.autojump_threshold = math.inf
    began = trio.Semaphore(0)

    async def never(scope, receive, send):
        began.release()
        await trio.sleep_forever()

    async def poll():
        polls.append(await client.connect())
        await polls[-1].send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await began.acquire()
        clock.jump(1e-6)  # the oldest is evicted first

    async def evict():
        await poll()
        async with polls.pop(0) as oldest:
            return int(re.search(rb"retry-after: (\d+)", await until_closed(oldest))[1])

    polls = []
    async with serving(never, ConnectionLimits(per_address=300)) as client:
        for _ in range(300):
            await poll()
        clock.jump(EVICTION_GRACE_SECONDS)
        pauses = Counter([await evict() for _ in range(300)])
        clock.jump(30)
        after_the_rush = await evict()
        for stream in polls:
            await stream.aclose()
        clock.rate = 100
    assert (pauses, after_the_rush) == ({4: 6, **dict.fromkeys(range(5, 30), 10), 30: 44}, 4)


async def test_closed_connection_frees_its_slot() -> None:
    async with serving(hello, ConnectionLimits(total=1)) as client:
        for end in (trio.SocketStream.aclose, reset):
            stream = await client.connect()
            await exchange(stream, "GET", "/")
            ended = end(stream)
            if ended is not None:
                await ended
            await trio.testing.wait_all_tasks_blocked(0.02)
        assert (await client.get("/")).body == HELLO


async def test_shutdown_finishes_requests_in_flight() -> None:
    started, may_respond = trio.Event(), trio.Event()

    async def slow(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        started.set()
        await may_respond.wait()
        await respond(send, HELLO)

    async with serving(slow) as client:
        idle = await client.connect()
        busy = await client.connect()
        await busy.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await started.wait()
        client.stop.set()
        assert await until_closed(idle) == b""
        with pytest.raises(OSError, match="all attempts to connect"):
            await client.connect()
        may_respond.set()
        assert (await until_closed(busy)).endswith(HELLO)
        await idle.aclose()
        await busy.aclose()


async def test_shutdown_aborts_after_grace_period(clock: trio.abc.Clock) -> None:
    async def never(scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        await trio.sleep_forever()

    async with serving(never) as client:
        stream = await client.connect()
        await stream.send_all(b"GET / HTTP/1.1\r\nhost: x\r\n\r\n")
        await trio.testing.wait_all_tasks_blocked(0.05)
        stopped_at = trio.current_time()
        client.stop.set()
    assert trio.current_time() - stopped_at == pytest.approx(GRACE_SECONDS, abs=0.1)
    assert await until_closed(stream) == b""
    await stream.aclose()


async def test_port_in_use_is_reported() -> None:
    [listener] = await listen("127.0.0.1", 0)
    async with listener:
        with pytest.raises(AddressUnavailable, match=f"cannot listen on 127.0.0.1 port {port_of([listener])}: "):
            await listen("127.0.0.1", port_of([listener]))


async def test_foreign_host_is_reported() -> None:
    with pytest.raises(AddressUnavailable, match=r"cannot listen on 192\.0\.2\.1 port 0: "):
        await listen("192.0.2.1", 0)


async def test_ipv6_is_served() -> None:
    listeners = await listen("::1", 0)
    stop = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve, hello, listeners, DEFAULT_LIMITS, stop)
        async with await trio.open_tcp_stream("::1", port_of(listeners)) as stream:
            assert (await exchange(stream, "GET", "/")).body == HELLO
        stop.set()


async def refusal(client: Client) -> bool:
    """Whether the next connection gets a 503 with `Retry-After`."""
    async with await client.connect() as stream:
        received = await until_closed(stream)
    return received.startswith(b"HTTP/1.1 503 ") and b"retry-after: 1" in received and b'"status":503' in received
