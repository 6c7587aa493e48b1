"""slimjobs beside Nomad and etcd, through the HTTP interfaces that their users call.

    python -m tests.bench.side_by_side [ROUNDS]      with nomad on the PATH

All replicas and wrk share one network namespace, and the machine's processors. Every request goes to the leader.

What limits slimjobs:

- Many triggers: the leader runs on one processor, and spends most of its time on HTTP and in trio.
- One trigger: a commit passes through three processes and their disk threads. `baseline.py` measures these alone.
- Runs: admission, binding and end are committed one after the other, with three synced writes of the runner between
  them, so that a run is never started twice.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.baseline import baseline_p50_ms
from tests.bench.contenders import PAGE_SIZE, PARALLEL_RUNS, in_rounds, ratio
from tests.bench.cpu_time import processor_seconds
from tests.bench.etcd import Etcd
from tests.bench.loopback_only import call_isolated
from tests.bench.nomad import Nomad, require_nomad
from tests.bench.slimjobs_contender import Slimjobs
from tests.bench.table import Row, at_least, at_most, fdatasync_p50_ms, print_table
from tests.bench.wrk import require_wrk, wrk
from tests.cluster.binary import built
from tests.support.processes import memory_mib

TITLE: Final = "Three replicas over HTTP, beside Nomad and etcd"
ROUNDS: Final = 3
CLIENTS: Final = 64
MANY_CLIENTS: Final = 1024
WARM_UP_SECONDS: Final = 1
READ_SECONDS: Final = 2
WRITE_SECONDS: Final = 4
WARM_UP_RUNS: Final = 3 * PARALLEL_RUNS
RUNS_SECONDS: Final = 10


class Figure(NamedTuple):
    """What a row shows, the format of a value, and the bounds that we aim at for the ratio to Nomad's value."""

    what: str
    form: str
    at_least: float | None = None
    at_most: float | None = None


P50: Final = Figure("trigger, 1 client, p50", "{:.2f} ms", at_most=0.5)
RATE: Final = Figure(f"triggers, {CLIENTS} clients", "{:,.0f} /s", at_least=3)
P99: Final = Figure("  p99", "{:.0f} ms")
PROCESSOR: Final = Figure("  the leader's processor time for each", "{:,.0f} us")
MEMORY: Final = Figure("  the leader's resident memory afterwards", "{:.0f} MiB")
KEYED_RATE: Final = Figure(f"triggers with a new key each, {CLIENTS} clients", "{:,.0f} /s")
MANY_RATE: Final = Figure(f"triggers, {MANY_CLIENTS:,} clients", "{:,.0f} /s")
RUN_READS: Final = Figure(f"reads of one run, {CLIENTS} clients", "{:,.0f} /s")
PAGE_READS: Final = Figure(f"reads of a page of {PAGE_SIZE}, {CLIENTS} clients", "{:,.0f} /s")
PAGE_KIB: Final = Figure("  size of the response", "{:.0f} KiB")
RUNS: Final = Figure(f"runs of `true`, {PARALLEL_RUNS} at a time", "{:,.1f} /s", at_least=15)
FIGURES: Final = (P50, RATE, P99, PROCESSOR, MEMORY, KEYED_RATE, MANY_RATE, RUN_READS, PAGE_READS, PAGE_KIB)


def main(rounds: int = ROUNDS) -> list[Row]:
    require_wrk()
    require_nomad()
    built()  # compiling etcd needs the network
    with tempfile.TemporaryDirectory(dir=".") as folder:
        rows = call_isolated("tests.bench.side_by_side:measure", str(Path(folder).resolve()), rounds)
    return [Row(*row) for row in rows]


def measure(folder: str, rounds: int) -> list[Row]:
    """The part that runs in the network namespace."""
    directory = Path(folder)
    ours, nomad, etcd = Slimjobs(directory), Nomad(directory), Etcd(directory)
    requests = in_rounds([ours, nomad, etcd], _requests, rounds, "requests")
    runs = in_rounds([ours, nomad], _runs_per_second, rounds, "runs")
    return [
        *(compare(each, {name: [one[each] for one in all_] for name, all_ in requests.items()}) for each in FIGURES),
        compare(RUNS, runs),
        Row("fdatasync, p50", f"{fdatasync_p50_ms(directory):.2f} ms", ""),
        Row("a commit's I/O alone in Python, without HTTP, p50", f"{baseline_p50_ms(directory):.2f} ms", ""),
    ]


def _requests(contender: Slimjobs | Nomad | Etcd) -> Mapping[Figure, float]:
    with contender.accepting() as leader:
        # Reads come first, while all contenders hold equally many runs.
        run_reads = wrk(leader.read_run, CLIENTS, READ_SECONDS)
        page_reads = wrk(leader.read_page, CLIENTS, READ_SECONDS)
        wrk(leader.trigger, 1, WARM_UP_SECONDS)
        alone = wrk(leader.trigger, 1, WRITE_SECONDS)
        before = processor_seconds(leader.pid)
        together = wrk(leader.trigger, CLIENTS, WRITE_SECONDS)
        used, memory = processor_seconds(leader.pid) - before, memory_mib(leader.pid)
        keyed = wrk(leader.keyed_trigger, CLIENTS, WRITE_SECONDS)
        many = wrk(leader.trigger, MANY_CLIENTS, WRITE_SECONDS)
    return {
        P50: alone.p50_us / 1000,
        RATE: together.rate,
        P99: together.p99_us / 1000,
        PROCESSOR: 1e6 * used / together.responses,
        MEMORY: memory,
        KEYED_RATE: keyed.rate,
        MANY_RATE: many.rate,
        RUN_READS: run_reads.rate,
        PAGE_READS: page_reads.rate,
        PAGE_KIB: page_reads.bytes / page_reads.responses / 1024,
    }


def _runs_per_second(contender: Slimjobs | Nomad) -> float:
    """A warm-up shows how many runs take about `RUNS_SECONDS`. A longer queue would slow Nomad's schedulers down."""
    with contender.running() as job:
        runs = max(WARM_UP_RUNS, round(RUNS_SECONDS * WARM_UP_RUNS / job.complete(WARM_UP_RUNS)))
        return runs / job.complete(runs)


def compare(figure: Figure, values: Mapping[str, Sequence[float]]) -> Row:
    """The median of each contender's rounds. After each of the others stands the ratio of our value to it."""
    ratios = {name: ratio(values[Slimjobs.name], theirs) for name, theirs in values.items() if name != Slimjobs.name}
    cells = [
        f"{name} {figure.form.format(statistics.median(each))}" + (f" ({ratios[name]:.2f}x)" if name in ratios else "")
        for name, each in values.items()
    ]
    aim = ""
    if figure.at_least:
        aim = at_least(figure.at_least, ratios[Nomad.name], "Nomad's")
    elif figure.at_most:
        aim = at_most(figure.at_most, ratios[Nomad.name], "Nomad's")
    return Row(figure.what, "".join(cell.ljust(26) for cell in cells).rstrip(), aim)


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
