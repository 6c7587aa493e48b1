"""The secret by which a command proves that it runs in the node's container, as with `kubectl exec`.

A node in a pod writes it into its data directory at every start. A sidecar shares the pod's addresses, but not that
directory.
"""

from __future__ import annotations

import os
import secrets
import socket
from pathlib import Path
from typing import Final

from slimjobs.core.addresses import parse_address
from slimjobs.core.configuration.settings.earlier_variables import EARLIER_DIRECTORY
from slimjobs.http.middleware.sidecars import LOCAL_TOKEN_HEADER

FILE_NAME: Final = "local-token"


def write_local_token(directory: Path) -> str:
    """Store a new token and return it. Raises `OSError`."""
    token = secrets.token_hex(32)
    # Overwritten in place, which needs no free space after the first start.
    with open(os.open(directory / FILE_NAME, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(token)
        file.truncate()
    return token


def node_setting(key: str) -> str:
    """A setting of the node whose environment this command shares; empty if it is not set."""
    return next((value for name, value in os.environ.items() if name.casefold() == key.casefold()), "")


def is_local(connection: socket.socket) -> bool:
    """Whether the connection stays inside this pod or machine."""
    peer, own = parse_address(connection.getpeername()[0]), parse_address(connection.getsockname()[0])
    return peer is not None and (peer == own or peer.is_loopback)


def local_token_headers(connection: socket.socket) -> dict[str, str]:
    """The header with the token, if there is one and the connection does not leave this pod."""
    if not is_local(connection):
        return {}
    directory = node_setting("SlimData__Directory")
    if not directory and not os.path.exists("data/identity"):  # a node keeps ./data if that has a log
        directory = os.environ.get(EARLIER_DIRECTORY, "")
    try:
        token = (Path(directory or "data") / FILE_NAME).read_text("ascii")
    except (OSError, UnicodeDecodeError):
        return {}
    return {LOCAL_TOKEN_HEADER: token} if token.isalnum() else {}
