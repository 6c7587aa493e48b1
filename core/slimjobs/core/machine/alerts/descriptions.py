"""Describes one fault for a message: its text, its page in the dashboard, and the commands that help.

Usually the text and the remedy are those of `GET /attention`. But a fault that has ended is no longer in that list, so
it is described from its row, or by its `closure`. For example:

    open    last run failed at 09:12             slimjobs show ID
    closed  1 run is given up (ID: dismissed)    slimjobs retry invoice/ID
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from msgspec.structs import replace

from slimjobs.core.attention import AttentionEntry, AttentionKind
from slimjobs.core.machine.alerts.closure import closure, history_command
from slimjobs.core.machine.alerts.problems import MAX_TEXT_LENGTH
from slimjobs.core.machine.alerts.sightings import AnyFault, Sighting, is_missing_work, is_under_default
from slimjobs.core.machine.alerts.steps import Comparison
from slimjobs.core.machine.attention.missing_fault import lacks_all_input, repeat_command
from slimjobs.eventlog.events.faults import Fault, FaultOutcome, ReportedFault, key_under_default
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import Author, ScheduleId
from slimjobs.eventlog.utc import utc_seconds
from slimjobs.projections.notifications.parameters import aliases_to_send
from slimjobs.projections.state import DEFAULT_DEFINITION
from slimjobs.projections.work import given_up_folds

_KINDS_WITH_RUN_PAGE: Final = (
    AttentionKind.RUN_FAILED,
    AttentionKind.RUN_STUCK,
    AttentionKind.RUN_BLOCKED,
    AttentionKind.IMAGE_NOT_PULLED,
)
_KINDS_WITH_SCHEDULE_PAGE: Final = AttentionKind.SCHEDULE_SKIPPED, AttentionKind.SCHEDULE_PAUSED

_ABRIDGED: Final = "its work is missing"
"""For a row without text (see `missing_sightings`)."""


class FaultDescriber:
    """Describes the faults of one comparison."""

    def __init__(self, comparison: Comparison, default_time_zone: str) -> None:
        self._comparison = comparison
        self._state = comparison.state
        self._default_time_zone = default_time_zone

    def ended_fault(self, fault: AnyFault) -> Fault:
        entry = replace(self._basic_entry(fault), remedy="", dismiss_command="", make_up_command="")
        closed = closure(self._comparison, fault)
        if closed is None:
            return replace(entry, outcome=FaultOutcome.RESOLVED)
        if not is_missing_work(fault):
            return replace(
                entry, outcome=FaultOutcome.CLOSED, text=f"{entry.text}; {closed.text}", remedy=closed.remedy
            )
        # The row names the failure that began the fault, and someone may have repaired that one.
        entry = replace(entry, outcome=FaultOutcome.CLOSED, text=closed.text, remedy=closed.remedy)
        entry = self._with_schedules(replace(entry, page=fault.job, failed_run=None), closed.schedules)
        named = given_up_folds.of_fault(self._state, fault.job, fault.key).named
        return self._with_last_failure(entry, [each.run for each in named])

    def open_fault(self, fault: AnyFault) -> Fault:
        """The entry of a fault that begins or goes on, or of a notice."""
        entry = self._basic_entry(fault)
        if isinstance(fault, ReportedFault):
            remedy = f"slimjobs list {fault.job}" if fault.job else ""
            if fault.kind == AttentionKind.WORK_LATE and fault.deadline is None:
                remedy += f"; if its run is meant to go on: slimjobs dismiss --notices {fault.job}"
            return replace(entry, remedy=remedy)
        missing = fault.missing
        retry = ""
        if missing is not None and missing.newest is not None and missing.repairable == missing.total == 1:
            kept_since = self._comparison.kept_since
            retry = (
                "" if lacks_all_input(missing, kept_since) else repeat_command(self._state, missing.newest, kept_since)
            )
        return replace(entry, retry_command="" if retry == entry.remedy else retry)

    def _basic_entry(self, fault: AnyFault) -> Fault:
        """The fields that do not depend on whether the fault is open."""
        state = self._state
        described = fault if isinstance(fault, ReportedFault) else fault.describe()
        subject = None if isinstance(described, ReportedFault) else parse_run_id(described.subject)
        # The subject may be a scheduled run or a schedule: their ids have the same form.
        schedule = fault.schedule or (state.owed.schedule_of(subject) or ScheduleId(subject) if subject else None)
        missing = fault.missing if isinstance(fault, Sighting) else None
        further = (each.schedule.schedule for each in (missing.latest if missing else ()) if each.schedule)
        entry = Fault(
            key=fault.key,
            kind=fault.kind,
            job=fault.job,
            text=described.text[:MAX_TEXT_LENGTH] or _ABRIDGED,
            page=fault.job,
            nodes=described.nodes if len(state.members) > 1 else (),
            time_zone=self._time_zone(fault, schedule),
            began_at=None if isinstance(fault, Sighting) and fault.is_notice else self._comparison.began_at(fault.key),
        )
        late = () if isinstance(described, ReportedFault) else described.late_schedules
        entry = self._with_schedules(entry, (schedule, *further, *late))
        failures = state.faults.failures.get(fault.job) if is_missing_work(fault) else None
        if failures is not None and failures.unreported:
            command = _failures_command(fault.job, failures.unreported_since)
            entry = replace(entry, failures=failures.unreported, list_command=command)
        if isinstance(described, ReportedFault):
            return entry
        entry = replace(
            entry,
            remedy=described.remedy,
            page=_page(described),
            failing_schedules=described.failing_schedules,
            make_up_command=described.make_up_command,
            dismiss_command=described.dismiss_command,
            late_count=described.late_count,
            deadline=described.deadline,
        )
        runs = [subject, *(each.run for each in (missing.latest if missing else ()))]
        if is_missing_work(fault) or is_under_default(fault):
            entry = self._with_last_failure(entry, runs)
        return self._with_failed_runs(entry, described.failed_runs)

    def _with_failed_runs(self, entry: Fault, runs: tuple[str, ...]) -> Fault:
        """Adds them only if the message can say for whom they failed, and `failed_run` does not say it all."""
        version = self._state.definition_for(entry.job)
        has_shown = version is not None and any(each.shown for each in version.definition.parameters)
        is_named = entry.failed_run is not None and runs == (entry.failed_run.id,)
        return replace(entry, failed_runs=runs) if has_shown and not is_named else entry

    def _with_last_failure(self, entry: Fault, runs: Collection[RunId | None]) -> Fault:
        """Adds the cause, if the job's last failure is among these runs. The state has only the details of that one."""
        name = DEFAULT_DEFINITION if entry.key == key_under_default(entry.job) else entry.job
        failures = self._state.faults.failures.get(name)
        if failures is None or failures.last.run not in runs:
            return entry
        run = failures.last
        schedules = failures.schedule, entry.schedule, *entry.further_schedules
        return self._with_schedules(replace(entry, page=f"{run.job}/{run.id}", failed_run=run), schedules)

    def _with_schedules(self, entry: Fault, schedules: Iterable[ScheduleId | None]) -> Fault:
        """A message needs a schedule's id only to show its alias. So those without one are left out."""
        given_up = given_up_folds.of_fault(self._state, entry.job, entry.key).named
        with_alias = {each.schedule for each in given_up if each.alias}
        kept = [
            each
            for each in dict.fromkeys(schedules)
            if each and (each in with_alias or aliases_to_send(self._state, (each,)))
        ]
        return replace(entry, schedule=next(iter(kept), None), further_schedules=tuple(kept[1:]))

    def _time_zone(self, fault: AnyFault, schedule_id: ScheduleId | None) -> str:
        """The zone of the fault's schedule, or else of one of the job's. An external caller's choice is no fallback.

        The deadline of a follow-up is in the zone of a job before it, whose schedule the reader may not see.
        """
        before = () if fault.deadline is None else self._state.chains().before(fault.job)
        schedules = self._state.schedules
        of_job = (
            each for job in (fault.job, *before) for each in schedules.of(job) if each.author is not Author.EXTERNAL
        )
        schedule = (schedule_id and schedules.by_id.get(schedule_id)) or next(of_job, None)
        return schedule.plan.time_zone if schedule else self._default_time_zone


def _failures_command(job: str, since: int | None) -> str:
    command = f"{history_command(job)} --failed"
    return command if since is None else f"{command} --since {utc_seconds(since)}"


def _page(entry: AttentionEntry) -> str:
    if entry.job and entry.subject and entry.kind in _KINDS_WITH_RUN_PAGE:
        return f"{entry.job}/{entry.subject}"
    if entry.subject and entry.kind in _KINDS_WITH_SCHEDULE_PAGE:
        return f"{entry.job}/schedules/{entry.subject}"
    return entry.job
