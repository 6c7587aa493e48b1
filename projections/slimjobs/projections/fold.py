"""Applies records to the state, with one function per event type (see `_FOLDS`).

The fold accepts every log that `decide` wrote, and raises `BrokenLog` for events that cannot follow each other. It
reads no clock or setting and checks no permission: that was decided before the event was written. Only idempotency
keys change without an event: they expire by the log's time.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from slimjobs.eventlog.events import runs
from slimjobs.eventlog.events.archives import ArchiveAdvanced, ArchiveForgotten
from slimjobs.eventlog.events.cluster import (
    Checkpoint,
    CheckpointAgreed,
    ClockReset,
    ClusterFounded,
    DefinitionDeclared,
    DefinitionRemoved,
    DependencyChanged,
    DependencyReleased,
    DependencyWoken,
    DiscoveryRefused,
    EffectsFailing,
    LeaderTransferRequested,
    LevelRaised,
    MemberDropped,
    MemberNamed,
    SightLost,
)
from slimjobs.eventlog.events.definitions import Visibility
from slimjobs.eventlog.events.foreign_jobs import ForeignJobsChanged
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.record import Event, Record, extend_chain
from slimjobs.eventlog.events.retention import HistoryDropped
from slimjobs.eventlog.events.runs import (
    CANCELLED,
    AttemptEnded,
    AttemptStarted,
    FollowUpDropped,
    FollowUpEnqueued,
    ImageGivenUp,
    ImageNotPulled,
    ImageWaitEnded,
    KeyUsed,
    OutputKept,
    RunAdmitted,
    RunBound,
    RunDeleted,
    RunDue,
    RunEnqueued,
    RunFailed,
    RunGone,
    RunsExpired,
    RunStopping,
    RunSucceeded,
)
from slimjobs.eventlog.events.schedules import BackupRestored, ScheduleFired, ScheduleId, ScheduleSkipped
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.clock import apply_backup_restored, apply_clock_reset
from slimjobs.projections.metrics.counters import DELETED, OTHER, REASONS, SUCCEEDED
from slimjobs.projections.notifications.folds import NOTIFICATION_FOLDS, notify_of_end, notify_of_skip
from slimjobs.projections.queues.restrictions import apply_queue_event, update_operator_limit
from slimjobs.projections.runs.follow_ups import apply_follow_up
from slimjobs.projections.runs.order import band_of
from slimjobs.projections.runs.states import RUN_STATES, RunState
from slimjobs.projections.runs.tables import (
    add_tombstone,
    await_start,
    count_names,
    drop_version_if_unused,
    enter_active,
    enter_deleted,
    enter_finished,
    enter_queue,
    keep_finished,
    leave_active,
    leave_deleted,
    leave_lists,
    leave_queue,
    set_due,
)
from slimjobs.projections.schedules.tables import LATE_MS, SCHEDULE_FOLDS, Schedules
from slimjobs.projections.state import (
    EFFECTS,
    Condition,
    DeletedRun,
    Dependency,
    HistoryEvent,
    Queue,
    QueuedRun,
    Run,
    State,
    Version,
    decode_run_head,
    encoded_finished,
    pack_queued,
    queued_history,
    queued_numbers,
    unpack_finished,
    unpack_queued,
)
from slimjobs.projections.views import FireOutcome, RunStatus

FORMER_MEMBERS_KEPT = 1_000
HISTORY_HEAD, HISTORY_TAIL = 8, 56

RETRIED_LEVEL: Final = 3
"""The event level that added `Run.retried`."""


class BrokenLog(Exception):
    """An event cannot follow the events before it, so this log was not written by these rules."""


def apply(state: State, index: Index, payload: bytes, record: Record) -> None:
    """Folds the record at this index into the state. `payload` is its encoded form, for the hash chain.

    Raises `BrokenLog`; the state is then unusable.
    """
    begin_record(state, index, record.at)
    apply_events(state, record.events)
    end_record(state, payload)


# A leader applies a record while building it, and encodes it only at the end, so it calls the three steps itself.
def begin_record(state: State, index: Index, at: int) -> None:
    """Starts a record with this index and time."""
    state.index = index
    state.at = at
    if at >= state.keys.next_expiry:
        state.keys.expire(at)


def apply_events(state: State, events: Iterable[Event]) -> None:
    """Folds events of the current record. Raises `BrokenLog`."""
    for event in events:
        try:
            _FOLDS[type(event)](state, event)
        except KeyError as missing:
            raise _broken(state, event, f"names {missing}, which is unknown") from missing


def end_record(state: State, payload: bytes) -> None:
    """Ends the current record. `payload` is its encoded form."""
    state.chain = extend_chain(state.chain, payload)


def apply_without_runs(state: State, index: Index, record: Record) -> None:
    """Folds a record but skips runs, idempotency keys and notifications, for readers that need only schedules.

    Only the schedules, the cluster, the index and the time then match the full fold. Raises `BrokenLog`.
    """
    begin_record(state, index, record.at)
    for event in record.events:
        if isinstance(event, runs.RunSucceeded | runs.RunFailed | runs.RunDeleted):
            state.schedules.finished(event.run)
        elif isinstance(event, ScheduleSkipped):
            SCHEDULE_FOLDS[ScheduleSkipped](state.schedules, event, state.at)
        elif type(event).__module__ != runs.__name__ and type(event) not in NOTIFICATION_FOLDS:
            apply_events(state, (event,))


def _broken(state: State, event: Event, reason: str) -> BrokenLog:
    return BrokenLog(f"{type(event).__name__} at index {state.index} {reason}: {event}")


# Cluster and definitions --------------------------------------------------------------------------------------------


# A log is founded again when a single surviving node becomes a new cluster. Existing objects belong to the old cluster,
# and no cluster touches another's, so their uids are cleared.
def _founded(state: State, event: ClusterFounded) -> None:
    if state.active or state.deleted:
        raise _broken(state, event, "comes while there are runs that may have objects")
    for run in map(unpack_finished, list(state.finished.values())):
        run.uid = ""
        keep_finished(state, run)
    state.cluster, state.checks_peer_addresses = event.cluster, event.checks_peer_addresses


def _no_change(state: State, event: Event) -> None:
    """For events that only mark a snapshot position, or inform readers of the log."""


# A node that takes a new name gives up its old one.
def _named(state: State, event: MemberNamed) -> None:
    state.members = {name: node for name, node in state.members.items() if node != event.node}
    if event.name in state.members:
        _retire_member(state, event.name)
    state.members[event.name] = event.node


def _retire_member(state: State, name: str) -> None:
    state.former_members[state.members.pop(name)] = None
    state.history_dropped.pop(name, None)
    if len(state.former_members) > FORMER_MEMBERS_KEPT:
        del state.former_members[next(iter(state.former_members))]


def _history_dropped(state: State, event: HistoryDropped) -> None:
    state.history_dropped[event.name] = event.through


def _archive_advanced(state: State, event: ArchiveAdvanced) -> None:
    state.archives[event.archive] = event


def _archive_forgotten(state: State, event: ArchiveForgotten) -> None:
    del state.archives[event.archive]


def _level_raised(state: State, event: LevelRaised) -> None:
    state.level = event.level


def _declared(state: State, event: DefinitionDeclared) -> None:
    previous = state.current.get(event.name)
    state.current[event.name] = event.number
    state.versions[event.number] = Version(event.number, event.name, event.source, event.definition)
    state.next_version = event.number + 1
    state.configured = True
    queue = state.queues.get(event.name)
    if queue is None:
        state.counters.begin(event.name)
        queue = state.queues[event.name] = Queue(event.name, state.counters.of(event.name))
        update_operator_limit(state, event.name)
    queue.cap = event.definition.number_parallel_job
    queue.max_queued = event.definition.max_queued_jobs
    _set_visibility(state, queue, is_public=event.definition.visibility is Visibility.PUBLIC)
    count_names(state.named, event.definition.depends_on, 1)
    if previous is not None:
        count_names(state.named, state.versions[previous].definition.depends_on, -1)
        drop_version_if_unused(state, previous)


def _set_visibility(state: State, queue: Queue, *, is_public: bool) -> None:
    if is_public and not queue.is_public:
        state.counters.show(queue.name)
    elif queue.is_public and not is_public:
        state.counters.hide(queue.name)
    queue.is_public = is_public


def _removed(state: State, event: DefinitionRemoved) -> None:
    number = state.current.pop(event.name)
    definition = state.versions[number].definition
    count_names(state.named, definition.depends_on, -1)
    state.schedules.hide(event.name, definition.visibility is Visibility.PRIVATE)
    _set_visibility(state, state.queues[event.name], is_public=False)
    drop_version_if_unused(state, number)


# Callers choose dependency names freely. To bound the table, drop the unused ones once they are the majority.
def _dependency(state: State, event: DependencyChanged) -> None:
    state.dependencies[event.name] = Dependency(event.ready, event.reason, state.at)
    if len(state.dependencies) > 2 * (len(state.needed) + len(state.named)) + 64:
        state.dependencies = {
            name: known for name, known in state.dependencies.items() if name in state.needed or name in state.named
        }


def _discovery_refused(state: State, event: DiscoveryRefused) -> None:
    if event.problems:
        state.refused[event.name] = event.problems
    else:
        del state.refused[event.name]


def _watch_failed(state: State, event: SightLost) -> None:
    state.conditions[event.what] = Condition(event.detail, state.at)


def _effects_failing(state: State, event: EffectsFailing) -> None:
    state.conditions[EFFECTS] = Condition(event.detail, state.at)


def _foreign_jobs_changed(state: State, event: ForeignJobsChanged) -> None:
    state.foreign_clusters = event.clusters
    for queue in state.queues.values():
        queue.predecessors = 0
    for held in event.held:
        state.queues[held.definition].predecessors = held.slots


# Queued runs --------------------------------------------------------------------------------------------------------


def _enqueued(state: State, event: RunEnqueued) -> None:
    if (known := state.run_state(event.run)) is not None:
        raise _broken(state, event, f"is of a run that is {known}")
    queued = QueuedRun(
        event.job,
        event.overrides,
        event.path,
        retry_of=event.retry_of,
        scheduled_at=event.scheduled_at,
        declared=event.declared,
    )
    version = state.versions[event.definition]
    queue = state.queues[version.name]
    queue.counters.accepted += 1
    ordinal = queue.order.next_ordinal(band_of(event.overrides))
    packed = pack_queued(ordinal, state.at, state.index, event.definition, queued)
    enter_queue(state, event.run, ordinal, version, queued, packed)
    if event.retry_of is not None and state.level >= RETRIED_LEVEL and event.retry_of in state.finished:
        original = unpack_finished(state.finished[event.retry_of])
        original.retried = True
        keep_finished(state, original)


def _due(state: State, event: RunDue) -> None:
    packed = state.queued[event.run]
    queued = unpack_queued(packed)
    if not queued.is_delayed:
        raise _broken(state, event, "is of a run that is not delayed")
    set_due(state, event.run, queued_numbers(packed), queued, (state.index, state.at))


def _admitted(state: State, event: RunAdmitted) -> None:
    run = _dequeue(state, event)
    since = max(run.enqueued_at, min(run.history[-2].at, state.at))  # its RunDue, if it had one
    state.queue_of(run.definition).counters.waited.add(state.at - since)
    enter_active(state, run)
    await_start(state, run)


def _dequeue(state: State, event: RunAdmitted | RunFailed) -> Run:
    numbers, queued = leave_queue(state, event.run)
    if queued.is_delayed and type(event) is RunAdmitted:
        raise _broken(state, event, "is of a run that is not due")
    run = Run(
        event.run,
        queued.job,
        numbers.definition,
        queued.overrides,
        queued.path,
        numbers.at,
        numbers.ordinal,
        state.next_admission,
        state.at,
    )
    run.history = [*queued_history(event.run, numbers, queued), HistoryEvent(state.index, state.at, event)]
    state.next_admission += 1
    return run


# Active runs --------------------------------------------------------------------------------------------------------


def _record_active_event(state: State, event: Any) -> Run:
    run = state.active.get(event.run)
    if run is None or type(event) not in RUN_STATES[RunState.BOUND if run.uid else RunState.ADMITTED]:
        raise _broken(state, event, f"is of a run that is {state.run_state(event.run)}")
    run.history.append(HistoryEvent(state.index, state.at, event))
    if len(run.history) > HISTORY_HEAD + HISTORY_TAIL:  # after many attempts, keep the first and the latest events
        del run.history[HISTORY_HEAD]
    return run


def _bound(state: State, event: RunBound) -> None:
    _record_active_event(state, event).uid = event.uid


def _attempt_started(state: State, event: AttemptStarted) -> None:
    run = _record_active_event(state, event)
    run.attempt, run.attempt_ended = event.attempt, False
    run.status, run.reason, run.awaits_start_since = RunStatus.RUNNING, "", -1
    state.awaiting_start.pop(event.run, None)


def _attempt_ended(state: State, event: AttemptEnded) -> None:
    run = _record_active_event(state, event)
    run.attempt, run.attempt_ended = event.attempt, True
    run.status, run.reason = RunStatus.PENDING, event.reason
    await_start(state, run)


def _image_not_pulled(state: State, event: ImageNotPulled) -> None:
    run = _record_active_event(state, event)
    run.status, run.reason, run.detail = RunStatus.IMAGE_PULL_BACK_OFF, "ImagePullBackOff", event.detail
    run.without_image_since = state.at
    if not run.given_up:
        state.without_image[event.run] = state.at


def _image_wait_ended(state: State, event: ImageWaitEnded) -> None:
    run = _record_active_event(state, event)
    is_running = run.attempt > 0 and not run.attempt_ended  # another container may lack its image
    run.status, run.reason, run.detail = RunStatus.RUNNING if is_running else RunStatus.PENDING, "", ""
    run.without_image_since = -1
    state.without_image.pop(event.run, None)


def _image_given_up(state: State, event: ImageGivenUp) -> None:
    _record_active_event(state, event).given_up = True
    state.without_image.pop(event.run, None)


def _stopping(state: State, event: RunStopping) -> None:
    run = _record_active_event(state, event)
    run.stop, run.given_up = event, True
    state.without_image.pop(event.run, None)


def _succeeded(state: State, event: RunSucceeded) -> None:
    _end(state, _record_active_event(state, event), RunStatus.SUCCEEDED, "", "")


def _failed(state: State, event: RunFailed) -> None:
    if event.reason == CANCELLED and event.run in state.queued:
        run = _dequeue(state, event)
        run.admitted_at = -1
    else:
        run = _record_active_event(state, event)
    _end(state, run, RunStatus.FAILED, event.reason, event.detail)


def _count(counts: dict[str, int], key: str, amount: int = 1) -> None:
    counts[key] = counts.get(key, 0) + amount


def _end(state: State, run: Run, status: RunStatus, reason: str, detail: str) -> None:
    run.status, run.reason, run.detail, run.ended_at = status, reason, detail, state.at
    queue = state.queue_of(run.definition)
    if run.run in state.active:
        leave_active(state, run)
        del queue.holders[run.run]
    is_cancelled = reason == CANCELLED and state.level > FIRST_LEVEL
    if not is_cancelled:
        queue.counters.ran.add(state.at - run.admitted_at)
    failure = reason if is_cancelled or reason in REASONS else OTHER
    _count(queue.counters.outcomes, SUCCEEDED if status is RunStatus.SUCCEEDED else failure)
    notify_of_end(state, run)
    state.schedules.finished(run.run)
    enter_finished(state, run)


# Deletion and expiry ------------------------------------------------------------------------------------------------


def _deleted(state: State, event: RunDeleted) -> None:
    state.schedules.finished(event.run)
    if event.run in state.queued:
        numbers, queued = leave_queue(state, event.run)
        _count(state.queue_of(numbers.definition).counters.outcomes, DELETED)
        add_tombstone(state, event.run, queued.job, numbers.definition, deleted=True)
        return
    run = state.active_or_finished(event.run)
    if run is None:
        raise _broken(state, event, "is of a run that is in no list")
    held_slot = run.run in state.active
    queue = state.queue_of(run.definition)
    if held_slot:
        leave_active(state, run)
        _count(queue.counters.outcomes, DELETED)
    if run.uid:
        enter_deleted(state, DeletedRun(run.run, run.job, queue.name, run.uid, held_slot))
    elif held_slot:
        del queue.holders[run.run]
    leave_lists(state, run, deleted=True)


def _gone(state: State, event: RunGone) -> None:
    leave_deleted(state, event.run)


def _expired(state: State, event: RunsExpired) -> None:
    for each in event.runs:
        leave_lists(state, decode_run_head(encoded_finished(state.finished[each])), deleted=False)


def _key_used(state: State, event: KeyUsed) -> None:
    state.keys.add(event, state.at)


# Schedules ----------------------------------------------------------------------------------------------------------


def _fired(state: State, event: ScheduleFired) -> None:
    late = state.at - event.instant > LATE_MS
    _count_due(state, event.schedule, FireOutcome.LATE if late else FireOutcome.FIRED, 1)
    SCHEDULE_FOLDS[ScheduleFired](state.schedules, event, state.at)


def _skipped(state: State, event: ScheduleSkipped) -> None:
    _count_due(state, event.schedule, event.reason, event.count)
    notify_of_skip(state, event)
    SCHEDULE_FOLDS[ScheduleSkipped](state.schedules, event, state.at)


# A schedule may outlive every definition that could run its job. Its instants are then not counted.
def _count_due(state: State, schedule: ScheduleId, outcome: str, count: int) -> None:
    version = state.definition_for(state.schedules.by_id[schedule].job)
    if version is not None:
        _count(state.queues[version.name].counters.instants, outcome, count)


def _of_schedules(fold: Callable[[Schedules, Any, int], None]) -> Callable[[State, Any], None]:
    return lambda state, event: fold(state.schedules, event, state.at)


_FOLDS: Final[Mapping[type, Callable[[State, Any], None]]] = {
    ClusterFounded: _founded,
    Checkpoint: _no_change,
    HistoryDropped: _history_dropped,
    ArchiveAdvanced: _archive_advanced,
    ArchiveForgotten: _archive_forgotten,
    MemberNamed: _named,
    MemberDropped: lambda state, event: _retire_member(state, event.name),
    LeaderTransferRequested: _no_change,
    CheckpointAgreed: _no_change,
    LevelRaised: _level_raised,
    ClockReset: apply_clock_reset,
    DefinitionDeclared: _declared,
    DefinitionRemoved: _removed,
    DependencyChanged: _dependency,
    DependencyWoken: lambda state, event: state.woken.add(event.name),
    DependencyReleased: lambda state, event: state.woken.discard(event.name),
    DiscoveryRefused: _discovery_refused,
    SightLost: _watch_failed,
    EffectsFailing: _effects_failing,
    ForeignJobsChanged: _foreign_jobs_changed,
    RunEnqueued: _enqueued,
    RunDue: _due,
    RunAdmitted: _admitted,
    RunBound: _bound,
    AttemptStarted: _attempt_started,
    AttemptEnded: _attempt_ended,
    OutputKept: _no_change,
    ImageNotPulled: _image_not_pulled,
    ImageWaitEnded: _image_wait_ended,
    ImageGivenUp: _image_given_up,
    RunStopping: _stopping,
    RunSucceeded: _succeeded,
    RunFailed: _failed,
    RunDeleted: _deleted,
    RunGone: _gone,
    RunsExpired: _expired,
    KeyUsed: _key_used,
    FollowUpEnqueued: apply_follow_up,
    FollowUpDropped: apply_follow_up,
    QueuePaused: apply_queue_event,
    QueueResumed: apply_queue_event,
    QueueLimitChanged: apply_queue_event,
    **{event: _of_schedules(fold) for event, fold in SCHEDULE_FOLDS.items()},
    ScheduleFired: _fired,
    ScheduleSkipped: _skipped,
    **NOTIFICATION_FOLDS,
    BackupRestored: apply_backup_restored,
}
