"""The start of every connection: TLS if configured, then the dialer's `Hello`, then the acceptor's.

A frame's body is a `Hello`. The response may instead be a string, the reason for a rejection, so that both nodes can
log it. Without TLS, a node sends no `Hello` to another user of its machine, and accepts none from one.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

import msgspec
import trio

from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.transport.frames import ProtocolError, frame
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.link import Link, classify_error
from slimjobs.eventlog.transport.same_user import user_mismatch
from slimjobs.eventlog.transport.sockets import PeerAddress, remote_host
from slimjobs.eventlog.transport.tls import Certificate, TlsContexts, certificate_of, certifies, secure, starts_with_tls

MAX_REASON_LENGTH: Final = 500
"""The most characters of a reason that are sent, so that it fits into a handshake frame."""

_USER_ADVICE: Final = (
    "run all nodes of this machine as one user, or use TLS; if peers connect through a proxy or a service mesh, "
    "use TLS or set SlimData__CheckPeerAddresses=false"
)

_decoder: Final[msgspec.msgpack.Decoder[Hello | str]] = msgspec.msgpack.Decoder(Hello | str)

PeerCheck = Callable[[Hello], str]
"""Returns why a node with this `Hello` is rejected, or an empty string if it is accepted."""

AddressCheck = Callable[[PeerAddress, str], Awaitable[str]]
"""Returns why this peer may not connect from this IP address, or an empty string if it may."""


class HandshakeRejected(Exception):
    """One side rejected the other; the message says why. `name` is the name that the other side claimed."""

    def __init__(self, reason: str, name: str = "") -> None:
        super().__init__(reason)
        self.name = name


class Handshake:
    """Identifies the other side of a connection, and decides whether to accept it.

    Both methods return a link after both sides have sent a `Hello`, or raise `HandshakeRejected`, `ProtocolError` (also
    after a timeout) or `LinkClosed`. The caller closes the socket.
    """

    def __init__(
        self,
        own_hello: Callable[[], Hello],
        check_peer: PeerCheck,
        peers: Mapping[str, PeerAddress],
        contexts: TlsContexts | None,
        limits: TransportLimits,
        allow_plaintext: bool,
        check_address: AddressCheck | None,
        check_users: bool,
    ) -> None:
        self._own_hello, self._check_peer, self._peers = own_hello, check_peer, peers
        self._contexts, self._limits = contexts, limits
        self._check_address = check_address
        self._check_users = check_users
        self.is_tls_optional = contexts is not None and allow_plaintext

    async def connect(self, socket: trio.SocketStream, check_target: PeerCheck, plaintext: bool) -> tuple[Link, Hello]:
        """Runs the dialer's side of the handshake. `plaintext`: without TLS, even if it is configured."""
        if (self._contexts is None or plaintext) and (reason := await self._check_user(socket)):
            raise HandshakeRejected(reason)
        with _handshake_timeout(self._limits.handshake_seconds):
            link, certificate = await self._open_link(socket, plaintext, server_side=False)
            await link.send_frame(_encode_frame(self._own_hello()))
            response = await _receive_hello(link)
            if isinstance(response, str):
                raise HandshakeRejected(f"the peer rejected it: {response!r}")
            reason = self._check_hello(response, certificate) or check_target(response) or self._check_peer(response)
            if reason:
                raise HandshakeRejected(reason, response.name)
        return link, response

    async def accept(self, socket: trio.SocketStream) -> tuple[Link, Hello]:
        """Waits for the dialer's `Hello`, then responds with this node's, or with the reason for a rejection."""
        with _handshake_timeout(self._limits.handshake_seconds):
            plaintext = self.is_tls_optional and not await starts_with_tls(socket)
            link, certificate = await self._open_link(socket, plaintext, server_side=True)
            dialer = await _receive_hello(link)
            if isinstance(dialer, str):
                raise ProtocolError("expected a hello, got a rejection")
            if reason := await self._check_dialer(dialer, certificate, socket):
                await link.send_frame(_encode_frame(reason[:MAX_REASON_LENGTH]))
                raise HandshakeRejected(reason, dialer.name)
            await link.send_frame(_encode_frame(self._own_hello()))
        return link, dialer

    async def _open_link(
        self, socket: trio.SocketStream, plaintext: bool, server_side: bool
    ) -> tuple[Link, Certificate | None]:
        if self._contexts is None or plaintext:
            return Link(socket, socket), None
        context = self._contexts.server_context() if server_side else self._contexts.client_context()
        secured = await secure(socket, context, server_side)
        return Link(socket, secured), certificate_of(secured)

    async def _check_user(self, socket: trio.SocketStream) -> str:
        if not self._check_users:
            return ""
        try:
            mismatch = await user_mismatch(socket, self._limits.handshake_seconds)
        except OSError as error:
            raise classify_error(error) from error
        return mismatch and f"{mismatch}: {_USER_ADVICE}"

    def _check_hello(self, hello: Hello, certificate: Certificate | None) -> str:
        if hello.protocol != PROTOCOL:
            return f"{hello.name!r} speaks protocol {hello.protocol}, {self._own_hello().name!r} {PROTOCOL}"
        if certificate is not None:
            peer = self._peers.get(hello.name)
            if peer is None or not certifies(certificate, peer.name, peer.host):
                return f"its certificate is not for {hello.name!r}"
        return ""

    # `check_peer` comes last, since its reasons reveal the cluster's id and its members.
    async def _check_dialer(self, hello: Hello, certificate: Certificate | None, socket: trio.SocketStream) -> str:
        if certificate is None and (reason := await self._check_user(socket)):
            return reason
        if reason := self._check_hello(hello, certificate):
            return reason
        peer = self._peers.get(hello.name)
        if peer is None:
            return f"no peer is named {hello.name!r}"
        if certificate is None and self._check_address is not None:
            reason = await self._check_address(peer, remote_host(socket))
        return reason or self._check_peer(hello)


@contextmanager
def _handshake_timeout(seconds: float) -> Iterator[None]:
    try:
        with trio.fail_after(seconds):
            yield
    except trio.TooSlowError:
        raise ProtocolError(f"no handshake within {seconds:g} s") from None


def _encode_frame(message: Hello | str) -> bytes:
    return frame(encode(message))


async def _receive_hello(link: Link) -> Hello | str:
    while (body := link.frames.take()) is None:
        await link.read()
    try:
        return _decoder.decode(body)
    except (msgspec.MsgspecError, ValueError, RecursionError) as error:
        raise ProtocolError(f"invalid hello: {error}") from error
