"""Observes the two services, through systemd and /proc."""

from __future__ import annotations

import http.client
import os
import ssl
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.deploy.cli.operations.install.layout import NODE, RUNNER
from slimjobs.deploy.cli.operations.install.steps import call
from slimjobs.deploy.exits import CommandError, ExitCode
from slimjobs.deploy.streams import printable

_READY_SECONDS: Final = 300
_POLL_SECONDS: Final = 1
_CONNECTED: Final = "03"
"""The state of an accepted connection in /proc/net/unix."""


def url_of(settings: Settings) -> str:
    """The address of the node, for a caller on its machine."""
    host = settings.http_host or "127.0.0.1"
    scheme = "http" if settings.http_tls_certificate is None else "https"
    return f"{scheme}://{f'[{host}]' if ':' in host else host}:{settings.http_port}"


def node_listens_on(port: int) -> bool:
    """Whether the installed node has a socket with this local port."""
    with suppress(FileNotFoundError):
        rows = [row for table in ("tcp", "tcp6") for row in _socket_table(table)]
        sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
        for descriptor in Path("/proc", _property(NODE, "MainPID") or "0", "fd").iterdir():
            with suppress(FileNotFoundError):
                if os.readlink(descriptor) in sockets:
                    return True
    return False


def is_running(unit: str) -> bool:
    """Whether the unit is running. It is not while systemd waits to restart it."""
    return _property(unit, "SubState") == "running"


def runner_started_at() -> float:
    """When the runner's process started, in Unix seconds."""
    return time.time() - time.monotonic() + int(_property(RUNNER, "ExecMainStartTimestampMonotonic")) / 1e6


def wait_until_ready(settings: Settings, socket: Path) -> None:
    """Wait until the node is ready and connected to the runner. Raises `CommandError` with the end of the journal."""
    deadline = time.monotonic() + _READY_SECONDS
    while not (_is_ready(settings) and _has_connection(socket)):
        for unit in (RUNNER, NODE):
            if not is_running(unit):
                raise _not_ready(f"{unit} has stopped", unit)
        if time.monotonic() > deadline:
            raise _not_ready(f"the service is not ready after {_READY_SECONDS} s", NODE)
        time.sleep(_POLL_SECONDS)


def _is_ready(settings: Settings) -> bool:
    host, port = settings.http_host or "127.0.0.1", settings.http_port
    connection = http.client.HTTPConnection(host, port, timeout=5)
    if settings.http_tls_certificate is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # it is for another name; no token is sent
        connection = http.client.HTTPSConnection(host, port, timeout=5, context=context)
    with suppress(OSError, http.client.HTTPException), closing(connection):
        connection.request("GET", "/ready")
        return connection.getresponse().status == http.HTTPStatus.OK
    return False


def _has_connection(socket: Path) -> bool:
    """Whether the runner has accepted a connection at its socket, which it does only once it can start jobs.

    The node's readiness does not show this, since a node is ready without its runner too.
    """
    return any(row[5] == _CONNECTED and row[7:] == [str(socket)] for row in _socket_table("unix") if len(row) > 7)


def _socket_table(name: str) -> list[list[str]]:
    table = Path("/proc/net", name)
    if not os.path.exists(table):
        return []
    return [line.split() for line in table.read_text(errors="replace").splitlines()[1:]]


def _not_ready(summary: str, unit: str) -> CommandError:
    journal = call("journalctl", "--output=cat", "--lines=10", f"--unit={unit}").stdout
    lines = (f"  {printable(line)}" for line in journal.splitlines())
    return CommandError(
        ExitCode.FAILED, f"{summary}. Correct the cause, and repeat this command. Its journal ends:", *lines
    )


def _property(unit: str, name: str) -> str:
    return call("systemctl", "show", "--value", f"--property={name}", unit).stdout.strip()
