"""Seeds of the simulator, in two processes with different string hashes. Some run in both, with equal traces.

The slow test takes a minute on two processors. `make sim` runs more and longer ones.
"""

from __future__ import annotations

import os
import subprocess
import sys
from typing import Final

import msgspec
import pytest

SEEDS: Final = 150
SECONDS: Final = 60
"""The seeds that test every change: how many, and for how many simulated seconds faults occur."""

RANGES: Final = {"1": range(90), "2": range(60, SEEDS)}
"""The seeds of each process, by its PYTHONHASHSEED."""


class SummaryJson(msgspec.Struct):
    """The part of the runner's JSON that is used here."""

    failed: list[str]
    traces: dict[str, str]


def test_first_seeds_are_clean():
    runner = start_runner("0", range(3))
    output, errors = runner.communicate()
    assert runner.returncode == 0, errors
    summary = msgspec.json.decode(output, type=SummaryJson)
    assert (summary.failed, len(summary.traces)) == ([], 3)


@pytest.mark.slow
def test_seeds_are_clean_and_deterministic() -> None:
    runners = [start_runner(hashes, seeds) for hashes, seeds in RANGES.items()]
    results = [(*runner.communicate(), runner.returncode) for runner in runners]
    for _, errors, code in results:
        assert code == 0, errors
    one, two = (msgspec.json.decode(output, type=SummaryJson) for output, _, _ in results)
    assert not one.failed + two.failed
    assert len(one.traces.keys() | two.traces.keys()) == SEEDS
    both = one.traces.keys() & two.traces.keys()
    assert len(both) == 30
    assert [one.traces[seed] for seed in both] == [two.traces[seed] for seed in both]


def start_runner(hashes: str, seeds: range) -> subprocess.Popen[str]:
    """Start the runner of these seeds in a process with this PYTHONHASHSEED."""
    words = [
        "-m",
        "tests.simulation.run",
        "--seeds",
        str(len(seeds)),
        "--first",
        str(seeds.start),
        "--seconds",
        str(SECONDS),
        "--processes",
        "1",
        "--json",
    ]
    environment = {**os.environ, "PYTHONHASHSEED": hashes, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    return subprocess.Popen(
        [sys.executable, *words], env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
