"""The checks at the end of a demonstration, which compare two independent sources.

The service says how its runs ended. The jobs' processes have recorded their own starts and ends in a file.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec

Row = Mapping[str, Any]
Rows = Mapping[str, Row]
"""The runs as one node lists them, by id."""

FINAL_STATUSES: Final = frozenset({"Succeeded", "Failed"})


class ProcessCounts(msgspec.Struct, frozen=True):
    """How many processes of each run started, and how many reached their end, by run id."""

    began: Mapping[str, int]
    ended: Mapping[str, int]


def count_processes(lines: Sequence[str]) -> ProcessCounts:
    """Count the recorded lines. Each is a run's id and `began` or `ended`."""
    began: dict[str, int] = {}
    ended: dict[str, int] = {}
    for line in lines:
        run_id, _, event = line.partition(" ")
        counts = ended if event == "ended" else began
        counts[run_id] = counts.get(run_id, 0) + 1
    return ProcessCounts(began, ended)


def failed_checks(
    accepted: Collection[str], older: Collection[str], listed: Mapping[str, Rows], counts: ProcessCounts
) -> Iterator[str]:
    """All checks that failed, a line each.

    `accepted` are the runs of this demonstration. `older` are runs that it took over from one that was killed; since
    their runner was killed too, they may have more than one attempt. `listed` is the final list of each node.
    """
    for run_id in (*older, *accepted):
        rows = {node: rows.get(run_id) for node, rows in listed.items()}
        for node in (node for node, row in rows.items() if row is None):
            yield f"{run_id} was accepted, but {node} does not know it"
        known = [row for row in rows.values() if row is not None]
        if any(row != known[0] for row in known):
            yield f"{run_id} is not the same on every node"
        if known:
            yield from _check_run(run_id, known[0], counts, may_repeat=run_id in older)


def _check_run(run_id: str, row: Row, counts: ProcessCounts, *, may_repeat: bool) -> Iterator[str]:
    attempts, began, ended = row["Attempts"], counts.began.get(run_id, 0), counts.ended.get(run_id, 0)
    if row["Status"] != "Succeeded":
        yield f"{run_id} is {row['Status'].lower()} {row['Reason']}".rstrip()
    elif not ended:
        yield f"{run_id} is reported as succeeded, but none of its processes finished"
    if attempts > 1 and not may_repeat:
        yield f"{run_id} took {attempts} attempts"
    if began > attempts:
        yield f"{run_id} ran {began} times, in {attempts} attempts"
