"""The messages between nodes besides Raft's: forwarded requests, snapshots, reports and history.

They have the same addressing and transport as Raft's. They may be lost, but never forged.
"""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.configuration.cron import CronError, is_time_zone, parse_cron
from slimjobs.core.configuration.cron.instants import LAST_SECOND
from slimjobs.core.configuration.names import dependency_name_error
from slimjobs.core.configuration.quantities import QuantityError, parse_quantity
from slimjobs.core.decide.commands import (
    DIGEST_BYTES,
    MAX_PATH_CHARACTERS,
    MAX_RUNS_TO_END,
    AddSchedule,
    CancelRun,
    Command,
    DeleteRun,
    EndRuns,
    IdempotencyKey,
    RestoreBackup,
    RestrictQueue,
    Result,
    RunSchedule,
    ScheduleCommand,
    Trigger,
    UpdateArchive,
)
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.requests.queries import CheckTrigger, ListFires, Query, ShowRun, View
from slimjobs.eventlog.events.actors import Actor, is_valid_actor
from slimjobs.eventlog.events.archives import is_archive_id
from slimjobs.eventlog.events.definitions import Overrides, Resources
from slimjobs.eventlog.events.levels import added, encode
from slimjobs.eventlog.events.names import is_job_name
from slimjobs.eventlog.events.queues import MAX_NOTE_CHARACTERS, QueueEvent
from slimjobs.eventlog.events.retention import DropReason
from slimjobs.eventlog.events.runs import RUN_ID_BYTES, RunId
from slimjobs.eventlog.events.schedules import Plan
from slimjobs.eventlog.raft.messages import Append, Message
from slimjobs.eventlog.raft.types import Index, Natural, NodeId, Term
from slimjobs.projections.history.views import HistoryCondition
from slimjobs.projections.schedules.backups import BackupSchedule


@added(2, "actor", optional=True)
class ForwardedRequest(msgspec.Struct, frozen=True, array_like=True, tag=32, gc=False):
    """A request that a follower forwards to the leader of this term; term 0 means any leader.

    Its sender uses a `token` only once. `cause` and `actor` identify the caller in the log. `session` names the
    sender's process, whose tokens only grow; 0: they are in no order.
    """

    sender: NodeId
    to: NodeId
    token: Natural
    payload: Command | Query
    cause: str
    term: Term = Term(0)
    session: Natural = 0
    actor: Actor | None = None


class ForwardedResponse(msgspec.Struct, frozen=True, array_like=True, tag=33, gc=False):
    """The response to `ForwardedRequest`, and the log index that it reflects."""

    sender: NodeId
    to: NodeId
    token: Natural
    index: Index
    value: Result | View | Refusal


class NotLeader(msgspec.Struct, frozen=True, array_like=True, tag=34, gc=False):
    """The receiver of a `ForwardedRequest` is not the leader, and has not applied it."""

    sender: NodeId
    to: NodeId
    token: Natural


class RequestCancelled(msgspec.Struct, frozen=True, array_like=True, tag=35, gc=False):
    """The caller of a `ForwardedRequest` has stopped waiting."""

    sender: NodeId
    to: NodeId
    token: Natural


class ChunkRequest(msgspec.Struct, frozen=True, array_like=True, tag=36, gc=False):
    """A request for the file of the snapshot of this index, from this offset on."""

    sender: NodeId
    to: NodeId
    index: Index
    offset: Natural


class SnapshotChunk(msgspec.Struct, frozen=True, array_like=True, tag=37, gc=False):
    """A chunk of that file. `size` is that of the whole file; 0: the snapshot does not exist any more."""

    sender: NodeId
    to: NodeId
    index: Index
    offset: Natural
    size: Natural
    content: bytes


@added(3, "history", optional=True)
@added(2, "free_memory", "dropped", "drop_reason", optional=True)
class MemberReport(msgspec.Struct, frozen=True, array_like=True, tag=38, gc=False):
    """A member's status, for its leader (see `reports`). `digest` is the hash of its state at `checkpoint`.

    `free_memory`: the bytes by which its state may grow; None if it has no budget.
    `dropped` and `drop_reason`: the last index that it has dropped from its log, and why.
    """

    sender: NodeId
    to: NodeId
    wall_ms: Natural
    last_index: Index
    commit: Index
    checkpoint: Index
    digest: bytes
    level: Natural
    version: str
    term: Term
    is_full: bool = False
    free_memory: int | None = None
    dropped: Index = Index(0)
    drop_reason: DropReason | None = None
    history: HistoryCondition = HistoryCondition.UNKNOWN


@added(2)
class BackfillRequest(msgspec.Struct, frozen=True, array_like=True, tag=91, gc=False):
    """A request for a chunk of the receiver's history store. Only the stores know what `content` means."""

    sender: NodeId
    to: NodeId
    number: Natural
    content: bytes


@added(2)
class BackfillResponse(msgspec.Struct, frozen=True, array_like=True, tag=92, gc=False):
    """The chunk for the `BackfillRequest` of this number, or why there is none."""

    sender: NodeId
    to: NodeId
    number: Natural
    content: bytes
    error: str = ""


BackfillMessage = BackfillRequest | BackfillResponse

PeerMessage = (
    BackfillMessage
    | Message
    | ForwardedRequest
    | ForwardedResponse
    | NotLeader
    | RequestCancelled
    | ChunkRequest
    | SnapshotChunk
    | MemberReport
)

MAX_WAIT_SECONDS: Final = 60.0
MAX_CAUSE_LENGTH: Final = 100

_NO_OVERRIDES: Final = Overrides()


def validate_message(message: PeerMessage) -> str:
    """Why a message is invalid; empty if it is valid. (Types check the ranges of numbers.)"""
    if type(message) is ForwardedRequest:
        if message.actor is not None and not is_valid_actor(message.actor):
            return "an actor with a field that is too long or not printable"
        return validate_request(message.payload) or _validate_text(message.cause, "cause", MAX_CAUSE_LENGTH)
    if type(message) is Append and message.entries:
        first, last = message.entries[0], message.entries[-1]
        if first.index != message.prev_index + 1 or last.index != message.prev_index + len(message.entries):
            return "entries with non-consecutive indices"
        if not first.term <= last.term <= message.term:
            return "entries with invalid terms"
    return ""


# The HTTP layer validates requests too, but without TLS anybody can connect to the peer port.
def validate_request(request: Command | Query) -> str:
    """Why a forwarded request is invalid; empty if it is valid."""
    if type(request) is Trigger:
        return _validate_trigger(request)
    match request:
        case DeleteRun(job=job, run=run) | ShowRun(job=job, run=run) if not _is_valid_run(job, run):
            return "a request with an invalid job name or run id"
        case CancelRun(run) if len(run) != RUN_ID_BYTES:
            return "a request with an invalid run id"
        case EndRuns(runs) if len(runs) > MAX_RUNS_TO_END or any(len(run) != RUN_ID_BYTES for run in runs):
            return "a request with too many runs or an invalid run id"
        case ShowRun(wait_seconds=seconds) if not 0 <= seconds <= MAX_WAIT_SECONDS:
            return f"a query that waits for {seconds} s"
        case CheckTrigger(trigger=trigger):
            return _validate_trigger(trigger) if len(trigger.runs) == 1 else "a dry run of other than one run"
        case RestrictQueue():
            return _validate_restriction(request.change)
        case UpdateArchive() if not is_archive_id(request.change.archive):
            return "a request with an invalid archive id"
        case RestoreBackup(backup=backup):
            errors = *map(_validate_backup_schedule, backup.schedules), *map(_validate_restriction, backup.restrictions)
            return next(filter(None, errors), "")
    return _validate_schedule_request(request) if isinstance(request, ScheduleCommand | ListFires) else ""


def _validate_schedule_request(request: ScheduleCommand | ListFires) -> str:
    if not _is_valid_run(request.job, RunId(request.schedule)):
        return "a request with an invalid job name or schedule id"
    if isinstance(request, RunSchedule) and not _is_valid_run(request.job, request.run):
        return "a request with an invalid job name or run id"
    if isinstance(request, RunSchedule) and (request.instant or 0) < 0:
        return "a request with an invalid instant"
    error = _validate_key(request.key) if isinstance(request, RunSchedule | AddSchedule) else ""
    if isinstance(request, AddSchedule):
        return (
            error or _validate_plan(request.plan) or _validate_overrides(request.plan.overrides, bool(request.problems))
        )
    return error


def _validate_restriction(change: QueueEvent) -> str:
    if not is_job_name(change.job):
        return "a request with an invalid job name"
    return _validate_text(getattr(change, "note", ""), "reason", MAX_NOTE_CHARACTERS)


def _validate_backup_schedule(schedule: BackupSchedule) -> str:
    if not _is_valid_run(schedule.job, RunId(schedule.schedule)):
        return "a backup with an invalid job name or schedule id"
    return _validate_plan(schedule.plan) or _validate_overrides(schedule.plan.overrides, refused=False)


def _validate_plan(plan: Plan) -> str:
    try:
        parse_cron(plan.expression)
    except CronError as error:
        return f"a schedule with an invalid expression: {error}"
    return "" if is_time_zone(plan.time_zone) else "a schedule with an unknown time zone"


def _validate_trigger(request: Trigger) -> str:
    runs = request.runs
    if not runs and not request.problems and request.key is None:  # a bulk retry that matches nothing uses its key
        return "a trigger without runs"
    for each in runs:
        if not _is_valid_run(each.job, each.run) or (each.retry_of is not None and len(each.retry_of) != RUN_ID_BYTES):
            return "a trigger with an invalid job name or run id"
        if each.scheduled_at is not None and not 0 <= each.scheduled_at <= 1000 * LAST_SECOND:
            return "a trigger with an invalid instant"
        if each.overrides != _NO_OVERRIDES and (error := _validate_overrides(each.overrides, bool(request.problems))):
            return error
        if each.path and not request.problems and (error := _validate_text(each.path, "path", MAX_PATH_CHARACTERS)):
            return error
    if len(runs) > 1 and len({each.run for each in runs}) < len(runs):
        return "a trigger with a duplicate run id"
    return _validate_key(request.key)


def _validate_key(key: IdempotencyKey | None) -> str:
    well_formed = key is None or len(key.key) == len(key.body) == DIGEST_BYTES
    return "" if well_formed else "an idempotency key of the wrong length"


# A request with validation errors will be refused, so its names and texts are forwarded unchecked.
def _validate_overrides(overrides: Overrides, refused: bool) -> str:
    resources = overrides.resources
    if resources is not None and (error := _validate_resources(resources)):
        return error
    if refused:
        return ""
    if (overrides.not_before or 0) < 0:
        return "a run with an invalid instant"
    if overrides.depends_on and any(map(dependency_name_error, overrides.depends_on)):
        return "a run with an invalid dependency name"
    names = () if resources is None else (*resources.requests, *resources.limits)
    texts = "".join((overrides.image or "", *(overrides.args or ()), *names))
    return "a run with a NUL character" if "\0" in texts else ""


def _validate_resources(resources: Resources) -> str:
    try:
        amounts = [*map(parse_quantity, (*resources.requests.values(), *resources.limits.values()))]
    except QuantityError as error:
        return f"a run with invalid resources: {error}"
    return "a run with a negative resource quantity" if any(amount.nanos < 0 for amount in amounts) else ""


def _validate_text(text: str, label: str, max_length: int) -> str:
    return f"a {label} of {len(text)} characters" if len(text) > max_length or "\0" in text else ""


def _is_valid_run(job: str, run: RunId) -> bool:
    return len(run) == RUN_ID_BYTES and is_job_name(job)


encode_message: Final = encode
decode_message: Final = msgspec.msgpack.Decoder(PeerMessage).decode
