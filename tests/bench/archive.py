"""The signed archive: the speed, size and memory of the real commands, on a month of runs.

python -m tests.bench.archive [RUNS ...]      other sizes than those of `make bench`
"""

import json
import os
import sys
import tempfile
from pathlib import Path

from slimjobs.eventlog.events.runs import run_id_text
from tests.bench.archive_questions import run
from tests.bench.table import Row, print_table
from tests.core.node.history.support.month import write_month

SIZES = (100_000, 1_000_000)


def measure_size(runs):
    with tempfile.TemporaryDirectory(dir=".") as folder:
        data, archive, key = (Path(folder, name) for name in ("data", "archive", "key"))
        data.mkdir()
        sample = write_month(data, runs)
        run("audit", "keygen", key)
        summary, writing = run("archive", archive, "--key", key, "--directory", data, "--json")
        _, verifying = run("audit", "verify", archive, "--key", f"{key}.pub")
        proof, proving = run("audit", "prove", archive, run_id_text(sample[0]))
        lines = json.loads(summary)["Lines"]
        size = sum(os.path.getsize(path) for path in archive.glob("*/*/*"))
        index_size = sum(os.path.getsize(path) for path in Path(f"{archive}.index").glob("*/*/*/*/*"))
    rows = [
        Row(
            "archive",
            f"{lines / writing.seconds:,.0f} events/s, {writing.mebibytes:.0f} MiB",
            "at least 50,000; flat memory",
        ),
        Row(
            "verify",
            f"{lines / verifying.seconds:,.0f} events/s, {verifying.mebibytes:.0f} MiB",
            "at least 50,000; flat memory",
        ),
        Row("size", f"{size / runs:.0f} bytes a run, with {lines / runs:.1f} events", "at most 150"),
        Row("size of the index", f"{index_size / size:.0%} of the archive", "under 25%"),
        Row("proof", f"{len(proof) / 1024:.1f} KiB, in {proving.seconds:.1f} s", "under 16 KiB"),
    ]
    return [row._replace(what=f"{runs:,} runs: {row.what}") for row in rows]


def main(sizes=SIZES):
    return [row for runs in sizes for row in measure_size(runs)]


if __name__ == "__main__":
    print_table("The archive", main(tuple(map(int, sys.argv[1:])) or SIZES))
