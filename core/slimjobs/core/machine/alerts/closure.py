"""Tells whether a fault that is gone has ended with its work done. Take a job that sends invoices:

    09:00  the runs for A and B fail    the fault begins
    09:10  A's retry succeeds
    09:20  someone dismisses B's run    the fault is *closed*: its message has the command that retries B

Had B's retry succeeded too, the fault would be *resolved*. So is a pause or a condition of the service when it is gone.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from slimjobs.core.attention import AttentionKind
from slimjobs.core.machine.alerts.held_up import is_chain_busy
from slimjobs.core.machine.alerts.sightings import AnyFault, fault_key, is_missing_work, is_under_default
from slimjobs.core.machine.alerts.steps import Comparison
from slimjobs.core.machine.attention.remedies import make_up, retry_command
from slimjobs.eventlog.events.faults import ReportedFault, failure_key
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import ScheduleId, schedule_id_text
from slimjobs.eventlog.utc import DAY_MS, utc_offset_seconds, utc_seconds
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.state import DEFAULT_DEFINITION, State
from slimjobs.projections.work import given_up_folds, intended
from slimjobs.projections.work.catch_up import is_each_time_work
from slimjobs.projections.work.dismissal_folds import last_dismissal
from slimjobs.projections.work.given_up import GivenUp, GivenUpWork, NamedWork
from slimjobs.projections.work.identity import is_unfinished
from slimjobs.projections.work.missing import NOTHING
lazy from slimjobs.core.machine.attention.due_work import has_missing_work, has_unfinished_runs, key_of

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
    """Whether it is too early to end a fault without a sighting, because an unfinished run may still do its work."""
    state = comparison.state
    if any(is_unfinished(state, run) for run in given_up_folds.of_fault(state, row.job, row.key).retries):
        return True
    return bool(row.job) and row.kind in given_up_folds.KINDS_OF_UNFINISHED_WORK and _awaits_run(comparison, row)


def _awaits_run(comparison: Comparison, row: ReportedFault) -> bool:
    """A pause or a restart hides late work, and a blocked run that starts has not done its work yet."""
    state = comparison.state
    version = state.definition_for(row.job)
    seen_at = _seen_at(state, row.key)
    dismissed_at = last_dismissal(state, row.job) or -1
    if version is None or dismissed_at >= seen_at:
        return False
    if row.deadline is not None:
        is_given_up = given_up_folds.of_fault(state, row.job, row.key).count > 0
        is_decided = is_given_up or _has_new_missing_work(comparison, row) or _has_succeeded(state, row)
        return not is_decided and has_unfinished_runs(state, row.job)
    if row.kind == AttentionKind.WORK_LATE and intended.is_worker(state, row.job):
        return False
    queue = state.queues[version.name]
    active = filter(None, map(state.active.get, queue.holders))
    if any(each.job == row.job and dismissed_at < each.admitted_at <= seen_at for each in active):
        return True
    is_decided = row.key in state.given_up or _has_new_missing_work(comparison, row) or _has_succeeded(state, row)
    return queue.has_unfinished_runs and not is_decided


def awaits_follow_up(comparison: Comparison, row: ReportedFault, released_at: int) -> bool:
    """Whether the work that was held up until this time may still be done.

    Some chains are never idle. So once the job has succeeded, the wait lasts only a day, and the fault is then closed.
    """
    state = comparison.state
    is_lost = given_up_folds.of_fault(state, row.job, row.key).count or _has_new_missing_work(comparison, row)
    has_succeeded = state.health.of(row.job).last_success >= released_at
    is_over = has_succeeded and comparison.now_ms >= comparison.after(released_at, DAY_MS)
    return not (is_lost or is_over) and is_chain_busy(state, row.job)


def _seen_at(state: State, key: str) -> int:
    """A row from below event level 11 lacks that time. It is no later than the last message."""
    row = state.faults.by_key[key]
    return row.seen_at or state.faults.written_at


def _has_succeeded(state: State, fault: AnyFault) -> bool:
    version = state.definition_for(fault.job)
    return version is not None and state.health.of(version.name).last_success >= _seen_at(state, fault.key)


def _has_new_missing_work(comparison: Comparison, fault: AnyFault) -> bool:
    newest = comparison.missing.get(fault.job, NOTHING).newest
    return newest is not None and newest.at >= _seen_at(comparison.state, fault.key)


def closure(comparison: Comparison, fault: AnyFault) -> Closure | None:
    """Why an ended fault is only closed; None if it is resolved."""
    state = comparison.state
    job = fault.job
    if is_missing_work(fault):
        return _of_missing_work(comparison, fault)
    if is_under_default(fault) and given_up_folds.of_fault(state, job, fault.key).count:
        return Closure(_REASONS[GivenUp.UNKNOWN], history_command(job))
    if fault.kind == AttentionKind.WORK_HELD_UP:
        return _of_held_up_work(comparison, fault)
    if not job or fault.kind not in _KINDS_THAT_NEED_A_SUCCESS:
        return _of_older_fault(fault)
    if fault.deadline is not None:
        return _of_missed_deadline(comparison, fault, fault.deadline)
    if fault.kind != AttentionKind.JOB_OVERDUE:
        given_up = given_up_folds.of_fault(state, job, fault.key)
        if given_up.count:
            return _of_given_up(comparison, given_up)
        if _has_new_missing_work(comparison, fault):
            return Closure("the job has missing work", f"slimjobs missing {job}")
    if fault.kind == AttentionKind.WORK_LATE and intended.is_worker(state, job):
        return Closure("it is marked as a permanent worker", history_command(job))
    return _unless_succeeded(state, fault)


def _unless_succeeded(state: State, fault: AnyFault) -> Closure | None:
    return None if _has_succeeded(state, fault) else Closure("no run has succeeded since", history_command(fault.job))


def _of_missed_deadline(comparison: Comparison, fault: AnyFault, deadline: int) -> Closure | None:
    """A pause, a dismissal or an edit can take the deadline from work that is not done."""
    state = comparison.state
    job = fault.job
    given_up = given_up_folds.of_fault(state, job, fault.key)
    if given_up.count and state.chains().parents(job):  # the reader may not see the job that has given it up
        return Closure("work of this job, or of a job before it, was given up", history_command(job))
    if given_up.count:
        return _of_given_up(comparison, given_up)
    if (last_dismissal(state, job) or 0) >= _seen_at(state, fault.key):
        return Closure("it was dismissed", history_command(job))
    if has_missing_work(state, job, due_before=deadline):
        return Closure("work is still missing, but has no deadline now", f"slimjobs missing {job}")
    if key_of(state, job) is None and has_unfinished_runs(state, job):
        return Closure("the job no longer has DoneBy", f"slimjobs list {job}")
    return _unless_succeeded(state, fault)


def _of_missing_work(comparison: Comparison, fault: AnyFault) -> Closure | None:
    given_up = given_up_folds.of_fault(comparison.state, fault.job, fault.key)
    parts = [_of_given_up(comparison, given_up)] if given_up.count else []
    missing = comparison.missing.get(fault.job, NOTHING)
    paused = missing.first_paused
    if paused is not None:
        text = f"{_runs(missing.paused)} missing in paused schedules, such as {schedule_id_text(paused.schedule)}"
        remedy = f"resume the schedules that this lists: slimjobs missing {fault.job}"
        parts.append(Closure(text, remedy, (paused.schedule,)))
    if not parts:
        return None
    texts, remedies, schedules = zip(*parts, strict=True)
    return Closure("; ".join(texts), "; ".join(remedies), sum(schedules, ()))


def _of_held_up_work(comparison: Comparison, fault: AnyFault) -> Closure | None:
    """A success may have been for other work, such as the next day's. The text names nothing of the jobs before it."""
    state = comparison.state
    job = fault.job
    before = state.chains().before(job, Link.UNLESS_FAILED)
    if given_up_folds.of_fault(state, job, fault.key).count:
        return Closure("that work was given up", f"see what has run, and trigger the rest: {history_command(job)}")
    if _has_new_missing_work(comparison, fault):
        return Closure("the job has missing work", f"slimjobs missing {job}")
    if not _has_succeeded(state, fault):
        return Closure("no run has succeeded since", history_command(job))
    if not before or is_chain_busy(state, job) or any(each in comparison.missing for each in before):
        return Closure(_REASONS[GivenUp.UNKNOWN], history_command(job))
    return None


def history_command(job: str) -> str:
    """The runs of `Default` have names of their own, so its command lists the runs of all jobs."""
    return "slimjobs history" if job == DEFAULT_DEFINITION else f"slimjobs history {job}"


def _of_older_fault(fault: AnyFault) -> Closure | None:
    """For faults that were reported below event level 11. The state has them until a message reports their end."""
    job = fault.job
    if fault.key == fault_key(AttentionKind.PROBLEM, job, "follow_up_dropped"):
        return Closure(
            "a dropped follow-up does not start by itself", f"if you have not run it since: slimjobs run {job}"
        )
    if fault.kind == AttentionKind.SCHEDULE_SKIPPED:
        return Closure(f"what is still missing belongs to the fault {failure_key(job)}", f"slimjobs missing {job}")
    if fault.kind == "JobUndeclared":  # it has let a removed job's schedules succeed with Default
        cause = "its schedules no longer start Default, but its work may not have been done meanwhile"
        return Closure(cause, f"repeat the runs since the removal: slimjobs history {job}")
    return None


def _of_given_up(comparison: Comparison, given_up: GivenUpWork) -> Closure:
    job = given_up.job
    if given_up.named == (NamedWork(GivenUp.UNKNOWN),):
        return Closure("it is unknown whether all its work was done", history_command(job))
    names = "; ".join(f"{_name(each)}{_REASONS[each.reason]}" for each in given_up.named)
    commands = list(dict.fromkeys(_command(comparison, job, each) for each in given_up.named))
    if given_up.count > len(given_up.named):
        commands.append(f"for the others, see: {history_command(job)}")
    text = f"{_runs(given_up.count)} given up{f' ({names})' if names else ''}"
    return Closure(text, "; ".join(commands), tuple(each.schedule for each in given_up.named if each.schedule))


def _runs(count: int) -> str:
    return "1 run is" if count == 1 else f"{count} runs are"


def _name(work: NamedWork) -> str:
    if work.schedule is not None and work.instant is not None:
        return f"{schedule_id_text(work.schedule)} for {utc_offset_seconds(work.instant)}: "
    return "" if work.run is None else f"{run_id_text(work.run)}: "


def _command(comparison: Comparison, job: str, work: NamedWork) -> str:
    state = comparison.state
    instant = work.instant
    if work.reason is GivenUp.REMOVED and job not in state.current and job not in state.schedules.by_job:
        command = "run NAME" if instant is None else f"schedule run NAME/ID --for {utc_seconds(instant)}"
        return f"if the job has a new name, run it under that: slimjobs {command}"
    is_in_history = work.reason is not GivenUp.EXPIRED and (instant is None or instant >= comparison.kept_since)
    if work.run is not None and is_in_history:
        return retry_command(job, work.run)
    schedule = None if work.schedule is None else state.schedules.find_in_force(job, work.schedule)
    by_hand = f"see what has run, and trigger the rest: {history_command(job)}"
    if schedule is None or instant is None:
        return by_hand
    earlier = next((each.run for each in schedule.rows() if each.first == instant and each.run), None)
    if earlier is None and instant != schedule.last_fired:
        first = "undo that change, then: " if work.reason is GivenUp.OUT_OF_BOUNDS else ""
        return first + make_up(schedule, instant)
    # A time that has had a run can be made up only while it is missing, or while the history has that run.
    if not is_each_time_work(state, schedule):
        return f"slimjobs schedule run {job}/{schedule_id_text(schedule.schedule)}"
    return retry_command(job, earlier) if earlier and is_in_history else by_hand
