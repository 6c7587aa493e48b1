"""Notes given-up work for the job's open faults (see `given_up`), and for its notification `Recovered`."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from itertools import islice
from typing import Final

from slimjobs.eventlog.events.faults import FaultsChanged, failure_key, key_under_default
from slimjobs.eventlog.events.runs import RunEnqueued
from slimjobs.projections.definitions.chains import Link
from slimjobs.projections.notifications.health import HOLD_BACK_LEVEL
from slimjobs.projections.state import State
from slimjobs.projections.work.failed_runs import LIST_LEVEL, ONCE_LEVEL
from slimjobs.projections.work.given_up import GivenUp, GivenUpWork, NamedWork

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
    for key in keys:
        if not state.faults.awaits_end(job, key):
            _note_for_counted_faults(state, key)
    if state.level >= ONCE_LEVEL:  # the follow-ups of this work will not run either
        keys += (f"WorkHeldUp/{each}" for each in (job, *state.chains().after(job, Link.UNLESS_FAILED)))
    rows = [state.given_up.setdefault(key, GivenUpWork(job)) for key in keys if state.faults.awaits_end(job, key)]
    rows += _rows_of_deadlines(state, job)
    room = max((MAX_NAMED - len(row.named) for row in rows), default=0)
    first = tuple(islice(named, room))
    for row in rows:
        new = [each for each in first if each.run is None or all(each.run != known.run for known in row.named)]
        row.count += count - (len(first) - len(new))
        row.named = (*row.named, *new)[:MAX_NAMED]


def note_under_default(state: State, name_digests: Container[bytes]) -> None:
    """Work of these names leaves the list of `Default` although it is not done. So their teams' faults are closed."""
    for job, digest in state.failed_names.items():
        if digest in name_digests and state.faults.awaits_end(job, key_under_default(job)):
            _add_unknown(state.given_up.setdefault(key_under_default(job), GivenUpWork(job)))


def awaits_recovery(state: State, job: str) -> bool:
    """Whether `drop_recovery` would change anything."""
    version = state.definition_for(job)
    if version is None or state.level < HOLD_BACK_LEVEL:
        return False
    health = state.health.of(version.name)
    return health.has_unrecovered_failure(job) or health.is_lapse_held_back


def drop_recovery(state: State, job: str) -> None:
    """Missing work of this job was given up. The same holds for the jobs of its items, if it is a group."""
    version = state.definition_for(job)
    if version is not None and state.level >= HOLD_BACK_LEVEL:
        state.health.give_up(version.name, job.__eq__)
        for item in version.definition.group_of:
            state.health.give_up(item, item.__eq__)


def _rows_of_deadlines(state: State, job: str) -> Iterator[GivenUpWork]:
    """The missed deadlines of other names that this work may be for: those of later jobs, and that of `Default`."""
    chains = state.chains()
    version = state.definition_for(job)
    if version is None or version.name not in chains.leading_to_deadline:
        return
    for name in (version.name, *chains.after(version.name, Link.UNLESS_FAILED)):
        fault = state.faults.by_key.get(f"WorkLate/{name}")
        if name != job and fault is not None and fault.deadline is not None and fault.awaits_end:
            yield state.given_up.setdefault(fault.key, GivenUpWork(name))


def _note_for_counted_faults(state: State, key: str) -> None:
    """Work was given up for a key without a row. If faults of its kind are only counted, it may be one of them."""
    shared_key = _shared_key(key)
    if state.level >= ONCE_LEVEL and shared_key in _counted_keys(state):
        state.given_up[shared_key] = GivenUpWork("", count=1)


def _shared_key(key: str) -> str:
    """The key that stands for all counted faults of this key's kind."""
    return f"{key.partition('/')[0]}/*"


def _counted_keys(state: State) -> set[str]:
    """Missing work has one key, whichever of its two kinds it has."""
    return {failure_key("*") if kind == "ScheduleSkipped" else _shared_key(kind) for kind, _ in state.faults.others}


def note_new_rows(state: State, event: FaultsChanged) -> None:
    """A fault that gets its row only now may have lost work while it was counted. Call it before the rows change."""
    for fault in event.changed:
        is_new = fault.key not in state.faults.by_key or fault.key in event.forgotten
        if is_new and fault.job and _shared_key(fault.key) in state.given_up:
            row = state.given_up.setdefault(fault.key, GivenUpWork(fault.job))
            _add_unknown(row)


def _add_unknown(row: GivenUpWork) -> None:
    """No later success removes this entry, so the fault cannot be resolved."""
    unknown = NamedWork(GivenUp.UNKNOWN)
    if unknown not in row.named:
        row.count += 1
        row.named = (*row.named, unknown)[:MAX_NAMED]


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
            retries = (*row.retries, event.run)
            if state.level >= ONCE_LEVEL and len(retries) > MAX_NAMED:
                retries = (*(run for run in row.retries if run in state.active or run in state.queued), event.run)
                if len(retries) > MAX_NAMED:  # nothing will notice how the oldest one ends
                    _add_unknown(row)
            row.retries = retries[-MAX_NAMED:]


def forget_ended(state: State) -> None:
    for key, row in list(state.given_up.items()):
        if row.job and row.count and key not in state.faults.by_key and not state.faults.awaits_end(row.job, key):
            _note_for_counted_faults(state, key)  # a message has just reported it, but had no row for it
    counted = _counted_keys(state)
    rows = state.given_up.items()
    state.given_up = {key: row for key, row in rows if key in counted or state.faults.awaits_end(row.job, key)}


def of_fault(state: State, job: str, key: str) -> GivenUpWork:
    return state.given_up.get(key) or GivenUpWork(job)
