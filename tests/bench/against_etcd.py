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

from tests.bench.bare_way import BareWay
from tests.bench.contenders import CALLERS, FAILOVER_CALLERS, KILLS, ROUNDS, Contender, Puts, Writer, in_rounds, ratio
from tests.bench.etcd import Etcd
from tests.bench.ours import OverHttp, Slimjobs
from tests.bench.processors import rate_allowed
from tests.bench.table import Row, fdatasync_p50_ms, judged

HTTP_CLIENTS: Final = 64
LIMIT: Final = f"of {len(os.sched_getaffinity(0))} processors a record takes, leader/followers/callers"

AS_FAST: Final = 2.0
"""The goal for the rate with many callers, as a multiple of etcd's."""

AS_SOON: Final = 0.9
"""The goal for the p50 of a single caller, as a multiple of etcd's."""

WRITES_AT_MOST: Final = 5.0
OVER_HTTP_AT_LEAST: Final = 0.25


class Disk:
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
        place = Path(folder)
        ours, etcd = Slimjobs(place), Etcd(place)
        return [
            *beside_the_disk(ours, place),
            *rates([ours, etcd]),
            *http_rates(OverHttp(place), etcd),
            *outages([ours, etcd], SIGKILL),
            *outages([ours, etcd], SIGSTOP),
        ]


def beside_the_disk(ours: Slimjobs, place: Path) -> list[Row]:
    """A commit on three nodes, as a multiple of a synced write at the same moment."""
    writers: list[Writer] = [ours, BareWay(place), Disk(place)]
    measured = in_rounds(writers, partial(_puts, 1), ROUNDS, "beside the disk")
    commits, ways, writes = ([each.p50_us for each in slices] for slices in measured.values())

    goal = f"at most {WRITES_AT_MOST:.0f} times"
    limit = f"for the way alone is {ratio(ways, writes):.1f}, and what decides is Python"

    def shown(taken: Sequence[float]) -> str:
        return f"{statistics.median(taken):,.0f} us = {ratio(taken, writes):.1f} times that"

    return [
        Row("fdatasync, p50", f"{statistics.median(writes):,.0f} us", ""),
        Row(f"{BareWay.name}, without a decision, p50", shown(ways), ""),
        Row(
            f"{ours.name}, one caller, p50",
            shown(commits),
            judged(goal, ratio(commits, writes) <= WRITES_AT_MOST, limit),
        ),
    ]


def http_rates(ours: OverHttp, etcd: Contender) -> list[Row]:
    """Triggers per second over HTTP, also as a share of etcd's puts with as many callers."""
    measured = in_rounds([ours, etcd], lambda each: each.puts(HTTP_CLIENTS).rate, ROUNDS, "HTTP")
    rate = statistics.median(measured[ours.name])
    part = ratio(measured[ours.name], measured[etcd.name])
    shown = f"{rate:,.0f} /s = {part:.2f} times etcd's puts"
    goal = f"at least {OVER_HTTP_AT_LEAST} times"
    limit = "for HTTP is served by the leader's one processor"
    return [Row(f"{ours.name}, {HTTP_CLIENTS} clients", shown, judged(goal, part >= OVER_HTTP_AT_LEAST, limit))]


def rates(contenders: Sequence[Contender]) -> list[Row]:
    """The rate of each contender, or its latency for a single caller, and the ratio to the last contender."""
    rows = []
    for callers in CALLERS:
        measured = in_rounds(contenders, partial(_puts, callers), ROUNDS, f"{callers} callers")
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
    if callers == 1:
        slower = ratio([each.p50_us for each in slices], [each.p50_us for each in last])
        limit = "for four turns of the leader and two of a follower are Python with cold caches"
        return judged(f"at most {AS_SOON} times the p50", slower <= AS_SOON, limit)
    faster = ratio([each.rate for each in slices], [each.rate for each in last])
    return judged(f"at least {AS_FAST:.0f} times the rate", faster >= AS_FAST, "for the processors are busy: see below")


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


def outages(contenders: Sequence[Contender], how: Signals) -> list[Row]:
    """How long no record is acknowledged after the leader was killed, or fell silent as on a lost machine."""
    measured = in_rounds(contenders, lambda each: each.outage_seconds(how), KILLS, how.name)
    what = f"{KILLS} times {how.name} to the leader under {FAILOVER_CALLERS} callers, to the next acknowledgement"
    last = measured[contenders[-1].name]
    rows = []
    for name, taken in measured.items():
        median, worst = statistics.median(taken), max(taken)
        sooner = median <= statistics.median(last) and worst <= max(last)
        has_goal = how is SIGKILL and taken is not last
        goal = judged("not above etcd's", sooner, "for an election takes that long") if has_goal else ""
        rows.append(Row(f"{name}, {what}", f"median {median:.2f} s, worst {worst:.2f} s", goal))
    return rows
