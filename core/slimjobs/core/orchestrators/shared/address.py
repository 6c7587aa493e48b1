"""The address of a shared runner: listens there, connects to it, and claims it for one node.

The file of a Unix socket outlives its process. A trial connection shows whether the socket is alive; a dead one is
replaced. Meanwhile the directory is locked, so that of two runners that start at once only one takes the address.
"""

from __future__ import annotations

import errno
import fcntl
import hashlib
import os
import socket
import stat
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import trio

from slimjobs.core.configuration.settings.setting_types import LoopbackAddress, RunnerAddress, UnixAddress
from slimjobs.core.orchestrators.errors import AddressTaken

BACKLOG: Final = 128
_LOCK_TIMEOUT_SECONDS: Final = 1.0


Listening = trio.SocketListener


def shown(address: RunnerAddress) -> str:
    """The address as written in the settings."""
    match address:
        case UnixAddress(path):
            return f"unix:{path}"
        case LoopbackAddress(host, port):
            return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


# Listening ----------------------------------------------------------------------------------------------------------


@contextmanager
def listening(address: RunnerAddress, group: int | None = None) -> Iterator[Listening]:
    """Listen on the address. At the end, a Unix socket's file is removed. Raises `AddressTaken`.

    Only this user can open that file, and the members of `group`.
    """
    try:
        if isinstance(address, LoopbackAddress):
            with _listening_on_port(address) as listener:
                yield listener
        else:
            with _listening_on_file(address.path, group) as listener:
                yield listener
    except _Unusable as error:
        raise AddressTaken(f"SlimFaas__Runner: cannot listen on {shown(address)}: {error}") from error.__cause__


class _Unusable(Exception):
    pass


@contextmanager
def _listening_on_port(address: LoopbackAddress) -> Iterator[Listening]:
    with socket.socket(_family(address)) as raw:
        try:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            raw.bind((_ip(address), address.port))
            raw.listen(BACKLOG)
        except OSError as error:
            raise _Unusable(error.strerror or str(error)) from error
        yield trio.SocketListener(trio.socket.from_stdlib_socket(raw))


@contextmanager
def _listening_on_file(path: Path, group: int | None) -> Iterator[Listening]:
    with socket.socket(socket.AF_UNIX) as raw:
        try:
            _bind_file(raw, path, group)
            bound = path.stat()
        except OSError as error:
            raise _Unusable(error.strerror or str(error)) from error
        try:
            yield trio.SocketListener(trio.socket.from_stdlib_socket(raw))
        finally:
            with suppress(FileNotFoundError):
                if os.path.samestat(path.stat(), bound):
                    path.unlink()


def _bind_file(raw: socket.socket, path: Path, group: int | None) -> None:
    with _directory_lock(path.parent):
        _remove_stale_socket(path)
        raw.bind(os.fspath(path))
        if group is not None:
            os.chown(path, -1, group)
        path.chmod(0o600 if group is None else 0o660)
        # Connections are refused until here, so none was accepted before the mode was set.
        raw.listen(BACKLOG)


@contextmanager
def _directory_lock(directory: Path) -> Iterator[None]:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        deadline = time.monotonic() + _LOCK_TIMEOUT_SECONDS
        while True:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if time.monotonic() > deadline:
                    raise _Unusable("another process locks its directory") from None
                time.sleep(0.01)
        yield
    finally:
        os.close(descriptor)


def _remove_stale_socket(path: Path) -> None:
    """Remove the file if it is the socket of a runner that has ended."""
    try:
        mode = path.lstat().st_mode
    except FileNotFoundError:
        return
    if not stat.S_ISSOCK(mode):
        raise _Unusable("the path exists and is not a socket")
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        # Anything but a refusal means that a process listens, perhaps with a full backlog.
        if probe.connect_ex(os.fspath(path)) != errno.ECONNREFUSED:
            raise _Unusable("another runner already listens there")
    path.unlink()


# Connecting ---------------------------------------------------------------------------------------------------------


def new_socket(address: RunnerAddress) -> socket.socket:
    """A new socket of the family that this address needs."""
    return socket.socket(_family(address))


async def connect(raw: socket.socket, address: RunnerAddress) -> trio.SocketStream:
    """Connect the socket to the address. Raises OSError."""
    connecting = trio.socket.from_stdlib_socket(raw)
    match address:
        case UnixAddress(path):
            await connecting.connect(os.fspath(path))
        case LoopbackAddress(port=port):
            await connecting.connect((_ip(address), port))
    return trio.SocketStream(connecting)


def _family(address: RunnerAddress) -> socket.AddressFamily:
    if isinstance(address, UnixAddress):
        return socket.AF_UNIX
    return socket.AF_INET6 if ":" in address.host else socket.AF_INET


def _ip(address: LoopbackAddress) -> str:
    # Do not resolve `localhost`. A runner executes programs, so DNS must not be able to redirect its address.
    return "127.0.0.1" if address.host == "localhost" else address.host


@contextmanager
def claim_runner(address: RunnerAddress, incarnation: str) -> Iterator[None]:
    """During the block, keep other nodes of this incarnation from using the runner. Raises `AddressTaken`.

    A copy of a node's data directory would lead the same cluster, and each node would delete the other's runs as
    unknown. A directory lock cannot prevent that, so this binds an abstract Unix socket named after the incarnation and
    the address. Nothing listens on it, and the kernel frees the name when the process ends.
    """
    runner = os.path.realpath(address.path) if isinstance(address, UnixAddress) else str(address.port)
    digest = hashlib.blake2b(os.fsencode(f"{incarnation} {runner}"), digest_size=16).hexdigest()
    with socket.socket(socket.AF_UNIX) as claim:
        try:
            claim.bind(f"\0slimjobs-{digest}")
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise
            raise AddressTaken(
                f"SlimFaas__Runner: {shown(address)} is used by a running node with a copy of this data directory, and "
                "each would delete the other's jobs. Stop that node, or give this one another runner"
            ) from None
        yield
