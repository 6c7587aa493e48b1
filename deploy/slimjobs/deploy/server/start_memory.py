"""Ends a start with a clear message if the stored state does not fit into the node's control group.

A node cannot refuse its own log or a snapshot. They may be too large after a restore into a smaller container, or after
the limit was lowered. The kernel would then kill the node at every start, and leave no hint in its log messages.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

import structlog

from slimjobs.core.configuration.settings.settings import Settings
from slimjobs.core.node.memory.budget import GROWTH_BYTES_PER_SECOND, anonymous_bytes, cgroup_limit
from slimjobs.deploy.exits import ExitCode
from slimjobs.deploy.server.heap import guard_bytes, trim_heap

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
    if container is not None and settings.max_memory_bytes != 0:
        allowed = container.size - max(guard_bytes(settings), _KERNEL_BYTES) - _MARGIN_BYTES
        with suppress(RuntimeError):  # the system refuses threads; the state may still fit
            threading.Thread(target=_watch, args=(container.size, allowed, done), daemon=True).start()
    try:
        yield done
    finally:
        done.set()


def _watch(limit: int, allowed: int, done: threading.Event) -> None:
    while not done.wait(max((allowed - anonymous_bytes()) / GROWTH_BYTES_PER_SECOND / 4, _MIN_INTERVAL_SECONDS)):
        if anonymous_bytes() > allowed:
            trim_heap()
        if anonymous_bytes() > allowed:
            _log.error(
                "this node lacks the memory to load its jobs, runs and schedules; no data is lost. Raise the limit "
                "of its container or service",
                limit_mib=limit >> 20,
            )
            os._exit(ExitCode.FAILED)  # an orderly stop would wait for the loading; the directory survives any crash
