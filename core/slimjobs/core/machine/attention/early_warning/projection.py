"""Plays a backlog forward, and tells when each task ends. Times are Unix ms.

It follows the rules of admission: the first task by priority and age starts, once its job, its key and its pools have
a free slot. A group's start releases its items, and its last item ends it. Each end enqueues the job's follow-ups.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from heapq import heapify, heappop, heappush
from itertools import count
from typing import Final

from slimjobs.core.machine.attention.early_warning.backlog import MAX_RUNS, Backlog, Release, Task, rank_of
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.projections.queues.order import DEFAULT_BAND

MAX_NEW_TASKS: Final = 4 * MAX_RUNS
"""Chains that branch and join again can multiply their runs at each link. Further follow-ups are left out."""

VISITS_PER_START: Final = 4

type Estimate = Callable[[Sequence[int]], Iterator[int]]
type _Key = tuple[str, str]


class Projection:
    """`estimate` turns the durations of a job's successes into those of its next runs."""

    def __init__(self, backlog: Backlog, estimate: Estimate) -> None:
        self._backlog = backlog
        self._now = backlog.now_ms
        self._durations = {name: estimate(job.sorted_ms) for name, job in backlog.jobs.items()}
        self._free = dict(backlog.free)
        self._releases = list(backlog.releases)
        heapify(self._releases)
        self._delayed: list[tuple[int, Task]] = []
        self._ends: list[tuple[int, Task]] = []
        self._waiting: dict[str, list[Task]] = {}
        """By job, a heap of the tasks that lack only a slot."""
        self._offers = defaultdict[tuple[str, ...], list[Task]](list)
        """By the pools that they need, a heap with the first waiting task of each job. Some entries are outdated."""
        self._taken_of_key: dict[_Key, int] = {}
        self._waiting_for_key = defaultdict[_Key, list[Task]](list)
        self._started_groups: dict[int, Task] = {}
        self._held_items = defaultdict[int, list[Task]](list)
        self._unfinished_items = Counter[int | None]()
        self._arrivals = count(len(backlog))

    def ends(self, budget: StepBudget) -> Iterator[tuple[Task, int] | None]:
        """Each task with the time of its end. None ends a step."""
        backlog = self._backlog
        self._unfinished_items.update(each.group for each in (*backlog.active, *backlog.queued))
        for task in backlog.active:
            self._start(task, task.at)
            yield from budget.spend(VISITS_PER_START)
        for task in backlog.queued:
            self._enqueue(task)
            yield from budget.spend()
        while True:
            while (first := self._take_first()) is not None:
                self._start(first, self._now)
                yield from budget.spend(VISITS_PER_START + len(self._offers) // 4)
            times = [heap[0][0] for heap in (self._releases, self._delayed, self._ends) if heap]
            if not times:
                return
            self._now = max(self._now, min(times))
            while self._ends and self._ends[0][0] <= self._now:
                _, task = heappop(self._ends)
                self._end(task)
                yield task, self._now
                yield from budget.spend(VISITS_PER_START)
            while self._releases and self._releases[0].at <= self._now:
                release = heappop(self._releases)
                self._free[release.slots] += release.number
                self._offer(release.slots)
            while self._delayed and self._delayed[0][0] <= self._now:
                self._enqueue(heappop(self._delayed)[1])

    def _enqueue(self, task: Task) -> None:
        if task.group is not None and task.group not in self._started_groups:
            self._held_items[task.group].append(task)
        elif task.at > self._now:
            heappush(self._delayed, (task.at, task))
        else:
            heappush(self._waiting.setdefault(task.job.name, []), task)
            self._offer(task.job.name)

    def _offer(self, job: str) -> None:
        """Call it when a job may have a new first task, or has got a free slot."""
        if self._free[job] > 0 and (waiting := self._waiting.get(job)):
            heappush(self._offers[waiting[0].job.pools], waiting[0])

    def _first_offers(self) -> Iterator[Task]:
        """For each set of pools that have a free slot, the first task whose job has one too."""
        for pools, offers in self._offers.items():
            if all(self._free[pool] > 0 for pool in pools):
                while offers and not self._is_offered(offers[0]):
                    heappop(offers)
                yield from offers[:1]

    def _is_offered(self, task: Task) -> bool:
        waiting = self._waiting[task.job.name]
        return self._free[task.job.name] > 0 and bool(waiting) and waiting[0] is task

    def _take_first(self) -> Task | None:
        """Removes the next task to start from its queue. None if no task has all its slots."""
        while (task := min(self._first_offers(), default=None)) is not None:
            heappop(self._waiting[task.job.name])
            self._offer(task.job.name)
            if task.key is None or self._taken_of_key.get((task.job.name, task.key), 0) < (task.job.slots_per_key or 0):
                return task
            heappush(self._waiting_for_key[task.job.name, task.key], task)
        return None

    def _start(self, task: Task, began_at: int) -> None:
        job = task.job
        self._free[job.name] -= 1
        if task.key is not None:
            self._taken_of_key[job.name, task.key] = self._taken_of_key.get((job.name, task.key), 0) + 1
        if job.items:
            self._start_group(task)
            return
        ends_at = max(self._now, began_at + int(min(next(self._durations[job.name]), task.longest_ms)))
        heappush(self._ends, (ends_at, task))
        for pool in job.pools:
            self._free[pool] -= 1
            heappush(self._releases, Release(max(ends_at, began_at + self._backlog.min_hold_ms[pool]), pool, 1))

    def _start_group(self, group: Task) -> None:
        self._started_groups[group.rank] = group
        for item in self._held_items.pop(group.rank, ()):
            self._enqueue(item)
        if not group.is_enqueued:
            self._unfinished_items[group.rank] = self._enqueue_new(group.job.items, group, group.rank)
        if not self._unfinished_items[group.rank]:
            heappush(self._ends, (self._now, group))

    def _end(self, task: Task) -> None:
        self._free[task.job.name] += 1
        self._offer(task.job.name)
        if task.key is not None:
            self._free_key((task.job.name, task.key))
        if task.group is not None:
            self._unfinished_items[task.group] -= 1
            if not self._unfinished_items[task.group]:
                heappush(self._ends, (self._now, self._started_groups.pop(task.group)))
        self._enqueue_new(task.job.follow_ups, task, None)

    def _free_key(self, key: _Key) -> None:
        self._taken_of_key[key] -= 1
        if not self._taken_of_key[key]:
            del self._taken_of_key[key]
        if self._waiting_for_key.get(key):
            self._enqueue(heappop(self._waiting_for_key[key]))

    def _enqueue_new(self, jobs: Sequence[str], parent: Task, group: int | None) -> int:
        """Enqueues the follow-ups or the default items of a task, and returns their number."""
        enqueued = 0
        for job in filter(None, map(self._backlog.jobs.get, jobs)):
            arrival = next(self._arrivals)
            if arrival < len(self._backlog) + MAX_NEW_TASKS:
                self._enqueue(Task(rank_of(DEFAULT_BAND, arrival), job, parent.run, parent.due, False, group))
                enqueued += 1
        return enqueued
