"""Decides which pools are in force.

A reload must not free runs by accident. So a pool that the configuration drops is only *retired* while it has a job
that the configuration does not define: a removed one with unfinished runs, or a CronJob. A retired pool keeps its
slots, takes no new job, and is removed by the leader after its last one.

Below event level 4 this cannot be recorded. The pool then stays declared, until a later reload finds it unused.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from slimjobs.eventlog.events.levels import blocking
from slimjobs.eventlog.events.queues import POOL_OF_ALL, PoolChanged, PoolRetired
from slimjobs.projections.state import State


def decide_pools(
    state: State, wanted: Mapping[str, int], defined: Collection[str], removed: Collection[str]
) -> Iterator[PoolChanged | PoolRetired]:
    """The changes for a configuration that has the `wanted` pools, and defines and removes these jobs."""
    needed = {
        queue.pools[0]
        for name, queue in state.queues.items()
        if name not in defined and (queue.has_unfinished_runs if name in removed else state.is_in_use(queue))
    }
    for pool in sorted({name for name, _ in state.declared_pools().items() ^ wanted.items()}):
        if pool in wanted or pool not in needed or pool == POOL_OF_ALL:  # keeping `all` would limit every job
            yield PoolChanged(pool, wanted.get(pool))
        elif not blocking(PoolRetired(pool), state.level):
            yield PoolRetired(pool)


def remove_unused_pools(state: State) -> list[PoolChanged]:
    """Remove the retired pools that have no job left."""
    if not state.retired_pools:
        return []
    used = {queue.pools[0] for queue in state.queues.values() if state.is_in_use(queue)}
    return [PoolChanged(pool) for pool in sorted(state.retired_pools - used)]
