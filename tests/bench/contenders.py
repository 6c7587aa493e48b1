"""What is compared: systems of three nodes on loopback that commit small records.

In each round every contender is measured once, right after the other, on new and empty nodes. Disks and machines
change their speed within seconds, so only results of the same round are compared. The median of the rounds counts.
"""

from __future__ import annotations

import statistics
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from signal import Signals
from typing import Final, Protocol, TypeVar

import msgspec

ROUNDS: Final = 5
CALLERS: Final = (1, 64, 1024)
SLICE_SECONDS: Final = 4.0
WARM_UP_SECONDS: Final = 1.0
PAYLOAD_BYTES: Final = 128
KILLS: Final = 20
FAILOVER_CALLERS: Final = 64
# A request that was lost with the leader is given up after this time, so that callers soon begin new ones. An etcd put
# would time out only after 7 s. With a timeout of a second, every caller would wait for a lost put, and all outages
# would be whole seconds.
REQUEST_TIMEOUT_SECONDS: Final = 0.1

Measured = TypeVar("Measured")
W = TypeVar("W", bound="Writer")


class Puts(msgspec.Struct, frozen=True):
    """What the callers saw after the warm-up. Each had one record in progress at a time."""

    rate: float  # acknowledged records per second
    p50_us: float
    p99_us: float
    failed: int
    work_us: tuple[float, ...] = ()  # processor time per record of each process, if it was measured


class Writer(Protocol):
    """A system to which small records can be written."""

    @property
    def name(self) -> str:
        """Its name in the table."""

    def puts(self, callers: int) -> Puts:
        """Measure this many concurrent callers, each of which writes durable records of PAYLOAD_BYTES."""


class Contender(Writer, Protocol):
    """Three nodes that commit records through their leader. Neither they nor their callers run in this process."""

    def outage_seconds(self, how: Signals) -> float:
        """Send the leader SIGKILL or SIGSTOP, under FAILOVER_CALLERS that know all three nodes.

        Returns the time from before the signal to the first acknowledgement of a record that was begun after the leader
        was certainly dead or stopped.
        """


def in_rounds(
    contenders: Sequence[W], measure: Callable[[W], Measured], rounds: int, what: str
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
