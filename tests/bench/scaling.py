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

from tests.bench.contenders import PARALLEL_RUNS
from tests.bench.cpu_time import children_seconds, processor_seconds
from tests.bench.slimjobs_contender import Slimjobs
from tests.bench.table import Row, at_most, print_table
from tests.bench.three_nodes import SLIMJOBS
from tests.bench.wrk import require_wrk, wrk
from tests.core.history.support.month import RECORDS_PER_RUN, write_month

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
    rows = []
    for what, cost, size in (
        ("a trigger, at the leader", _trigger_seconds, triggers),
        ("a run of `true`, in all processes", _run_seconds, runs),
        ("a replayed record", _record_seconds, records),
    ):
        with tempfile.TemporaryDirectory(dir=".") as folder:
            small, large = (1e6 * cost(Path(folder), count) for count in (size, 10 * size))
        shown = f"{small:,.1f} us and {large:,.1f} us: {large / small:.2f} times"
        rows.append(Row(f"{what}, of {size:,} and {10 * size:,}", shown, at_most(FLAT, large / small, "as much")))
    return rows


def _trigger_seconds(directory: Path, triggers: int) -> float:
    """The queue of three nodes grows to this length, and by up to a second's triggers more."""
    with Slimjobs(directory).accepting() as leader:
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
