"""Cancelling a full queue and retrying its runs, with the default limits, while another caller triggers.

python -m tests.bench.bulk      only this part of `make bench`
"""

import threading
import time
from contextlib import contextmanager

from slimjobs.client import RequestRefused
from tests.bench.served import served_node
from tests.bench.table import Row, print_table, with_result
from tests.support.processes import memory_mib, until

QUEUED = 50_000
RETRIED = 10_000
BATCH = 100
PAUSE_SECONDS = 0.02
SETTLE_SECONDS = 120


@contextmanager
def other_triggers(node):
    """Yields the list that gets the duration of each trigger of another job, in ms."""
    taken, done, client = [], threading.Event(), node.client

    def trigger():
        while not done.wait(PAUSE_SECONDS):
            began = time.perf_counter()
            client.request("POST", "/job/stamp", {"DependsOn": ["absent"]})
            taken.append(1000 * (time.perf_counter() - began))

    thread = threading.Thread(target=trigger)
    thread.start()
    try:
        yield taken
    finally:
        done.set()
        thread.join()


def fill(client, job, count):
    """Queue runs, of which `RETRIED` have the argument 777, and wait until the history has them."""
    for at in range(0, count, BATCH):
        client.request("POST", "/jobs", [{"Name": job, "Args": ["42"] if at >= RETRIED else ["777"]}] * BATCH)
    until_history_is_current(client)


def until_history_is_current(client):
    """After many writes, the history may be further behind than one query waits for."""

    def responds():
        try:
            client.request("GET", "/runs?limit=1")
        except RequestRefused as refused:
            if not refused.is_temporary:
                raise
            return False
        return True

    until(responds, "the history has caught up", 120)


def timed(node, target):
    """The count of a bulk request, its seconds, and the longest that another trigger took meanwhile (ms)."""
    with other_triggers(node) as taken:
        began = time.perf_counter()
        count = node.client.request("POST", target).body["Count"]
        seconds = time.perf_counter() - began
    return count, seconds, max(taken, default=0.0)


def main():
    with served_node() as node:
        fill(node.client, "fibonacci", QUEUED)
        full = memory_mib(node.pid, "VmHWM")
        count, seconds, longest_ms = timed(node, "/runs/cancel?job=fibonacci")
        assert count == QUEUED
        node.settle(SETTLE_SECONDS)
        cancelled = memory_mib(node.pid, "VmHWM")
        node.until(lambda: not node.get("/runs?job=fibonacci&status=Pending,Running"), "all have ended", pause=0.1)
        count, retry_seconds, retry_longest_ms = timed(node, "/runs/retry?job=fibonacci&reason=Cancelled&q=777")
        assert count == RETRIED
        retried = memory_mib(node.pid, "VmHWM")
    return [
        Row(
            f"cancelling {QUEUED:,} queued runs",
            f"{seconds:.1f} s",
            with_result("under 2 s", seconds < 2, "each run is listed as ended, and then expires"),
        ),
        Row(
            "longest other trigger meanwhile",
            f"{longest_ms:.0f} ms",
            with_result("under 100 ms", longest_ms < 100, "it waits for a batch, and shares the CPU with the history"),
        ),
        Row(
            f"retrying {RETRIED:,} runs", f"{retry_seconds:.1f} s, longest other trigger {retry_longest_ms:.0f} ms", ""
        ),
        Row("most memory: queued, cancelled, retried", f"{full:.1f}, {cancelled:.1f}, {retried:.1f} MiB", "at most 74"),
    ]


if __name__ == "__main__":
    print_table("Many runs at once", main())
