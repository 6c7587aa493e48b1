"""The connection to one peer: dials it, runs the handshake, reports connects and disconnects, and redials."""

from __future__ import annotations

import logging
import random
from collections.abc import Callable, Mapping
from typing import Final

import msgspec
import trio

from slimjobs.eventlog.transport.connection_warnings import ConnectionWarnings
from slimjobs.eventlog.transport.frames import ProtocolError
from slimjobs.eventlog.transport.handshake import Handshake, HandshakeRejected
from slimjobs.eventlog.transport.hello import Hello, PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.link import Link, LinkClosed
from slimjobs.eventlog.transport.router import Addressed, MessageRouter
from slimjobs.eventlog.transport.sockets import DialError, PeerAddress, dial

logger: Final = logging.getLogger(__name__)


class OutboundConnection[M: Addressed]:
    """Keeps a connection to this peer."""

    def __init__(
        self,
        peer: PeerAddress,
        handshake: Handshake,
        router: MessageRouter[M],
        warnings: ConnectionWarnings,
        limits: TransportLimits,
        address_of: Callable[[str], str] | None = None,
    ) -> None:
        self._address_of = address_of
        self._peer, self._handshake, self._router = peer, handshake, router
        self._warnings, self._limits = warnings, limits
        self._last_hello: Hello | None = None
        """The last `Hello` of a peer whose connection was lost, until its process is known to have ended."""

    async def run(self, nursery: trio.Nursery, peers: Mapping[str, PeerAddress]) -> None:
        """Dials as long as the peer is among `peers`. Links write in tasks of the nursery."""
        delay = self._limits.initial_redial_seconds
        while True:
            previous, self._peer = self._description, peers.get(self._peer.name, self._peer)
            if self._address_of is not None and (address := self._address_of(self._peer.name)):
                self._peer = msgspec.structs.replace(self._peer, host=address)
            if self._description != previous:  # old addresses of restarted pods must not fill the table of warnings
                self._warnings.forget(previous)
            if await self._connect(nursery) >= self._limits.max_redial_seconds:
                delay = self._limits.initial_redial_seconds
                continue  # at once: a refusal now shows that the process has ended, long before a timeout would
            if self._peer.name not in peers:
                return
            await trio.sleep(random.uniform(delay / 2, delay))
            delay = min(2 * delay, self._limits.max_redial_seconds)

    @property
    def _description(self) -> str:
        return f"to {self._peer}"

    async def _connect(self, nursery: trio.Nursery, tls_error: str = "") -> float:
        """Makes one connection, and returns how many seconds it lasted.

        If TLS is optional and fails, a second attempt in plaintext follows, which gets that `tls_error`.
        """
        try:
            socket = await dial(self._peer, self._limits)
        except DialError as error:
            self._warnings.warn_peer(self._description, str(error), logging.INFO)
            if error.refused and self._last_hello is not None:
                lost, self._last_hello = self._last_hello, None
                self._router.deliver([PeerDisconnected(lost.name, lost.node, refused=True)])
            return 0.0
        try:
            link, hello = await self._handshake.connect(socket, self._check_target, plaintext=bool(tls_error))
            if tls_error:
                logger.warning("the connection %s is plaintext, since TLS failed: %r", self._description, tls_error)
            return await self._serve(link, hello, nursery)
        except (HandshakeRejected, ProtocolError, LinkClosed) as error:
            reason = str(error) or type(error).__name__
        finally:
            socket.socket.close()
        if tls_error:
            reason = f"{tls_error}; in plaintext: {reason}"
        elif self._handshake.is_tls_optional:
            return await self._connect(nursery, tls_error=reason)
        self._warnings.warn_peer(self._description, reason)
        return 0.0

    def _check_target(self, hello: Hello) -> str:
        if hello.name != self._peer.name:
            return f"the node at that address is {hello.name!r}"
        if self._router.is_connected(hello.node):
            return f"its node id {hello.node} is that of another peer"
        return ""

    async def _serve(self, link: Link, hello: Hello, nursery: trio.Nursery) -> float:
        """Serves a link until it ends, and returns how many seconds it lasted."""
        connected_at = trio.current_time()
        link.open(self._limits.frame_bytes, self._limits.buffered_bytes)
        self._router.add(hello.node, link)
        nursery.start_soon(link.write_forever)
        self._warnings.forget(self._description)
        self._last_hello = hello
        logger.info("connected %s", self._description)
        try:
            self._router.deliver([PeerConnected(hello)])
            await self._router.receive(link, hello)
        except (ProtocolError, LinkClosed) as error:
            logger.warning("lost the connection %s: %s", self._description, error)
        finally:
            self._router.remove(hello.node, link)
            link.close()
        self._router.deliver([PeerDisconnected(hello.name, hello.node)])
        return trio.current_time() - connected_at
