"""Triggers and reads of the working tree beside release 0.8.0, each on three new nodes with 64 clients.

    python -m tests.bench.request_rates [ROUNDS [SECONDS]]

The builds take turns to go first. A response that is not 2xx voids the measurement. On a machine with other work, the
rates say little, so the leader's processor time for each request is shown too.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.contenders import in_rounds, ratio
from tests.bench.cpu_time import processor_seconds
from tests.bench.reads import CLIENTS, UNSHARED
from tests.bench.slimjobs_contender import BODY
from tests.bench.table import Row, at_least, print_table
from tests.bench.three_nodes import JOB, three_nodes
from tests.bench.wrk import HttpRequest, require_wrk, wrk
from tests.support.builds import EIGHTH_CODE, REPOSITORY, Build, extract_release, from_tree

TITLE: Final = f"Triggers and reads on three nodes with {CLIENTS} clients, beside release {EIGHTH_CODE}"

ROUNDS: Final = 4
SECONDS: Final = 3
QUEUED_RUNS: Final = 200

TRIGGERS: Final = "triggers"
EQUAL_READS: Final = "GET /job/{name}/{id}, equal requests"
DIFFERENT_READS: Final = "GET /job/{name}/{id}, different requests"
HISTORY_READS: Final = "GET /runs/{id}, different requests"
STATUS_READS: Final = "GET /runs/{id}/status"

REQUIRED: Final = {TRIGGERS: 1.3, EQUAL_READS: 2.5, DIFFERENT_READS: 1.5, HISTORY_READS: None, STATUS_READS: None}
"""How many times the release's rate each load must reach."""


class Result(NamedTuple):
    """The responses in a second, and the leader's processor seconds for each."""

    rate: float
    seconds: float


def main(rounds: int = ROUNDS, seconds: int = SECONDS) -> list[Row]:
    require_wrk()
    with tempfile.TemporaryDirectory() as folder:
        # Both builds start as new interpreters. A forked node would share its memory with this process.
        builds = [from_tree("current", REPOSITORY), extract_release(Path(folder), release=EIGHTH_CODE)]
        ours, released = in_rounds(builds, lambda build: _measure(build, seconds), rounds, "requests").values()
    rows = []
    for load in REQUIRED:
        rows += _compare(load, [each[load] for each in ours], [each[load] for each in released])
    return rows


def _measure(build: Build, seconds: int) -> Mapping[str, Result]:
    """Reads come first, so that both builds read from a queue of the same length."""
    with tempfile.TemporaryDirectory(dir=".") as folder, three_nodes(Path(folder), build=build) as nodes:
        leader = nodes.leader()
        term = leader.get("/cluster")["Term"]
        trigger = HttpRequest(leader.port, "POST", f"/job/{JOB}", BODY)
        trigger._replace(body="{}").send()  # it keeps the only slot
        runs = [trigger.send()["Id"] for _ in range(QUEUED_RUNS)]
        read = HttpRequest(leader.port, "GET", f"/job/{JOB}/{{id}}")

        def load(request: HttpRequest, ids: Sequence[str] = ()) -> Result:
            before = processor_seconds(leader.pid)
            result = wrk(request, CLIENTS, seconds, ids=ids)
            return Result(result.rate, (processor_seconds(leader.pid) - before) / result.responses)

        results = {
            EQUAL_READS: load(read, runs[-1:]),
            DIFFERENT_READS: load(read._replace(headers=UNSHARED), runs),
            HISTORY_READS: load(read._replace(path="/runs/{id}", headers=UNSHARED), runs),
            STATUS_READS: load(read._replace(path="/runs/{id}/status"), runs),
            TRIGGERS: load(trigger),
        }
        if leader.get("/cluster")["Term"] != term:
            raise RuntimeError(f"{build.name}: the measurement is void, since there was an election")
        return results


def _compare(load: str, ours: Sequence[Result], released: Sequence[Result]) -> list[Row]:
    our_rates, our_seconds = zip(*ours, strict=True)
    released_rates, released_seconds = zip(*released, strict=True)
    faster = ratio(our_rates, released_rates)
    cheaper = ratio(released_seconds, our_seconds)
    rates = f"{statistics.median(our_rates):,.0f} /s beside {statistics.median(released_rates):,.0f}"
    times = f"{1000 * statistics.median(our_seconds):.3f} ms beside {1000 * statistics.median(released_seconds):.3f}"
    required = REQUIRED[load]
    goal = "" if required is None else at_least(required, faster, "the rate")
    return [
        Row(load, f"{rates}: {faster:.2f} times", goal),
        Row("  the leader's processor time", f"{times}: {cheaper:.2f} times as cheap", ""),
    ]


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
