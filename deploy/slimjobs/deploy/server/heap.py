"""Makes glibc's malloc give free memory back to the system. With another C library, this does nothing.

A pod's limit counts memory that malloc keeps for later. Python's small objects have arenas of their own, so they cannot
use what a burst of large buffers has left behind.
"""

from __future__ import annotations

import ctypes
from typing import Final

import trio

TRIM_SECONDS: Final = 2.0

_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3


async def release_free_memory() -> None:
    """Runs until cancelled."""
    libc = ctypes.CDLL(None)
    if not hasattr(libc, "malloc_trim"):
        return
    # By default, both thresholds rise whenever a large block is freed (mallopt(3)). Reads from sockets and files have
    # 256 KiB, and stay in the heap.
    libc.mallopt(_M_MMAP_THRESHOLD, 320 * 1024)
    libc.mallopt(_M_TRIM_THRESHOLD, 1024 * 1024)
    while True:
        libc.malloc_trim(ctypes.c_size_t(0))  # also releases free pages between blocks that are in use
        await trio.sleep(TRIM_SECONDS)
