"""Connections that are reset leave nothing open for the garbage collector."""

from __future__ import annotations

import socket
import ssl
import struct

import pytest

from tests.cluster.tls_sockets import ClosedOnReset

RESET_ON_CLOSE = struct.pack("ii", 1, 0)


def test_reset_connection_is_closed() -> None:
    context = ssl.create_default_context()
    context.sslsocket_class = ClosedOnReset
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        accepted, _ = server.accept()
        accepted.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET_ON_CLOSE)
        accepted.close()
        with pytest.raises(ConnectionResetError):
            context.wrap_socket(client, server_hostname="localhost")
