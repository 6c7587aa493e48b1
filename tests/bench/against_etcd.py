"""Three nodes compared with three members of etcd: the rate of commits, and the outage after the leader's death."""

from __future__ import annotations

import os
import statistics
import tempfile
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from signal import SIGKILL, SIGSTOP, Signals
from typing import Final

from tests.bench.baseline import Baseline
from tests.bench.contenders import CALLERS, FAILOVER_CALLERS, KILLS, ROUNDS, Contender, Puts, Writer, in_rounds, ratio
from tests.bench.cpu_time import rate_allowed
from tests.bench.etcd import Etcd
from tests.bench.slimjobs_contender import Slimjobs
from tests.bench.table import Row, fdatasync_p50_ms, with_result

GOAL_CALLERS: Final = 64
SHORT_ROUNDS: Final = 3
SHORT_KILLS: Final = 5
LIMIT: Final = f"of {len(os.sched_getaffinity(0))} processors a record takes, leader/followers/callers"

GOAL_RATIO: Final = 0.25
"""The goal for the rate with `GOAL_CALLERS`, as a multiple of etcd's."""


class BareDisk:
    """The disk that all contenders write to, as a contender for a single caller."""

    name = "fdatasync"

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def puts(self, callers: int) -> Puts:
        """Small writes into a preallocated file, each synced."""
        p50_ms = fdatasync_p50_ms(self._directory)
        return Puts(rate=1000 / p50_ms, p50_us=1000 * p50_ms, p99_us=0.0, failed=0)


def main() -> list[Row]:
    with tempfile.TemporaryDirectory(dir=".") as folder:
        directory = Path(folder)
        ours, etcd = Slimjobs(directory), Etcd(directory)
        return [
            *beside_the_disk(ours, directory),
            *rates([ours, etcd]),
            *outages([ours, etcd], SIGKILL),
            *outages([ours, etcd], SIGSTOP),
        ]


def alone() -> list[Row]:
    """Three nodes without etcd, in about two minutes: the rate of each number of callers, and the outages."""
    with tempfile.TemporaryDirectory(dir=".") as folder:
        ours = [Slimjobs(Path(folder))]
        return [*rates(ours, SHORT_ROUNDS), *outages(ours, SIGKILL, SHORT_KILLS), *outages(ours, SIGSTOP, SHORT_KILLS)]


def beside_the_disk(ours: Slimjobs, directory: Path) -> list[Row]:
    """A trigger on three nodes, as a multiple of a synced write at the same moment."""
    writers: list[Writer] = [ours, Baseline(directory), BareDisk(directory)]
    measured = in_rounds(writers, partial(_puts, 1), ROUNDS, "beside the disk")
    commits, baselines, writes = ([each.p50_us for each in slices] for slices in measured.values())

    def shown(taken: Sequence[float]) -> str:
        return f"{statistics.median(taken):,.0f} us = {ratio(taken, writes):.1f} times that"

    return [
        Row("fdatasync, p50", f"{statistics.median(writes):,.0f} us", ""),
        Row(f"{Baseline.name}, without a decision, p50", shown(baselines), ""),
        Row(f"{ours.name}, one caller, p50", shown(commits), ""),
    ]


def rates(contenders: Sequence[Contender], rounds: int = ROUNDS) -> list[Row]:
    """The rate of each contender, or its latency for a single caller, and the ratio to the last contender."""
    rows = []
    for callers in CALLERS:
        measured = in_rounds(contenders, partial(_puts, callers), rounds, f"{callers} callers")
        what = f"{callers:,} callers" if callers > 1 else "one caller"
        last = measured[contenders[-1].name]
        rows += [
            Row(f"{name}, {what}", _shown(slices, last), _goal(callers, slices, last) if slices is not last else "")
            for name, slices in measured.items()
        ]
        if callers > 1:
            rows += [Row("  " + LIMIT, work_shown(slices), "") for slices in measured.values() if slices[0].work_us]
    return rows


def work_shown(slices: Sequence[Puts]) -> str:
    """The processor time per record, and the highest rate that it would allow."""
    callers, leader, *followers = map(statistics.median, zip(*(each.work_us for each in slices), strict=True))
    shown = "/".join(f"{each:.0f}" for each in (leader, *followers, callers))
    return f"{shown} us: at most {rate_allowed((callers, leader, *followers)):,.0f} /s with no processor ever idle"


def _goal(callers: int, slices: Sequence[Puts], last: Sequence[Puts]) -> str:
    if callers != GOAL_CALLERS:
        return ""
    part = ratio([each.rate for each in slices], [each.rate for each in last])
    limit = "for HTTP is served by the leader's one processor"
    return with_result(f"at least {GOAL_RATIO} times the rate", part >= GOAL_RATIO, limit)


def _puts(callers: int, contender: Writer) -> Puts:
    return contender.puts(callers)


def _shown(slices: Sequence[Puts], last: Sequence[Puts]) -> str:
    rate, p50_us, p99_us = (
        statistics.median(getattr(each, field) for each in slices) for field in ("rate", "p50_us", "p99_us")
    )
    text = f"{rate:,.0f} /s, p50 {p50_us:,.0f} us, p99 {p99_us:,.0f} us"
    if slices is last:
        return text
    more = ratio([each.rate for each in slices], [each.rate for each in last])
    slower = ratio([each.p50_us for each in slices], [each.p50_us for each in last])
    return f"{text} = {more:.2f} times the rate, {slower:.2f} times the p50"


def outages(contenders: Sequence[Contender], how: Signals, kills: int = KILLS) -> list[Row]:
    """How long no record is acknowledged after the leader was killed, or fell silent as on a lost machine."""
    measured = in_rounds(contenders, lambda each: each.outage_seconds(how), kills, how.name)
    what = f"{kills} times {how.name} to the leader under {FAILOVER_CALLERS} callers, to the next acknowledgement"
    last = measured[contenders[-1].name]
    rows = []
    for name, taken in measured.items():
        median, worst = statistics.median(taken), max(taken)
        sooner = median <= statistics.median(last) and worst <= max(last)
        has_goal = how is SIGKILL and taken is not last
        goal = with_result("not above etcd's", sooner, "for an election takes that long") if has_goal else ""
        rows.append(Row(f"{name}, {what}", f"median {median:.2f} s, worst {worst:.2f} s", goal))
    return rows
