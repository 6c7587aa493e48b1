"""Whether queued runs wait behind healthy work, or are stalled. Times are Unix ms."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, partial

from slimjobs.core.machine.attention.grace import Moment, is_restricted
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.holds import count_holds
from slimjobs.projections.queues.slots import is_pool_full, pool_holders
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, QueuedNumbers, QueuedRun, Run, State, queued_numbers, unpack_queued

Slots = Queue | str
"""The slots of a job's queue, or those of the pool with this name."""


class Waits:
    """Answers for one moment, and caches them. `overdue` has the runs that hold their slots for too long."""

    def __init__(self, moment: Moment, overdue: frozenset[RunId]) -> None:
        self.overdue = overdue
        self._moment = moment
        self._is_stalled = cache(partial(_is_stalled, moment.state, overdue))
        self._ended_at = cache(partial(_ended_at, moment))
        self._slow_jobs = cache(partial(_slow_jobs, moment))

    def stalled_since(self, numbers: QueuedNumbers, queued: QueuedRun) -> int:
        """Since when nothing has brought a due run closer to its start. Of several reasons, the oldest counts."""
        state = self._moment.state
        times = [self._moved_at(slots, key) for slots, key in _full_slots(state, numbers, queued)]
        if not times:
            times.append(self._ended_at(state.queue_of(numbers.definition)))
        for name in not_ready(state, state.depends_on(numbers.definition, queued.overrides), state.dependencies):
            dependency = state.dependencies.get(name)
            times.append(0 if dependency is None else dependency.since)
        return min(times)

    def blockers(self, runs: Iterable[RunId]) -> set[RunId]:
        """The overdue runs behind which these queued runs are stalled."""
        state, needed = self._moment.state, set[tuple[Slots, str | None]]()
        for run in runs:
            numbers, queued = queued_numbers(state.queued[run]), unpack_queued(state.queued[run])
            if not queued.is_delayed and not is_restricted(self._moment, state.queue_of(numbers.definition)):
                needed.update(_full_slots(state, numbers, queued))
        stalled = (each for each in needed if self._is_stalled(*each))
        return {holder for slots, key in stalled for holder in _holders(state, slots, key)}

    def blocks_its_key(self, run: Run) -> bool:
        """Whether runs with the concurrency key of this active run are stalled behind it."""
        queue, key = self._moment.state.queue_of(run.definition), run.overrides.concurrency_key
        is_key_awaited = key is not None and queue.keys.blocked(queue.lanes, only_key=key) > 0
        return is_key_awaited and self._moved_at(queue, key) < self._moment.now_ms

    def progress_at(self, queue: Queue) -> int:
        """When a run that shares slots with this queue last succeeded or failed."""
        return max(map(self._ended_at, _slots_of(self._moment, queue)))

    def longest_run_ms(self, queue: Queue, since: int) -> int:
        """The longest usual time among the jobs that have held this queue's slots since then."""
        jobs = (job for slots in _slots_of(self._moment, queue) for job in self._slow_jobs(slots))
        return max((usual_ms for usual_ms, job in jobs if job.holders or self._ended_at(job) > since), default=0)

    def _moved_at(self, slots: Slots, key: str | None) -> int:
        """Now, if a holder of these full slots is on time. Otherwise the time of the last outcome in them."""
        return self._ended_at(slots) if self._is_stalled(slots, key) else self._moment.now_ms


def _full_slots(state: State, numbers: QueuedNumbers, queued: QueuedRun) -> list[tuple[Slots, str | None]]:
    """The full slots that a queued run needs. Those of a concurrency key come with that key."""
    queue, key = state.queue_of(numbers.definition), queued.overrides.concurrency_key
    full: list[tuple[Slots, str | None]] = []
    if queue.free <= 0:
        full.append((queue, None))
    if queue.keys.is_full(key):
        full.append((queue, key))
    if state.versions[numbers.definition].takes_pool_slot:
        full += ((pool, None) for pool in queue.pools if is_pool_full(state, pool))
    return full


def _holders(state: State, slots: Slots, key: str | None) -> Iterable[RunId]:
    if isinstance(slots, Queue):
        return (run for run, its_key in slots.holders.items() if key in (None, its_key))
    return pool_holders(state, slots)


def _is_stalled(state: State, overdue: frozenset[RunId], slots: Slots, key: str | None) -> bool:
    """Whether only overdue runs hold these slots. A pool's hold ends by itself."""
    has_holds = isinstance(slots, str) and count_holds(state, slots) > 0
    return not has_holds and overdue.issuperset(_holders(state, slots, key))


def _slots_of(moment: Moment, queue: Queue) -> list[Slots]:
    queues = moment.pace.with_items(queue)
    pools = (pool for each in queues for pool in each.pools if pool in moment.state.pools.slots)
    return [*queues, *pools]


def _jobs(moment: Moment, slots: Slots) -> Iterable[Queue]:
    if isinstance(slots, Queue):
        return (slots,)
    pooled = (each for each in moment.state.queues.values() if slots in each.pools)
    return (each for each in pooled if not moment.pace.definition(each).group_of)


def _ended_at(moment: Moment, slots: Slots) -> int:
    return max((_last_outcome_at(moment.state, job.name) for job in _jobs(moment, slots)), default=0)


def _last_outcome_at(state: State, job: str) -> int:
    last = state.work.of(job).ended_last
    return state.health.of(job).last_success if last is None else last.at


def _slow_jobs(moment: Moment, slots: Slots) -> list[tuple[int, Queue]]:
    jobs = ((moment.pace.usual_ms(job, None, moment.now_ms), job) for job in _jobs(moment, slots))
    return [(usual_ms, job) for usual_ms, job in jobs if usual_ms > HOUR_MS]
