"""Tells the caller of a trigger which runs `ReplaceQueued` makes due before their `NotBefore` (see `replacement`).

The times are read from the decision's events. A repeated request has no events, so its runs are read from the state.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from slimjobs.core.decide.commands import RunsAccepted, Trigger
from slimjobs.core.decide.decision import Decision
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunEnqueued, RunFailed, RunId
from slimjobs.projections.state import State, unpack_queued


def with_early_runs(state: State, command: Trigger, decision: Decision) -> Decision:
    """The decision, with `due_early` in its result. A run that is itself replaced is left out: it is never due."""
    accepted = decision.result
    if not isinstance(accepted, RunsAccepted):
        return decision
    asked = {
        run: requested.overrides.not_before
        for run, requested in zip(accepted.runs, command.runs, strict=False)  # a repeated bulk retry may differ
        if requested.overrides.not_before and requested.overrides.concurrency_key and requested.retry_of is None
    }
    if not asked:
        return decision
    due = _decided_times(decision.events) if decision.events else {run: _stored_time(state, run) for run in asked}
    early = tuple((run, at) for run, not_before in asked.items() if (at := due.get(run)) and at < not_before)
    return replace(decision, result=replace(accepted, due_early=early))


def _decided_times(events: Sequence[Event]) -> dict[RunId, int | None]:
    times: dict[RunId, int | None] = {}
    for event in events:
        if type(event) is RunEnqueued:
            times[event.run] = event.overrides.not_before
        elif type(event) is RunFailed:
            times[event.run] = None
    return times


def _stored_time(state: State, run: RunId) -> int | None:
    if (packed := state.queued.get(run)) is not None:
        return unpack_queued(packed).overrides.not_before
    found = state.active_or_finished(run)
    return None if found is None or found.replaced_by else found.overrides.not_before
