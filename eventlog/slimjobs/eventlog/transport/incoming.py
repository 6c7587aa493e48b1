"""Accepted connections: peers send messages on them.

The number of unfinished handshakes is limited, and a peer's new connection replaces its old one. Invalid data closes
the connection, and causes at most one warning a minute for each address.
"""

from __future__ import annotations

import logging
from collections.abc import Set
from typing import Final

import trio

from slimjobs.eventlog.transport.connection_warnings import ConnectionWarnings
from slimjobs.eventlog.transport.frames import ProtocolError
from slimjobs.eventlog.transport.handshake import Handshake, HandshakeRejected
from slimjobs.eventlog.transport.hello import Hello
from slimjobs.eventlog.transport.limits import TransportLimits
from slimjobs.eventlog.transport.link import Link, LinkClosed
from slimjobs.eventlog.transport.router import Addressed, MessageRouter
from slimjobs.eventlog.transport.sockets import enable_keepalive, remote_host

logger: Final = logging.getLogger(__name__)


class InboundConnections[M: Addressed]:
    """Accepts connections from the peers with these names."""

    def __init__(
        self,
        peers: Set[str],
        handshake: Handshake,
        router: MessageRouter[M],
        warnings: ConnectionWarnings,
        limits: TransportLimits,
    ) -> None:
        self._names, self._handshake, self._router = peers, handshake, router
        self._warnings, self._limits = warnings, limits
        self._peers: dict[str, Link] = {}
        self._handshakes: dict[int, trio.CancelScope] = {}
        self._last_handshake = 0

    async def serve(self, socket: trio.SocketStream) -> None:
        """Serves one connection until it ends. Raises nothing that the other side causes."""
        host = remote_host(socket)
        enable_keepalive(socket, self._limits)
        try:
            link, hello = await self._accept(socket)
            self._warnings.forget(f"from {hello.name} at {host}")
            await self._serve_peer(link, hello)
        except HandshakeRejected as rejection:
            if rejection.name in self._names:
                self._warnings.warn_peer(f"from {rejection.name} at {host}", str(rejection))
            else:
                self._warnings.warn_address(host, str(rejection))
        except LinkClosed as error:
            logger.debug("a connection from %s ended: %s", host, error)
        except ProtocolError as error:
            self._warnings.warn_address(host, str(error))
        finally:
            socket.socket.close()

    # A real peer sends its `Hello` immediately. So at the limit the oldest handshake is cancelled, and idle
    # connections cannot lock a peer out.
    async def _accept(self, socket: trio.SocketStream) -> tuple[Link, Hello]:
        while len(self._handshakes) >= self._limits.handshakes:
            self._handshakes.pop(next(iter(self._handshakes))).cancel()
        self._last_handshake += 1
        number = self._last_handshake
        with trio.CancelScope() as scope:
            self._handshakes[number] = scope
            try:
                return await self._handshake.accept(socket)
            finally:
                self._handshakes.pop(number, None)
        raise ProtocolError(f"{self._limits.handshakes} newer connections arrived before its handshake finished")

    async def _serve_peer(self, link: Link, hello: Hello) -> None:
        older = self._peers.get(hello.name)
        if older is not None:
            older.close()
        self._peers[hello.name] = link
        link.open(self._limits.frame_bytes, buffered_bytes=0)
        try:
            await self._router.receive(link, hello)
        finally:
            if self._peers.get(hello.name) is link:
                del self._peers[hello.name]
            link.close()
