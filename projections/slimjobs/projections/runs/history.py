"""Runs in the history. Each has one row, with its latest status and a list of its events."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events import causes, runs
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.record import Event, Record
from slimjobs.eventlog.events.schedules import FailureUnlisted
from slimjobs.projections.history import rows
from slimjobs.projections.history.mapping import Located, RowMapper, Rules
from slimjobs.projections.history.merging import inherit_caller
from slimjobs.projections.history.views import HistoryOutput, HistoryStatus
from slimjobs.projections.schedules.history import has_trusted_author

_NO_OVERRIDES: Final = Overrides()
_EXPIRED: Final = runs.RunsExpired(())
_WITH_ACTOR: Final = frozenset({runs.RunDeleted, runs.RunStopping, runs.RunFailed})
_CAUSES: Final[Mapping[str, int]] = {cause: number for number, cause in enumerate(rows.COMMON_CAUSES)}


def _enqueue(mapper: RowMapper, located: Located, event: runs.RunEnqueued) -> None:
    index, position, record, _ = located
    version = mapper.version(event.definition)
    queue, private = version or (event.job, True)
    load = mapper.progress.loads.get(queue)
    if load is None:
        load = mapper.progress.loads[queue] = rows.QueueLoad()
    seq, actor = index << rows.POSITION_BITS | position, record.actor_at(position)
    is_seeded, priority = index <= mapper.progress.index, event.overrides.priority or 0
    started = mapper.started_before(located, event.definition)
    row = mapper.rows.runs[event.run] = rows.StoredRun(
        seq=seq,
        id=event.run,
        job=event.job,
        queue="" if queue == event.job else queue,
        definition=event.definition,
        private=private,
        partial=version is None or is_seeded,
        recorded_at=record.at,
        cause=record.cause,
        actor=actor,
        ahead=-1 if is_seeded else max(_count_from(load.due, priority) - started, 0),
        taken=-1 if is_seeded else load.taken + started,
        enqueued_at=record.at,
        owner=event.owner,
        external=event.external,
        own_time=event.overrides.own_time,
        due_time=event.due_time,
        group=event.group,
        is_group=mapper.is_group(event.definition),
    )
    load.queued += 1
    row.priority, row.is_delayed = priority, event.overrides.not_before is not None
    if not row.is_delayed:
        _count_as_due(row, load)
    if actor is not None:
        row.schedule = actor.schedule
    row.requeues, row.debounce_until = event.requeues, event.debounce_until
    if event.scheduled_at is not None:
        row.instant, row.scheduled_date = event.scheduled_at, event.scheduled_date
    if event.retry_of is not None:
        row.retry_of = event.retry_of
        if (original := mapper.rows.runs.get(event.retry_of)) is not None:
            inherit_caller(row, original)
    elif row.schedule is not None:
        row.trusted = has_trusted_author(mapper, row.schedule)
    else:
        row.trusted = record.cause not in ("", causes.EXTERNAL)  # a run from a snapshot has no cause
    if event.group is not None:
        row.schedule = None  # the schedule's run is the group
    if event.path or event.overrides != _NO_OVERRIDES:
        mapper.rows.triggers.append(rows.StoredTrigger(seq, event.overrides, event.path, event.declared))


def add_to_run(mapper: RowMapper, located: Located, event: Any) -> None:
    """The rule that appends an event to the run in its field `run`."""
    index, position, record, _ = located
    if (row := mapper.rows.runs.get(event.run)) is not None:
        if type(event) is runs.RunAdmitted:
            _count_admission(mapper, row, is_seeded=index <= mapper.progress.index)
        _advance(mapper, row, event, record.at)
        _append_event(row, index, position, record, msgspec.structs.replace(event, run=rows.NO_RUN))


def _expire(mapper: RowMapper, located: Located, event: runs.RunsExpired) -> None:
    index, position, record, _ = located
    if (row := mapper.rows.runs.get(event.runs[0])) is not None:  # `locate` gives each run an event of its own
        row.listed = False
        _append_event(row, index, position, record, _EXPIRED)


def _keep_output(mapper: RowMapper, _: Located, event: runs.OutputKept) -> None:
    if (row := mapper.rows.runs.get(event.run)) is not None:
        mapper.rows.outputs.append((row.seq, HistoryOutput(event.attempt, event.output, event.truncated, event.error)))


def _keep_result(mapper: RowMapper, _: Located, event: runs.ResultKept) -> None:
    if (row := mapper.rows.runs.get(event.run)) is not None:
        mapper.rows.outputs.append((row.seq, HistoryOutput(rows.RESULT_ATTEMPT, event.result, event.truncated)))


# Admissions from a snapshot are not counted: it does not list its runs in the order in which they were admitted.
def _count_admission(mapper: RowMapper, row: rows.StoredRun, *, is_seeded: bool) -> None:
    admitted = mapper.progress.loads[row.queue or row.job].admitted
    admitted[row.priority] = admitted.get(row.priority, 0) + (not is_seeded)
    row.overtaken = _count_from(admitted, row.priority + 1) - row.overtaken


# Status and reason must agree with `folds`. After a clock reset, `at` may be earlier than the times in the row. Those
# are then lowered to `at`, so that no duration is negative.
def _advance(mapper: RowMapper, row: rows.StoredRun, event: Event, at: int) -> None:
    if type(event) is runs.RunAdmitted:
        row.status, row.holds_slot = HistoryStatus.RUNNING if row.is_group else HistoryStatus.PENDING, True
        row.enqueued_at, row.admitted_at = min(row.enqueued_at, at), at
        mapper.change_load(row, queued=-1, taken=1)
    elif type(event) is runs.RunDue:
        if row.is_delayed:  # after a clock reset, a run may become due a second time
            _count_as_due(row, mapper.progress.loads[row.queue or row.job])
        row.enqueued_at = min(row.enqueued_at, at)
        row.is_delayed, row.delay_ms = False, at - row.enqueued_at
        row.ahead = -1 if row.delay_ms else row.ahead
    elif type(event) is runs.RunBound:
        row.bound = True
    elif type(event) is runs.AttemptStarted:
        row.status, row.reason = HistoryStatus.RUNNING, ""
        row.attempts, row.in_attempt, row.exit_code = event.attempt, True, None
    elif type(event) is runs.AttemptEnded:
        row.status, row.reason = (
            (HistoryStatus.RUNNING, "") if event.finishing else (HistoryStatus.PENDING, event.reason)
        )
        row.attempts, row.in_attempt, row.exit_code = event.attempt, False, event.exit_code
    elif type(event) is runs.RunSucceeded:
        _end(mapper, row, HistoryStatus.SUCCEEDED, "", at)
    elif type(event) is runs.RunFailed:
        _end(mapper, row, HistoryStatus.FAILED, event.reason, at)
        replacement = None if event.replaced_by is None else mapper.rows.runs.get(event.replaced_by)
        if replacement is not None and event.reason == runs.CANCELLED and replacement.ended_at < 0:
            replacement.ahead = -1  # it has taken over this run's place
    elif type(event) is runs.RunDeleted:
        row.listed = False
        if row.ended_at < 0:
            _end(mapper, row, HistoryStatus.DELETED, "", at)
    elif type(event) is runs.RunGone:
        mapper.change_load(row, queued=0, taken=-row.holds_slot)
        row.holds_slot = False
    elif type(event) is runs.FollowUpEnqueued and (follow_up := mapper.rows.runs.get(event.follow_up)) is not None:
        follow_up.parent = row.id
    elif type(event) is runs.ImageNotPulled:
        row.status, row.reason = HistoryStatus.IMAGE_PULL_BACK_OFF, "ImagePullBackOff"
    elif type(event) is runs.ImageWaitEnded:
        row.status, row.reason = HistoryStatus.RUNNING if row.in_attempt else HistoryStatus.PENDING, ""


def _end(mapper: RowMapper, row: rows.StoredRun, status: HistoryStatus, reason: str, at: int) -> None:
    # A deleted run keeps its slot until its object is gone, and a group until its items are.
    keeps_slot = status is HistoryStatus.DELETED and (row.bound or (row.is_group and row.holds_slot))
    mapper.change_load(row, queued=-(row.status is HistoryStatus.QUEUED), taken=keeps_slot - row.holds_slot)
    row.status, row.reason, row.holds_slot, row.ended_at = status, reason, keeps_slot, at
    if row.admitted_at > at or row.enqueued_at > at:
        row.enqueued_at, row.admitted_at = min(row.enqueued_at, at), min(row.admitted_at, at)
    mapper.count(row)
    if status is not HistoryStatus.DELETED:
        mapper.progress.last_ended[row.queue or row.job] = row.id


def _count_from(counts: Mapping[int, int], priority: int) -> int:
    """The sum of the counts of this priority and all higher ones."""
    total = 0
    for each in counts:
        if each >= priority:
            total += counts[each]
    return total


def _count_as_due(row: rows.StoredRun, load: rows.QueueLoad) -> None:
    load.due[row.priority] = load.due.get(row.priority, 0) + 1
    row.overtaken = _count_from(load.admitted, row.priority + 1)


def _append_event(row: rows.StoredRun, index: int, position: int, record: Record, event: Event) -> None:
    actor = record.actor_at(position) if type(event) in _WITH_ACTOR else None
    cause = _CAUSES.get(record.cause, record.cause)
    events = row.events
    stored = rows.StoredEvent(
        index - (row.seq >> rows.POSITION_BITS), position, record.at - row.recorded_at, cause, event, actor
    )
    if row.listed or stored not in events:  # records are read again after a store has gone back to a snapshot
        events.append(stored)
    if len(events) > rows.EVENTS_HEAD + rows.EVENTS_TAIL:
        del events[rows.EVENTS_HEAD]
        row.partial = True


RULES: Final[Rules] = {
    runs.RunEnqueued: _enqueue,
    runs.RunDue: add_to_run,
    runs.GroupEnqueued: None,
    runs.GroupEnded: add_to_run,
    runs.RunAdmitted: add_to_run,
    runs.RunBound: add_to_run,
    runs.PodChosen: add_to_run,
    runs.RunWarned: add_to_run,
    runs.AttemptStarted: add_to_run,
    runs.AttemptEnded: add_to_run,
    runs.ImageNotPulled: add_to_run,
    runs.ImageWaitEnded: add_to_run,
    runs.ImageGivenUp: add_to_run,
    runs.RunStopping: add_to_run,
    runs.RunSucceeded: add_to_run,
    runs.RunFailed: add_to_run,
    runs.RequeueDropped: add_to_run,
    runs.RunDeleted: add_to_run,
    runs.RunGone: add_to_run,
    runs.FollowUpEnqueued: add_to_run,
    runs.FollowUpDropped: add_to_run,
    runs.OutputKept: _keep_output,
    runs.ResultKept: _keep_result,
    runs.RunsExpired: _expire,
    runs.FailuresExpired: None,
    FailureUnlisted: add_to_run,
    runs.KeyUsed: None,
}
