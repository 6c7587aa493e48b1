"""The latency of an honest client's triggers, alternately with and without hostile clients beside it."""

from __future__ import annotations

import http.client
import json
import multiprocessing
import statistics
import time
from itertools import count, cycle
from typing import Final

from tests.bench.served import Served, served_node
from tests.bench.table import Row
from tests.http.hostile.support.crowd import BEHAVIOURS, connect_hostile, crowd, leave

ROUNDS: Final = 3
TRIGGERS: Final = 300  # in a round; the p99 is the third longest
SITTING: Final = 700
NEW_EACH_SECOND: Final = 50


def main() -> list[Row]:
    quiet: list[float] = []
    among: list[float] = []
    with served_node() as node:
        _triggers(node)
        before = node.rss_mib()
        for _ in range(ROUNDS):
            quiet.append(_p99_ms(_triggers(node)))
            with crowd(node.port, SITTING):
                among.append(_p99_ms(_among_newcomers(node)))
        grown = node.peak_mib() - before
    alone, beside = statistics.median(quiet), statistics.median(among)
    return [
        Row("a trigger, p99, nobody else", f"{alone:.2f} ms", ""),
        Row(
            f"the same among {SITTING} hostile clients and {NEW_EACH_SECOND} new ones a second",
            f"{beside:.2f} ms = {beside / alone:.1f} times",
            "at most 5 times",
        ),
        Row("memory, most ever beside before", f"{grown:.1f} MiB more", "at most 20"),
    ]


def _among_newcomers(node: Served) -> list[float]:
    process = multiprocessing.get_context("spawn").Process(target=_keep_coming, args=(node.port,), daemon=True)
    process.start()
    try:
        time.sleep(1.5)  # until the newcomers come, and the server has handled those that sit there
        return _triggers(node)
    finally:
        process.kill()
        process.join()


def _keep_coming(port: int) -> None:
    """A new hostile client every few milliseconds, each only for a moment."""
    for number, said in zip(count(), cycle(BEHAVIOURS.values()), strict=False):
        client = connect_hostile(port, number, said)
        time.sleep(1 / NEW_EACH_SECOND)
        leave(client)


def _triggers(node: Served) -> list[float]:
    """The milliseconds of each trigger, one after the other on one connection."""
    connection = http.client.HTTPConnection("127.0.0.1", node.port)
    taken = []
    for _ in range(TRIGGERS):
        begun = time.perf_counter()
        connection.request("POST", "/job/fibonacci", json.dumps({"Args": ["42"]}))
        answer = connection.getresponse()
        answer.read()
        taken.append(1000 * (time.perf_counter() - begun))
        assert answer.status == 202
    connection.close()
    return taken


def _p99_ms(taken: list[float]) -> float:
    return statistics.quantiles(taken, n=100)[98]
