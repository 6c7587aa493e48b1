"""Adds and removes a job's failed triggered runs and follow-ups (see `failed_runs`). The folds of runs call this.

    a run fails for good, or a follow-up is dropped          its work gets an entry
    its retry, or a later run of the same work, succeeds     the entry is removed: the work is done
    a role dismisses it, or deletes its failed run           the entry is given up
    a similar run has started, and ends in any way           the entry stays, but its work may have run
    another run succeeds                                     no change, unless any success counts

`identity` says when two runs do the same work, and when they are similar.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from itertools import chain

from msgspec.structs import replace

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.roles import NOTIFICATION_OWNER
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.eventlog.events.schedules import FailureUnlisted, WorkOutcome
from slimjobs.projections.runs.follow_ups import follow_up_id
from slimjobs.projections.state import (
    DEFAULT_DEFINITION,
    Run,
    State,
    pack_queued,
    queued_numbers,
    unpack_queued,
    unpack_tombstone,
)
from slimjobs.projections.work import (
    due_times,
    failed_names,
    given_up_folds,
    identity,
    next_runs,
    overtaken_folds,
    unfinished_work,
)
from slimjobs.projections.work.failed_runs import (
    ANY_ADMISSION,
    LIST_LEVEL,
    MAX_FAILED_RUNS,
    NO_INPUT,
    NO_RUN,
    ONCE_LEVEL,
    Doubt,
    Failed,
    FailedRuns,
    Field,
    Overtaking,
)
from slimjobs.projections.work.given_up import GivenUp, NamedWork
from slimjobs.projections.work.identity import RunWork, done_by, is_unfinished, new_entry, work_of_run
from slimjobs.projections.work.queries import owing_schedules
from slimjobs.projections.work.unmet import LISTED_WITHOUT_KEY


def note_follow_up(state: State, event: runs.FollowUpEvent) -> None:
    """A follow-up continues the work of its parent, which has just ended."""
    parent = state.active_or_finished(event.run)
    if state.level < LIST_LEVEL or parent is None:
        return
    of_parent = work_of_run(state, parent)
    work = identity.work_of_follow_up(_listed_work(state, parent, of_parent), on_failure=bool(parent.reason))
    target = state.versions[state.current.get(event.target, parent.definition)].definition
    work = identity.with_own_time(state, work, target, parent.scheduled_at)
    if isinstance(event, runs.FollowUpDropped):
        _note_dropped(state, event, of_parent.event, work)
        return
    packed = state.queued[event.follow_up]
    numbers = queued_numbers(packed)
    queued = replace(unpack_queued(packed), work=work)
    state.queued[event.follow_up] = pack_queued(numbers.ordinal, numbers.at, numbers.index, numbers.definition, queued)
    next_runs.note_unfinished(state, event.follow_up, state.versions[numbers.definition])


def _listed_work(state: State, run: Run, work: RunWork) -> bytes:
    """A failed run without a key may have joined an item that has one."""
    row = state.failed_runs.get(state.versions[run.definition].name)
    if row is None or state.level < ONCE_LEVEL or not run.reason:
        return work.work
    return next((row.at(position).work for position in row.search(Field.RUN, run.run)), work.work)


# Work joins the list ------------------------------------------------------------------------------------------------


def note_failure(state: State, run: Run, failed: RunId, failed_at: int) -> bool:
    """`run` is the last run that was to do the work: the failed run, its next try, or a run that replaced it.

    Returns whether to report the failure. It is not reported if a newer run has taken its work over.
    """
    work = work_of_run(state, run)
    owing = (owed for schedule, owed in owing_schedules(state, run.job) if not schedule.is_paused)
    name = state.versions[run.definition].name
    overtaken = state.overtaken.get(run.run)
    if overtaken is not None and overtaken.how is not Overtaking.SIMILAR:
        if overtaken.how is Overtaking.DONE:
            note_unlisted(state, name, failed, WorkOutcome.DONE, overtaken.by)
        else:
            note_unlisted(state, name, failed, WorkOutcome.GIVEN_UP)
        return False
    is_listed = name in state.failed_runs and state.failed_runs[name].find(Field.WORK, work.work)
    for owed in () if is_listed else owing:
        if owed.by_hand == run.run and owed.has(*LISTED_WITHOUT_KEY):  # it was to do a schedule's missing work
            note_unlisted(state, name, failed, WorkOutcome.MERGED, owed.failure and owed.failure.run)
            return True
    entry = new_entry(work, failed, failed_at, run.input_age)
    if run.reason == runs.RECOVERED:
        entry = entry._replace(doubt=Doubt.LOST_EVENTS)
    elif overtaken is not None:
        entry = entry._replace(doubt=Doubt.SIMILAR_RUN, other_run=overtaken.by)
    row = state.failed_runs.get(name, FailedRuns())
    is_outdated = any(_has_older_input(state, work, entry, row.at(each)) for each in row.search(Field.WORK, work.work))
    _join(state, name, work, entry)
    return not is_outdated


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
    enqueued = RunEnqueued(
        run, event.target, number, scheduled_at=parent.scheduled_at, external=parent.external, due_time=parent.due_time
    )
    work = identity.work_of(state, enqueued, inherited)._replace(parent=event.run)
    if state.versions[number].definition.parameters:  # only the leader has seen the values that it would have got
        work = work._replace(input=NO_INPUT)
    _join(state, event.target, work, new_entry(work, run, state.at, state.next_admission)._replace(is_dropped=True))


def _join(state: State, name: str, work: RunWork, new: Failed) -> None:
    """The new entry replaces that of the same work."""
    row = state.failed_runs.setdefault(name, FailedRuns())
    for job in dict.fromkeys((name, work.event.job)):
        state.listings.note(job, new.at)
    if state.level < ONCE_LEVEL and work.event.owner == NOTIFICATION_OWNER:
        new = new._replace(ends_with_any_success=True)
    done = done_by(state, row, work, ANY_ADMISSION if state.level < ONCE_LEVEL else new.admission)
    same = _found_by_input(state, row, done, new) or row.find(Field.WORK, work.work)
    for earlier in map(row.at, same):
        is_older = earlier.instant > new.instant > 0 or _has_older_input(state, work, new, earlier)
        merged, kept = (new, earlier) if is_older else (earlier, new)
        first = new.run if earlier.is_dropped and earlier.first == earlier.run else earlier.first  # it must have a run
        note_unlisted(state, name, merged.run, WorkOutcome.MERGED, first)
        admission = max(earlier.admission, new.admission)
        new = kept._replace(work=earlier.work, first=first, since=min(earlier.since, new.since), admission=admission)
    for listed in () if same else map(row.at, done):
        if not listed.ends_with_any_success:  # it was a run by hand for listed work
            note_unlisted(state, name, new.run, WorkOutcome.MERGED, listed.first)
            return
    row.remove(same)
    if work.event.external is True:  # such callers must not be able to push other entries out
        give_up(state, name, lambda each: each.ends_with_any_success, GivenUp.SUPERSEDED)
    else:
        _note_similar(state, row, work)
    row = state.failed_runs.setdefault(name, row)
    row.add(next_runs.with_next_run(state, name, work, new))
    due_times.note_entry(state, name, new.work, work.event.due_time, is_new=not same)
    if name == DEFAULT_DEFINITION:
        failed_names.add(state, work.event.job, identity.name_digest(work.event.job))
    if sum(each.length for each in state.failed_runs.values()) > MAX_FAILED_RUNS:
        longest = max(sorted(state.failed_runs), key=lambda each: state.failed_runs[each].length)
        if longest == DEFAULT_DEFINITION and state.failed_runs[longest].length:
            given_up_folds.note_under_default(state, (state.failed_runs[longest].at(0).name,))
        state.failed_runs[longest].count_oldest()


def take_over_from_default(state: State, name: str) -> None:
    """Moves the entries from when this name had no definition to its own list, where its runs can do them.

    Call it before such a run is enqueued. An entry stays while a run of `Default` is working on it.
    """
    shared = state.failed_runs.get(DEFAULT_DEFINITION)
    if shared is None or name == DEFAULT_DEFINITION or state.level < ONCE_LEVEL:
        return
    of_name = shared.find(Field.NAME, identity.name_digest(name))
    works = ((position, shared.at(position).work) for position in of_name)
    moved = [each for each, work in works if not unfinished_work.runs_with_work(state, DEFAULT_DEFINITION, work)]
    for position in moved:
        state.failed_runs.setdefault(name, FailedRuns()).add(shared.at(position))
        state.listings.note(name, shared.at(position).since)
        due_times.move_entry(state, DEFAULT_DEFINITION, name, shared.at(position))
    given_up_folds.note_under_default(state, {shared.at(each).name for each in moved})
    shared.remove(moved)
    given_up_folds.note(state, DEFAULT_DEFINITION, min(len(moved), 1), [NamedWork(GivenUp.UNKNOWN)])  # not resolved
    _drop_if_empty(state, DEFAULT_DEFINITION)


def _found_by_input(state: State, row: FailedRuns, done: list[int], new: Failed) -> list[int]:
    """The triggered item that a failed run was to do, and for which it now stands."""
    if state.level < ONCE_LEVEL or new.ends_with_any_success:
        return []
    return [each for each in done if row.at(each).parent == NO_RUN and not row.at(each).ends_with_any_success]


def _has_older_input(state: State, work: RunWork, new: Failed, earlier: Failed) -> bool:
    """With `ReplaceQueued`, an item keeps the newest input, whichever run has failed last."""
    is_replaceable = identity.is_replaceable(state.versions[work.event.definition].definition, work.event.overrides)
    return state.level >= ONCE_LEVEL and is_replaceable and new.admission < earlier.admission


def _note_similar(state: State, row: FailedRuns, work: RunWork) -> None:
    """A run has ended that may be other items sent again. So of several similar failures, only the last is certain."""
    if state.level < ONCE_LEVEL or not work.raises_doubt:
        return
    for position in chain.from_iterable(row.search(Field.INPUT, each, without_doubt=True) for each in work.inputs):
        entry = row.at(position)
        if identity.is_similar(work, entry):
            row.put(position, entry._replace(doubt=Doubt.SIMILAR_RUN, other_run=work.event.run))


# Work leaves the list -----------------------------------------------------------------------------------------------


def note_success(state: State, run: Run) -> None:
    version = state.versions[run.definition]
    present = state.present_definition(version)
    ends_all = present is not None and present.any_success_counts
    if state.level >= ONCE_LEVEL:
        overtaken_folds.note_success(state, run, ends_all=ends_all)
    row = state.failed_runs.get(version.name)
    names = [name for name in {run.job, version.name} if given_up_folds.has_rows(state, name)]
    if row is None and not version.definition.on_failure and not names:
        return
    work = work_of_run(state, run)
    is_replaceable = identity.is_replaceable(version.definition, work.event.overrides)
    done = [] if row is None else done_by(state, row, work, run.input_age if is_replaceable else run.admission)
    works = [work.work]
    if row is not None and state.level >= ONCE_LEVEL:
        works = [row.at(position).work for position in done] or works
    for name in names:
        given_up_folds.note_done(state, name, lambda each: each.work in works)
    for name in version.definition.on_failure:
        _end_follow_ups_of_failure(state, name, works, run)
    if row is None:
        return
    _remove(state, version.name, done, WorkOutcome.DONE, run.run)
    _note_similar(state, row, work)
    if run.scheduled_at is None and (run.retry_of is None or run.requeues):
        row.succeeded_at = state.at
    if state.level < ONCE_LEVEL:
        ends_counted = ends_all or run.owner == NOTIFICATION_OWNER
    else:  # the age of their input is lost, so only a run that began after all of them is certainly newer
        ends_counted = ends_all and not run.first_admission and run.admitted_at >= row.counted_until
    if ends_counted:
        _give_up_count(state, version.name, GivenUp.SUPERSEDED)

    def is_superseded(entry: Failed) -> bool:
        if entry.ends_with_any_success:
            return entry.admission <= run.admission
        return ends_all and entry.admission <= run.input_age

    if ends_all or row.has_any_success_entry:
        give_up(state, version.name, is_superseded, GivenUp.SUPERSEDED)
    _drop_if_empty(state, version.name)


def _end_follow_ups_of_failure(state: State, name: str, of_parent: Iterable[bytes], success: Run) -> None:
    """The parent's work is done, so its failure needs no handling."""
    works = [identity.work_of_follow_up(each, on_failure=True) for each in of_parent]
    if state.level >= ONCE_LEVEL:
        if name in state.current:
            target = state.versions[state.current[name]].definition
            works = [identity.with_own_time(state, each, target, success.scheduled_at) for each in works]
        overtaken_folds.note_needless(state, name, works, success.run)
    row = state.failed_runs.get(name)
    if row is not None:
        _remove(state, name, row.find_any(works, Field.WORK), WorkOutcome.DONE, success.run)
        _drop_if_empty(state, name)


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
    may_be_of_time = state.level >= ONCE_LEVEL and state.schedules.by_id
    if is_known or not (event.stays_owed or state.failed_runs or state.faults.by_key or may_be_of_time):
        return
    work = identity.work_of_unfinished(state, event.run)
    enqueued = work.event
    name = state.versions[enqueued.definition].name
    is_repetition = enqueued.group is None and enqueued.retry_of is not None
    if state.level >= ONCE_LEVEL:
        is_listed = _keep_listed(state, name, work)
        if active is not None and name in state.failed_runs:  # it may have done its work before it stops
            _note_similar(state, state.failed_runs[name], work)
    elif not event.stays_owed and _give_up_stopped(state, name, work, is_repetition=is_repetition):
        return
    else:
        is_listed = False
    is_scheduled = enqueued.scheduled_at is not None and work.parent == NO_RUN
    admission = state.next_admission if active is None else active.admission
    if is_repetition and event.stays_owed and enqueued.requeues and not is_scheduled:
        assert enqueued.retry_of is not None
        _join(state, name, work, new_entry(work, enqueued.retry_of, state.at, admission))  # that failure is final
    elif not is_listed and _is_follow_up_of_wanted_time(state, work):
        _join(state, name, work, new_entry(work, event.run, state.at, admission))
        is_listed = True
    if state.level < ONCE_LEVEL:
        next_runs.pass_to_other_run(state, name, work)
    is_still_owed = is_listed or (event.stays_owed and state.owed.schedule_of(event.run) is not None)
    is_lost = not (is_still_owed or state.owed.is_settled(event.run))
    named = NamedWork(GivenUp.CANCELLED, event.run, work=work.work)
    given_up_folds.note_cancellation(state, enqueued.job, named, is_lost=is_lost)


def _keep_listed(state: State, name: str, stopped: RunWork) -> bool:
    """Returns whether the stopped run was to do listed work, which is now missing again."""
    row = state.failed_runs.get(name, FailedRuns())
    for position in row.find(Field.RUN, stopped.event.run):  # a dropped follow-up now has a run, which a retry repeats
        row.put(position, row.at(position)._replace(is_dropped=False))
    return bool(done_by(state, row, stopped, ANY_ADMISSION))


def _is_follow_up_of_wanted_time(state: State, stopped: RunWork) -> bool:
    """If each scheduled time is separate work, cancelling one of its runs does not give it up."""
    run = stopped.event.run
    if state.level < ONCE_LEVEL or run in state.dismissed_runs or run in state.overtaken:
        return False
    return stopped.work.startswith(identity.OWN_TIME) and stopped.parent != NO_RUN and stopped.event.group is None


def _give_up_stopped(state: State, name: str, stopped: RunWork, *, is_repetition: bool) -> bool:
    """At event level 11, whoever stopped the run for an item gave that item up."""
    if _give_up_at(state, name, Field.RUN, stopped.event.run):
        return True
    return is_repetition and _give_up_at(state, name, Field.WORK, stopped.work)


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


def dismiss(state: State, definition: str, last_runs: Iterable[RunId]) -> None:
    row = state.failed_runs.get(definition)
    if row is not None:
        _give_up_positions(state, definition, row.find_any(last_runs, Field.RUN), GivenUp.DISMISSED)


def expire(state: State, event: runs.FailuresExpired) -> None:
    """The retention ends the entries of external callers. At event level 11, it ended all."""
    for name, row in sorted(state.failed_runs.items()):
        positions = list(range(row.position_after(event.before, NO_RUN)))
        if state.level >= ONCE_LEVEL:
            positions = [each for each in positions if row.at(each).ends_with_any_success]
        elif row.counted_until < event.before:
            _give_up_count(state, name, GivenUp.EXPIRED)
        _give_up_positions(state, name, positions, GivenUp.EXPIRED)


def _give_up_positions(state: State, name: str, positions: list[int], reason: GivenUp) -> None:
    row = state.failed_runs.get(name)
    if row is not None:
        entries = map(row.at, positions)
        named = (NamedWork(reason, None if each.is_dropped else each.run, work=each.work) for each in entries)
        given_up_folds.note(state, name, len(positions), named)
        if name == DEFAULT_DEFINITION:
            given_up_folds.note_under_default(state, {row.at(each).name for each in positions})
        if positions and reason is not GivenUp.SUPERSEDED:  # if any success counts, that success is a recovery
            _drop_recoveries(state, name, {row.at(each).name for each in positions})
        if reason is GivenUp.DISMISSED:  # the history has the dismissal
            if state.level >= ONCE_LEVEL:
                state.dismissed_runs.update(dict.fromkeys(_queued_retries(state, name, map(row.at, positions))))
            row.remove(positions)
        else:
            _remove(state, name, positions, WorkOutcome.GIVEN_UP)
        _drop_if_empty(state, name)


def _drop_recoveries(state: State, name: str, name_digests: Container[bytes]) -> None:
    """The list of `Default` has the work of many job names."""
    health = state.health.of(name)
    for job in (name, *health.failing, *health.held_back):
        if identity.name_digest(job) in name_digests:
            given_up_folds.drop_recovery(state, job)


def _queued_retries(state: State, name: str, entries: Iterable[Failed]) -> Iterator[RunId]:
    """The runs that the dismissal of these entries cancels. A caller's new trigger is not among them."""
    queue = state.queues.get(name)
    for entry in entries if queue is not None and queue.has_unfinished_runs else ():
        for run in unfinished_work.runs_with_work(state, name, entry.work):
            group = state.groups.get(run)
            has_started = run in state.active if group is None else group.queued < group.total
            if not has_started:
                event = identity.work_of_unfinished(state, run).event
                if run == entry.run or (event.retry_of is not None and event.group is None):
                    yield run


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
        state.failed_due_times.pop(name, None)
        if name == DEFAULT_DEFINITION:
            state.failed_names.clear()


def change_all(state: State, change: Callable[[Failed], Failed]) -> None:
    for row in state.failed_runs.values():
        changed = sorted(map(change, row.entries()))
        row.packed.clear()
        for entry in changed:
            row.add(entry)


def reset_clock(state: State, at: int) -> None:
    change_all(state, lambda each: each._replace(at=min(each.at, at), since=min(each.since, at)))
    due_times.reset_clock(state, at)
    for row in state.failed_runs.values():
        row.counted_since = min(row.counted_since, at)
        row.counted_until = min(row.counted_until, at)
        row.succeeded_at = min(row.succeeded_at, at)
