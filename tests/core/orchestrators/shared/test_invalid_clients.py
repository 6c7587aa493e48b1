"""Bad input on a connection to a shared runner ends only that connection. Also tests the listening address."""

from __future__ import annotations

import os
import socket
import stat
import struct
from collections.abc import AsyncIterator
from contextlib import ExitStack
from pathlib import Path

import msgspec
import pytest
import trio

from slimjobs.core import ports
from slimjobs.core.configuration.settings.setting_types import LoopbackAddress, UnixAddress
from slimjobs.core.orchestrators.process import open_runner
from slimjobs.core.orchestrators.shared import AddressTaken, connection, listening, protocol, server
from slimjobs.core.orchestrators.shared.connection import dial
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.transport.frames import FrameReader, frame
from tests.core.orchestrators.process.support.world import QUICK, make_job
from tests.core.orchestrators.shared.support.shared_world import WithoutServices, free_address, open_client, served
from tests.timing import until

HELLO = protocol.framed(protocol.RunnerHello(protocol.PROTOCOL, protocol.ForEffects()))


async def response_to(address: UnixAddress, *message: bytes) -> bytes:
    """Everything that the runner sends in response, until it closes the connection."""
    with trio.fail_after(10):
        async with await trio.open_unix_socket(os.fspath(address.path)) as stream:
            for part in message:
                await stream.send_all(part)
            try:
                return b"".join([bytes(chunk) async for chunk in stream])
            except trio.BrokenResourceError:  # closed before it had read everything
                return b""


GARBAGE = {
    "HTTP": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "bytes": bytes(range(256)) * 100,
    "an empty frame": struct.pack(">I", 0),
    "a frame without end": struct.pack(">I", 2**32 - 1),
    "a long greeting": struct.pack(">I", 4097) + b"longer than a greeting may be",
    "no MessagePack": frame(b"\xc1 is none"),
    "a greeting without purpose": frame(msgspec.msgpack.encode({"type": "Hello", "protocol": protocol.PROTOCOL})),
    "no greeting": protocol.framed(protocol.Next()),
    "two greetings": HELLO + HELLO,
    "a word for another purpose": HELLO + protocol.framed(protocol.Next()),
    "a long frame": HELLO + struct.pack(">I", 4 * 1024 * 1024 + 1),
    "a greeting while observing": protocol.framed(protocol.RunnerHello(protocol.PROTOCOL, protocol.ForObservations()))
    + HELLO,
}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("garbage", GARBAGE.values(), ids=GARBAGE.keys())
async def test_garbage_ends_only_its_connection(tmp_path: Path, garbage: bytes) -> None:
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address), open_client(address) as world:
            job = await world.create(make_job("true"))
            runner_id = (await dial(address, protocol.ForEffects())).runner_id
            accepted = (protocol.HelloAccepted(), protocol.HelloAccepted(runner.abilities, runner_id))
            assert await response_to(address, garbage) in (b"", *map(protocol.framed, accepted))
            await world.release(job)
            assert (await world.ended(job)).phase is ports.Phase.SUCCEEDED
            assert [type(seen).__name__ for seen in world.seen[:2]] == ["Unobserved", "Listed"]
            assert {type(seen).__name__ for seen in world.seen[2:]} == {"Changed"}


async def test_other_protocol_version_is_rejected(tmp_path: Path) -> None:
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address):
            frames = FrameReader()
            frames.feed(
                await response_to(
                    address, protocol.framed(protocol.RunnerHello(protocol.PROTOCOL + 1, protocol.ForEffects()))
                )
            )
            assert [protocol.decode_reply(body) for body in frames.take_all()] == [
                protocol.HelloRejected(
                    f"it speaks protocol {protocol.PROTOCOL}, but the node speaks {protocol.PROTOCOL + 1}"
                )
            ]


async def test_missing_hello_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "CONNECT_SECONDS", 0.1)
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address):
            assert await response_to(address, HELLO[:5]) == b""


async def test_connections_beyond_the_limit_are_closed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(server, "MAX_CONNECTIONS", 3)
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner, served(runner, address), open_client(address) as world:
            await world.run(make_job("true"))
            async with await trio.open_unix_socket(os.fspath(address.path)):
                assert await response_to(address) == b""
            assert (await world.run(make_job("true"))).phase is ports.Phase.SUCCEEDED


async def request_forever(deaf: trio.SocketStream) -> None:
    await deaf.send_all(protocol.framed(protocol.RunnerHello(protocol.PROTOCOL, protocol.ForObservations())))
    while True:
        await deaf.send_all(protocol.framed(protocol.Next()))
        await trio.sleep(0.001)


class Crowded(WithoutServices):
    """An orchestrator with more objects than fit into a socket's buffer."""

    async def carry_out(self, effect: ports.Effect) -> ports.Outcome:
        return ports.Accepted()

    async def observe(self) -> AsyncIterator[ports.Observation]:
        yield ports.Unobserved("")
        yield ports.Listed(
            (ports.ObservedJob("name", "uid", "cluster", RunId(bytes(10)), ports.Phase.PENDING),) * 20_000
        )
        await trio.sleep_forever()

    def output(
        self, name: str, uid: str, attempt: int | None, tail_lines: int | None, follow: bool
    ) -> AsyncIterator[bytes]:
        raise ports.OutputMissing("there is none")


@pytest.mark.slow
async def test_node_that_does_not_read_is_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "IDLE_TIMEOUT_SECONDS", 0.2)
    with free_address() as address, trio.fail_after(10):
        async with served(Crowded(), address), open_client(address) as world:
            async with await trio.open_unix_socket(os.fspath(address.path)) as deaf:
                with pytest.raises(trio.BrokenResourceError):
                    await request_forever(deaf)
            await until(lambda: len(world.jobs) == 1)


# Listening ----------------------------------------------------------------------------------------------------------


def test_socket_file_is_private_and_removed() -> None:
    with free_address() as address:
        with listening(address):
            assert stat.S_IMODE(address.path.stat().st_mode) == 0o600
        assert not address.path.exists()


def test_address_of_a_live_runner_is_taken() -> None:
    with free_address() as address, listening(address):
        message = r"cannot listen on unix:.*: another runner already listens there"
        with pytest.raises(AddressTaken, match=message), listening(address):
            pass
        assert address.path.exists()


def test_stale_socket_file_is_replaced() -> None:
    with free_address() as address:
        with socket.socket(socket.AF_UNIX) as dead:
            dead.bind(os.fspath(address.path))
        assert address.path.exists()
        with listening(address), socket.socket(socket.AF_UNIX) as somebody:
            somebody.connect(os.fspath(address.path))


def test_regular_file_is_not_replaced() -> None:
    with free_address() as address:
        address.path.write_text("precious")
        with pytest.raises(AddressTaken, match="the path exists and is not a socket"), listening(address):
            pass
        assert address.path.read_text() == "precious"


def test_runner_keeps_its_successors_socket_file() -> None:
    with free_address() as address, ExitStack() as second:
        with listening(address):
            address.path.unlink()
            second.enter_context(listening(address))
        assert address.path.exists()


@pytest.mark.parametrize(
    ("path", "message"),
    [("missing/runner.sock", "No such file or directory"), ("x" * 200, "AF_UNIX path too long")],
)
def test_unusable_path_is_reported(path: str, message: str) -> None:
    with free_address() as address:
        elsewhere = UnixAddress(address.path.parent / path)
        with pytest.raises(AddressTaken, match=message), listening(elsewhere):
            pass


def test_taken_port_is_reported() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        message = f"cannot listen on 127.0.0.1:{port}: Address already in use"
        with pytest.raises(AddressTaken, match=message), listening(LoopbackAddress("127.0.0.1", port)):
            pass


@pytest.mark.parametrize("announced", [(), ("EnforceResources",)])
async def test_node_learns_from_the_handshake_whether_resources_are_enforced(tmp_path, announced):
    with free_address() as address:
        async with open_runner(tmp_path, QUICK) as runner:
            runner.abilities += announced
            async with served(runner, address), open_client(address) as world:
                await world.create(make_job("true"))
                assert world.runner.enforces_resources() == bool(announced)
