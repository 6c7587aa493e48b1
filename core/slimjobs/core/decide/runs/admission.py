"""Admission: which runs get a slot. By priority, then FIFO, among the due runs whose dependencies are ready.

A run is admitted in the same record as what makes it possible: a trigger that finds a free slot, the end of a run, a
higher cap, a `NotBefore` that has come. After a dependency becomes ready, the next record admits the runs that waited
for it. So no run waits that could start, and the cap is never exceeded.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from itertools import islice

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunAdmitted, RunFailed, RunGone, RunId, RunsExpired, RunSucceeded
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, State, queued_numbers


def startable(state: State, queue: Queue, observed: Collection[str]) -> Iterator[int]:
    """The places of the queued runs that wait only for a slot, in order."""
    lanes = [lane for names, lane in queue.lanes.items() if not not_ready(state, names, observed)]
    return heapq.merge(*(lane.after(-1) for lane in lanes))


def admit_next(state: State, queue: Queue, observed: Collection[str], free: int) -> tuple[RunAdmitted, ...]:
    """Admit as many queued runs as there are free slots, in order."""
    if free <= 0 or not queue.order.length:
        return ()
    places = islice(startable(state, queue, observed), free)
    return tuple(RunAdmitted(queue.order.run_at(place)) for place in places)


def admit_all(state: State, observed: Collection[str]) -> tuple[RunAdmitted, ...]:
    """Admit every run that can start, in all queues: for a new leader."""
    return tuple(
        admitted for queue in state.waiting_queues() for admitted in admit_next(state, queue, observed, queue.free)
    )


def without_slot(state: State, queue: Queue, predecessors: int) -> list[RunId]:
    """The admitted runs that must not get an object yet, while Jobs of earlier clusters hold `predecessors` slots."""
    unbound = [run for run in queue.holders if run in state.active and not state.active[run].uid]
    bound = len(queue.holders) - len(unbound)
    return unbound[max(queue.cap - predecessors - bound, 0) :]


def freed_slots(state: State, events: Sequence[Event]) -> Counter[str]:
    """For each queue whose slots these events free or take, how many more are free afterwards."""
    freed = Counter[str]()
    for event in events:
        match event:
            case RunSucceeded(run) | RunFailed(run):
                freed[state.queue_of(state.active[run].definition).name] += 1
            case RunGone(run) if state.deleted[run].holds_slot:
                freed[state.deleted[run].queue] += 1
            case RunAdmitted(run):
                freed[state.queue_of(queued_numbers(state.queued[run]).definition).name] -= 1
            case _:
                pass
    return freed


def with_consequences(
    state: State, events: tuple[Event, ...], observed: Collection[str], limits: Limits
) -> tuple[Event, ...]:
    """Add what follows when runs end or leave: the next are admitted, and the oldest ended runs leave full lists."""
    ends = (event for event in events if isinstance(event, RunSucceeded | RunFailed))
    ended = Counter(state.queue_of(state.active[end.run].definition).name for end in ends)
    for name, count in freed_slots(state, events).items():
        events += admit_next(state, state.queues[name], observed, state.queues[name].free + count)
    surplus = [each for name, count in ended.items() for each in _surplus(state.queues[name], limits, count)]
    return events + _expired(surplus + over_byte_limit(state, limits, surplus) if ended else surplus)


def expire_surplus(state: State, limits: Limits) -> tuple[RunsExpired, ...]:
    """Remove the oldest ended runs from lists that are above their limit: for a new leader."""
    surplus = [each for queue in state.queues.values() for each in _surplus(queue, limits)]
    return _expired(surplus + over_byte_limit(state, limits, surplus))


def _expired(runs: Sequence[RunId]) -> tuple[RunsExpired, ...]:
    return (RunsExpired(tuple(runs)),) if runs else ()


def _surplus(queue: Queue, limits: Limits, ending: int = 0) -> Iterator[RunId]:
    """The ended runs of a definition above its limit, oldest first, once `ending` runs have ended."""
    return islice(queue.finished, max(0, len(queue.finished) + ending - limits.finished_jobs))


# An ended run keeps its overrides, which may be long. Runs are evicted from the definition that uses most bytes, so
# long arguments of one job do not push out the outcomes of others. A run that ends now is counted when the next one
# ends.
def over_byte_limit(state: State, limits: Limits, leaving: Sequence[RunId]) -> list[RunId]:
    """The ended runs that must leave, besides `leaving`, until the rest fits into `finished_bytes`."""
    kept = {name: queue.finished_bytes for name, queue in state.queues.items()}
    excess = sum(kept.values()) - limits.finished_bytes
    if excess <= 0:
        return []
    excess -= sum(len(state.finished[run]) for run in leaving)
    already_leaving, evicted = set(leaving), list[RunId]()
    oldest = {name: iter(queue.finished) for name, queue in state.queues.items()}
    while excess > 0:
        name = max(kept, key=kept.__getitem__)
        run = next(oldest[name])
        size = len(state.finished[run])
        kept[name] -= size
        if run not in already_leaving:
            evicted.append(run)
            excess -= size
    return evicted


def record_readiness(state: State, name: str, ready: bool, reason: str) -> tuple[Event, ...]:
    """The event that records a dependency's readiness; none if it is unchanged."""
    known = state.dependencies.get(name)
    if known is not None and (known.ready, known.reason) == (ready, reason):
        return ()
    return (DependencyChanged(name, ready, reason),)


def admit_waiting_for(state: State, name: str, observed: Collection[str]) -> tuple[Event, ...]:
    """Admit the runs that waited for this dependency and find a free slot, once the state has it as ready."""
    return tuple(
        admitted
        for queue in state.waiting_queues()
        if any(name in names for names in queue.lanes)
        for admitted in admit_next(state, queue, observed, queue.free)
    )
