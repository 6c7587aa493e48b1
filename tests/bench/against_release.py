"""The working tree beside the release, as whole commands: reading a log, the simulator, and the start of the CLI.

    python -m tests.bench.against_release [RUNS [SEEDS]]      other sizes than those of `make bench`

Both use this interpreter and its libraries, and have their bytecode cached.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
import timeit
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tests.bench.contenders import in_rounds, ratio
from tests.bench.served import served_node
from tests.bench.table import Row, at_least, print_table
from tests.core.node.history.support.month import RECORDS_PER_RUN, write_month
from tests.support.builds import CURRENT, FIRST_CODE, Build, extract_release, from_tree
from tests.support.nodes import SLIMJOBS
from tests.support.processes import environment

TITLE: Final = f"Beside release {FIRST_CODE.version}"
ROUNDS: Final = 3
RUNS: Final = 50_000
SEEDS: Final = 30
STARTS: Final = 7
READING_AIM: Final = 1
SIMULATOR_AIM: Final = 1


def main(runs: int = RUNS, seeds: int = SEEDS) -> list[Row]:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder).resolve()
        builds = [CURRENT, extract_release(directory / "release", "tests")]
        for build in builds:
            _run(build, [sys.executable, "-m", "compileall", "-q", "tests", *map(str, build.tree.glob("*/slimjobs"))])
            _run(build, [*from_tree(build.name, build.tree).program, "replay", "--help"])  # it checks its imports
        return [*_starts(builds), *_reading(builds, directory / "data", runs), *_simulator(builds, seeds)]


def _starts(builds: Sequence[Build]) -> list[Row]:
    rows = []
    with served_node() as node:
        node.client.request("POST", "/job/fibonacci")
        for first, *others in (["--version"], ["--help"], ["list", "fibonacci", f"--url={node.url}"]):
            ours, released = _seconds(builds, [first, *others], STARTS)
            now, before = (1000 * statistics.median(each) for each in (ours, released))
            shown = f"{now:.0f} ms beside {before:.0f}: {ratio(released, ours):.2f} times as fast"
            rows.append(Row(f"slimjobs {first}", shown, ""))
    return rows


def _reading(builds: Sequence[Build], data: Path, runs: int) -> list[Row]:
    """A log of whole runs at event level 1. It has no snapshot, so every record must be folded."""
    data.mkdir()
    write_month(data, runs, level=1, with_snapshot=False)
    records, rows = runs * RECORDS_PER_RUN, []
    for command in ("replay", "log verify"):
        ours, released = _seconds(builds, [*command.split(), f"--directory={data}"], 1)
        now, before = (records / statistics.median(each) for each in (ours, released))
        faster = ratio(released, ours)
        shown = f"{now:,.0f} records/s beside {before:,.0f}: {faster:.2f} times"
        rows.append(Row(f"slimjobs {command}, {records:,} records", shown, at_least(READING_AIM, faster, "as fast")))
    return rows


def _simulator(builds: Sequence[Build], seeds: int) -> list[Row]:
    """Each build's own simulator with its defaults. A seed draws other faults in each, so the work is shown too."""

    def rates(build: Build) -> tuple[float, ...]:
        started = time.perf_counter()
        summary = json.loads(_run(build, [sys.executable, "-m", "tests.simulation.run", f"--seeds={seeds}", "--json"]))
        seconds = time.perf_counter() - started
        return tuple(each / seconds for each in (seeds, summary["simulated_seconds"], summary["world"]["log entries"]))

    [ours], [released] = in_rounds(builds, rates, 1, "simulator").values()
    pairs = zip(ours, released, strict=True)
    shown = [f"{now:,.2f} /s beside {before:,.2f}: {now / before:.2f} times" for now, before in pairs]
    return [
        Row(f"simulator, {seeds} seeds", shown[0], at_least(SIMULATOR_AIM, ours[0] / released[0], "as fast")),
        Row("  simulated seconds", shown[1], ""),
        Row("  log entries", shown[2], ""),
    ]


def _seconds(builds: Sequence[Build], arguments: Sequence[str], repeats: int) -> list[list[float]]:
    """How long `slimjobs` takes with these arguments, for each build and round: the median of the repeats."""

    def median(build: Build) -> float:
        return statistics.median(timeit.repeat(lambda: _run(build, [*SLIMJOBS, *arguments]), number=1, repeat=repeats))

    return list(in_rounds(builds, median, ROUNDS, arguments[0]).values())


def _run(build: Build, command: Sequence[str]) -> str:
    """Run a command with the build's modules first on the path. Returns its output."""
    roots = os.pathsep.join(str(portion.parent) for portion in build.tree.glob("*/slimjobs"))
    variables = environment({"PYTHONPATH": roots, "PYTHONDONTWRITEBYTECODE": None})
    process = subprocess.run(command, cwd=build.tree, env=variables, capture_output=True, text=True, check=False)
    if process.returncode:
        raise RuntimeError(f"{build.name}: {command} failed:\n{process.stdout[-2000:]}{process.stderr[-2000:]}")
    return process.stdout


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
