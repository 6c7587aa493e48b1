"""Connects a node to the peers in its settings: listeners, transport, encoding of messages."""

from __future__ import annotations

import ipaddress
from typing import Final

import structlog
import trio

from slimjobs.core.configuration.settings.setting_types import Peer
from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.machine.cluster.messages import PeerMessage, decode_message, encode_message, validate_message
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.program import Node
from slimjobs.core.ports import Authenticator
from slimjobs.deploy.server.forwarded_requests import refused_request
from slimjobs.deploy.server.peer_addresses import PeerAddressCheck
from slimjobs.eventlog.transport.hello import Hello
from slimjobs.eventlog.transport.sockets import PeerAddress, listen
from slimjobs.eventlog.transport.tls import TlsFiles
from slimjobs.eventlog.transport.transport import Transport

RAFT_PORT: Final = 3262

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


class PortUnavailable(Exception):
    """The node cannot listen for peers. The message says where and why."""


class MessageCodec:
    """The encoding of the machine's messages for the transport."""

    def __init__(self, memory: MemoryBudget | None = None) -> None:
        self._memory = memory or MemoryBudget()

    def encode(self, message: PeerMessage) -> bytes:
        """The message as one MessagePack value."""
        return encode_message(message)

    def decode(self, body: bytes, sender: Hello) -> PeerMessage:
        """Decode a message. Raises `MsgspecError` if it is invalid, `ValueError` if the sender may not send it."""
        message: PeerMessage = refused_request(body, self._memory) or decode_message(body)
        if message.sender != sender.node:
            raise ValueError(f"a message of node {message.sender:x}, sent by {sender.name} as node {sender.node:x}")
        if problem := validate_message(message):
            raise ValueError(problem)
        return message


def has_peers(settings: Settings) -> bool:
    """Whether the settings name other nodes."""
    return len(settings.peers) > 1


async def listen_for_peers(settings: Settings) -> list[trio.SocketListener]:
    """Listeners for peers. Raises `PortUnavailable`."""
    own = next(peer for peer in settings.peers if peer.name == settings.node_name)
    port = settings.raft_port if settings.raft_port is not None else own.port if own.port else RAFT_PORT
    # Other machines reach this one by its name. Only a loopback address restricts where to listen.
    host = own.host if is_loopback(own.host) else None
    try:
        return await listen(host, port)
    except OSError as error:
        where = f"{host or 'any address'} port {port}"
        raise PortUnavailable(f"cannot listen for peers on {where}: {error.strerror or error}") from error


def is_loopback(host: str) -> bool:
    """Whether this host of a peer is a loopback address, or `localhost`."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def create_transport(
    node: Node, settings: Settings, pods: Authenticator | None, memory: MemoryBudget | None = None
) -> Transport[PeerMessage]:
    """Create the transport between this node and its peers. Raises `TlsUnusable`.

    `pods` watches the namespace of the node's StatefulSet, if the peers are its pods. They are then dialed at their
    own addresses, since DNS may keep the old one of a restarted pod for 30 s, and has none without a headless Service.
    """
    certificate, key, authority = settings.tls_certificate, settings.tls_key, settings.tls_authority
    tls = None if certificate is None or key is None or authority is None else TlsFiles(certificate, key, authority)
    check = PeerAddressCheck(settings.check_peer_addresses, lambda: node.checks_peer_addresses, pods)
    transport = Transport(
        settings.node_name,
        _addresses(settings.peers),
        lambda: node.hello,
        node.check_peer,
        MessageCodec(memory),
        node.deliver,
        tls,
        allow_plaintext=settings.allow_plaintext_peers,
        check_address=check.verify,
        check_users=settings.check_peer_addresses is not False,  # a proxy hides the user along with the address
        address_of=None if pods is None else pods.address_of,
    )
    if settings.allow_plaintext_peers and settings.tls_certificate is not None:
        _log.warning("peers need no certificate; unset SlimData__AllowPlaintextPeers once all nodes have one")
    node.post = transport.send
    return transport


def update_peers(node: Node, transport: Transport[PeerMessage], peers: tuple[Peer, ...]) -> None:
    """Replace the peers of a running node."""
    transport.set_peers(_addresses(peers))
    node.expect(peers_by_name(peers))


def peers_by_name(peers: tuple[Peer, ...]) -> dict[str, str]:
    """The peers' addresses by name, as HOST:PORT."""
    return {peer.name: f"{peer.host}:{peer.port}" for peer in peers}


def _addresses(peers: tuple[Peer, ...]) -> list[PeerAddress]:
    return [PeerAddress(peer.name, peer.host, peer.port) for peer in peers]
