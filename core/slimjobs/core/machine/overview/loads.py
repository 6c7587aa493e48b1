"""Counts the queued and active runs of a definition that a caller may see, and finds the oldest ones."""

from __future__ import annotations

import heapq
from collections.abc import Generator, Iterable, Sequence
from functools import cache
from itertools import islice
from typing import Final

from slimjobs.core.decide import access
from slimjobs.core.machine.overview.views import Load
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.runs.visibility import count_runs, places_outside, private_places
from slimjobs.projections.runs.waits import wait_starts
from slimjobs.projections.state import (
    DEFAULT_DEFINITION,
    Queue,
    QueuedNumbers,
    QueuedRun,
    Run,
    State,
    queued_numbers,
    unpack_queued,
    waiting_since,
)

OLDEST_RUNS: Final = 8
RUNS_PER_STEP: Final = 500

DatedRun = tuple[int, RunId]


IDLE: Final = Load()


class LoadCounter:
    """Counts one queue after the other for a caller, and remembers the oldest runs of all."""

    def __init__(self, state: State, viewer: Rights) -> None:
        self._state = state
        self._viewer = viewer
        self.oldest_active: list[DatedRun] = []
        self.oldest_started: list[DatedRun] = []
        self.oldest_queued: list[DatedRun] = []
        self.oldest_unstarted: list[DatedRun] = []
        """At most one of each definition, since its runs mostly wait for the same reason."""
        self.waiting_since: int | None = None
        """When the longest wait of a due run began."""

    def count(self, queue: Queue) -> Generator[None, None, Load]:
        """Count the runs of a definition that the caller may see."""
        active = [run for run in map(self._state.active.get, queue.holders) if run is not None and self.may_see(run)]
        occupied = self._count_active(queue, active)
        unstarted = self._count_unstarted(active)
        if not queue.order.length:
            return Load(occupied, 0, unstarted)
        if self._viewer.only_owner is not None or self._has_hidden_names(queue):
            return Load(occupied, (yield from self._search(queue)), unstarted)
        hidden = self._private_places(queue)
        for place in islice(places_outside(queue.order, -1, hidden), OLDEST_RUNS):
            run = queue.order.run_at(place)
            packed = self._state.queued[run]
            self._note_queued(run, queued_numbers(packed), unpack_queued(packed))
        self._note_waits(wait_starts(self._state, queue, hidden))
        return Load(occupied, queue.order.length - count_runs(queue, hidden), unstarted)

    def may_see(self, run: Run) -> bool:
        """Whether the caller may see a run that has left its queue."""
        if not self._viewer.has_role and self._state.versions[run.definition].is_private:
            return False
        return self._viewer.only_owner in (None, run.owner) and self._may_see_job(run.job)

    def _may_see_job(self, job: str) -> bool:
        return access.may_use_job(self._state, self._viewer, Right.SEE, job)

    def _count_unstarted(self, active: Sequence[Run]) -> int:
        started = [(run.admitted_at, run.run) for run in active if self._has_started(run)]
        self.oldest_started = heapq.nsmallest(OLDEST_RUNS, self.oldest_started + started)
        # A group has no cause of its own to show.
        dated = [(run.admitted_at, run.run) for run in active if not run.attempt and run.run not in self._state.groups]
        if dated:
            self.oldest_unstarted = heapq.nsmallest(OLDEST_RUNS, [*self.oldest_unstarted, min(dated)])
        return len(active) - len(started)

    def _has_started(self, run: Run) -> bool:
        """A group has started once one of its items has started or ended."""
        group = self._state.groups.get(run.run)
        if group is None:
            return run.attempt > 0
        items = map(self._state.active.get, group.running)
        waiting = sum(item is not None and not item.attempt for item in items)
        return group.queued + waiting < group.total

    def _count_active(self, queue: Queue, active: Sequence[Run]) -> int:
        state = self._state
        dated = [(run.admitted_at, run.run) for run in active]
        self.oldest_active = heapq.nsmallest(OLDEST_RUNS, self.oldest_active + dated)
        # A deleted run holds its slot until it has stopped, but the state has forgotten its owner and its visibility.
        if not self._viewer.has_role or self._viewer.only_owner is not None:
            return len(active)
        deleted = (state.deleted[run] for run in queue.holders if run in state.deleted)
        return len(active) + sum(self._may_see_job(run.job) for run in deleted)

    def _private_places(self, queue: Queue) -> Sequence[range]:
        return () if self._viewer.has_role else private_places(self._state, queue)

    def _has_hidden_names(self, queue: Queue) -> bool:
        """Whether the queue has runs under a name that the caller may not see."""
        if queue.name != DEFAULT_DEFINITION or self._viewer.sees_all_jobs:
            return False
        names = [name for name, index in self._state.jobs.items() if DEFAULT_DEFINITION in index.queued]
        return len(list(access.usable_jobs(self._state, self._viewer, Right.SEE, names))) < len(names)

    def _search(self, queue: Queue) -> Generator[None, None, int]:
        """Count by looking at each queued run, since no index has their owners."""
        state = self._state
        owner = self._viewer.only_owner
        count = 0
        after = -1
        while places := list(islice(places_outside(queue.order, after, self._private_places(queue)), RUNS_PER_STEP)):
            may_see_job = cache(self._may_see_job)
            for run in map(queue.order.run_at, places):
                packed = state.queued[run]
                queued = unpack_queued(packed)
                if owner in (None, queued.owner) and may_see_job(queued.job):
                    count += 1
                    numbers = queued_numbers(packed)
                    self._note_queued(run, numbers, queued)
                    self._note_waits(() if queued.is_delayed else (waiting_since(numbers, queued),))
            after = places[-1]
            yield
        return count

    def _note_queued(self, run: RunId, numbers: QueuedNumbers, queued: QueuedRun) -> None:
        not_before = queued.overrides.not_before or 0
        if queued.due is not None:  # it may have been started early
            not_before = min(not_before, queued.due[1])
        dated = max(numbers.at, not_before), run
        if len(self.oldest_queued) < OLDEST_RUNS or dated[0] < self.oldest_queued[-1][0]:
            # The sort is stable, so the runs of one batch keep the order of their queue.
            self.oldest_queued = sorted([*self.oldest_queued, dated], key=lambda each: each[0])[:OLDEST_RUNS]

    def _note_waits(self, starts: Iterable[int]) -> None:
        for since in starts:
            if self.waiting_since is None or since < self.waiting_since:
                self.waiting_since = since
