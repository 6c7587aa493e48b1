"""Plays the same seeds in two processes with different string hashes."""

from __future__ import annotations

import json
import os
import subprocess
import sys

from tests.simulation.engine.reporting import HASH_SEEDS
from tests.simulation.run import Tier
from tests.timing import HANG_SECONDS

TIMEOUT_SECONDS = 15 * HANG_SECONDS


def _start_runner(tier: Tier, hashes: str, seeds: int) -> subprocess.Popen[str]:
    """Start a process that plays the first seeds with this PYTHONHASHSEED."""
    environment = {**os.environ, "PYTHONHASHSEED": hashes, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    arguments = ["-m", tier.runner, "--seeds", str(seeds), "--processes", "1", "--json"]
    warnings = [f"-W{each}" for each in sys.warnoptions] or ["-Werror"]
    command = [sys.executable, *warnings, *arguments]
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def traces_by_hash_seed(tier: Tier, seeds: int) -> list[dict[str, str]]:
    """The traces of the first seeds, from each process. All seeds must pass."""
    runners = [_start_runner(tier, hashes, seeds) for hashes in HASH_SEEDS]
    outputs = []
    try:
        for runner in runners:
            output, errors = runner.communicate(timeout=TIMEOUT_SECONDS)
            assert runner.returncode == 0, errors
            outputs.append(json.loads(output)["traces"])
    finally:
        for runner in runners:
            runner.kill()
            runner.communicate()
    assert len(outputs[0]) == seeds
    return outputs
