"""The definition of a piece of work.

A *piece of work* is a run with all its tries and retries, also those in a retry of its group. They form a tree by
`RetryOf`, whose root is the *first run*. The retry of a successful run begins a new piece, because its caller wants the
work done again.

`slimjobs.core.node.history.queries.retries` walks the same trees in SQL, for thousands of runs at once.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Mapping
from typing import Any

RunRecord = Mapping[str, Any]
"""A run as JSON. Only one that was read by its id, or listed with its result, has `Retries`."""

ReadRun = Callable[[str], RunRecord | None]
"""Finds a run by its id; None if the history lacks it, or the caller may not see it."""


class PieceOutcome(enum.StrEnum):
    """The outcome of a piece of work. `slimjobs schedule run --json` prints these values."""

    MISSED = "Missed"
    """It has no run."""
    FAILED = "Failed"
    SUCCEEDED = "Succeeded"
    UNFINISHED = "Unfinished"
    CANCELLED = "Cancelled"
    """Its run was cancelled, deleted or replaced."""
    UNKNOWN = "Unknown"
    """It may have been done."""


def outcome_of(run: RunRecord) -> PieceOutcome:
    """The outcome of this run alone, without its tries and retries."""
    if run["Status"] == "Succeeded":
        return PieceOutcome.SUCCEEDED
    if run["Reason"] == "OutcomeUnknown" or (run["Reason"] == "ClusterRecovered" and not run.get("Retried")):
        return PieceOutcome.UNKNOWN
    if run["Status"] == "Deleted" or run["Reason"] == "Cancelled" or "ReplacedBy" in run:
        return PieceOutcome.CANCELLED
    return PieceOutcome.FAILED if run["Status"] == "Failed" else PieceOutcome.UNFINISHED


def has_succeeded(run: RunRecord) -> bool:
    return outcome_of(run) is PieceOutcome.SUCCEEDED


def earlier_runs(run: RunRecord, read: ReadRun) -> Iterator[RunRecord]:
    """The runs that this one repeats, back to the first run of its piece or to the oldest that can be read."""
    while run["RetryOf"] and (original := read(run["RetryOf"])) is not None and not has_succeeded(original):
        yield (run := original)


def runs_of_piece(run: RunRecord, read: ReadRun) -> Iterator[RunRecord]:
    """All runs of this run's piece that can be read."""
    *_, first = run, *earlier_runs(run, read)
    pending = [first]
    while pending:
        yield (run := pending.pop())
        if not has_succeeded(run):
            pending += filter(None, map(read, run["Retries"]))
