"""The rule of `ReplaceQueued`: the newest trigger of a concurrency key replaces the older ones.

That covers the earlier runs of the key with all their tries. The trigger's decision cancels a queued run. An active run
continues, and is marked here so that it is not requeued.
"""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.roles import EXTERNAL_OWNER
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.projections.state import State

NEWER_RUN_LEVEL: Final = 4
"""The event level that added `Run.newer_run`."""


def replaces(new: RunEnqueued, old: RunEnqueued) -> bool:
    """Whether a new run to which `ReplaceQueued` applies takes over from `old`."""
    return (
        old.debounce_until is not None
        and (old.job, old.overrides.concurrency_key) == (new.job, new.overrides.concurrency_key)
        and owner_may_replace(new.owner, old.owner)
    )


def owner_may_replace(new: str, old: str) -> bool:
    """Whether a run of the owner `new` may replace a run of the owner `old`.

    An administrator's run may replace any. Other callers replace only their own runs and those of external callers.
    """
    return not new or old in (new, EXTERNAL_OWNER)


def mark_active_runs(state: State, new: RunEnqueued) -> None:
    """Sets `newer_run` in the active runs that a new run replaces.

    A try of `Requeue` repeats old input, so it replaces nothing.
    """
    if new.debounce_until is None or new.requeues or state.level < NEWER_RUN_LEVEL:
        return
    holders, key = state.queue_of(new.definition).holders, new.overrides.concurrency_key
    for holder in [run for run, held in holders.items() if held == key and run in state.active]:
        run = state.active[holder]
        if run.newer_run is None and type(old := run.events[0].event) is RunEnqueued and replaces(new, old):
            run.newer_run = new.run
