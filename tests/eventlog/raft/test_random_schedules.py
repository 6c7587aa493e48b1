"""Safety under random faults, and agreement once they stop.

Takes fifteen seconds; with `SLIMJOBS_SOAK=1`, 10,000 seeds in ten minutes. The name of a test repeats its seed.
"""

from __future__ import annotations

import os

import pytest

from tests.eventlog.raft.support.schedule import Schedule
from tests.seeds import seeds

SEEDS = 10_000 if os.environ.get("SLIMJOBS_SOAK") else 300


@pytest.mark.parametrize("seed", seeds(SEEDS, fast=5))
def test_random_schedule_is_safe_and_converges(seed: int) -> None:
    Schedule(seed).run()
