"""Says how many of a job's schedules are in trouble, and how to make up for all of them.

A job has one entry for its failures. If the reports of 37 customers fail, that entry names a single run. What is found
here adds the 37, and a command for the days that they owe.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import date
from typing import Final, TypeVar

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.decide import access
from slimjobs.core.machine.attention import missing_times
from slimjobs.core.machine.attention.failures import Failures
from slimjobs.core.machine.attention.late_times import has_settling_run
from slimjobs.core.machine.attention.missing_times import MissingTimes, period_command, possible_days
from slimjobs.core.machine.attention.pace import DAY_MS
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps, remaining_schedules
from slimjobs.eventlog.events.faults import Fault
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.projections.schedules import ledger
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work import skipped_times
from slimjobs.projections.work.unmet import MISSING

SETTLED_MISS_MS: Final = DAY_MS
"""A settled skip or failure that is so close to the owed times is taken to be from the same incident."""

OF_OWED_TIMES: Final = frozenset(
    {AttentionKind.RUN_FAILED, AttentionKind.SCHEDULE_SKIPPED, AttentionKind.WORK_LATE, AttentionKind.JOB_OVERDUE}
)
"""The kinds of fault that an owed time can cause."""

_Entry = TypeVar("_Entry", AttentionEntry, Fault)


def with_missing_times(
    state: State, entry: _Entry, job: str, schedule: ScheduleId | None, kept_since: int, budget: StepBudget
) -> Steps[_Entry]:
    """A fault `OF_OWED_TIMES` gets the count and the command of the missing times.

    A skip counts those of its `schedule`. With `CatchUpSeconds`, any other fault counts those of the whole job.
    """
    if entry.kind != AttentionKind.SCHEDULE_SKIPPED:
        missing = yield from missing_times.of_job(state, job, budget)
    elif schedule in state.schedules.by_id:
        missing = missing_times.of_skip(state, state.schedules.by_id[schedule])
    else:
        missing = None
    if missing is None:
        return entry
    entry = replace(entry, text=entry.text + missing.text)
    if entry.kind == AttentionKind.SCHEDULE_SKIPPED or not entry.remedy:
        return replace(entry, remedy=missing.remedy(kept_since))
    if missing.needs_person:
        return replace(entry, remedy=f"{entry.remedy}; to make up what is missing: {missing.remedy(kept_since)}")
    return entry


def make_up_command(state: State, job: str, budget: StepBudget) -> Steps[str]:
    """The command for all times that the job's schedules owe. It is empty unless several schedules need a run.

    Like the command, this leaves out paused schedules, and times that `Forbid` has skipped.
    """
    periods: dict[str, tuple[int, int]] = {}  # the first and last owed time in each zone, without `CatchUpSeconds`
    listed: MissingTimes | None = None
    without_run = 0
    for schedule in remaining_schedules(state, job):
        owed = state.owed.by_id.get(schedule.schedule)
        unmet = None if owed is None or schedule.is_paused else owed.latest(MISSING)
        own = None if unmet is None else missing_times.of_schedule(state, schedule)
        if own is not None:
            without_run += own.in_progress + own.unknown < own.total
            listed = own.plus(listed)
        elif owed is not None and unmet is not None and not owed.unknown_count:
            skipped = skipped_times.of(state, schedule.schedule)  # a later time's run or success does not do these
            without_run += skipped.total > 0 or not has_settling_run(state, schedule, unmet)
            first = (owed.first(MISSING) or unmet).first_time
            if skipped.total:
                first = min(first, skipped.periods[0][0])
            earliest, latest = periods.get(schedule.plan.time_zone, (first, unmet.last_time))
            periods[schedule.plan.time_zone] = min(earliest, first), max(latest, unmet.last_time)
        yield from budget.spend(1 if own is None else own.visits)
    if without_run < 2:
        return ""
    days = [] if listed is None else [listed.first_day, listed.last_day]
    if periods:
        days += yield from _days_around(state, job, periods, budget)
    return period_command(job, min(days), max(days))


def _days_around(state: State, job: str, periods: dict[str, tuple[int, int]], budget: StepBudget) -> Steps[list[date]]:
    """The days of these owed times, and of the settled ones that belong to the same incident."""
    oldest_owed = min(first for first, _ in periods.values())
    newest_owed = max(last for _, last in periods.values())
    for schedule in remaining_schedules(state, job):
        instant = _settled_miss(schedule, oldest_owed)
        if instant is not None:
            earliest, latest = periods.get(schedule.plan.time_zone, (instant, instant))
            periods[schedule.plan.time_zone] = min(earliest, instant), latest
        yield from budget.spend()
    days = [day for zone, period in periods.items() for instant in period for day in possible_days(instant, zone)]
    days += _days_of_incidents(state, job, oldest_owed - SETTLED_MISS_MS, newest_owed + SETTLED_MISS_MS)
    return days


def _days_of_incidents(state: State, job: str, since: int, until: int) -> Iterator[date]:
    """The first and last day of each incident that touches this period.

    Among many customers, one fails every day, so an incident may never end. Its part before `since` is left out.
    """
    version = state.definition_for(job)
    by_zone = state.work.of(job if version is None else version.name).incidents or {}
    for zone, incidents in by_zone.items():
        for first, last in incidents:
            if since < last and first <= until:
                yield from possible_days(max(first, since), zone)
                yield from possible_days(last, zone)


# A schedule's next success settles what it owed, although the missed day still has no run. Without these times, the
# command would begin later and later while the schedules recover one after another.
def _settled_miss(schedule: Schedule, oldest_owed: int) -> int | None:
    """The first time of the last skip, if that ended less than a day before the oldest owed time, or later."""
    missed = ledger.latest_missed(schedule.ledger)
    if missed is not None and missed[1] > oldest_owed - SETTLED_MISS_MS and not schedule.is_paused:
        return missed[0]
    return None


def schedule_of(state: State, job: str, subject: str, budget: StepBudget) -> Steps[ScheduleId | None]:
    """The schedule that is an entry's subject, or for whose owed time the subject is a run."""
    if not job or (run := parse_run_id(subject)) is None:
        return None
    if ScheduleId(run) in state.schedules.by_id:
        return ScheduleId(run)
    if (pending_for := state.owed.schedule_of(run)) is not None:
        return pending_for
    for schedule in remaining_schedules(state, job):
        owed = state.owed.by_id.get(schedule.schedule)
        if owed is not None and bytes(run) in owed.packed_unmet:
            return schedule.schedule
        yield from budget.spend()
    return None


class Extent:
    """Adds to one caller's entries what it may know about the schedules of their jobs."""

    def __init__(self, state: State, viewer: Rights, failures: Failures, kept_since: int, budget: StepBudget) -> None:
        self._state = state
        self._viewer = viewer
        self._failures = failures
        self._kept_since = kept_since
        self._budget = budget
        self._make_up_commands: dict[str, str] = {}

    def add_to(self, entries: Collection[AttentionEntry]) -> Steps[list[AttentionEntry]]:
        failed_jobs = {each.job for each in entries if each.kind == AttentionKind.RUN_FAILED}
        extended = []
        for entry in entries:
            extended.append((yield from self._extended(entry, failed_jobs)))
            yield from self._budget.spend(VISITS_PER_JOB)
        return extended

    def _extended(self, entry: AttentionEntry, failed_jobs: Collection[str]) -> Steps[AttentionEntry]:
        state = self._state
        job = self._triggered_name(entry)
        if job not in state.schedules.by_job or not access.may_use_job(state, self._viewer, Right.READ, job):
            return entry
        schedule = None
        if self._viewer.has_role:
            schedule = yield from schedule_of(state, job, entry.subject, self._budget)
            if schedule is not None:
                entry = replace(entry, alias=state.schedules.by_id[schedule].alias)
        if job != entry.job and job in failed_jobs:
            return entry  # the name has an entry of its own, which gets the count
        if entry.kind == AttentionKind.RUN_FAILED:
            entry = yield from self._with_failing_schedules(entry, job)
        if self._viewer.has_role and entry.is_fault and entry.kind in OF_OWED_TIMES:
            if job not in self._make_up_commands:
                self._make_up_commands[job] = yield from make_up_command(state, job, self._budget)
            entry = replace(entry, make_up_command=self._make_up_commands[job])
            entry = yield from with_missing_times(state, entry, job, schedule, self._kept_since, self._budget)
        return entry

    def _triggered_name(self, entry: AttentionEntry) -> str:
        """The last run of `Default` has a name of its own, and schedules belong to that name."""
        failure = self._failures.latest(entry.job) if entry.kind == AttentionKind.RUN_FAILED else None
        return entry.job if failure is None else failure.job

    def _with_failing_schedules(self, entry: AttentionEntry, job: str) -> Steps[AttentionEntry]:
        count, newest = yield from self._failures.count_failing_schedules(job)
        if newest is not None and self._viewer.has_role:
            schedule, _ = newest
            entry = replace(entry, newest_failing=schedule.alias or schedule_id_text(schedule.schedule))
        return replace(entry, failing_schedules=count)
