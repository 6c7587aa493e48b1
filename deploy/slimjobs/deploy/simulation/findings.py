"""What went wrong in a simulated period. Equal findings of a job are counted as one."""

from __future__ import annotations

import enum
import math
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.decide.runs.deadlines import START_DEADLINE_EXCEEDED
from slimjobs.eventlog.events.notifications import JobOverdue
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import FollowUpDropped
from slimjobs.eventlog.events.schedules import ScheduleSkipped, SkipReason
from slimjobs.projections.history.views import HistoryStatus

_MISSED_DEADLINES: Final = ("DeadlineExceeded", START_DEADLINE_EXCEEDED)
_QUARTERS: Final = 4


class FindingKind(enum.StrEnum):
    SKIPPED_INSTANT = "SkippedInstant"
    MISSED_DEADLINE = "MissedDeadline"
    OVERDUE = "Overdue"
    DROPPED_FOLLOW_UP = "DroppedFollowUp"
    GROWING_QUEUE = "GrowingQueue"


class Finding(msgspec.Struct, rename="pascal"):
    """`first_at` (Unix ms) and `detail` are those of its first occurrence."""

    kind: FindingKind
    job: str
    count: int
    first_at: int
    detail: str


class RunTimes(NamedTuple):
    """A run at the end of the period. Times are Unix ms, and None for what has not happened."""

    id: str
    status: HistoryStatus
    reason: str
    due_at: int
    started_at: int | None
    finished_at: int | None

    @property
    def left_queue_at(self) -> int | None:
        return self.started_at or self.finished_at


class Findings:
    """Give it every record of the period, and then the runs of each job."""

    def __init__(self) -> None:
        self._found: dict[tuple[FindingKind, str, str], Finding] = {}

    def in_order(self) -> list[Finding]:
        return sorted(self._found.values(), key=lambda each: (each.first_at, each.job))

    def read_record(self, record: Record) -> None:
        for event in record.events:
            if type(event) is ScheduleSkipped and event.reason is not SkipReason.PAUSED:
                detail = ": ".join(filter(None, (event.reason.value, event.detail)))
                self._add(
                    Finding(FindingKind.SKIPPED_INSTANT, event.job, event.count, event.first, detail), event.reason
                )
            elif type(event) is JobOverdue:
                detail = f"no success for {event.expect_success_seconds} s"
                self._add(Finding(FindingKind.OVERDUE, event.job, 1, record.at, detail))
            elif type(event) is FollowUpDropped:
                self._add(Finding(FindingKind.DROPPED_FOLLOW_UP, event.target, 1, record.at, event.detail))

    def read_runs(self, job: str, runs: Sequence[RunTimes], period: range) -> None:
        """`runs` are oldest first."""
        for run in runs:
            if run.reason in _MISSED_DEADLINES and run.finished_at is not None:
                self._add(Finding(FindingKind.MISSED_DEADLINE, job, 1, run.finished_at, run.reason), run.reason)
        if only_grows(runs, period):
            waited = [run for run in runs if run.left_queue_at != run.due_at]
            detail = f"ever longer waits; {sum(run.left_queue_at is None for run in runs)} still queued at the end"
            self._add(Finding(FindingKind.GROWING_QUEUE, job, 1, waited[0].due_at, detail))

    def _add(self, finding: Finding, reason: str = "") -> None:
        first = self._found.setdefault((finding.kind, finding.job, reason), finding)
        if first is not finding:
            first.count += finding.count


# The length of the queue would not tell: it takes days to show a job that is a minute too slow, and a nightly batch
# makes it long without any harm.
def only_grows(runs: Iterable[RunTimes], period: range) -> bool:
    """Whether runs became due in every quarter of the period, and their shortest wait rose from each to the next."""
    waits: list[list[float]] = [[] for _ in range(_QUARTERS)]
    for run in runs:
        if run.due_at in period:
            quarter = period.index(run.due_at) * _QUARTERS // len(period)
            waits[quarter].append((run.left_queue_at or math.inf) - run.due_at)
    return all(waits) and all(later > earlier or later == math.inf for earlier, later in pairwise(map(min, waits)))
