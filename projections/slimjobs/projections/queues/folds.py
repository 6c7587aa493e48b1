"""The folds of pauses, limits and pools, and the snapshot tables of queues. Their runs belong to `runs.folds`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events import queues
from slimjobs.eventlog.events.levels import added
from slimjobs.projections.queues.holds import clamp_holds, end_holds, set_min_hold
from slimjobs.projections.queues.order import DEFAULT_BAND, Band
from slimjobs.projections.queues.restrictions import restriction_of, update_operator_limit
from slimjobs.projections.queues.slots import set_shared_limits
from slimjobs.projections.state import EVERY_QUEUE, PoolHolds, Pools, Queue, Restrictions, State
from slimjobs.projections.topic import SnapshotTable, Topic, mapping_table
from slimjobs.projections.views import Restriction
from slimjobs.projections.work.outcome_folds import note_resumed_queues


def _restricted(state: State, event: queues.RestrictionEvent) -> None:
    """Sets or ends a restriction. If only its `until` or note changes, it keeps its `since`."""
    restrictions = state.restrictions
    table = restrictions.limits if isinstance(event, queues.QueueLimitChanged) else restrictions.pauses
    before, after = table.pop(event.job, None), restriction_of(event, state.at)
    if after is not None:
        table[event.job] = after
        if before is not None and before.slots == after.slots:
            table[event.job] = Restriction(after.slots, before.since, after.until, after.note)
    restrictions.changed_at = state.at
    update_operator_limit(state, event.job)
    if before is not None and after is None and event.job in state.queues:
        note_resumed_queues(state, (state.queues[event.job],), before.since)


def _pool_changed(state: State, event: queues.PoolChanged) -> None:
    state.retired_pools.discard(event.pool)
    if event.slots is None:
        del state.pools.slots[event.pool]
    else:
        state.pools.slots[event.pool] = event.slots
    set_min_hold(state, event.pool, event.min_hold_seconds)
    state.changed_queues.add(EVERY_QUEUE)


def _retire_pool(state: State, pool: str) -> None:
    state.retired_pools.add(pool)


def _pool_paused(state: State, event: queues.PoolPaused | queues.PoolResumed) -> None:
    before = state.pools.pauses.pop(event.pool, None)
    if isinstance(event, queues.PoolPaused):
        since = state.at if before is None else before.since
        state.pools.pauses[event.pool] = Restriction(0, since, event.until_ms, event.note)
        state.pools.is_paused_copy |= event.is_copy
    elif before is not None:
        if state.pools.is_paused_copy and event.pool == queues.POOL_OF_ALL:
            state.pools.is_paused_copy = False
            state.pools.copy_resumed_at = state.at
        note_resumed_queues(state, (each for each in state.queues.values() if event.pool in each.pools), before.since)
    state.pools.changed_at = state.at
    state.changed_queues.add(EVERY_QUEUE)


# Clamp only `since`. `until` came from the operator, so a clock reset must not move it.
def _reset_clock(state: State, at: int) -> None:
    clamp_holds(state, at)
    restrictions = state.restrictions
    restrictions.changed_at = min(restrictions.changed_at, at)
    state.pools.changed_at = min(state.pools.changed_at, at)
    state.pools.copy_resumed_at = min(state.pools.copy_resumed_at, at)
    for table in (restrictions.pauses, restrictions.limits, state.pools.pauses):
        for name, each in table.items():
            table[name] = Restriction(each.slots, min(each.since, at), each.until, each.note)


# Snapshots ------------------------------------------------------------------------------------------------------------


class _QueueRow(msgspec.Struct, array_like=True):
    name: str
    cap: int
    max_queued: int | None
    first_ordinal: int
    next_ordinal: int
    is_public: bool


@added(2)
class _BandRow(msgspec.Struct, array_like=True):
    """The ordinals of a priority other than 0. Those of priority 0 are in the row of the queue."""

    queue: str
    band: int
    first_ordinal: int
    next_ordinal: int


def _queue_rows(state: State) -> Iterator[_QueueRow]:
    for name in sorted(state.queues):
        queue = state.queues[name]
        yield _QueueRow(name, queue.cap, queue.max_queued, *_ordinals(queue.order.bands[DEFAULT_BAND]), queue.is_public)


def _restore_queue(state: State, saved: _QueueRow) -> None:
    queue = state.queues[saved.name] = Queue(saved.name, state.counters.of(saved.name))
    queue.cap, queue.max_queued = saved.cap, saved.max_queued
    queue.order.open_band(DEFAULT_BAND, saved.first_ordinal, saved.next_ordinal)
    queue.is_public = saved.is_public


def _band_rows(state: State) -> Iterator[_BandRow]:
    for name in sorted(state.queues):
        for number, band in state.queues[name].order.bands.items():
            if number != DEFAULT_BAND:
                yield _BandRow(name, number, *_ordinals(band))


def _restore_band(state: State, saved: _BandRow) -> None:
    state.queues[saved.queue].order.open_band(saved.band, saved.first_ordinal, saved.next_ordinal)


def _ordinals(band: Band) -> tuple[int, int]:
    return next(band.after(-1), band.next_ordinal), band.next_ordinal


def _restriction_rows(state: State) -> list[Restrictions]:
    return [state.restrictions] if state.restrictions != Restrictions() else []


def _restore_restrictions(state: State, restrictions: Restrictions) -> None:
    state.restrictions = restrictions
    for name in (*restrictions.pauses, *restrictions.limits):
        update_operator_limit(state, name)


def _restore_pools(state: State, pools: Pools) -> None:
    state.pools = pools


# The queue of a removed definition keeps the values of its last version, which may be gone.
def _shared_limit_rows(state: State) -> Iterator[tuple[str, str, int | None]]:
    for name, queue in sorted(state.queues.items()):
        if len(queue.pools) > 1 or queue.keys.cap is not None:
            yield name, queue.pools[0], queue.keys.cap


def _restore_shared_limits(state: State, row: tuple[str, str, int | None]) -> None:
    set_shared_limits(state, state.queues[row[0]], *row[1:])


TOPIC: Final = Topic(
    folds={
        queues.QueuePaused: _restricted,
        queues.QueueResumed: _restricted,
        queues.QueueLimitChanged: _restricted,
        queues.PoolChanged: _pool_changed,
        queues.PoolRetired: lambda state, event: _retire_pool(state, event.pool),
        queues.PoolHoldEnded: end_holds,
        queues.PoolPaused: _pool_paused,
        queues.PoolResumed: _pool_paused,
    },
    tables=(
        SnapshotTable(3, _QueueRow, _queue_rows, _restore_queue),
        SnapshotTable(50, _BandRow, _band_rows, _restore_band),
        SnapshotTable(60, Restrictions, _restriction_rows, _restore_restrictions),
        SnapshotTable(106, Pools, lambda state: [state.pools] if state.pools != Pools() else [], _restore_pools),
        SnapshotTable(107, tuple[str, str, int | None], _shared_limit_rows, _restore_shared_limits),
        SnapshotTable(108, str, lambda state: sorted(state.retired_pools), _retire_pool),
        mapping_table(111, tuple[str, PoolHolds], lambda state: state.pool_holds),
    ),
    reset_clock=_reset_clock,
)
