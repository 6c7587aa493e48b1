"""How long nothing is acknowledged after the leader was killed or fell silent: three nodes beside three of etcd."""

from __future__ import annotations

import statistics
import tempfile
from collections.abc import Mapping, Sequence
from operator import methodcaller
from pathlib import Path
from signal import SIGKILL, SIGSTOP, Signals
from typing import Final

from tests.bench.contenders import ROUNDS, in_rounds
from tests.bench.etcd import Etcd
from tests.bench.slimjobs_contender import Slimjobs
from tests.bench.table import Row, with_result

CALLERS: Final = 64
SIGNALS: Final = (SIGKILL, SIGSTOP)


def main() -> list[Row]:
    rows = []
    with tempfile.TemporaryDirectory(dir=".") as folder:
        contenders = [Slimjobs(Path(folder)), Etcd(Path(folder))]
        for how in SIGNALS:
            seconds = in_rounds(contenders, methodcaller("outage_seconds", how, CALLERS), ROUNDS, how.name)
            rows += outage_rows(how, seconds)
    return rows


def outage_rows(how: Signals, seconds: Mapping[str, Sequence[float]]) -> list[Row]:
    """The median and the worst outage of each contender."""
    what = f"{how.name} to the leader under {CALLERS} callers, to the next acknowledgement"
    rows = []
    for name, taken in seconds.items():
        median, worst = statistics.median(taken), max(taken)
        sooner = median <= statistics.median(seconds[Etcd.name]) and worst <= max(seconds[Etcd.name])
        has_goal = how is SIGKILL and name != Etcd.name
        goal = with_result("not above etcd's", sooner, "for an election takes that long") if has_goal else ""
        rows.append(Row(f"{name}, {len(taken)} times {what}", f"median {median:.2f} s, worst {worst:.2f} s", goal))
    return rows
