"""Makes one sighting of all the failures of a job, and decides whether it may be sent yet.

`GET /attention` lists a failure at once. The alerts wait until it is *final*: no further try follows it, and no newer
run has replaced that try. Take a job with `Requeue` and one further try:

    09:00  a run fails, and its next try is queued  the sighting is not due
    09:10  that try fails too                       the sighting is due at once
"""

from __future__ import annotations

from functools import cache, lru_cache, partial
from math import inf
from typing import NamedTuple

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.sightings import (
    AT_ONCE,
    Sighting,
    fault_key,
    next_run_at,
    sighting_of,
    sighting_of_item,
)
from slimjobs.core.machine.attention.failures import Failures, failure_entry
from slimjobs.core.machine.attention.item import AttentionItem
from slimjobs.core.machine.attention.missing_times import count_of_job
from slimjobs.core.machine.stepping import UNLIMITED, at_once
from slimjobs.eventlog.events.faults import FailedRun, ReportedFault, failure_key
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.notifications.undone_folds import is_unfinished
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import window_ms
from slimjobs.projections.work.outcomes import Outcome
from slimjobs.projections.work.queries import failed_schedules


class FailingSchedules(NamedTuple):
    """The schedules of one job that have failed, and have not succeeded since."""

    total: int
    all_due_by: float
    """When each of them will have had a run that can end its failure (Unix ms); `inf` if one never will."""


class FailureSightings:
    """The sightings of the failures in one state."""

    def __init__(self, state: State, failures: Failures) -> None:
        self._state = state
        self._failures = failures
        self._failing_schedules = lru_cache(partial(_failing_schedules, state))

    def sighting_for(self, item: AttentionItem) -> Sighting | None:
        """A job may have two items: one for its last run, and one for its schedules. The result is None for one."""
        job = item.job
        failing = self._failing_schedules(job)
        last_run = self._failures.latest(job)
        is_item_of_schedules = item.schedule is not None
        if last_run is not None:
            should_name_schedule = self._should_name_schedule(job, last_run, failing.total)
            if is_item_of_schedules != should_name_schedule:
                return None  # the job's other item gets the sighting
        if is_item_of_schedules:
            describe = cache(partial(self._newest_failing_schedule, job))
            sighting = sighting_of_item(item)._replace(describe=describe)
        elif last_run is None:  # only the history knows this failure
            sighting = sighting_of_item(item)
        else:
            sighting = self._last_run_sighting(item, last_run)
        missing = at_once(count_of_job(self._state, job, UNLIMITED)) if failing.total else 0
        return sighting._replace(next_run_at=failing.all_due_by, failing_schedules=failing.total, missing_times=missing)

    def _should_name_schedule(self, job: str, last_run: Outcome, failing_count: int) -> bool:
        """Whether a message should name a failing schedule. Usually it names the job's last run instead."""
        row = self._state.faults.by_key.get(failure_key(job))
        if row is not None and row.ended_at is None and failing_count > reported_schedules(row):
            return True  # the fault is open already, so the news is that a further schedule fails
        return failing_count > 0 and not self._is_final(last_run)

    def _newest_failing_schedule(self, job: str) -> AttentionEntry:
        schedule, failure = self._failures.newest_failing_schedule(job)
        return self._failures.of_schedule(schedule, failure)

    def _last_run_sighting(self, item: AttentionItem, last_run: Outcome) -> Sighting:
        if not self._is_final(last_run):
            earlier = unreported_failure(self._state, item.job)
            if earlier is not None:
                return earlier  # an earlier failure is final, and must not wait for the tries of this run
        return sighting_of_item(item, AT_ONCE if self._is_due(item.job, last_run) else None)

    def _is_final(self, failure: Outcome) -> bool:
        state = self._state
        if is_unfinished(state, failure.requeued_as):
            return False
        waits_for_newer_run = state.deferred_failures.has_failure_of(failure.run)
        return not waits_for_newer_run

    def _is_due(self, job: str, last_run: Outcome) -> bool:
        faults = self._state.faults
        failures = faults.failures.get(job)
        if failures is not None and failures.unreported:
            return True  # the job has a final failure that no message has counted
        late_row = faults.by_key.get(fault_key(AttentionKind.WORK_LATE, job))
        if last_run.requeued_as is not None and late_row is not None and late_row.ended_at is None:
            return False  # the next try hung and was stopped. The open fault `WorkLate` already reports that
        # The run of an undeclared name is also the last run of `Default`. If a schedule of that name is failing, the
        # failure is sent under that name, and must not be sent twice.
        is_sent_under_other_name = last_run.job != job and any(failed_schedules(self._state, last_run.job))
        return self._is_final(last_run) and not is_sent_under_other_name


def unreported_failure(state: State, job: str) -> Sighting | None:
    """The job's last final failure, if no message has counted it. Another run may have ended since."""
    failures = state.faults.failures.get(job)
    if failures is None or not failures.unreported:
        return None
    run = failures.last
    entry = failure_entry(job, run.id, run.ended_at)
    return sighting_of(replace(entry, text=earlier_failure_text(run)))


def earlier_failure_text(run: FailedRun) -> str:
    """The text for a failed run that need not be the job's last run."""
    return f"a run failed at {utc_offset_seconds(run.ended_at)}"


def reported_schedules(row: ReportedFault) -> int:
    """How many failing schedules the recent messages about a job have counted.

    A row from before event level 8 has no such number. Messages then named a single failure, so that counts as one.
    """
    return 1 if row.failing_schedules is None else row.failing_schedules


def _failing_schedules(state: State, job: str) -> FailingSchedules:
    next_runs = [inf if window_ms(state, each) else next_run_at(each) for each, _ in failed_schedules(state, job)]
    return FailingSchedules(len(next_runs), max(next_runs, default=inf))
