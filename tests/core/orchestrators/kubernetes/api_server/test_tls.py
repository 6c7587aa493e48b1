"""Our side of TLS on real sockets, with trio's TLS as the server."""

from __future__ import annotations

import random
import ssl
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from typing import Final, NamedTuple

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from slimjobs.core.orchestrators.kubernetes.api_server.connection import CHUNK_BYTES
from slimjobs.core.orchestrators.kubernetes.api_server.tls import TlsStream
from slimjobs.eventlog.transport.tls import TlsFiles
from tests.eventlog.transport.support.certificates import Authority

NAME: Final = "kubernetes.default.svc"


class Ends(NamedTuple):
    """Both ends of a connection, and the socket under the server's."""

    client: TlsStream
    server: trio.SSLStream[trio.SocketStream]
    wire: trio.SocketStream

    async def receive(self) -> bytes:
        return await self.client.receive_some(CHUNK_BYTES)


@pytest.fixture(scope="module")
def files() -> Iterator[TlsFiles]:
    with Authority.temporary() as authority:
        yield authority.files(NAME)


@pytest.fixture(params=[ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=lambda version: version.name)
async def ends(request: pytest.FixtureRequest, files: TlsFiles) -> AsyncIterator[Ends]:
    trusting = ssl.create_default_context(cafile=files.authority)
    trusting.maximum_version = request.param
    async with connected(files, trusting, NAME) as both:
        await handshake(both)
        yield both


@asynccontextmanager
async def connected(files: TlsFiles, context: ssl.SSLContext, name: str) -> AsyncIterator[Ends]:
    serving = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    serving.load_cert_chain(files.certificate, files.key)
    ours, theirs = map(trio.SocketStream, trio.socket.socketpair())
    with ours.socket, theirs.socket, trio.fail_after(20):
        server = trio.SSLStream(theirs, serving, server_side=True, https_compatible=True)
        yield Ends(TlsStream(ours, context, name), server, theirs)


async def handshake(ends: Ends) -> None:
    async with trio.open_nursery() as nursery:
        nursery.start_soon(ends.server.do_handshake)
        nursery.start_soon(ends.client.do_handshake)


async def test_buffered_records_are_returned_together(ends: Ends) -> None:
    for line in (b"a\n", b"b\n", b"c\n"):
        await ends.server.send_all(line)
    assert await ends.receive() == b"a\nb\nc\n"


async def test_long_content_arrives_in_bounded_chunks(ends: Ends) -> None:
    content, chunks = random.Random(1).randbytes(1 << 20), list[bytes]()

    async def echo() -> None:
        received = bytearray()
        while len(received) < len(content):
            received += await ends.server.receive_some()
        await ends.server.send_all(received)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(echo)
        await ends.client.send_all(content)
        await wait_all_tasks_blocked()
        while sum(map(len, chunks)) < len(content):
            chunks.append(await ends.receive())
    assert b"".join(chunks) == content
    assert max(map(len, chunks)) <= CHUNK_BYTES + (16 << 10)  # and the record that the previous read began


@pytest.mark.parametrize("is_announced", [True, False])
async def test_eof_follows_the_data(ends: Ends, is_announced: bool) -> None:
    await ends.server.send_all(b"last words")
    if is_announced:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(ends.server.unwrap)  # it waits for our announcement, which never comes
            await wait_all_tasks_blocked()
            nursery.cancel_scope.cancel()
    else:
        await ends.wire.send_eof()
    assert [await ends.receive() for _ in range(3)] == [b"last words", b"", b""]


async def test_forged_record_fails_after_earlier_data(ends: Ends) -> None:
    await ends.server.send_all(b"true")
    await ends.wire.send_all(b"\x17\x03\x03\x00\x40" + b"forged, " * 8)
    assert await ends.receive() == b"true"
    with pytest.raises(ssl.SSLError, match=r"BAD_RECORD_MAC|RECORD_LAYER_FAILURE"):  # by the version of OpenSSL
        await ends.receive()


@pytest.mark.parametrize(("name", "is_trusted", "why"), [("other", True, "Hostname mismatch"), (NAME, False, "issuer")])
async def test_server_name_is_verified(files: TlsFiles, name: str, is_trusted: bool, why: str) -> None:
    context = ssl.create_default_context(cafile=files.authority if is_trusted else None)
    async with connected(files, context, name) as ends:
        with pytest.RaisesGroup(pytest.RaisesExc(ssl.SSLCertVerificationError, match=why)):
            await handshake(ends)


async def test_close_during_handshake_is_an_error(files: TlsFiles) -> None:
    async with connected(files, ssl.create_default_context(), NAME) as ends:
        await ends.wire.send_eof()
        with pytest.raises(ssl.SSLError, match="EOF"):
            await ends.client.do_handshake()
