"""Makes glibc's malloc give free memory back to the system. With another C library, this does nothing.

A pod's limit counts memory that malloc keeps for later. Python's small objects have arenas of their own, so they cannot
use what a burst of large buffers has left behind.
"""

from __future__ import annotations

import ctypes
import gc
import sys
from functools import partial
from typing import Final

import trio

from slimjobs.core.configuration.settings.settings import OrchestratorKind, Settings
from slimjobs.core.node.memory.budget import MemoryBudget, cgroup_limit

TRIM_SECONDS: Final = 2.0

GUARD_BYTES: Final = 6 << 20
"""The memory of the runner's guard process that the kernel cannot reclaim."""

_M_TRIM_THRESHOLD: Final = -1
_M_MMAP_THRESHOLD: Final = -3
_M_ARENA_MAX: Final = -8
_libc: Final = ctypes.CDLL(None)


def trim_heap() -> None:
    """Return free pages to the system, also those between blocks that are in use."""
    if hasattr(_libc, "malloc_trim"):
        _libc.malloc_trim(ctypes.c_size_t(0))


def _collect_and_trim() -> None:
    gc.collect()  # also empties the interpreter's free lists, whose objects keep whole arenas alive
    trim_heap()


def share_one_arena() -> None:
    """Call it before the first thread starts. Otherwise each thread that waits would keep freed memory of its own."""
    if hasattr(_libc, "malloc_trim"):
        _libc.mallopt(_M_ARENA_MAX, 1)


def guard_bytes(settings: Settings) -> int:
    """What the guard takes of the node's control group. Only a node with its own runner of processes has one."""
    return GUARD_BYTES if settings.orchestrator is OrchestratorKind.PROCESS and settings.runner is None else 0


def memory_budget(settings: Settings) -> MemoryBudget:
    """The budget of `SlimFaas__MaxMemoryBytes`, or else of the node's control group."""
    limit, container = settings.max_memory_bytes, cgroup_limit()
    budget = partial(MemoryBudget, release=_collect_and_trim, trim=trim_heap)
    if container is None:
        return budget(limit or None)
    sockets = container.directory if container.covers_sockets else None
    if limit is not None:
        return budget(limit or None, cgroup=sockets)
    for_guard = guard_bytes(settings)
    if sockets is None:
        return budget(container.size, guard_bytes=for_guard)
    # A burst of socket buffers can take the whole reserve at any time, so the guard cannot share it.
    return budget(container.size - for_guard, cgroup=sockets)


async def release_free_memory() -> None:
    """Trim the heap every `TRIM_SECONDS`, until cancelled. Start it once the node's modules are imported."""
    sys.path_importer_cache.clear()  # it lists every folder that an import has searched
    gc.collect()
    gc.freeze()  # later collections skip the modules, and take a few milliseconds
    if not hasattr(_libc, "malloc_trim"):
        return
    # By default, both thresholds rise whenever a large block is freed (mallopt(3)). Reads from sockets and files have
    # 256 KiB, and stay in the heap.
    _libc.mallopt(_M_MMAP_THRESHOLD, 320 * 1024)
    _libc.mallopt(_M_TRIM_THRESHOLD, 1024 * 1024)
    while True:
        trim_heap()
        await trio.sleep(TRIM_SECONDS)
