"""Admission: which runs get a slot. By priority, then by age, among the runs that can start.

No other decision admits a run. Whoever writes a record applies its events, and then appends the result of `admit`. So a
run is admitted in the same record as what makes that possible: its trigger, the end of another run, a higher cap. Only
the runs that waited for a dependency or for a leader get a record of their own.

A run takes the slots of its job, its key and its pools together, and is passed over while any of them lacks one.
Admission looks only at `State.changed_queues`, and there only at the first candidate of each lane (see `queues.keys`).
When a pool gets a free slot, any queue may be next. `queues.offers` finds it, and asks only those that have changed.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Collection, Iterator
from functools import partial
from itertools import islice

from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunAdmitted, RunId
from slimjobs.projections.fold import apply_events
from slimjobs.projections.queues.offers import Offer
from slimjobs.projections.queues.order import ORDINAL_BITS
from slimjobs.projections.queues.slots import has_pool_slot, pool_holders, waits_for_pools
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
    fits_pools = has_pool_slot(state, queue) or not waits_for_pools(state, version)
    return queue.free > 0 and not queue.keys.is_full(overrides.concurrency_key) and fits_pools


def _admissions(state: State, observed: Collection[str]) -> Iterator[RunAdmitted]:
    """The admissions in their order. The caller applies each before it asks for the next.

    Each queue offers its first run. Applying an admission marks its queue as changed, which then offers the next.
    """
    changed, asks_all = state.changed_queues, False
    heap: list[tuple[object, Offer]] = []
    offered: set[str] = set()
    while changed or heap:
        asks_all |= EVERY_QUEUE in changed
        changed.discard(EVERY_QUEUE)
        if not offered.isdisjoint(changed):  # an entry of the heap may be outdated
            changed.update(offered)
            heap, offered = [], set()
        if asks_all:
            changed.update(_next_in_each_pool(state, observed) - offered)
        while changed:
            if (offer := _offer(state, observed, changed.pop())) is not None:
                heapq.heappush(heap, (state.offers.rank(offer), offer))
                offered.add(offer.queue)
        while heap:
            _, offer = heapq.heappop(heap)
            offered.remove(offer.queue)
            if _fits_pools(state, offer):
                yield RunAdmitted(offer.run)
                break


def _next_in_each_pool(state: State, observed: Collection[str]) -> set[str]:
    """The queues from which the next admission can come: the first in line for each pool that has a free slot."""
    offers = state.offers
    readiness = dict.fromkeys(state.needed, True) | dict.fromkeys(not_ready(state, state.needed, observed), False)
    if any(offers.readiness.get(name, is_ready) != is_ready for name, is_ready in readiness.items()):
        offers.outdated.update(state.queues)
    offers.readiness = readiness
    offers.update(partial(_offer, state, observed))
    return {offer.queue for offer in offers.firsts() if _fits_pools(state, offer)}


def _offer(state: State, observed: Collection[str], name: str) -> Offer | None:
    queue = state.queues[name]
    if queue.lanes and queue.free > 0 and (place := _first_place(state, queue, observed)) is not None:
        packed = state.queued[run := queue.order.run_at(place)]
        numbers = queued_numbers(packed)
        index = (unpack_queued(packed).place_index if queue.replaceable else None) or numbers.index
        pools = queue.pools if state.versions[numbers.definition].takes_pool_slot else ()
        return Offer(place >> ORDINAL_BITS, index, run, name, pools)
    return None


def _fits_pools(state: State, offer: Offer) -> bool:
    return not state.pools.is_paused_copy and (not offer.pools or has_pool_slot(state, state.queues[offer.queue]))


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
