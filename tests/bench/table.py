"""What all benchmarks share: the rows of the table, and the present speed of the disk."""

from __future__ import annotations

import statistics
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from slimjobs.deploy.demo.measurements import fdatasyncs


class Row(NamedTuple):
    """A row of the table: what was measured, the result, and the goal (empty if there is none)."""

    what: str
    measured: str
    goal: str


def with_result(goal: str, reached: bool, limit: str) -> str:
    """The goal, and whether it was reached. If not, `limit` says why."""
    return f"{goal}: reached" if reached else f"{goal}: NOT REACHED, {limit}"


def at_least(aim: float, ratio: float, of: str) -> str:
    """An aim for a ratio, and whether it was reached."""
    return f"at least {aim:g} times {of}: {'reached' if ratio >= aim else 'NOT REACHED'}"


def at_most(aim: float, ratio: float, of: str) -> str:
    return f"at most {aim:g} times {of}: {'reached' if ratio <= aim else 'NOT REACHED'}"


def fdatasync_p50_ms(directory: Path, count: int = 500) -> float:
    """The median time of this many fdatasyncs in this directory."""
    return 1000 * statistics.median(islice(fdatasyncs(directory), count))


def print_table(title: str, rows: list[Row]) -> None:
    widths = [max(len(row[column]) for row in rows) for column in range(3)]
    print(f"\n{title}")
    for row in rows:
        print("  " + "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip(), flush=True)
