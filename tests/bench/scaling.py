"""The processor time of a trigger, a run and a replayed record, at one size and at ten times that size.

    python -m tests.bench.scaling [TRIGGERS [RUNS [RECORDS]]]      other sizes than those of `make bench`

Each size is measured on new nodes or a new log, and from its first item to its last.
"""

from __future__ import annotations

import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from tests.bench.contenders import PARALLEL_RUNS, LeaderApi
from tests.bench.cpu_time import children_seconds, processor_seconds
from tests.bench.slimjobs_contender import Slimjobs
from tests.bench.table import Row, at_most, print_table
from tests.bench.wrk import require_wrk, wrk
from tests.core.node.history.support.month import RECORDS_PER_RUN, write_month
from tests.support.nodes import SLIMJOBS

TITLE: Final = "Processor time at ten times the size"
TRIGGERS: Final = 10_000
RUNS: Final = 300
RECORDS: Final = 40_000
CLIENTS: Final = 64
REPLAYS: Final = 3
FLAT: Final = 1.25
"""The highest ratio that counts as flat. Two measurements of the same size can differ by nearly as much."""


def main(triggers: int = TRIGGERS, runs: int = RUNS, records: int = RECORDS) -> list[Row]:
    require_wrk()
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder)
        return [
            _row("a trigger, at the leader", triggers, *_trigger_seconds(directory, triggers)),
            _row("a run of `true`, in all processes", runs, *(_run_seconds(directory, n) for n in (runs, 10 * runs))),
            _row("a replayed record", records, *(_record_seconds(directory, n) for n in (records, 10 * records))),
        ]


def _row(what: str, size: int, small: float, large: float) -> Row:
    shown = f"{1e6 * small:,.1f} us and {1e6 * large:,.1f} us: {large / small:.2f} times"
    return Row(f"{what}, of {size:,} and {10 * size:,}", shown, at_most(FLAT, large / small, "as much"))


# The speed of a shared machine changes within the minute that the large size takes, so the sizes take turns.
def _trigger_seconds(directory: Path, triggers: int) -> tuple[float, float]:
    """The mean cost in ten clusters that each get this many triggers, and in one that gets ten times as many."""
    small, large = [], []
    with Slimjobs(directory).accepting() as growing:
        for _ in range(10):
            with Slimjobs(directory).accepting() as new:
                small.append(_accept(new, triggers))
            large.append(_accept(growing, triggers))
    return statistics.mean(small), statistics.mean(large)


def _accept(leader: LeaderApi, triggers: int) -> float:
    """Send this many triggers, and up to a second's more. Returns the leader's processor time for each."""
    accepted, before = 0, processor_seconds(leader.pid)
    while accepted < triggers:
        # wrk leaves a request of each client behind, which the leader still works on.
        accepted += wrk(leader.trigger, CLIENTS, 1).responses + CLIENTS
    return (processor_seconds(leader.pid) - before) / accepted


def _run_seconds(directory: Path, runs: int) -> float:
    """Of three nodes, their runner, and the processes of the runs."""
    with Slimjobs(directory).running() as job:
        job.complete(PARALLEL_RUNS)
        before = children_seconds()
        job.complete(runs)
        return (children_seconds() - before) / runs


def _record_seconds(directory: Path, records: int) -> float:
    """Without the start of the command, which would make the short log seem expensive."""
    return (_replay_seconds(directory, records // RECORDS_PER_RUN) - _replay_seconds(directory, 1)) / records


def _replay_seconds(directory: Path, runs: int) -> float:
    data = tempfile.mkdtemp(dir=directory)
    write_month(Path(data), runs, with_snapshot=False)
    taken = []
    for _ in range(REPLAYS):
        before = children_seconds()
        subprocess.run([*SLIMJOBS, "replay", f"--directory={data}"], check=True, capture_output=True)
        taken.append(children_seconds() - before)
    return statistics.median(taken)


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
