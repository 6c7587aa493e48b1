"""The processor time that processes have used, to within a tick (10 ms) for each."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.support.processes import descendants

TICK_SECONDS: Final = 1 / os.sysconf("SC_CLK_TCK")


def processor_seconds(pid: int) -> float:
    """The processor seconds of a process, with all its threads."""
    return _own_and_reaped_seconds(pid)[0]


def children_seconds() -> float:
    """The processor seconds of all processes below this one, also of those that have ended."""
    total = _own_and_reaped_seconds(os.getpid())[1]
    for pid in descendants(os.getpid()):
        with suppress(FileNotFoundError, ProcessLookupError):
            total += sum(_own_and_reaped_seconds(pid))
    return total


def _own_and_reaped_seconds(pid: int) -> tuple[float, float]:
    after_name = (Path("/proc") / str(pid) / "stat").read_text().rpartition(")")[2].split()
    user, system, reaped_user, reaped_system = map(int, after_name[11:15])
    return (user + system) * TICK_SECONDS, (reaped_user + reaped_system) * TICK_SECONDS
