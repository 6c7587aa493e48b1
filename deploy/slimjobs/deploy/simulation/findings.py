"""What went wrong in a simulated period. Equal findings of a job are counted as one."""

from __future__ import annotations

import enum
from collections import defaultdict
from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.decide.runs.deadlines import START_DEADLINE_EXCEEDED
from slimjobs.eventlog.events.notifications import JobOverdue
from slimjobs.eventlog.events.record import Record
from slimjobs.eventlog.events.runs import FollowUpDropped, RunFailed
from slimjobs.eventlog.events.schedules import ScheduleSkipped, SkipReason
from slimjobs.projections.history.views import HistoryStatus

_TIMEOUTS: Final = ("DeadlineExceeded", START_DEADLINE_EXCEEDED)
_REJECTED: Final = "CreateRejected"


class FindingKind(enum.StrEnum):
    SKIPPED_INSTANT = "SkippedInstant"
    TIMED_OUT = "MissedDeadline"  # released before there was `DoneBy`
    WORK_LATE = "WorkLate"
    UNKNOWN_DURATION = "UnknownDuration"
    OVERDUE = "Overdue"
    DROPPED_FOLLOW_UP = "DroppedFollowUp"
    GROWING_QUEUE = "GrowingQueue"
    REPLACED_RUN = "ReplacedRun"


class Finding(msgspec.Struct, rename="pascal"):
    """Something that went wrong `count` times for a job. `first_at` (Unix ms) and `detail` describe the first time."""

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
    key: str
    """Its concurrency key, or empty."""
    schedule: str
    is_replaced: bool
    """Whether `ReplaceQueued` gave its place to a newer run."""

    @property
    def left_queue_at(self) -> int | None:
        return self.started_at or self.finished_at


class Findings:
    """Collects findings. Call `read_record` for every record of the period, and then `read_runs` for each job."""

    def __init__(self) -> None:
        self.rejections: set[str] = set()  # why the orchestrator cannot run some jobs
        self.discarding: set[str] = set()  # the jobs of which some work was skipped, dropped or rejected
        self.replaced: set[str] = set()  # the jobs of which `Replace` has deleted a run
        self._found: dict[tuple[FindingKind, str, str], Finding] = {}

    def in_order(self) -> list[Finding]:
        return sorted(self._found.values(), key=lambda each: (each.first_at, each.job))

    def read_record(self, record: Record) -> None:
        for event in record.events:
            if type(event) is ScheduleSkipped and event.reason is not SkipReason.PAUSED:
                self.discarding.add(event.job)
                detail = ": ".join(filter(None, (event.reason.value, event.detail)))
                self.add(
                    Finding(FindingKind.SKIPPED_INSTANT, event.job, event.count, event.first, detail), event.reason
                )
            elif type(event) is JobOverdue:
                detail = f"no success for {event.expect_success_seconds} s"
                self.add(Finding(FindingKind.OVERDUE, event.job, 1, record.at, detail))
            elif type(event) is FollowUpDropped:
                self.add(Finding(FindingKind.DROPPED_FOLLOW_UP, event.target, 1, record.at, event.detail))
                self.discarding.add(event.target)
            elif type(event) is RunFailed and event.reason == _REJECTED:
                self.rejections.add(event.detail)

    def read_runs(self, job: str, runs: Sequence[RunTimes]) -> None:
        """Add the findings in a job's runs, which must be oldest first."""
        by_schedule = defaultdict[str, list[RunTimes]](list)
        for run in runs:
            if run.reason in _TIMEOUTS and run.finished_at is not None:
                self.add(Finding(FindingKind.TIMED_OUT, job, 1, run.finished_at, run.reason), run.reason)
            if run.reason in (START_DEADLINE_EXCEEDED, _REJECTED):
                self.discarding.add(job)
            if run.schedule:
                by_schedule[run.schedule].append(run)
        for scheduled in by_schedule.values():
            self._read_deletions(job, scheduled)
        served = {run.key for run in runs if run.started_at}
        for run in runs:
            if run.is_replaced and run.finished_at and run.key not in served:
                detail = f"ReplaceQueued is set; no run with the key {run.key!r} started"
                self.add(Finding(FindingKind.REPLACED_RUN, job, 1, run.finished_at, detail), run.key)

    def _read_deletions(self, job: str, runs: Sequence[RunTimes]) -> None:
        """Add a finding if `Replace` has deleted more than half of a schedule's ended runs.

        Replacing some of them is intended. Nothing else deletes runs in a forecast.
        """
        ended = [run.finished_at for run in runs if run.finished_at]
        deleted = [run.finished_at for run in runs if run.finished_at and run.status is HistoryStatus.DELETED]
        if deleted:
            self.replaced.add(job)
        if 2 * len(deleted) > len(ended):
            detail = f"ConcurrencyPolicy is Replace; {len(ended) - len(deleted)} of {len(runs)} runs finished"
            self.add(Finding(FindingKind.REPLACED_RUN, job, len(deleted), deleted[0], detail))

    def add(self, finding: Finding, reason: str = "") -> None:
        first = self._found.setdefault((finding.kind, finding.job, reason), finding)
        if first is not finding:
            first.count += finding.count
