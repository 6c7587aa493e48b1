"""IP addresses in one canonical form, so that addresses from different sources can be compared."""

from __future__ import annotations

from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address
from typing import Final

IpAddress = IPv4Address | IPv6Address
HOST_BITS: Final = 64

_INTERNAL_DOMAINS: Final = (".localhost", ".local", ".internal", ".home.arpa", ".svc")


def parse_address(text: str) -> IpAddress | None:
    """The address in this text, or None. An IPv4-mapped IPv6 address becomes the IPv4 address."""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address


def is_local(peer: str, own: str) -> bool:
    """Whether a connection between these addresses stays inside this machine or pod."""
    address = parse_address(peer)
    return address is not None and (address.is_loopback or address == parse_address(own))


def is_internal_host(host: str) -> bool:
    """Whether this is a loopback or private address, or a name that cannot exist in the public DNS."""
    if (address := parse_address(host)) is not None:
        return not address.is_global
    return "." not in host or host.endswith(_INTERNAL_DOMAINS)


@lru_cache(maxsize=256)  # for each new connection, and most come from few addresses
def host_of(text: str) -> str:
    """The key for limits per host. For a public IPv6 address it is the /64, since one host has all of it (RFC 6177)."""
    address = parse_address(text)
    if isinstance(address, IPv6Address) and address.is_global:
        return str(IPv6Network((int(address), HOST_BITS), strict=False))
    return text if address is None else str(address)
