"""The entry point of this package: dials every peer to send, and accepts every peer to receive.

A node sends to a peer on the connection that it dialed itself, so the two never have to agree on which connection to
keep. Messages arrive in order on a connection, but may be lost with it, or in a full buffer. Raft resends them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import trio

from slimjobs.eventlog.transport.connection_warnings import ConnectionWarnings
from slimjobs.eventlog.transport.handshake import AddressCheck, Handshake, PeerCheck
from slimjobs.eventlog.transport.hello import Hello
from slimjobs.eventlog.transport.incoming import InboundConnections
from slimjobs.eventlog.transport.limits import DEFAULT_LIMITS, TransportLimits
from slimjobs.eventlog.transport.outgoing import OutboundConnection
from slimjobs.eventlog.transport.router import Addressed, Codec, Deliver, MessageRouter
from slimjobs.eventlog.transport.sockets import PeerAddress
from slimjobs.eventlog.transport.tls import TlsContexts, TlsFiles


class Transport[M: Addressed]:
    """All connections of a node.

    `peers` are the initial peers; the one called `own_name` is skipped. `own_hello` is called for every connection.
    `check_peer` returns why a node with this `Hello` is rejected, or an empty string. `deliver` gets the messages of
    one read together. With `tls` and `allow_plaintext`, connections without TLS are made and accepted too.
    `check_address` checks the source address of accepted connections without TLS. With `check_users`, such a connection
    within this machine must have this process's user at both ends. `address_of` returns the address at which to dial
    the peer of a name, or an empty string if its host must be resolved. Raises `TlsUnusable`.
    """

    def __init__(
        self,
        own_name: str,
        peers: Sequence[PeerAddress],
        own_hello: Callable[[], Hello],
        check_peer: PeerCheck,
        codec: Codec[M],
        deliver: Deliver[M],
        tls: TlsFiles | None = None,
        limits: TransportLimits = DEFAULT_LIMITS,
        *,
        allow_plaintext: bool = False,
        check_address: AddressCheck | None = None,
        check_users: bool = True,
        address_of: Callable[[str], str] | None = None,
    ) -> None:
        self._own_name, self._limits, self._address_of = own_name, limits, address_of
        self._peers: dict[str, PeerAddress] = {}
        self._dialed: set[str] = set()
        self._peers_changed = trio.lowlevel.ParkingLot()
        self._warnings = ConnectionWarnings()
        contexts = None if tls is None else TlsContexts(tls, self._warnings)
        self._handshake = Handshake(
            own_hello, check_peer, self._peers, contexts, limits, allow_plaintext, check_address, check_users
        )
        self._router = MessageRouter(codec, deliver, limits.frame_bytes)
        self._incoming = InboundConnections(self._peers.keys(), self._handshake, self._router, self._warnings, limits)
        self.set_peers(peers)

    def set_peers(self, peers: Sequence[PeerAddress]) -> None:
        """Changes the peers. A connection to a former peer is kept until it ends."""
        self._peers.clear()
        self._peers.update((peer.name, peer) for peer in peers if peer.name != self._own_name)
        self._peers_changed.unpark_all()

    def send(self, messages: Sequence[M]) -> None:
        """Sends messages, in order for each recipient, in this pass of the loop if the socket accepts them.

        Never blocks. A message to a node without a link, or for which there is no space, is dropped and counted.
        """
        self._router.send(messages)

    @property
    def dropped(self) -> int:
        """The number of messages dropped since the start."""
        return self._router.dropped

    async def run(
        self,
        listeners: Sequence[trio.SocketListener],
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Serves the listeners and dials the peers until it is cancelled. A lost connection does not stop it."""
        async with trio.open_nursery() as nursery:
            if listeners:
                await nursery.start(trio.serve_listeners, self._incoming.serve, listeners)
            task_status.started()
            while True:
                for name in sorted(self._peers.keys() - self._dialed):
                    self._dialed.add(name)
                    nursery.start_soon(self._dial, self._peers[name], nursery)
                await self._peers_changed.park()

    async def _dial(self, peer: PeerAddress, nursery: trio.Nursery) -> None:
        connection = OutboundConnection(
            peer, self._handshake, self._router, self._warnings, self._limits, self._address_of
        )
        try:
            await connection.run(nursery, self._peers)
        finally:
            self._dialed.remove(peer.name)
