"""`slimjobs replay --what-if` on a month of runs: the speed and the peak memory of the whole command.

python -m tests.bench.what_if [RUNS ...]      other sizes than those of `make bench`
"""

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.bench.table import Row, print_table
from tests.core.node.history.support.month import JOBS, write_month
from tests.support.nodes import MEASURED

SIZES = (100_000, 1_000_000)


def measure_size(runs):
    configuration = {"Configurations": {job: {"Command": ["/bin/true"], "NumberParallelJob": 2} for job in JOBS}}
    with tempfile.TemporaryDirectory(dir=".") as folder:
        write_month(Path(folder), runs)
        command = [sys.executable, "-c", MEASURED, "replay", "--what-if", "-", "--directory", folder, "--json"]
        began = time.perf_counter()
        result = subprocess.run(command, input=json.dumps(configuration), capture_output=True, text=True, check=True)
        seconds = time.perf_counter() - began
    assert sum(job["Simulated"]["Admitted"] for job in json.loads(result.stdout)["Jobs"]) == runs
    return [
        Row(f"{runs:,} runs: read and simulated", f"{runs / seconds:,.0f} runs/s", "20,000"),
        Row(f"{runs:,} runs: peak memory", f"{int(result.stderr.split()[-1]) / 1024:.0f} MiB", "the same at any size"),
    ]


def main(sizes=SIZES):
    return [row for runs in sizes for row in measure_size(runs)]


if __name__ == "__main__":
    print_table("A month under another configuration", main([int(each) for each in sys.argv[1:]] or SIZES))
