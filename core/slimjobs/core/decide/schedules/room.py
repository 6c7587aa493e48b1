"""Keeps room for other work while missing times are made up.

Take 8,000 reports that have missed four days. Queued at once, they would fill the queue or the memory, and every
trigger and every schedule on time would be refused. So make-ups stop at half of each limit. If memory is tight, they
stop at half of the minimum that a node accepts in a shortage (see `machine.memory_gauge`).
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from slimjobs.core.decide.decision import Limits
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.queues.slots import is_pool_full
from slimjobs.projections.state import State

FEW_DUE_RUNS: Final = 4
"""A job may queue so many although memory is tight. Otherwise the backlog of another job would stop its catch-up."""


def is_half_full(
    state: State,
    job: str,
    limits: Limits,
    tight: Limits | None,
    *,
    fills_paused: bool = False,
    added_runs: int = 0,
    added_bytes: int = 0,
) -> bool:
    """Whether a queue limit that applies to this job's runs is at least half used. Refused times then keep waiting.

    `tight`: further limits, while memory is tight. `fills_paused`: a paused job's own `MaxQueuedJobs` does not count,
    since the caller may resume the job only after its last request. `added_runs` and `added_bytes` are in the same
    record, and not in the state yet.
    """
    version = state.definition_for(job)
    item_jobs = () if version is None else version.definition.group_of
    queues = [state.queues[each.name] for each in filter(None, map(state.definition_for, (job, *item_jobs)))]
    due_runs = (queue.order.length + added_runs - len(queue.delays) for queue in queues)
    if tight is not None and any(due >= FEW_DUE_RUNS for due in due_runs):
        shared = [limits, tight]
    else:
        shared = [limits]
    usages = []
    for each in shared:
        usages.append((len(state.queued) + added_runs, each.queued_jobs))
        usages.append((state.queued_bytes + added_bytes, each.queued_bytes))
        if item_jobs:
            usages.append((len(state.groups), each.groups))
    for queue in queues:
        if queue.max_queued is not None and not (fills_paused and is_halted(state, queue)):
            usages.append((queue.order.length + added_runs, queue.max_queued))
    return any(2 * used >= limit for used, limit in usages)


def with_half_of_keys(limits: Limits) -> Limits:
    """The limits for the idempotency key of a make-up, which goes without one beyond them."""
    return replace(limits, idempotency_keys=limits.idempotency_keys // 2)


def is_only_slot_taken(state: State, job: str) -> bool:
    """Whether the job is paused, or runs one at a time and cannot start a run now."""
    version = state.definition_for(job)
    if version is None:
        return False
    queue = state.queues[version.name]
    if is_halted(state, queue) or queue.effective_cap == 1 <= queue.taken:
        return True
    return any(state.pools.slots.get(pool) == 1 and is_pool_full(state, pool) for pool in queue.pools)
