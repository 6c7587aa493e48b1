"""Tells whether a fault that is gone has ended with its work done. Take a job that sends invoices:

    09:00  the runs for A and B fail    the fault begins
    09:10  A's retry succeeds
    09:20  someone dismisses B's run    the fault is *closed*: its message has the command that retries B

Had B's retry succeeded too, the fault would be *resolved*. So is a pause or a condition of the service when it is gone.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.problems import alert_subject
from slimjobs.core.machine.alerts.sightings import AnyFault, fault_key, is_missing_work
from slimjobs.core.machine.alerts.steps import Comparison
from slimjobs.core.machine.attention.remedies import make_up, retry_command
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.eventlog.events.faults import ReportedFault, failure_key
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.eventlog.utc import utc_offset_seconds
from slimjobs.projections.notifications.undone import GivenUp
from slimjobs.projections.state import State
from slimjobs.projections.work import given_up_folds
from slimjobs.projections.work.failed_run_folds import is_unfinished
from slimjobs.projections.work.given_up import GivenUpWork, NamedWork
from slimjobs.projections.work.missing import NOTHING

_KINDS_THAT_NEED_A_SUCCESS: Final = *given_up_folds.KINDS_OF_UNFINISHED_WORK, AttentionKind.JOB_OVERDUE

_REASONS: Final = {
    GivenUp.CANCELLED: "cancelled or deleted",
    GivenUp.DISMISSED: "dismissed",
    GivenUp.OUT_OF_BOUNDS: "no longer due, by NotBefore or NotAfter",
    GivenUp.REMOVED: "its schedule or job was removed",
    GivenUp.SUPERSEDED: "a later run counts instead",
    GivenUp.EXPIRED: "older than the retention",
    GivenUp.UNKNOWN: "its work may not have been done",
}


class Closure(NamedTuple):
    """The end of a fault whose work was not all done."""

    text: str
    remedy: str
    """The commands that do that work after all."""
    schedules: tuple[ScheduleId, ...] = ()
    """Those that it names. The message shows their aliases."""


def must_stay_open(comparison: Comparison, row: ReportedFault) -> bool:
    """Whether it is too early to end a fault without a sighting.

    Someone may have retried work that was given up. Or a run may have failed after an earlier step had read its job.
    """
    state = comparison.state
    failures = state.faults.failures.get(row.job) if is_missing_work(row) else None
    if failures is not None and state.index != comparison.log_index and failures.last.ended_at >= comparison.log_at:
        return True
    given_up = state.given_up.get(row.key)
    return given_up is not None and any(is_unfinished(state, run) for run in given_up.retries)


def closure(comparison: Comparison, fault: AnyFault) -> Closure | None:
    """Why an ended fault is only closed; None if it is resolved."""
    state = comparison.state
    job = fault.job
    if not (is_missing_work(fault) or (job and fault.kind in _KINDS_THAT_NEED_A_SUCCESS)):
        return _of_older_fault(fault)
    missing = comparison.missing.get(job, NOTHING)
    given_up = given_up_folds.of_fault(state, job, fault.key)
    parts = [_of_given_up(state, given_up)] if given_up.count else []
    paused = missing.first_paused
    if paused is not None and is_missing_work(fault):
        text = f"{_runs(missing.paused)} missing in paused schedules"
        parts.append(Closure(text, f"resume the schedules that this lists: slimjobs missing {job}", (paused.schedule,)))
    if not parts and not is_missing_work(fault):
        version = state.definition_for(job)
        last_success = -1 if version is None else state.health.of(version.name).last_success
        if missing.total and fault.kind != AttentionKind.JOB_OVERDUE:
            return Closure("the job has missing work", f"slimjobs missing {job}")
        if last_success < state.faults.by_key[fault.key].seen_at:
            return Closure("no run has succeeded since", f"slimjobs history {job}")
    if not parts:
        return None
    texts, remedies, schedules = zip(*parts, strict=True)
    return Closure("; ".join(texts), "; ".join(filter(None, remedies)), sum(schedules, ()))


def _of_older_fault(fault: AnyFault) -> Closure | None:
    """For what the previous release has reported, and what is reported below event level 11."""
    job = fault.job
    dropped_follow_up = fault_key(AttentionKind.PROBLEM, job, alert_subject(ProblemKind.FOLLOW_UP_DROPPED, ""))
    if fault.key == dropped_follow_up:
        return Closure(
            "a dropped follow-up does not start by itself", f"if you have not run it since: slimjobs run {job}"
        )
    if fault.kind == AttentionKind.SCHEDULE_SKIPPED:
        return Closure(f"what is still missing belongs to the fault {failure_key(job)}", f"slimjobs missing {job}")
    if fault.kind == "JobUndeclared":  # it has let a removed job's schedules succeed with Default
        cause = "its schedules no longer start Default, but its work may not have been done meanwhile"
        return Closure(cause, f"repeat the runs since the removal: slimjobs history {job}")
    return None


def _of_given_up(state: State, given_up: GivenUpWork) -> Closure:
    names = "; ".join(f"{_name(each)}{_REASONS[each.reason]}" for each in given_up.named)
    commands = list(dict.fromkeys(filter(None, (_command(state, given_up.job, each) for each in given_up.named))))
    if given_up.count > len(given_up.named):
        commands.append(f"for the others, see: slimjobs history {given_up.job}")
    text = f"{_runs(given_up.count)} given up{f' ({names})' if names else ''}"
    return Closure(text, "; ".join(commands), tuple(each.schedule for each in given_up.named if each.schedule))


def _runs(count: int) -> str:
    return "1 run is" if count == 1 else f"{count} runs are"


def _name(work: NamedWork) -> str:
    if work.schedule is not None and work.instant is not None:
        return f"{schedule_id_text(work.schedule)} for {utc_offset_seconds(work.instant)}: "
    return "" if work.run is None else f"{run_id_text(work.run)}: "


def _command(state: State, job: str, work: NamedWork) -> str:
    if work.reason is GivenUp.OUT_OF_BOUNDS:
        return ""
    if work.reason is GivenUp.REMOVED and job not in state.current and job not in state.schedules.by_job:
        return "if the job has a new name, run it under that: slimjobs run NAME"
    if work.run is not None and work.reason is not GivenUp.EXPIRED:
        return retry_command(job, work.run)
    schedule = None if work.schedule is None else state.schedules.by_id.get(work.schedule)
    if schedule is not None and work.instant is not None:
        return make_up(schedule, work.instant)
    return f"see its input, and trigger it again: slimjobs history {job}"
