"""Estimates when queued runs start, if every run takes the job's mean duration and no further run overtakes them.

Each slot is free when its holder has had the mean duration, and then starts a run once per mean duration. A run starts
after the runs ahead of it, except those that wait for a dependency or are not due by then.
"""

from __future__ import annotations

from functools import cached_property
from itertools import islice
from typing import Final

from slimjobs.projections.runs.order import Lane, place_of
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, QueuedNumbers, QueuedRun, State, unpack_finished
from slimjobs.projections.views import RunStatus

MIN_DURATIONS: Final = 3
RECENT_DURATIONS: Final = 20

_LAST_INSTANT: Final = 253_402_300_799_000  # the end of the year 9999, where the dates of most clients end


def mean_duration(state: State, queue: Queue) -> int | None:
    """How long a run holds its slot (ms); None if too few have ended.

    The latest runs count while enough of them are in the lists, and otherwise all that the counters have seen.
    """
    ended = (unpack_finished(state.finished[run]) for run in islice(reversed(queue.finished), RECENT_DURATIONS))
    recent = [run.ended_at - run.admitted_at for run in ended if run.attempt or run.status is RunStatus.SUCCEEDED]
    if len(recent) >= MIN_DURATIONS:
        return sum(recent) // len(recent)
    ran, is_shared = queue.counters.ran, queue.name not in state.counters.by_name
    return None if is_shared or sum(ran.counts) < MIN_DURATIONS else ran.total // sum(ran.counts)


class StartEstimates:
    """The estimates for one queue at one time (Unix ms). They are valid until the state changes."""

    def __init__(self, state: State, queue: Queue, now_ms: int) -> None:
        self._state, self._queue, self._now_ms = state, queue, now_ms or state.at

    def of(self, numbers: QueuedNumbers, queued: QueuedRun, position: int) -> int | None:
        """When the run at this position will start (Unix ms); None if that cannot be told."""
        state, queue, mean = self._state, self._queue, self._mean
        if mean is None or not self._free_at:
            return None
        if not_ready(state, state.depends_on(numbers.definition, queued.overrides), state.dependencies):
            return None
        place = place_of(numbers.ordinal, queued.overrides)
        delayed = sum(lane.before(place) for lane in queue.delayed_lanes.values())
        ahead = position - 1 - delayed - sum(lane.before(place) for lane in self._blocked)
        start = self._start_after(ahead, mean)
        if delayed and start <= _LAST_INSTANT:
            start = self._start_after(ahead + min(delayed, queue.delays.before(start + 1)), mean)
        if queued.is_delayed and (instant := queued.overrides.not_before) is not None:
            with_same_instant = queue.delays.before(instant, place) - queue.delays.before(instant)
            start = max(start, instant + with_same_instant // len(self._free_at) * mean)
        return start if start <= _LAST_INSTANT else None

    def _start_after(self, ahead: int, mean: int) -> int:
        rounds, slot = divmod(ahead, len(self._free_at))
        return self._free_at[slot] + rounds * mean

    @cached_property
    def _mean(self) -> int | None:
        return mean_duration(self._state, self._queue)

    @cached_property
    def _blocked(self) -> list[Lane]:
        state = self._state
        return [lane for names, lane in self._queue.lanes.items() if not_ready(state, names, state.dependencies)]

    # A deleted run, or a Job of an earlier cluster, has no known start. The first is ending; the second may take long.
    @cached_property
    def _free_at(self) -> list[int]:
        """When each slot is free, earliest first."""
        queue, active, now, mean = self._queue, self._state.active, self._now_ms, self._mean or 0
        ends = [max(active[run].admitted_at + mean, now) if run in active else now for run in queue.holders]
        ends = sorted([*ends, *[now + mean] * queue.predecessors])
        return [now] * min(queue.free, queue.order.length) + ends[max(-queue.free, 0) :]
