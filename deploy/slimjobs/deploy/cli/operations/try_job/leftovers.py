"""Removes what a temporary node leaves: its directory, and containers, which outlive their runner."""

from __future__ import annotations

import os
import shutil
from pathlib import Path
from typing import Final

lazy import trio

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.deploy.streams import print_stderr
lazy from slimjobs.core.orchestrators.containers.engine import EngineError
lazy from slimjobs.core.orchestrators.containers.runner import remove_containers

DATA_FOLDER: Final = "data"


def remove_leftovers(directory: Path, orchestrator: OrchestratorKind) -> None:
    """Remove the node's containers and directory. Call it once the node has stopped, and outside of trio."""
    if orchestrator is OrchestratorKind.DOCKER:
        _remove_containers(directory / DATA_FOLDER / "runner")
    shutil.rmtree(directory, ignore_errors=True)


def _remove_containers(runner_directory: Path) -> None:
    try:
        trio.run(remove_containers, runner_directory, os.environ)
    except EngineError as error:
        print_stderr(f"slimjobs: the job's container may be left: {error}")
