"""The typed results: read-only views of the service's JSON.

A view converts a field when it is read. Fields that the client does not know stay in `raw`, and those that an older
server does not send have their defaults. Statuses and kinds are plain strings, since a newer server may add some.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, date, datetime, timedelta
from typing import Any, ClassVar, Final, NamedTuple, Self, overload

from .transport import JsonObject

FINAL_STATUSES: Final = frozenset({"Succeeded", "Failed", "Deleted"})
EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


class RunRef(NamedTuple):
    """Identifies a run. As text it is `NAME/ID`, which every method and command accepts."""

    job: str
    id: str

    def __str__(self) -> str:
        return f"{self.job}/{self.id}"


class RunCount(int):
    """The number of runs that a bulk action took."""

    version: str = ""
    """That of a dry run `with_version`, for `if_version`."""


class RetryCount(RunCount):
    """The number of runs that a bulk retry took. Its attributes count the matching runs that it left out.

    Those from `skipped_done` on are parts of `skipped_retried`. They are 0 when a key has returned an earlier result.
    """

    skipped_retried: int
    """All that `include_retried` would add, such as unsuccessful runs that already have a retry."""

    skipped_cancelled: int
    """Runs that were cancelled."""

    skipped_done: int
    """Failures whose work another run has done."""

    skipped_under_way: int
    """Failures whose work an unfinished run is doing."""

    skipped_outdated: int
    """Failures after which a job that keeps only the newest input was triggered again."""

    skipped_dismissed: int
    """Failures that were given up."""

    skipped_unknown: int
    """Failures whose work may have run."""

    skipped_duplicate: int
    """Failures of the same work as one that was taken."""

    items: int = 0
    """The items that the retried groups repeat, including cancelled ones."""

    def __new__(
        cls,
        count: int,
        skipped_retried: int = 0,
        skipped_cancelled: int = 0,
        *,
        skipped_done: int = 0,
        skipped_under_way: int = 0,
        skipped_outdated: int = 0,
        skipped_dismissed: int = 0,
        skipped_unknown: int = 0,
        skipped_duplicate: int = 0,
    ) -> Self:
        self = super().__new__(cls, count)
        self.skipped_retried = skipped_retried
        self.skipped_cancelled = skipped_cancelled
        self.skipped_done = skipped_done
        self.skipped_under_way = skipped_under_way
        self.skipped_outdated = skipped_outdated
        self.skipped_dismissed = skipped_dismissed
        self.skipped_unknown = skipped_unknown
        self.skipped_duplicate = skipped_duplicate
        return self


SKIPPED_COUNTS: Final = {
    "SkippedRetried": "skipped_retried",
    "SkippedCancelled": "skipped_cancelled",
    "SkippedDone": "skipped_done",
    "SkippedUnderWay": "skipped_under_way",
    "SkippedOutdated": "skipped_outdated",
    "SkippedDismissed": "skipped_dismissed",
    "SkippedUnknown": "skipped_unknown",
    "SkippedDuplicate": "skipped_duplicate",
}
"""The attribute of a `RetryCount` for each key of the response."""


class Dismissal(list["AttentionItem"]):
    """The notices that a dismissal has marked as intended. Only that of a job has any."""

    dropped_times: int
    """How many missing times the service was still to make up (`CatchUpSeconds`). They no longer start."""

    given_up: int | None = None
    """With `if_version`: how many items were given up. It is 0 if they were done or dismissed meanwhile."""

    left: int | None = None
    """With `if_version`: how many other items the list of the job or schedule still has."""

    def __init__(self, intended: Iterable[AttentionItem] = (), dropped_times: int = 0) -> None:
        super().__init__(intended)
        self.dropped_times = dropped_times


class _Field[T]:
    """A read-only attribute that converts the value of one key, or None if the key is absent."""

    def __init__(self, key: str, convert: Callable[[Any], T]) -> None:
        self._key, self._convert = key, convert

    @overload
    def __get__(self, view: None, owner: type) -> Self: ...
    @overload
    def __get__(self, view: JsonView, owner: type) -> T: ...
    def __get__(self, view: JsonView | None, owner: type) -> Self | T:
        return self if view is None else self._convert(view.raw.get(self._key))


def _text(key: str) -> _Field[str]:
    return _Field(key, lambda value: value or "")


def _optional_text(key: str) -> _Field[str | None]:
    return _Field(key, lambda value: value or None)


def _number(key: str) -> _Field[int]:
    return _Field(key, lambda value: value or 0)


def _time(key: str) -> _Field[datetime | None]:
    return _Field(key, lambda ms: None if ms is None or ms < 0 else EPOCH + timedelta(milliseconds=ms))


def _texts(key: str) -> _Field[Sequence[str]]:
    return _Field(key, lambda values: tuple(values or ()))


def _object(key: str) -> _Field[JsonObject]:
    return _Field(key, lambda value: value or {})


def _list[T](key: str, view: Callable[[JsonObject], T]) -> _Field[Sequence[T]]:
    return _Field(key, lambda values: tuple(map(view, values or ())))


def _optional[T](key: str, view: Callable[[JsonObject], T]) -> _Field[T | None]:
    return _Field(key, lambda value: None if value is None else view(value))


class JsonView:
    """The base of all results. `raw` is the JSON as the service sent it."""

    _SHOWN: ClassVar[tuple[str, ...]] = ()

    def __init__(self, raw: JsonObject) -> None:
        self.raw = raw

    def __eq__(self, other: object) -> bool:
        return isinstance(other, type(self)) and self.raw == other.raw

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={getattr(self, name)!r}' for name in self._SHOWN)})"


class WaitCause(JsonView):
    """One reason why a run waits. `run_ids` are some of the runs that cause it."""

    _SHOWN = ("kind", "detail")

    kind = _text("Kind")
    detail = _text("Detail")
    since = _time("Since")
    run_ids = _texts("Ids")


class FollowUpRun(JsonView):
    """A run that the end of another one started. If it was dropped, `id` is None and `error` says why."""

    _SHOWN = ("job", "id")

    job = _text("Job")
    id = _optional_text("Id")
    error = _optional_text("Error")


class GroupProgress(JsonView):
    """The items of a group by state. Cancelled and deleted ones count as `failed`."""

    _SHOWN = ("total", "queued", "running", "succeeded", "failed")

    total = _number("Total")
    queued = _number("Queued")
    running = _number("Running")
    succeeded = _number("Succeeded")
    failed = _number("Failed")

    @property
    def ended(self) -> int:
        return self.succeeded + self.failed


class JobRun(JsonView):
    """A run as it was when it was read. In lists it has no `definition`, `result`, `why`, `parent` or `follow_ups`."""

    _SHOWN = ("job", "id", "status")

    id = _text("Id")
    job = _text("Job")
    status = _text("Status")
    reason = _text("Reason")
    attempts = _number("Attempts")
    priority = _number("Priority")
    position: _Field[int | None] = _Field("PositionInQueue", lambda value: value if value and value > 0 else None)
    scheduled_date: _Field[date | None] = _Field("ScheduledDate", lambda day: day and date.fromisoformat(day))
    queued_at = _time("InQueueTimestamp")
    not_before = _time("NotBeforeTimestamp")
    estimated_start = _time("EstimatedStartTimestamp")
    started_at = _time("StartTimestamp")
    finished_at = _time("FinishTimestamp")
    done_by = _time("DoneByTimestamp")
    succeeded_late = _Field("SucceededLate", bool)
    retry_of = _optional_text("RetryOf")
    requeues = _number("Requeues")
    requeued_as = _optional_text("RequeuedAs")
    replaced_by = _optional_text("ReplacedBy")
    concurrency_key = _optional_text("ConcurrencyKey")
    parameters = _object("Parameters")
    group = _optional_text("Group")
    progress = _optional("Progress", GroupProgress)
    parent = _optional_text("Parent")
    follow_ups = _list("FollowUps", FollowUpRun)
    result = _optional_text("Result")
    result_truncated = _Field("ResultTruncated", bool)
    result_masked = _Field("ResultMasked", bool)
    image_digest = _optional_text("ImageDigest")
    warnings = _texts("Warnings")
    definition = _object("Definition")

    @property
    def ref(self) -> RunRef:
        return RunRef(self.job, self.id)

    @property
    def has_ended(self) -> bool:
        return self.status in FINAL_STATUSES

    @property
    def succeeded(self) -> bool:
        return self.status == "Succeeded"

    @property
    def retried(self) -> bool:
        """Whether another run was triggered as a retry of this one."""
        return bool(self.raw.get("Retried") or self.raw.get("Retries"))

    @property
    def logs_url(self) -> str | None:
        """The link to its lines in the log store, if the service has `SlimFaas__LogsUrl`. Lists do not have it."""
        url: str | None = self.raw.get("LogsUrl")
        return url

    @property
    def failure(self) -> str | None:
        """Why it failed, with the orchestrator's details if this view has them; None unless it failed."""
        details = [event["Detail"] for event in self.raw.get("Events", ()) if event["Type"] == "RunFailed"]
        return (details[-1] if details else self.reason) if self.status == "Failed" else None

    @property
    def exit_code(self) -> int | None:
        """The exit code of the last attempt; None if that has not exited."""
        code: int | None = self.raw.get("ExitCode")
        return code

    @property
    def args(self) -> Sequence[str]:
        return tuple(self.raw.get("Args") or self.definition.get("Args") or ())

    @property
    def why(self) -> Sequence[WaitCause]:
        """Why it is waiting now."""
        open_waits = (wait for wait in self.raw.get("Waits", ()) if wait["Until"] < 0)
        return tuple(map(WaitCause, self.raw.get("Why", open_waits)))


class WorkStatus(JsonView):
    """How a run stands, together with its automatic tries."""

    _SHOWN = ("job", "id", "status")

    id = _text("Id")
    """The id that was asked for."""

    current_id = _text("CurrentId")
    """The id of the latest automatic try, or else `id`."""

    job = _text("Job")
    """The name of its job."""

    status = _text("Status")
    """The status of the latest try. Cancelled work is `Failed`, with the reason `Cancelled`."""

    has_ended = _Field("HasEnded", bool)
    """Whether the latest try has ended, and no other follows."""

    tries = _number("Tries")
    """The number of tries so far, including one that waits."""

    position: _Field[int | None] = _Field("PositionInQueue", lambda value: value)
    """Its place in the queue, from 1; None unless it is queued."""

    runs_ahead: _Field[int | None] = _Field("RunsAhead", lambda value: value)
    """With `progress`: the runs ahead that can start. None unless it is queued, due, and not held by its own key."""

    why = _list("Why", WaitCause)
    """With `progress`: why it waits, or that it is being stopped."""

    parameters = _object("Parameters")
    """The parameters by name. A value is None if the caller may not see it."""

    reason = _optional_text("Reason")
    """Why it failed, such as `BackoffLimitExceeded`."""

    attempt_reason = _optional_text("AttemptReason")
    """Why the last attempt ended, such as `OOMKilled`, once the work has ended."""

    exit_code: _Field[int | None] = _Field("ExitCode", lambda value: value)
    """The exit code of the last attempt, once the work has ended."""

    result = _optional_text("Result")
    """The text that the job returned."""

    result_truncated = _Field("ResultTruncated", bool)
    """Whether `result` was cut to its size limit."""

    result_masked = _Field("ResultMasked", bool)
    """Whether secrets in `result` were masked."""

    replaced_by = _optional_text("ReplacedBy")
    """The id of the run that took its place in the queue."""

    retried_as = _optional_text("RetriedAs")
    """The id of the run that a caller started as its retry."""

    percent: _Field[float | None] = _Field("Percent", lambda value: value)
    """The progress from 0 to 100, if it was asked for and the running attempt has reported it."""

    progress_text = _optional_text("ProgressText")
    """The text that the job wrote with that percentage."""

    @property
    def succeeded(self) -> bool:
        return self.status == "Succeeded"


class LogEvent(JsonView):
    """An event of the log. `cursor` is its place there, on every node. The fields of its type are in `raw`."""

    _SHOWN = ("cursor", "type", "job", "run_id")

    cursor = _text("Index")
    at: _Field[datetime] = _Field("At", lambda ms: EPOCH + timedelta(milliseconds=ms or 0))
    type = _text("Type")
    job = _optional_text("Job")
    run_id = _optional_text("Id")
    actor = _object("Actor")


class DryRunResult(JsonView):
    """What a trigger would run. `queue` is the name of the definition that it would use."""

    _SHOWN = ("job", "queue", "starts_at_once")

    job = _text("Job")
    queue = _text("Queue")
    starts_at_once = _Field("StartsAtOnce", bool)
    definition = _object("Definition")
    warnings = _texts("Warnings")


class QueueRestriction(JsonView):
    """A pause, or a limit with its number of `slots`. `until` is None if it lasts until it is lifted."""

    _SHOWN = ("slots", "until", "reason")

    slots = _number("Limit")
    since = _time("Since")
    until = _time("Until")
    reason = _text("Reason")
    version = _text("Version")


class Pool(JsonView):
    """A pool. `slots` is None if it has no limit. `holders` has the ids of up to 100 runs.

    `holds` counts the slots that ended runs still hold for `min_hold_seconds`. They are not among the `occupied`.
    """

    _SHOWN = ("name", "slots", "occupied", "queued", "pause")

    name = _text("Name")
    slots: _Field[int | None] = _Field("Slots", lambda value: value)
    occupied = _number("Occupied")
    queued = _number("Queued")
    pause = _optional("Pause", QueueRestriction)
    jobs = _texts("Jobs")
    holders = _texts("Holders")
    min_hold_seconds = _number("MinHoldSeconds")
    holds = _number("Holds")


class AttentionItem(JsonView):
    """A fault or a notice. `subject` is the id of its run or schedule, or the name of its pool."""

    _SHOWN = ("kind", "severity", "job", "text")

    kind = _text("Kind")
    severity = _text("Severity")
    job = _optional_text("Job")
    text = _text("Text")
    remedy = _text("Remedy")
    subject = _optional_text("Subject")
    at = _time("Timestamp")
    nodes = _texts("Nodes")
    alias = _optional_text("Alias")
    similar_count = _number("SimilarCount")
    failing_schedules = _number("FailingSchedules")
    newest_failing = _optional_text("NewestFailing")
    make_up_command = _optional_text("MakeUpCommand")
    missing = _number("Missing")
    dismiss_command = _optional_text("DismissCommand")
    holds_up = _texts("HoldsUp")
    late = _number("Late")
    deadline = _time("DeadlineTimestamp")
    expected_end = _time("ExpectedEndTimestamp")
    resolved = _Field("Resolved", bool)

    @property
    def is_fault(self) -> bool:
        """Whether declared work is not done, or a guarantee does not hold."""
        return self.severity == "Fault"


class MissingItem(JsonView):
    """Work that was not done. `detail` is the cause in words, and `run_id` its last failed run.

    `cause` is Failed, FollowUpDropped, Skipped, Stopped or Unknown. `state` is Missing, UnderWay or Paused.
    It `may_have_run` in `similar_run_id`, which has equal input and another idempotency key, or else before a restore.
    """

    _SHOWN = ("job", "id", "state", "detail")

    id = _text("Id")
    job = _text("Job")
    cause = _text("Cause")
    state = _text("State")
    detail = _text("Detail")
    may_have_run = _Field("MayHaveRun", bool)
    similar_run_id = _optional_text("SimilarRun")
    is_input_gone = _Field("IsInputGone", bool)
    run_id = _optional_text("Run")
    next_run_id = _optional_text("NextRun")
    parent_id = _optional_text("Parent")
    schedule = _optional_text("Schedule")
    alias = _optional_text("Alias")
    scheduled_at = _time("ScheduledTimestamp")
    scheduled_date = _Field("ScheduledDate", lambda text: date.fromisoformat(text) if text else None)
    since = _time("SinceTimestamp")
    at = _time("Timestamp")
    args = _texts("Args")
    parameters = _object("Parameters")


class MissingList(list[MissingItem]):
    """Items of missing work. It is true as long as any work is missing, even if that is only `counted` or `held_up`."""

    counted: int = 0
    """Further items of these jobs or this schedule that are beyond the list's bounds. Only a dismissal ends them."""
    held_up: tuple[str, ...] = ()
    """The jobs that wait for the missing work of a job before them, which this list does not have."""
    version: str = ""
    """For `if_version`, if the list was read `with_version`."""

    def __bool__(self) -> bool:
        return bool(len(self) or self.counted or self.held_up)


class MissingRetry(JsonView):
    """What became of a job's missing work. `under_way`, `paused`, `unknown`, `outdated` and `counted` were left alone.

    `refused` has the reason for each further item that got no run, by its id. If the queue was full, `detail` names
    the limit, and `next` is the `after` with which to go on.
    """

    _SHOWN = ("started", "under_way", "is_complete")

    started = _number("Started")
    under_way = _number("UnderWay")
    paused = _number("Paused")
    unknown = _number("Unknown")
    outdated = _Field("Outdated", lambda count: int(count or 0))
    counted = _number("Counted")
    has_newer_success = _Field("HasNewerSuccess", bool)
    refused = _Field("Refused", lambda rows: {str(each["Id"]): str(each["Detail"]) for each in rows or ()})
    is_queue_full = _Field("IsQueueFull", bool)
    detail = _text("Detail")
    next = _optional_text("Next")

    @property
    def is_complete(self) -> bool:
        """Whether every selected item is done, under way, outdated or paused."""
        return not (self.unknown or self.counted or self.refused or self.next)


def joined_retries(earlier: MissingRetry, later: MissingRetry) -> MissingRetry:
    """The sum of two parts."""
    summed = ("Started", "UnderWay", "Paused", "Unknown", "Refused")
    sums = {key: earlier.raw[key] + later.raw[key] for key in summed}
    return MissingRetry({**later.raw, **sums, "Outdated": earlier.outdated + later.outdated})


class QueueState(JsonView):
    """The pause and the limit of a queue; each is None if there is none."""

    _SHOWN = ("name", "pause", "limit")

    name = _text("Name")
    pause = _optional("Pause", QueueRestriction)
    limit = _optional("Limit", QueueRestriction)
