"""`slimjobs logs --grep`: many small outputs, and a lot of text beside `zgrep`.

python -m tests.bench.output_search [RUNS MEGABYTES]      other sizes than 10,000 runs and 1,000 MB
"""

from __future__ import annotations

import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import batched
from pathlib import Path
from typing import Final

from tests.bench.table import Row, at_most, print_table, with_result
from tests.support.builds import REPOSITORY, from_tree
from tests.support.nodes import Node, configuration
from tests.support.processes import memory_mib, until

TITLE: Final = "Searching output"
ROUNDS: Final = 3
OUTPUT_MEGABYTES: Final = 25
JOBS: Final = {
    "small": {"Command": ["echo", "shipped order"], "TtlSecondsAfterFinished": 1, "NumberParallelJob": 16},
    "large": {"Command": ["cat"], "TtlSecondsAfterFinished": 1},
    "waiting": {"Command": ["true"]},
}
WORKING_TREE: Final = from_tree("current", REPOSITORY)


def main(runs: int = 10_000, megabytes: int = 1000) -> list[Row]:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        root = Path(folder).resolve()
        outputs = megabytes // OUTPUT_MEGABYTES
        store_outputs(root, runs, outputs)
        return measure(root, runs, outputs)


def _node(root: Path) -> Node:
    settings = {"SlimData__Directory": str(root / "data"), "SlimFaas__JobsConfiguration": configuration(JOBS)}
    return Node(settings, build=WORKING_TREE)


def store_outputs(root: Path, runs: int, outputs: int) -> None:
    _write_text(root / "text")
    subprocess.run(["gzip", "--keep", root / "text"], check=True)
    with _node(root) as node:
        client = node.ready(600).client
        for numbers in batched(range(runs), 1000, strict=False):
            created = client.request("POST", "/jobs", [{"Name": "small", "Args": [f"#{each}."]} for each in numbers])
            client.wait(created.body[-1]["Id"])
        for _ in range(outputs):
            client.wait(client.trigger("large", [str(root / "text")]))
        until(lambda: not any((node.directory / "runner/outputs").iterdir()), "the output is stored", 600, pause=0.5)
        node.stop()


def measure(root: Path, runs: int, outputs: int) -> list[Row]:
    """With a new node, whose peak of memory is then that of the searches."""
    with _node(root) as node:
        node.ready(600).settle(600)
        Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # forgets the peak of the start
        before = memory_mib(node.pid)
        rows = [*_small(node, runs), *_large(node, root / "text", outputs)]
        peak = memory_mib(node.pid, "VmHWM")
    goal = with_result("within 76 MiB", peak <= 76, "memory")
    return [*rows, Row("the node's memory", f"peak {peak:.1f} MiB, from {before:.1f} MiB", goal)]


def _small(node: Node, runs: int) -> Iterator[Row]:
    seconds, processor = _timed(node, _grep(node, "order #7.", "small"))
    goal = with_result("10,000 in 3 s", seconds * 10_000 / runs <= 3, "processor time")
    yield Row(f"{runs:,} stored outputs of one line", f"{seconds:.2f} s, {processor:.2f} s of processor time", goal)
    yield _beside_triggers(node, "these", _grep(node, "order #7.", "small"))


def _large(node: Node, text: Path, outputs: int) -> Iterator[Row]:
    for options in ((), ("-i",)):
        ours = _timed(node, _grep(node, "order 4711 ", "large", *options))
        theirs = _timed(node, ["zgrep", "-F", *options, "order 4711 ", *[f"{text}.gz"] * outputs])
        shown = f"{ours[0]:.2f} s, zgrep {theirs[0]:.2f} s; processor time {ours[1]:.2f} s, zgrep {theirs[1]:.2f} s"
        what = " ".join((f"{outputs * OUTPUT_MEGABYTES:,} MB", *options))
        yield Row(what, shown, at_most(2, ours[0] / theirs[0], "as long"))
    yield _beside_triggers(node, "this", _grep(node, "order 4711 ", "large"))


def _write_text(path: Path) -> None:
    """Lines as in a log, some with letters beyond ASCII. The last one matches."""
    chance = random.Random(1)
    with path.open("w", encoding="utf-8") as file:
        for number in range(OUTPUT_MEGABYTES * 1_000_000 // 100):
            name = "Müller" if number % 1000 == 0 else f"{chance.getrandbits(28):07x}"
            line = f"2026-03-01T02:{number // 6000:02}:{number // 100 % 60:02}Z INFO shipped order"
            file.write(
                f"{line} {chance.randrange(10**6, 10**7)} to {name} in {chance.randrange(999)} ms ".ljust(99, ".")
            )
            file.write("\n")
        file.write("shipped order 4711 at last\n")


def _grep(node: Node, *arguments: str) -> list[str]:
    return [*WORKING_TREE.program, "logs", "--url", node.url, "--grep", *arguments]


def _timed(node: Node, command: list[str]) -> tuple[float, float]:
    """The medians of a command's duration, and of the processor time that it and the node take."""

    def processor_seconds() -> float:
        ticks = Path(f"/proc/{node.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return sum(map(int, ticks)) / 100 + children.ru_utime + children.ru_stime

    durations, processor = [], []
    for _ in range(ROUNDS):
        began, used = time.monotonic(), processor_seconds()
        subprocess.run(command, check=True, capture_output=True)
        durations.append(time.monotonic() - began)
        processor.append(processor_seconds() - used)
    return statistics.median(durations), statistics.median(processor)


def _beside_triggers(node: Node, which: str, command: list[str]) -> Row:
    client = node.client
    client.pause_queue("waiting")

    def latencies(goes_on: Callable[[int], bool]) -> str:
        taken: list[float] = []
        while goes_on(len(taken)):
            began = time.monotonic()
            client.trigger("waiting")
            taken.append(1000 * (time.monotonic() - began))
            time.sleep(0.01)
        return f"median {statistics.median(taken):.1f} ms, p95 {statistics.quantiles(taken, n=20)[-1]:.1f} ms"

    alone = latencies(lambda count: count < 200)
    with ThreadPoolExecutor(1) as pool:
        searches = pool.submit(_timed, node, command)
        beside = latencies(lambda _: not searches.done())
        searches.result()
    client.cancel_runs(job="waiting")
    return Row(f"triggers during a search of {which}", f"{beside}; without it {alone}", "")


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
