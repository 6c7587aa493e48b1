"""The connection to one peer: dials it, greets, reports when the link begins and ends, and dials again."""

from __future__ import annotations

import logging
import random
from collections.abc import Mapping
from typing import Final, Generic

import trio

from slimjobs.eventlog.transport.connection_warnings import ConnectionWarnings
from slimjobs.eventlog.transport.frames import ProtocolError
from slimjobs.eventlog.transport.handshake import Handshake, HandshakeRejected
from slimjobs.eventlog.transport.hello import Hello, PeerConnected, PeerDisconnected
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.link import Link, LinkClosed
from slimjobs.eventlog.transport.router import M, MessageRouter
from slimjobs.eventlog.transport.sockets import PeerAddress, Unreachable, dial

logger: Final = logging.getLogger(__name__)


class Outgoing(Generic[M]):
    """Keeps a connection to this peer."""

    def __init__(
        self,
        peer: PeerAddress,
        handshake: Handshake,
        router: MessageRouter[M],
        warnings: ConnectionWarnings,
        limits: TransportLimits,
    ) -> None:
        self._peer, self._handshake, self._router = peer, handshake, router
        self._warnings, self._limits = warnings, limits
        self._last: Hello | None = None
        """The last greeting of a peer whose connection was lost, until its process is known to have ended."""

    async def run(self, nursery: trio.Nursery, peers: Mapping[str, PeerAddress]) -> None:
        """Dials as long as the peer is among `peers`. Links write in tasks of the nursery."""
        pause = self._limits.initial_redial_seconds
        while True:
            self._peer = peers.get(self._peer.name, self._peer)
            if await self._visit(nursery) >= self._limits.max_redial_seconds:
                pause = self._limits.initial_redial_seconds
                continue  # at once: a refusal now shows that the process has ended, long before a timeout would
            if self._peer.name not in peers:
                return
            await trio.sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, self._limits.max_redial_seconds)

    @property
    def _whom(self) -> str:
        return f"to {self._peer}"

    async def _visit(self, nursery: trio.Nursery, tls_error: str = "") -> float:
        """Makes one connection, and returns how many seconds it lasted.

        If TLS is optional and fails, a second attempt in plaintext follows, which gets that `tls_error`.
        """
        try:
            socket = await dial(self._peer, self._limits)
        except Unreachable as error:
            await self._unreachable(error)
            return 0.0
        try:
            link, greeting = await self._handshake.connect(socket, self._objection, plaintext=bool(tls_error))
            if tls_error:
                logger.warning("the connection %s is plaintext, since TLS failed: %r", self._whom, tls_error)
            return await self._keep(link, greeting, nursery)
        except (HandshakeRejected, ProtocolError, LinkClosed) as error:
            reason = str(error) or type(error).__name__
        finally:
            socket.socket.close()
        if tls_error:
            reason = f"{tls_error}; in plaintext: {reason}"
        elif self._handshake.is_tls_optional:
            return await self._visit(nursery, tls_error=reason)
        self._warnings.warn_peer(self._whom, reason)
        return 0.0

    async def _unreachable(self, error: Unreachable) -> None:
        self._warnings.warn_peer(self._whom, str(error), logging.INFO)
        if error.refused and self._last is not None:
            lost, self._last = self._last, None
            self._router.deliver([PeerDisconnected(lost.name, lost.node, refused=True)])

    def _objection(self, greeting: Hello) -> str:
        if greeting.name != self._peer.name:
            return f"{greeting.name!r} answers there"
        if self._router.is_connected(greeting.node):
            return f"its node id {greeting.node} is that of another peer"
        return ""

    async def _keep(self, link: Link, greeting: Hello, nursery: trio.Nursery) -> float:
        """Serves a link until it ends, and returns how many seconds it lasted."""
        met_at = trio.current_time()
        link.open(self._limits.frame_bytes, self._limits.buffered_bytes)
        self._router.add(greeting.node, link)
        nursery.start_soon(link.write_forever)
        self._warnings.forget(self._whom)
        self._last = greeting
        logger.info("connected %s", self._whom)
        try:
            self._router.deliver([PeerConnected(greeting)])
            await self._router.receive(link, greeting)
        except (ProtocolError, LinkClosed) as error:
            logger.warning("lost the connection %s: %s", self._whom, error)
        finally:
            self._router.remove(greeting.node, link)
            link.close()
        self._router.deliver([PeerDisconnected(greeting.name, greeting.node)])
        return trio.current_time() - met_at
