"""Finds the faults that there are now.

There may be 10,000, and a message names only a few. So the text of a fault is made only when it is needed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind, AttentionSeverity
from slimjobs.core.machine.attention.failures import Failures, failure_entry
from slimjobs.core.machine.attention.late_work import LateWork
from slimjobs.core.machine.attention.lateness import Lateness
from slimjobs.core.machine.attention.queues import job_entries, pool_entries
from slimjobs.core.machine.attention.remedies import Remedies
from slimjobs.core.machine.attention.schedules import missed_schedules, skip_entry
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.core.machine.requests.reads import visible_pools
from slimjobs.eventlog.events.faults import ReportedFault
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.runs.listing import existing_definitions
from slimjobs.projections.state import State
from slimjobs.projections.work.folds import failed_schedules, owing
from slimjobs.projections.work.outcomes import Outcome
from slimjobs.projections.work.owed import MISSED, Cause

RESTRICTION_MS: Final = 3_600_000
"""An operator's pause or limit is sent when it has lasted this long."""

_HELD_UP: Final = "the orchestrator holds it up"
"""The text in place of the orchestrator's own message, which may quote a variable."""


class Sighting(NamedTuple):
    """A fault that there is now. Times are Unix ms."""

    key: str
    kind: str
    job: str
    at: int
    """Orders the faults. If there are too many for a message, it names the latest."""
    describe: Callable[[], AttentionEntry]
    due_at: int | None = 0
    """When the fault may first be reported; None if that is unknown.

    Until then, the sighting only keeps an already reported fault from ending.
    """
    schedule: ScheduleId | None = None

    def is_due(self, now_ms: int) -> bool:
        return self.due_at is not None and self.due_at <= now_ms


def fault_key(kind: str, job: str = "", subject: str = "") -> str:
    return "/".join(filter(None, (kind, job, subject)))


def sighting_of(entry: AttentionEntry, due_at: int | None = 0) -> Sighting:
    """The sighting for an entry. Its key omits the run, so a job has at most one fault of each kind."""
    subject = entry.subject if entry.kind == AttentionKind.PROBLEM or not entry.job else ""
    key = fault_key(entry.kind, entry.job, subject)
    return Sighting(key, entry.kind, entry.job, entry.at or 0, lambda: entry, due_at)


def _not_ended(row: ReportedFault) -> Sighting:
    """A sighting that only keeps a reported fault from ending.

    It is ignored if a real sighting has the same key, so it must be yielded after that one.
    """
    entry = AttentionEntry(row.kind, AttentionSeverity.NOTICE, row.text, "", row.job)
    return Sighting(row.key, row.kind, row.job, 0, lambda: entry, None)


class WorkFaults:
    """The faults that follow from one state and the clock.

    `kept_since`: the history has the runs that ended since then (Unix ms).
    """

    def __init__(self, state: State, now_ms: int, kept_since: int) -> None:
        self._state = state
        self._now_ms = now_ms
        self._kept_since = kept_since
        self._remedies = Remedies(state, ADMINISTRATOR, kept_since)
        self._jobs = existing_definitions(state)
        self._of_jobs = [each for job in self._jobs for each in job_entries(state, job, ADMINISTRATOR, self._remedies)]

    def conditions(self) -> Iterator[AttentionEntry]:
        """The faults that often pass within a minute: images that cannot be pulled. `find` leaves them out."""
        return (each for each in self._of_jobs if each.kind == AttentionKind.IMAGE_NOT_PULLED)

    def find(
        self, holdups: Holdups, findings: Iterable[AttentionEntry], from_history: Iterable[AttentionEntry] | None
    ) -> Iterator[Sighting]:
        """The faults of jobs, schedules and pools, except `conditions`.

        `from_history` has the failures from before event level 6, and is None while they are unknown.
        """
        yield from self._restrictions()
        yield from (sighting_of(each) for each in self._of_jobs if each.kind == AttentionKind.JOB_OVERDUE)
        yield from self._failures(from_history)
        yield from self._skips()
        yield from self._late_work(holdups, findings)

    def _restrictions(self) -> Iterator[Sighting]:
        state = self._state
        tables = {
            AttentionKind.QUEUE_PAUSED.value: state.restrictions.pauses,
            AttentionKind.QUEUE_LIMITED.value: state.restrictions.limits,
            AttentionKind.POOL_PAUSED.value: state.pools.pauses,
        }
        pools = visible_pools(state, ADMINISTRATOR, with_holders=False) if state.pools.pauses else ()
        for entry in (*self._of_jobs, *pool_entries(pools, ADMINISTRATOR)):
            if entry.kind in tables:
                yield sighting_of(entry, tables[entry.kind][entry.job or entry.subject].since + RESTRICTION_MS)

    def _failures(self, from_history: Iterable[AttentionEntry] | None) -> Iterator[Sighting]:
        state, kind = self._state, AttentionKind.RUN_FAILED
        latest = dict(self._latest_failures())
        of_schedule = Failures(state, ADMINISTRATOR, self._kept_since).of_schedule
        for job in state.schedules.by_job if state.owed.by_id else ():
            failed = next(failed_schedules(state, job), None)
            if failed is not None and not (job in latest and self._is_final(latest[job])):
                latest.pop(job, None)
                yield Sighting(fault_key(kind, job), kind, job, failed[1].ended_at, partial(of_schedule, *failed))
        for job, outcome in latest.items():
            describe = partial(failure_entry, job, run_id_text(outcome.run), outcome.at)
            yield Sighting(fault_key(kind, job), kind, job, outcome.at, describe, self._due_at(job, outcome))
        yield from self._failures_from_history(from_history)

    def _latest_failures(self) -> Iterator[tuple[str, Outcome]]:
        """The name of each definition that has a failure within the retention period, with that failure."""
        for job in self._jobs:
            if (failure := self._state.work.of(job).failure) is not None and failure.at >= self._kept_since:
                yield job, failure

    def _is_final(self, outcome: Outcome) -> bool:
        """Whether no further try of a failed run is queued or active, for example because that try was cancelled."""
        following = outcome.requeued_as
        return following is None or not (following in self._state.queued or following in self._state.active)

    def _due_at(self, job: str, outcome: Outcome) -> int | None:
        """0 if the failure is to be reported now, otherwise None.

        It is not reported while a further try follows, or if it is reported under the name of its schedule's job.
        """
        failures = self._state.faults.failures.get(job)
        if failures is not None and failures.unreported:  # another run has failed for good
            return 0
        has_own_name = outcome.job != job and any(failed_schedules(self._state, outcome.job))
        return 0 if self._is_final(outcome) and not has_own_name else None

    def _failures_from_history(self, entries: Iterable[AttentionEntry] | None) -> Iterator[Sighting]:
        unknown = {job for job in self._jobs if not self._state.work.of(job).is_known}
        if entries is None:
            return (sighting_of(failure_entry(job, "", 0), None) for job in sorted(unknown))
        return (sighting_of(each) for each in entries if each.job in unknown and (each.at or 0) >= self._kept_since)

    def _skips(self) -> Iterator[Sighting]:
        state, kind = self._state, AttentionKind.SCHEDULE_SKIPPED
        keys: Mapping[ScheduleId | None, str] = {each.schedule: key for key, each in state.faults.by_key.items()}
        for schedule, skip in missed_schedules(state):
            key = keys.get(schedule.schedule) or fault_key(kind, schedule.job, schedule_id_text(schedule.schedule))
            describe = partial(skip_entry, state, schedule, skip, self._remedies)
            yield Sighting(key, kind, schedule.job, skip.instant, describe, schedule=schedule.schedule)
        # `GET /attention` hides a skip while a run that would settle it is under way. The alert must not end yet, since
        # that run may still fail or hang.
        for row in (each for each in state.faults.by_key.values() if each.ended_at is None):
            owed = None if row.schedule is None else state.owed.by_id.get(row.schedule)
            if row.schedule and owed and owed.has(*MISSED) and not state.schedules.by_id[row.schedule].is_paused:
                yield _not_ended(row)

    def _late_work(self, holdups: Holdups, findings: Iterable[AttentionEntry]) -> Iterator[Sighting]:
        state, kind = self._state, AttentionKind.WORK_LATE
        holdups = replace(holdups, reasons=tuple((run, _HELD_UP) for run, _ in holdups.reasons))
        work = LateWork(state, holdups, ADMINISTRATOR, self._now_ms, self._kept_since)
        late = {each.job: each for each in work.by_job((*findings, *self._of_jobs)) if each.is_fault}
        for job, each in late.items():
            yield Sighting(fault_key(kind, job), kind, job, each.since, partial(work.entry, each))
        reported = (each for each in state.faults.by_key.values() if each.kind == kind and each.ended_at is None)
        if hidden := [each for each in reported if each.job not in late]:
            # `GET /attention` hides late work that a restart, a pause or another fault explains. The alert must not end
            # while that work is still not done.
            without_outages = Lateness(state, Holdups(holdups.reasons), self._now_ms)
            still_late = {each.job for each in without_outages.find() if each.is_fault}
            for row in hidden:
                if row.job in still_late or self._is_restricted(row.job) or self._has_unmet_time(row.job):
                    yield _not_ended(row)

    def _has_unmet_time(self, job: str) -> bool:
        return any(owed.has(Cause.FAILED, *MISSED) for each, owed in owing(self._state, job) if not each.is_paused)

    def _is_restricted(self, job: str) -> bool:
        if (version := self._state.definition_for(job)) is None:
            return False
        queues = filter(None, map(self._state.queues.get, (version.name, *version.definition.group_of)))
        return any(each.operator_limit is not None or is_halted(self._state, each) for each in queues)
