"""The results of queries, as plain structs. The `listing` modules build them from the state, and `http` encodes them.

JSON keys are PascalCase, as in SlimFaas. Timestamps are Unix ms, -1 for none.
"""

from __future__ import annotations

import enum

import msgspec

from slimjobs.eventlog.events.definitions import Definition, Source
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import Plan


class RunStatus(enum.StrEnum):
    """The status of a run, as in SlimFaas."""

    QUEUED = "Queued"
    PENDING = "Pending"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"
    IMAGE_PULL_BACK_OFF = "ImagePullBackOff"


@added(3)
class Progress(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """The items of a group. `Running` ones hold a slot. `Failed` includes cancelled and deleted ones."""

    total: int
    queued: int
    running: int
    succeeded: int
    failed: int


@added(3, "retried", optional=True)
@added(2, "priority", "not_before_timestamp", "estimated_start_timestamp", "retry_of", optional=True)
@added(3, "group", "progress", optional=True)
@added(3, "requeues", "requeued_as", "replaced_by", "concurrency_key", "exit_code", optional=True)
@added(11, "scheduled_date", "stopping", optional=True)
@added(12, "done_by_timestamp", "succeeded_late", optional=True)
class RunRow(msgspec.Struct, frozen=True, rename="pascal"):
    """One run in a list. `Name` is that of its Kubernetes Job; `PositionInQueue` starts at 1, -1 once admitted.

    `Priority` and `NotBeforeTimestamp` are absent unless the trigger had them. `EstimatedStartTimestamp` is absent
    unless the run is queued and its start can be estimated, and `RetryOf` unless it repeats another run.
    `Retried` is absent unless another run repeats this one.
    `Requeues` counts the earlier tries of a requeued run, `RequeuedAs` is its next try, and `ReplacedBy` the newer
    run that replaced it; each is absent if there is none.
    Only a group has `Progress`, and only its items have `Group`. Only administrators get `ConcurrencyKey`.
    `ExitCode` is that of the last attempt, and absent unless that has exited.
    `ScheduledDate` is the day that a scheduled run is for, in its schedule's zone.
    `Stopping` is absent unless the run is being stopped, as after a cancellation.
    `DoneByTimestamp` is its deadline, if it has one. `SucceededLate` is absent unless it has succeeded after that.
    """

    id: str
    name: str
    status: RunStatus
    position_in_queue: int
    in_queue_timestamp: int
    start_timestamp: int = -1
    finish_timestamp: int = -1
    reason: str = ""
    attempts: int = 0
    priority: int | msgspec.UnsetType = msgspec.UNSET
    not_before_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    estimated_start_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    retry_of: str | msgspec.UnsetType = msgspec.UNSET
    retried: bool | msgspec.UnsetType = msgspec.UNSET
    group: str | msgspec.UnsetType = msgspec.UNSET
    progress: Progress | msgspec.UnsetType = msgspec.UNSET
    requeues: int | msgspec.UnsetType = msgspec.UNSET
    requeued_as: str | msgspec.UnsetType = msgspec.UNSET
    replaced_by: str | msgspec.UnsetType = msgspec.UNSET
    concurrency_key: str | msgspec.UnsetType = msgspec.UNSET
    exit_code: int | msgspec.UnsetType = msgspec.UNSET
    scheduled_date: str | msgspec.UnsetType = msgspec.UNSET
    stopping: bool | msgspec.UnsetType = msgspec.UNSET
    done_by_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    succeeded_late: bool | msgspec.UnsetType = msgspec.UNSET


class RunPage(msgspec.Struct, frozen=True, tag="RunPage"):
    """Some rows of a list, and the cursor for the next page; None if this is the last one."""

    rows: tuple[RunRow, ...]
    next_cursor: str | None = None


@added(5, "STUCK")
@added(2, "PAUSED", "LIMIT", "STOPPING", "NOT_BEFORE")
@added(3, "GROUP")
@added(3, "POOL", "KEY")
class WhyKind(enum.StrEnum):
    """Why a run has not started yet."""

    CAP = "Cap"
    DEPENDENCY = "Dependency"
    AHEAD = "Ahead"
    RETRY = "Retry"
    NO_LEADER = "NoLeader"
    PAUSED = "Paused"
    LIMIT = "Limit"
    STOPPING = "Stopping"
    NOT_BEFORE = "NotBefore"
    GROUP = "Group"
    POOL = "Pool"
    KEY = "Key"
    STUCK = "Stuck"


@added(4, "next_attempt_timestamp", optional=True)
class Why(msgspec.Struct, frozen=True, rename="pascal"):
    """One reason. `Ids` are the runs that cause it, at most 10; `Since` is when it began, if known.

    During the pause after a failed attempt, `NextAttemptTimestamp` is when the next one is due.
    """

    kind: WhyKind
    detail: str
    since: int = -1
    ids: tuple[str, ...] = ()
    next_attempt_timestamp: int | msgspec.UnsetType = msgspec.UNSET


@added(4, "image_digest", optional=True)
@added(5, "cpu_seconds", "peak_memory_bytes", optional=True)
class RunEvent(msgspec.Struct, frozen=True, rename="pascal"):
    """One event of a run: its log index, its time, and its details. `AttemptStarted` may have an `ImageDigest`,
    and `AttemptEnded` may have `CpuSeconds` and `PeakMemoryBytes`.
    """

    index: int
    at: int
    type: str
    detail: str = ""
    image_digest: str | msgspec.UnsetType = msgspec.UNSET
    cpu_seconds: float | msgspec.UnsetType = msgspec.UNSET
    peak_memory_bytes: int | msgspec.UnsetType = msgspec.UNSET


@added(2)
class FollowUp(msgspec.Struct, frozen=True, rename="pascal"):
    """A job of `OnSuccess` or `OnFailure`: the `Id` of its run, or the `Error` for which it has none."""

    job: str
    id: str
    error: str


@added(2, "parent", "follow_ups", optional=True)
@added(3, "parameters", optional=True)
@added(4, "warnings", "scheduled_at", optional=True)
@added(7, "shown", optional=True)
@added(11, "external", optional=True)
class RunDetail(msgspec.Struct, frozen=True, tag="RunDetail"):
    """The details of one run. `definition` is the effective one. `uid` is empty until the run is bound."""

    row: RunRow
    job: str
    path: str
    uid: str
    definition: Definition
    events: tuple[RunEvent, ...]
    why: tuple[Why, ...]
    parent: str = ""
    follow_ups: tuple[FollowUp, ...] = ()
    parameters: tuple[tuple[str, str], ...] = ()
    warnings: tuple[str, ...] = ()  # of its attempts
    scheduled_at: int | None = None  # the instant that it is for
    shown: tuple[str, ...] = ()  # the parameters whose values every role may see
    external: bool | None = None  # see `RunEnqueued`


@added(4, "added_by", optional=True)
@added(8, "alias", "shown", optional=True)
@added(9, "last_outcome", "passed_over", optional=True)
@added(10, "catch_up_of", "unlisted_times", optional=True)
@added(11, "unknown_until", "cannot_run", optional=True)
class ScheduleRow(msgspec.Struct, frozen=True, gc=False):
    """A schedule in a list. `next_due` is when it fires next, or would if it were not paused."""

    id: str
    job: str
    source: Source
    plan: Plan
    next_due: int
    last_fired: int
    paused: bool
    added_by: str = ""
    alias: str = ""
    shown: tuple[str, ...] = ()
    """The parameters whose values every role may see."""
    last_outcome: bytes | None = None
    """As `schedules.ledger` packs it, since a list may have 10,000 rows. None if the cluster keeps none yet."""
    passed_over: int | None = None
    """The instant that an edit has passed over."""
    catch_up_of: str = ""
    """The definition whose `CatchUpSeconds` applies to it."""
    unlisted_times: int = 0
    """Its missing times that the state only counts."""
    unknown_until: int = 0
    """Some of its missing times may have run before the restore at this time; 0 if none may have."""
    cannot_run: str = ""
    """Why the present definitions let it start no run."""


class ScheduleList(msgspec.Struct, frozen=True, tag="ScheduleList"):
    """The schedules of a job, in the order in which they were added."""

    rows: tuple[ScheduleRow, ...]


@added(9)
class FoundSchedule(msgspec.Struct, frozen=True, gc=False):
    """A schedule that a search has found."""

    row: ScheduleRow
    owed_since: int | None
    """The first of its times that lacks a success, and on which no run is working."""
    is_external: bool
    """An external caller has added it."""


@added(9)
class OwingJob(msgspec.Struct, frozen=True, gc=False):
    """A job whose schedules owe times."""

    job: str
    count: int
    """How many of its schedules do."""
    make_up_command: str
    """Empty unless several of them need a run."""


@added(9)
class SchedulePage(msgspec.Struct, frozen=True, tag="SchedulePage"):
    """A page of the schedules that match a search."""

    rows: tuple[FoundSchedule, ...]
    total: int
    next_due: int | None
    """When the first of all matches fires."""
    jobs: tuple[str, ...]
    """The names that have schedules, whether or not these match. Empty in a search within one job."""
    owing: tuple[OwingJob, ...]


@added(2, "MADE_UP")
class FireOutcome(enum.StrEnum):
    """The outcome of a scheduled time."""

    FIRED = "Fired"
    LATE = "Late"
    REPLACED = "Replaced"
    SKIPPED = "Skipped"
    MADE_UP = "MadeUp"


class Fire(msgspec.Struct, frozen=True, rename="pascal"):
    """The outcome of one scheduled time, or of `Count` times from `Instant` to `Until`.

    A fire is late if its record came more than a second after its instant. `id` is its run, `reason` why it was
    skipped.
    """

    instant: int
    until: int
    count: int
    outcome: FireOutcome
    late_milliseconds: int
    reason: str
    id: str


@added(10, "owed", optional=True)
class FireList(msgspec.Struct, frozen=True, tag="FireList"):
    """Fires, the latest first. Those before `kept_from` are only in the log; -1 means that none are missing."""

    fires: tuple[Fire, ...]
    kept_from: int
    owed: tuple[int, ...] = ()
    """The times that the state lists as lacking a success, and on which no run is working."""


@added(2)
class Restriction(msgspec.Struct, frozen=True, array_like=True):
    """A queue's pause, with 0 `slots`, or its limit. `until` is None if only an operator ends it."""

    slots: int
    since: int
    until: int | None = None
    note: str = ""


@added(2, "pause", "limit", "first_queued_at", optional=True)
@added(3, "last_success", "overdue_since", optional=True)
class DefinitionStatus(msgspec.Struct, frozen=True):
    """A definition with its queued and active runs. `queue` and `active` have the first 100 of them.

    `is_removed`: it is no longer in force, but has runs that have not ended. `last_ended` is the run that ended last,
    as long as it is in the lists. `first_queued_at` is when the longest wait of a due run began.
    `overdue_since` is when its `ExpectSuccessSeconds` ran out.
    """

    name: str
    source: Source
    definition: Definition
    queued: int
    occupied: int
    queue: tuple[RunRow, ...]
    active: tuple[RunRow, ...]
    schedules: tuple[ScheduleRow, ...] = ()
    is_removed: bool = False
    last_ended: RunRow | None = None
    pause: Restriction | None = None
    limit: Restriction | None = None
    first_queued_at: int = -1
    last_success: int = -1
    overdue_since: int = -1


@added(3)
@added(4, "removed", optional=True)
@added(5, "min_hold_seconds", "holds", optional=True)
class PoolStatus(msgspec.Struct, frozen=True):
    """A pool. `slots` is None if it has no limit. `queued` counts the runs of `jobs`; `holders` has the first ids."""

    name: str
    slots: int | None
    occupied: int
    queued: int
    pause: Restriction | None
    jobs: tuple[str, ...]
    holders: tuple[str, ...]
    removed: bool = False
    """The configuration no longer declares it, and it keeps its slots only for its remaining jobs."""
    min_hold_seconds: int | None = None
    holds: int | None = None
    """The slots that ended runs still hold for `min_hold_seconds`. They are not among the `occupied`."""


@added(3, "pools", optional=True)
@added(4, "harmless_problems", optional=True)
@added(9, "started_by", optional=True)
class Status(msgspec.Struct, frozen=True, tag="Status"):
    """All definitions that the caller may see, and the problems of the configuration as text."""

    definitions: tuple[DefinitionStatus, ...]
    problems: tuple[str, ...]
    pools: tuple[PoolStatus, ...] = ()
    harmless_problems: tuple[str, ...] = ()
    """Those of the `problems` that need no action."""
    started_by: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """In the status of one job: the definitions that start it, by the key that names it, such as `OnFailure`."""


@added(12)
class EditEffect(msgspec.Struct, frozen=True, tag="EditEffect"):
    """What an edit of a schedule does to its times."""

    instants: tuple[int, ...] = ()
    """Only in a preview: the next times. A day that is due at once has the time of the edit."""
    due_at_once: tuple[int, ...] = ()
    """The new plan's times that have passed, and whose days are due at the edit."""
    passed_over: int | None = None
    """A time of the new plan that has passed, and gets no run."""
    left_out: int | None = None
    """The new plan's next time, if it gets no run because its day, week or month is decided."""
    repeated: int | None = None
    """The same time, if it gets a second run for that day, as it does without `CatchUpSeconds`."""
    in_pause: tuple[int, ...] = ()
    """The new plan's times that have passed, and whose days get no run because the schedule is or was paused."""


@added(2)
@added(8, "due_early", optional=True)
class DryRun(msgspec.Struct, frozen=True, tag="DryRun"):
    """A trigger would be accepted into this `queue`, with this effective definition."""

    queue: str
    starts_at_once: bool
    definition: Definition
    due_early: tuple[tuple[RunId, int], ...] = ()
    """As in `RunsAccepted`."""
