"""The address check for peers without TLS: a connection must come from an address of the peer that it claims to be.

A peer's addresses are those to which its configured host resolves. In a StatefulSet, the address that the API server
reports for its pod counts too, since DNS may keep the old one of a restarted pod for 30 s.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address
from typing import Final

import structlog
import trio

from slimjobs.core.addresses import IpAddress, parse_address
from slimjobs.core.ports import Authenticator
from slimjobs.eventlog.transport.sockets import PeerAddress

CACHE_SECONDS: Final = 1.0
"""Each host is resolved at most this often, however many connections claim its name."""

LOOKUP_SECONDS: Final = 2.0

LOOPBACK_SOURCE: Final = IPv4Address("127.0.0.1")
"""Linux connects from this address to all of 127.0.0.0/8."""

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


class PeerAddressCheck:
    """Checks the source addresses of peers, if the check is on.

    `setting` is SlimData__CheckPeerAddresses. If it is unset, `cluster_default` decides.
    """

    def __init__(self, setting: bool | None, cluster_default: Callable[[], bool], pods: Authenticator | None) -> None:
        self._setting, self._cluster_default, self._pods = setting, cluster_default, pods
        self._hosts: defaultdict[str, _CachedLookup] = defaultdict(_CachedLookup)
        self._has_warned = False

    async def verify(self, peer: PeerAddress, source: str) -> str:
        """The reason to reject this peer at this address; empty if it is accepted."""
        if self._setting is None and not self._cluster_default():
            self._warn_once()
            return ""
        if self._setting is False or await self._is_address_of(peer, parse_address(source)):
            return ""
        return (
            f"{source} is not a known address of {peer.name!r}; if peers connect through NAT or a service mesh, "
            "use TLS or set SlimData__CheckPeerAddresses=false"
        )

    async def _is_address_of(self, peer: PeerAddress, source: IpAddress | None) -> bool:
        if source is None:
            return False
        if self._pods is not None and self._pods.is_address_of(peer.name, str(source)):
            return True
        addresses = await self._hosts[peer.host].addresses(peer.host)
        return source in addresses or (source == LOOPBACK_SOURCE and any(each.is_loopback for each in addresses))

    def _warn_once(self) -> None:
        if not self._has_warned:
            self._has_warned = True
            _log.warning(
                "peers are accepted from any address, as in release 0.1.0, so anybody who reaches the peer port can "
                "take over the cluster; use TLS, or set SlimData__CheckPeerAddresses=true"
            )


class _CachedLookup:
    """The addresses of one host. A lookup takes a thread, so concurrent connections share it."""

    def __init__(self) -> None:
        self._lock = trio.Lock()
        self._expires_at = -math.inf
        self._addresses: list[IpAddress] = []

    async def addresses(self, host: str) -> list[IpAddress]:
        """Empty if the host cannot be resolved."""
        async with self._lock:
            if trio.current_time() >= self._expires_at:
                self._addresses = []
                try:
                    with trio.move_on_after(LOOKUP_SECONDS), suppress(OSError, UnicodeError):
                        found = await trio.socket.getaddrinfo(host, None, type=trio.socket.SOCK_STREAM)
                        parsed = (parse_address(str(each[4][0])) for each in found)
                        self._addresses = [each for each in parsed if each is not None]
                finally:
                    self._expires_at = trio.current_time() + CACHE_SECONDS
            return self._addresses
