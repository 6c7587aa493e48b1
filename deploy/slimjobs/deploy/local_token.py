"""The secret by which a caller on the node's machine proves that it can read the node's data.

A node writes a new one into its data directory at every start. A person can sign in with it, for example from a browser
that runs as another user. A command in the node's container sends it by itself, as under `kubectl exec`: a sidecar
shares the pod's addresses, but not that directory. Elsewhere a command never does, since any user can listen on a port.
"""

from __future__ import annotations

import os
import secrets
import socket
from pathlib import Path
from typing import Final

from slimjobs.core.addresses import is_local
from slimjobs.core.configuration.settings.earlier_variables import EARLIER_DIRECTORY
from slimjobs.core.surroundings import POD_VARIABLE, in_container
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


def stays_local(connection: socket.socket) -> bool:
    """Whether the connection stays inside this pod or machine."""
    return is_local(connection.getpeername()[0], connection.getsockname()[0])


def local_token_headers(connection: socket.socket) -> dict[str, str]:
    """The header with the token, if this command runs in a node's container and the connection does not leave it."""
    directory = node_setting("SlimData__Directory")
    # The image sets the directory. A container without it may be somebody's whole workplace, with several users.
    is_beside_node = POD_VARIABLE in os.environ or (bool(directory) and in_container())
    if not (is_beside_node and stays_local(connection)):
        return {}
    if not directory and not os.path.exists("data/identity"):  # a node keeps ./data if that has a log
        directory = os.environ.get(EARLIER_DIRECTORY, "")
    try:
        token = (Path(directory or "data") / FILE_NAME).read_text("ascii")
    except OSError, UnicodeDecodeError:
        return {}
    return {LOCAL_TOKEN_HEADER: token} if token.isalnum() else {}
