"""Ends a start with a clear message if the stored state does not fit into the node's control group.

A node cannot refuse its own log or a snapshot. They may be too large after a restore into a smaller container, or after
the limit was lowered. The kernel would then kill the node at every start, and leave no hint in its log messages.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import structlog

from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.node.memory.budget import GROWTH_BYTES_PER_SECOND, CgroupLimit, anonymous_bytes, cgroup_limit
from slimjobs.deploy.exits import ExitCode
from slimjobs.deploy.server.heap import guard_bytes, trim_heap

SWAP_AREAS: Final = Path("/proc/swaps")

_KERNEL_BYTES: Final = 1 << 20
"""What the kernel charges to the control group for a starting node. `GUARD_BYTES` has this much to spare."""

_MARGIN_BYTES: Final = 1 << 20
"""The growth between two measurements. A larger margin would stop nodes that can run."""

_MIN_INTERVAL_SECONDS: Final = 0.002

_log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs")


@contextmanager
def exiting_before_a_kill(settings: Settings) -> Iterator[threading.Event]:
    """Watch the process's memory until the yielded event is set, or the block ends.

    It takes a thread, because restoring a snapshot blocks the event loop. `SlimFaas__MaxMemoryBytes` is not the limit
    here: a node above that can still run, and refuses new work. But 0 turns this off too.
    """
    done = threading.Event()
    container = cgroup_limit()
    if container is not None and settings.max_memory_bytes != 0 and not _can_swap(container):
        with suppress(RuntimeError):  # the system refuses threads; the state may still fit
            threading.Thread(target=_watch, args=(container.size, guard_bytes(settings), done), daemon=True).start()
    try:
        yield done
    finally:
        done.set()


def _can_swap(container: CgroupLimit) -> bool:
    """If so, the kernel does not kill the node at the limit. Docker and systemd allow swap by default."""
    for name, without_swap in (("memory.swap.max", 0), ("memory.memsw.limit_in_bytes", container.size)):
        with suppress(OSError, ValueError):  # the other version of control groups, or "max"
            if int((container.directory / name).read_text()) <= without_swap:
                return False
    try:
        return len(SWAP_AREAS.read_text().splitlines()) > 1
    except OSError:
        return False


def _has_child() -> bool:
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def _watch(limit: int, for_guard: int, done: threading.Event) -> None:
    def free() -> int:
        # The guard is the node's first child. It starts after the snapshot is loaded, which may use its share.
        others = max(for_guard if _has_child() else 0, _KERNEL_BYTES)
        return limit - others - _MARGIN_BYTES - anonymous_bytes()

    while not done.wait(max((free() - for_guard) / GROWTH_BYTES_PER_SECOND / 4, _MIN_INTERVAL_SECONDS)):
        if free() < 0:
            trim_heap()
        if free() < 0:
            _log.error(
                "this node lacks the memory to load its jobs, runs and schedules; no data is lost. Raise the limit "
                "of its container or service",
                limit_mib=limit >> 20,
            )
            os._exit(ExitCode.FAILED)  # an orderly stop would wait for the loading; the directory survives any crash
