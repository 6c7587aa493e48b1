"""The processor time that a process has used."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final

TICK_SECONDS: Final = 1 / os.sysconf("SC_CLK_TCK")


def processor_seconds(pid: int) -> float:
    """The processor seconds that a process has used with all its threads, to within a tick (10 ms)."""
    after_name = (Path("/proc") / str(pid) / "stat").read_text().rpartition(")")[2].split()
    user, system = int(after_name[11]), int(after_name[12])
    return (user + system) * TICK_SECONDS
