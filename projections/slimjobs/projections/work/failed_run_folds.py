"""Adds and removes a job's failed triggered runs and follow-ups (see `failed_runs`). The folds of runs call this.

    a run fails for good, or a follow-up is dropped          its work gets an entry
    its retry, or a later run of the same work, succeeds     the entry is removed: the work is done
    a role cancels its retry, or deletes its run             the entry is given up, as by a dismissal or the retention
    another run succeeds                                     no change, unless any success counts

`_work_of` is the only place that says when two such runs do the same work.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from hashlib import blake2b
from itertools import chain, islice
from typing import Final, NamedTuple

from msgspec.structs import replace

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.roles import NOTIFICATION_OWNER
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.eventlog.events.schedules import FailureUnlisted, WorkOutcome
from slimjobs.projections.queues.lanes import replaceable_runs
from slimjobs.projections.runs.follow_ups import PARENT_VARIABLE, follow_up_id
from slimjobs.projections.schedules.inputs import effective_input
from slimjobs.projections.state import Run, State, Version, pack_queued, queued_numbers, unpack_queued, unpack_tombstone
from slimjobs.projections.work import given_up_folds
from slimjobs.projections.work.failed_runs import (
    LIST_LEVEL,
    MAX_FAILED_RUNS,
    NO_INPUT,
    NO_RUN,
    Failed,
    FailedRuns,
    Field,
)
from slimjobs.projections.work.given_up import GivenUp, NamedWork
from slimjobs.projections.work.queries import owing_schedules
from slimjobs.projections.work.unmet import LISTED_WITHOUT_KEY

MAX_EXAMINED: Final = 10
"""A failure looks at so many active and queued runs for one with its work. Others are noticed when they start."""

ANY_TIME: Final = b"a"
OWN_TIME: Final = b"t"
"""The first byte of a work's digest says whether the work is that of one scheduled time."""


class RunWork(NamedTuple):
    """What a run does. The fields are those of `Failed`."""

    event: RunEnqueued
    work: bytes
    input: bytes
    parent: RunId


def work_digest(*values: object) -> bytes:
    return blake2b(encode(values), digest_size=len(NO_INPUT)).digest()


def name_digest(job: str) -> bytes:
    return work_digest(job)[:4]


def _work_of(state: State, event: RunEnqueued, inherited: bytes) -> RunWork:
    """`inherited` is the work that the run has taken over from its parent, or from the run that it repeats."""
    definition = state.versions[event.definition].definition
    overrides, parent = _without_parent(event.overrides)
    own_input = work_digest(event.job, event.path, effective_input(overrides, definition))
    is_external = event.external is True
    if definition.group_of and event.scheduled_at is None:  # its work is in its items
        work = work_digest(event.retry_of or event.run)
        own_input = NO_INPUT
    elif definition.replace_queued and overrides.concurrency_key is not None:
        work = work_digest(event.job, overrides.concurrency_key, is_external)
        own_input = NO_INPUT
    else:
        work = work_digest(own_input, parent, is_external)
    work = inherited or _with_own_time(ANY_TIME + work, definition, event.scheduled_at)
    return RunWork(event, work, own_input if work.startswith(ANY_TIME) else NO_INPUT, parent)


def _with_own_time(work: bytes, definition: Definition, instant: int | None) -> bytes:
    """Only for new work: a retry must still match its entry after the job has got `CatchUpSeconds`."""
    if definition.catch_up_seconds is None or instant is None or work.startswith(OWN_TIME):
        return work
    return OWN_TIME + work_digest(work, instant)


def _without_parent(overrides: Overrides) -> tuple[Overrides, RunId]:
    for variable in overrides.environments or ():
        if variable.name == PARENT_VARIABLE and (parent := runs.parse_run_id(variable.value or "")) is not None:
            others = tuple(each for each in overrides.environments or () if each is not variable)
            return replace(overrides, environments=others), parent
    return overrides, NO_RUN


def work_of_run(state: State, run: Run) -> RunWork:
    event = state.with_input(run).events[0].event
    assert isinstance(event, RunEnqueued)
    return _work_of(state, event, run.work)


def _work_of_unfinished(state: State, run: RunId) -> RunWork:
    if run in state.active:
        return work_of_run(state, state.active[run])
    packed = state.queued[run]
    queued = unpack_queued(packed)
    return _work_of(state, queued.enqueued(run, queued_numbers(packed).definition), queued.work)


def _work_of_follow_up(parent: RunWork, *, on_failure: bool) -> bytes:
    """A job may be a follow-up of both kinds. The success of one does not do the work of the other."""
    return parent.work[:1] + work_digest(parent.work, on_failure)


def _done_by(row: FailedRuns, run: RunWork) -> list[int]:
    """The positions of the entries whose work this run does. A run for an earlier scheduled time does no later one."""
    positions = row.find(Field.WORK, run.work)
    if run.input != NO_INPUT and run.parent == NO_RUN:
        is_by_hand = run.event.scheduled_at is None and run.event.external is not True
        with_input = (each for each in row.find(Field.INPUT, run.input) if is_by_hand or row.at(each).parent == NO_RUN)
        positions = sorted({*positions, *with_input})
    instant = run.event.scheduled_at
    return [each for each in positions if instant is None or row.at(each).instant <= instant]


def is_unfinished(state: State, run: RunId | None) -> bool:
    return run is not None and (run in state.active or run in state.queued)


# A run for listed work is enqueued or starts ------------------------------------------------------------------------


def inherited_work(state: State, event: RunEnqueued) -> bytes:
    """The `work` of a new run that repeats another, or that names the parent of a listed follow-up."""
    if state.level < LIST_LEVEL:
        return b""
    row = state.failed_runs.get(state.versions[event.definition].name)
    if row is not None:
        _, parent = _without_parent(event.overrides)
        positions = row.find(Field.RUN, event.retry_of or event.run)  # a dropped follow-up starts with its listed id
        if parent != NO_RUN and event.external is not True:
            inputs = NO_INPUT, _work_of(state, event, b"").input
            positions += (each for each in row.find(Field.PARENT, parent) if row.at(each).input in inputs)
        if positions:
            return row.at(positions[0]).work
    original = None if event.retry_of is None else state.active_or_finished(event.retry_of)
    if original is None:
        return b""
    is_group = state.versions[original.definition].definition.group_of
    return work_of_run(state, original).work if is_group else original.work


def note_unfinished(state: State, run: RunId, version: Version) -> None:
    """Makes a run that is enqueued or admitted the `next_run` of the entries whose work it does."""
    row = state.failed_runs.get(version.name)
    if row is None:
        return
    work = _work_of_unfinished(state, run)
    for position in _done_by(row, work):
        entry = row.at(position)
        if work.event.debounce_until is not None or not is_unfinished(state, entry.next_run):
            row.put(position, entry._replace(next_run=run))


def note_follow_up(state: State, event: runs.FollowUpEvent) -> None:
    """A follow-up continues the work of its parent, which has just ended."""
    parent = state.active_or_finished(event.run)
    if state.level < LIST_LEVEL or parent is None:
        return
    of_parent = work_of_run(state, parent)
    work = _work_of_follow_up(of_parent, on_failure=bool(parent.reason))
    target = state.versions[state.current.get(event.target, parent.definition)].definition
    work = _with_own_time(work, target, parent.scheduled_at)
    if isinstance(event, runs.FollowUpDropped):
        _note_dropped(state, event, of_parent.event, work)
        return
    packed = state.queued[event.follow_up]
    numbers = queued_numbers(packed)
    queued = replace(unpack_queued(packed), work=work)
    state.queued[event.follow_up] = pack_queued(numbers.ordinal, numbers.at, numbers.index, numbers.definition, queued)
    note_unfinished(state, event.follow_up, state.versions[numbers.definition])


# Work joins the list ------------------------------------------------------------------------------------------------


def note_failure(state: State, run: Run, failed: RunId, failed_at: int) -> None:
    """`run` is the last run that was to do the work: the failed run, its next try, or a run that replaced it."""
    work = work_of_run(state, run)
    owing = (owed for schedule, owed in owing_schedules(state, run.job) if not schedule.is_paused)
    name = state.versions[run.definition].name
    is_listed = name in state.failed_runs and state.failed_runs[name].find(Field.WORK, work.work)
    for owed in () if is_listed else owing:
        if owed.by_hand == run.run and owed.has(*LISTED_WITHOUT_KEY):  # it was to do a schedule's missing work
            note_unlisted(state, name, failed, WorkOutcome.MERGED, owed.failure and owed.failure.run)
            return
    entry = new_entry(work, failed, failed_at, run.admission)._replace(may_have_run=run.reason == runs.RECOVERED)
    _join(state, name, work, entry)


def note_failed_time(state: State, run: Run) -> None:
    """Removes the entry of a failed run by hand with the same input. The schedule's item now stands for it."""
    name = state.versions[run.definition].name
    row = state.failed_runs.get(name)
    if row is not None:
        _remove(state, name, row.find(Field.WORK, work_of_run(state, run).work), WorkOutcome.MERGED, run.run)
        _drop_if_empty(state, name)


def _note_dropped(state: State, event: runs.FollowUpDropped, parent: RunEnqueued, inherited: bytes) -> None:
    run = follow_up_id(state.cluster, event.run, event.target)
    number = state.current.get(event.target, parent.definition)
    enqueued = RunEnqueued(run, event.target, number, scheduled_at=parent.scheduled_at, external=parent.external)
    work = _work_of(state, enqueued, inherited)._replace(parent=event.run)
    if state.versions[number].definition.parameters:  # only the leader has seen the values that it would have got
        work = work._replace(input=NO_INPUT)
    _join(state, event.target, work, new_entry(work, run, state.at, state.next_admission)._replace(is_dropped=True))


def new_entry(work: RunWork, run: RunId, at: int, admission: int) -> Failed:
    event = work.event
    return Failed(
        at=at,
        run=run,
        next_run=NO_RUN,
        parent=work.parent,
        work=work.work,
        input=work.input,
        name=name_digest(event.job),
        first=run,
        since=at,
        admission=admission,
        instant=event.scheduled_at or 0,
        ends_with_any_success=event.external is True or event.owner == NOTIFICATION_OWNER,
    )


def _join(state: State, name: str, work: RunWork, new: Failed) -> None:
    """The new entry replaces that of the same work."""
    row = state.failed_runs.setdefault(name, FailedRuns())
    same = row.find(Field.WORK, work.work)
    for earlier in map(row.at, same):
        merged, kept = (new, earlier) if earlier.instant > new.instant > 0 else (earlier, new)
        first = new.run if earlier.is_dropped and earlier.first == earlier.run else earlier.first  # it must have a run
        note_unlisted(state, name, merged.run, WorkOutcome.MERGED, first)
        admission = max(earlier.admission, new.admission)
        new = kept._replace(first=first, since=min(earlier.since, new.since), admission=admission)
    for listed in () if same else map(row.at, _done_by(row, work)):
        if not listed.ends_with_any_success:  # it was a run by hand for listed work
            note_unlisted(state, name, new.run, WorkOutcome.MERGED, listed.first)
            return
    row.remove(same)
    if work.event.external is True:  # such callers must not be able to push other entries out
        give_up(state, name, lambda each: each.ends_with_any_success, GivenUp.SUPERSEDED)
    row = state.failed_runs.setdefault(name, row)
    row.add(new._replace(next_run=next(_unfinished_with_work(state, name, work, new), NO_RUN)))
    if sum(each.length for each in state.failed_runs.values()) > MAX_FAILED_RUNS:
        longest = max(sorted(state.failed_runs), key=lambda each: state.failed_runs[each].length)
        state.failed_runs[longest].count_oldest()


def _unfinished_with_work(state: State, name: str, failed: RunWork, entry: Failed) -> Iterator[RunId]:
    queue = state.queues.get(name)
    if queue is None:
        return
    active = (run for run in queue.holders if run in state.active and state.active[run].admission > entry.admission)
    replaceable = replaceable_runs(queue, failed.event.job, failed.event.overrides.concurrency_key or "")
    queued = chain(replaceable, map(queue.order.run_at, queue.order.after(-1)))
    for run in chain(islice(active, MAX_EXAMINED), islice(queued, MAX_EXAMINED)):
        other = _work_of_unfinished(state, run)
        if run != failed.event.run and other.work == entry.work:
            yield run


# Work leaves the list -----------------------------------------------------------------------------------------------


def note_success(state: State, run: Run) -> None:
    version = state.versions[run.definition]
    after_failure = [name for name in version.definition.on_failure if name in state.failed_runs]
    row = state.failed_runs.get(version.name)
    names = [name for name in {run.job, version.name} if given_up_folds.has_rows(state, name)]
    if row is None and not after_failure and not names:
        return
    work = work_of_run(state, run)
    for name in names:
        given_up_folds.note_done(state, name, lambda each: each.work == work.work)
    for name in after_failure:
        follow_ups = state.failed_runs[name]
        positions = follow_ups.find(Field.WORK, _work_of_follow_up(work, on_failure=True))
        _remove(state, name, positions, WorkOutcome.DONE, run.run)
        _drop_if_empty(state, name)
    if row is None:
        return
    done = [each for each in _done_by(row, work) if row.at(each).admission <= run.admission]
    _remove(state, version.name, done, WorkOutcome.DONE, run.run)
    if run.scheduled_at is None and (run.retry_of is None or run.requeues):
        row.succeeded_at = state.at
    present = state.present_definition(version)
    ends_all = present is not None and present.any_success_counts
    if ends_all or run.owner == NOTIFICATION_OWNER:
        _give_up_count(state, version.name, GivenUp.SUPERSEDED)

    def is_superseded(entry: Failed) -> bool:
        return (ends_all or entry.ends_with_any_success) and entry.admission <= run.admission

    if ends_all or row.has_any_success_entry:
        give_up(state, version.name, is_superseded, GivenUp.SUPERSEDED)
    _drop_if_empty(state, version.name)


def note_stop(state: State, event: runs.RunStopping | runs.RunFailed | runs.RunDeleted) -> None:
    """A run is cancelled or deleted. Call it before the run changes in the state."""
    if state.level < LIST_LEVEL or (isinstance(event, runs.RunFailed) and event.replaced_by is not None):
        return
    if not is_unfinished(state, event.run):
        ended = state.active_or_finished(event.run)
        if ended is not None and not event.stays_owed:
            _give_up_at(state, state.versions[ended.definition].name, Field.RUN, event.run)
        return
    active = state.active.get(event.run)
    is_known = active is not None and active.is_cancelled  # the earlier event records who cancelled it
    if is_known or not (event.stays_owed or state.failed_runs or state.faults.by_key):
        return
    work = _work_of_unfinished(state, event.run)
    enqueued = work.event
    name = state.versions[enqueued.definition].name
    if not event.stays_owed and _give_up_at(state, name, Field.RUN, event.run):  # a dropped follow-up that was started
        return
    if enqueued.group is None and enqueued.retry_of is not None:
        is_scheduled = enqueued.scheduled_at is not None and work.parent == NO_RUN
        if not event.stays_owed and _give_up_at(state, name, Field.WORK, work.work):
            return
        if event.stays_owed and enqueued.requeues and not is_scheduled:  # so the failure before this try is final
            admission = state.next_admission if active is None else active.admission
            _join(state, name, work, new_entry(work, enqueued.retry_of, state.at, admission))
    _pass_to_other_run(state, name, work)
    is_still_owed = event.stays_owed and state.owed.schedule_of(event.run) is not None
    is_lost = not (is_still_owed or state.owed.is_settled(event.run))
    named = NamedWork(GivenUp.CANCELLED, event.run, work=work.work)
    given_up_folds.note_cancellation(state, enqueued.job, named, is_lost=is_lost)


def _pass_to_other_run(state: State, name: str, stopped: RunWork) -> None:
    row = state.failed_runs.get(name, FailedRuns())
    for position in row.find(Field.WORK, stopped.work):
        entry = row.at(position)
        if entry.next_run == stopped.event.run:
            other = next(_unfinished_with_work(state, name, stopped, entry), NO_RUN)
            row.put(position, entry._replace(next_run=other))


def _give_up_at(state: State, name: str, field: Field, value: bytes) -> bool:
    row = state.failed_runs.get(name)
    positions = [] if row is None else row.find(field, value)
    _give_up_positions(state, name, positions, GivenUp.CANCELLED)
    return bool(positions)


def give_up(state: State, definition: str, is_selected: Callable[[Failed], bool] | None, reason: GivenUp) -> None:
    """Gives up the selected entries. With None, it gives up all, also the counted ones."""
    row = state.failed_runs.get(definition)
    if row is None:
        return
    if is_selected is None:
        _give_up_count(state, definition, reason)
        positions = list(range(row.length))
    else:
        positions = [position for position, entry in enumerate(row.entries()) if is_selected(entry)]
    _give_up_positions(state, definition, positions, reason)


def expire(state: State, event: runs.FailuresExpired) -> None:
    for name, row in sorted(state.failed_runs.items()):
        if row.counted_until < event.before:
            _give_up_count(state, name, GivenUp.EXPIRED)
        _give_up_positions(state, name, list(range(row.position_after(event.before, NO_RUN))), GivenUp.EXPIRED)


def _give_up_positions(state: State, name: str, positions: list[int], reason: GivenUp) -> None:
    row = state.failed_runs.get(name)
    if row is not None:
        entries = map(row.at, positions)
        named = (NamedWork(reason, None if each.is_dropped else each.run, work=each.work) for each in entries)
        given_up_folds.note(state, name, len(positions), named)
        if reason is GivenUp.DISMISSED:  # the history has the dismissal
            row.remove(positions)
        else:
            _remove(state, name, positions, WorkOutcome.GIVEN_UP)
        _drop_if_empty(state, name)


def _remove(state: State, name: str, positions: list[int], outcome: WorkOutcome, by: RunId | None = None) -> None:
    row = state.failed_runs[name]
    for entry in map(row.at, positions):
        for run in dict.fromkeys((entry.run, entry.first)):
            note_unlisted(state, name, run, outcome, by)
    row.remove(positions)


def note_unlisted(state: State, name: str, run: RunId, outcome: WorkOutcome, by: RunId | None = None) -> None:
    """Has the leader tell the history, which then needs no rules of its own for the same work."""
    if state.level >= LIST_LEVEL:
        tombstone = state.tombstones.get(run)
        job = state.job_of(run) or (unpack_tombstone(tombstone).job if tombstone else name)
        state.unlisted.append(FailureUnlisted(run, outcome, job, "" if by is None else runs.run_id_text(by)))


def _give_up_count(state: State, name: str, reason: GivenUp) -> None:
    row = state.failed_runs[name]
    given_up_folds.note(state, name, row.counted, [NamedWork(reason)])
    row.counted = 0


def _drop_if_empty(state: State, name: str) -> None:
    row = state.failed_runs.get(name)
    if row is not None and not (row.packed or row.counted):
        del state.failed_runs[name]


def change_all(state: State, change: Callable[[Failed], Failed]) -> None:
    for row in state.failed_runs.values():
        changed = sorted(map(change, row.entries()))
        row.packed.clear()
        for entry in changed:
            row.add(entry)


def reset_clock(state: State, at: int) -> None:
    change_all(state, lambda each: each._replace(at=min(each.at, at), since=min(each.since, at)))
    for row in state.failed_runs.values():
        row.counted_since = min(row.counted_since, at)
        row.counted_until = min(row.counted_until, at)
        row.succeeded_at = min(row.succeeded_at, at)
