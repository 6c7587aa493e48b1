"""Triggers and reads of the working tree beside release 0.8.0, each on three new nodes with 64 clients.

    python -m tests.bench.request_rates [ROUNDS [SECONDS]]

A virtual machine's speed can change by a fifth from one second to the next. So both clusters stay up, and each load
goes to one directly after the other, in many short rounds. The builds take turns to go first, and the result is the
median of the rounds' ratios. A response that is not 2xx voids the measurement.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from tests.bench.contenders import ratio
from tests.bench.cpu_time import processor_seconds
from tests.bench.reads import CLIENTS, UNSHARED
from tests.bench.slimjobs_contender import BODY
from tests.bench.table import Row, at_least, print_table
from tests.bench.three_nodes import JOB, three_nodes
from tests.bench.wrk import HttpRequest, require_wrk, wrk
from tests.support.builds import EIGHTH_CODE, REPOSITORY, Build, extract_release, from_tree
from tests.support.nodes import Node

TITLE: Final = f"Triggers and reads on three nodes with {CLIENTS} clients, beside release {EIGHTH_CODE}"

ROUNDS: Final = 12
SECONDS: Final = 2
QUEUED_RUNS: Final = 200
IDLE_SECONDS: Final = 0.1

TRIGGERS: Final = "triggers"
EQUAL_READS: Final = "GET /job/{name}/{id}, equal requests"
DIFFERENT_READS: Final = "GET /job/{name}/{id}, different requests"
HISTORY_READS: Final = "GET /runs/{id}, different requests"
STATUS_READS: Final = "GET /runs/{id}/status"

REQUIRED: Final = {EQUAL_READS: 2.5, DIFFERENT_READS: 1.5, HISTORY_READS: None, STATUS_READS: None, TRIGGERS: 1.3}
"""How many times the release's rate each load must reach. Reads come first, while the two queues are equally long."""


class Result(NamedTuple):
    """The responses in a second, and the leader's processor seconds for each."""

    rate: float
    seconds: float


class Loads:
    """The loads of one leader, which gets a queue of `QUEUED_RUNS` for them."""

    def __init__(self, leader: Node, seconds: int) -> None:
        self._pid = leader.pid
        self._seconds = seconds
        trigger = HttpRequest(leader.port, "POST", f"/job/{JOB}", BODY)
        trigger._replace(body="{}").send()  # it keeps the only slot
        runs = [trigger.send()["Id"] for _ in range(QUEUED_RUNS)]
        read = HttpRequest(leader.port, "GET", f"/job/{JOB}/{{id}}")
        self._requests = {
            EQUAL_READS: (read, runs[-1:]),
            DIFFERENT_READS: (read._replace(headers=UNSHARED), runs),
            HISTORY_READS: (read._replace(path="/runs/{id}", headers=UNSHARED), runs),
            STATUS_READS: (read._replace(path="/runs/{id}/status"), runs),
            TRIGGERS: (trigger, []),
        }

    def measure(self, load: str) -> Result:
        """Returns once the leader is idle again. The requests that wrk has left behind must not slow the next load."""
        request, ids = self._requests[load]
        before = processor_seconds(self._pid)
        result = wrk(request, CLIENTS, self._seconds, ids=ids)
        used = processor_seconds(self._pid) - before
        while self._is_busy():
            pass
        return Result(result.rate, used / result.responses)

    def _is_busy(self) -> bool:
        before = processor_seconds(self._pid)
        time.sleep(IDLE_SECONDS)
        return processor_seconds(self._pid) - before > IDLE_SECONDS / 4


def main(rounds: int = ROUNDS, seconds: int = SECONDS) -> list[Row]:
    require_wrk()
    rows = []
    # Both builds start as new interpreters. A forked node would share its memory with this process.
    with (
        tempfile.TemporaryDirectory() as folder,
        _cluster(from_tree("current", REPOSITORY), seconds) as ours,
        _cluster(extract_release(Path(folder), release=EIGHTH_CODE), seconds) as released,
    ):
        for load in REQUIRED:
            results: dict[Loads, list[Result]] = {ours: [], released: []}
            for number in range(rounds):
                for build in (released, ours) if number % 2 else (ours, released):
                    results[build].append(build.measure(load))
            rows += _compare(load, results[ours], results[released])
    return rows


@contextmanager
def _cluster(build: Build, seconds: int) -> Iterator[Loads]:
    with tempfile.TemporaryDirectory(dir=".") as folder, three_nodes(Path(folder), build=build) as nodes:
        leader = nodes.leader()
        term = leader.get("/cluster")["Term"]
        yield Loads(leader, seconds)
        if leader.get("/cluster")["Term"] != term:
            raise RuntimeError(f"{build.name}: the measurement is void, since there was an election")


def _compare(load: str, ours: Sequence[Result], released: Sequence[Result]) -> list[Row]:
    our_rates, our_seconds = zip(*ours, strict=True)
    released_rates, released_seconds = zip(*released, strict=True)
    faster = ratio(our_rates, released_rates)
    cheaper = ratio(released_seconds, our_seconds)
    rates = f"{statistics.median(our_rates):,.0f} /s beside {statistics.median(released_rates):,.0f}"
    times = f"{1000 * statistics.median(our_seconds):.3f} ms beside {1000 * statistics.median(released_seconds):.3f}"
    ratios = [one / other for one, other in zip(our_rates, released_rates, strict=True)]
    required = REQUIRED[load]
    goal = "" if required is None else at_least(required, faster, "the rate")
    return [
        Row(load, f"{rates}: {faster:.2f} times ({min(ratios):.2f} to {max(ratios):.2f})", goal),
        Row("  the leader's processor time", f"{times}: {cheaper:.2f} times as cheap", ""),
    ]


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
