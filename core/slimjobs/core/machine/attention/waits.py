"""Tells whether queued runs wait behind healthy work, or are stalled. A long wait alone is no fault.

An active run *overstays* once its grace is over. Full slots are *stalled* if all the runs in them overstay. Take a job
with two slots and a long queue:

    run A hangs, and overstays        not stalled: the other slot still serves the queue
    run B hangs too, but is on time   not stalled: B may yet end
    B overstays as well               stalled, since the last success or failure in these slots

Times are Unix ms.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, partial
from typing import Final

from slimjobs.core.machine.attention.grace import Moment
from slimjobs.core.machine.attention.pace import HOUR_MS
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.holds import count_holds
from slimjobs.projections.queues.slots import is_pool_full, pool_holders
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, QueuedNumbers, QueuedRun, State

SLOW_JOB_MS: Final = HOUR_MS
"""A job with a longer usual time gives more time to a backlog behind it. A backlog's grace covers quicker jobs."""

Slots = Queue | str
"""The slots of a job's queue, or those of the pool with this name."""

SlotsOfKey = tuple[Slots, str | None]
"""With a concurrency key, only the slots that a queue has for that key. With None, all the slots."""


class Waits:
    """Judges the waits at one moment. Thousands of runs can wait for the same slots, so the results are cached."""

    def __init__(self, moment: Moment, overstaying: frozenset[RunId]) -> None:
        self.overstaying = overstaying
        self._moment = moment
        self._is_stalled = cache(partial(_is_stalled, moment.state, overstaying))
        self._last_outcome_in = cache(partial(_last_outcome_in, moment))
        self._slow_jobs = cache(partial(_slow_jobs, moment))

    def stalled_since(self, numbers: QueuedNumbers, queued: QueuedRun) -> int:
        """Since when nothing has brought a due run closer to its start. Of several obstacles, the oldest counts.

        The result can be older than the run. It is the present time if the run waits only for healthy work.
        """
        state = self._moment.state
        times = [self._last_progress_in(slots, key) for slots, key in _full_slots(state, numbers, queued)]
        if not times:  # the run lacks no slot
            times.append(self._last_outcome_in(state.queue_of(numbers.definition)))
        dependencies = state.depends_on(numbers.definition, queued.overrides)
        for name in not_ready(state, dependencies, state.dependencies):
            dependency = state.dependencies.get(name)
            times.append(0 if dependency is None else dependency.since)  # 0: it is not known to have ever been ready
        return min(times)

    def last_outcome_around(self, queue: Queue) -> int:
        """When a run of this queue, or of a job that shares a pool with it, last succeeded or failed."""
        return max(map(self._last_outcome_in, _slots_needed_by(self._moment, queue)))

    def longest_run_ms(self, queue: Queue, since: int) -> int:
        """The longest usual time among the slow jobs that have held this queue's slots since then; 0 without any."""
        slow_jobs = (each for slots in _slots_needed_by(self._moment, queue) for each in self._slow_jobs(slots))
        usual_times = (usual_ms for usual_ms, job in slow_jobs if job.holders or self._last_outcome_in(job) > since)
        return max(usual_times, default=0)

    def _last_progress_in(self, slots: Slots, key: str | None) -> int:
        """When these full slots last made progress. Slots that are not stalled are making progress now."""
        return self._last_outcome_in(slots) if self._is_stalled(slots, key) else self._moment.now_ms


def _full_slots(state: State, numbers: QueuedNumbers, queued: QueuedRun) -> list[SlotsOfKey]:
    """Which of the slots that a queued run needs are all taken: those of its job, of its key, or of its pools."""
    queue = state.queue_of(numbers.definition)
    key = queued.overrides.concurrency_key
    full: list[SlotsOfKey] = []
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


def _is_stalled(state: State, overstaying: frozenset[RunId], slots: Slots, key: str | None) -> bool:
    """Whether only overstaying runs have taken these slots."""
    # With `MinHoldSeconds`, a pool's slot stays taken for a while after its run has ended. It becomes free by itself.
    if isinstance(slots, str) and count_holds(state, slots) > 0:
        return False
    return overstaying.issuperset(_holders(state, slots, key))


def _slots_needed_by(moment: Moment, queue: Queue) -> list[Slots]:
    """The queue and its pools. For a group, also the queues and pools of its items."""
    queues = moment.pace.with_items(queue)
    pools = (pool for each in queues for pool in each.pools if pool in moment.state.pools.slots)
    return [*queues, *pools]


def _jobs_that_use(moment: Moment, slots: Slots) -> Iterable[Queue]:
    """A group takes no slot of a pool: only its items do."""
    if isinstance(slots, Queue):
        return (slots,)
    pooled = (each for each in moment.state.queues.values() if slots in each.pools)
    return (each for each in pooled if not moment.pace.definition(each).group_of)


def _last_outcome_in(moment: Moment, slots: Slots) -> int:
    """When a run of a job that uses these slots last succeeded or failed."""
    return max((_last_outcome_of(moment.state, job.name) for job in _jobs_that_use(moment, slots)), default=0)


def _last_outcome_of(state: State, job: str) -> int:
    last = state.work.of(job).ended_last
    return state.health.of(job).last_success if last is None else last.at


def _slow_jobs(moment: Moment, slots: Slots) -> list[tuple[int, Queue]]:
    """The slow jobs that use these slots, as pairs of the usual time and the queue."""
    jobs = ((moment.pace.usual_ms(job, None, moment.now_ms), job) for job in _jobs_that_use(moment, slots))
    return [(usual_ms, job) for usual_ms, job in jobs if usual_ms > SLOW_JOB_MS]
