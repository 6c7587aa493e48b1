"""Whether queued runs wait behind healthy work, or are stalled. Times are Unix ms."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache

from slimjobs.core.machine.attention.pace import HOUR_MS, Pace
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.queues.holds import count_holds
from slimjobs.projections.queues.slots import is_pool_full, pool_holders
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, QueuedNumbers, QueuedRun, Run, State, unpack_tombstone


class Waits:
    """Caches its answers for one state. `slots` are those of a job's queue, or of the pool with that name."""

    def __init__(self, state: State, pace: Pace, now_ms: int) -> None:
        self._state, self._pace, self._now_ms = state, pace, now_ms
        deleted = ((run, state.tombstones.get(run)) for run in state.deleted)
        self.overdue = {run for run, left in deleted if not left or now_ms - unpack_tombstone(left).at >= HOUR_MS}
        """The runs that hold their slots for too long. The caller adds the active ones."""
        self._awaited: set[RunId] = set()
        self._moved_at, self._ended_at = cache(self._find_moved_at), cache(self._find_ended_at)
        self._slow_jobs = cache(self._find_slow_jobs)

    def stalled_since(self, numbers: QueuedNumbers, queued: QueuedRun) -> int:
        """Since when nothing has brought a due run closer to its start. Of several reasons, the oldest counts."""
        state, queue, key = self._state, self._state.queue_of(numbers.definition), queued.overrides.concurrency_key
        full = [self._moved_at(queue)] if queue.free <= 0 else []
        if queue.keys.is_full(key):
            full.append(self._moved_at(queue, key))
        if state.versions[numbers.definition].takes_pool_slot:
            full += (self._moved_at(pool) for pool in queue.pools if is_pool_full(state, pool))
        missing = not_ready(state, state.depends_on(numbers.definition, queued.overrides), state.dependencies)
        changes = (state.dependencies[name].since if name in state.dependencies else 0 for name in missing)
        return min([min(full, default=self._ended_at(queue)), *changes])

    def is_awaited(self, run: Run) -> bool:
        """Whether other runs are stalled behind this one. Call `stalled_since` for the first of each lane before."""
        queue, key = self._state.queue_of(run.definition), run.overrides.concurrency_key
        is_key_awaited = key is not None and queue.keys.blocked(queue.lanes, only_key=key) > 0
        return run.run in self._awaited or (is_key_awaited and self._moved_at(queue, key) < self._now_ms)

    def progress_at(self, queue: Queue) -> int:
        """When a run that shares slots with this queue last succeeded or failed."""
        return max(map(self._ended_at, self._slots_of(queue)))

    def longest_run_ms(self, queue: Queue, since: int) -> int:
        """The longest usual time among the jobs that have held this queue's slots since then."""
        jobs = (job for slots in self._slots_of(queue) for job in self._slow_jobs(slots))
        return max((usual_ms for usual_ms, job in jobs if job.holders or self._ended_at(job) > since), default=0)

    def _slots_of(self, queue: Queue) -> list[Queue | str]:
        queues = self._pace.with_items(queue)
        return [*queues, *(pool for each in queues for pool in each.pools if pool in self._state.pools.slots)]

    def _jobs(self, slots: Queue | str) -> Iterable[Queue]:
        pooled = (each for each in self._state.queues.values() if not self._pace.definition(each).group_of)
        return (slots,) if isinstance(slots, Queue) else (each for each in pooled if slots in each.pools)

    def _find_moved_at(self, slots: Queue | str, key: str | None = None) -> int:
        """Now, if a holder of these full slots is on time. Otherwise the time of the last outcome in them."""
        if isinstance(slots, Queue):
            holders, holds = {run for run, its in slots.holders.items() if key in (None, its)}, 0
        else:
            holders, holds = set(pool_holders(self._state, slots)), count_holds(self._state, slots)
        if holds or holders - self.overdue:
            return self._now_ms
        self._awaited |= holders
        return self._ended_at(slots)

    def _find_ended_at(self, slots: Queue | str) -> int:
        rows = ((self._state.work.of(job.name), self._state.health.of(job.name)) for job in self._jobs(slots))
        return max((work.ended_last.at if work.ended_last else health.last_success for work, health in rows), default=0)

    def _find_slow_jobs(self, slots: Queue | str) -> list[tuple[int, Queue]]:
        jobs = ((self._pace.usual_ms(job, None, self._now_ms), job) for job in self._jobs(slots))
        return [each for each in jobs if each[0] > HOUR_MS]
