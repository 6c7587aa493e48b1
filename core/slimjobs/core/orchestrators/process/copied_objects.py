"""Ends the unfinished objects in a copy of a runner's directory, before a runner opens it.

A backup may have caught a report in its first attempt, which the original then finished. A runner would count that
attempt as lost, and send the report again. Only the files change: the original's processes and containers go on.
"""

from __future__ import annotations

import time
from pathlib import Path

from slimjobs.core.orchestrators.process import states
from slimjobs.core.orchestrators.process.files import ObjectFiles
from slimjobs.core.orchestrators.process.reserve import Reserve
from slimjobs.eventlog import paths


def abandon_objects(directory: Path) -> None:
    """Fail the active objects of the runner with this directory, durably. Raises `DamagedObject`, OSError."""
    if not paths.is_dir(directory / "objects"):
        return
    files = ObjectFiles(directory / "objects", Reserve(directory / "reserve"))
    for run in files.load():
        if run.stage in states.ACTIVE:
            for error in files.commit({run.name: states.abandoned(run, time.time_ns() // 1_000_000)}).values():
                raise error
