"""Keeps room for other work while missing times are made up."""

from __future__ import annotations

from slimjobs.core.decide.decision import Limits
from slimjobs.projections.state import State


# Thousands of waiting times would keep the queue full, and every trigger and every schedule on time would be refused.
def is_half_full(state: State, job: str, limits: Limits) -> bool:
    """Whether a queue limit that applies to this job's runs is at least half used. Refused times then keep waiting."""
    usages = [(len(state.queued), limits.queued_jobs), (state.queued_bytes, limits.queued_bytes)]
    version = state.definition_for(job)
    item_jobs = () if version is None else version.definition.group_of
    if item_jobs:
        usages.append((len(state.groups), limits.groups))
    for each in filter(None, map(state.definition_for, (job, *item_jobs))):
        queue = state.queues[each.name]
        if queue.max_queued is not None:
            usages.append((queue.order.length, queue.max_queued))
    return any(2 * used >= limit for used, limit in usages)
