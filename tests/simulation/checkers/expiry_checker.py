"""Checks that each ended run stays listed until its TTL ends, unless newer runs displace it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.events.cluster import ClockReset, DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunFailed, RunId, RunsExpired, RunSucceeded
from tests.simulation.checkers.invariants import CheckCounter, Invariant
from tests.simulation.engine.world import KEPT

TIMES_TO_LIVE: Final = (KEPT, KEPT, 0, 20, 60)
SHOWN_MS: Final = 10_000
"""The minimum time for which an ended run is listed, whatever its TTL."""


class ExpiryChecker:
    """At most `limit` ended runs are kept per job, in the order in which they ended, each with its expiry time.

    `is_space_short`: the volumes are small, so the oldest may also leave to free disk space.
    """

    def __init__(self, checked: CheckCounter, limit: int) -> None:
        self._checked = checked
        self._most = limit
        self.is_space_short = False
        self._versions: dict[int, tuple[str, Definition]] = {}
        self._accepted: dict[RunId, int] = {}
        self._kept: dict[str, dict[RunId, int]] = {}

    def read(self, record: Record) -> None:
        """Track ended runs, and check each expiry in the record."""
        for event in record.events:
            match event:
                case DefinitionDeclared(number, name, _, definition):
                    self._versions[number] = name, definition
                case RunEnqueued(run):
                    self._accepted[run] = event.definition
                case RunSucceeded(run) | RunFailed(run):
                    self._row_of(run)[run] = record.at + self._kept_ms(run)
                case ClockReset():
                    for row in self._kept.values():
                        row.update({run: min(until, record.at + self._kept_ms(run)) for run, until in row.items()})
                case RunDeleted(run):
                    self._row_of(run).pop(run, None)
                case RunsExpired(runs):
                    for run in runs:
                        self._leave(run, record.at, for_space=self.is_space_short and record.cause == "disk")

    def _kept_ms(self, run: RunId) -> int:
        return max(1000 * self._versions[self._accepted[run]][1].ttl_seconds_after_finished, SHOWN_MS)

    def _leave(self, run: RunId, at: int, *, for_space: bool) -> None:
        self._checked.count(Invariant.KEPT)
        row = self._row_of(run)
        oldest = (for_space or len(row) > self._most) and run == next(iter(row))
        until = row.pop(run)
        assert oldest or until <= at, f"{run.hex()} is forgotten {until - at} ms before its time"

    def _row_of(self, run: RunId) -> dict[RunId, int]:
        return self._kept.setdefault(self._versions[self._accepted[run]][0], {})

    def overdue(self, at: int) -> Iterator[RunId]:
        """The runs that should have expired before this time."""
        return (run for row in self._kept.values() for run, until in row.items() if until < at)
