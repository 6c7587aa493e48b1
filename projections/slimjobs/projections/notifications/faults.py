"""The faults that were reported to the webhooks with `Faults`, and the failures that are not reported yet."""

from __future__ import annotations

from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.faults import FAULTS_LEVEL, FailedRun, FaultsChanged, ReportedFault
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.notifications.tables import SentValue

FAILING_JOBS_KEPT: Final = 300
"""The most job names whose last failure is kept.

There may be 10,000 names with a schedule, so the oldest failure is forgotten first.
"""


@added(FAULTS_LEVEL)
@added(7, "parameters")
class JobFailures(msgspec.Struct, array_like=True, gc=False):
    """The last final failure under one job name, and how many failures no message has counted yet."""

    last: FailedRun
    unreported: int = 0
    parameters: tuple[SentValue, ...] = ()
    """The shown values of `last`."""


@added(FAULTS_LEVEL)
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

    def add_failure(self, job: str, run: FailedRun, parameters: tuple[SentValue, ...]) -> None:
        row = self.failures.pop(job, None) or JobFailures(run)
        self.failures[job] = JobFailures(run, row.unreported + bool(self.webhooks), parameters)
        if len(self.failures) > FAILING_JOBS_KEPT:
            del self.failures[next(iter(self.failures))]

    def change(self, event: FaultsChanged) -> None:
        self.webhooks, self.others, self.reminded_at = event.webhooks, event.others, event.reminded_at
        self.uninformed = tuple(each for each in self.uninformed if each in event.webhooks)
        for key in event.forgotten:
            del self.by_key[key]
        self.by_key.update((each.key, each) for each in event.changed)
        for job in event.counted:
            self.failures[job].unreported = 0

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
            self.by_key[key] = replace(fault, ended_at=fault.ended_at and min(fault.ended_at, at))
