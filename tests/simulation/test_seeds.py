"""Seeds of the simulator, in two processes with different string hashes. Some run in both, with equal traces.

`make sim` runs more and longer ones.
"""

from __future__ import annotations

import os
import subprocess
import sys
from typing import Final

import msgspec
import pytest

from tests.simulation.engine.reporting import HASH_SEEDS

SECONDS: Final = 60
"""For how many simulated seconds faults occur."""

RANGES: Final = [
    pytest.param(range(3, 6), range(4, 7), id="3-6"),
    pytest.param(range(12), range(8, 20), id="0-19"),
    pytest.param(range(20, 100), range(70, 150), id="20-149", marks=pytest.mark.release_check),
]
"""The seeds of the two processes. The gate has time only for the first pair."""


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
@pytest.mark.parametrize(("first", "second"), RANGES)
def test_seeds_are_clean_and_deterministic(first: range, second: range) -> None:
    runners = list(map(start_runner, HASH_SEEDS, (first, second), strict=True))
    results = [(*runner.communicate(), runner.returncode) for runner in runners]
    for _, errors, code in results:
        assert code == 0, errors
    one, two = (msgspec.json.decode(output, type=SummaryJson) for output, _, _ in results)
    assert not one.failed + two.failed
    assert len(one.traces.keys() | two.traces.keys()) == second.stop - first.start
    both = one.traces.keys() & two.traces.keys()
    assert len(both) == first.stop - second.start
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
