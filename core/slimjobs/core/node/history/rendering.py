"""History rows as users get them, from REST and from offline commands alike. Timestamps are Unix ms, -1 for none.

The queries leave out the rows that the `viewer` may not see. Within a row, only administrators see the caller,
arguments that may come from a pod template, and texts of the orchestrator that may name a Secret.
"""

from __future__ import annotations

import io
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec

from slimjobs.core.node.event_feed.cursor import Cursor
from slimjobs.core.node.event_feed.rendering import render_event
from slimjobs.core.node.history.differences import changed_fields, hidden_fields
from slimjobs.core.redaction import redacted
from slimjobs.eventlog.events import runs as run_events
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.record import Record, type_name
from slimjobs.eventlog.events.roles import Rights, Role
from slimjobs.eventlog.events.schedules import (
    JobDismissed,
    RunDismissed,
    ScheduleDismissed,
    SkipReason,
    schedule_id_text,
)
from slimjobs.eventlog.raft.types import Index
from slimjobs.eventlog.utc import utc_millis
from slimjobs.projections.history import views
from slimjobs.projections.history.gaps import gaps_of
from slimjobs.projections.history.rows import POSITION_BITS, StoredChange, StoredRun, kind_of_cause
from slimjobs.projections.history.statistics import Sums, percentiles
from slimjobs.projections.runs.listing import (
    event_detail,
    has_succeeded_late,
    id_or_unset,
    image_digest_of,
    or_unset,
    shown_not_before,
)
from slimjobs.projections.runs.parameters import parameter_values, shown_names, visible_values
from slimjobs.projections.runs.usage import usage_of
from slimjobs.projections.views import FollowUp, Progress

HISTORY_FROM: Final = "X-SlimFaas-History-From"
HISTORY_GAPS: Final = "X-SlimFaas-History-Gaps"
HISTORY_LOST: Final = "X-SlimFaas-History-Lost"
HISTORY_PARTIAL: Final = "X-SlimFaas-History-Partial"
OUTPUT_SOURCE: Final = "X-SlimFaas-Output"
OUTPUT_ATTEMPT: Final = "X-SlimFaas-Attempt"
OUTPUT_TRUNCATED: Final = "X-SlimFaas-Truncated"

JsonValue = Any  # msgspec neither decodes nor describes `object`

_NO_DEFINITION: Final = Definition()
_REQUESTED: Final = (run_events.RunEnqueued, run_events.RunStopping, run_events.RunFailed, run_events.RunDeleted)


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
    role: Role | None = None


class SucceededRetryJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The first retry or try that succeeded after a failure. It may repeat another failed run of the same work."""

    id: str
    finish_timestamp: int


class MadeUpByJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The first run for the same schedule and time that succeeded after a failure, apart from the failure's retries.

    For an item of a scheduled group, it is a group.
    """

    id: str
    finish_timestamp: int


class SettledByJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The run by hand whose success has done a failure's work, although it was neither its retry nor for its time.

    It has the same input or `ReplaceQueued` key. For a scheduled failure, it may also be a retry or make-up of a later
    time, and it has succeeded within seven days.
    """

    id: str
    finish_timestamp: int


class RunDismissalJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The first dismissal that covers a failure. `Reason` needs a role, and `Caller` is for administrators.

    If the first came too late (see `DismissedWhileOpen`), a dismissal of the run itself takes its place.
    `Of` is `Run` or `Schedule`. The dismissal of a whole job does not have it.
    """

    at: int
    reason: str
    caller: CallerJson | None
    of: str | msgspec.UnsetType = msgspec.UNSET


class HistoryRunJson(msgspec.Struct, frozen=True, rename="pascal"):
    """What every view of a live or expired run has. `ListedRunJson` describes the fields for users."""

    id: str
    name: str
    status: views.HistoryStatus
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
    scheduled_date: str | msgspec.UnsetType = msgspec.UNSET
    parameters: Mapping[str, str | None] | msgspec.UnsetType = msgspec.UNSET
    requeues: int | msgspec.UnsetType = msgspec.UNSET
    requeued_as: str | msgspec.UnsetType = msgspec.UNSET
    replaced_by: str | msgspec.UnsetType = msgspec.UNSET
    concurrency_key: str | msgspec.UnsetType = msgspec.UNSET
    group: str | msgspec.UnsetType = msgspec.UNSET
    progress: Progress | msgspec.UnsetType = msgspec.UNSET
    image_digest: str | msgspec.UnsetType = msgspec.UNSET
    cpu_seconds: float | msgspec.UnsetType = msgspec.UNSET
    peak_memory_bytes: int | msgspec.UnsetType = msgspec.UNSET
    stopping: bool | msgspec.UnsetType = msgspec.UNSET
    done_by_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    succeeded_late: bool | msgspec.UnsetType = msgspec.UNSET


class ListedRunJson(HistoryRunJson, frozen=True):
    """A live or expired run. `Schedule` is empty if none triggered it. `Partial`: some of its details are unknown.

    `RetryOf` is the run that this one repeats, or empty. `Retried`: another run repeats this one.
    `ScheduledTimestamp` is the instant that it is for, if any, and `ScheduledDate` the day of that instant in the
    schedule's zone, as it was recorded. A group has `Progress`, and its items have `Group`.
    `Requeues`, `RequeuedAs`, `ReplacedBy`, `Stopping`, `DoneByTimestamp` and `SucceededLate` are as in `RunRow`.
    Only administrators get `ConcurrencyKey`.
    `ImageDigest` is that of the last attempt that has one. `CpuSeconds` is the sum over its attempts, and
    `PeakMemoryBytes` their maximum. With `results`, it has `Retries`, any `Result`, and what followed a failure, as in
    `HistoryRunDetail`.
    With `tail`, a failed run has `Failure`, the `Detail` of its event `RunFailed`, and for administrators any `Parent`.
    If the output of its last attempt is kept, `Output` has its last lines with their control codes, at most 4 KiB.
    `OutputTruncated` is true if those lines may be incomplete: their beginning was cut off, or the run was stopped and
    may have printed more afterwards. `Cause` is the failure in words, and `CauseDetail` what else is known.
    With a `tail` above 0, `ErrorLine` is the error in the kept output. If that is the output of a group's item, or of
    an attempt before a timeout, `ErrorRun` and `ErrorAttempt` say which.
    """

    retries: Sequence[str] | msgspec.UnsetType = msgspec.UNSET
    result: str | msgspec.UnsetType = msgspec.UNSET
    result_truncated: bool | msgspec.UnsetType = msgspec.UNSET
    result_masked: bool | msgspec.UnsetType = msgspec.UNSET
    result_withheld: bool | msgspec.UnsetType = msgspec.UNSET
    failure: str | msgspec.UnsetType = msgspec.UNSET
    parent: str | msgspec.UnsetType = msgspec.UNSET
    output: str | msgspec.UnsetType = msgspec.UNSET
    output_truncated: bool | msgspec.UnsetType = msgspec.UNSET
    cause: str | msgspec.UnsetType = msgspec.UNSET
    cause_detail: str | msgspec.UnsetType = msgspec.UNSET
    error_line: str | msgspec.UnsetType = msgspec.UNSET
    error_run: str | msgspec.UnsetType = msgspec.UNSET
    error_attempt: int | msgspec.UnsetType = msgspec.UNSET
    succeeded_retry: SucceededRetryJson | msgspec.UnsetType | None = msgspec.UNSET
    dismissal: RunDismissalJson | msgspec.UnsetType | None = msgspec.UNSET
    not_checked: str | msgspec.UnsetType = msgspec.UNSET
    made_up_by: MadeUpByJson | msgspec.UnsetType | None = msgspec.UNSET
    dismissed_while_open: bool | msgspec.UnsetType | None = msgspec.UNSET
    settled_by: SettledByJson | msgspec.UnsetType | None = msgspec.UNSET


class HistoryEventJson(msgspec.Struct, frozen=True, rename="pascal"):
    """One event of a run, and who requested it, if anybody did."""

    index: int
    at: int
    type: str
    detail: str
    caller: CallerJson | None
    image_digest: str | msgspec.UnsetType = msgspec.UNSET
    cpu_seconds: float | msgspec.UnsetType = msgspec.UNSET
    peak_memory_bytes: int | msgspec.UnsetType = msgspec.UNSET


class AttemptJson(msgspec.Struct, frozen=True, rename="pascal"):
    """One pod or process of a run. `OutputKept`: the history has the end of its output."""

    number: int
    start_timestamp: int
    finish_timestamp: int
    exit_code: int | None
    reason: str
    output_kept: bool
    image_digest: str | msgspec.UnsetType = msgspec.UNSET
    cpu_seconds: float | msgspec.UnsetType = msgspec.UNSET
    peak_memory_bytes: int | msgspec.UnsetType = msgspec.UNSET


class HistoryRunDetailJson(HistoryRunJson, frozen=True, kw_only=True):
    """A run with its events and attempts. `Definition` is as in `Run`, null if unknown. `WaitMilliseconds` is its time
    in the queue, -1 while it is still there. `LogEvents` are its events with all their fields, as in `/events`.
    `Retries` are the last 100 runs that repeat it, oldest first. `Result` is what a job with `KeepResult` returned.
    With `ResultMasked`, `***` in it stands for a secret. `ResultWithheld`: it has a result, which this external caller
    may not read. `Warnings` name what makes its outcome doubtful.
    A failed run has `SucceededRetry`, `MadeUpBy`, `SettledBy` and `Dismissal`, each null if none was found. If one may
    have been missed, `NotChecked` says why. `DismissedWhileOpen` is true if the dismissal was of this run, or if the
    failure was then in its job's list of missing work. It is null without a dismissal, or if the answer is unknown.
    """

    path: str
    definition: Mapping[str, JsonValue] | None
    events: Sequence[HistoryEventJson]
    attempt_list: Sequence[AttemptJson]
    wait_milliseconds: int
    waits: Sequence[views.HistoryWait]
    log_events: Sequence[Mapping[str, JsonValue]]
    retries: Sequence[str]
    estimated_start_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    parent: str = ""
    follow_ups: Sequence[FollowUp] = ()
    result: str | msgspec.UnsetType = msgspec.UNSET
    result_truncated: bool | msgspec.UnsetType = msgspec.UNSET
    result_masked: bool | msgspec.UnsetType = msgspec.UNSET
    result_withheld: bool | msgspec.UnsetType = msgspec.UNSET
    warnings: Sequence[str] | msgspec.UnsetType = msgspec.UNSET
    logs_url: str | msgspec.UnsetType = msgspec.UNSET
    succeeded_retry: SucceededRetryJson | msgspec.UnsetType | None = msgspec.UNSET
    dismissal: RunDismissalJson | msgspec.UnsetType | None = msgspec.UNSET
    not_checked: str | msgspec.UnsetType = msgspec.UNSET
    made_up_by: MadeUpByJson | msgspec.UnsetType | None = msgspec.UNSET
    dismissed_while_open: bool | msgspec.UnsetType | None = msgspec.UNSET
    settled_by: SettledByJson | msgspec.UnsetType | None = msgspec.UNSET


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
    """A change of a definition, a schedule, a member or the cluster. `Partial`: the previous values are unknown.

    A removed schedule has `Successor`: the id that an edit has given it, or null. It is absent if that is unknown.
    For a schedule, `Name` is its id, and roles get its `Alias`, also in its dismissals.
    `Hidden` names the parameters and variables whose values the caller may not see. They may have changed or not.
    """

    index: int
    at: int
    kind: views.ChangeTopic
    name: str
    job: str
    action: str
    caller: CallerJson | None
    fields: Sequence[FieldChangeJson]
    partial: bool
    successor: str | msgspec.UnsetType | None = msgspec.UNSET
    alias: str | msgspec.UnsetType = msgspec.UNSET
    hidden: Sequence[str] | msgspec.UnsetType = msgspec.UNSET


class SkipJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """A schedule has skipped all its times from `Instant` to `Until`. `Schedule` is the id that it had then.

    `FirstDate` and `LastDate` are the days that those two times are for, if the log has recorded them.
    """

    job: str
    schedule: str
    instant: int
    until: int
    reason: SkipReason
    first_date: str | msgspec.UnsetType = msgspec.UNSET
    last_date: str | msgspec.UnsetType = msgspec.UNSET


class OutcomeJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """A run that succeeded or failed. `StartTimestamp` is -1 if it never got a slot."""

    id: str
    job: str
    status: views.HistoryStatus
    reason: str
    start_timestamp: int
    finish_timestamp: int


class LastRunJson(OutcomeJson, frozen=True):
    """A job's last run that succeeded or failed. Its optional keys are as in `RunRow`."""

    exit_code: int | msgspec.UnsetType = msgspec.UNSET
    done_by_timestamp: int | msgspec.UnsetType = msgspec.UNSET
    succeeded_late: bool | msgspec.UnsetType = msgspec.UNSET


class RecentJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The last outcomes of the definition `Job`, latest first."""

    job: str
    runs: Sequence[OutcomeJson]


class DifferenceJson(FieldChangeJson, frozen=True):
    """A field in the last success (`From`) and in this run (`To`). `ChangedTimestamp` is when the definition got the
    new value. It is null if the value has another source, or if the change is unknown or hidden from the caller.
    """

    changed_at: int | None = msgspec.field(name="ChangedTimestamp")


class AmountJson(msgspec.Struct, frozen=True, rename="pascal"):
    """An amount of this run, that of the last success, and the median of recent successes. Each is null if unknown."""

    run: float | None
    last_success: float | None
    usual: float | None


class ComparisonJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A run beside the last success before it, which is null if there is none. `NotCompared` has sentences
    about what was left out. `Successes` is the number of runs from which the usual amounts are taken.
    """

    last_success: OutcomeJson | None
    differences: Sequence[DifferenceJson]
    not_compared: Sequence[str]
    successes: int
    run_milliseconds: AmountJson
    wait_milliseconds: AmountJson
    cpu_seconds: AmountJson
    peak_memory_bytes: AmountJson


def run_json(
    row: StoredRun,
    overrides: Overrides,
    definition: Definition | None,
    *,
    present: Definition | None,
    retried: bool,
    viewer: Rights,
    progress: Progress | None = None,
) -> HistoryRunJson:
    """A run in a list. Its position in the queue is -1, since only a node's state knows that.

    `present` is the job's present definition. It matters only if the run's own has parameters with `Shown`.
    """
    definition, args = definition or _NO_DEFINITION, overrides.args
    if args is None:
        args = definition.args if viewer.is_admin or definition.pod_template is None else ()
    failure = row.failure if row.status is views.HistoryStatus.FAILED else None
    due_at = (row.recorded_at + each.at for each in row.events if type(each.event) is run_events.RunDue)
    return HistoryRunJson(
        id=run_events.run_id_text(row.id),
        name=run_events.job_object_name(row.job, row.id),
        status=row.status,
        position_in_queue=-1,
        in_queue_timestamp=row.enqueued_at,
        start_timestamp=row.admitted_at,
        finish_timestamp=row.ended_at,
        reason=row.reason,
        attempts=row.attempts,
        job=row.job,
        args=args,
        parameters=visible_values(
            parameter_values(definition, overrides).items(), shown_names(definition, present, overrides), viewer
        ),
        image=overrides.image or definition.image,
        image_digest=row.image_digest or msgspec.UNSET,
        **usage_of(*(each.event for each in row.events)),
        exit_code=row.exit_code,
        schedule="" if row.schedule is None else schedule_id_text(row.schedule),
        caller=_caller_json(row.actor, row.cause) if viewer.is_admin else None,
        partial=row.lacks_details,
        retry_of="" if row.retry_of is None else run_events.run_id_text(row.retry_of),
        retried=retried,
        group=id_or_unset(row.group),
        progress=progress or msgspec.UNSET,
        priority=or_unset(overrides.priority),
        not_before_timestamp=shown_not_before(overrides.not_before, due_at),
        requeues=row.requeues or msgspec.UNSET,
        requeued_as=id_or_unset(failure.requeued_as if failure else None),
        replaced_by=id_or_unset(failure.replaced_by if failure else None),
        concurrency_key=overrides.concurrency_key if viewer.is_admin and overrides.concurrency_key else msgspec.UNSET,
        scheduled_timestamp=row.instant if row.instant >= 0 else msgspec.UNSET,
        scheduled_date=row.scheduled_date or msgspec.UNSET,
        stopping=(row.ended_at < 0 and row.was_told_to_stop) or msgspec.UNSET,
        done_by_timestamp=or_unset(row.deadline),
        succeeded_late=has_succeeded_late(row) or msgspec.UNSET,
    )


def event_json(each: views.HistoryRunEvent, viewer: Rights) -> HistoryEventJson:
    """An event of a run, summarised in one line of text."""
    return HistoryEventJson(
        index=each.index,
        at=each.at,
        type=type_name(each.event),
        detail=redacted(event_detail(each.event), viewer),
        caller=_caller_json(each.actor, each.cause) if isinstance(each.event, _REQUESTED) else None,
        image_digest=image_digest_of(each.event),
        **usage_of(each.event),
    )


def attempts_json(row: StoredRun, with_output: Collection[int], viewer: Rights) -> list[AttemptJson]:
    """The attempts that the events of a run mention. `with_output`: the numbers of those whose output is kept."""
    events = [
        each.event for each in row.events if isinstance(each.event, run_events.AttemptStarted | run_events.AttemptEnded)
    ]
    starts = {each.attempt: each for each in events if isinstance(each, run_events.AttemptStarted)}
    ends = {each.attempt: each for each in events if isinstance(each, run_events.AttemptEnded)}
    return [
        AttemptJson(
            number=number,
            start_timestamp=starts[number].started_at_ms if number in starts else -1,
            finish_timestamp=ends[number].ended_at_ms if number in ends else -1,
            exit_code=ends[number].exit_code if number in ends else None,
            reason=redacted(ends[number].reason, viewer) if number in ends else "",
            output_kept=number in with_output,
            image_digest=image_digest_of(starts[number]) if number in starts else msgspec.UNSET,
            **usage_of(ends.get(number)),
        )
        for number in dict.fromkeys(each.attempt for each in events)
    ]


def log_event_json(each: views.HistoryRunEvent, job: str, viewer: Rights) -> Mapping[str, JsonValue]:
    """An event of a run with all its fields, as in `/events`."""
    record = Record(each.at, each.cause, (), () if each.actor is None else ((0, each.actor),))
    of_job = None if isinstance(each.event, ClockReset) else job
    return render_event(Cursor(Index(each.index), each.position), record, each.event, of_job, viewer=viewer)


def stats_json(sums: Sums) -> StatsJson:
    """One step of one job."""
    return StatsJson(
        job=sums.job,
        from_ms=sums.start,
        to_ms=sums.start + sums.step,
        succeeded=sums.succeeded,
        failed=sums.failed,
        deleted=sums.deleted,
        wait_milliseconds=_percentiles_json(sums.waited),
        run_milliseconds=_percentiles_json(sums.ran),
        cancelled=sums.cancelled,
    )


def _percentiles_json(counts: Mapping[int, int]) -> PercentilesJson | None:
    return PercentilesJson(*percentiles(counts, (50, 90, 99, 100))) if counts else None


def change_json(row: StoredChange, viewer: Rights, alias: str = "", shown: Collection[str] = ()) -> ChangeJson:
    """One change, with the fields that differ. Every role may see the values of the `shown` parameters."""
    return ChangeJson(
        index=row.seq >> POSITION_BITS,
        at=row.at,
        kind=row.kind,
        name=row.name,
        job=row.job,
        action=row.action,
        caller=_caller_json(row.actor, row.cause) if viewer.is_admin else None,
        fields=[FieldChangeJson(*each) for each in changed_fields(row, viewer, shown)],
        partial=row.partial,
        successor=_successor_json(row),
        alias=alias or msgspec.UNSET,
        hidden=hidden_fields(row, viewer, shown) or msgspec.UNSET,
    )


def _successor_json(row: StoredChange) -> str | msgspec.UnsetType | None:
    if row.successor is None:
        return msgspec.UNSET
    return schedule_id_text(row.successor) if row.successor else None


def dismissal_json(row: StoredChange | None, viewer: Rights) -> RunDismissalJson | None:
    """The change that records a dismissal, as a failed run shows it."""
    if row is None or not isinstance(row.after, JobDismissed | ScheduleDismissed | RunDismissed):
        return None
    caller = _caller_json(row.actor, row.cause) if viewer.is_admin else None
    of = row.action.removesuffix("Dismissed") or msgspec.UNSET
    return RunDismissalJson(row.at, row.after.note if viewer.has_role else "", caller, of)


def describe_gaps(gaps: Sequence[views.HistoryGap]) -> str:
    """These periods in words."""
    return ", ".join(
        f"the time from {utc_millis(gap.from_ms)} to {utc_millis(gap.to_ms)}"
        if gap.first > 1
        else f"the time before {utc_millis(gap.to_ms)}"
        for gap in gaps
    )


MAY_HAVE_STARTED: Final = "The run may have started in the cluster from before the recovery, which then has its output."


def why_no_run(run: run_events.RunId, start: views.HistoryStart, viewer: Rights) -> str:
    """The error for a run that the history does not have, or hides from this caller. Both get the same text."""
    sees_all = viewer.sees_all_jobs and viewer.only_owner is None
    missing = f"The history has no run {run_events.run_id_text(run)}{'' if sees_all else ' that this caller may see'}."
    if start.gaps:
        return f"{missing} It lacks {describe_gaps(gaps_of(start))}."
    begins = f" It begins at {utc_millis(start.at)}; runs that ended before are not kept." if start.at else ""
    return f"{missing}{begins}"


def why_no_output(
    run: StoredRun,
    attempt: int | None,
    kept: views.HistoryOutput | None,
    viewer: Rights,
    *,
    offline: bool = False,
    on_kubernetes: bool = False,
) -> str:
    """The error for a run that has no live output, and no kept one or only the reason why it could not be read.

    `offline`: nobody looked for live output, so it may still exist.
    """
    if kept is not None:
        return f"The output of attempt {kept.attempt} could not be kept: {redacted(kept.error, viewer)}"
    if not run.uid and run.ended_at < 0:
        return f"The run is {run.status} and has not written anything yet."
    if not run.attempts and run.reason == run_events.RECOVERED:
        return MAY_HAVE_STARTED
    if not run.uid and not run.lacks_details:
        return "The run never started, so it has written nothing."
    if attempt is not None and attempt > run.attempts:
        return f"The run has no attempt {attempt}; it had {run.attempts}."
    if offline:
        return (
            "The log keeps only the end of a failed attempt's output (KeepFailedOutputBytes), and has none here. "
            "For live and stored output, ask the service with --url."
        )
    if on_kubernetes:
        return (
            "The output is gone. Kubernetes removes it with the pod, at the latest when the run expires. To keep it "
            "longer, raise the job's TtlSecondsAfterFinished, or collect the pods' logs in a log store and link to "
            "that with SlimFaas__LogsUrl. Without the pod, only the end of a failed attempt's output is kept "
            "(KeepFailedOutputBytes), unless the job has KeepSucceededOutputBytes."
        )
    return (
        "The output is gone. A runner stores it for internal callers until it is deleted, within StoreOutputDays, "
        "SlimFaas__MaxStoredOutputBytes and its free disk space. Beyond that, only the end of a failed attempt's "
        "output is kept (KeepFailedOutputBytes), unless the job has KeepSucceededOutputBytes. "
        "StoreOutputDays defaults to 0 if the job sets one of these two, or its TTL, to 0."
    )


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
        kind=actor.kind,
        address=actor.address or None,
        request_id=actor.request_id or None,
        pod=actor.pod or None,
        service_account=actor.service_account or None,
        user=actor.user or None,
        name=actor.name or None,
        node=actor.node or None,
        schedule=None if actor.schedule is None else schedule_id_text(actor.schedule),
        instant=actor.instant,
        role=actor.role,
    )
