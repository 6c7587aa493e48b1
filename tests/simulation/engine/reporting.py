"""Running simulations by seed: what a failing one prints, and whether a seed always gives the same run."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable

from tests.simulation.engine.chaos import Chaos

REPORTED_LINES = 60
HASH_SEEDS = ("0", "7")
"""They give a set of the nodes' names opposite orders."""


def run_or_report(chaos: Chaos, test: str) -> None:
    """Run it. If it fails, print the last events and how to repeat it. `test` is `FILE::NAME[SEED]`."""
    completed = False
    try:
        chaos.run()
        completed = True
    finally:
        if not completed:
            sys.stderr.write("\n".join(list(chaos.world.transcript)[-REPORTED_LINES:]))
            sys.stderr.write(f"\nTo repeat it: SLIMJOBS_SOAK=1 python -m pytest '{test}'\n")


def traces(run: Callable[[int], Chaos], seed: int) -> set[str]:
    """Call `run` in processes with different hash seeds. Returns the traces: one, if it is deterministic."""
    script = f"from {run.__module__} import {run.__name__} as run; print(run({seed}).world.trace)"
    found = set()
    for hashes in HASH_SEEDS:
        environment = {**os.environ, "PYTHONHASHSEED": hashes, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
        done = subprocess.run(
            [sys.executable, "-c", script], env=environment, capture_output=True, text=True, check=True
        )
        found.add(done.stdout)
    return found
