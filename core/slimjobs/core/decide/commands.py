"""Commands and their results. A command is self-contained: it carries new ids, and whether its caller is internal."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import msgspec

from slimjobs.core.decide.errors import FieldError
from slimjobs.eventlog.events.archives import ArchiveAdvanced, ArchiveForgotten
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.levels import added
from slimjobs.eventlog.events.queues import QueueEvent
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import BackupExpected, Plan, ScheduleId
from slimjobs.projections.schedules.backups import Backup
from slimjobs.projections.views import Restriction

MAX_PATH_CHARACTERS: Final = 4096
"""Of the part of a trigger's path that follows the job's name."""


@added(2, "retry_of", "untrusted", name="retrying a run")
@added(2, "scheduled_at", "declared", optional=True)
class RunRequest(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One run of a trigger. `job` is a valid name; `pointer` is its JSON pointer in the body ("" or "/3").

    `untrusted`: the overrides are checked as those of an external caller, who may have written them.
    `declared`: see `RunEnqueued`.
    """

    run: RunId
    job: str
    overrides: Overrides = Overrides()
    path: str = ""
    pointer: str = ""
    retry_of: RunId | None = None
    untrusted: bool = False
    scheduled_at: int | None = None
    declared: bool = False


DIGEST_BYTES: Final = 16


@added(2, "is_short_lived", optional=True)
class IdempotencyKey(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Digests (`DIGEST_BYTES` each) of the key with its scope, and of the parsed body that came with it.

    A short-lived key only covers a client's automatic retries of one call, and is forgotten early.
    """

    key: bytes
    body: bytes
    is_short_lived: bool = False


@added(3, "selected_at", optional=True)
class Trigger(msgspec.Struct, frozen=True, array_like=True, tag="Trigger", gc=False):
    """Enqueue these runs, all or none. A single trigger over HTTP is a batch of one.

    `problems` were found when the request was read. If there are any, the trigger is refused with these and all others.
    `repeated`: see `DeleteRun`. With `selected_at`, the trigger is refused with `SELECTION_OUTDATED` if a run that it
    repeats may have got another retry after this log index.
    """

    runs: tuple[RunRequest, ...]
    internal: bool
    key: IdempotencyKey | None = None
    problems: tuple[FieldError, ...] = ()
    repeated: bool = False
    selected_at: int | None = None


class DeleteRun(msgspec.Struct, frozen=True, array_like=True, tag="DeleteRun", gc=False):
    """Delete a run, whatever its state: nothing of it may start any more.

    `repeated`: its node has forwarded it before without getting a response, so this same command may have deleted the
    run.
    """

    job: str
    run: RunId
    internal: bool
    repeated: bool = False


@added(2, name="cancelling a run")
class CancelRun(msgspec.Struct, frozen=True, array_like=True, tag="CancelRun", gc=False):
    """End a run as failed, and keep it in the lists: nothing of it may start any more. `repeated`: see `DeleteRun`."""

    run: RunId
    internal: bool
    repeated: bool = False


MAX_RUNS_TO_END: Final = 250


@added(2, name="cancelling or deleting many runs")
class EndRuns(msgspec.Struct, frozen=True, array_like=True, tag="EndRuns", gc=False):
    """Cancel these runs, or `delete` them, for an internal caller. Those to which that does not apply are skipped.

    With `keep_slots`, runs that hold a slot are left alone, so no other is admitted. `repeated`: see `DeleteRun`.
    """

    runs: tuple[RunId, ...]
    delete: bool
    keep_slots: bool
    repeated: bool = False


class DeclaredDefinition(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A definition and its source."""

    definition: Definition
    source: Source


class Configure(msgspec.Struct, frozen=True, array_like=True, tag="Configure", gc=False):
    """Put exactly these definitions (by name) and schedules (by job) in force, and remove all others.

    `only_first`: the node was started without a configuration, so this one takes effect only if there is none yet.
    """

    definitions: Mapping[str, DeclaredDefinition]
    schedules: Mapping[str, tuple[Plan, ...]] = {}
    only_first: bool = False


class AddSchedule(msgspec.Struct, frozen=True, array_like=True, tag="AddSchedule", gc=False):
    """Add a schedule to a job. `problems` and `repeated`: see `Trigger`."""

    schedule: ScheduleId
    job: str
    plan: Plan
    internal: bool
    key: IdempotencyKey | None = None
    problems: tuple[FieldError, ...] = ()
    paused: bool = False
    repeated: bool = False


class RemoveSchedule(msgspec.Struct, frozen=True, array_like=True, tag="RemoveSchedule", gc=False):
    """Remove a schedule. `repeated`: see `DeleteRun`."""

    job: str
    schedule: ScheduleId
    internal: bool
    repeated: bool = False


class PauseSchedule(msgspec.Struct, frozen=True, array_like=True, tag="PauseSchedule", gc=False):
    """Make a schedule skip its instants, or fire again. `repeated`: see `DeleteRun`."""

    job: str
    schedule: ScheduleId
    paused: bool
    internal: bool
    repeated: bool = False


@added(2, "instant", name="making up for an instant")
class RunSchedule(msgspec.Struct, frozen=True, array_like=True, tag="RunSchedule", gc=False):
    """Trigger the run of a schedule now, in addition to its instants, or to make up for the past `instant`.

    `repeated`: see `DeleteRun`.
    """

    job: str
    schedule: ScheduleId
    run: RunId
    internal: bool
    key: IdempotencyKey | None = None
    repeated: bool = False
    instant: int | None = None


@added(2, "has_more", "restored_before", name="a restore in parts")
class RestoreBackup(msgspec.Struct, frozen=True, array_like=True, tag="RestoreBackup", gc=False):
    """Add those schedules of a backup that are not in force. `expected`: only if the log waits for exactly this backup.

    An expected backup may come in parts. The log waits until one without `has_more`, and records the number of its
    schedules plus `restored_before`.
    """

    backup: Backup
    expected: BackupExpected | None = None
    has_more: bool = False
    restored_before: int = 0


class TransferLeadership(msgspec.Struct, frozen=True, array_like=True, tag="TransferLeadership", gc=False):
    """Hand leadership to the named voter, or with an empty name to the one whose log is furthest."""

    to: str = ""


class RemoveMember(msgspec.Struct, frozen=True, array_like=True, tag="RemoveMember", gc=False):
    """Remove the node of this name from the cluster. Only a new incarnation can use the name again."""

    name: str


@added(2, name="resetting the clock")
class ResetClock(msgspec.Struct, frozen=True, array_like=True, tag="ResetClock", gc=False):
    """Set the log's time back to the leader's clock, if it is ahead."""


@added(2, name="pausing or limiting a queue")
class RestrictQueue(msgspec.Struct, frozen=True, array_like=True, tag="RestrictQueue", gc=False):
    """Set or end the pause or the limit of a queue, as this event does. `repeated`: see `DeleteRun`."""

    change: QueueEvent
    repeated: bool = False


@added(2, name="reporting the progress of an archive")
class UpdateArchive(msgspec.Struct, frozen=True, array_like=True, tag="UpdateArchive", gc=False):
    """Record the progress of an archive, or forget it, as this event does. Repeating it is harmless."""

    change: ArchiveAdvanced | ArchiveForgotten


ScheduleCommand = AddSchedule | RemoveSchedule | PauseSchedule | RunSchedule
Command = (
    Trigger
    | DeleteRun
    | CancelRun
    | EndRuns
    | RestrictQueue
    | Configure
    | ScheduleCommand
    | RestoreBackup
    | TransferLeadership
    | RemoveMember
    | ResetClock
    | UpdateArchive
)


class RunsAccepted(msgspec.Struct, frozen=True, tag="Accepted", gc=False):
    """The runs are in the log, in the order of the request. `replayed`: by an earlier request with the same key."""

    runs: tuple[RunId, ...]
    replayed: bool = False


class Deleted(msgspec.Struct, frozen=True, tag="Deleted", gc=False):
    """The run is deleted or cancelled. `promised`: nothing of it can start; otherwise the orchestrator must confirm."""

    promised: bool


@added(2)
class RunsEnded(msgspec.Struct, frozen=True, tag="RunsEnded", gc=False):
    """How many runs were cancelled or deleted, and which were left alone because they hold a slot.

    `rest`: the runs for which the record had no room. They need another command.
    """

    count: int
    holders: tuple[RunId, ...] = ()
    rest: tuple[RunId, ...] = ()


class ScheduleCreated(msgspec.Struct, frozen=True, tag="ScheduleMade", gc=False):
    """The schedule is in force. `replayed`: by an earlier request with the same key."""

    schedule: ScheduleId
    replayed: bool = False


class ScheduleUpdated(msgspec.Struct, frozen=True, tag="ScheduleSet", gc=False):
    """The schedule is as requested: paused, active again, or gone."""


@added(2)
class QueueRestricted(msgspec.Struct, frozen=True, tag="QueueRestricted", gc=False):
    """The pause and the limit of a queue after the command."""

    pause: Restriction | None
    limit: Restriction | None


class Restored(msgspec.Struct, frozen=True, tag="Restored", gc=False):
    """How many schedules of the backup were added, and how many were `known` and stay as they are."""

    schedules: int
    known: int


class Configured(msgspec.Struct, frozen=True, tag="Configured", gc=False):
    """The definitions are in force. `changed`: whether any of them is new."""

    changed: bool


class Transferred(msgspec.Struct, frozen=True, tag="Transferred", gc=False):
    """The named node has been asked to take over leadership."""

    to: str


class Removed(msgspec.Struct, frozen=True, tag="Removed", gc=False):
    """The name is free, and its former node gets no votes."""

    name: str


@added(2)
class ClockResetResult(msgspec.Struct, frozen=True, tag="ClockResetResult", gc=False):
    """The log's time before and after the command (Unix ms). Unless `changed`, the log was not ahead."""

    changed: bool
    from_ms: int
    to_ms: int


@added(2)
class ArchiveUpdated(msgspec.Struct, frozen=True, tag="ArchiveUpdated", gc=False):
    """The highest index that was reported for the archive; -1 if it was unknown and stays so."""

    through: int


Result = (
    RunsAccepted
    | Deleted
    | RunsEnded
    | ScheduleCreated
    | ScheduleUpdated
    | QueueRestricted
    | Restored
    | Configured
    | Transferred
    | Removed
    | ClockResetResult
    | ArchiveUpdated
)
