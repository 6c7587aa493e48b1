"""The signed archive: the speed, size and memory of the real commands, on a month of runs.

python -m tests.bench.archive [RUNS ...]      other sizes than those of `make bench`
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from slimjobs.eventlog.events.runs import run_id_text
from tests.bench.table import Row, print_table
from tests.core.node.history.support.month import write_month
from tests.support.nodes import MEASURED

SIZES = (100_000, 1_000_000)


def run(*arguments):
    """The output of a command, its seconds, and its peak memory."""
    began = time.perf_counter()
    result = subprocess.run([sys.executable, "-c", MEASURED, *map(str, arguments)], capture_output=True, check=True)
    return result.stdout, time.perf_counter() - began, f"{int(result.stderr.split()[-1]) / 1024:.0f} MiB"


def measure_size(runs):
    with tempfile.TemporaryDirectory(dir=".") as folder:
        data, archive, key = (Path(folder, name) for name in ("data", "archive", "key"))
        data.mkdir()
        sample = write_month(data, runs)
        run("audit", "keygen", key)
        summary, writing, writing_peak = run("archive", archive, "--key", key, "--directory", data, "--json")
        _, verifying, verifying_peak = run("audit", "verify", archive, "--key", f"{key}.pub")
        proof, proving, _ = run("audit", "prove", archive, run_id_text(sample[0]))
        lines = json.loads(summary)["Lines"]
        size = sum(os.path.getsize(path) for path in archive.glob("*/*/*"))
    rows = [
        Row("archive", f"{lines / writing:,.0f} events/s, {writing_peak}", "at least 50,000; flat memory"),
        Row("verify", f"{lines / verifying:,.0f} events/s, {verifying_peak}", "at least 50,000; flat memory"),
        Row("size", f"{size / runs:.0f} bytes a run, with {lines / runs:.1f} events", "at most 150"),
        Row("proof", f"{len(proof) / 1024:.1f} KiB, in {proving:.1f} s", "under 16 KiB"),
    ]
    return [row._replace(what=f"{runs:,} runs: {row.what}") for row in rows]


def main(sizes=SIZES):
    return [row for runs in sizes for row in measure_size(runs)]


if __name__ == "__main__":
    print_table("The archive", main(tuple(map(int, sys.argv[1:])) or SIZES))
