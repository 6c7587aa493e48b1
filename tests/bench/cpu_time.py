"""Processor time: how much a process has used, and which rate of records that allows."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

TICK_SECONDS: Final = 1 / os.sysconf("SC_CLK_TCK")


def processor_seconds(pid: int) -> float:
    """The processor seconds that a process has used with all its threads, to within a tick (10 ms)."""
    after_name = (Path("/proc") / str(pid) / "stat").read_text().rpartition(")")[2].split()
    user, system = int(after_name[11]), int(after_name[12])
    return (user + system) * TICK_SECONDS


def rate_allowed(work_us: Sequence[float]) -> float:
    """The records per second if no processor were ever idle.

    The limit is the time of all processors, or that of the busiest process, since a Python process uses one at a time.
    """
    return 1e6 / max(sum(work_us) / len(os.sched_getaffinity(0)), *work_us)
