"""What becomes of a failure whose next try is stopped, and so never succeeds or fails.

    the try is replaced while it waits    the failure is final

The functions named `note_*` must be called before the try changes in the state.
"""

from __future__ import annotations

from slimjobs.eventlog.events.faults import FailedRun
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.eventlog.events.schedules import ConcurrencyPolicy
from slimjobs.projections.notifications.folds import count_failure, failed_run
from slimjobs.projections.state import Run, State
from slimjobs.projections.work import folds as work
from slimjobs.projections.work.outcomes import STOPPED_TRY_LEVEL


def failure_to_keep(state: State, event: RunEnqueued, previous: Run) -> FailedRun | None:
    """The previous try's failure, if this try may be replaced. By then the previous one may have expired."""
    may_be_replaced = event.debounce_until is not None
    if (schedule := state.owed.schedule_of(event.run)) is not None:
        may_be_replaced |= state.schedules.by_id[schedule].plan.concurrency is ConcurrencyPolicy.REPLACE
    return failed_run(previous) if may_be_replaced and state.level >= STOPPED_TRY_LEVEL else None


def note_replacement(state: State, waiting: Run, failure: FailedRun) -> None:
    """Counts the failure before a waiting try as final, unless it was dismissed."""
    dismissed_at = state.work.of(state.versions[waiting.definition].name).dismissed_at
    if dismissed_at is None or dismissed_at < waiting.enqueued_at:
        schedule = state.owed.schedule_of(waiting.run)
        work.note_final_failure(state, waiting, failure.run, waiting.enqueued_at)
        count_failure(state, waiting, failure, schedule)
