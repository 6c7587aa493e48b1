"""Carries what is missing over to the event level of the list, and drops the older records of it."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.faults import failure_key
from slimjobs.projections.schedules.ledger import LedgerOutcome
from slimjobs.projections.schedules.tables import NEVER
from slimjobs.projections.state import State
from slimjobs.projections.work import failed_run_folds, given_up_folds
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.schedule_folds import mark_unmet
from slimjobs.projections.work.unmet import Cause, Unmet

_CAUSES: Final[dict[LedgerOutcome | None, Cause]] = {
    LedgerOutcome.NO_LEADER: Cause.NO_LEADER,
    LedgerOutcome.REFUSED: Cause.REFUSED,
}


def note_level(state: State, level: int) -> None:
    """Call it just before the state gets this level."""
    if not state.level < LIST_LEVEL <= level:
        return
    for name, outcomes in state.work.items():
        row = failed_run_folds.list_of(state, name)
        if row.packed:
            state.failed_runs[name] = row
        outcomes.incidents = None
    for job, by_key in state.undone.items():
        older = by_key.get(failure_key(job))
        if older is not None:  # the message about the fault's end must name the work that gets into no list
            listed = {each.run for each in failed_run_folds.list_of(state, job).entries()}
            older.undone = tuple(each for each in older.undone if each.schedule is None and each.run not in listed)
            state.given_up[failure_key(job)] = given_up_folds.of_fault(state, job, failure_key(job))
    for schedule in state.schedules.by_id.values():
        if schedule.missed_at != NEVER and schedule.schedule not in state.owed.by_id:  # from before the owed times
            cause = _CAUSES.get(schedule.latest_outcome, Cause.DEADLINE)  # an edited schedule may lack the outcome
            mark_unmet(state, schedule.schedule, Unmet(schedule.missed_at, cause))
    state.undone.clear()
    state.skipped_times.clear()
