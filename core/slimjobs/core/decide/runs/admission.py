"""Admission: which runs get a slot. By priority, then by age, among the runs that can start.

No other decision admits a run. Whoever writes a record applies its events, and then appends the result of `admit`. So a
run is admitted in the same record as what makes that possible: its trigger, the end of another run, a higher cap. Only
the runs that waited for a dependency or for a leader get a record of their own.

A run takes the slots of its job, its key and its pools together, and is passed over while any of them lacks one.
Admission looks only at `State.changed_queues`, and there only at the first candidate of each lane (see `queues.keys`).
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Collection, Iterator
from functools import cmp_to_key
from itertools import islice

from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunAdmitted, RunId
from slimjobs.projections.fold import apply_events
from slimjobs.projections.queues.order import ORDINAL_BITS
from slimjobs.projections.queues.slots import has_pool_slot, pool_holders
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import EVERY_QUEUE, Queue, State, Version, queued_numbers, unpack_queued


def admit(state: State, observed: Collection[str], at_most: int | None = None) -> tuple[RunAdmitted, ...]:
    """Admit the runs that can start now. Unlike other decisions, it applies its events: each depends on the last."""
    admitted = []
    for event in islice(_admissions(state, observed), at_most):
        apply_events(state, (event,))
        admitted.append(event)
    return tuple(admitted)


def first_admission(state: State, observed: Collection[str]) -> RunAdmitted | None:
    """The next admission in any queue, without applying it; None if no run can start."""
    state.changed_queues.add(EVERY_QUEUE)
    return next(_admissions(state, observed), None)


def would_start(state: State, version: Version, overrides: Overrides, observed: Collection[str], wall_ms: int) -> bool:
    """Whether a run that was enqueued now would be admitted at once."""
    if (overrides.not_before or 0) > wall_ms or not_ready(state, state.depends_on(version.number, overrides), observed):
        return False
    queue = state.queues[version.name]
    return queue.free > 0 and not queue.keys.is_full(overrides.concurrency_key) and _fits_pools(state, queue, version)


def _admissions(state: State, observed: Collection[str]) -> Iterator[RunAdmitted]:
    """The admissions in their order. The caller applies each before it asks for the next.

    Each queue offers its first run. Applying an admission marks its queue as changed, which then offers the next.
    """
    changed, queued = state.changed_queues, state.queued
    by_arrival = cmp_to_key(queued.compare)  # within one record
    heap: list[tuple[int, int, object, RunId, Version]] = []
    offered: set[str] = set()
    while changed or heap:
        if EVERY_QUEUE in changed or not offered.isdisjoint(changed):  # an entry of the heap may be outdated
            changed.update(state.queues if EVERY_QUEUE in changed else offered)
            changed.discard(EVERY_QUEUE)
            heap, offered = [], set()
        while changed:
            queue = state.queues[changed.pop()]
            if queue.lanes and queue.free > 0 and (place := _first_place(state, queue, observed)) is not None:
                numbers = queued_numbers(queued[run := queue.order.run_at(place)])
                version = state.versions[numbers.definition]
                index = (unpack_queued(queued[run]).place_index if queue.replaceable else None) or numbers.index
                heapq.heappush(heap, (place >> ORDINAL_BITS, index, by_arrival(run), run, version))
                offered.add(queue.name)
        if heap:
            *_, run, version = heapq.heappop(heap)
            offered.remove(version.name)
            if _fits_pools(state, state.queues[version.name], version):
                yield RunAdmitted(run)


def _fits_pools(state: State, queue: Queue, version: Version) -> bool:
    return has_pool_slot(state, queue) or not version.takes_pool_slot


def _first_place(state: State, queue: Queue, observed: Collection[str]) -> int | None:
    ready = (lane for names, lane in queue.keys.candidates.items() if not not_ready(state, names, observed))
    return min((lane.lowest() for lane in ready), default=None)


def without_slot(state: State, queue: Queue, predecessors: int) -> list[RunId]:
    """The admitted runs that must not get an object yet, while Jobs of earlier clusters hold `predecessors` slots."""
    unbound = [run for run in queue.holders if run in state.active and not state.active[run].uid]
    bound = len(queue.holders) - len(unbound)
    return unbound[max(queue.unpaused_cap - predecessors - bound, 0) :]


def without_key_slot(state: State, queue: Queue, predecessors: int) -> Iterator[RunId]:
    """The same as `without_slot`, for the cap per key. Each Job of an earlier cluster counts for every key."""
    if queue.keys.cap is None:
        return
    unbound = {run: key for run, key in queue.holders.items() if run in state.active and not state.active[run].uid}
    taken = Counter(key for run, key in queue.holders.items() if run not in unbound)
    for run, key in unbound.items():
        taken[key] += 1
        if key is not None and taken[key] + predecessors > queue.keys.cap:
            yield run


def without_pool_slot(state: State, pool: str, predecessors: int) -> list[RunId]:
    """The same as `without_slot`, for a declared pool."""
    holders = list(pool_holders(state, pool))
    unbound = [run for run in holders if run in state.active and not state.active[run].uid]
    return unbound[max(state.pools.slots[pool] - predecessors - len(holders) + len(unbound), 0) :]


def record_readiness(state: State, name: str, ready: bool, reason: str) -> tuple[Event, ...]:
    """The event that records a dependency's readiness; none if it is unchanged."""
    known = state.dependencies.get(name)
    if known is not None and (known.ready, known.reason) == (ready, reason):
        return ()
    return (DependencyChanged(name, ready, reason),)
