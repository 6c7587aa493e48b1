"""The secret by which a caller on the node's machine proves that it can read the node's data.

A node writes a new one into its data directory at every start. A person can sign in with it, for example from a browser
that runs as another user. A command in the node's container sends it by itself, as under `kubectl exec`: a sidecar
shares the pod's addresses, but not that directory. Outside a container it never does: any user can listen on a port.

A dev container is in between. It may have several users, and yet a node with the Docker orchestrator trusts no address
there. So that node marks its token, and a command sends a marked token only to a process of the file's owner.
"""

from __future__ import annotations

import os
import socket
from pathlib import Path
from typing import Final
lazy import secrets

from slimjobs.core.addresses import is_local
from slimjobs.core.surroundings import POD_VARIABLE, in_container
lazy from slimjobs.core.configuration.settings.earlier_variables import EARLIER_DIRECTORY
lazy from slimjobs.eventlog.transport.socket_owners import can_find_users, server_uid
lazy from slimjobs.http.middleware.sidecars import LOCAL_TOKEN_HEADER

FILE_NAME: Final = "local-token"

_ACCEPT_SECONDS: Final = 30
"""How long a command waits for a server to accept its connection, unless the connection has a timeout."""

_FOR_COMMANDS: Final = "cmd"  # no token without the mark begins like this, since `m` is not a hexadecimal digit


def write_local_token(directory: Path, *, for_commands: bool = False) -> str:
    """Store a new token and return it. `for_commands`: the node expects it from local commands. Raises `OSError`."""
    token = secrets.token_hex(32)
    if for_commands:
        token = _FOR_COMMANDS + token[len(_FOR_COMMANDS) :]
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
    """The header with the token, if this command runs in a node's container and the connection does not leave it.

    Raises `OSError` if it matters who accepts the connection, and nobody does.
    """
    in_pod = POD_VARIABLE in os.environ
    if not ((in_pod or in_container()) and stays_local(connection)):
        return {}
    directory = node_setting("SlimData__Directory")
    # The image sets the directory. A container without it may be somebody's whole workplace, with several users.
    is_workplace = not (in_pod or directory)
    if not directory and not os.path.exists("data/identity"):  # a node keeps ./data if that has a log
        directory = os.environ.get(EARLIER_DIRECTORY, "")
    try:
        with open(Path(directory or "data") / FILE_NAME, encoding="ascii") as file:
            owner = os.fstat(file.fileno()).st_uid
            token = file.read()
    except OSError, UnicodeDecodeError:
        return {}
    if is_workplace and not (token.startswith(_FOR_COMMANDS) and _leads_to(owner, connection)):
        return {}
    return {LOCAL_TOKEN_HEADER: token} if token.isalnum() else {}


def _leads_to(uid: int, connection: socket.socket) -> bool:
    return can_find_users() and server_uid(connection, connection.gettimeout() or _ACCEPT_SECONDS) == uid
