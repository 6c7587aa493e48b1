"""Measures the buffers of this process's sockets. Only cgroup v2 counts them towards a memory limit."""

from __future__ import annotations

import os
import socket
import struct
from contextlib import suppress
from pathlib import Path
from typing import Final

_SO_MEMINFO: Final = 55
_MEMINFO: Final = struct.Struct("I12x2I")
"""Unpacks three of the counters in sock_diag(7): bytes received, allocated in advance, and queued for sending."""

_NEGLIGIBLE_BYTES: Final = 256 * 1024


def socket_bytes(cgroup: Path) -> int:
    """This process's part of the cgroup's socket buffers.

    The cgroup's figure is cheap to read and includes closed sockets, but also those of jobs and other processes.
    """
    total = 0
    with suppress(OSError):
        lines = (cgroup / "memory.stat").read_text().splitlines()
        total = next((int(line.split()[1]) for line in lines if line.startswith("sock ")), 0)
        if total > _NEGLIGIBLE_BYTES and (cgroup / "cgroup.procs").read_text().split() != [str(os.getpid())]:
            return min(total, sum(_buffered_bytes(int(fd)) for fd in os.listdir("/proc/self/fd")))
    return total


def _buffered_bytes(fd: int) -> int:
    """The bytes in a socket's kernel buffers; 0 for a descriptor that is not a socket."""
    with suppress(OSError):
        borrowed = socket.socket(socket.AF_INET, socket.SOCK_STREAM, 0, fd)  # given a type, it does not ask the kernel
        try:
            return sum(_MEMINFO.unpack(borrowed.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMINFO.size)))
        finally:
            borrowed.detach()
    return 0
