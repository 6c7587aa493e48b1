"""Judges single runs. The functions named `late_*` return None for a run that is on time."""

from __future__ import annotations

from slimjobs.core.machine.attention.grace import (
    NOTICE_AFTER_MS,
    Late,
    Moment,
    is_restricted,
    judge,
    queue_pauses,
    schedule_pauses,
)
from slimjobs.core.machine.attention.waits import Waits
from slimjobs.core.machine.attention.workers import as_possible_worker, may_be_worker
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import Queue, QueuedRun, Run, State, queued_numbers, unpack_queued, waiting_since


def late_program(moment: Moment, run: Run) -> Late | None:
    """Judges an active run that is no group. It counts from its admission, and its earlier tries count too."""
    return _late_run(moment, moment.state.queue_of(run.definition), run.run, run, run.admitted_at - run.tried_ms)


def late_group(moment: Moment, waits: Waits, run: Run) -> Late | None:
    """An active group counts from the last progress of its items."""
    state = moment.state
    progress = [run.admitted_at - run.tried_ms]
    progress += (state.active[each].admitted_at for each in state.groups[run.run].running if each in state.active)
    if (item := next_item(state, run)) is not None:
        progress.append(_queued_since(moment, waits, item))
    return _late_run(moment, state.queue_of(run.definition), run.run, run, max(progress))


def late_queued(moment: Moment, waits: Waits, queue: Queue, run: RunId, due_at: int | None = None) -> Late | None:
    """`due_at` is when its work was due, if that was before the run: under `Replace`, others have waited for it."""
    queued = unpack_queued(moment.state.queued[run])
    late = _late_run(moment, queue, run, queued, _queued_since(moment, waits, run, due_at))
    if late is not None and queued.is_delayed and may_be_worker(moment, queue, run, queued):
        return as_possible_worker(moment, late, is_external=bool(queued.external))
    return late


def may_hang(moment: Moment, run: Run) -> bool:
    """Whether an active run is well past its usual time, not counting its earlier tries."""
    state = moment.state
    usual_ms = moment.pace.usual_ms(state.queue_of(run.definition), schedule_of(state, run.run), run.admitted_at)
    return moment.now_ms - run.admitted_at >= usual_ms + NOTICE_AFTER_MS


def next_item(state: State, group: Run) -> RunId | None:
    return next(iter(state.groups[group.run].queued_items(state.queued)), None)


def schedule_of(state: State, run: RunId) -> Schedule | None:
    schedule = state.owed.schedule_of(run)
    return None if schedule is None else state.schedules.by_id[schedule]


def _late_run(moment: Moment, queue: Queue, run_id: RunId, run: Run | QueuedRun, since: int) -> Late | None:
    if moment.now_ms - since < NOTICE_AFTER_MS:
        return None
    state = moment.state
    schedule = schedule_of(state, run_id)
    usual_ms = moment.pace.usual_ms(queue, schedule, since)
    if run.requeues:
        usual_ms += moment.pace.delay_ms(queue)
    pauses = schedule_pauses(state, schedule)
    is_waiting = isinstance(run, QueuedRun) or run_id in state.groups
    if is_waiting:  # a queue's pause stops no program
        pauses += queue_pauses(moment, queue)
    grace_by = schedule_of(state, run.group or run_id)
    return judge(moment, Late(run.job, since, run_id, None), queue, usual_ms, grace_by=grace_by, pauses=pauses)


def _queued_since(moment: Moment, waits: Waits, run: RunId, due_at: int | None = None) -> int:
    packed = moment.state.queued[run]
    numbers = queued_numbers(packed)
    queued = unpack_queued(packed)
    is_delayed_by_caller = queued.is_delayed and not queued.requeues
    if is_delayed_by_caller or is_restricted(moment, moment.state.queue_of(numbers.definition)):
        return moment.now_ms
    if queued.is_delayed:
        return numbers.at - queued.tried_ms
    return max(due_at or waiting_since(numbers, queued), waits.stalled_since(numbers, queued))
