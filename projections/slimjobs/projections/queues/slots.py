"""Counts who holds the slots of queues, keys and pools. Changes are noted in `State.changed_queues`, for admission.

A pool has no holders of its own: its slots are those that the queues in it hold. So a job that moves to another pool
takes its active runs along, and no slot can be left behind. Only `holds` belong to the pool, and end by time.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain

from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.holds import add_holds, count_holds
from slimjobs.projections.queues.lanes import count_names
from slimjobs.projections.state import EVERY_QUEUE, Queue, State, Version


def take_slot(state: State, queue: Queue, run: RunId, key: str | None, *, pooled: bool = True) -> None:
    """Gives a slot to a run with this concurrency key, unless it has one. `pooled`: it counts towards pools."""
    if run in queue.holders:
        return
    queue.holders[run] = key
    if key is not None:
        queue.keys.count_slots(key, 1)
    if pooled:
        _count_in_pools(state, queue, 1)
    else:
        queue.unpooled[run] = None
    state.note_change(queue)


def release_slot(state: State, queue: Queue, run: RunId, started_at: int | None) -> None:
    """Frees the slot that a run holds. If the run has started, its pools may keep theirs for a while."""
    if (key := queue.holders.pop(run)) is not None:
        queue.keys.count_slots(key, -1)
    if run in queue.unpooled:
        del queue.unpooled[run]
    else:
        _count_in_pools(state, queue, -1)
        if started_at is not None:
            add_holds(state, queue, started_at)
    state.note_change(queue)


def set_predecessors(state: State, queue: Queue, slots: int) -> None:
    """Sets the number of slots that Jobs of earlier clusters hold."""
    _count_in_pools(state, queue, slots - queue.predecessors)
    queue.predecessors = slots
    queue.keys.set_cap(queue.keys.cap, slots)
    state.note_change(queue)


def set_shared_limits(state: State, queue: Queue, pool: str | None, key_cap: int | None) -> None:
    """Applies a definition's `Pool` and `NumberParallelPerKey` to its queue, including the runs that it has."""
    taken = queue.taken - len(queue.unpooled)
    _count_in_pools(state, queue, -taken)
    queue.pools = (POOL_OF_ALL,) if pool is None or pool == POOL_OF_ALL else (pool, POOL_OF_ALL)
    _count_in_pools(state, queue, taken)
    queue.keys.set_cap(key_cap, queue.predecessors)
    state.note_change(queue)


def _count_in_pools(state: State, queue: Queue, change: int) -> None:
    if change < 0 and not has_pool_slot(state, queue):
        state.changed_queues.add(EVERY_QUEUE)
    if change:
        count_names(state.pool_use, queue.pools, change)


def taken_slots(state: State, pool: str) -> int:
    """The slots of a pool that are in use or on hold."""
    return state.pool_use.get(pool, 0) + count_holds(state, pool)


def is_pool_full(state: State, pool: str) -> bool:
    return pool in state.pools.slots and taken_slots(state, pool) >= state.pools.slots[pool]


def waits_for_pools(state: State, version: Version) -> bool:
    """A group takes no slot of a pool, so it waits only in a paused copy, where nothing starts."""
    return version.takes_pool_slot or state.pools.is_paused_copy


def has_pool_slot(state: State, queue: Queue) -> bool:
    """Whether none of the queue's pools is full or paused."""
    if not (state.pools.slots or state.pools.pauses):
        return True
    return not any(pool in state.pools.pauses or is_pool_full(state, pool) for pool in queue.pools)


def pool_holders(state: State, pool: str) -> Iterator[RunId]:
    """The runs that hold a slot of a pool: deleted ones that are still ending, then the others by admission."""
    ending = ((run, state.queues[each.queue]) for run, each in state.deleted.items() if each.holds_slot)
    active = ((run, state.queue_of(each.definition)) for run, each in state.active.items())
    return (run for run, queue in chain(ending, active) if pool in queue.pools and run not in queue.unpooled)
