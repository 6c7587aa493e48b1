"""Copies from the state what a forecast needs: the unfinished runs, and the slots for which they compete.

It has only the jobs that lead to a deadline, and those that share a pool with them. Times are Unix ms.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from math import inf
from typing import Final, NamedTuple

import msgspec

from slimjobs.core.machine.attention.due_work import is_needless, sources_of
from slimjobs.core.machine.attention.early_warning.estimates import HUNG_PER_SLOWEST, MIN_SUCCESSES
from slimjobs.core.machine.stepping import VISITS_PER_JOB, StepBudget, Steps
from slimjobs.eventlog.events.runs import DueTime, RunId
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.queues.holds import min_hold_seconds
from slimjobs.projections.queues.order import DEFAULT_BAND, band_of
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.state import Queue, QueuedRun, Run, State, queued_numbers, unpack_queued
from slimjobs.projections.work import durations, usual_time

MAX_RUNS: Final = 15_000
"""A forecast has only so many of the oldest queued runs, since each takes some 150 bytes while it lasts."""

VISITS_PER_RUN: Final = 4

_UNLIMITED_SLOTS: Final = 1 << 30
_ARRIVAL_BITS: Final = 24


class Job(msgspec.Struct, frozen=True, gc=False):
    name: str
    pools: tuple[str, ...]
    """The slots that a run needs beside one of the job, as keys of `Backlog.free`."""
    slots_per_key: int | None
    items: tuple[str, ...]
    """For a group, the jobs of its default items."""
    follow_ups: tuple[str, ...]
    sorted_ms: list[int]
    """The durations of its latest successes. Empty if they are too few."""


class Task(msgspec.Struct, frozen=True, order=True, gc=False):
    """A run that is unfinished, or that one of those will start."""

    rank: int
    """No two are equal. Of the tasks that can start, the lowest does."""
    job: Job
    run: RunId
    """Its own id, or that of the unfinished run before it."""
    due: DueTime | None
    """None if no deadline can depend on its success."""
    is_enqueued: bool = True
    group: int | None = None
    """The rank of the group of which it is an item."""
    key: str | None = None
    at: int = 0
    """When an active run began, or when a queued one may start."""
    longest_ms: float = inf
    """The slowest recent success of its schedule, which may have much less to do than the job's other runs."""


class Release(NamedTuple):
    """At this time, slots that no run holds become free: a pause, a limit or a pool's hold ends."""

    at: int
    slots: str
    number: int


def rank_of(band: int, arrival: int) -> int:
    return band << _ARRIVAL_BITS | arrival


def has_enough_successes(state: State, job: str) -> bool:
    return len(durations.sorted_ms(state.work.of(job).latest_durations)) >= MIN_SUCCESSES


class Backlog:
    """What may delay the work of some jobs. Call `read` first."""

    def __init__(self, state: State, now_ms: int) -> None:
        self._state = state
        self.now_ms = now_ms
        self.jobs: dict[str, Job] = {}
        self.free: dict[str, int] = {}
        """How many slots each job and pool would have free without the `active` tasks."""
        self.releases: list[Release] = []
        self.min_hold_ms: dict[str, int] = {}
        self.active: list[Task] = []
        self.queued: list[Task] = []
        self.next_hang_at = inf
        """When the next active run will begin to count as hung."""
        self._groups: dict[RunId, int] = {}
        self._due_times: dict[DueTime, DueTime] = {}
        """Thousands of runs may have equal ones, and then share one object."""

    def __len__(self) -> int:
        return len(self.active) + len(self.queued)

    def read(self, jobs: Collection[str], budget: StepBudget) -> Steps[None]:
        """All runs are those of one step. Otherwise one that starts between two steps would be lost."""
        state = self._state
        queues = _competing_queues(state, jobs)
        yield from budget.spend(len(queues))
        for queue in queues:
            self._add_job(queue)
            yield from budget.spend(VISITS_PER_JOB)
        by_version = {number: self.jobs.get(each.name) for number, each in state.versions.items()}
        for run in state.active.values():
            if (job := by_version[run.definition]) is not None:
                self._add_active(job, run)
        rows = state.queued.present_rows() if any(each.order.length for each in queues) else ()
        for run_id, packed in rows:
            if len(self.queued) == MAX_RUNS:
                return
            if (job := by_version[queued_numbers(packed).definition]) is not None:
                self._add_queued(job, run_id, unpack_queued(packed))
            yield from budget.spend(1 if job is None else VISITS_PER_RUN)

    def _add_job(self, queue: Queue) -> None:
        state = self._state
        name = queue.name
        definition = state.versions[state.current[name]].definition if name in state.current else None
        items = definition.group_of if definition else ()
        self.free[name] = queue.cap
        for table in (state.restrictions.pauses, state.restrictions.limits):
            if (restriction := table.get(name)) is not None and (restriction.slots or restriction.until):
                self._withhold(name, max(queue.cap - restriction.slots, 0), restriction.until)
        pools = () if items or _waits_without_known_end(state, queue) else _limiting_pools(state, queue)
        sorted_ms = durations.sorted_ms(state.work.of(name).latest_durations)
        self.jobs[name] = Job(
            name,
            tuple(map(self._add_pool, pools)),
            queue.keys.cap,
            items,
            definition.on_success if definition else (),
            sorted_ms if len(sorted_ms) >= MIN_SUCCESSES else [],
        )

    def _add_pool(self, pool: str) -> str:
        state = self._state
        slots = f"pool {pool}"  # no job's name has a space
        if slots not in self.free:
            self.free[slots] = state.pools.slots.get(pool, _UNLIMITED_SLOTS)
            self.min_hold_ms[slots] = 1000 * min_hold_seconds(state, pool)
            if (pause := state.pools.pauses.get(pool)) is not None:
                self._withhold(slots, self.free[slots], pause.until)
            for until in state.pool_holds[pool].releases if pool in state.pool_holds else ():
                self._withhold(slots, 1, until)
        return slots

    def _withhold(self, slots: str, number: int, until: int | None) -> None:
        self.free[slots] -= number
        if until is not None:
            self.releases.append(Release(until, slots, number))

    def _add_active(self, job: Job, run: Run) -> None:
        if run.stop is not None:
            return  # it is about to free its slots
        longest_ms = self._longest_of_schedule(run.run)
        successes = self._state.work.of(job.name).successes
        slowest_ms = usual_time.usual_ms(successes, self.now_ms) if successes else 0
        slowest_ms = max(slowest_ms, *job.sorted_ms[-1:], 0 if longest_ms == inf else int(longest_ms))
        hangs_at = run.admitted_at + HUNG_PER_SLOWEST * slowest_ms
        if hangs_at > self.now_ms:
            self.next_hang_at = min(self.next_hang_at, hangs_at)
        began_at = run.admitted_at if hangs_at > self.now_ms else self.now_ms
        self.active.append(self._task(job, run.run, run, DEFAULT_BAND, began_at))

    def _add_queued(self, job: Job, run_id: RunId, run: QueuedRun) -> None:
        if run.group is not None and run.group not in self._groups:
            return  # its group is being cancelled, or lies in the future
        if run.is_delayed and not run.requeues and run.group is None:
            return  # like a schedule's next run, it is not due yet
        starts_at = (run.overrides.not_before or 0) if run.is_delayed else 0
        self.queued.append(self._task(job, run_id, run, band_of(run.overrides), starts_at))

    def _task(self, job: Job, run_id: RunId, run: Run | QueuedRun, band: int, at: int) -> Task:
        rank = rank_of(band, len(self))
        due = run.due_time
        group = self._state.groups.get(run_id)
        if group is not None and not group.is_stopping and job.items:
            self._groups[run_id] = rank
        will_fail = group is not None and (group.is_stopping or group.progress.failed > 0)
        if due is None or due.at > self.now_ms or will_fail or is_needless(self._state, run_id):
            due = None
        return Task(
            rank,
            job,
            run_id,
            due and self._due_times.setdefault(due, due),
            group=None if run.group is None else self._groups.get(run.group),
            key=None if job.slots_per_key is None else run.overrides.concurrency_key,
            at=at,
            longest_ms=self._longest_of_schedule(run_id),
        )

    def _longest_of_schedule(self, run: RunId) -> float:
        schedule_id = self._state.owed.schedule_of(run)
        successes = b"" if schedule_id is None else self._state.schedules.by_id[schedule_id].successes
        return usual_time.usual_ms(successes, self.now_ms) if successes else inf


def _competing_queues(state: State, jobs: Collection[str]) -> list[Queue]:
    """Those of these jobs, of the jobs before them and of their items, and the busy ones that share a pool with any."""
    names = {source for job in jobs for source in sources_of(state, job)}
    if not any(state.queues[each].has_unfinished_runs for each in names):
        return []
    names.update(_items_of(state, names))
    pools = {pool for name in names for pool in state.queues[name].pools if pool in state.pools.slots}
    rivals = (each for each in state.queues.values() if each.has_unfinished_runs and not pools.isdisjoint(each.pools))
    names.update(each.name for each in rivals)
    names.update(group for name in list(names) for group in state.chains().parents(name, Link.GROUP_OF))
    return [state.queues[name] for name in sorted(names)]


def _items_of(state: State, jobs: Collection[str]) -> list[str]:
    items = (item for job in jobs for item in state.chains().children(job, Link.GROUP_OF))
    return [each for each in items if each in state.queues]


def _limiting_pools(state: State, queue: Queue) -> Iterator[str]:
    return (each for each in queue.pools if each in state.pools.slots or each in state.pools.pauses)


def _waits_without_known_end(state: State, queue: Queue) -> bool:
    """Such runs are assumed to start now. But they may not, so they must take no pool's slot from other jobs."""
    pauses = state.restrictions.pauses.get(queue.name), *map(state.pools.pauses.get, queue.pools)
    if any(each is not None and each.until is None for each in pauses):
        return True
    return any(not_ready(state, names, state.dependencies) for names in queue.lanes)
