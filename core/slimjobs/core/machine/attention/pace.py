"""How long the work of each job may take, and when it last made progress."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from typing import Final, NamedTuple

from slimjobs.core.decide.runs.requeue import delay_range
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.projections.queues.slots import is_pool_full
from slimjobs.projections.state import Queue, State

DURATION_FACTOR: Final = 3


class _PoolPace(NamedTuple):
    ended_at: int
    """When a run of any of the pool's jobs last succeeded or failed."""
    admitted_at: int
    """When the newest of the runs that hold the pool's slots was admitted."""
    allowance: int
    """The longest `Pace.allowance` among the jobs that hold the pool's slots."""
    long_runs: list[tuple[int, int]]
    """For each slow job in the pool, the time of its last outcome and its `usual_ms`."""


class Pace:
    """Computes the allowed durations and the last progress of jobs. The state must not change while it is in use.

    Times are Unix ms, and durations are ms.
    """

    def __init__(self, state: State, slow_ms: int) -> None:
        self._state = state
        self._slow_ms = slow_ms
        self._definitions = {each.name: each.definition for each in state.versions.values()}  # the latest of each
        self._members: dict[str, list[Queue]] = defaultdict(list)
        for queue in state.queues.values() if state.pools.slots else ():
            for pool in queue.pools:
                self._members[pool].append(queue)
        self._of_pool = cache(self._measure_pool)

    def with_items(self, queue: Queue) -> list[Queue]:
        """The queue, and for a group job those of its items."""
        names = self._definition(queue).group_of
        return [queue, *filter(None, map(self._state.queues.get, names))]

    def sharing(self, pool: str) -> list[Queue]:
        """The queues in a pool that has a limit."""
        return self._members[pool]

    def has_succeeded(self, queue: Queue) -> bool:
        return bool(self._state.work.of(queue.name).durations) or self._state.health.of(queue.name).last_success >= 0

    def usual_ms(self, queue: Queue) -> int:
        """Three times the longest of the job's last successes; 0 if it has none."""
        if durations := self._state.work.of(queue.name).durations:
            return DURATION_FACTOR * max(durations)
        # The job last succeeded before the upgrade to `WORK_LEVEL`, so use the mean duration from the metrics.
        ran, is_own = queue.counters.ran, queue.name in self._state.counters.by_name
        return DURATION_FACTOR * ran.total // max(sum(ran.counts), 1) if is_own and self.has_succeeded(queue) else 0

    def allowance(self, queue: Queue) -> int:
        """How long a run may take: the longest `usual_ms` or declared time limit of the job and its items' jobs."""
        return max(max(self.usual_ms(each), _declared_ms(self._definition(each))) for each in self.with_items(queue))

    def allowance_to_wait(self, queue: Queue) -> int:
        """The longer of the job's allowance and those of the runs that fill its pools."""
        state, pools = self._state, [pool for pool in self._pools(queue) if is_pool_full(self._state, pool)]
        holds = (2000 * state.pool_holds[pool].seconds for pool in self._pools(queue) if pool in state.pool_holds)
        return max([self.allowance(queue), *(self._of_pool(pool).allowance for pool in pools), *holds])

    def allowance_after_wait(self, queue: Queue, since: int, until: int) -> int:
        """The `usual_ms` of the slowest job that has left one of the queue's pools between these times.

        A schedule that has waited for such a run is behind for a while, through no fault of its own.
        """
        long_runs = (each for pool in self._pools(queue) for each in self._of_pool(pool).long_runs)
        return max((usual_ms for ended_at, usual_ms in long_runs if since < ended_at <= until), default=0)

    def progress_at(self, queue: Queue) -> int:
        """When a run ahead of those in the queue last succeeded or failed; 0 if that is unknown."""
        return max(map(self._own_progress_at, self.with_items(queue)))

    def _own_progress_at(self, queue: Queue) -> int:
        """When the queue last moved. If it waits for several full sets of slots, the longest stall counts.

        These sets are the job's own slots and those of each of its pools.
        """
        pools = {pool: self._of_pool(pool) for pool in queue.pools if pool in self._state.pools.slots}
        full = [(each.ended_at, each.admitted_at) for pool, each in pools.items() if is_pool_full(self._state, pool)]
        if queue.free <= 0:
            full.append((self._ended_at(queue), self._admitted_at(queue)))
        # The runs that hold these slots may have waited for another pool. Until their admission, outcomes in that pool
        # count as progress too.
        in_pools = max((each.ended_at for each in pools.values()), default=0)
        progress = (max(ended_at, min(in_pools, admitted_at)) for ended_at, admitted_at in full)
        return min(progress, default=self._ended_at(queue))

    def _admitted_at(self, queue: Queue) -> int:
        active = self._state.active
        return max((active[run].admitted_at for run in queue.holders if run in active), default=0)

    def _ended_at(self, queue: Queue) -> int:
        outcome = self._state.work.of(queue.name).ended_last
        return max(self._state.health.of(queue.name).last_success, 0) if outcome is None else outcome.at

    def _definition(self, queue: Queue) -> Definition:
        return self._definitions.get(queue.name) or Definition()

    def _pools(self, queue: Queue) -> Iterator[str]:
        return (pool for each in self.with_items(queue) for pool in each.pools if pool in self._state.pools.slots)

    def _measure_pool(self, pool: str) -> _PoolPace:
        members = [each for each in self._members[pool] if not self._definition(each).group_of]
        ends = [(self._ended_at(each), self.usual_ms(each)) for each in members]
        return _PoolPace(
            max((ended_at for ended_at, _ in ends), default=0),
            max(map(self._admitted_at, members), default=0),
            max((self.allowance(each) for each in members if each.holders), default=0),
            [(ended_at, usual_ms) for ended_at, usual_ms in ends if usual_ms > self._slow_ms],
        )


def _declared_ms(definition: Definition) -> int:
    deadlines = definition.active_deadline_seconds, definition.start_deadline_seconds
    policy = definition.requeue
    delays = 0 if policy is None else sum(delay_range(policy, each)[1] for each in range(policy.times))
    others = max(definition.image_pull_deadline_seconds, definition.expect_success_seconds or 0)
    return max(1000 * sum(filter(None, deadlines)) + delays, 1000 * others)
