"""Pauses, limits and pools in the history: as changes, and as reasons why a run waited.

For the waits, a restriction is stored as a dependency of all runs in its queue, which is unready while it lasts. So it
needs no table of its own. Its name has a slash, as in `report/Paused`, and cannot collide with a real dependency.
The size of a pool is stored in the same way, with the number as its reason.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final

import msgspec

from slimjobs.eventlog.events import queues
from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.record import Event
from slimjobs.projections.definitions.history import add_dependency
from slimjobs.projections.history.mapping import Located, RowMapper, Rules, seq_of
from slimjobs.projections.history.rows import POSITION_BITS, StoredDependency, StoredRun
from slimjobs.projections.history.views import ChangeTopic, HistoryWait
from slimjobs.projections.history.waiting import Holders, queue_exit
from slimjobs.projections.queues.restrictions import describe_pool_pause, describe_restriction, kind_of, restriction_of
from slimjobs.projections.views import WhyKind

Changes = Callable[[str], Sequence[StoredDependency]]
"""The changes of a dependency: the last one before a run was enqueued, and those until it left the queue."""


def restriction_name(kind: WhyKind, queue: str) -> str:
    """The name under which the pause or the limit of a queue is stored."""
    return f"{queue}/{kind}"


def as_dependency(event: queues.RestrictionEvent) -> DependencyChanged:
    """The stored form of a change of a restriction."""
    name, restriction = restriction_name(kind_of(event), event.job), restriction_of(event, 0)
    if restriction is None:
        return DependencyChanged(name, ready=True)
    return DependencyChanged(name, ready=False, reason=describe_restriction(event.job, restriction))


def _restrict(mapper: RowMapper, located: Located, event: queues.RestrictionEvent) -> None:
    index, _, record, _ = located
    topic, job, stored = ChangeTopic.QUEUE, event.job, as_dependency(event)
    add_dependency(mapper, located, stored)
    before, is_unknown = mapper.previous(topic, stored.name, index)
    after = None if restriction_of(event, record.at) is None else event
    mapper.set_current(topic, stored.name, index, after, private=False)
    if isinstance(event, queues.QueueLimitChanged):
        action = "LimitRemoved" if after is None else "Limited"
    else:
        action = "Resumed" if after is None else "Paused"
    # The queue of a removed definition does not take on the visibility of Default.
    private = mapper.is_job_private(job, index, may_use_default=False)
    mapper.add_change(
        located, topic, job, action=action, job=job, before=before, after=after, private=private, partial=is_unknown
    )


def pool_row_name(kind: WhyKind, pool: str) -> str:
    """The name under which the pause (`PAUSED`) or the size (`POOL`) of a pool is stored."""
    return f"pools/{pool}/{kind}"


def pool_as_dependency(event: queues.PoolEvent) -> DependencyChanged:
    """The stored form of a change of a pool."""
    if isinstance(event, queues.PoolChanged):
        return DependencyChanged(pool_row_name(WhyKind.POOL, event.pool), not event.slots, str(event.slots or ""))
    name = pool_row_name(WhyKind.PAUSED, event.pool)
    if isinstance(event, queues.PoolResumed):
        return DependencyChanged(name, ready=True)
    return DependencyChanged(name, ready=False, reason=describe_pool_pause(event))


def min_hold_of(change: Event) -> int:
    return change.min_hold_seconds if isinstance(change, queues.PoolChanged) else 0


def _change_pool(mapper: RowMapper, located: Located, event: queues.PoolEvent) -> None:
    topic, index, stored = ChangeTopic.POOL, located[0], pool_as_dependency(event)
    mapper.rows.dependencies.append(StoredDependency(seq_of(located), located[2].at, stored, min_hold_of(event)))
    before, is_unknown = mapper.previous(topic, stored.name, index)
    after = None if stored.ready else event
    mapper.set_current(topic, stored.name, index, after, private=True)
    action = "" if isinstance(event, queues.PoolChanged) else "Resumed" if after is None else "Paused"
    mapper.add_change(located, topic, event.pool, action=action, before=before, after=after, partial=is_unknown)


RULES: Final[Rules] = {
    queues.QueuePaused: _restrict,
    queues.QueueResumed: _restrict,
    queues.QueueLimitChanged: _restrict,
    queues.PoolChanged: _change_pool,
    queues.PoolRetired: None,  # its limit lasts until a `PoolChanged` removes it
    queues.PoolHoldEnded: None,  # holds follow from the starts of runs
    queues.PoolPaused: _change_pool,
    queues.PoolResumed: _change_pool,
}


def pools_of(definition: Definition) -> tuple[str, ...]:
    """The pools in which the runs of a definition take a slot."""
    return () if definition.group_of else tuple(dict.fromkeys(filter(None, (definition.pool, queues.POOL_OF_ALL))))


def restriction_names(row: StoredRun, definition: Definition) -> list[str]:
    """The names of the rows for all pauses, limits and sizes of pools that can hold a run back."""
    of_queue = (restriction_name(kind, row.queue or row.job) for kind in (WhyKind.PAUSED, WhyKind.LIMIT))
    of_pools = (pool_row_name(kind, pool) for kind in (WhyKind.PAUSED, WhyKind.POOL) for pool in pools_of(definition))
    return [*of_queue, *of_pools]


def with_restrictions(
    row: StoredRun, definition: Definition, waits: list[HistoryWait], changes: Changes, holders: Holders
) -> list[HistoryWait]:
    """Adds a run's waits for pauses and limits to its other waits.

    While a pause or limit lasts, it replaces the wait for a slot.
    """
    queue = row.queue or row.job
    pauses = list(_periods(row, WhyKind.PAUSED, changes(restriction_name(WhyKind.PAUSED, queue))))
    for pool in pools_of(definition):
        pauses += _periods(row, WhyKind.PAUSED, changes(pool_row_name(WhyKind.PAUSED, pool)))
    limited = list(_periods(row, WhyKind.LIMIT, changes(restriction_name(WhyKind.LIMIT, queue))))
    if not pauses and not limited:
        return waits
    unready = [wait for wait in waits if wait.kind is WhyKind.DEPENDENCY]
    for_slot = [part for wait in limited for part in _outside(wait, (*pauses, *unready))]
    for_slot += [part for wait in waits if wait.kind is WhyKind.CAP for part in _outside(wait, (*pauses, *limited))]
    held = (msgspec.structs.replace(wait, ids=holders(wait.since, wait.until)) for wait in for_slot)
    others = (wait for wait in waits if wait.kind is not WhyKind.CAP)
    return sorted((*pauses, *others, *held), key=lambda wait: wait.index)


def _periods(row: StoredRun, kind: WhyKind, changes: Iterable[StoredDependency]) -> Iterator[HistoryWait]:
    """When the restriction was in force while the run was queued."""
    left_index, left_at = queue_exit(row) or (None, -1)
    wait = None
    for change in changes:
        index = max(row.index, change.seq >> POSITION_BITS)
        at = row.enqueued_at if index == row.index else change.at
        if wait is not None and index > wait.index:
            yield msgspec.structs.replace(wait, since=min(wait.since, at), until=at)
        wait = None if change.event.ready else HistoryWait(kind, change.event.reason, (), at, index=index)
    if wait is not None and wait.index != left_index:
        yield wait if left_at < 0 else msgspec.structs.replace(wait, since=min(wait.since, left_at), until=left_at)


def _outside(wait: HistoryWait, periods: Iterable[HistoryWait]) -> Iterator[HistoryWait]:
    """The parts of a wait that none of these periods covers."""
    for period in sorted(periods, key=lambda each: each.since):
        if 0 <= period.until <= wait.since or 0 <= wait.until <= period.since:
            continue
        if wait.since < period.since:
            yield msgspec.structs.replace(wait, until=period.since)
        if period.until < 0 or 0 <= wait.until <= period.until:
            return
        wait = msgspec.structs.replace(wait, since=period.until, index=max(wait.index, period.index))
    yield wait
