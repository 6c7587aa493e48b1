"""What is compared: systems of three replicas on loopback that sync every write.

In each round every contender is measured once, right after the other, on new and empty replicas. Disks and machines
change their speed within seconds, so only results of the same round are compared. The median of the rounds counts.
"""

from __future__ import annotations

import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple, Protocol

from tests.bench.wrk import HttpRequest

ROUNDS: Final = 5
PAYLOAD_BYTES: Final = 128
PAGE_SIZE: Final = 100
PARALLEL_RUNS: Final = 8
POLL_SECONDS: Final = 0.1
RUNS_TIMEOUT_SECONDS: Final = 600


class Named(Protocol):
    @property
    def name(self) -> str:
        """Its name in the table."""


class LeaderApi(NamedTuple):
    """The leader of replicas that accept runs but start none, and the requests to it. It has `PAGE_SIZE` runs."""

    pid: int
    trigger: HttpRequest
    keyed_trigger: HttpRequest
    read_run: HttpRequest
    read_page: HttpRequest


class RunsOfTrue(NamedTuple):
    """A job that runs `true`, `PARALLEL_RUNS` at a time: its trigger, and how many of its runs have succeeded."""

    trigger: HttpRequest
    succeeded: Callable[[], int]

    def complete(self, runs: int) -> float:
        """Trigger this many runs, one by one. Returns the seconds from the first trigger until all have succeeded."""
        wanted, started = self.succeeded() + runs, time.perf_counter()
        for _ in range(runs):
            self.trigger.send()
        while (missing := wanted - self.succeeded()) > 0:
            if time.perf_counter() - started > RUNS_TIMEOUT_SECONDS:
                raise TimeoutError(f"{missing} of {runs} runs have not succeeded within {RUNS_TIMEOUT_SECONDS} s")
            time.sleep(POLL_SECONDS)
        return time.perf_counter() - started


def in_rounds[Contender: Named, Measured](
    contenders: Sequence[Contender], measure: Callable[[Contender], Measured], rounds: int, what: str
) -> Mapping[str, list[Measured]]:
    """The results of each contender by name, one for each round. The order changes in every round."""
    measured: dict[str, list[Measured]] = {contender.name: [] for contender in contenders}
    for number in range(rounds):
        turn = number % len(contenders)
        for contender in [*contenders[turn:], *contenders[:turn]]:
            started = time.monotonic()
            measured[contender.name].append(measure(contender))
            taken = time.monotonic() - started
            print(f"  {what}, {number + 1}/{rounds}, {contender.name}: {taken:.0f} s", file=sys.stderr, flush=True)
    return measured


def ratio(ours: Sequence[float], theirs: Sequence[float]) -> float:
    """The median of the ratios in each round."""
    return statistics.median(one / other for one, other in zip(ours, theirs, strict=True))
