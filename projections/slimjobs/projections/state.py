"""The state of the service, as tables. It is derived from the log alone.

Only folds write it. `listing`, `why`, `snapshot` and the decisions read it. Queued runs, ended runs and the input of
active runs are kept as packed bytes, and decoded when needed.

A run is *in the lists* while the API lists it: queued, active, or ended and neither expired nor deleted. Its *object*
is its Kubernetes Job or its process. A definition or schedule is *in force* from its declaration until its removal.
"""

from __future__ import annotations

import struct
import zlib
from collections import deque
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from slimjobs.eventlog.events.archives import ArchiveAdvanced
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source, Visibility
from slimjobs.eventlog.events.faults import FailedRun, Fault
from slimjobs.eventlog.events.foreign_jobs import ForeignCluster
from slimjobs.eventlog.events.levels import FIRST_LEVEL, added, encode
from slimjobs.eventlog.events.queues import POOL_OF_ALL
from slimjobs.eventlog.events.record import CHAIN_START, Event
from slimjobs.eventlog.events.runs import (
    CANCELLED,
    DueTime,
    PodChosen,
    RunDue,
    RunEnqueued,
    RunFailed,
    RunId,
    RunStopping,
)
from slimjobs.eventlog.events.schedules import FailureUnlisted, ScheduleId
from slimjobs.eventlog.raft.types import Index, NodeId
from slimjobs.projections.definitions.chains import Chains
from slimjobs.projections.metrics.counters import Counters, DefinitionCounters
from slimjobs.projections.notifications.deferred_failures import DeferredFailures, RunFailure
from slimjobs.projections.notifications.faults import ReportedFaults
from slimjobs.projections.notifications.health import HealthTable
from slimjobs.projections.notifications.tables import Notifications, SentValue
from slimjobs.projections.queues.keys import DIGEST_BYTES, KeyIndex
from slimjobs.projections.queues.offers import Offers
from slimjobs.projections.queues.order import PlaceSet, QueueOrder
from slimjobs.projections.queues.sorted_pairs import TIME_BYTES, SortedPairs
from slimjobs.projections.runs.group_table import Groups
from slimjobs.projections.runs.idempotency_keys import Keys
from slimjobs.projections.runs.inputs import unpack_input
from slimjobs.projections.runs.packed_table import PackedTable
from slimjobs.projections.runs.states import RunState
from slimjobs.projections.schedules.tables import Schedule, Schedules
from slimjobs.projections.views import Restriction, RunStatus
from slimjobs.projections.work.failed_runs import FailedRuns, Overtaken
from slimjobs.projections.work.given_up import GivenUp, GivenUpWork
from slimjobs.projections.work.listings import Listings
from slimjobs.projections.work.outages import Outage
from slimjobs.projections.work.outcomes import OutcomeTable
from slimjobs.projections.work.owed import OwedTable
from slimjobs.projections.work.removed_times import RemovedTimes
from slimjobs.projections.work.work_index import WorkIndexes

DEFAULT_DEFINITION = "default"
"""The definition for jobs without one of their own. Names are lower case."""

EVERY_QUEUE: Final = "*"
"""In `State.changed_queues`, this stands for all names."""


class Version(msgspec.Struct):
    """One version of a definition. `runs` counts the runs in the lists that were accepted with it."""

    number: int
    name: str
    source: Source
    definition: Definition
    runs: int = 0

    @property
    def is_private(self) -> bool:
        return self.definition.visibility is Visibility.PRIVATE

    @property
    def takes_pool_slot(self) -> bool:
        return not self.definition.group_of


@added(2, "retry_of", "due")
@added(2, "scheduled_at", "declared", optional=True)
@added(3, "requeues", "debounce_until")
@added(3, "owner", name="roles")
@added(3, "group")
@added(3, "place_index", "place_due_at")
@added(5, "scheduled_date", optional=True)
@added(7, "first_try", "tried_ms")
@added(8, "previous_failure")
@added(10, "is_requested")
@added(11, "external", optional=True)
@added(11, "work")
@added(12, "first_admission", "due_time")
class QueuedRun(msgspec.Struct, array_like=True, gc=False):
    """A queued run, except for the fixed numbers at the start of its packed form.

    `due` is the log index and the time of its `RunDue`. A replacement takes over the place of the run that it replaces,
    and its waiting time. `place_index` is the log index at which the first run got the place. `place_due_at` is the
    time since which the runs in that place have been due without a break.
    """

    job: str
    overrides: Overrides
    path: str
    retry_of: RunId | None = None
    scheduled_at: int | None = None
    due: tuple[int, int] | None = None
    declared: bool = False
    requeues: int = 0
    debounce_until: int | None = None
    owner: str = ""
    group: RunId | None = None
    place_index: int | None = None
    place_due_at: int | None = None
    scheduled_date: str = ""
    first_try: RunId | None = None
    """See `Run`."""
    tried_ms: int = 0
    """See `Run`. It does not include this try's delay yet."""
    previous_failure: FailedRun | None = None
    """How the try before has failed. Only a try that may be replaced has it."""
    is_requested: bool = False
    """See `Run`."""
    external: bool | None = None
    work: bytes = b""
    """See `Run`."""
    first_admission: int = 0
    """See `Run`."""
    due_time: DueTime | None = None

    def enqueued(self, run: RunId, definition: int) -> RunEnqueued:
        """The event that enqueued it."""
        return RunEnqueued(
            run=run,
            job=self.job,
            definition=definition,
            overrides=self.overrides,
            path=self.path,
            retry_of=self.retry_of,
            scheduled_at=self.scheduled_at,
            scheduled_date=self.scheduled_date,
            declared=self.declared,
            group=self.group,
            owner=self.owner,
            requeues=self.requeues,
            debounce_until=self.debounce_until,
            external=self.external,
            due_time=self.due_time,
        )

    @property
    def deadline(self) -> int | None:
        """By when the run must have succeeded (Unix ms)."""
        return None if self.due_time is None else self.due_time.deadline

    @property
    def is_delayed(self) -> bool:
        """Whether the run waits for its `NotBefore`."""
        return self.overrides.not_before is not None and self.due is None


class QueuedNumbers(msgspec.Struct, gc=False):
    """The fixed numbers of a queued run: its ordinal, the time and log index of its acceptance, and its definition."""

    ordinal: int
    at: int
    index: int
    definition: int


_NUMBERS = struct.Struct("<QQQI")
_NO_OVERRIDES: Final = Overrides()


def caller_bytes(overrides: Overrides, path: str) -> int:
    """The size of the overrides and path of a run, which counts towards the limit on queued bytes."""
    size = len(encode(overrides)) if overrides != _NO_OVERRIDES else 0
    return size + len(path.encode()) if path else size


_decode_queued = msgspec.msgpack.Decoder(QueuedRun).decode


def pack_queued(ordinal: int, at: int, index: int, definition: int, run: QueuedRun) -> bytes:
    """Packs a queued run as the state keeps it."""
    return _NUMBERS.pack(ordinal, at, index, definition) + encode(run)


def queued_numbers(packed: bytes) -> QueuedNumbers:
    """Unpacks the fixed numbers of a queued run."""
    return QueuedNumbers(*_NUMBERS.unpack_from(packed))


def unpack_queued(packed: bytes) -> QueuedRun:
    """Unpacks the rest of a queued run."""
    return _decode_queued(memoryview(packed)[_NUMBERS.size :])


class LoggedEvent(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One event of a run, with its index in the log and the time of its record."""

    index: int
    at: int
    event: Event


def queued_events(run: RunId, numbers: QueuedNumbers, queued: QueuedRun) -> list[LoggedEvent]:
    """The events that a queued run has had."""
    events = [LoggedEvent(numbers.index, numbers.at, queued.enqueued(run, numbers.definition))]
    if queued.due is not None:
        events.append(LoggedEvent(*queued.due, RunDue(run)))
    return events


def waiting_since(numbers: QueuedNumbers, queued: QueuedRun) -> int:
    """When a queued run became due, or else when it was accepted (Unix ms)."""
    since = numbers.at if queued.due is None else queued.due[1]
    return since if queued.place_due_at is None else min(since, queued.place_due_at)


@added(12, "first_admission")
@added(11, "work")
@added(10, "is_requested")
@added(9, "has_result", "has_newer_success")
@added(7, "first_try", "tried_ms")
@added(5, "chosen_pod")
@added(4, "newer_run")
@added(3, "retried")
@added(2, "stop", "awaits_start_since")
class Run(msgspec.Struct, array_like=True):
    """A run that has left its queue, where it had this `ordinal`.

    In the state it has no path, and only its `scheduling_overrides`. `State.with_input` returns it whole.

    `admission` numbers admissions in their order. `attempt` is the number of the latest attempt.
    `admitted_at` is -1 for a run that was cancelled in its queue. `given_up`: no deadline for its image applies.
    `retried`: a retry of it was enqueued, at event level 3 or later.
    """

    run: RunId
    job: str
    definition: int
    overrides: Overrides
    path: str
    enqueued_at: int
    ordinal: int
    admission: int
    admitted_at: int
    status: RunStatus = RunStatus.PENDING
    uid: str = ""
    attempt: int = 0
    attempt_ended: bool = True
    ended_at: int = -1
    reason: str = ""
    detail: str = ""
    events: list[LoggedEvent] = []
    without_image_since: int = -1
    given_up: bool = False
    stop: RunStopping | None = None
    awaits_start_since: int = -1
    retried: bool = False
    newer_run: RunId | None = None
    """A newer run with the same `ReplaceQueued` key, enqueued while this one was active. It prevents a requeue."""
    chosen_pod: PodChosen | None = None
    """The gated pod that the leader last chose to start. None once the run has ended."""
    first_try: RunId | None = None
    """The first of the automatic tries before this one. None without any, or if one was requeued below level 7."""
    tried_ms: int = 0
    """How long the earlier tries and the delays after them took. Waiting for a slot does not count."""
    has_result: bool | None = None
    """Whether a result was recorded with the successful exit of its latest attempt.

    None without such an exit, without `KeepResult`, below event level 9, and once the run has ended.
    """
    has_newer_success: bool = False
    """A newer run with the same `ReplaceQueued` key has succeeded while this one is active. Its end clears this."""
    is_requested: bool = False
    """Only at event level 10: a caller has asked for its scheduled time, by a make-up or a retry."""
    work: bytes = b""
    """The digest of the work that it has taken over from its parent, or from a run that it repeats."""
    first_admission: int = 0
    """For a try or a retry in a job where only the newest input counts: the `admission` of the run that began it."""

    @property
    def input_age(self) -> int:
        """A run with a lower number has older input."""
        return self.first_admission or self.admission

    def set_input(self, overrides: Overrides, path: str) -> None:
        """Replace the overrides and the path, which its first event has too."""
        first, *later = self.events
        enqueued = msgspec.structs.replace(first.event, overrides=overrides, path=path)
        self.overrides, self.path, self.events = overrides, path, [LoggedEvent(first.index, first.at, enqueued), *later]

    @property
    def is_cancelled(self) -> bool:
        """Whether it is being stopped because it was cancelled."""
        return self.stop is not None and self.stop.reason == CANCELLED

    @property
    def scheduled_at(self) -> int | None:
        """The instant of a schedule that the run is for."""
        enqueued = self.events[0].event
        return enqueued.scheduled_at if type(enqueued) is RunEnqueued else None

    @property
    def scheduled_date(self) -> str:
        """The day of that instant in the schedule's zone; empty if it was not recorded."""
        enqueued = self.events[0].event
        return enqueued.scheduled_date if type(enqueued) is RunEnqueued else ""

    @property
    def declared(self) -> bool:
        """Whether its overrides are those of a declared schedule."""
        enqueued = self.events[0].event
        return type(enqueued) is RunEnqueued and enqueued.declared

    @property
    def owner(self) -> str:
        """The caller that chose its input (see `roles`)."""
        enqueued = self.events[0].event
        return enqueued.owner if type(enqueued) is RunEnqueued else ""

    @property
    def external(self) -> bool | None:
        """See `RunEnqueued`."""
        enqueued = self.events[0].event
        return enqueued.external if type(enqueued) is RunEnqueued else None

    @property
    def due_time(self) -> DueTime | None:
        """See `RunEnqueued`."""
        enqueued = self.events[0].event
        return enqueued.due_time if type(enqueued) is RunEnqueued else None

    @property
    def deadline(self) -> int | None:
        """By when the run must have succeeded (Unix ms)."""
        return None if self.due_time is None else self.due_time.deadline

    @property
    def group(self) -> RunId | None:
        """The group of which it is an item."""
        enqueued = self.events[0].event
        return enqueued.group if type(enqueued) is RunEnqueued else None

    @property
    def retry_of(self) -> RunId | None:
        """The run that this one repeats."""
        enqueued = self.events[0].event
        return enqueued.retry_of if type(enqueued) is RunEnqueued else None

    @property
    def has_lost_tries(self) -> bool:
        """Whether it has failed with tries left, and was not requeued because of its `newer_run`."""
        return self.reason != CANCELLED and self.replaced_by is not None

    @property
    def requeued_as(self) -> RunId | None:
        """The next try, if the run has failed and was requeued."""
        return next((each.event.requeued_as for each in self.events if type(each.event) is RunFailed), None)

    @property
    def replaced_by(self) -> RunId | None:
        """The newer run that replaced this one. This run was cancelled in its queue for it, or was not requeued."""
        return next((each.event.replaced_by for each in self.events if type(each.event) is RunFailed), None)

    @property
    def requeues(self) -> int:
        """How many tries have failed before this one."""
        enqueued = self.events[0].event
        return enqueued.requeues if type(enqueued) is RunEnqueued else 0

    @property
    def inherited_first_id(self) -> str:
        """See `RunEnqueued`."""
        enqueued = self.events[0].event
        return enqueued.inherited_first_id if type(enqueued) is RunEnqueued else ""

    @property
    def first_id(self) -> RunId | None:
        """The run with which the work began, if that is known. Its notifications name the same one."""
        return self.first_try if self.requeues else self.run


decode_run = msgspec.msgpack.Decoder(Run).decode


# Every event of a run has the run's id, and the uid is there twice, so compression saves half of the bytes.
# Nodes compare snapshots, and versions of zlib compress differently, so snapshots contain these runs uncompressed. The
# usual window of 32 KiB would take four times as long to set up as compressing a run takes with this one.
WINDOW_BITS: Final = -10
MEMORY_LEVEL: Final = 2
_SIZE: Final = struct.Struct("<I")


def compress(encoded: bytes) -> bytes:
    compressor = zlib.compressobj(zlib.Z_BEST_SPEED, zlib.DEFLATED, WINDOW_BITS, MEMORY_LEVEL)
    return compressor.compress(encoded) + compressor.flush()


def pack_finished(run: Run, compressed_input: bytes) -> bytes:
    """Packs an ended run as the state keeps it: its size, the run, and then its input, which lists need not decode."""
    compressed = compress(encode(run))
    return _SIZE.pack(len(compressed)) + compressed + compressed_input


def encoded_finished(packed: bytes) -> bytes:
    """Decompresses a packed run without its input, for `decode_run`."""
    return zlib.decompress(packed[_SIZE.size : _input_offset(packed)], WINDOW_BITS)


def compressed_input_of(packed: bytes) -> bytes:
    return packed[_input_offset(packed) :]


def _input_offset(packed: bytes) -> int:
    return _SIZE.size + int(_SIZE.unpack_from(packed)[0])


def unpack_finished(packed: bytes) -> Run:
    return decode_run(encoded_finished(packed))


@added(3, "group")
@added(3, "concurrency_key")
@added(5, "started_at")
class DeletedRun(msgspec.Struct, frozen=True, array_like=True):
    """A deleted run whose object may still exist. `holds_slot`: it had not ended when it was deleted.

    A deleted group has no `uid`, and stays until its items are gone. An item has its `group` only if it `holds_slot`.
    """

    run: RunId
    job: str
    queue: str
    uid: str
    holds_slot: bool
    group: RunId | None = None
    concurrency_key: str | None = None
    started_at: int | None = None  # when its start was recorded, if it `holds_slot`


@added(11, "external", optional=True)
class Tombstone(msgspec.Struct, frozen=True, array_like=True):
    """What remains of a run that left the lists: its job, when, and whether it was deleted (otherwise it expired).

    `index` is that of the record. `private`: the definition that had accepted the run was private.
    """

    job: str
    at: int
    deleted: bool
    index: int
    private: bool
    external: bool | None = None  # see `RunEnqueued`


unpack_tombstone = msgspec.msgpack.Decoder(Tombstone).decode


class Dependency(msgspec.Struct, frozen=True, array_like=True):
    """Whether something that runs depend on is ready, why not, and since when."""

    ready: bool
    reason: str
    since: int


EFFECTS = "Effects"
"""The key in `State.conditions` of requests to the orchestrator that keep failing."""


class Condition(msgspec.Struct, frozen=True, array_like=True):
    """Why a watch or the requests to the orchestrator fail, and since when. An empty detail means healthy."""

    detail: str
    since: int


@added(2)
class ClockState(msgspec.Struct, frozen=True, array_like=True):
    """The resets of the log's time.

    `resets` counts them. `backup_at` is the time of a backup that was restored since the last reset and was ahead of
    the log, or 0.
    """

    resets: int = 0
    backup_at: int = 0


@added(2)
class Restrictions(msgspec.Struct, array_like=True):
    """The pauses and limits by the name of their queue, and when any of them last began, changed or ended."""

    pauses: dict[str, Restriction] = {}
    limits: dict[str, Restriction] = {}
    changed_at: int = 0


@added(3)
@added(12, "is_paused_copy", "copy_resumed_at")
class Pools(msgspec.Struct, array_like=True):
    """The slots of declared and retired pools, the pauses of pools, and when a pause last began, changed or ended."""

    slots: dict[str, int] = {}
    pauses: dict[str, Restriction] = {}
    changed_at: int = 0
    is_paused_copy: bool = False
    """Until the pool `all` is resumed, the leader admits no run, sends no notification and scales no service."""
    copy_resumed_at: int = 0


@added(5)
class PoolHolds(msgspec.Struct, array_like=True):
    """A pool's `MinHoldSeconds`, and the sorted times (Unix ms) until which ended runs hold its slots."""

    seconds: int
    releases: list[int] = []


@added(2)
class DroppedFollowUps(msgspec.Struct, frozen=True, array_like=True):
    """How many follow-ups of one target were dropped recently, and the time, parent and reason of the last."""

    count: int
    at: int
    parent: RunId
    detail: str


class Queue:
    """The queue of one definition: its order, its slots, and the runs that hold them.

    - `cap`, `max_queued`, `is_public`: the latest `NumberParallelJob`, `MaxQueuedJobs` and visibility of the definition
    - `pools`, `keys.cap`: its latest `Pool` followed by the pool of all jobs, and its latest `NumberParallelPerKey`
    - `operator_limit`: the number of slots that a pause (0) or a limit leaves; a copy from `State.restrictions`
    - `holders`: the runs that hold a slot, with their concurrency keys; `unpooled`: those that hold none of a pool
    - `predecessors`: the number of slots that running Jobs of earlier clusters of this installation hold
    - `replaceable`: the places of the runs that `ReplaceQueued` applies to, by the digest of their job and key
    - `lanes`: the places of the due runs, grouped by their list of dependencies
    - `delayed_lanes`: the same for the runs that are not due yet, which `delays` sorts by `NotBefore`
    - `held`: the places of the runs that are kept from admission; `held_lanes` has the due ones among them
    """

    __slots__ = (
        "cap",
        "counters",
        "delayed_lanes",
        "delays",
        "finished",
        "finished_bytes",
        "held",
        "held_lanes",
        "holders",
        "is_public",
        "keys",
        "lanes",
        "max_queued",
        "name",
        "operator_limit",
        "order",
        "pools",
        "predecessors",
        "replaceable",
        "unpooled",
    )

    def __init__(self, name: str, counters: DefinitionCounters) -> None:
        self.name = name
        self.cap = 1
        self.pools: tuple[str, ...] = (POOL_OF_ALL,)
        self.operator_limit: int | None = None
        self.predecessors = 0
        self.max_queued: int | None = None
        self.order = QueueOrder()
        self.lanes: dict[tuple[str, ...], PlaceSet] = {}
        self.delayed_lanes: dict[tuple[str, ...], PlaceSet] = {}
        self.delays = SortedPairs(TIME_BYTES)
        self.keys = KeyIndex(self.lanes)
        self.held = PlaceSet()
        self.held_lanes: dict[tuple[str, ...], PlaceSet] = {}
        self.holders: dict[RunId, str | None] = {}
        self.unpooled: dict[RunId, None] = {}
        self.finished: dict[RunId, None] = {}
        self.replaceable = SortedPairs(DIGEST_BYTES)
        self.finished_bytes = 0
        self.is_public = False
        self.counters = counters

    @property
    def taken(self) -> int:
        """The number of slots that are held, by runs and by Jobs of predecessors."""
        return len(self.holders) + self.predecessors

    @property
    def free(self) -> int:
        """The number of free slots; negative after the cap or limit was lowered, until enough runs have ended."""
        return self.effective_cap - self.taken

    @property
    def effective_cap(self) -> int:
        """The number of slots that may be held now."""
        return self.cap if self.operator_limit is None else min(self.cap, self.operator_limit)

    @property
    def unpaused_cap(self) -> int:
        """The `effective_cap`, or during a pause the definition's cap."""
        return self.effective_cap or self.cap

    @property
    def has_unfinished_runs(self) -> bool:
        return bool(self.order.length or self.holders)

    @property
    def is_paused(self) -> bool:
        return self.operator_limit == 0


class JobIndex:
    """The runs under one requested name: places by queue, and the runs that left a queue by admission number.

    Admission numbers only increase, so `admitted` is sorted.
    """

    __slots__ = ("admitted", "queued")

    def __init__(self) -> None:
        self.queued: dict[str, PlaceSet] = {}
        self.admitted: dict[int, RunId] = {}

    def __bool__(self) -> bool:
        return bool(self.queued or self.admitted)


class OldRules:
    """The steps of old event levels that belong in the middle of a fold. Here they do nothing.

    While `old_levels` folds an event, `State.old_rules` is its subclass. Today's folds call it without importing it.
    """

    def note_failure(self, state: State, job: str, run: Run, failure: RunFailure) -> None:
        """A final failure was counted under the name `job`."""

    def note_given_up_time(self, state: State, schedule: Schedule, reason: GivenUp) -> None:
        """A missing time of this schedule was dropped."""

    def values_of_earlier_failure(self, state: State, fault: Fault) -> tuple[SentValue, ...]:
        """The shown values of the run that a message names, if that is not its job's last failure."""
        return ()


NO_OLD_RULES: Final = OldRules()


class State:
    """The tables. `index` and `at` are those of the last record applied, and `chain` covers all records up to it.

    - `level`: the highest event level that may be written
    - `members`, `former_members`: the node that a name belongs to, and the nodes that lost theirs
    - `former_clusters`: the ids that the cluster had before its recoveries
    - `refused`: the problems of CronJobs; `conditions`: failing watches, and failing `EFFECTS`
    - `foreign_clusters`: the Jobs of other clusters that the leader reports
    - `dropped_through`: for each member that has dropped old segments, the last index that it has dropped
    - `archives`: the last report of each archive, by its id
    - `inputs`, `input_bytes`: the packed input of each active run that has any, and their total size
    - `largest_input`: an upper bound for the `caller_bytes` of any queued or active run. No fold may depend on it
    - `notification_bytes`: the part of `queued_bytes` that each run of a notification takes, with its items
    - `needed`: for each dependency, the number of lanes and of active runs that need it
    - `delaying`: the names of the queues with runs that are not due yet
    - `named`: for each dependency, the number of definitions in force that name it
    - `woken_at`: when each service in `woken` was woken, if that was at event level 6 or later
    - `without_image`: since when runs wait for their images, except those that were given up
    - `awaiting_start`: the active runs that have a start deadline and no running attempt (see `awaits_start_since`)
    - `pool_use`: the number of slots in use of each pool that has any, without its `pool_holds`
    - `retired_pools`: those that the configuration has dropped, but that still limit the jobs in them
    - `removed_while_restricted`: when the last few jobs were removed for which `is_restricted` held
    - `intended`: for each job, when each kind of its notices was last marked as intended (see `work.intended`)
    - `outages`: the latest is last
    - `failed_runs`: by definition (see `work.failed_runs`); `given_up`: by a fault's key (see `work.given_up`)
    - `failed_due_times`, `failed_items`: for the deadlines of failed work (see `work.due_times`, `work.failed_items`)
    - `overtaken`: the unfinished runs whose work a success has done, or may have (see `work.overtaken_folds`)
    - `work_indexes`: a cache of the work of unfinished runs (see `work.work_index`)
    - `listings`: when jobs have got missing work (see `work.listings`). No fold may depend on it
    - `failed_names`: the digest of each name that has failed under `Default` (see `work.failed_names`)
    - `removed_times`: the missing times of declared schedules that are gone, by job (see `work.removed_times`)
    - `dismissed_runs`: the queued runs that a dismissal or a success has made needless. The leader cancels them
    - `abandoned_runs`: the unfinished runs of schedules that a caller has removed (see `work.abandoned_runs`)
    - `unlisted`: what the leader has yet to record about failed runs that have left their lists, oldest first
    - `changed_queues`: those in which a run may have become able to start. Folds only add to it; admission empties it
    - `offers`: admission's cache of the next run of each queue. No fold may depend on it
    - `last_quiet`: the start and end of a recent long period without records. No fold may depend on it
    - `restored_from`: the index and the hash of the snapshot that this copy began with. No fold may depend on it
    - `removed_jobs`, `skipped_times`, `undone`: empty from event level 11 on. Only `old_levels` knows their rows
    """

    def __init__(self) -> None:
        self.index = Index(0)
        self.at = 0
        self.clock = ClockState()
        self.chain = CHAIN_START
        self.cluster = ""
        self.former_clusters: list[str] = []
        self.level = FIRST_LEVEL
        self.checks_peer_addresses = False
        self.members: dict[str, NodeId] = {}
        self.former_members: dict[NodeId, None] = {}
        self.configured = False
        self.next_version = 1
        self.next_admission = 1
        self.versions: dict[int, Version] = {}
        self.current: dict[str, int] = {}
        self.dependencies: dict[str, Dependency] = {}
        self.refused: dict[str, tuple[str, ...]] = {}
        self.conditions: dict[str, Condition] = {}
        self.foreign_clusters: tuple[ForeignCluster, ...] = ()
        self.dropped_through: dict[str, int] = {}
        self.woken: set[str] = set()
        self.woken_at: dict[str, int] = {}
        self.archives: dict[str, ArchiveAdvanced] = {}
        self.needed: dict[str, int] = {}
        self.named: dict[str, int] = {}
        self.queues: dict[str, Queue] = {}
        self.changed_queues: set[str] = set()
        self.delaying: set[str] = set()
        self.jobs: dict[str, JobIndex] = {}
        self.restrictions = Restrictions()
        self.pools = Pools()
        self.pool_use: dict[str, int] = {}
        self.pool_holds: dict[str, PoolHolds] = {}
        self.retired_pools: set[str] = set()
        self.removed_while_restricted: dict[str, int] = {}
        self.dropped_follow_ups: dict[str, DroppedFollowUps] = {}
        self.queued = PackedTable()
        self.offers = Offers(self.queued.compare)
        self.queued_bytes = 0
        self.notification_bytes: dict[RunId, int] = {}
        self.active: dict[RunId, Run] = {}
        self.inputs: dict[RunId, bytes] = {}
        self.input_bytes = self.largest_input = 0
        self.finished: dict[RunId, bytes] = {}
        self.without_image: dict[RunId, int] = {}
        self.awaiting_start: dict[RunId, None] = {}
        self.deleted: dict[RunId, DeletedRun] = {}
        self.groups = Groups()
        self.tombstones = PackedTable()
        self.keys = Keys()
        self.expiries: list[tuple[int, RunId]] = []
        self.schedules = Schedules()
        self.notifications = Notifications()
        self.health = HealthTable()
        self.faults = ReportedFaults()
        self.deferred_failures = DeferredFailures()
        self.intended: dict[str, dict[str, int]] = {}
        self.work = OutcomeTable()
        self.owed = OwedTable()
        self.failed_runs: dict[str, FailedRuns] = {}
        self.failed_due_times: dict[str, dict[bytes, tuple[DueTime, ...]]] = {}
        self.failed_items: dict[str, bytes] = {}
        self.overtaken: dict[RunId, Overtaken] = {}
        self.work_indexes = WorkIndexes()
        self.listings = Listings()
        self.failed_names: dict[str, bytes] = {}
        self.given_up: dict[str, GivenUpWork] = {}
        self.removed_times: dict[str, RemovedTimes] = {}
        self.dismissed_runs: dict[RunId, None] = {}
        self.abandoned_runs: dict[RunId, None] = {}
        self.unlisted = deque[FailureUnlisted]()
        self.outages: list[Outage] = []
        self.counters = Counters()
        self.last_quiet = 0, 0
        self.restored_from = Index(0), b""
        self.removed_jobs: dict[str, Any] = {}
        self.skipped_times: dict[ScheduleId, bytes] = {}
        self.undone: dict[str, dict[str, Any]] = {}
        self.old_rules = NO_OLD_RULES

    def chains(self, *, with_former: bool = False) -> Chains:
        """Which jobs start which. `with_former` adds the links of the former definitions that runs may still have."""
        cache = self.work_indexes
        configuration = self.next_version, len(self.current)
        if cache.chains_configuration != configuration:
            cache.chains_configuration = configuration
            cache.chains.clear()
        if with_former not in cache.chains:
            versions = map(self.versions.__getitem__, self.versions if with_former else self.current.values())
            cache.chains[with_former] = Chains((each.name, each.definition) for each in versions)
        return cache.chains[with_former]

    def definition_for(self, job: str) -> Version | None:
        """The version that applies to triggers of this name: its own, or Default's. None before any is known."""
        number = self.current.get(job) or self.current.get(DEFAULT_DEFINITION)
        return None if number is None else self.versions[number]

    def present_definition(self, version: Version) -> Definition | None:
        """The current definition with the name of this version; None if it was removed."""
        number = self.current.get(version.name)
        return None if number is None else self.versions[number].definition

    def run_state(self, run: RunId) -> RunState | None:
        """The state of a run; None if it is unknown, or left too long ago."""
        if run in self.queued:
            return RunState.QUEUED
        if (active := self.active.get(run)) is not None:
            return RunState.BOUND if active.uid else RunState.ADMITTED
        if run in self.finished:
            return RunState.ENDED
        if run in self.deleted:
            return RunState.DELETED
        return RunState.LEFT if run in self.tombstones else None

    def job_of(self, run: RunId) -> str | None:
        """The requested name of a run in the lists."""
        if (packed := self.queued.get(run)) is not None:
            return unpack_queued(packed).job
        found = self.active_or_finished(run)
        return found.job if found is not None else None

    def active_or_finished(self, run: RunId) -> Run | None:
        """The run, if it has left its queue and is still in the lists. A finished run is a decoded copy."""
        if (active := self.active.get(run)) is not None:
            return active
        packed = self.finished.get(run)
        return None if packed is None else unpack_finished(packed)

    def with_input(self, run: Run) -> Run:
        """The run with all its overrides and its path. That is a decoded copy, which can be large: do not keep it."""
        packed = self.inputs.get(run.run, b"")
        if run.run in self.finished and (compressed := compressed_input_of(self.finished[run.run])):
            packed = zlib.decompress(compressed, WINDOW_BITS)
        if packed:
            run = msgspec.structs.replace(run)
            run.set_input(*unpack_input(packed))
        return run

    def note_change(self, queue: Queue) -> None:
        """Tells admission that the slots of a queue have changed."""
        self.changed_queues.add(queue.name)
        self.offers.outdated.add(queue.name)

    def queue_of(self, definition: int) -> Queue:
        """The queue of the definition with this version."""
        return self.queues[self.versions[definition].name]

    def depends_on(self, definition: int, overrides: Overrides) -> tuple[str, ...]:
        """The dependencies of a run: its own list if it has one, otherwise its definition's."""
        if overrides.depends_on is not None:
            return overrides.depends_on
        return self.versions[definition].definition.depends_on

    def is_in_use(self, queue: Queue) -> bool:
        """Whether a queue's job is in force or has unfinished runs. Its pause, limit and pool last that long."""
        return queue.name in self.current or queue.has_unfinished_runs

    def is_restricted(self, job: str) -> bool:
        """Whether an operator has paused or limited a job's queue, or paused one of its declared schedules."""
        declared = (each for each in self.schedules.in_force(job) if each.source is not Source.API)
        return self.queues[job].operator_limit is not None or any(each.is_paused for each in declared)

    def declared_pools(self) -> dict[str, int]:
        """The slots of the pools that the configuration declares."""
        return {name: slots for name, slots in self.pools.slots.items() if name not in self.retired_pools}

    def held_slots(self) -> dict[str, int]:
        """The slots that Jobs of predecessors hold, for each definition that has any."""
        return {name: queue.predecessors for name, queue in self.queues.items() if queue.predecessors}

    def waiting_queues(self) -> Iterator[Queue]:
        """The queues with at least one run."""
        return (queue for queue in self.queues.values() if queue.order.length)
