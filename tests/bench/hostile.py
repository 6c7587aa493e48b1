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
from tests.http.hostile.support.clients import BEHAVIOURS, connect_hostile, hostile_clients, leave

ROUNDS: Final = 3
TRIGGERS: Final = 300  # in a round; the p99 is the third longest
IDLE_CLIENTS: Final = 700
NEW_EACH_SECOND: Final = 50


def main() -> list[Row]:
    quiet: list[float] = []
    with_hostile: list[float] = []
    with served_node() as node:
        _triggers(node)
        before = node.rss_mib()
        for _ in range(ROUNDS):
            quiet.append(_p99_ms(_triggers(node)))
            with hostile_clients(node.port, IDLE_CLIENTS):
                with_hostile.append(_p99_ms(_triggers_during_connects(node)))
        grown = node.peak_mib() - before
    alone, beside = statistics.median(quiet), statistics.median(with_hostile)
    return [
        Row("a trigger, p99, no other clients", f"{alone:.2f} ms", ""),
        Row(
            f"the same among {IDLE_CLIENTS} hostile clients and {NEW_EACH_SECOND} new ones a second",
            f"{beside:.2f} ms = {beside / alone:.1f} times",
            "at most 5 times",
        ),
        Row("memory, most ever beside before", f"{grown:.1f} MiB more", "at most 20"),
    ]


def _triggers_during_connects(node: Served) -> list[float]:
    process = multiprocessing.get_context("spawn").Process(target=_connect_forever, args=(node.port,), daemon=True)
    process.start()
    try:
        time.sleep(1.5)  # until new clients connect, and the server has accepted the idle ones
        return _triggers(node)
    finally:
        process.kill()
        process.join()


def _connect_forever(port: int) -> None:
    """A new hostile client every few milliseconds, each only for a moment."""
    for number, payload in zip(count(), cycle(BEHAVIOURS.values()), strict=False):
        client = connect_hostile(port, number, payload)
        time.sleep(1 / NEW_EACH_SECOND)
        leave(client)


def _triggers(node: Served) -> list[float]:
    """The milliseconds of each trigger, one after the other on one connection."""
    connection = http.client.HTTPConnection("127.0.0.1", node.port)
    taken = []
    for _ in range(TRIGGERS):
        started = time.perf_counter()
        connection.request("POST", "/job/fibonacci", json.dumps({"Args": ["42"]}))
        response = connection.getresponse()
        response.read()
        taken.append(1000 * (time.perf_counter() - started))
        assert response.status == 202
    connection.close()
    return taken


def _p99_ms(taken: list[float]) -> float:
    return statistics.quantiles(taken, n=100)[98]
