"""Questions about an indexed archive that grew by a part each minute, at 10,000 runs a day.

python -m tests.bench.archive_questions [RUNS ...]      other sizes than those of `make bench`

Each question is a new process. It reads a directory, and each read or listing counts as one request to S3.
"""

import subprocess
import sys
import tempfile
from itertools import groupby
from pathlib import Path
from statistics import mean
from typing import NamedTuple

from slimjobs.core.audit.archive.stores import DirectoryStore
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.events.runs import run_id_text
from tests.bench.table import Row, print_table
from tests.core.audit.archive.support.archives import KEY
from tests.core.audit.archive.support.indexes import IndexedArchive
from tests.core.node.history.support.month import finished_runs

SIZES = (100_000, 1_000_000)
HOUR_MS = 3_600_000
MS_PER_RUN = 24 * HOUR_MS // 10_000

COUNTED = """
import atexit, sys, time
from slimjobs.core.audit.archive.stores import DirectoryStore
from slimjobs.deploy.entry import main
requests = []
def counted(method):
    return lambda *arguments: requests.append(None) or method(*arguments)
DirectoryStore.read, DirectoryStore.names = counted(DirectoryStore.read), counted(DirectoryStore.names)
peak = lambda: int(open("/proc/self/status").read().split("VmHWM:")[1].split()[0]) / 1024
atexit.register(lambda: print(time.process_time(), len(requests), peak(), file=sys.stderr))
main()
"""


class Cost(NamedTuple):
    seconds: float
    requests: float
    mebibytes: float

    def __str__(self):
        return f"{self.seconds:.2f} s, {self.requests:.0f} requests, {self.mebibytes:.0f} MiB"


class UnsyncedStore(DirectoryStore):
    """Writes months of parts in minutes, and counts their bytes."""

    size = 0

    def create(self, name, content):
        path = Path(self.location, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        self.size += path.write_bytes(content)
        return True


def run(*arguments):
    """The output of a command, and what it cost. The seconds are those of the processor."""
    result = subprocess.run([sys.executable, "-c", COUNTED, *map(str, arguments)], capture_output=True, check=True)
    return result.stdout, Cost(*map(float, result.stderr.split()[-3:]))


def measure_size(folder, runs):
    """The mean cost of each question, and the size of the index as a share of the archive's."""
    archive, sample = IndexedArchive([], UnsyncedStore(folder / "jobs"), UnsyncedStore(folder / "jobs.index")), []
    records = enumerate(finished_runs(1, runs, sample, EVENT_LEVEL, runs * MS_PER_RUN), 1)
    for _, of_minute in groupby(records, lambda each: each[1].at // 60_000):
        archive.log.records = [*archive.log.records[-1:], *of_minute]
        archive.copy(per_part=sys.maxsize)
    archive.add_index()
    KEY.save(folder / "key")
    end, source = archive.log.records[-1][1].at, ("--archive", folder / "jobs")
    ids = [run_id_text(each) for each in sample[len(sample) // 6 :: len(sample) // 3]]
    questions = {
        "show": [("show", each, *source) for each in ids],
        "explain": [("explain", each, *source) for each in ids],
        "prove": [("audit", "prove", folder / "jobs", each) for each in ids],
        "failures of 3 hours": [("history", "--failed", "--since", end - 3 * HOUR_MS, *source)],
        "replay in the last day": [("replay", "--at", end - hours * HOUR_MS, *source) for hours in (4, 10, 16, 22)],
    }
    costs = {}
    for name, commands in questions.items():
        samples = [run(*command, "--public-key", folder / "key.pub")[1] for command in commands]
        costs[name] = Cost(*map(mean, zip(*samples, strict=True)))
    return costs, archive.index.size / archive.store.size


def main(sizes=SIZES):
    rows, first = [], None
    for runs in sizes:
        with tempfile.TemporaryDirectory(dir=".") as folder:
            costs, share = measure_size(Path(folder), runs)
        first = first or costs
        for name, cost in costs.items():
            goal = "under 1.5 times" + ("; 1 s and under 50 requests" if name in ("show", "prove") else "")
            rows.append(Row(f"{runs:,} runs: {name}", f"{cost}; {cost.seconds / first[name].seconds:.2f} times", goal))
        rows.append(Row(f"{runs:,} runs: size of the index", f"{share:.0%} of the archive", "under 25%"))
    return rows


if __name__ == "__main__":
    print_table("Questions about an archive", main(tuple(map(int, sys.argv[1:])) or SIZES))
