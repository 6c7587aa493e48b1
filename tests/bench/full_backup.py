"""A full backup of a node with a long history, while a client triggers runs, and the recovery from it.

python -m tests.bench.full_backup [RUNS]      another size than that of `make bench`
"""

import http.client
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from tests.bench.table import Row, print_table
from tests.core.node.history.support.month import JOBS, NODE, write_month
from tests.support.nodes import SLIMJOBS, node, started
from tests.support.processes import environment

RUNS = 1_000_000
PAUSE_SECONDS = 0.01


def trigger_ms(connection):
    began = time.perf_counter()
    connection.request("POST", f"/job/{JOBS[0]}")
    with connection.getresponse() as response:
        assert response.status == 202, response.read()
        response.read()
    return 1000 * (time.perf_counter() - began)


def back_up(running, file):
    """The seconds that a backup takes, and how long each trigger waited meanwhile."""
    running.client.request("POST", f"/queues/{JOBS[0]}/pause")
    with closing(http.client.HTTPConnection("127.0.0.1", running.port)) as connection:
        trigger_ms(connection)
        began, waits = time.perf_counter(), []
        with started([*SLIMJOBS, "cluster", "backup", str(file), "--url", running.url]) as backup:
            while backup.poll() is None:
                waits.append(trigger_ms(connection))
                time.sleep(PAUSE_SECONDS)
            assert backup.returncode == 0, backup.stderr.read()
        return time.perf_counter() - began, waits


def recover(file, directory):
    began = time.perf_counter()
    command = [*SLIMJOBS, "cluster", "recover", "--from", file, "--directory", directory]
    subprocess.run(command, env=environment({}), stdout=subprocess.DEVNULL, check=True)
    return time.perf_counter() - began


def main(runs=RUNS):
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory, file = Path(folder) / "data", Path(folder) / "all.backup"
        write_month(directory, runs)
        settings = {"SlimData__Name": NODE, "SlimData__RetentionBytes": "100Gi"}
        with node(directory, {JOBS[0]: {"Command": ["/bin/true"]}}, **settings) as running:
            running.settle(3600)
            seconds, waits = back_up(running, file)
        return [
            Row(f"backup of {runs:,} runs", f"{seconds:.1f} s", "under 60 s for 1,000,000"),
            Row(f"the slowest of {len(waits):,} triggers meanwhile", f"{max(waits):.0f} ms", "under 100 ms"),
            Row("size of the file", f"{file.stat().st_size / runs:.0f} bytes a run", ""),
            Row("recovery", f"{recover(file, Path(folder) / 'recovered'):.1f} s", ""),
        ]


if __name__ == "__main__":
    print_table("A full backup", main(*map(int, sys.argv[1:])))
