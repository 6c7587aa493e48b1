"""The memory budget that all limits share. Each limit fits a pod of 76 MiB, but together they do not.

    limit - 9 MiB   further connections, requests and long bodies get 503; connections that can be dropped are closed
    limit - 7 MiB   new runs, keys and schedules get 429 (`MemoryGauge`); `reservations` get only their minimum
    limit           the kernel kills the process (`memory.max`), or stalls it until it shrinks (`memory.high`)

The last 7 MiB are for what is never refused: consensus, snapshots, backups, the lists of a new leader, and a minimum of
each kind of request. That minimum also keeps a node in service if CPython cannot return memory that it has freed.
"""

from __future__ import annotations

import math
import os
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from itertools import product
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import trio

from slimjobs.core.machine.inputs import MemoryMeasured
from slimjobs.core.node.memory.reservations import Reservation, Reservations, Share
from slimjobs.core.node.memory.sockets import socket_bytes

RESERVE_BYTES: Final = 7 << 20
REQUEST_MARGIN_BYTES: Final = 2 << 20
"""Requests are refused this much earlier than new work, so that open connections alone do not stop triggers."""

BYTES_PER_CONNECTION: Final = 6 * 1024
"""Added to the measured use: the kernel's memory for the socket, and a reserve for closing all connections at once."""

GROWTH_BYTES_PER_SECOND: Final = 100 << 20
"""The fastest growth that is expected. The nearer the limit, the more often a node measures."""

MIN_INTERVAL_SECONDS: Final = 0.05
MAX_INTERVAL_SECONDS: Final = 2.0
RELEASE_INTERVAL_SECONDS: Final = 0.25
RELEASE_STEP_BYTES: Final = 1 << 20
"""Near the capacity, free heap is released after this much growth, so that it does not count against new work."""

LARGE_WORK_BYTES: Final = 2 << 20
"""Near the capacity, each measurement trims the heap first while more than this is reserved."""

PROBLEM_SECONDS: Final = 30.0
"""How long a refused request is listed as a problem."""

_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")
_NO_LIMIT_FROM: Final = 1 << 60  # cgroup v1 shows "no limit" as the largest multiple of the page size


class CgroupLimit(NamedTuple):
    """A memory limit in bytes, and the directory of the control group that has it."""

    size: int
    directory: Path

    @property
    def covers_sockets(self) -> bool:
        """Whether socket buffers count towards it, which they do in cgroup v2."""
        return os.path.exists(self.directory / "memory.max")


def cgroup_limit(root: Path = Path("/sys/fs/cgroup"), own: Path = Path("/proc/self/cgroup")) -> CgroupLimit | None:
    """The lowest memory limit of this process's control group and its ancestors, in cgroup v1 or v2; None without."""
    try:
        lines = [line.split(":", 2) for line in own.read_text().splitlines()]
    except OSError:
        return None
    paths = {controller: path for _, controllers, path in lines for controller in controllers.split(",")}
    if "memory" in paths:
        root, names, group = root / "memory", ["memory.limit_in_bytes"], Path(paths["memory"].lstrip("/"))
    else:
        names, group = ["memory.max", "memory.high"], Path(paths.get("", "").lstrip("/"))
    limits = []
    for each, name in product((group, *group.parents), names):  # a container often has its own group as the root
        with suppress(OSError, ValueError):  # not mounted, or "max"
            limits.append(CgroupLimit(int((root / each / name).read_text()), root / each))
    return min((limit for limit in limits if limit.size < _NO_LIMIT_FROM), default=None)


@cache  # stays open: a node must be able to measure when its file descriptors have run out
def _statm() -> int:
    return os.open("/proc/self/statm", os.O_RDONLY)


def anonymous_bytes() -> int:
    """The resident memory of this process, without its mapped files."""
    _, resident, of_files, _ = os.pread(_statm(), 256, 0).split(maxsplit=3)
    return (int(resident) - int(of_files)) * _PAGE_BYTES


class MemoryBudget:
    """Compares this process's memory with a limit in bytes. Without a limit it allows everything.

    `trim` returns free heap to the system. `release` collects garbage first, which is slow in a large state.
    `cgroup` is the directory whose socket buffers count.
    The HTTP server sets `connections`, which counts the open ones, and `shed`, which closes some to free so many bytes.
    `forwarded` is the reservation of the forwarded requests that wait for the machine's next turn.
    `guard_bytes` is the part of the reserve that the runner's guard process takes.
    """

    def __init__(
        self,
        limit: int | None = None,
        release: Callable[[], object] = lambda: None,
        cgroup: Path | None = None,
        guard_bytes: int = 0,
        trim: Callable[[], object] = lambda: None,
    ) -> None:
        self.limit = limit
        self.connections: Callable[[], int] = lambda: 0
        self.shed: Callable[[int], None] = lambda _: None
        self.reservations = Reservations(self)
        self.forwarded = self.reservation(Share.PEER)
        self._release, self._trim = release, trim
        self._cgroup = cgroup
        self._guard_bytes = guard_bytes
        self._socket_bytes = 0
        self._released_at = self._refused_at = -math.inf
        self._most_free = 0
        """The most that was free since the last release."""
        self._free_after_trim = 0
        """What was free after `free` last trimmed or released the heap."""

    @property
    def capacity(self) -> int:
        """The use above which new work is refused."""
        return 0 if self.limit is None else self.limit - RESERVE_BYTES

    @property
    def counts_sockets(self) -> bool:
        """Whether socket buffers count towards the limit."""
        return self.limit is not None and self._cgroup is not None

    def used(self) -> int:
        """The bytes that the kernel cannot reclaim: anonymous memory and sockets. It can reclaim mapped files."""
        return anonymous_bytes() + self._socket_bytes + BYTES_PER_CONNECTION * self.connections()

    def free(self, needed: int = 0) -> int:
        """The bytes left of the capacity; negative above it. Below `needed`, free heap is released first."""
        free = self.capacity - self.used()
        if free >= needed:
            return free
        if trio.current_time() >= self._released_at + RELEASE_INTERVAL_SECONDS:
            self._release()
            self._released_at = trio.current_time()
            free = self._most_free = self._free_after_trim = self.capacity - self.used()
        elif free < self._free_after_trim - RELEASE_STEP_BYTES:
            # malloc may put each large buffer into another hole of the heap, whose pages stay resident when it is
            # freed. So work that holds one buffer at a time could take the whole reserve between two releases.
            self._trim()
            free = self._free_after_trim = self.capacity - self.used()
        return free

    def measure(self) -> MemoryMeasured:
        """The measurement by which the machine accepts or refuses new work."""
        free = self.free()
        if free < RESERVE_BYTES and self.reservations.total > LARGE_WORK_BYTES:
            self._trim()  # what a large request has freed since the last release must not count against it
            free = self.free()
        self._most_free = max(self._most_free, free)
        if free < min(RESERVE_BYTES, self._most_free - RELEASE_STEP_BYTES):
            free = self.free(RESERVE_BYTES)
        return MemoryMeasured(free, self.refuses_requests, self._guard_bytes)

    def reservation(self, share: Share) -> Reservation:
        """An empty reservation for one task."""
        return Reservation(self.reservations, share)

    def allows(self, size: int) -> bool:
        """Whether clients may hold so many more bytes, in connections, uploads or unread responses.

        These need no reservation: they are measured as they arise, and can be dropped. False counts as a refusal.
        """
        needed = size + REQUEST_MARGIN_BYTES
        if self.limit is None or self.free(needed) >= needed:
            return True
        self.record_refusal()
        return False

    def record_refusal(self) -> None:
        """List the shortage as a problem for a while."""
        self._refused_at = trio.current_time()

    @property
    def refuses_requests(self) -> bool:
        """Whether a request was refused lately."""
        return trio.current_time() < self._refused_at + PROBLEM_SECONDS

    async def watch(self, wake: Callable[[], None]) -> NoReturn:
        """Measure for ever, close connections near the capacity, and `wake` the node so that it measures too.

        Call it only if there is a limit.
        """
        while True:
            self._socket_bytes = 0 if self._cgroup is None else socket_bytes(self._cgroup)
            if (free := self.free(REQUEST_MARGIN_BYTES)) < REQUEST_MARGIN_BYTES:
                self.shed(REQUEST_MARGIN_BYTES - free)
            wake()
            seconds = free / GROWTH_BYTES_PER_SECOND
            await trio.sleep(min(max(seconds, MIN_INTERVAL_SECONDS), MAX_INTERVAL_SECONDS))
