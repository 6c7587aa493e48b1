"""Finds the user at the other end of a TCP connection within this machine. `SO_PEERCRED` is only for Unix sockets."""

from __future__ import annotations

import socket
import struct
import time
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

from slimjobs.core.addresses import IpAddress, parse_address

_ESTABLISHED: Final = b"\x01"
"""The state of an open connection, which is the first byte of `TCP_INFO`."""
_POLL_SECONDS: Final = 0.01

_End = tuple[IpAddress | None, int]


def peer_uid(connection: socket.socket, timeout: float) -> int:
    """Wait until a process has accepted the connection, and return its user. Raises `OSError`.

    The listening socket would not tell, since another one may have replaced it after the connection was made.
    """
    peer, own = ((parse_address(end[0]), end[1]) for end in (connection.getpeername(), connection.getsockname()))
    deadline = time.monotonic() + timeout
    while (uid := _owner(peer, own)) is None:
        if connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) != _ESTABLISHED:
            raise ConnectionError("the connection was closed")
        if time.monotonic() > deadline:
            raise TimeoutError("/proc/net/tcp shows no process that has accepted the connection")
        time.sleep(_POLL_SECONDS)
    return uid


def _owner(local: _End, remote: _End) -> int | None:
    port = f":{remote[1]:04X} "
    for name in ("tcp", "tcp6"):
        with suppress(FileNotFoundError), open(f"/proc/net/{name}", encoding="ascii") as table:
            for row in (line.split() for line in table if port in line):
                uid, inode = int(row[7]), int(row[9])
                # A socket that no process holds has no inode, and may be listed as root's.
                if inode and (_end(row[1]), _end(row[2])) == (local, remote):
                    return uid
    return None


def _end(text: str) -> _End:
    """The kernel prints an address as 32-bit words in the machine's byte order, such as `0100007F:1388`."""
    words, port = text.split(":")
    packed = b"".join(struct.pack("=I", int(words[at : at + 8], 16)) for at in range(0, len(words), 8))
    return parse_address(str(ip_address(packed))), int(port, 16)
