"""Explains the longest wait of each job, from the history of a simulation.

A node reads the holders of a pool for each run that it explains. For a thousand jobs that wait for one pool, that
would read the same runs a thousand times. So the holders of each limit are read once here, for the whole period.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

import msgspec

from slimjobs.core.node.history.queries.conditions import ALL_ROWS, LAST_MS
from slimjobs.core.node.history.queries.details import run_waits
from slimjobs.core.node.history.queries.shared_waits import (
    FullPeriod,
    SlotHolder,
    SlotLimit,
    SlotUsage,
    SlotWait,
    full_periods,
    longest_periods,
)
from slimjobs.core.node.history.store.tables import LAST_SEQ, Tables
from slimjobs.deploy.simulation.findings import RunTimes
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.projections.history.rows import NO_TRIGGER, StoredTrigger
from slimjobs.projections.history.views import HistoryWait
from slimjobs.projections.runs.effective import effective
from slimjobs.projections.views import WhyKind


class LongestWait(msgspec.Struct, frozen=True, rename="pascal"):
    """When the run with the longest wait became due, and what held it back for most of that time."""

    since: int
    kind: WhyKind
    detail: str


def longest_waits(
    tables: Tables, runs_by_job: Mapping[str, Sequence[RunTimes]], end: int
) -> dict[str, LongestWait | None]:
    usage = _WholeUsage(tables)
    return {job: _longest_wait(usage, runs, end) for job, runs in runs_by_job.items()}


def _longest_wait(usage: _WholeUsage, runs: Sequence[RunTimes], end: int) -> LongestWait | None:
    """The longest wait among these runs, and its main cause.

    As in `JobFigures`, a run that is still queued counts, and one that ended in its queue does not.
    """
    counted = (run for run in runs if run.started_at or not run.finished_at)
    run = max(counted, key=lambda run: (run.started_at or end) - run.due_at, default=None)
    if run is None or (run.started_at or end) <= run.due_at or (run_id := parse_run_id(run.id)) is None:
        return None
    totals = Counter[tuple[WhyKind, str]]()
    for wait in usage.waits_of(run_id):
        totals[wait.kind, wait.detail] += max(0, (end if wait.until < 0 else wait.until) - max(wait.since, run.due_at))
    # Runs ahead in the queue are the cause only if there is no other, since something holds them back too.
    cause = max(+totals, key=lambda cause: (cause[0] is not WhyKind.AHEAD, totals[cause]), default=None)
    return None if cause is None else LongestWait(run.due_at, *cause)


class _WholeUsage(SlotUsage):
    """The usage of slots at all times, in a history in which no limit changes. Its waits do not name the holders."""

    def __init__(self, tables: Tables) -> None:
        super().__init__(tables, ALL_ROWS, 0, LAST_MS, 0)
        self._occupancies: dict[tuple[WhyKind, str, str | None], _Occupancy] = {}

    def waits_of(self, run: RunId) -> list[HistoryWait]:
        tables = self._tables
        [row] = tables.runs([run])
        [trigger] = tables.at(StoredTrigger, "triggers", [row.seq]) or [NO_TRIGGER]
        declared = tables.definition(row.definition)
        definition = None if declared is None else effective(declared.definition, trigger.overrides)
        return run_waits(tables, ALL_ROWS, row, trigger, definition, resets=(), usage_between=lambda *_: self)

    def waits(self, limit: SlotLimit, wait: SlotWait) -> Iterator[HistoryWait]:
        if (name := (limit.kind, limit.name, limit.key)) not in self._occupancies:
            holders, _ = self.holders(limit, LAST_SEQ)
            self._occupancies[name] = _Occupancy(limit, holders)
        occupancy = self._occupancies[name]
        for period in longest_periods(occupancy.full_between(wait.since, wait.until)):
            yield wait.during(period, limit.kind, occupancy.describe(period), ())


class _Occupancy:
    """When a limit was reached, and how many of its slots were taken at any time."""

    def __init__(self, limit: SlotLimit, holders: Sequence[SlotHolder]) -> None:
        self._limit = limit
        self._periods = list(full_periods(holders, limit.sizes, 0, LAST_MS))
        self._taken, self._holds = _Spans(holders), _Spans([each for each in holders if each.is_hold])

    def full_between(self, since: int, until: int) -> Iterator[FullPeriod]:
        first = bisect_right(self._periods, since, key=lambda each: each.until)
        end = bisect_left(self._periods, until, key=lambda each: each.since) if since < until else first
        return (
            FullPeriod(max(since, each.since), min(until, each.until), each.slots) for each in self._periods[first:end]
        )

    def describe(self, period: FullPeriod) -> str:
        since, holds = period.since, self._holds
        later_holds = holds.begun_by(period.until - 1) - holds.begun_by(since)
        return self._limit.describe(period.slots, self._taken.count_at(since), holds.count_at(since), later_holds)


class _Spans:
    """Counts holders by time."""

    def __init__(self, holders: Sequence[SlotHolder]) -> None:
        self._starts, self._ends = sorted(each.since for each in holders), sorted(each.until for each in holders)

    def begun_by(self, at: int) -> int:
        return bisect_right(self._starts, at)

    def count_at(self, at: int) -> int:
        return self.begun_by(at) - bisect_right(self._ends, at)
