"""Checks that both ends of a TCP connection within this machine belong to one user.

An address cannot tell the users of one machine apart. If the node `b` stops, any user can listen on its port and
connect from its address, and the leader would send that user the log. So without TLS, each end runs this check before
it sends or believes anything. Containers and pods with their own network count as other machines.
"""

from __future__ import annotations

import errno
import os
import socket
from ipaddress import IPv6Address, ip_address
from typing import Any, Final

import trio

from slimjobs.eventlog.transport.socket_owners import can_find_users, peer_uid

_ESTABLISHED: Final = b"\x01"
"""The state of an open connection, which is the first byte of `TCP_INFO`."""

_FOREIGN_ADDRESS_ERRORS: Final = (errno.EADDRNOTAVAIL, errno.ENETUNREACH, errno.EINVAL)

_FIRST_POLL_SECONDS: Final = 0.001
_MAX_POLL_SECONDS: Final = 0.05


async def user_mismatch(stream: trio.SocketStream, timeout_seconds: float) -> str:
    """Says that the ends of this connection belong to different users, in words that both ends can log.

    Empty if they belong to one user, if the other end is on another machine, or if this system cannot find users.
    Waits until a server has accepted the connection. Raises `OSError` if the connection ends or the time runs out.
    """
    if stream.socket.family == socket.AF_UNIX or not can_find_users():  # a socket's file has permissions
        return ""
    # The address decides, not whether a socket is found. A local process can send its data and close its end. And a
    # mesh, such as Istio in ambient mode, delivers another pod's connection from a socket of its own in this pod.
    if not _is_own_address(stream.socket.getpeername()):
        return ""
    deadline = trio.current_time() + timeout_seconds
    delay = _FIRST_POLL_SECONDS
    while (uid := peer_uid(stream.socket)) is None:
        if stream.socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) != _ESTABLISHED:
            raise ConnectionError("closed by the other side")
        if trio.current_time() >= deadline:
            raise TimeoutError(
                f"no process of this machine took the other end of the connection within {timeout_seconds:g} s: "
                "that process hangs, or NAT hides its user"
            )
        await trio.sleep(delay)
        delay = min(2 * delay, _MAX_POLL_SECONDS)
    if uid == os.geteuid():
        return ""
    return f"the ends of the connection belong to different users, uid {os.geteuid()} and uid {uid}"


def _is_own_address(name: tuple[Any, ...]) -> bool:
    """Whether this network namespace has the address of `name`. Connecting a UDP socket sends nothing."""
    address = ip_address(name[0])
    if isinstance(address, IPv6Address) and address.ipv4_mapped is not None:
        return _is_own_address((str(address.ipv4_mapped), name[1]))
    # A successful `bind` alone proves nothing: with `ip_nonlocal_bind`, any address can be bound. IPv4 then refuses to
    # connect from a foreign address. IPv6 does not, but it chooses an own destination as the source (RFC 6724, rule 1).
    with socket.socket(socket.AF_INET if address.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as probe:
        try:
            if address.version == 4:
                probe.bind((name[0], 0))
            probe.connect(name)
        except OSError as error:
            if error.errno not in _FOREIGN_ADDRESS_ERRORS:
                raise
            return False
        return bool(probe.getsockname()[0] == name[0])
