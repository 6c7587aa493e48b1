"""The folds and snapshot tables of runs and idempotency keys. Both change the state through `tables`."""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Sequence
from operator import itemgetter
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.levels import FIRST_LEVEL, encode
from slimjobs.eventlog.events.runs import CANCELLED, RunId
from slimjobs.projections import state as projection_state
from slimjobs.projections import topic
from slimjobs.projections.metrics.counters import DELETED, LATER_REASONS, OTHER, REASONS, SUCCEEDED
from slimjobs.projections.notifications.run_folds import notify_of_deletion, notify_of_end
from slimjobs.projections.queues.holds import HOLDS_LEVEL, start_time
from slimjobs.projections.queues.order import band_of
from slimjobs.projections.queues.slots import release_slot
from slimjobs.projections.runs import deferral, groups, tables, tries
from slimjobs.projections.runs.follow_ups import apply_follow_up
from slimjobs.projections.runs.idempotency_keys import ChunkRow, Key
from slimjobs.projections.runs.replacement import mark_active_runs
from slimjobs.projections.runs.states import ACTIVE_GROUP_EVENTS, RUN_STATES, RunState
from slimjobs.projections.views import RunStatus
from slimjobs.projections.work import (
    abandoned_runs,
    dropped_follow_ups,
    failed_run_folds,
    given_up_folds,
    identity,
    last_outcomes,
    next_runs,
    outcome_folds,
    overtaken_folds,
    removed_time_folds,
    unfinished_tries,
    unfinished_work,
)
from slimjobs.projections.work import run_folds as work

FIRST_EVENTS_KEPT, LAST_EVENTS_KEPT = 8, 56

RETRIED_LEVEL: Final = 3
"""The event level that added `Run.retried`."""

FIRST_TRY_LEVEL: Final = 7
"""The event level that added `Run.first_try` and `Run.tried_ms`."""

EARLY_RESULTS_LEVEL: Final = 9
"""The event level that added `Run.has_result`. From it on, `ResultKept` may come before the record of the run's end."""

_QUEUED_BLOCK_BYTES: Final = 64 * 1024


# Queued runs --------------------------------------------------------------------------------------------------------


def _enqueued(state: projection_state.State, event: runs.RunEnqueued) -> None:
    if (known := state.run_state(event.run)) is not None:
        raise topic.UnexpectedEvent(f"is of a run that is {known}")
    failed_run_folds.take_over_from_default(state, state.versions[event.definition].name)
    queued = projection_state.QueuedRun(
        event.job,
        event.overrides,
        event.path,
        retry_of=event.retry_of,
        scheduled_at=event.scheduled_at,
        scheduled_date=event.scheduled_date,
        declared=event.declared,
        group=event.group,
        owner=event.owner,
        requeues=event.requeues,
        debounce_until=event.debounce_until,
        external=event.external,
        due_time=event.due_time,
        work=identity.inherited_work(state, event),
        first_admission=identity.first_admission(state, event),
    )
    if event.requeues and event.retry_of is not None and state.level >= FIRST_TRY_LEVEL:
        previous = projection_state.unpack_finished(state.finished[event.retry_of])  # it has failed in this record
        queued.first_try = previous.first_try if previous.requeues else previous.run
        queued.tried_ms = previous.tried_ms + state.at - previous.admitted_at
        queued.previous_failure = tries.failure_to_keep(state, event, previous)
        queued.is_requested = previous.is_requested  # a run from event level 10 may have it
    version = state.versions[event.definition]
    queue = state.queues[version.name]
    queue.counters.accepted += 1
    ordinal = queue.order.next_ordinal(band_of(event.overrides))
    packed = projection_state.pack_queued(ordinal, state.at, state.index, event.definition, queued)
    tables.enter_queue(state, event.run, ordinal, version, queued, packed)
    mark_active_runs(state, event)
    state.schedules.record_trigger(event, version.definition, state.level)
    work.note_enqueued(state, event, version.definition)
    unfinished_work.note_enqueued(state, event.run, queue)
    if event.requeues:
        unfinished_tries.note_try(state, event.run, queue)
    next_runs.note_unfinished(state, event.run, version)
    if event.retry_of is not None:
        given_up_folds.note_retry(state, event)
    if event.retry_of is not None and state.level >= RETRIED_LEVEL and event.retry_of in state.finished:
        original = projection_state.unpack_finished(state.finished[event.retry_of])
        original.retried = True
        tables.keep_finished(state, original)


def _due(state: projection_state.State, event: runs.RunDue) -> None:
    packed = state.queued[event.run]
    queued = projection_state.unpack_queued(packed)
    if not queued.is_delayed:
        raise topic.UnexpectedEvent("is of a run that is not delayed")
    tables.set_due(state, event.run, projection_state.queued_numbers(packed), queued, (state.index, state.at))


def _admitted(state: projection_state.State, event: runs.RunAdmitted) -> None:
    run = _dequeue(state, event)
    run.admitted_at = state.at
    since = max(run.enqueued_at, min(run.events[-2].at, state.at))  # its RunDue, if it had one
    if run.first_try is not None:
        run.tried_ms += since - run.enqueued_at
    state.queue_of(run.definition).counters.waited.add(state.at - since)
    tables.enter_active(state, run)
    tables.await_start(state, run)
    dropped_follow_ups.note_admission(state, run)
    next_runs.note_unfinished(state, run.run, state.versions[run.definition])
    if run.run in state.groups:
        run.status = RunStatus.RUNNING
        groups.set_open(state, run.run, True)


def _dequeue(state: projection_state.State, event: runs.RunAdmitted | runs.RunFailed) -> projection_state.Run:
    numbers, queued = tables.leave_queue(state, event.run)
    if queued.is_delayed and type(event) is runs.RunAdmitted:
        raise topic.UnexpectedEvent("is of a run that is not due")
    run = _unadmitted_run(state, event.run, numbers, queued)
    run.events.append(projection_state.LoggedEvent(state.index, state.at, event))
    state.next_admission += 1
    return run


def _unadmitted_run(
    state: projection_state.State,
    run: RunId,
    numbers: projection_state.QueuedNumbers,
    queued: projection_state.QueuedRun,
) -> projection_state.Run:
    return projection_state.Run(
        run=run,
        job=queued.job,
        definition=numbers.definition,
        overrides=queued.overrides,
        path=queued.path,
        enqueued_at=numbers.at,
        ordinal=numbers.ordinal,
        admission=state.next_admission,
        admitted_at=-1,
        events=projection_state.queued_events(run, numbers, queued),
        first_try=queued.first_try,
        tried_ms=queued.tried_ms,
        is_requested=queued.is_requested,
        work=queued.work,
        first_admission=queued.first_admission,
    )


# Active runs --------------------------------------------------------------------------------------------------------


def _record_active_event(state: projection_state.State, event: Any) -> projection_state.Run:
    run = state.active.get(event.run)
    allowed = RUN_STATES[RunState.BOUND if run is not None and run.uid else RunState.ADMITTED]
    if run is None or type(event) not in (ACTIVE_GROUP_EVENTS if event.run in state.groups else allowed):
        raise topic.UnexpectedEvent(f"is of a run that is {state.run_state(event.run)}")
    run.events.append(projection_state.LoggedEvent(state.index, state.at, event))
    if (
        len(run.events) > FIRST_EVENTS_KEPT + LAST_EVENTS_KEPT
    ):  # after many attempts, keep the first and the latest events
        del run.events[FIRST_EVENTS_KEPT]
    return run


def _bound(state: projection_state.State, event: runs.RunBound) -> None:
    _record_active_event(state, event).uid = event.uid


def _pod_chosen(state: projection_state.State, event: runs.PodChosen) -> None:
    run = _record_active_event(state, event)
    run.chosen_pod = event
    run.has_result = None


def _warned(state: projection_state.State, event: runs.RunWarned) -> None:
    if event.run in state.finished:
        outcome_folds.note_late_warning(state, _record_late_event(state, event), event.detail)
    else:
        _record_active_event(state, event)


def _attempt_started(state: projection_state.State, event: runs.AttemptStarted) -> None:
    run = _record_active_event(state, event)
    run.attempt, run.attempt_ended = event.attempt, False
    run.status, run.reason, run.awaits_start_since = RunStatus.RUNNING, "", -1
    run.has_result = None
    state.awaiting_start.pop(event.run, None)


def _attempt_ended(state: projection_state.State, event: runs.AttemptEnded) -> None:
    run = _record_active_event(state, event)
    run.attempt, run.attempt_ended = event.attempt, True
    if event.finishing:
        run.status, run.reason = RunStatus.RUNNING, ""
    else:
        run.status, run.reason = RunStatus.PENDING, event.reason
    has_succeeded = (event.exit_code, event.reason) == (0, "Completed")
    run.has_result = False if has_succeeded and _keeps_result_early(state, run) else None
    tables.await_start(state, run)


def _result_kept(state: projection_state.State, event: runs.ResultKept) -> None:
    run = state.active.get(event.run)
    if event.result and run is not None and _keeps_result_early(state, run):
        run.has_result = True


def _keeps_result_early(state: projection_state.State, run: projection_state.Run) -> bool:
    return state.level >= EARLY_RESULTS_LEVEL and state.versions[run.definition].definition.keep_result


def _image_not_pulled(state: projection_state.State, event: runs.ImageNotPulled) -> None:
    run = _record_active_event(state, event)
    run.status, run.reason, run.detail = RunStatus.IMAGE_PULL_BACK_OFF, "ImagePullBackOff", event.detail
    run.without_image_since = state.at
    if not run.given_up:
        state.without_image[event.run] = state.at


def _image_wait_ended(state: projection_state.State, event: runs.ImageWaitEnded) -> None:
    run = _record_active_event(state, event)
    is_running = run.attempt > 0 and not run.attempt_ended  # another container may lack its image
    run.status, run.reason, run.detail = RunStatus.RUNNING if is_running else RunStatus.PENDING, "", ""
    run.without_image_since = -1
    state.without_image.pop(event.run, None)


def _image_given_up(state: projection_state.State, event: runs.ImageGivenUp) -> None:
    _record_active_event(state, event).given_up = True
    state.without_image.pop(event.run, None)


def _stopping(state: projection_state.State, event: runs.RunStopping) -> None:
    if event.reason == CANCELLED:
        last_outcomes.note_end(state, event)
        tries.note_stop(state, event)
        failed_run_folds.note_stop(state, event)
        work.note_stop(state, event)
    if event.run in state.groups:
        groups.stop_group(state, event.run)
        if event.run in state.queued:
            return
    run = _record_active_event(state, event)
    run.stop, run.given_up = event, True
    state.without_image.pop(event.run, None)


def _succeeded(state: projection_state.State, event: runs.RunSucceeded) -> None:
    last_outcomes.note_end(state, event)
    _end(state, _record_active_event(state, event), RunStatus.SUCCEEDED, "", "")


def _failed(state: projection_state.State, event: runs.RunFailed) -> None:
    last_outcomes.note_end(state, event)
    if event.reason == CANCELLED:
        tries.note_stop(state, event)
        failed_run_folds.note_stop(state, event)
    if event.reason == CANCELLED and event.run in state.queued:
        if event.replaced_by is not None:
            _note_replaced(state, event.run, event.replaced_by)
            tables.pass_place(state, event.run, event.replaced_by)
        run = _dequeue(state, event)
    else:
        run = _record_active_event(state, event)
    counters = state.queue_of(run.definition).counters
    counters.requeued += event.requeued_as is not None
    counters.replaced += event.replaced_by is not None and event.reason == CANCELLED
    _end(state, run, RunStatus.FAILED, event.reason, event.detail)


def _note_replaced(state: projection_state.State, run_id: RunId, newer: RunId | None) -> None:
    """Call it while the run is still queued. The policy `Replace` names no `newer` run."""
    packed = state.queued[run_id]
    queued = projection_state.unpack_queued(packed)
    run = _unadmitted_run(state, run_id, projection_state.queued_numbers(packed), queued)
    deferral.note_replacement(state, run, tries.failure_before(state, run, queued.previous_failure), newer)


def _record_late_event(
    state: projection_state.State, event: runs.RequeueDropped | runs.RunWarned
) -> projection_state.Run:
    run = projection_state.unpack_finished(state.finished[event.run])
    run.events.append(projection_state.LoggedEvent(state.index, state.at, event))
    tables.keep_finished(state, run)
    return run


def _requeue_dropped(state: projection_state.State, event: runs.RequeueDropped) -> None:
    state.queue_of(_record_late_event(state, event).definition).counters.requeues_dropped += 1


def _follow_up(state: projection_state.State, event: runs.FollowUpEvent) -> None:
    apply_follow_up(state, event)
    failed_run_folds.note_follow_up(state, event)


def _count(counts: dict[str, int], key: str) -> None:
    counts[key] = counts.get(key, 0) + 1


def _end(state: projection_state.State, run: projection_state.Run, status: RunStatus, reason: str, detail: str) -> None:
    run.status, run.reason, run.detail, run.ended_at = status, reason, detail, state.at
    run.chosen_pod = None
    run.has_result = None
    schedule = state.owed.schedule_of(run.run)
    is_of_removed = bool(state.removed_times) and removed_time_folds.is_of_removed(state, run.run)
    is_deferred = deferral.note_end(state, run)
    work.note_end(state, run)
    run.has_newer_success = False
    if (next_try := run.requeued_as) is None:
        notify_of_end(state, run, schedule, is_deferred=is_deferred or is_of_removed)
    queue = state.queue_of(run.definition)
    if run.run in state.active:
        packed_input = tables.leave_active(state, run)
        release_slot(state, queue, run.run, start_time(run.events) if state.pool_holds else None)
    else:
        packed_input = tables.take_input(run)
    if status is RunStatus.SUCCEEDED and run.group is not None:
        state.groups[run.group].succeeded += 1
    is_cancelled = reason == CANCELLED and state.level > FIRST_LEVEL
    if not is_cancelled:
        queue.counters.ran.add(state.at - run.admitted_at)
    is_known = reason in REASONS and state.level >= LATER_REASONS.get(reason, 0)
    failure = reason if is_cancelled or is_known else OTHER
    _count(queue.counters.outcomes, SUCCEEDED if status is RunStatus.SUCCEEDED else failure)
    state.schedules.finished(run.run, next_try)
    abandoned_runs.note_end(state, run.run, next_try)
    overtaken_folds.note_end(state, run.run, next_try)
    unfinished_work.note_end(state, run.run, queue)
    tables.enter_finished(state, run, packed_input)


# Deletion and expiry ------------------------------------------------------------------------------------------------


def _deleted(state: projection_state.State, event: runs.RunDeleted) -> None:
    last_outcomes.note_end(state, event)
    schedule = state.owed.schedule_of(event.run)
    if event.stays_owed and schedule is not None:
        for each in tries.waiting_runs(state, event.run):
            _note_replaced(state, each, None)
    tries.note_stop(state, event)
    failed_run_folds.note_stop(state, event)
    work.note_stop(state, event)
    state.schedules.finished(event.run)
    abandoned_runs.note_end(state, event.run)
    overtaken_folds.note_end(state, event.run)
    if is_group := event.run in state.groups:
        groups.stop_group(state, event.run)
    if event.run in state.queued:
        numbers, queued = tables.leave_queue(state, event.run)
        unadmitted = _unadmitted_run(state, event.run, numbers, queued)
        deferral.make_final(state, unadmitted)
        notify_of_deletion(state, unadmitted, schedule)
        _count(state.queue_of(numbers.definition).counters.outcomes, DELETED)
        if is_group:
            tables.enter_deleted(state, projection_state.DeletedRun(event.run, queued.job, queued.job, "", False))
        unfinished_work.note_end(state, event.run, state.queue_of(numbers.definition))
        tables.add_tombstone(state, unadmitted, deleted=True)
        return
    run = state.active_or_finished(event.run)
    if run is None:
        raise topic.UnexpectedEvent("is of a run that is in no list")
    held_slot = run.run in state.active
    queue = state.queue_of(run.definition)
    if held_slot:
        deferral.make_final(state, run)
        notify_of_deletion(state, run, schedule)
        tables.leave_active(state, run)
        unfinished_work.note_end(state, run.run, queue)
        _count(queue.counters.outcomes, DELETED)
    if run.uid or is_group:
        group = run.group if held_slot else None
        tables.enter_deleted(
            state,
            projection_state.DeletedRun(
                run.run,
                run.job,
                queue.name,
                run.uid,
                held_slot,
                group=group,
                concurrency_key=queue.holders.get(run.run),
                started_at=start_time(run.events) if held_slot and state.level >= HOLDS_LEVEL else None,
            ),
        )
    elif held_slot:
        release_slot(state, queue, run.run, started_at=None)
    tables.leave_lists(state, run, deleted=True)


def _gone(state: projection_state.State, event: runs.RunGone) -> None:
    started_at = state.at if event.may_have_started else state.deleted[event.run].started_at
    tables.leave_deleted(state, event.run, started_at)


def _expired(state: projection_state.State, event: runs.RunsExpired) -> None:
    for each in event.runs:
        tables.leave_lists(state, projection_state.unpack_finished(state.finished[each]), deleted=False)


def _key_used(state: projection_state.State, event: runs.KeyUsed) -> None:
    state.keys.add(event, state.at)


# Clock reset ----------------------------------------------------------------------------------------------------------


# The caller chose `NotBefore`, so it does not move: a run that became due only by the wrong clock is delayed again.
# One that was started early stays due, and so does a requeued one. The events of a run keep their times.
def _reset_clock(state: projection_state.State, at: int) -> None:
    state.keys.rebase(at)
    for target, dropped in state.dropped_follow_ups.items():
        state.dropped_follow_ups[target] = msgspec.structs.replace(dropped, at=min(dropped.at, at))
    for run_id, packed in state.queued.items():
        numbers, queued = projection_state.queued_numbers(packed), projection_state.unpack_queued(packed)
        if numbers.at > at or (queued.due is not None and queued.due[1] > at):
            numbers.at, queued.tried_ms = min(numbers.at, at), 0  # the tries may span the jump of the clock
            not_before = 0 if queued.requeues else queued.overrides.not_before or 0
            is_early = queued.due is not None and at < not_before <= queued.due[1]
            due = None if queued.due is None or is_early else (queued.due[0], min(queued.due[1], at))
            tables.set_due(state, run_id, numbers, queued, due)
    for run in state.active.values():
        _rebase_run(run, at)
    state.without_image = {run_id: min(since, at) for run_id, since in state.without_image.items()}
    state.expiries = []
    for run in map(projection_state.unpack_finished, state.finished.values()):
        if run.ended_at > at:
            _rebase_run(run, at)
            tables.keep_finished(state, run)
        heapq.heappush(state.expiries, (tables.expiry_of(state, run), run.run))
    for run_id, packed in state.tombstones.items():
        if (tombstone := projection_state.unpack_tombstone(packed)).at > at:
            state.tombstones[run_id] = encode(msgspec.structs.replace(tombstone, at=at))


def _rebase_run(run: projection_state.Run, at: int) -> None:
    if run.admitted_at > at:
        run.tried_ms = 0
    run.enqueued_at, run.admitted_at = min(run.enqueued_at, at), min(run.admitted_at, at)
    run.ended_at, run.without_image_since = min(run.ended_at, at), min(run.without_image_since, at)
    run.awaits_start_since = min(run.awaits_start_since, at)


# Snapshots ------------------------------------------------------------------------------------------------------------


def _queued_blocks(rows: Iterable[tuple[bytes, bytes]]) -> Iterator[Sequence[tuple[bytes, bytes]]]:
    for block in topic.in_batches(rows):
        if sum(map(len, map(itemgetter(1), block))) <= _QUEUED_BLOCK_BYTES:
            yield block
        else:
            yield from topic.one_per_block(block)


def _restore_queued(state: projection_state.State, row: tuple[bytes, bytes]) -> None:
    run, packed = row
    numbers = projection_state.queued_numbers(packed)
    version = state.versions[numbers.definition]
    tables.enter_queue(state, RunId(run), numbers.ordinal, version, projection_state.unpack_queued(packed), packed)


def _restore_active(state: projection_state.State, run: projection_state.Run) -> None:
    state.versions[run.definition].runs += 1
    tables.enter_active(state, run)


def _save_finished(state: projection_state.State) -> Iterator[bytes]:
    for packed in state.finished.values():
        if projection_state.compressed_input_of(packed):
            yield encode(state.with_input(projection_state.unpack_finished(packed)))
        else:
            yield projection_state.encoded_finished(packed)


def _restore_finished(state: projection_state.State, packed: bytes) -> None:
    run = projection_state.decode_run(packed)
    state.versions[run.definition].runs += 1
    tables.enter_finished(state, run, tables.take_input(run))


def _restore_key(state: projection_state.State, row: tuple[bytes, Key]) -> None:
    key, used = row
    state.keys.add(runs.KeyUsed(key, used.body, used.runs), used.at)


# Queued runs are saved in the order of the log, which is nearly that of each queue. Going queue by queue would be
# slower, because it accesses memory at random.
QUEUED: Final = topic.SnapshotTable(
    4, tuple[bytes, bytes], lambda state: state.queued.rows(), _restore_queued, _queued_blocks
)
ACTIVE: Final = topic.SnapshotTable(
    5,
    projection_state.Run,
    lambda state: map(state.with_input, state.active.values()),
    _restore_active,
    topic.one_per_block,
)
FINISHED: Final = topic.SnapshotTable(6, bytes, _save_finished, _restore_finished, topic.one_per_block)

TOPIC: Final = topic.Topic(
    folds={
        runs.RunEnqueued: _enqueued,
        runs.RunDue: _due,
        runs.GroupEnqueued: groups.apply_group_enqueued,
        runs.GroupEnded: groups.apply_group_ended,
        runs.RunAdmitted: _admitted,
        runs.RunBound: _bound,
        runs.PodChosen: _pod_chosen,
        runs.RunWarned: _warned,
        runs.AttemptStarted: _attempt_started,
        runs.AttemptEnded: _attempt_ended,
        runs.OutputKept: topic.no_change,
        runs.ResultKept: _result_kept,
        runs.ImageNotPulled: _image_not_pulled,
        runs.ImageWaitEnded: _image_wait_ended,
        runs.ImageGivenUp: _image_given_up,
        runs.RunStopping: _stopping,
        runs.RunSucceeded: _succeeded,
        runs.RunFailed: _failed,
        runs.RequeueDropped: _requeue_dropped,
        runs.FollowUpEnqueued: _follow_up,
        runs.FollowUpDropped: _follow_up,
        runs.RunDeleted: _deleted,
        runs.RunGone: _gone,
        runs.RunsExpired: _expired,
        runs.FailuresExpired: failed_run_folds.expire,
        runs.KeyUsed: _key_used,
    },
    tables=(
        groups.GROUPS,
        QUEUED,
        ACTIVE,
        FINISHED,
        topic.SnapshotTable(7, projection_state.DeletedRun, lambda state: state.deleted.values(), tables.enter_deleted),
        topic.SnapshotTable(
            8,
            tuple[bytes, bytes],
            save=lambda state: state.tombstones.rows(),
            restore=lambda state, row: state.tombstones.append(RunId(row[0]), row[1]),
        ),
        topic.SnapshotTable(9, tuple[bytes, Key], lambda state: state.keys.level_1_rows(), _restore_key),
        topic.mapping_table(
            61, tuple[str, projection_state.DroppedFollowUps], lambda state: state.dropped_follow_ups, sort=False
        ),
        topic.SnapshotTable(
            65,
            ChunkRow,
            save=lambda state: state.keys.chunk_rows(),
            restore=lambda state, row: state.keys.restore_chunk(row),
            blocks=topic.one_per_block,
        ),
    ),
    reset_clock=_reset_clock,
)
