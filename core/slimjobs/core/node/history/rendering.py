"""History rows as users get them, from REST and from offline commands alike. Timestamps are Unix ms, -1 for none.

The store leaves out the rows, actors and arguments that an external caller may not see. This module also hides the
values in definitions, and texts of the orchestrator that may name a Secret.
"""

from __future__ import annotations

import io
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, TypeAlias

import msgspec

from slimjobs.core.configuration.rendering import render_definition
from slimjobs.core.node.event_feed.cursor import Cursor
from slimjobs.core.node.event_feed.redaction import redacted
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.record import Record, type_name
from slimjobs.eventlog.events.runs import (
    RunDeleted,
    RunEnqueued,
    RunFailed,
    RunId,
    RunStopping,
    job_object_name,
    run_id_text,
)
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.rows import kind_of_cause
from slimjobs.projections.history.views import (
    ChangeSubject,
    HistoryChange,
    HistoryGap,
    HistoryOutput,
    HistoryRun,
    HistoryRunDetail,
    HistoryRunEvent,
    HistoryStart,
    HistoryStatus,
    HistoryWait,
    Percentiles,
    StepStats,
)
from slimjobs.projections.queues.restrictions import without_note
from slimjobs.projections.runs.follow_ups import follow_ups_of
from slimjobs.projections.runs.listing import event_detail, or_unset
from slimjobs.projections.views import FollowUp, WhyKind

HISTORY_FROM: Final = "X-SlimFaas-History-From"
HISTORY_GAPS: Final = "X-SlimFaas-History-Gaps"
HISTORY_PARTIAL: Final = "X-SlimFaas-History-Partial"
OUTPUT_SOURCE: Final = "X-SlimFaas-Output"
OUTPUT_ATTEMPT: Final = "X-SlimFaas-Attempt"
OUTPUT_TRUNCATED: Final = "X-SlimFaas-Truncated"

JsonValue: TypeAlias = Any  # msgspec neither decodes nor describes `object`

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_REQUESTED: Final = (RunEnqueued, RunStopping, RunFailed, RunDeleted)


class CallerJson(msgspec.Struct, frozen=True, rename="pascal", omit_defaults=True):
    """Who requested something. Unknown fields are left out."""

    kind: ActorKind
    address: str | None = None
    request_id: str | None = None
    pod: str | None = None
    service_account: str | None = None
    user: str | None = None
    name: str | None = None
    node: str | None = None
    schedule: str | None = None
    instant: int | None = None


class HistoryRunJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A live or expired run. `Schedule` is empty if none triggered it. `Partial`: some of its details are unknown.

    `RetryOf` is the run that this one repeats, or empty. `Retried`: another run repeats this one.
    `ScheduledTimestamp` is the instant that it is for, if any.
    """

    id: str
    name: str
    status: HistoryStatus
    position_in_queue: int
    in_queue_timestamp: int
    start_timestamp: int
    finish_timestamp: int
    reason: str
    attempts: int
    job: str
    args: Sequence[str]
    image: str
    exit_code: int | None
    schedule: str
    caller: CallerJson | None
    partial: bool
    retry_of: str
    retried: bool = False
    priority: int | msgspec.UnsetType = msgspec.UNSET
    not_before_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    scheduled_timestamp: int | msgspec.UnsetType = msgspec.UNSET


class HistoryEventJson(msgspec.Struct, frozen=True, rename="pascal"):
    """One event of a run, and who requested it, if anybody did."""

    index: int
    at: int
    type: str
    detail: str
    caller: CallerJson | None


class AttemptJson(msgspec.Struct, frozen=True, rename="pascal"):
    """One pod or process of a run. `OutputKept`: the history has the end of its output."""

    number: int
    start_timestamp: int
    finish_timestamp: int
    exit_code: int | None
    reason: str
    output_kept: bool


class HistoryRunDetailJson(HistoryRunJson, frozen=True, kw_only=True):
    """A run with its events and attempts. `Definition` is as in `Run`, null if unknown. `WaitMilliseconds` is its time
    in the queue, -1 while it is still there. `LogEvents` are its events with all their fields, as in `/events`.
    `Retries` are the last 100 runs that repeat it, oldest first.
    """

    path: str
    definition: Mapping[str, JsonValue] | None
    events: Sequence[HistoryEventJson]
    attempt_list: Sequence[AttemptJson]
    wait_milliseconds: int
    waits: Sequence[HistoryWait]
    log_events: Sequence[Mapping[str, JsonValue]]
    retries: Sequence[str]
    estimated_start_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    parent: str = ""
    follow_ups: Sequence[FollowUp] = ()


class PercentilesJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """Durations in ms, rounded to two significant digits."""

    p50: int
    p90: int
    p99: int
    max: int


class StatsJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """The runs of a job that ended in one step. Durations are those of runs that succeeded or failed.

    Runs that were `Cancelled` do not count as `Failed`.
    """

    job: str
    from_ms: int = msgspec.field(name="From")
    to_ms: int = msgspec.field(name="To")
    succeeded: int
    failed: int
    deleted: int
    wait_milliseconds: PercentilesJson | None
    run_milliseconds: PercentilesJson | None
    cancelled: int = 0


class FieldChangeJson(msgspec.Struct, frozen=True, rename={"field": "Field", "before": "From", "after": "To"}):
    """A field such as `Resources.Limits.cpu`, with its value before and after; null if it was absent."""

    field: str
    before: JsonValue
    after: JsonValue


class ChangeJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A change of a definition, a schedule, a member or the cluster. `Partial`: the previous values are unknown."""

    index: int
    at: int
    kind: ChangeSubject
    name: str
    job: str
    action: str
    caller: CallerJson | None
    fields: Sequence[FieldChangeJson]
    partial: bool


def history_run_json(run: HistoryRun, position_in_queue: int = -1) -> HistoryRunJson:
    """A run in a list. Only a node's state knows positions in the queue."""
    return HistoryRunJson(
        id=run_id_text(run.id),
        name=job_object_name(run.job, run.id),
        status=run.status,
        position_in_queue=position_in_queue,
        in_queue_timestamp=run.enqueued_at,
        start_timestamp=run.admitted_at,
        finish_timestamp=run.ended_at,
        reason=run.reason,
        attempts=run.attempts,
        job=run.job,
        args=run.args,
        image=run.image,
        exit_code=run.exit_code,
        schedule="" if run.schedule is None else schedule_id_text(run.schedule),
        caller=_caller_json(run.actor, run.cause),
        partial=run.partial,
        retry_of="" if run.retry_of is None else run_id_text(run.retry_of),
        retried=run.retried,
        priority=or_unset(run.overrides.priority),
        not_before_timestamp=or_unset(run.overrides.not_before),
        scheduled_timestamp=run.instant if run.instant >= 0 else msgspec.UNSET,
    )


def history_detail_json(detail: HistoryRunDetail, internal: bool, position_in_queue: int = -1) -> HistoryRunDetailJson:
    """One run, as this caller may see it."""
    run = detail.run
    left_queue_at = run.admitted_at if run.admitted_at >= 0 else run.ended_at
    return HistoryRunDetailJson(
        **msgspec.structs.asdict(history_run_json(run, position_in_queue)),
        path=run.path,
        definition=None if detail.definition is None else render_definition(detail.definition, internal),
        events=[
            HistoryEventJson(
                each.index,
                each.at,
                type_name(each.event),
                redacted(event_detail(each.event), internal),
                _caller_json(each.actor, each.cause) if isinstance(each.event, _REQUESTED) else None,
            )
            for each in detail.events
        ],
        attempt_list=[
            AttemptJson(
                each.number,
                each.started_at,
                each.ended_at,
                each.exit_code,
                redacted(each.reason, internal),
                each.has_output,
            )
            for each in detail.attempts
        ],
        wait_milliseconds=-1 if left_queue_at < 0 else max(0, left_queue_at - run.enqueued_at),
        waits=[
            msgspec.structs.replace(each, detail=wait_detail(each.kind, each.detail, internal)) for each in detail.waits
        ],
        parent="" if detail.parent is None else run_id_text(detail.parent),
        follow_ups=follow_ups_of(each.event for each in detail.events),
        log_events=[_log_event(each, run.job, internal) for each in detail.events],
        retries=list(map(run_id_text, detail.retries)),
    )


def wait_detail(kind: WhyKind, detail: str, internal: bool) -> str:
    """A reason to wait, as this caller may see it. A retry quotes the orchestrator, and a restriction an operator."""
    if kind in (WhyKind.PAUSED, WhyKind.LIMIT) and not internal:
        return without_note(detail)
    return redacted(detail, internal or kind is not WhyKind.RETRY)


def _log_event(each: HistoryRunEvent, job: str, internal: bool) -> Mapping[str, JsonValue]:
    record = Record(each.at, each.cause, (), () if each.actor is None else ((0, each.actor),))
    of_job = None if isinstance(each.event, ClockReset) else job
    return render_event(Cursor(Index(each.index), each.position), record, each.event, of_job, internal=internal)


def stats_json(step: StepStats) -> StatsJson:
    """One step of one job."""
    waited, ran = _percentiles_json(step.waited), _percentiles_json(step.ran)
    outcomes = step.succeeded, step.failed, step.deleted
    return StatsJson(step.job, step.from_ms, step.to_ms, *outcomes, waited, ran, step.cancelled)


def _percentiles_json(each: Percentiles | None) -> PercentilesJson | None:
    return None if each is None else PercentilesJson(each.p50, each.p90, each.p99, each.max)


def change_json(change: HistoryChange) -> ChangeJson:
    """One change."""
    fields = [FieldChangeJson(each.field, each.before, each.after) for each in change.fields]
    caller = _caller_json(change.actor, change.cause)
    return ChangeJson(
        change.index, change.at, change.kind, change.name, change.job, change.action, caller, fields, change.partial
    )


def iso_time(ms: int) -> str:
    """A timestamp in ISO 8601 and UTC; empty for none."""
    if ms < 0:
        return ""
    return (_EPOCH + timedelta(milliseconds=ms)).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def describe_gaps(gaps: Sequence[HistoryGap]) -> str:
    """These periods in words."""
    return ", ".join(
        f"the time from {iso_time(gap.from_ms)} to {iso_time(gap.to_ms)}"
        if gap.first > 1
        else f"the time before {iso_time(gap.to_ms)}"
        for gap in gaps
    )


def why_no_run(run: RunId, start: HistoryStart) -> str:
    """The error for a run that the history does not have."""
    if start.gaps:
        return f"The history has no run {run_id_text(run)}. It lacks {describe_gaps(gaps_of(start))}."
    begins = f" It begins at {iso_time(start.at)}; runs that ended before are not kept." if start.at else ""
    return f"The history has no run {run_id_text(run)}.{begins}"


def why_no_output(
    detail: HistoryRunDetail, attempt: int | None, kept: HistoryOutput | None, internal: bool, *, offline: bool = False
) -> str:
    """The error for a run that has no live output, and no kept one or only the reason why it could not be read.

    `offline`: nobody looked for live output, so it may still exist.
    """
    run = detail.run
    if kept is not None:
        return f"The output of attempt {kept.attempt} could not be kept: {redacted(kept.error, internal)}"
    if not detail.uid and run.ended_at < 0:
        return f"The run is {run.status} and has not written anything yet."
    if not detail.uid and not run.partial:
        return "The run never started, so it has written nothing."
    if attempt is not None and attempt > run.attempts:
        return f"The run has no attempt {attempt}; it had {run.attempts}."
    if offline:
        return (
            "The log keeps only the end of a failed attempt's output (KeepFailedOutputBytes), and has none here. "
            "Until the run expires, ask the service with --url."
        )
    return "The output is gone. Only the end of a failed attempt's output is kept (KeepFailedOutputBytes)."


def last_lines(output: bytes, count: int | None) -> bytes:
    """The last `count` lines of an output; all of it for None."""
    if count is None:
        return output
    lines = io.BytesIO(output).readlines()
    return b"".join(lines[max(0, len(lines) - count) :])


def _caller_json(actor: Actor | None, cause: str) -> CallerJson | None:
    if actor is None:
        kind = kind_of_cause(cause)
        return None if kind is None else CallerJson(kind, schedule=cause.partition(" ")[2] or None)
    return CallerJson(
        actor.kind,
        actor.address or None,
        actor.request_id or None,
        actor.pod or None,
        actor.service_account or None,
        actor.user or None,
        actor.name or None,
        actor.node or None,
        None if actor.schedule is None else schedule_id_text(actor.schedule),
        actor.instant,
    )
