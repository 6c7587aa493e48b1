"""With `ReplaceQueued`, a failure that had tries left waits for the newer run, as it would have for its next try.

    10:00  run A fails                       its next try waits
    10:01  run B replaces that try           A's failure is *deferred* to B
    10:02  run C replaces B in the queue     it passes to C, and later to C's tries
    10:03  C succeeds                        it is forgotten

If C fails for good, fails and is replaced, or is cancelled or deleted, A's failure is final. So a job that always fails
is reported even if none of its tries ever starts. It is also final if B or C is not due within a day of the failure.

B may come while A is still active. A's failure is then deferred too, or forgotten at once if B has succeeded already.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.projections.notifications.deferred_failures import DEFERRAL_LEVEL, RunFailure
from slimjobs.projections.notifications.run_folds import count_failure, failed_run, failure_of
from slimjobs.projections.queues.lanes import replaceable_runs
from slimjobs.projections.runs.replacement import replaces
from slimjobs.projections.state import LoggedEvent, Run, State, queued_events, queued_numbers, unpack_queued
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work import run_folds as work

MAX_WAIT_MS: Final = 86_400_000
"""A failure is deferred only to a run that is due this soon after it. Otherwise a caller could silence it."""


def note_replacement(state: State, waiting: Run, failure: RunFailure | None, newer: RunId | None) -> None:
    """Call it while the replaced run is still queued. `failure` is that of the try before it.

    The policy `Replace` names no `newer` run, so there the failure is final at once.
    """
    if newer is not None and not waiting.requeues:
        _pass_on(state, waiting, newer)
    else:
        make_final(state, waiting)
    if failure is None or _is_dismissed(state, waiting, failure):
        return
    if newer is not None and _due_at(state, newer) <= _deadline(failure) and _has_room(state, failure):
        state.deferred_failures.add(newer, (failure,))
        work.note_deferral(state, waiting)
    else:
        work.note_final_failure(state, waiting, failure.run.run, failure.run.ended_at)
        count_failure(state, waiting, failure)


def note_end(state: State, run: Run) -> bool:
    """Call it before the owed times are updated. Returns whether the run's own failure was deferred or forgotten."""
    if state.level < DEFERRAL_LEVEL:
        return False
    if run.status is RunStatus.SUCCEEDED:
        _forget(state, run)
    elif (next_try := run.requeued_as) is not None:
        state.deferred_failures.add(next_try, state.deferred_failures.take(run.run))
    else:
        make_final(state, run)
    if not run.has_lost_tries:
        return False
    if not run.has_newer_success:
        failure = failure_of(state, run, failed_run(run), state.owed.schedule_of(run.run))
        newer = _newest_run(state, run, _deadline(failure))
        if newer is None or not _has_room(state, failure):
            return False
        state.deferred_failures.add(newer, (failure,))
    work.note_deferral(state, run)
    return True


def make_final(state: State, run: Run) -> None:
    """Counts the failures that were deferred to a run, which has not done their work."""
    for failure in state.deferred_failures.take(run.run):
        _count(state, run, failure)


def _pass_on(state: State, replaced: Run, newer: RunId) -> None:
    """Defers the failures of a replaced run to the newer one. Those that would wait too long are final."""
    passed = []
    for failure in state.deferred_failures.take(replaced.run):
        if _due_at(state, newer) <= _deadline(failure):
            passed.append(failure)
        else:
            _count(state, replaced, failure)
    state.deferred_failures.add(newer, passed)


def _count(state: State, run: Run, failure: RunFailure) -> None:
    if _is_dismissed(state, run, failure):
        return
    schedule = failure.schedule
    if schedule is not None and schedule not in state.schedules.by_id:  # it was edited or removed
        schedule = state.owed.schedule_of(run.run)
    if schedule is not None and failure.scheduled_at is not None:
        work.note_failed_time(state, schedule, failure.scheduled_at, failure.run)
    count_failure(state, run, RunFailure(failure.run, failure.parameters, schedule, failure.scheduled_at))


def _deadline(failure: RunFailure) -> int:
    return failure.run.ended_at + MAX_WAIT_MS


def _due_at(state: State, run: RunId) -> int:
    """When an unfinished run is due. That is now, unless it waits for its `NotBefore`."""
    packed = state.queued.get(run)
    if packed is None:
        return state.at
    queued = unpack_queued(packed)
    return max(state.at, queued.overrides.not_before or 0) if queued.is_delayed else state.at


def _has_room(state: State, failure: RunFailure) -> bool:
    return state.level >= DEFERRAL_LEVEL and state.deferred_failures.has_room_for(failure)


def _is_dismissed(state: State, run: Run, failure: RunFailure) -> bool:
    dismissed_at = state.work.of(state.versions[run.definition].name).last_dismissal_of(run.job)
    return dismissed_at is not None and dismissed_at >= failure.run.ended_at


def _forget(state: State, succeeded: Run) -> None:
    """A success also does the work of the older runs with its key that are still active."""
    state.deferred_failures.take(succeeded.run)
    for other in _active_with_key(state, succeeded):
        if _takes_over(succeeded.events[0], other.events[0]):
            state.deferred_failures.take(other.run)
            other.has_newer_success = True


def _newest_run(state: State, failed: Run, deadline: int) -> RunId | None:
    """The newest unfinished run that has the work of a failed one, and is due by the deadline."""
    return next((run for run in successors(state, failed) if _due_at(state, run) <= deadline), None)


# `Run.newer_run` may have been replaced in turn, and may have expired.
def successors(state: State, old: Run) -> list[RunId]:
    """The unfinished runs to which `ReplaceQueued` has given the work of an older one, newest first."""
    enqueued = {each.run: each.events[0] for each in _active_with_key(state, old)}
    for run in replaceable_runs(state.queue_of(old.definition), old.job, old.overrides.concurrency_key or ""):
        packed = state.queued[run]
        enqueued[run] = queued_events(run, queued_numbers(packed), unpack_queued(packed))[0]
    newer = [(event.index, run) for run, event in enqueued.items() if _takes_over(event, old.events[0])]
    return [run for _, run in sorted(newer, reverse=True)]


def _active_with_key(state: State, run: Run) -> Iterator[Run]:
    key = run.overrides.concurrency_key
    if key is not None and state.versions[run.definition].definition.replace_queued:
        holders = state.queue_of(run.definition).holders
        yield from (state.active[each] for each, held in holders.items() if held == key and each in state.active)


def _takes_over(new: LoggedEvent, old: LoggedEvent) -> bool:
    """Both are the first events of runs."""
    assert type(new.event) is RunEnqueued
    assert type(old.event) is RunEnqueued
    return new.index > old.index and new.event.debounce_until is not None and replaces(new.event, old.event)
