"""What output costs: memory with 32 MiB of it, a start with many stored outputs, and the speed of jobs.

python -m tests.bench.output
"""

from __future__ import annotations

import statistics
import tempfile
import time
import uuid
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final

from slimjobs.core.orchestrators.process.guard.output import TimedOutput
from slimjobs.core.orchestrators.process.outputs.directory import DAY_MS, STORE_NAME, UPKEEP_SECONDS, OutputFiles
from slimjobs.core.orchestrators.process.outputs.losses import OutputLosses
from slimjobs.core.orchestrators.process.outputs.store import OutputLabel, OutputStore, SizeLimit
from slimjobs.eventlog.storage.files import DirectoryOnDisk
from tests.bench.table import Row, at_least, at_most, print_table, with_result
from tests.support.builds import REPOSITORY, THIRD_CODE, Build, extract_release, from_tree
from tests.support.nodes import Node, configuration
from tests.support.processes import until

TITLE: Final = "Output"
ROUNDS: Final = 5
RUNS: Final = 1000
MIB: Final = 2**20
JOBS: Final = {
    "script": {"Command": ["sh", "-c"], "TtlSecondsAfterFinished": 1},
    "true": {"Command": ["/bin/true"], "TtlSecondsAfterFinished": 1, "NumberParallelJob": 16},
}
WORKING_TREE: Final = from_tree("current", REPOSITORY)
"""It starts like a release, with cached bytecode."""


def main() -> list[Row]:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        root = Path(folder).resolve()
        return [*_large_output(root), *(_start(root, count) for count in (1, 10_000, 100_000)), _short_runs(root)]


def _node(directory: Path, build: Build = WORKING_TREE) -> Node:
    settings = {"SlimData__Directory": str(directory), "SlimFaas__JobsConfiguration": configuration(JOBS)}
    return Node(settings, build=build)


def _peak_mib(node: Node) -> float:
    return int(Path(f"/proc/{node.pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024


def _processor_seconds(node: Node) -> float:
    return sum(map(int, Path(f"/proc/{node.pid}/stat").read_text().rpartition(")")[2].split()[11:13])) / 100


def _large_output(root: Path) -> Iterator[Row]:
    with _node(root / "large") as node:
        client, idle = node.client, _peak_mib(node)
        run = client.trigger("script", [f"base64 /dev/urandom | head -c {32 * MIB}"])
        assert sum(map(len, client.follow_logs(run))) == 32 * MIB
        until(lambda: not any((root / "large/runner/outputs").iterdir()), "the output is stored")
        assert sum(map(len, client.stream(f"/runs/{run.id}/logs"))) == 32 * MIB  # as for the dashboard's search
        assert len(client.logs(run, timestamps=True)) > 32 * MIB
        peak = _peak_mib(node)
        goal = with_result("within 76 MiB", peak <= 76, "memory")
        yield Row("32 MiB followed, stored and read twice", f"peak {peak:.1f} MiB, from {idle:.1f} MiB", goal)

        def seconds(redirection: str) -> float:
            script = f"a=$(date +%s%N); seq 3900000 {redirection}; echo $(($(date +%s%N) - a))"
            taken = int(client.logs(ended := client.wait(client.trigger("script", [script])), tail=1)) / 1e9
            until(lambda: not any((root / "large/runner/outputs").iterdir()), f"the output of {ended.id} is stored")
            return taken

        ratio = statistics.median(seconds("") / seconds(f"> {root}/file-{each}") for each in range(ROUNDS))
        yield Row("`seq` prints 30 MB", f"{ratio:.2f} times as long as with > file", at_most(2, ratio, "as long"))


def _start(root: Path, count: int) -> Row:
    with _node(directory := root / str(count)) as node:
        node.ready().stop()
    paths, expires_at = (root / f"{count}.text", root / f"{count}.times"), int(time.time() * 1000) + DAY_MS
    with closing(TimedOutput(*map(bytes, paths), MIB)) as output:
        output.write(b"imported 120 orders\n")
    losses, volume = OutputLosses(lambda: 0), DirectoryOnDisk(directory).volume
    with closing(OutputStore(directory / "runner" / STORE_NAME, losses, volume)) as store:
        labels = (OutputLabel(str(uuid.uuid4()), 1, f"job-{each % 1000}", expires_at) for each in range(count))
        files = OutputFiles(*paths)
        store.add(((label, files) for label in labels), SizeLimit(MIB, ""))
    with _node(directory) as node:
        seconds = _processor_seconds(node.ready())
        time.sleep(2 * UPKEEP_SECONDS)
        shown = f"{seconds:.2f} s of processor time, {_peak_mib(node):.1f} MiB; {store.size() / MIB:.1f} MiB on disk"
    return Row(f"a start with {count:,} stored", shown, "")


def _short_runs(root: Path) -> Row:
    def measure(build: Build, number: int) -> tuple[float, float]:
        with _node(root / f"{build.name}-{number}", build) as node:
            client, used, began = node.client, _processor_seconds(node), time.monotonic()
            created = client.request("POST", "/jobs", [{"Name": "true"}] * RUNS).body
            client.wait(f"true/{created[-1]['Id']}")
            return time.monotonic() - began, _processor_seconds(node) - used

    (root / "release").mkdir()
    release = extract_release(root / "release", release=THIRD_CODE)
    rounds = [(measure(release, each), measure(WORKING_TREE, each)) for each in range(ROUNDS)]
    rate = statistics.median(old[0] / new[0] for old, new in rounds)
    cost = statistics.median(new[1] / old[1] for old, new in rounds)
    shown = f"{rate:.2f} times the rate, {cost:.2f} times the node's processor time"
    return Row("runs of `true`, beside 0.3.0", shown, at_least(0.95, rate, "the rate"))


if __name__ == "__main__":
    print_table(TITLE, main())
