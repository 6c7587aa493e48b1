"""The pause while a node takes a snapshot of many runs, as clients see it that trigger meanwhile."""

from __future__ import annotations

import statistics
import tempfile
import time
from pathlib import Path
from typing import Final

from tests.bench.contenders import ROUNDS
from tests.bench.served import served_node
from tests.bench.table import Row, with_result

QUEUED: Final = 100_000
BATCH: Final = 100
MORE: Final = 200
"""The entries between the last batch and the one that triggers the snapshot. As many follow after it."""

MAX_TRIGGERS: Final = 2_000
GOAL_MS: Final = 100


def main() -> list[Row]:
    pauses = [_longest_trigger_ms() for _ in range(ROUNDS)]
    median = statistics.median(pauses)
    goal = with_result(f"at most {GOAL_MS} ms", max(pauses) <= GOAL_MS, "for the state is encoded in one go")
    shown = f"median {median:.0f} ms, worst {max(pauses):.0f} ms"
    return [Row(f"longest trigger, a snapshot of {QUEUED:,} runs meanwhile", shown, goal)]


def _longest_trigger_ms() -> float:
    interval = {"SlimData__SnapshotIntervalEntries": str(QUEUED // BATCH + MORE)}
    with tempfile.TemporaryDirectory(dir=".") as directory, served_node(Path(directory) / "data", **interval) as node:
        client, taken, left = node.client, list[float](), MORE
        for _ in range(QUEUED // BATCH):
            client.request("POST", "/jobs", [{"Name": "fibonacci", "Args": ["42"]}] * BATCH)
        assert not _has_snapshot(Path(directory))
        while left:
            started = time.perf_counter()
            client.request("POST", "/job/fibonacci", {"Args": ["42"]})
            taken.append(time.perf_counter() - started)
            left -= _has_snapshot(Path(directory))
            assert len(taken) < MAX_TRIGGERS, "no snapshot was written"
    return 1000 * max(taken)


def _has_snapshot(directory: Path) -> bool:
    return any(directory.rglob("snapshot-*.snap"))
