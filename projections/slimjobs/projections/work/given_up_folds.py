"""Notes given-up work for the job's open faults (see `given_up`)."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from typing import Final

from slimjobs.eventlog.events.faults import failure_key
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.projections.state import State
from slimjobs.projections.work.failed_runs import LIST_LEVEL
from slimjobs.projections.work.given_up import GivenUpWork, NamedWork

MAX_NAMED: Final = 3

KINDS_OF_UNFINISHED_WORK: Final = "WorkLate", "RunBlocked", "RunStuck", "ImageNotPulled"
"""These faults are about work that is in no list yet. Cancelling it ends them."""


def note(state: State, job: str, count: int, named: Iterable[NamedWork], *, is_missing: bool = True) -> None:
    """`is_missing`: the work was in the job's list. `named` is read only if a fault has room for a name."""
    if state.level < LIST_LEVEL or not state.faults.webhooks or not count:
        return
    keys = [f"{kind}/{job}" for kind in KINDS_OF_UNFINISHED_WORK]
    if is_missing:
        keys.append(failure_key(job))
    rows = [state.given_up.setdefault(key, GivenUpWork(job)) for key in keys if state.faults.awaits_end(job, key)]
    room = max((MAX_NAMED - len(row.named) for row in rows), default=0)
    first = tuple(islice(named, room))
    for row in rows:
        new = [each for each in first if each.run is None or all(each.run != known.run for known in row.named)]
        row.count += count - (len(first) - len(new))
        row.named = (*row.named, *new)[:MAX_NAMED]


def note_cancellation(state: State, job: str, work: NamedWork, *, is_lost: bool) -> None:
    """For a run whose work is in no list. `is_lost`: no success has done that work, and no schedule still owes it."""
    keys = [key for key, row in state.given_up.items() if work.run in row.retries]
    if is_lost or keys:
        note(state, job, 1, [work], is_missing=failure_key(job) in keys)


def has_rows(state: State, job: str) -> bool:
    return any(row.job == job for row in state.given_up.values())


def note_done(state: State, job: str, is_done: Callable[[NamedWork], bool]) -> None:
    """Work that was given up and then done needs no command, which would do it twice."""
    for row in state.given_up.values():
        if row.job == job:
            kept = tuple(each for each in row.named if not is_done(each))
            row.count -= len(row.named) - len(kept)
            row.named = kept


def note_retry(state: State, event: RunEnqueued) -> None:
    """People cancel a run that hangs, and then retry it."""
    for row in state.given_up.values():
        kept = tuple(each for each in row.named if each.run != event.retry_of)
        if len(kept) < len(row.named) or event.retry_of in row.retries:
            row.count -= len(row.named) - len(kept)
            row.named = kept
            row.retries = (*row.retries, event.run)[-MAX_NAMED:]


def forget_ended(state: State) -> None:
    state.given_up = {key: row for key, row in state.given_up.items() if state.faults.awaits_end(row.job, key)}


def of_fault(state: State, job: str, key: str) -> GivenUpWork:
    return state.given_up.get(key) or GivenUpWork(job)
