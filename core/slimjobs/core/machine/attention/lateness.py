"""Finds the work that is late, whatever the cause. It is a notice after an hour, and a fault after a day.

    what                                        counted from
    a time that no run is working on            that time
    a schedule with a further time waiting      its oldest time
    an active run                               its admission; for a group, the last progress of its items
    due runs in a queue                         the last outcome of a run ahead of them

`pace` raises both thresholds for slow jobs. Work that a pause, a failure or a skip explains is left out, because these
are faults of their own.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from itertools import islice
from typing import Final, NamedTuple

from slimjobs.core.machine.attention.pace import Pace
from slimjobs.core.machine.requests.queries import Holdups
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Author, ConcurrencyPolicy
from slimjobs.projections.queues.restrictions import is_halted
from slimjobs.projections.queues.slots import is_pool_full, pool_holders
from slimjobs.projections.runs.why import not_ready
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, Run, State, queued_numbers, unpack_queued, waiting_since
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work.folds import owing
from slimjobs.projections.work.outcomes import WORK_LEVEL, Interval
from slimjobs.projections.work.owed import MISSED, Cause, Claim, Owed, Pending, Unmet

NOTICE_MS: Final = 3_600_000
FAULT_MS: Final = 24 * NOTICE_MS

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
        self._pace = Pace(state, NOTICE_MS)
        self._allowance = cache(self._pace.allowance)
        self._allowance_to_wait = cache(self._pace.allowance_to_wait)
        self._progress_at = cache(self._pace.progress_at)
        self._first_waiting = cache(lambda queue: list(self._find_first_waiting(queue)))
        self._blocked_since = cache(self._find_blocked_since)
        self._by_hand = cache(lambda job: {owed.by_hand for each, owed in owing(state, job) if not each.is_paused})

    def find(self) -> Iterator[Late]:
        """All late work, possibly several items for one job.

        Below `WORK_LEVEL` nothing is found, because the state cannot tell late work from slow work.
        """
        state = self._state
        if state.level < WORK_LEVEL:
            return
        for schedule, owed in state.owed.by_id.items():
            if not _is_exempt(state.schedules.by_id[schedule]):
                yield from self._of_schedule(state.schedules.by_id[schedule], owed)
        for run in state.active.values():
            if self._now_ms - run.admitted_at >= NOTICE_MS and run.stop is None:
                yield from self._of_group(run) if run.run in state.groups else self._of_program(run)
        for queue in state.waiting_queues():
            for waiting in self._first_waiting(queue):
                since, job = self._stalled_since(waiting), unpack_queued(state.queued[waiting]).job
                yield from self._judge(queue, Late(job, since, True, waiting, None), self._allowance_to_wait(queue))

    def _judge(self, queue: Queue, late: Late, allowance: int) -> Iterator[Late]:
        """Yield the work if it is older than `NOTICE_MS`. Unless it is also older than `FAULT_MS`, it is a notice.

        A longer `allowance` replaces either threshold.
        """
        if self._now_ms - late.since < max(NOTICE_MS, allowance):
            return
        queues, fault_at = self._pace.with_items(queue), late.since + max(FAULT_MS, allowance)
        pauses = self._last_pause_of_schedule(late), *(self._state.work.of(each.name).last_pause for each in queues)
        # A slow job needs longer to work off a backlog. A run that is already active has no backlog.
        has_backlog = late.schedule is not None or late.run not in self._state.active or late.run in self._state.groups
        catch_up_ms = max(NOTICE_MS, *(self._pace.usual_ms(each) if has_backlog else 0 for each in queues))
        for began, ended in sorted(filter(None, (*pauses, *self._outages))):
            # A pause or an outage gives time to catch up, unless the work was a fault before it began.
            if began < fault_at and late.since < ended <= self._now_ms:
                fault_at = max(fault_at, ended + catch_up_ms)
        is_due = self._now_ms >= fault_at and not (late.run and self._is_of_exempt_schedule(late.run))
        yield late._replace(is_fault=late.is_fault and is_due, may_be_worker=is_due and not late.is_fault)

    def _last_pause_of_schedule(self, late: Late) -> Interval | None:
        owed = self._state.owed
        if late.schedule is not None:
            return owed.by_id[late.schedule.schedule].last_pause
        schedule = None if late.run is None else owed.schedule_of(late.run)
        return None if schedule is None else owed.by_id[schedule].last_pause

    def _is_restricted(self, queue: Queue) -> bool:
        queues = self._pace.with_items(queue)
        return any(each.operator_limit is not None or is_halted(self._state, each) for each in queues)

    def _is_of_exempt_schedule(self, run: RunId) -> bool:
        schedule = self._state.owed.schedule_of(run)
        return schedule is not None and _is_exempt(self._state.schedules.by_id[schedule])

    # Schedules ------------------------------------------------------------------------------------------------------

    def _of_schedule(self, schedule: Schedule, owed: Owed) -> Iterator[Late]:
        state = self._state
        if self._now_ms - owed.oldest < NOTICE_MS or owed.has(Cause.FAILED):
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
                late = Late(schedule.job, first.instant, True, first.run, schedule)
                yield from self._judge(queue, late, self._allowance_of_time(queue, late))
        if unmet:
            is_alive = first is not None or self._now_ms - max(unmet[-1].instant, unmet[-1].ended_at) < FAULT_MS
            is_fault = not (is_alive and self._may_restart_worker(queue, schedule, unmet[-1]))
            late = Late(schedule.job, unmet[0].instant, is_fault, first and first.run, schedule)
            yield from self._judge(queue, late, self._allowance_of_time(queue, late))

    def _allowance_of_time(self, queue: Queue, late: Late) -> int:
        state = self._state
        if late.run is not None and late.run in state.active and late.run not in state.groups:
            allowance, waited_until = self._allowance(queue), state.active[late.run].admitted_at
        elif late.run is not None:
            allowance, waited_until = self._allowance_to_wait(queue), self._now_ms
        else:
            return self._allowance(queue)
        return max(allowance, self._pace.allowance_after_wait(queue, late.since, waited_until))

    def _may_restart_worker(self, queue: Queue, schedule: Schedule, latest: Unmet) -> bool:
        """Whether the schedule's only purpose may be to restart a permanent worker, whose runs never succeed."""
        is_replaced = latest.cause is Cause.INTERRUPTED and schedule.plan.concurrency is ConcurrencyPolicy.REPLACE
        is_overlap = is_replaced or latest.cause is Cause.OVERLAP
        return is_overlap and not self._pace.has_succeeded(queue) and schedule.job not in self._held_up

    # Active runs ----------------------------------------------------------------------------------------------------

    def _of_program(self, run: Run) -> Iterator[Late]:
        queue = self._state.queue_of(run.definition)
        is_fault = not (self._may_be_worker(run) and self._is_working(run)) or self._holds_up_others(queue, run)
        late = Late(run.job, run.admitted_at, is_fault and not self._is_of_exempt_schedule(run.run), run.run, None)
        return self._judge(queue, late, self._allowance(queue))

    def _of_group(self, run: Run) -> Iterator[Late]:
        state, group, queue = self._state, self._state.groups[run.run], self._state.queue_of(run.definition)
        running = [state.active[each] for each in group.running if each in state.active]
        waiting = next(group.queued_items(state.queued), None)
        if waiting is not None and self._is_restricted(queue):
            return
        since = max(run.admitted_at, *(each.admitted_at for each in running), self._stalled_since(waiting))
        is_worker = waiting is None and self._may_be_worker(run) and all(map(self._is_working, running))
        late = Late(run.job, since, not (is_worker or self._is_of_exempt_schedule(run.run)), run.run, None)
        yield from self._judge(
            queue, late, self._allowance(queue) if waiting is None else self._allowance_to_wait(queue)
        )

    def _may_be_worker(self, run: Run) -> bool:
        is_scheduled = run.scheduled_at is not None or run.run in self._by_hand(run.job)
        return not (is_scheduled and self._pace.has_succeeded(self._state.queue_of(run.definition)))

    def _is_working(self, run: Run) -> bool:
        """Whether the run's program is running, or is about to be restarted.

        A run that only a sidecar keeps active after the program's end is not working.
        """
        if run.status is RunStatus.RUNNING and run.job not in self._held_up:
            return True
        return run.attempt > 0 and self._now_ms - run.events[-1].at < FAULT_MS

    def _holds_up_others(self, queue: Queue, run: Run) -> bool:
        """Whether other runs wait for this run's queue, pool or key, whose slots have all been held for too long."""
        key, state = run.overrides.concurrency_key, self._state
        blocked_since = [self._blocked_since(queue), *map(self._blocked_since, queue.pools)]
        if key is not None and queue.keys.blocked(queue.lanes, only_key=key):
            blocked_since.append(_last_admission(state, (each for each, its in queue.holders.items() if its == key)))
        limit = self._now_ms - max(FAULT_MS, self._allowance(queue))
        return any(since is not None and since <= limit for since in blocked_since)

    def _find_blocked_since(self, slots: Queue | str) -> int | None:
        """When the newest holder of a full queue or pool was admitted; None if it is not full, or no run waits."""
        state = self._state
        if isinstance(slots, Queue):
            is_awaited = slots.free <= 0 and bool(self._first_waiting(slots))
            return _last_admission(state, iter(slots.holders)) if is_awaited else None
        sharing = self._pace.sharing(slots) if is_pool_full(state, slots) else ()
        is_awaited = any(each.free > 0 and self._first_waiting(each) for each in sharing)
        return _last_admission(state, pool_holders(state, slots)) if is_awaited else None

    # Queued runs ----------------------------------------------------------------------------------------------------

    def _find_first_waiting(self, queue: Queue) -> Iterator[RunId]:
        """The first due run of each lane."""
        for lane in () if self._is_restricted(queue) else islice(queue.lanes.values(), MAX_EXAMINED):
            runs = map(queue.order.run_at, islice(lane.after(-1), MAX_EXAMINED))
            yield from islice((run for run in runs if not self._is_of_exempt_schedule(run)), 1)

    def _stalled_since(self, run: RunId | None) -> int:
        """Since when a queued run has waited without progress ahead of it."""
        if run is None:
            return 0
        state = self._state
        numbers, queued = queued_numbers(state.queued[run]), unpack_queued(state.queued[run])
        if queued.is_delayed:
            return self._now_ms
        # While a dependency is missing, other runs that end bring this one no closer to its start.
        missing = not_ready(state, state.depends_on(numbers.definition, queued.overrides), state.dependencies)
        changes = (state.dependencies[name].since if name in state.dependencies else 0 for name in missing)
        progress_at = min([self._progress_at(state.queue_of(numbers.definition)), *changes])
        return max(waiting_since(numbers, queued), progress_at)


def _is_exempt(schedule: Schedule) -> bool:
    """Whether a schedule is left out of the search for late work.

    Nobody wants the work of a paused schedule, and an external caller could make its own schedule late at will.
    """
    return schedule.is_paused or schedule.author is Author.EXTERNAL


def _last_admission(state: State, holders: Iterator[RunId]) -> int:
    return max((state.active[run].admitted_at for run in holders if run in state.active), default=0)
