"""Describes one fault for a message: its text, its page in the dashboard, and the commands that help.

Usually the text and the remedy are those of `GET /attention`. But a fault that has ended is no longer in that list, so
it is described from its row and from the work that it has left undone. For example:

    open    last run failed at 09:12                                                     slimjobs show ID
    closed  a run failed at 09:12; another run has succeeded, and its work was not done  slimjobs retry invoice/ID
"""

from __future__ import annotations

from functools import cache
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.advice import failures_command
from slimjobs.core.machine.alerts.failure_sightings import earlier_failure_text
from slimjobs.core.machine.alerts.growth import failing_schedules
from slimjobs.core.machine.alerts.outcomes import AnyFault, Outcomes
from slimjobs.core.machine.alerts.problems import MAX_TEXT_LENGTH
from slimjobs.core.machine.alerts.sightings import Sighting
from slimjobs.core.machine.attention.extent import (
    OF_OWED_TIMES,
    make_up_command,
    schedule_of,
    with_missing_times,
)
from slimjobs.core.machine.attention.missing_times import without_run
from slimjobs.core.machine.attention.remedies import make_up
from slimjobs.core.machine.stepping import UNLIMITED, at_once
from slimjobs.eventlog.events.faults import Fault, FaultOutcome, ReportedFault
from slimjobs.eventlog.events.schedules import Author, ScheduleId
from slimjobs.projections.notifications.parameters import aliases_to_send
from slimjobs.projections.state import State

_KINDS_WITH_RUN_PAGE: Final = (
    AttentionKind.RUN_FAILED,
    AttentionKind.RUN_STUCK,
    AttentionKind.RUN_BLOCKED,
    AttentionKind.IMAGE_NOT_PULLED,
)
_KINDS_WITH_SCHEDULE_PAGE: Final = AttentionKind.SCHEDULE_SKIPPED, AttentionKind.SCHEDULE_PAUSED


class FaultDescriber:
    """Describes the faults of one state."""

    def __init__(self, state: State, outcomes: Outcomes, default_time_zone: str) -> None:
        self._state = state
        self._outcomes = outcomes
        self._default_time_zone = default_time_zone
        self._make_up_command = cache(lambda job: at_once(make_up_command(state, job, UNLIMITED)))

    def ended_fault(self, fault: AnyFault) -> Fault:
        entry = self._basic_entry(fault)
        closure = self._outcomes.closure(fault)
        if closure is None:
            entry = replace(entry, outcome=FaultOutcome.RESOLVED, remedy="")
        else:
            entry = self._with_undone_run(entry)
            text = f"{entry.text}; {closure.reason}"
            entry = replace(entry, outcome=FaultOutcome.CLOSED, text=text, remedy=closure.remedy)
        return self._with_times_without_run(entry, fault) if fault.kind == AttentionKind.SCHEDULE_SKIPPED else entry

    def _with_times_without_run(self, entry: Fault, skip: AnyFault) -> Fault:
        """A later success ends a skip's fault, but the reader may need a run for each of its times."""
        schedule = None if skip.schedule is None else self._state.schedules.by_id.get(skip.schedule)
        missing = None if schedule is None else without_run(self._state, schedule)
        if schedule is None or missing is None:
            return entry
        if missing.total == 1 and entry.remedy == make_up(schedule, missing.oldest):
            return entry  # it is closed, with the command for its only time
        remedy = missing.remedy(self._outcomes.kept_since)
        if schedule.is_paused:
            remedy = f"resume the schedule, then: {remedy}"
        if entry.remedy:
            remedy = f"{entry.remedy}; for all times without a run: {remedy}"
        return replace(entry, text=entry.text + missing.text_at_end, remedy=remedy)

    def open_fault(self, fault: AnyFault) -> Fault:
        """The entry of a fault that begins or goes on, or of a notice."""
        entry = self._basic_entry(fault)
        is_notice = isinstance(fault, Sighting) and fault.is_notice
        is_of_owed_times = fault.kind in OF_OWED_TIMES and not is_notice
        if is_of_owed_times:
            entry = replace(entry, make_up_command=self._make_up_command(fault.job))
        if isinstance(fault, ReportedFault):
            entry = self._with_remedy_for_row(self._with_undone_run(entry), fault)
        elif fault.kind == AttentionKind.RUN_FAILED:
            entry = self._with_retry_command(entry, fault)
        if not is_of_owed_times:
            return entry
        kept_since = self._outcomes.kept_since
        return at_once(with_missing_times(self._state, entry, fault.job, fault.schedule, kept_since, UNLIMITED))

    def _with_remedy_for_row(self, entry: Fault, row: ReportedFault) -> Fault:
        """For a fault that is open without a sighting that is due, and so lacks the remedy of `GET /attention`."""
        remedy = self._outcomes.remedy(row)
        if remedy or self._outcomes.has_missing_times(row) or not self._outcomes.must_stay_open(row, ()):
            return replace(entry, remedy=remedy)
        remedy = f"slimjobs list {row.job}; if its run is meant to go on: slimjobs dismiss {row.job}"
        return replace(entry, text=f"{entry.text}; a run for its work has not ended yet", remedy=remedy)

    def _with_retry_command(self, entry: Fault, failure: Sighting) -> Fault:
        """Adds the command that repeats the failed runs, unless the remedy is that command already."""
        retry = self._outcomes.remedy(failure)
        is_work_recorded = self._state.undone.of(failure.job, failure.key) is not None
        if entry.failed_run is not None and not is_work_recorded:
            retry = f"slimjobs retry {entry.page}"  # the page of a run is JOB/ID
        return replace(entry, retry_command="" if retry == entry.remedy else retry)

    def _with_undone_run(self, entry: Fault) -> Fault:
        """Makes the entry name a failed run whose work is still missing, if there is one.

        A row names the run that began its fault, and someone may have retried that run since.
        """
        failure = self._state.undone.last_failure(entry.job, entry.key)
        if failure is None:
            return entry
        run = failure.run
        return replace(
            entry,
            text=earlier_failure_text(run),
            page=f"{run.job}/{run.id}",
            failed_run=run,
            schedule=self._only_if_aliased(failure.schedule),
        )

    def _basic_entry(self, fault: AnyFault) -> Fault:
        """The fields that do not depend on whether the fault is open."""
        state = self._state
        failures = state.faults.failures.get(fault.job) if fault.kind == AttentionKind.RUN_FAILED else None
        described = fault if isinstance(fault, ReportedFault) else fault.describe()
        entry = Fault(
            key=fault.key,
            kind=fault.kind,
            job=fault.job,
            text=described.text[:MAX_TEXT_LENGTH],
            page=fault.job,
            nodes=described.nodes if len(state.members) > 1 else (),
            time_zone=self._time_zone(fault),
            failing_schedules=failing_schedules(fault),
        )
        if failures is not None and failures.unreported:
            command = failures_command(fault.job, failures.unreported_since)
            entry = replace(entry, failures=failures.unreported, list_command=command)
        if isinstance(described, ReportedFault):
            return replace(entry, schedule=self._only_if_aliased(described.schedule))
        if failures is not None and failures.last.id == described.subject:  # the state has the details of this run
            run = failures.last
            page = f"{run.job}/{run.id}"
            return replace(entry, remedy=described.remedy, page=page, failed_run=run, schedule=failures.schedule)
        # A job's fault can cover the schedules of many customers. Send the alias of the one that the text is about.
        schedule = self._only_if_aliased(at_once(schedule_of(state, described.job, described.subject, UNLIMITED)))
        return replace(entry, remedy=described.remedy, page=_page(described), schedule=schedule)

    def _only_if_aliased(self, schedule: ScheduleId | None) -> ScheduleId | None:
        """A message needs a schedule's id only to show its alias. So this is None for a schedule without one."""
        return schedule if aliases_to_send(self._state, (schedule,)) else None

    def _time_zone(self, fault: AnyFault) -> str:
        """The zone of the fault's schedule, or else of one of the job's. An external caller's choice is no fallback."""
        of_job = (each for each in self._state.schedules.of(fault.job) if each.author is not Author.EXTERNAL)
        schedule = self._outcomes.schedule_of(fault) or next(of_job, None)
        return self._default_time_zone if schedule is None else schedule.plan.time_zone


def _page(entry: AttentionEntry) -> str:
    if entry.job and entry.subject and entry.kind in _KINDS_WITH_RUN_PAGE:
        return f"{entry.job}/{entry.subject}"
    if entry.subject and entry.kind in _KINDS_WITH_SCHEDULE_PAGE:
        return f"{entry.job}/schedules/{entry.subject}"
    return entry.job
