"""The faults that were reported to the webhooks with `Faults`, and the failures that are not reported yet."""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.faults import (
    FAULTS_LEVEL,
    GROWTH_LEVEL,
    OUTCOMES_LEVEL,
    FailedRun,
    FaultsChanged,
    ReportedFault,
    failure_key,
)
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.notifications.tables import SentValue

FAILING_JOBS_KEPT: Final = 300
"""The most job names whose last failure is kept.

There may be 10,000 names with a schedule, so the oldest failure is forgotten first.
"""


@added(FAULTS_LEVEL)
@added(7, "parameters", "unreported_since")
@added(8, "schedule", "triggered")
class JobFailures(msgspec.Struct, array_like=True, gc=False):
    """The last final failure under one job name, and how many failures no message has counted yet."""

    last: FailedRun
    unreported: int = 0
    parameters: tuple[SentValue, ...] = ()
    """The shown values of `last`."""
    unreported_since: int | None = None
    """When the first of the unreported failures happened; None if that is unknown."""
    schedule: ScheduleId | None = None
    """The schedule of `last`, if that has an alias."""
    triggered: int = 0
    """How many of the unreported failures were not of one of the job's schedules."""


@added(FAULTS_LEVEL)
@added(OUTCOMES_LEVEL, "noticed")
class ReportedFaults(msgspec.Struct, array_like=True):
    """`FaultsChanged` explains the fields that it sets. Times are Unix ms."""

    webhooks: tuple[str, ...] = ()
    """Empty while the leader has no webhook with `Faults`."""
    uninformed: tuple[str, ...] = ()
    """The webhooks for which a message was given up. They get all faults again once they accept requests."""
    by_key: dict[str, ReportedFault] = {}
    others: tuple[tuple[str, int], ...] = ()
    failures: dict[str, JobFailures] = {}
    """The failures by job name, oldest first.

    They are kept even without webhooks, so that the first message to a new webhook has the exit codes.
    """
    written_at: int = 0
    """When the last message was written."""
    reminded_at: int = 0
    noticed: tuple[str, ...] = ()

    def awaits_end(self, job: str, key: str) -> bool:
        """Whether a later message has to report the end of this fault."""
        row, failures = self.by_key.get(key), self.failures.get(job) if key == failure_key(job) else None
        return (row is not None and row.awaits_end) or (failures is not None and failures.unreported > 0)

    def add_failure(
        self,
        job: str,
        run: FailedRun,
        parameters: tuple[SentValue, ...],
        schedule: ScheduleId | None,
        level: int,
        *,
        is_triggered: bool,
    ) -> None:
        row = self.failures.pop(job, None) or JobFailures(run)
        row.last, row.parameters, row.schedule = run, parameters, schedule
        if self.webhooks:
            if level >= OUTCOMES_LEVEL and not row.unreported:
                row.unreported_since = run.ended_at
            elif row.unreported_since is not None:  # a failure can become final long after its end
                row.unreported_since = min(row.unreported_since, run.ended_at)
            row.unreported += 1
            if level >= GROWTH_LEVEL and is_triggered:
                row.triggered += 1
        self.failures[job] = row
        if len(self.failures) > FAILING_JOBS_KEPT:
            del self.failures[next(iter(self.failures))]

    def change(self, event: FaultsChanged) -> None:
        self.webhooks, self.others, self.reminded_at = event.webhooks, event.others, event.reminded_at
        self.noticed = event.noticed
        self.uninformed = tuple(each for each in self.uninformed if each in event.webhooks)
        for key in event.forgotten:
            del self.by_key[key]
        self.by_key.update((each.key, each) for each in event.changed)
        for job in event.counted:
            self.failures[job].unreported = self.failures[job].triggered = 0

    def note_message(self, webhooks: tuple[str, ...], written_at: int, follows_loss: bool) -> None:
        self.written_at = written_at
        if follows_loss:
            self.uninformed = tuple(each for each in self.uninformed if each not in webhooks)

    def note_loss(self, webhook: str) -> None:
        if webhook in self.webhooks and webhook not in self.uninformed:
            self.uninformed += (webhook,)

    def follow_edit(self, schedule: ScheduleId, successor: ScheduleId) -> None:
        for key, fault in self.by_key.items():
            if fault.schedule == schedule:
                self.by_key[key] = replace(fault, schedule=successor)

    def rebase(self, at: int) -> None:
        """Clamp the times from which waits count, after a clock reset."""
        self.written_at, self.reminded_at = min(self.written_at, at), min(self.reminded_at, at)
        for key, fault in self.by_key.items():
            ended_at, peak_at = (each and min(each, at) for each in (fault.ended_at, fault.peak_at))
            self.by_key[key] = replace(fault, ended_at=ended_at, peak_at=peak_at)
        for each in self.failures.values():
            each.unreported_since = each.unreported_since and min(each.unreported_since, at)
