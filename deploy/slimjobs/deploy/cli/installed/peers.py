"""Finds the user of the program that a command has connected to on this machine."""

from __future__ import annotations

import socket
import time
from typing import Final

from slimjobs.eventlog.transport.socket_owners import can_find_users, peer_uid

_ESTABLISHED: Final = b"\x01"
"""The state of an open connection, which is the first byte of `TCP_INFO`."""
_POLL_SECONDS: Final = 0.002


def server_uid(connection: socket.socket, timeout: float) -> int:
    """Wait until a process has accepted the connection, and return its user. Raises `OSError`."""
    if not can_find_users():
        raise OSError("this system does not tell which user has accepted the connection")
    deadline = time.monotonic() + timeout
    while (uid := peer_uid(connection)) is None:
        if connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1) != _ESTABLISHED:
            raise ConnectionError("the connection was closed")
        if time.monotonic() > deadline:
            raise TimeoutError("no process has accepted the connection")
        time.sleep(_POLL_SECONDS)
    return uid
