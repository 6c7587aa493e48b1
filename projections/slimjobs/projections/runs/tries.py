"""What becomes of a failure whose next try is stopped, and so never succeeds or fails.

    the try is replaced while it waits            `deferral` decides whether the failure is final
    a caller with a role cancels or deletes it    the failure is withdrawn, since nobody wants the work
    anything else stops it                        the failure is final

The functions named `note_*` must be called before the try changes in the state.
"""

from __future__ import annotations

from msgspec.structs import replace

from slimjobs.eventlog.events.faults import FailedRun
from slimjobs.eventlog.events.runs import RunDeleted, RunEnqueued, RunFailed, RunId, RunStopping
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.notifications.deferred_failures import RunFailure
from slimjobs.projections.notifications.run_folds import failed_run, failure_of
from slimjobs.projections.state import QueuedRun, Run, State, queued_numbers, unpack_queued
from slimjobs.projections.work.outcomes import STOPPED_TRY_LEVEL


def failure_to_keep(state: State, event: RunEnqueued, previous: Run) -> FailedRun | None:
    """The previous try's failure, if this try may be replaced. By then the previous one may have expired."""
    may_be_replaced = event.debounce_until is not None
    if (schedule := state.owed.schedule_of(event.group or event.run)) is not None:
        may_be_replaced |= state.schedules.by_id[schedule].plan.concurrency is ConcurrencyPolicy.REPLACE
    return failed_run(previous) if may_be_replaced and state.level >= STOPPED_TRY_LEVEL else None


def waiting_runs(state: State, run: RunId) -> list[RunId]:
    """The queued runs that are replaced with this run: itself, or its items."""
    if (group := state.groups.get(run)) is not None:
        return list(group.queued_items(state.queued))
    return [run] if run in state.queued else []


def failure_before(state: State, waiting: Run, kept: FailedRun | None) -> RunFailure | None:
    """The failure before a waiting try. `kept` is what `failure_to_keep` has returned."""
    if kept is None:
        return None
    failed = replace(kept, ended_at=waiting.enqueued_at)  # the same time, but a clock reset clamps only this one
    return failure_of(state, waiting, failed, state.owed.schedule_of(waiting.run))


def note_stop(state: State, event: RunStopping | RunFailed | RunDeleted) -> None:
    """Withdraws the failure before a try that a role cancels or deletes. For a group, those of its items."""
    is_replaced = isinstance(event, RunFailed) and event.replaced_by is not None
    if state.level < STOPPED_TRY_LEVEL or event.stays_owed or is_replaced:
        return
    if (active := state.active.get(event.run)) is not None:
        if active.is_cancelled:  # the earlier event records who cancelled it
            return
        version = state.versions[active.definition]
    elif event.run in state.queued:
        version = state.versions[queued_numbers(state.queued[event.run]).definition]
    else:
        return
    for outcomes in filter(None, map(state.work.get, version.definition.group_of or (version.name,))):
        for each in (*outcomes.recent, *outcomes.failures_by_name):
            if each.requeued_as is not None and _is_stopped_with(state, each.requeued_as, event.run):
                outcomes.withdraw(each)


def _is_stopped_with(state: State, next_try: RunId, stopped: RunId) -> bool:
    """The leader itself ends the items of a stopped group, so only the group's event tells who wanted that."""
    if next_try != stopped and stopped not in state.groups:
        return False
    if (run := unfinished_run(state, next_try)) is None:
        return False
    return stopped in (next_try, run.group) and (run.group is None or state.groups[run.group].is_open)


def unfinished_run(state: State, run: RunId) -> Run | QueuedRun | None:
    packed = state.queued.get(run)
    return state.active.get(run) if packed is None else unpack_queued(packed)
