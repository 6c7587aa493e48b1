"""Estimates when queued runs start, if every run takes the job's mean duration and no further run overtakes them.

Each slot is free when its holder has had the mean duration, and then starts a run once per mean duration. A run starts
after the runs ahead of it, except those that wait for a dependency or are not due by then. A pause or limit
withholds slots until its end, or for ever if it has none.

There is no estimate where the start also depends on other jobs or holds in a pool, or on the keys of the runs.
"""

from __future__ import annotations

from functools import cached_property
from itertools import islice
from typing import Final, NamedTuple

from slimjobs.eventlog.events.runs import CANCELLED, RunId
from slimjobs.projections import state as projection_state
from slimjobs.projections.queues.order import PlaceSet, place_of
from slimjobs.projections.queues.pools import PoolDemand, as_restrictions
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.views import Restriction, RunStatus

MIN_DURATIONS: Final = 3
RECENT_DURATIONS: Final = 20

_LAST_INSTANT: Final = 253_402_300_799_000  # the end of the year 9999, where the dates of most clients end
_NEVER: Final = _LAST_INSTANT + 1


class _Phase(NamedTuple):
    """A period with a constant cap.

    `free_at` has the sorted times at which its slots first become free, and `starts` is the number of runs that start
    in it.
    """

    start: int
    end: int
    free_at: list[int]
    starts: int


def mean_duration(state: projection_state.State, queue: projection_state.Queue) -> int | None:
    """How long a run holds its slot (ms); None if too few have ended.

    It is the mean of the latest runs if the lists have enough of them, and otherwise the mean of all runs so far.
    """
    ended = (
        projection_state.unpack_finished(state.finished[run])
        for run in islice(reversed(queue.finished), RECENT_DURATIONS)
    )
    recent = [run.ended_at - run.admitted_at for run in ended if _is_typical(run)]
    if len(recent) >= MIN_DURATIONS:
        return max(sum(recent) // len(recent), 1)
    ran, is_shared = queue.counters.ran, queue.name not in state.counters.by_name
    return None if is_shared or sum(ran.counts) < MIN_DURATIONS else max(ran.total // sum(ran.counts), 1)


def _is_typical(run: projection_state.Run) -> bool:
    return run.status is RunStatus.SUCCEEDED or (run.attempt > 0 and run.reason != CANCELLED)


def estimated_start(state: projection_state.State, run: RunId, now_ms: int) -> int | None:
    """When this run will start (Unix ms); None if it is not queued, or if that is unknown."""
    if (packed := state.queued.get(run)) is None:
        return None
    numbers, queued = projection_state.queued_numbers(packed), projection_state.unpack_queued(packed)
    queue = state.queue_of(numbers.definition)
    position = queue.order.position(place_of(numbers.ordinal, queued.overrides))
    return StartEstimates(state, queue, now_ms).of(numbers, queued, position)


class StartEstimates:
    """The estimates for one queue at one time (Unix ms). They are valid until the state changes."""

    def __init__(
        self,
        state: projection_state.State,
        queue: projection_state.Queue,
        now_ms: int,
        demand: PoolDemand | None = None,
    ) -> None:
        self._state, self._queue, self._now_ms = state, queue, now_ms or state.at
        self._demand = demand or PoolDemand(state)

    def of(
        self, numbers: projection_state.QueuedNumbers, queued: projection_state.QueuedRun, position: int
    ) -> int | None:
        """When the run at this position will start (Unix ms); None if that is unknown."""
        state, queue, mean = self._state, self._queue, self._mean
        if mean is None or self._pools is None:
            return None
        if (queue.keys.has_queued_runs or queue.delays) and (queue.keys.cap or queue.cap) < queue.cap:
            return None
        if not_ready(state, state.depends_on(numbers.definition, queued.overrides), state.dependencies):
            return None
        place = place_of(numbers.ordinal, queued.overrides)
        if queue.held.before(place + 1):  # nothing tells when these are released
            return None
        delayed = sum(lane.before(place) for lane in queue.delayed_lanes.values())
        ahead = position - 1 - delayed - sum(lane.before(place) for lane in self._blocked)
        start = self._start_after(ahead, mean)
        if delayed and start <= _LAST_INSTANT:
            start = self._start_after(ahead + min(delayed, queue.delays.before(start + 1)), mean)
        if queued.is_delayed and (instant := queued.overrides.not_before) is not None:
            with_same_instant = queue.delays.before(instant, place) - queue.delays.before(instant)
            slots = sum(len(phase.free_at) for phase in self._phases if phase.start <= max(instant, start) < phase.end)
            start = max(start, instant + with_same_instant // max(slots, 1) * mean)
        return start if start <= _LAST_INSTANT else None

    def _start_after(self, ahead: int, mean: int) -> int:
        """When a run with `ahead` runs before it starts; after `_LAST_INSTANT` if it never does."""
        for phase in self._phases:
            if ahead < phase.starts:
                rounds, slot = divmod(ahead, len(phase.free_at))
                return phase.free_at[slot] + rounds * mean
            ahead -= phase.starts
        return _NEVER

    @cached_property
    def _mean(self) -> int | None:
        return mean_duration(self._state, self._queue)

    @cached_property
    def _pools(self) -> list[Restriction] | None:
        return as_restrictions(self._state, self._queue, self._demand)

    @cached_property
    def _blocked(self) -> list[PlaceSet]:
        state = self._state
        return [lane for names, lane in self._queue.lanes.items() if not_ready(state, names, state.dependencies)]

    # The start of a deleted run or of a predecessor's Job is unknown. A deleted run is already ending, so its slot
    # counts as free now. A predecessor's Job may take long, so it gets a whole mean duration.
    @cached_property
    def _phases(self) -> list[_Phase]:
        state, queue, start, mean = self._state, self._queue, self._now_ms, self._mean or 1
        busy = [state.active[run].admitted_at + mean if run in state.active else start for run in queue.holders]
        busy += [start + mean] * queue.predecessors
        tables = state.restrictions.pauses, state.restrictions.limits
        caps = [(each.until or _NEVER, each.slots) for table in tables if (each := table.get(queue.name)) is not None]
        caps += [(each.until or _NEVER, each.slots) for each in self._pools or ()]
        caps.append((_NEVER, min(queue.cap, queue.taken + queue.order.length)))
        phases = []
        for end in sorted({until for until, _ in caps if until > start}):
            slots = min(slots for until, slots in caps if until >= end)
            busy = sorted([*(max(each, start) for each in busy), *[start] * (slots - len(busy))])
            surplus, free_at = busy[: len(busy) - slots], busy[len(busy) - slots :]
            rounds = [max(-((each - end) // mean), 0) for each in free_at]
            phases.append(_Phase(start, end, free_at, sum(rounds)))
            busy = [each + count * mean for each, count in zip(free_at, rounds, strict=True)]
            busy, start = busy + surplus, end
        return phases
