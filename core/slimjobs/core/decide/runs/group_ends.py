"""Ends groups, and before that the items of those that were cancelled or deleted.

Each step follows from the state alone. So it does not matter how the last item ended, and a new leader continues where
the former one stopped.
"""

from __future__ import annotations

from itertools import chain, islice

from slimjobs.core.decide.commands import MAX_RUNS_TO_END, EndRuns
from slimjobs.core.decide.decision import Limits
from slimjobs.core.decide.runs.cancellation import decide_ending
from slimjobs.core.decide.runs.eviction import with_evictions
from slimjobs.core.decide.runs.finishing import IsSpared, spare_none
from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.plural import plural
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import marked_success


def next_group_step(state: State, limits: Limits, is_spared: IsSpared = spare_none) -> tuple[Event, ...]:
    """The events of the next record, without follow-ups; none if all groups have to wait.

    Queued items come last. They cannot start, and there may be enough of them to delay the other groups.
    """
    for run in state.groups.ending:
        if not state.groups[run].has_items:
            return with_evictions(state, _end_group(state, run), limits)
    for with_queued in (False, True):
        for run in state.groups.ending:
            if events := _end_items(state, run, limits, is_spared, with_queued=with_queued):
                return events
    return ()


def _end_group(state: State, run: runs.RunId) -> tuple[Event, ...]:
    group = state.groups[run]
    ended = runs.GroupEnded(run, group.total, group.succeeded)
    if run in state.deleted:
        return ended, runs.RunGone(run)
    if not group.is_open:  # it was cancelled, or all its items were before it got a slot
        return runs.RunFailed(run, runs.CANCELLED), ended
    if failed := group.total - group.succeeded:
        return runs.RunFailed(
            run, runs.ITEMS_FAILED, f"{failed} of {group.total} {plural(group.total, 'item')} did not succeed"
        ), ended
    return marked_success(state, state.active[run], runs.RunSucceeded(run)), ended


def _end_items(
    state: State, run: runs.RunId, limits: Limits, is_spared: IsSpared, *, with_queued: bool
) -> tuple[Event, ...]:
    group, delete = state.groups[run], run in state.deleted
    active = (each for each in group.running if each in state.active)
    if not delete:
        active = (each for each in active if not (state.active[each].is_cancelled or is_spared(each)))
    items = tuple(islice(chain(active, group.queued_items(state.queued) if with_queued else ()), MAX_RUNS_TO_END))
    return decide_ending(state, EndRuns(items, delete, keep_slots=False), limits).events if items else ()
