"""How long it takes to read and to repeat a job's missing work, by command and over REST.

    python -m tests.bench.missing [ITEMS ...]

Scheduled items are ten days that a node has missed, for a tenth as many schedules with `CatchUpSeconds`. Triggered
items are failed runs, of which the list holds 10,000. The queue is paused, so a retry is timed until all is queued.
Meanwhile another caller asks for `/health`; its longest wait is about the node's longest turn.
"""

from __future__ import annotations

import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from slimjobs.client import Client
from tests.bench.cpu_time import processor_seconds
from tests.bench.served import served_node
from tests.bench.table import Row, print_table
from tests.support.builds import CURRENT
from tests.support.clocks import shifted_clock
from tests.support.nodes import Node, configuration
from tests.support.processes import until

TITLE: Final = "Missing work"
SIZES: Final = (100, 10_000, 100_000)
MAX_TRIGGERED: Final = 10_000
DAYS: Final = 10
PATIENCE_SECONDS: Final = 900

JOB: Final = {
    "Command": ["/bin/false"],
    "BackoffLimit": 0,
    "NumberParallelJob": 8,
    "CatchUpSeconds": 60,
    "Parameters": {"CUSTOMER": {"Shown": True}},
}
SETTINGS: Final = {
    "SlimFaas__JobsConfiguration": configuration({"report": JOB}),
    "SlimFaas__MaxSchedules": "1000000",
    "SlimFaas__MaxSchedulesPerJob": "1000000",
}


def main(*sizes: int) -> list[Row]:
    rows: list[Row] = []
    for items in sizes or SIZES:
        rows += _measure(f"{items:,} scheduled", items, _miss_days)
        if items <= MAX_TRIGGERED:
            rows += _measure(f"{items:,} triggered", items, _fail_runs)
    return rows


def _miss_days(node: Node, items: int) -> Mapping[str, str]:
    """Returns the settings with which the node starts again."""
    cron = f"0 {(datetime.now(UTC).hour + 12) % 24} * * *"
    client = Client(node.url, on_warning=lambda _: None)  # the window is short on purpose

    def subscribe(number: int) -> None:
        client.set_schedule("report", f"customer-{number}", cron, parameters={"CUSTOMER": str(number)})

    with ThreadPoolExecutor(16) as callers:
        list(callers.map(subscribe, range(items // DAYS)))
    return shifted_clock(DAYS * 86_400)


def _fail_runs(node: Node, items: int) -> Mapping[str, str]:
    for first in range(0, items, 1000):
        numbers = range(first, min(first + 1000, items))
        batch = [{"Name": "report", "Parameters": {"CUSTOMER": str(each)}} for each in numbers]
        Client(node.url).request("POST", "/jobs", batch)
    _until_missing(node, items)
    return {}


def _until_missing(node: Node, items: int) -> None:
    def has_all() -> bool:
        time.sleep(0.5)
        return bool(node.get("/missing?limit=1")["Total"] == items)

    until(has_all, f"{items} items are missing", PATIENCE_SECONDS)
    node.settle(PATIENCE_SECONDS)


def _measure(case: str, items: int, prepare: Callable[[Node, int], Mapping[str, str]]) -> Iterator[Row]:
    for actions in (_by_command, _over_rest):
        with tempfile.TemporaryDirectory(dir=".") as folder:
            with served_node(Path(folder), **SETTINGS) as node:
                settings = {**SETTINGS, **prepare(node, items)}
                Client(node.url).pause_queue("report")
            with served_node(Path(folder), **settings) as node:
                _until_missing(node, items)
                for name, action in actions(node.url).items():
                    with _timed(node) as result:
                        action()
                    yield Row(f"{case}: {name}", *result, "")
                assert node.get("/missing?limit=1")["UnderWay"] == items


def _by_command(url: str) -> Mapping[str, Callable[[], object]]:
    def command(line: str, code: int = 0) -> None:
        done = CURRENT.run(*line.split(), timeout=PATIENCE_SECONDS, SLIMJOBS_URL=url)
        assert done.returncode == code, done.stderr

    return {
        "slimjobs status": lambda: command("status", 1),
        "slimjobs missing": lambda: command("missing report"),
        "slimjobs retry --missing --dry-run": lambda: command("retry --missing report --dry-run"),
        "slimjobs retry --missing": lambda: command("retry --missing report --yes"),
    }


def _over_rest(url: str) -> Mapping[str, Callable[[], object]]:
    client = Client(url)
    return {
        "GET /attention": client.attention,
        "GET /jobs/overview": lambda: client.request("GET", "/jobs/overview"),
        "GET /missing, the first page": lambda: client.request("GET", "/missing?job=report"),
        "GET /missing, all pages": lambda: client.missing(job="report"),
        "POST /missing/retry, all parts": lambda: client.retry_missing(job="report"),
    }


@contextmanager
def _timed(node: Node) -> Iterator[list[str]]:
    """After the block, the list has its duration and the longest wait of another caller, as one text."""
    ended = threading.Event()
    client = Client(node.url)

    def longest_wait() -> float:
        longest = 0.0
        while not ended.wait(0.02):
            asked = time.perf_counter()
            b"".join(client.stream("/health"))
            longest = max(longest, time.perf_counter() - asked)
        return longest

    result: list[str] = []
    with ThreadPoolExecutor(1) as pool:
        wait = pool.submit(longest_wait)
        used = processor_seconds(node.pid)
        began = time.perf_counter()
        try:
            yield result
        finally:
            seconds = time.perf_counter() - began
            ended.set()
    used = processor_seconds(node.pid) - used
    waited_ms = 1000 * wait.result()
    result.append(f"{seconds:.2f} s, {used:.2f} s of the node's processor; others waited at most {waited_ms:.0f} ms")


if __name__ == "__main__":
    print_table(TITLE, main(*map(int, sys.argv[1:])))
