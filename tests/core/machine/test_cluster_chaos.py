"""Random faults in a cluster of three nodes: the invariants hold, and afterwards everything settles.

There are only ten seeds, because the simulator runs the same faults in more kinds of worlds. `SLIMJOBS_SOAK=1` runs
5,000. A seed that fails prints the command that repeats it.
"""

from __future__ import annotations

import os

import pytest

from tests.seeds import seeds
from tests.simulation.engine.chaos import DEFINITIONS, FAULTS, NAMES, Chaos
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.reporting import run_or_report, traces

SEEDS = 5_000 if os.environ.get("SLIMJOBS_SOAK") else 10


def run_scenario(seed: int) -> Chaos:
    chaos = Chaos(ClusterWorld(NAMES, dict(DEFINITIONS), seed), FAULTS)
    run_or_report(chaos, f"{os.path.relpath(__file__)}::test_invariants_hold_under_random_faults[{seed}]")
    return chaos


@pytest.mark.parametrize("seed", seeds(SEEDS, fast=1))
def test_invariants_hold_under_random_faults(seed: int) -> None:
    run_scenario(seed)


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_seed_is_independent_of_hash_seed(seed: int) -> None:
    assert len(traces(run_scenario, seed)) == 1
