"""Finds what renaming jobs and pools can break. To the service, a rename is a removal and an unrelated addition."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunId, run_id_text
from slimjobs.projections.state import Queue, State, queued_numbers, unpack_queued

REMOVAL_LISTED_MS: Final = 3_600_000
"""A pause ends with the last run of a removed job. It is still listed for this long after the removal."""


def void_pauses(state: State, now_ms: int) -> Iterator[str]:
    """The pauses and limits whose job or pool is no longer declared under that name."""
    pauses = state.restrictions.pauses
    recent = {name for name, at in state.removed_while_restricted.items() if now_ms - at < REMOVAL_LISTED_MS}
    for name in sorted({*recent, *pauses}):
        if name in pauses and name in state.queues and name not in state.current:
            yield (
                f"Job '{name}' is paused, but no longer defined. If it was renamed, pause the new name. Its remaining "
                f"runs wait until you cancel them or use 'slimjobs queue resume {name}'"
            )
        elif name in recent and not (name in state.current and state.is_restricted(name)):
            yield (
                f"Job '{name}' was removed while it had a pause, a limit or a paused schedule. If it was renamed or "
                "added again, check whether you need to set that again"
            )
    for pool in sorted(state.pools.pauses):
        if pool != POOL_OF_ALL and pool not in state.declared_pools():
            yield (
                f"The pool '{pool}' is paused, but no longer declared. If it was renamed, pause the new name. End the "
                f"old pause with 'slimjobs pool resume {pool}'"
            )


def deadlocked_groups(state: State) -> list[str]:
    """The groups that cannot end, since an item of each needs a slot that only these groups can free.

    That takes queues with both groups and ordinary runs, as after a group and its job have swapped names.
    """
    if not state.groups:
        return []
    mixed = {each.name for each in state.versions.values() if each.takes_pool_slot and each.runs}
    stuck = {run for name in mixed for run in state.queues[name].unpooled if state.groups[run].is_open}
    while len(stuck) > 1 and (free := {run for run in stuck if not _waits_for(state, run, stuck)}):
        stuck -= free
    return [
        f"The group {state.job_of(run)}/{run_id_text(run)} and others wait for each other's slots, since names of "
        "jobs were swapped. Cancel one of them, or raise the limits of their jobs"
        for run in (sorted(stuck) if len(stuck) > 1 else ())
    ]


def _waits_for(state: State, group: RunId, others: Collection[RunId]) -> bool:
    for item in state.groups[group].queued_items(state.queued):
        packed = state.queued[item]
        queue = state.queue_of(queued_numbers(packed).definition)
        if queue.unpooled and _is_filled_by(queue, unpack_queued(packed).overrides.concurrency_key, others):
            return True
    return False


def _is_filled_by(queue: Queue, key: str | None, groups: Collection[RunId]) -> bool:
    """Whether these groups hold all slots that a run with this key could get."""
    keys = [queue.holders[run] for run in queue.unpooled if run in groups]
    is_key_full = key is not None and queue.keys.cap is not None and keys.count(key) >= queue.keys.cap
    return is_key_full or len(keys) >= queue.unpaused_cap
