"""Removes the oldest ended runs from the lists before their TTL, when the lists reach their limits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import chain, islice

from slimjobs.core.decide.decision import Limits
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import RunFailed, RunId, RunsExpired, RunSucceeded
from slimjobs.projections.state import Queue, State, queued_numbers


def with_evictions(state: State, events: tuple[Event, ...], limits: Limits) -> tuple[Event, ...]:
    """Add the expiries that make room for the runs which these events end."""
    ends = (event for event in events if isinstance(event, RunSucceeded | RunFailed))
    ended = Counter(_queue_of(state, end.run).name for end in ends)
    surplus = [each for name, count in ended.items() for each in _surplus(state.queues[name], limits, count)]
    return events + _expired(surplus + over_byte_limit(state, limits, surplus) if ended else surplus)


def _queue_of(state: State, run: RunId) -> Queue:
    return state.queue_of((state.active.get(run) or queued_numbers(state.queued[run])).definition)


def with_cancellation_evictions(
    state: State, cancelled: Sequence[tuple[str, RunFailed]], limits: Limits
) -> list[Event]:
    """The cancellations, followed by the expiries that make room for their runs in the lists of ended runs.

    `cancelled` pairs each event with the name of its queue. If a list cannot hold all of the cancelled runs, some of
    them expire at once.
    """
    ending: dict[str, list[RunId]] = {}
    for name, event in cancelled:
        ending.setdefault(name, []).append(event.run)
    expired: list[RunId] = []
    for name, ended in ending.items():
        listed = state.queues[name].finished
        expired += islice(chain(listed, ended), max(0, len(listed) + len(ended) - max(limits.finished_jobs, 1)))
    if ending:
        expired += over_byte_limit(state, limits, [run for run in expired if run in state.finished])
    return [*(event for _, event in cancelled), *_expired(expired)]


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
