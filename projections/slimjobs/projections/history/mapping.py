"""Maps events to rows. `RowMapper` collects new and changed rows; its owner stores them from time to time.

Unlike the fold of the state, this never fails: events of unknown runs, and types of events without rows, are skipped.
The history may begin in the middle of the log, and its oldest rows may have been dropped.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Final, Protocol

import msgspec

from slimjobs.eventlog.events.archives import ArchiveForgotten
from slimjobs.eventlog.events.cluster import (
    ClockReset,
    ClusterFounded,
    DefinitionDeclared,
    DefinitionRemoved,
    DependencyChanged,
    LeaderTransferRequested,
    LevelRaised,
    MemberDropped,
    MemberNamed,
)
from slimjobs.eventlog.events.definitions import Overrides, Source, Visibility
from slimjobs.eventlog.events.notifications import NotificationDelivered, NotificationGivenUp
from slimjobs.eventlog.events.queues import QueueEvent, QueueLimitChanged
from slimjobs.eventlog.events.record import Event, Record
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
    OutputKept,
    RunAdmitted,
    RunBound,
    RunDeleted,
    RunDue,
    RunEnqueued,
    RunFailed,
    RunGone,
    RunId,
    RunsExpired,
    RunStopping,
    RunSucceeded,
)
from slimjobs.eventlog.events.schedules import (
    Author,
    BackupRestored,
    ScheduleAdded,
    ScheduleFired,
    ScheduleId,
    ScheduleMadeUp,
    SchedulePaused,
    ScheduleRemoved,
    ScheduleResumed,
    schedule_id_text,
)
from slimjobs.projections.history.gaps import without_times_after
from slimjobs.projections.history.restrictions import as_dependency
from slimjobs.projections.history.rows import (
    COMMON_CAUSES,
    EVENTS_HEAD,
    EVENTS_TAIL,
    NO_RUN,
    OUTCOME_UNKNOWN,
    POSITION_BITS,
    HistoryProgress,
    QueueLoad,
    StoredChange,
    StoredDependency,
    StoredEvent,
    StoredRun,
    StoredTrigger,
    Subject,
    subject_key,
)
from slimjobs.projections.history.statistics import HOUR_MS, Sums
from slimjobs.projections.history.views import ChangeSubject, HistoryOutput, HistoryStatus
from slimjobs.projections.queues.restrictions import restriction_of
from slimjobs.projections.state import DEFAULT_DEFINITION

SLICE_EVENTS: Final = 1000
"""The most events that are mapped before the rows are stored. A record may have a hundred times as many."""

CHANGE_WEIGHT: Final = 50
"""A change counts as this many events, since its row has the previous value too, however large that is."""

Located = tuple[int, int, Record, Event]
"""An event with the index of its record, its position in it, and the record."""

_NO_OVERRIDES: Final = Overrides()
_EXPIRED: Final = RunsExpired(())
_CAUSES: Final[Mapping[str, int]] = {cause: number for number, cause in enumerate(COMMON_CAUSES)}
_CLUSTER_ACTIONS: Final[Mapping[type, str]] = {
    ClusterFounded: "Founded",
    BackupRestored: "Restored",
    LevelRaised: "LevelRaised",
    ClockReset: "ClockReset",
    LeaderTransferRequested: "LeaderTransferred",
    HistoryDropped: "HistoryDropped",
    ArchiveForgotten: "ArchiveForgotten",
}
_CHANGES: Final = frozenset(
    {DefinitionDeclared, DefinitionRemoved, MemberNamed, MemberDropped, *_CLUSTER_ACTIONS}
    | {ScheduleAdded, ScheduleRemoved, SchedulePaused, ScheduleResumed}
)
_WITH_ACTOR: Final = frozenset({RunDeleted, RunStopping, RunFailed})
_OF_A_RUN: Final = frozenset(
    {RunDue, RunAdmitted, RunBound, AttemptStarted, AttemptEnded, ImageNotPulled, ImageWaitEnded, ImageGivenUp}
    | {FollowUpEnqueued, FollowUpDropped}
    | {NotificationDelivered, NotificationGivenUp}
    | {RunStopping, RunSucceeded, RunFailed, RunDeleted, RunGone}
)


class RowSource(Protocol):
    """The rows that were stored earlier."""

    def runs(self, ids: Collection[RunId]) -> Iterable[StoredRun]:
        """Those of these runs that have a row."""

    def definition(self, number: int) -> DefinitionDeclared | None:
        """A version of a definition, if it is known."""

    def subject(self, key: str) -> Subject | None:
        """The present value of a definition, schedule or member, if it is known."""


class NewRows(msgspec.Struct):
    """Rows to insert or replace. A subject that is None is to be deleted.

    `outputs` has the `seq` of each run, and `replaced` the `seq` from which a definition is no longer in force.
    """

    runs: dict[RunId, StoredRun] = {}
    triggers: list[StoredTrigger] = []
    outputs: list[tuple[int, HistoryOutput]] = []
    definitions: dict[int, DefinitionDeclared] = {}
    replaced: dict[int, int] = {}
    subjects: dict[str, Subject | None] = {}
    changes: list[StoredChange] = []
    dependencies: list[StoredDependency] = []


def locate(records: Iterable[tuple[int, Record]]) -> Iterator[Located]:
    """The events of records with their indices. Runs that expire together get an event each."""
    for index, record in records:
        for position, event in enumerate(record.events):
            if type(event) is RunsExpired and len(event.runs) != 1:
                for run in event.runs:
                    yield index, position, record, RunsExpired((run,))
            else:
                yield index, position, record, event


def slices(located: Iterable[Located]) -> Iterator[list[Located]]:
    """Events in slices whose rows take little memory."""
    events: list[Located] = []
    weight = 0
    for each in located:
        events.append(each)
        weight += CHANGE_WEIGHT if type(each[3]) in _CHANGES else 1
        if weight >= SLICE_EVENTS:
            yield events
            events, weight = [], 0
    if events:
        yield events


class RowMapper:
    """Maps slices of events in the log's order, and updates `progress`. `sums` are to be added to the stored ones."""

    def __init__(self, stored: RowSource, progress: HistoryProgress) -> None:
        self._stored, self._progress = stored, progress
        self._rows = NewRows()
        self._versions: dict[int, tuple[str, bool] | None] = {}
        self.sums: dict[tuple[int, str, bool], Sums] = {}

    def map(self, events: Sequence[Located]) -> NewRows:
        """The rows that these events add or change. Store them before the next call."""
        rows = self._rows = NewRows()
        stored = self._stored.runs(_earlier_runs(events))
        runs = rows.runs = {row.id: row for row in stored if row.reason != OUTCOME_UNKNOWN}
        for index, position, record, event in events:
            if type(event) is RunEnqueued:
                self._enqueue(index, position, record, event)
            elif type(event) is RunsExpired:
                if (row := runs.get(event.runs[0])) is not None:
                    row.listed = False
                    _append_event(row, index, position, record, _EXPIRED)
            elif (row := runs.get(getattr(event, "run", NO_RUN))) is not None:
                if type(event) in _OF_A_RUN:
                    if type(event) is RunAdmitted:
                        self._count_admission(row, is_seeded=index <= self._progress.index)
                    self._advance(row, event, record.at)
                    _append_event(row, index, position, record, msgspec.structs.replace(event, run=NO_RUN))
                elif type(event) is ScheduleFired or type(event) is ScheduleMadeUp:
                    row.schedule, row.instant = event.schedule, event.instant
                    row.trusted = self._has_trusted_author(event.schedule)
                elif type(event) is OutputKept:
                    output = HistoryOutput(event.attempt, event.output, event.truncated, event.error)
                    rows.outputs.append((row.seq, output))
            elif type(event) is DependencyChanged:
                rows.dependencies.append(StoredDependency(index << POSITION_BITS | position, record.at, event))
            elif isinstance(event, QueueEvent):
                self._restrict(index, position, record, event)
            elif type(event) in _CHANGES:
                self._change(index, position, record, event)
        return rows

    def count(self, row: StoredRun, runs: int = 1) -> None:
        """Add an ended run to the sums of its hour; with `runs` = -1, take it back."""
        key = row.ended_at // HOUR_MS, row.job, row.private
        sums = self.sums.get(key)
        if sums is None:
            sums = self.sums[key] = Sums(HOUR_MS, key[0] * HOUR_MS, row.job, row.private)
        outcome = CANCELLED if row.reason == CANCELLED else row.status
        waited = max(row.admitted_at - row.enqueued_at - row.delay_ms, 0)
        sums.count(outcome, waited, row.ended_at - row.admitted_at, runs)

    def forget(self, row: StoredRun) -> None:
        """Take back what a dropped run counts for."""
        if row.ended_at >= 0:
            self.count(row, -1)
        if self._progress.last_ended.get(row.queue or row.job) == row.id:
            del self._progress.last_ended[row.queue or row.job]
        if (row.queue or row.job) in self._progress.loads:  # the loads are void while a snapshot is being stored
            self._load(row, queued=-(row.status is HistoryStatus.QUEUED), taken=-row.holds_slot)

    # Runs -----------------------------------------------------------------------------------------------------------

    def _enqueue(self, index: int, position: int, record: Record, event: RunEnqueued) -> None:
        if event.definition not in self._versions:
            declared = self._rows.definitions.get(event.definition) or self._stored.definition(event.definition)
            self._versions[event.definition] = None if declared is None else (declared.name, _is_private(declared))
        version = self._versions[event.definition]
        queue, private = version or (event.job, True)
        load = self._progress.loads.get(queue)
        if load is None:
            load = self._progress.loads[queue] = QueueLoad()
        seq, actor = index << POSITION_BITS | position, record.actor_at(position)
        is_seeded, priority = index <= self._progress.index, event.overrides.priority or 0
        row = self._rows.runs[event.run] = StoredRun(
            seq,
            event.run,
            event.job,
            "" if queue == event.job else queue,
            event.definition,
            private,
            version is None or is_seeded,
            record.at,
            record.cause,
            actor,
            -1 if is_seeded else _count_from(load.due, priority),
            -1 if is_seeded else load.taken,
            record.at,
        )
        load.queued += 1
        row.priority, row.is_delayed = priority, event.overrides.not_before is not None
        if not row.is_delayed:
            _count_as_due(row, load)
        if actor is not None:
            row.schedule = actor.schedule
        if event.scheduled_at is not None:
            row.instant = event.scheduled_at
        if event.retry_of is not None:
            original = self._rows.runs.get(event.retry_of)
            row.retry_of, row.trusted = event.retry_of, original is not None and original.trusted
        elif row.schedule is not None:
            row.trusted = self._has_trusted_author(row.schedule)
        else:
            row.trusted = record.cause not in ("", "external")  # a run from a snapshot has no cause
        if event.path or event.overrides != _NO_OVERRIDES:
            self._rows.triggers.append(StoredTrigger(seq, event.overrides, event.path, event.declared))

    def _has_trusted_author(self, schedule: ScheduleId) -> bool:
        known = self._subject(subject_key(ChangeSubject.SCHEDULE, schedule_id_text(schedule)))
        added = None if known is None else known.event
        return isinstance(added, ScheduleAdded) and (added.source is not Source.API or added.author is Author.INTERNAL)

    # The runs of a snapshot do not come in the order of their admissions.
    def _count_admission(self, row: StoredRun, *, is_seeded: bool) -> None:
        admitted = self._progress.loads[row.queue or row.job].admitted
        admitted[row.priority] = admitted.get(row.priority, 0) + (not is_seeded)
        row.overtaken = _count_from(admitted, row.priority + 1) - row.overtaken

    # Status and reason follow the fold of the state. A time that lies after a later event is from before a clock reset.
    def _advance(self, row: StoredRun, event: Event, at: int) -> None:
        if type(event) is RunAdmitted:
            row.status, row.holds_slot = HistoryStatus.PENDING, True
            row.enqueued_at, row.admitted_at = min(row.enqueued_at, at), at
            self._load(row, queued=-1, taken=1)
        elif type(event) is RunDue:
            if row.is_delayed:  # after a clock reset, a run may become due a second time
                _count_as_due(row, self._progress.loads[row.queue or row.job])
            row.enqueued_at = min(row.enqueued_at, at)
            row.is_delayed, row.delay_ms = False, at - row.enqueued_at
            row.ahead = -1 if row.delay_ms else row.ahead
        elif type(event) is RunBound:
            row.bound = True
        elif type(event) is AttemptStarted:
            row.status, row.reason = HistoryStatus.RUNNING, ""
            row.attempts, row.in_attempt, row.exit_code = event.attempt, True, None
        elif type(event) is AttemptEnded:
            row.status, row.reason = HistoryStatus.PENDING, event.reason
            row.attempts, row.in_attempt, row.exit_code = event.attempt, False, event.exit_code
        elif type(event) is RunSucceeded:
            self._end(row, HistoryStatus.SUCCEEDED, "", at)
        elif type(event) is RunFailed:
            self._end(row, HistoryStatus.FAILED, event.reason, at)
        elif type(event) is RunDeleted:
            row.listed = False
            if row.ended_at < 0:
                self._end(row, HistoryStatus.DELETED, "", at)
        elif type(event) is RunGone:
            self._load(row, queued=0, taken=-row.holds_slot)
            row.holds_slot = False
        elif type(event) is FollowUpEnqueued and (follow_up := self._rows.runs.get(event.follow_up)) is not None:
            follow_up.parent = row.id
        elif type(event) is ImageNotPulled:
            row.status, row.reason = HistoryStatus.IMAGE_PULL_BACK_OFF, "ImagePullBackOff"
        elif type(event) is ImageWaitEnded:
            row.status, row.reason = HistoryStatus.RUNNING if row.in_attempt else HistoryStatus.PENDING, ""

    def _end(self, row: StoredRun, status: HistoryStatus, reason: str, at: int) -> None:
        keeps_slot = status is HistoryStatus.DELETED and row.bound  # until its object is gone
        self._load(row, queued=-(row.status is HistoryStatus.QUEUED), taken=keeps_slot - row.holds_slot)
        row.status, row.reason, row.holds_slot, row.ended_at = status, reason, keeps_slot, at
        if row.admitted_at > at or row.enqueued_at > at:
            row.enqueued_at, row.admitted_at = min(row.enqueued_at, at), min(row.admitted_at, at)
        self.count(row)
        if status is not HistoryStatus.DELETED:
            self._progress.last_ended[row.queue or row.job] = row.id

    def _load(self, row: StoredRun, *, queued: int, taken: int) -> None:
        if queued or taken:
            load = self._progress.loads[row.queue or row.job]
            load.queued += queued
            load.taken += taken
            if queued and not row.is_delayed:
                load.due[row.priority] = load.due.get(row.priority, 0) + queued
            if not load.queued and not load.taken:
                del self._progress.loads[row.queue or row.job]

    # Changes --------------------------------------------------------------------------------------------------------

    def _change(self, index: int, position: int, record: Record, event: Event) -> None:
        kind, name, job = _subject_of(event)
        key = subject_key(kind, name)
        known = self._subject(key)
        is_unknown = index <= self._progress.snapshot_index and (known is None or known.index > index)
        before = None if known is None or is_unknown else known.event
        after: Event | None = event
        job = job or getattr(before, "job", "")
        is_job_private = not job or self._is_job_private(job, index)
        if kind is ChangeSubject.CLUSTER:
            action, before, is_unknown = _CLUSTER_ACTIONS[type(event)], None, False
        elif isinstance(event, SchedulePaused | ScheduleResumed):
            action, is_unknown = "Paused" if isinstance(event, SchedulePaused) else "Resumed", False
            before = after = None
        elif isinstance(event, DefinitionRemoved | ScheduleRemoved | MemberDropped):
            action, after = "Removed", None
            self._rows.subjects[key] = None
        else:
            action = "Added" if before is None else "Changed"
            self._rows.subjects[key] = Subject(index, event, is_job_private)
        if isinstance(event, DefinitionDeclared):
            self._rows.definitions[event.number] = event
        elif isinstance(event, DefinitionRemoved):
            self._progress.last_ended.pop(name, None)
        elif isinstance(event, ClockReset):
            self._progress.start = without_times_after(self._progress.start, event.to_ms)
            self._progress.dropped = without_times_after(self._progress.dropped, event.to_ms)
        if kind is ChangeSubject.DEFINITION:
            private = is_unknown or any(_is_private(each) for each in (before, after) if each is not None)
        else:
            private = is_job_private or (known is not None and known.private)
        seq, actor = index << POSITION_BITS | position, record.actor_at(position)
        if isinstance(before, DefinitionDeclared):
            self._rows.replaced[before.number] = seq
        self._rows.changes.append(
            StoredChange(
                seq, record.at, kind, name, job, action, record.cause, actor, before, after, private, is_unknown
            )
        )

    def _restrict(self, index: int, position: int, record: Record, event: QueueEvent) -> None:
        seq, stored = index << POSITION_BITS | position, as_dependency(event)
        self._rows.dependencies.append(StoredDependency(seq, record.at, stored))
        key = subject_key(ChangeSubject.QUEUE, stored.name)
        known = self._subject(key)
        is_unknown = index <= self._progress.snapshot_index and (known is None or known.index > index)
        before = None if known is None or is_unknown else known.event
        after = None if restriction_of(event, record.at) is None else event
        self._rows.subjects[key] = None if after is None else Subject(index, after)
        if isinstance(event, QueueLimitChanged):
            action = "LimitRemoved" if after is None else "Limited"
        else:
            action = "Resumed" if after is None else "Paused"
        # The queue of a removed definition does not take on the visibility of Default.
        is_removed = self._subject(subject_key(ChangeSubject.DEFINITION, event.job)) is None
        private = is_removed or self._is_job_private(event.job, index)
        job, actor = event.job, record.actor_at(position)
        self._rows.changes.append(
            StoredChange(
                seq, record.at, ChangeSubject.QUEUE, job, job, action, record.cause, actor, before, after, private,
                is_unknown,
            )
        )  # fmt: skip

    def _subject(self, key: str) -> Subject | None:
        return self._rows.subjects[key] if key in self._rows.subjects else self._stored.subject(key)

    def _is_job_private(self, job: str, index: int) -> bool:
        own = self._subject(subject_key(ChangeSubject.DEFINITION, job))
        if own is None and index > self._progress.snapshot_index:
            own = self._subject(subject_key(ChangeSubject.DEFINITION, DEFAULT_DEFINITION))
        return own is None or own.index > index or _is_private(own.event)


def _count_from(counts: Mapping[int, int], priority: int) -> int:
    """The sum of the counts of this priority and all higher ones."""
    total = 0
    for each in counts:
        if each >= priority:
            total += counts[each]
    return total


def _count_as_due(row: StoredRun, load: QueueLoad) -> None:
    load.due[row.priority] = load.due.get(row.priority, 0) + 1
    row.overtaken = _count_from(load.admitted, row.priority + 1)


def _earlier_runs(events: Sequence[Located]) -> list[RunId]:
    """The runs that these events name, but do not enqueue."""
    named: set[RunId | None] = set()
    enqueued: list[RunId] = []
    for _, _, _, event in events:
        if type(event) is RunEnqueued:
            enqueued.append(event.run)
            named.add(event.retry_of)
        elif type(event) is RunsExpired:
            named.add(event.runs[0])
        else:
            named.add(getattr(event, "run", None))
            if type(event) is FollowUpEnqueued:
                named.add(event.follow_up)
    return [run for run in named.difference(enqueued) if run]


def _append_event(row: StoredRun, index: int, position: int, record: Record, event: Event) -> None:
    actor = record.actor_at(position) if type(event) in _WITH_ACTOR else None
    cause = _CAUSES.get(record.cause, record.cause)
    events = row.events
    stored = StoredEvent(index - (row.seq >> POSITION_BITS), position, record.at - row.recorded_at, cause, event, actor)
    if row.listed or stored not in events:  # records are read again after a store has gone back to a snapshot
        events.append(stored)
    if len(events) > EVENTS_HEAD + EVENTS_TAIL:
        del events[EVENTS_HEAD]
        row.partial = True


def _subject_of(event: Event) -> tuple[ChangeSubject, str, str]:
    """The kind, name and job of what an event changes."""
    match event:
        case DefinitionDeclared() | DefinitionRemoved():
            return ChangeSubject.DEFINITION, event.name, event.name
        case ScheduleAdded() | ScheduleRemoved() | SchedulePaused() | ScheduleResumed():
            return ChangeSubject.SCHEDULE, schedule_id_text(event.schedule), event.job
        case MemberNamed() | MemberDropped():
            return ChangeSubject.MEMBER, event.name, ""
        case ArchiveForgotten():
            return ChangeSubject.CLUSTER, event.archive, ""
        case HistoryDropped():
            return ChangeSubject.CLUSTER, event.name, ""
        case _:
            return ChangeSubject.CLUSTER, event.cluster if isinstance(event, ClusterFounded) else "", ""


def _is_private(event: Event) -> bool:
    return not isinstance(event, DefinitionDeclared) or event.definition.visibility is not Visibility.PUBLIC
