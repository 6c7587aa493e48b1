"""Remembers what the alerts have reported, and counts the failures that they have not reported yet.

Alerts go to the webhooks that subscribe to `Faults`. The leader writes them (`core.machine.alerts`), and this data is
replicated so that a new leader neither repeats nor loses one. Take a job that begins to fail:

    09:00:00  a run fails for good               the job has one unreported failure
    09:00:03  another run fails                  it has two
    09:00:07  the leader logs `FaultsChanged`    the job's fault is remembered as reported, and the count is zero again
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import lru_cache
from typing import Final

import msgspec
from msgspec.structs import replace

from slimjobs.eventlog.events.faults import (
    FAULTS_LEVEL,
    GROWTH_LEVEL,
    OUTCOMES_LEVEL,
    TEAMS_LEVEL,
    FailedRun,
    FaultsChanged,
    ReportedFault,
    failure_key,
)
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.notifications.tables import SentValue
from slimjobs.projections.work.failed_runs import LIST_LEVEL

WARNING_KEPT_MS: Final = DAY_MS // 2
"""How long after its deadline an early warning is remembered. Tomorrow's deadline is news again."""

FAILING_JOBS_KEPT: Final = 300
"""The most job names whose last failure is kept.

There may be 10,000 names with a schedule, so the oldest failure is forgotten first.
"""


@lru_cache(maxsize=64, typed=True)
def _shared[T: Hashable](value: T) -> T:
    return value


@added(FAULTS_LEVEL)
@added(7, "parameters", "unreported_since")
@added(8, "schedule", "triggered")
@added(LIST_LEVEL, "follows_quiet_day")
class JobFailures(msgspec.Struct, array_like=True, gc=False):
    """The last final failure under one job name, and how many failures no message has counted yet."""

    last: FailedRun
    unreported: int = 0
    parameters: tuple[SentValue, ...] = ()
    """The values of the parameters of `last` that are declared with `Shown`."""
    unreported_since: int | None = None
    """When the first of the unreported failures happened; None if that is unknown."""
    schedule: ScheduleId | None = None
    """The schedule of `last`, if that has an alias."""
    triggered: int = 0
    """How many of the unreported failures were of runs that no schedule was waiting for, such as triggered ones."""
    follows_quiet_day: bool = False
    """One of the unreported failures came a day or more after the failure before it."""


@added(FAULTS_LEVEL)
@added(OUTCOMES_LEVEL, "noticed")
@added(TEAMS_LEVEL, "early_at", "warned")
class ReportedFaults(msgspec.Struct, array_like=True):
    """What the alerts have reported so far. The state has one of these. Times are Unix ms."""

    webhooks: tuple[str, ...] = ()
    """The webhooks that subscribe to `Faults`, as the leader has last logged them."""
    uninformed: tuple[str, ...] = ()
    """The webhooks that have missed an alert, because it was given up. They get all faults again once they work."""
    by_key: dict[str, ReportedFault] = {}
    """The reported faults, including those that have ended recently."""
    others: tuple[tuple[str, int], ...] = ()
    """For each kind of fault, how many more a release up to 0.11.0 has reported without giving them a row."""
    failures: dict[str, JobFailures] = {}
    """The failures by job name, oldest first.

    They are kept even without webhooks, so that the first message to a new webhook has the exit codes.
    """
    written_at: int = 0
    """When the last message was written."""
    reminded_at: int = 0
    """When the last message that listed everything was recorded. The daily message is due 24 hours later."""
    noticed: tuple[str, ...] = ()
    """The keys of the notices in the last daily message."""
    early_at: int = 0
    """When only some webhooks have had a daily message since `reminded_at`, because they had news."""

    @property
    def last_daily_at(self) -> int:
        return max(self.reminded_at, self.early_at)

    warned: tuple[tuple[str, int], ...] = ()
    """For each job with a recent early warning, the latest deadline that the warning has covered."""

    def awaits_end(self, job: str, key: str) -> bool:
        """Whether a later message has to report the end of this fault. Unreported failures count as a fault too."""
        reported = self.by_key.get(key)
        if reported is not None and reported.awaits_end:
            return True
        if key != failure_key(job):
            return False
        failures = self.failures.get(job)
        return failures is not None and failures.unreported > 0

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
        """Make `run` the job's last failure. If a webhook gets alerts, also count it as unreported."""
        before = self.failures.get(job)
        if before is None and len(self.failures) >= FAILING_JOBS_KEPT:  # its last one is older than all that are kept
            before = next(iter(self.failures.values()))
        follows_quiet_day = before is None or run.ended_at - before.last.ended_at >= DAY_MS
        row = self.failures.pop(job, None) or JobFailures(run)  # it is inserted again below, as the newest
        row.last = run
        row.parameters = parameters
        row.schedule = schedule
        if self.webhooks:
            if level >= OUTCOMES_LEVEL and not row.unreported:
                row.unreported_since = run.ended_at
            elif row.unreported_since is not None:  # a deferred failure can be older than those counted before it
                row.unreported_since = min(row.unreported_since, run.ended_at)
            row.unreported += 1
            if level >= GROWTH_LEVEL and is_triggered:
                row.triggered += 1
            if level >= LIST_LEVEL and follows_quiet_day:
                row.follows_quiet_day = True
        self.failures[job] = row
        if len(self.failures) > FAILING_JOBS_KEPT:
            oldest = next(iter(self.failures))
            del self.failures[oldest]

    def update(self, event: FaultsChanged) -> None:
        """Remember what the leader has just reported."""
        self.webhooks = event.webhooks
        self.others = event.others
        self.reminded_at = event.reminded_at
        self.noticed = event.noticed
        self.early_at = event.early_at
        if event.warned:
            recent = {job: at for job, at in self.warned if at + WARNING_KEPT_MS > self.written_at}
            self.warned = tuple((recent | dict(event.warned)).items())
        self.uninformed = tuple(each for each in self.uninformed if each in event.webhooks)
        for key in event.forgotten:
            del self.by_key[key]
        if event.forgotten and not self.by_key:
            self.by_key = {}  # an emptied dict would keep its memory
        for row in event.changed:
            self.put_row(row)
        for job in event.counted:
            self.failures[job].unreported = 0
            self.failures[job].triggered = 0
            self.failures[job].follows_quiet_day = False

    def put_row(self, row: ReportedFault) -> None:
        """There may be 10,000 rows, so they share the values that most have in common."""
        heard_by = row.heard_by and _shared(row.heard_by)
        self.by_key[row.key] = replace(row, kind=_shared(row.kind), heard_by=heard_by)

    def note_message(self, webhooks: tuple[str, ...], written_at: int, follows_loss: bool) -> None:
        """Note an alert for these webhooks. If it `follows_loss`, it lists all faults again after a missed alert."""
        self.written_at = written_at
        if follows_loss:
            self.uninformed = tuple(each for each in self.uninformed if each not in webhooks)

    def note_loss(self, webhook: str) -> None:
        """Note that an alert for this webhook was given up."""
        if webhook in self.webhooks and webhook not in self.uninformed:
            self.uninformed += (webhook,)

    def follow_edit(self, job: str, schedule: ScheduleId, successor: ScheduleId, level: int) -> None:
        """Point the faults of an edited schedule to its new id. Older releases had further ones than the job's."""
        for key in (failure_key(job),) if level >= TEAMS_LEVEL else self.by_key:
            fault = self.by_key.get(key)
            if fault is not None and fault.schedule == schedule:
                self.by_key[key] = replace(fault, schedule=successor)

    def rebase(self, at: int) -> None:
        """Clamp the times from which waits count, after a clock reset."""
        self.written_at = min(self.written_at, at)
        self.reminded_at = min(self.reminded_at, at)
        self.early_at = min(self.early_at, at)
        self.warned = tuple((job, deadline) for job, deadline in self.warned if deadline <= at)
        for key, fault in self.by_key.items():
            ended_at = fault.ended_at and min(fault.ended_at, at)
            peak_at = fault.peak_at and min(fault.peak_at, at)
            seen_at = min(fault.seen_at, at)
            deadline = fault.deadline and min(fault.deadline, at)
            self.by_key[key] = replace(fault, ended_at=ended_at, peak_at=peak_at, seen_at=seen_at, deadline=deadline)
        for failures in self.failures.values():
            failures.unreported_since = failures.unreported_since and min(failures.unreported_since, at)
