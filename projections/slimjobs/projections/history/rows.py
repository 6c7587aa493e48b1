"""The rows of the history, as they are stored. A change that older rows do not fit needs a migration of the store.

Rows are ordered by `seq`, the position of an event in the log as one number. Times cannot order them, since the clock
can be reset.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from slimjobs.eventlog.events import causes
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import DependencyChanged
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import FIRST_LEVEL, added
from slimjobs.eventlog.events.record import Event
from slimjobs.eventlog.events.runs import (
    AttemptStarted,
    DueTime,
    RunBound,
    RunDeleted,
    RunFailed,
    RunId,
    RunStopping,
    RunSucceeded,
)
from slimjobs.eventlog.events.schedules import ScheduleId, SkipReason
from slimjobs.projections.history.views import ChangeTopic, HistoryRunEvent, HistoryStart, HistoryStatus

POSITION_BITS: Final = 22
"""`seq` is `index << POSITION_BITS | position`."""

UNKNOWN_POSITIONS: Final = 1 << POSITION_BITS - 1
"""Runs from a snapshot get positions from this one on, because a snapshot lacks their real position in the record."""

COMMON_CAUSES: Final = (
    "",
    causes.INTERNAL,
    causes.EXTERNAL,
    causes.ORCHESTRATOR,
    causes.LEADER,
    causes.TIME,
    causes.SURROUNDINGS,
)
"""A stored event with one of these causes has its index in this tuple instead of the text."""

NO_RUN: Final = RunId(b"")
NO_SUCCESSOR: Final = ScheduleId(b"")

RESULT_ATTEMPT: Final = 0
"""A run's result is stored as the output of this attempt, so it is copied, backed up and trimmed with the outputs."""

EVENTS_HEAD, EVENTS_TAIL = 8, 248
"""A run with more events keeps its first and its last ones."""

OUTCOME_UNKNOWN: Final = "OutcomeUnknown"
"""The reason of a run that ended in a gap of the history. Its status is `Deleted`."""

_KINDS: Final = {kind.lower(): kind for kind in ActorKind}


class StoredEvent(msgspec.Struct, array_like=True, omit_defaults=True, gc=False):
    """An event of a run, without the run's id. `index` and `at` are relative to its `RunEnqueued`, to save bytes."""

    index: int
    position: int
    at: int
    cause: int | str
    event: Event
    actor: Actor | None = None


@added(10, "instead_of", optional=True)
@added(11, "external", optional=True)
@added(12, "own_time", "due_time", optional=True)
class StoredRun(msgspec.Struct, array_like=True, gc=False):
    """A run. `events` follow its `RunEnqueued`, whose record had the time `recorded_at`, `cause` and `actor`.

    - `queue`: the name of its definition, if that is not `job`
    - `private`: its definition was private, or is unknown
    - `ahead`, `taken`: the queued runs and the held slots of its definition when it was enqueued; -1 if unknown.
      `ahead` counts due runs of at least its priority, and becomes -1 at the end of a delay
    - `trusted`: its overrides are known not to be written by an external caller; `owner`: see `roles`
    - `delay_ms`: the time until its `RunDue`; `is_delayed`: that has not come yet
    - `overtaken`: how many runs of a higher priority were admitted while it was due. While it is still queued, this is
      the queue's count of such admissions when it became due; its own admission replaces that by the difference
    - `listed`: it has neither expired nor been deleted, so the routes under /job still have it
    - `partial`: it comes from a snapshot, its definition is unknown, or it had too many events to keep all
    """

    seq: int
    id: RunId
    job: str
    queue: str
    definition: int
    private: bool
    partial: bool
    recorded_at: int
    cause: str
    actor: Actor | None
    ahead: int
    taken: int
    enqueued_at: int
    admitted_at: int = -1
    ended_at: int = -1
    status: HistoryStatus = HistoryStatus.QUEUED
    reason: str = ""
    attempts: int = 0
    in_attempt: bool = False
    exit_code: int | None = None
    bound: bool = False
    holds_slot: bool = False
    listed: bool = True
    schedule: ScheduleId | None = None
    instant: int = -1
    priority: int = 0
    is_delayed: bool = False
    delay_ms: int = 0
    overtaken: int = 0
    events: list[StoredEvent] = []
    retry_of: RunId | None = None
    trusted: bool = False
    parent: RunId | None = None
    owner: str = ""
    requeues: int = 0
    debounce_until: int | None = None
    group: RunId | None = None
    is_group: bool = False
    scheduled_date: str = ""
    instead_of: tuple[int, ...] = ()
    """The times from before a move whose work it has taken over (see `ScheduleFired`)."""
    external: bool | None = None
    """See `RunEnqueued`."""
    own_time: bool = False
    """See `Overrides`."""
    due_time: DueTime | None = None
    """See `RunEnqueued`."""

    @property
    def deadline(self) -> int | None:
        """By when the run must have succeeded (Unix ms)."""
        return None if self.due_time is None else self.due_time.deadline

    @property
    def index(self) -> int:
        """The index of the record that enqueued it."""
        return self.seq >> POSITION_BITS

    @property
    def origin(self) -> ScheduleId | str | None:
        """The key under which the run is indexed: its schedule, or for an item the id of its group in hexadecimal.

        An item has a key only if it is the last try.
        """
        if self.group is None:
            return self.schedule
        is_requeued = any(type(each.event) is RunFailed and each.event.requeued_as for each in self.events)
        return None if is_requeued else self.group.hex().upper()

    @property
    def is_from_snapshot(self) -> bool:
        """Whether the record that enqueued it was never read, so that its caller and schedule are unknown."""
        return bool(self.seq & UNKNOWN_POSITIONS)

    @property
    def lacks_details(self) -> bool:
        """Whether its caller, its definition, some of its events or its outcome are unknown."""
        return self.partial or self.reason == OUTCOME_UNKNOWN

    @property
    def uid(self) -> str:
        """The uid of its object; empty if it never had one."""
        return next((each.event.uid for each in self.events if isinstance(each.event, RunBound)), "")

    @property
    def image_digest(self) -> str:
        """The image digest of the last attempt that reported one; empty if none did."""
        for each in reversed(self.events):
            if type(each.event) is AttemptStarted and each.event.image_digest:
                return each.event.image_digest
        return ""

    @property
    def is_external(self) -> bool:
        """Whether an external caller is known to have triggered it, or its first try."""
        if self.external is not None:
            return self.external
        if self.requeues:
            return self.actor is not None and self.actor.kind is ActorKind.EXTERNAL
        return self.cause == causes.EXTERNAL

    @property
    def failure(self) -> RunFailed | None:
        """The event with which it failed."""
        return next((each.event for each in self.events if isinstance(each.event, RunFailed)), None)

    @property
    def was_told_to_stop(self) -> bool:
        return any(type(each.event) is RunStopping for each in self.events)

    @property
    def settles_only_own_time(self) -> bool:
        """Whether it has succeeded under `CatchUpSeconds`."""
        return any(type(each.event) is RunSucceeded and each.event.only_own_time for each in self.events)

    @property
    def failure_seq(self) -> int:
        """The position of its failure in the log. Times cannot order it: a dismissal may have the same millisecond."""
        failure = next((each for each in self.events if type(each.event) is RunFailed), self.events[-1])
        return self.index + failure.index << POSITION_BITS | failure.position

    def position_of(self, *kinds: type) -> int:
        """The position in the log of its first event of these types. If it has none, its own position."""
        for stored in self.events:
            if type(stored.event) in kinds:
                return self.index + stored.index << POSITION_BITS | stored.position
        return self.seq

    @property
    def end_index(self) -> int:
        """The index of the record that ended the run. If none is known, it is the index of the run's last event."""
        ending = (each.index for each in self.events if type(each.event) in (RunSucceeded, RunFailed, RunDeleted))
        return self.index + next(ending, self.events[-1].index if self.events else 0)

    def later_events(self) -> Iterator[HistoryRunEvent]:
        """Yields the events after `RunEnqueued`, with the run's id, absolute index and time, and cause filled in."""
        for each in self.events:
            if hasattr(each.event, "run"):
                event = msgspec.structs.replace(each.event, run=self.id)
            else:
                event = msgspec.structs.replace(each.event, runs=(self.id,))
            cause = COMMON_CAUSES[each.cause] if isinstance(each.cause, int) else each.cause
            at = self.recorded_at + each.at
            yield HistoryRunEvent(self.index + each.index, each.position, at, cause, event, each.actor)


class StoredTrigger(msgspec.Struct, array_like=True, gc=False):
    """The overrides and the path of a run that has any.

    They may be large and never change, so they have their own row.
    """

    seq: int
    overrides: Overrides
    path: str
    declared: bool = False


NO_TRIGGER: Final = StoredTrigger(0, Overrides(), "")
"""Stands in for the row of a run that has neither overrides nor a path."""


class StoredDependency(msgspec.Struct, array_like=True, gc=False):
    """A dependency became ready or unready, or a pause or limit of a queue began or ended (see `queues.history`)."""

    seq: int
    at: int
    event: DependencyChanged
    min_hold_seconds: int = 0  # in a row with the size of a pool


class CurrentValue(msgspec.Struct, array_like=True, gc=False):
    """The event that last set a definition, schedule, member or restriction, as of `index`.

    The next change shows it as its old value. These rows are in the table `subjects`.

    `private`: the job of a schedule was private then. Its values stay hidden when the job is removed or made public.
    """

    index: int
    event: Event
    private: bool = False


@added(10, "successor", optional=True)
@added(12, "keeps_work", optional=True)
class StoredChange(msgspec.Struct, array_like=True, gc=False):
    """A change, with its old and its new value as events.

    `private`: it is for internal callers only. `partial`: the old value is unknown.
    """

    seq: int
    at: int
    kind: ChangeTopic
    name: str
    job: str
    action: str
    cause: str
    actor: Actor | None
    before: Event | None
    after: Event | None
    private: bool
    partial: bool
    successor: ScheduleId | None = None
    """For the removal of a schedule: the id that an edit has given it, or `NO_SUCCESSOR`. None if that is unknown."""
    keeps_work: bool = False
    """The removed schedule is only absent, so its missing times are still owed."""


@added(10, "instead_of", optional=True)
@added(12, "first_day", "last_day", optional=True)
class StoredSkip(msgspec.Struct, array_like=True, gc=False):
    """A schedule has skipped all its times from `first` to `last`."""

    seq: int
    at: int
    job: str
    schedule: ScheduleId
    first: int
    last: int
    reason: SkipReason
    private: bool
    count: int = 1
    instead_of: tuple[int, ...] = ()
    first_day: str = ""
    last_day: str = ""
    """The days that `first` and `last` are for. Empty for a pause, and below event level 12."""


class QueueLoad(msgspec.Struct, array_like=True):
    """The number of queued runs and of held slots of a definition, and by priority its due and its admitted runs."""

    queued: int = 0
    taken: int = 0
    due: dict[int, int] = {}
    admitted: dict[int, int] = {}


@added(3, "revision", "lacks_space", "space_lost_at", optional=True)
@added(10, "level", optional=True)
class HistoryProgress(msgspec.Struct):
    """The rows reflect the log up to `index`, at the time `at`, and `events_ahead` events of the next record.

    - `snapshot_index`: the snapshot at which the store last began or continued. If the log has records before it, the
      old values of their changes may be unknown
    - `dropped`: rows before this were trimmed, and are not copied back. `dropped_unfinished`: some had not ended
    - `loads`, `last_ended`: by the name of the definition
    - `backfill`: the position of an unfinished copy from a peer
    - `revision`: grows when a copy adds something, so that peers know when to ask again
    - `lacks_space`: rows were dropped or not copied because the disk was full, and their refill has not begun
    - `space_lost_at`: when rows were last dropped for that reason
    - `level`: the log has at least this event level at `index`
    """

    index: int = 0
    at: int = 0
    events_ahead: int = 0
    start: HistoryStart = HistoryStart()
    snapshot_index: int = 0
    dropped: HistoryStart = HistoryStart()
    dropped_unfinished: bool = False
    loads: dict[str, QueueLoad] = {}
    last_ended: dict[str, RunId] = {}
    backfill: bytes = b""
    revision: int = 0
    lacks_space: bool = False
    space_lost_at: int = 0
    level: int = FIRST_LEVEL


def kind_of_cause(cause: str) -> ActorKind | None:
    """Records of event level 1 have no actor, but their cause, such as `external` or `schedule ID`, gives its kind."""
    return _KINDS.get(cause.partition(" ")[0])


def value_key(kind: ChangeTopic, name: str) -> str:
    """The key of a `CurrentValue`."""
    return f"{kind}/{name}"
