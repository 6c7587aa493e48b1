"""The processor time that processes have used. That of a process's reaped children is cut to ticks of 10 ms."""

from __future__ import annotations

import os
import resource
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.support.processes import descendants

TICK_SECONDS: Final = 1 / os.sysconf("SC_CLK_TCK")


def processor_seconds(pid: int) -> float:
    """The processor seconds of a process, with all its threads."""
    return time.clock_gettime(~pid << 3 | 2)  # the clock that Linux's clock_getcpuclockid returns


def children_seconds() -> float:
    """The processor seconds of all processes below this one, also of those that have ended."""
    reaped = resource.getrusage(resource.RUSAGE_CHILDREN)
    total = reaped.ru_utime + reaped.ru_stime
    for pid in descendants(os.getpid()):
        with suppress(OSError):  # it has ended meanwhile
            total += processor_seconds(pid) + _reaped_seconds(pid)
    return total


def _reaped_seconds(pid: int) -> float:
    after_name = (Path("/proc") / str(pid) / "stat").read_text().rpartition(")")[2].split()
    return sum(map(int, after_name[13:15])) * TICK_SECONDS
