"""Finds the work that is late, whatever the cause.

Work is a notice an hour after its usual time, and a fault when its grace is over too (see `pace`).

    what                                        counted from
    a time that no run is working on            that time
    a schedule with a further time waiting      its oldest time
    an active run, or its next try              its first admission; for a group, the last progress of its items
    due runs in a queue                         the last outcome of a run ahead of them

Work that a pause, a failure or a skip explains is left out, because these are faults of their own.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache, partial
from itertools import islice
from typing import Final, NamedTuple

from slimjobs.core.machine.attention.pace import DAY_MS, HOUR_MS, Pace
from slimjobs.core.machine.attention.waits import Waits
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author, ConcurrencyPolicy
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, QueuedRun, Run, State, queued_numbers, unpack_queued, waiting_since
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work.folds import owing
from slimjobs.projections.work.outcomes import WORK_LEVEL, Interval
from slimjobs.projections.work.owed import MISSED, Cause, Claim, Owed, Pending, Unmet

MAX_EXAMINED: Final = 1000
"""The most lanes of a queue, and runs of a lane, that are examined. Callers can create thousands of each."""


class Late(NamedTuple):
    """Work that is late."""

    job: str
    since: int
    """Unix ms."""
    is_fault: bool
    run: RunId | None
    """The unfinished run that is to do the work; None if there is none."""
    schedule: Schedule | None
    """The schedule that owes the time `since`; None if only the run is late."""
    may_be_worker: bool = False
    """Whether it is a notice only because the run may be a permanent worker."""


def skip_is_under_way(state: State, owed: Owed, skip: Unmet) -> bool:
    """Whether an unfinished run will settle a skipped time if it succeeds."""
    latest, by_hand = owed.latest_pending(), owed.by_hand
    if latest is not None and latest.instant >= skip.instant:
        return True
    if by_hand is None or (by_hand not in state.active and by_hand not in state.queued):
        return False
    run = state.active.get(by_hand)
    return (queued_numbers(state.queued[by_hand]).at if run is None else run.enqueued_at) >= skip.instant


class Lateness:
    """Compares one state with the clock."""

    def __init__(self, state: State, holdups: Holdups, now_ms: int) -> None:
        self._state = state
        self._now_ms = now_ms
        self._outages = holdups.outages
        self._held_up = {state.active[run].job for run, _ in holdups.reasons if run in state.active}
        self._pace = Pace(state)
        self._waits = Waits(state, self._pace, now_ms)
        self._by_hand = cache(lambda job: {owed.by_hand for each, owed in owing(state, job) if not each.is_paused})

    def find(self) -> Iterator[Late]:
        """All late work, possibly several items for one job.

        Below `WORK_LEVEL` nothing is found, because the state cannot tell late work from slow work.
        """
        state = self._state
        if state.level < WORK_LEVEL:
            return
        # Each step needs the verdicts of those before it: programs, groups, and then what waits for them.
        runs = sorted(state.active.values(), key=lambda run: run.run in state.groups)
        active = [(run, late) for run in runs for late in self._of_active(run) if run.stop is None]
        queued = [late for queue in state.waiting_queues() for late in self._of_queue(queue)]
        for schedule, owed in state.owed.by_id.items():
            yield from self._of_schedule(state.schedules.by_id[schedule], owed)
        for run, late in active:
            if _is_exempt(self._schedule(run.run)):
                yield late._replace(is_fault=False)
            else:
                is_worker = self._may_be_worker(state.queue_of(run.definition), run.run, run) and self._is_working(run)
                yield _as_worker(late) if is_worker and not self._waits.is_awaited(run) else late
        yield from queued

    def may_hang(self, run: Run) -> bool:
        """Whether an active run is well past its usual time, not counting its earlier tries."""
        usual_ms = self._pace.usual_ms(self._state.queue_of(run.definition), self._schedule(run.run), run.admitted_at)
        return self._now_ms - run.admitted_at >= usual_ms + HOUR_MS

    def _judge(
        self, late: Late, queue: Queue, usual_ms: int, paced_by: Schedule | None, pauses: Iterable[Interval]
    ) -> Iterator[Late]:
        """Yield the work with its severity, if it is late. `paced_by` is the schedule that shortens its grace."""
        is_over = partial(self._pace.is_grace_over, queue, paced_by)
        expected_at, counted_until = late.since + usual_ms, late.since
        for began, ended in sorted(pauses):
            if ended > counted_until and not is_over(expected_at, began):
                expected_at, counted_until = expected_at + ended - max(began, counted_until), ended
        if self._now_ms - expected_at >= HOUR_MS:
            # For an hour after an outage, work is a fault only if it was one before.
            recent = (began for began, ended in self._outages if 0 <= self._now_ms - ended < HOUR_MS)
            yield late._replace(is_fault=is_over(expected_at, min(recent, default=self._now_ms)))

    def _of_run(self, queue: Queue, run_id: RunId, run: Run | QueuedRun, since: int) -> Iterator[Late]:
        if self._now_ms - since >= HOUR_MS:
            late, schedule = Late(run.job, since, True, run_id, None), self._schedule(run_id)
            usual_ms = self._pace.usual_ms(queue, schedule, since) + (self._pace.delay_ms(queue) if run.requeues else 0)
            is_waiting = isinstance(run, QueuedRun) or run_id in self._state.groups  # a queue's pause stops no program
            pauses = self._pauses(schedule, queue if is_waiting else None)
            yield from self._judge(late, queue, usual_ms, self._schedule(run.group or run_id), pauses)

    def _of_active(self, run: Run) -> Iterator[Late]:
        state, since = self._state, run.admitted_at - run.tried_ms
        if (group := state.groups.get(run.run)) is not None:
            admissions = (state.active[each].admitted_at for each in group.running if each in state.active)
            since = max([since, *admissions, *map(self._queued_since, islice(group.queued_items(state.queued), 1))])
        for late in self._of_run(state.queue_of(run.definition), run.run, run, since):
            if late.is_fault:
                self._waits.overdue.add(run.run)
            yield late

    def _of_queue(self, queue: Queue) -> Iterator[Late]:
        """Judges the first due run of each lane, and the tries that wait for their delay."""
        for lane in islice(queue.lanes.values(), MAX_EXAMINED):
            for run in islice(self._examined(queue, lane.after(-1)), 1):
                yield from self._of_queued(queue, run)
        if self._pace.definition(queue).requeue is not None:
            for run in self._examined(queue, (at for lane in queue.delayed_lanes.values() for at in lane.after(-1))):
                yield from self._of_queued(queue, run)

    def _examined(self, queue: Queue, places: Iterable[int]) -> Iterator[RunId]:
        runs = map(queue.order.run_at, islice(places, MAX_EXAMINED))
        return (run for run in runs if not _is_exempt(self._schedule(run)))

    def _of_queued(self, queue: Queue, run: RunId, due_at: int | None = None) -> Iterator[Late]:
        queued = unpack_queued(self._state.queued[run])
        for late in self._of_run(queue, run, queued, self._queued_since(run, due_at)):
            yield _as_worker(late) if queued.is_delayed and self._may_be_worker(queue, run, queued) else late

    def _queued_since(self, run: RunId, due_at: int | None = None) -> int:
        """`due_at` is when its work was due, if that was before the run: under `Replace`, others have waited for it."""
        numbers, queued = queued_numbers(packed := self._state.queued[run]), unpack_queued(packed)
        if self._is_restricted(self._state.queue_of(numbers.definition)) or (queued.is_delayed and not queued.requeues):
            return self._now_ms
        if queued.is_delayed:
            return numbers.at - queued.tried_ms
        return max(due_at or waiting_since(numbers, queued), self._waits.stalled_since(numbers, queued))

    def _of_schedule(self, schedule: Schedule, owed: Owed) -> Iterator[Late]:
        state = self._state
        if self._now_ms - owed.oldest < HOUR_MS or owed.has(Cause.FAILED) or _is_exempt(schedule):
            return
        if (skip := owed.latest(MISSED)) is not None and not skip_is_under_way(state, owed, skip):
            return
        version = state.definition_for(schedule.job)
        if version is None or self._is_restricted(queue := state.queues[version.name]):
            return
        due = (each for each in owed.pending() if each.claim == Claim.DUE)
        blockers = (Pending(schedule.last_fired, Claim.DUE, run) for run in schedule.unfinished)
        first = next(due, None) or next(blockers, None)
        unmet = [each for each in owed.unmet() if each.cause not in MISSED]
        if first is not None:
            blocked = [each for each in unmet if each.cause is Cause.OVERLAP and each.instant > first.instant]
            unmet = [each for each in unmet if each not in blocked]  # its success will settle them
            if any(each.run in state.queued for each in due) or (blocked and first.run in state.queued):
                yield from self._of_time(queue, schedule, first.instant, first.run, has_waited=True)
        if unmet:
            since, run = unmet[0].instant, first and first.run
            # Under `Replace`, a long wait leaves stopped runs instead of a backlog.
            has_waited = owed.has(Cause.STOPPED) and (run not in state.active or self._waits.progress_at(queue) > since)
            found = self._of_time(queue, schedule, since, run, has_waited=has_waited)
            yield from map(_as_worker, found) if self._may_restart_worker(queue, schedule, unmet[-1], run) else found

    def _of_time(
        self, queue: Queue, schedule: Schedule, since: int, run: RunId | None, *, has_waited: bool
    ) -> Iterator[Late]:
        late, usual_ms = Late(schedule.job, since, True, run, schedule), self._pace.usual_ms(queue, schedule, since)
        pauses, lag = self._pauses(schedule, queue), self._state.owed.by_id[schedule.schedule].lag
        if not (has_waited and run and self._is_on_time(queue, run, since)):
            yield from self._judge(late, queue, usual_ms, schedule, pauses)
            return
        # The backlog moves. Unless it is catching up, it gets a day more than a single run explains.
        usual_ms = max(usual_ms + self._pace.delay_ms(queue), self._waits.longest_run_ms(queue, since))
        if not (lag and lag.shrank_at and self._now_ms - lag.shrank_at < usual_ms + DAY_MS):
            yield from self._judge(late, queue, usual_ms, None, (*pauses, *self._outages))

    def _is_on_time(self, queue: Queue, run: RunId, due_at: int) -> bool:
        if run in self._state.queued:
            return not any(late.is_fault for late in self._of_queued(queue, run, due_at))
        return run not in self._waits.overdue

    def _schedule(self, run: RunId) -> Schedule | None:
        schedule = self._state.owed.schedule_of(run)
        return None if schedule is None else self._state.schedules.by_id[schedule]

    def _pauses(self, schedule: Schedule | None, queue: Queue | None) -> list[Interval]:
        own = self._state.owed.by_id[schedule.schedule].last_pause if schedule else None
        queues = self._pace.with_items(queue) if queue else ()
        return [*filter(None, (own,)), *(pause for each in queues for pause in self._state.work.of(each.name).pauses)]

    def _is_restricted(self, queue: Queue) -> bool:
        queues = self._pace.with_items(queue)
        return any(each.operator_limit is not None or is_halted(self._state, each) for each in queues)

    def _may_be_worker(self, queue: Queue, run_id: RunId, run: Run | QueuedRun) -> bool:
        is_scheduled = run.scheduled_at is not None or run_id in self._by_hand(run.job)
        return not (is_scheduled and self._pace.has_succeeded(queue))

    def _may_restart_worker(self, queue: Queue, schedule: Schedule, latest: Unmet, run: RunId | None) -> bool:
        """Whether the schedule's only purpose may be to restart a permanent worker, whose runs never succeed."""
        is_replaced = latest.cause is Cause.INTERRUPTED and schedule.plan.concurrency is ConcurrencyPolicy.REPLACE
        is_overlap = is_replaced or latest.cause is Cause.OVERLAP
        is_alive = run is not None or self._now_ms - max(latest.instant, latest.ended_at) < DAY_MS
        return is_overlap and is_alive and not self._pace.has_succeeded(queue) and schedule.job not in self._held_up

    def _is_working(self, run: Run) -> bool:
        """Whether the run's program is running, or is about to be restarted. For a group, that of every item.

        A run that only a sidecar keeps active after the program's end is not working.
        """
        if (group := self._state.groups.get(run.run)) is not None:
            items = filter(None, map(self._state.active.get, group.running))
            return not group.queued and all(map(self._is_working, items))
        if run.status is RunStatus.RUNNING and run.job not in self._held_up:
            return True
        return bool(run.attempt or run.requeues) and self._now_ms - run.events[-1].at < DAY_MS


def _is_exempt(schedule: Schedule | None) -> bool:
    """Whether a schedule is left out of the search for late work.

    Nobody wants the work of a paused schedule, and an external caller could make its own schedule late at will.
    """
    return schedule is not None and (schedule.is_paused or schedule.author is Author.EXTERNAL)


def _as_worker(late: Late) -> Late:
    return late._replace(is_fault=False, may_be_worker=late.is_fault)
