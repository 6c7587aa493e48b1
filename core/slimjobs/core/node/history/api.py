"""The queries of the history store and their errors. Importing this loads neither SQLite nor trio."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable, Collection, Container, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol

from slimjobs.core.decide.commands import DismissRun, DismissSchedule
from slimjobs.core.decide.errors import Refusal
from slimjobs.core.decide.runs.retries import ItemsToRetry
from slimjobs.core.node.history.rendering import (
    ChangeJson,
    ComparisonJson,
    HistoryRunDetailJson,
    HistoryRunJson,
    LastRunJson,
    OutcomeJson,
    RecentJson,
    SkipJson,
    StatsJson,
)
from slimjobs.core.node.history.work_status import FoundWork
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import Rights
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.projections.history import views
from slimjobs.projections.history.marks import Axis, Mark
from slimjobs.projections.history.rows import StoredRun
from slimjobs.projections.work.objections import Objection

TOO_SLOW: Final = "The query took too long and was cancelled. Narrow it by job or by time."


class HistoryError(Exception):
    """A query has no result. The message says why, in a sentence for users."""


class HistoryUnavailable(HistoryError):
    """The store is being rebuilt, is behind the log, or has failed. The query may succeed later."""


class HistoryIncomplete(HistoryUnavailable):
    """The result would be wrong without rows that are still to be copied from other nodes."""


class HistoryDamaged(HistoryUnavailable):
    """A query found the store's file missing or damaged."""


class HistoryTimeout(HistoryError):
    """The query took too long and was cancelled."""


class HistoryTooLarge(HistoryError):
    """The result would have too many rows."""


class HistoryRefused(HistoryError):
    """The cluster could not confirm what is committed, or the filter cannot be used, as `refusal` says."""

    def __init__(self, refusal: Refusal) -> None:
        super().__init__(refusal.detail)
        self.refusal = refusal


class JobPast(NamedTuple):
    """What the history adds to a job's row in the overview."""

    last_run: LastRunJson | None
    usual_ms: int | None
    marks: list[Mark]


class HistoryLookups(Protocol):
    """Blocking queries, for one caller. Each is one read transaction. Rows that the caller may not see are left out.

    Lists are in reverse order of the log. `before` is the `next` of the previous page. A page of large rows may have
    fewer than `limit`, so only `next` says whether more follow.
    """

    def check_parameters(self, where: views.RunFilter) -> None:
        """Raise `HistoryRefused` if the caller may see a parameter of the filter in none of the selected jobs."""

    def runs(
        self, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[HistoryRunJson]]:
        """A page of runs."""

    def extended_runs(
        self, extras: views.RunExtras, where: views.RunFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[HistoryRunJson]]:
        """A page of `runs`, with the fields that `extras` asks for. No wait is explained."""

    def run(self, run: RunId) -> views.HistoryResult[HistoryRunDetailJson | None]:
        """One run, with its events, attempts and waits."""

    def row(self, run: RunId) -> views.HistoryResult[StoredRun | None]:
        """One run as it is stored. Nothing in it is redacted."""

    def output(self, run: RunId, attempt: int | None = None) -> views.HistoryResult[views.HistoryOutput | None]:
        """The kept output of an attempt, by default of the last one that has any."""

    def changes(
        self, where: views.ChangeFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[ChangeJson]]:
        """A page of changes."""


def too_many_bytes(inputs: str, max_bytes: int) -> HistoryTooLarge:
    """The refusal of a bulk retry, which queues all its runs or none."""
    return HistoryTooLarge(
        f"The {inputs} have more than {max_bytes} bytes; nothing was done. Retry one part of the period at a time, "
        "with --since and --until (in REST: from and to), or raise SlimFaas__MaxBatchBytes."
    )


class RetryQuestion(NamedTuple):
    """Some failures that are to be repeated, and what the state knew of them after the log index `read_after`."""

    read_after: int
    unconfirmed: Collection[RunId]
    """Those that are not the last run of a listed item. They may be done or dismissed."""
    unlisted: Container[RunId]
    """Those of them that no schedule and no item stands for, so that nothing records what has done their work."""
    newly_done: Mapping[RunId, RunId]
    """The failures that the state knows to be done, each with its success. The leader has yet to log these."""
    of_any_key: Collection[RunId]
    """Those of jobs with `AnySuccessCounts`."""
    of_own_key: Collection[RunId]
    """Those of jobs with `ReplaceQueued`."""
    listed: Container[RunId]
    """The listed failures of the jobs with either key."""


class TimeQuestion(NamedTuple):
    """The time that a caller wants made up, and what the state knows of its schedule."""

    job: str
    schedule: ScheduleId
    instant: int
    recurrence: tuple[str, str] | None
    """The expression and the zone that the caller has named."""
    present: tuple[str, str]
    bounds: tuple[str | None, str | None]
    owed: Mapping[int, str]
    """The missing times nearby, each with its day if the state knows that."""


class TimeAnswer(NamedTuple):
    """The time that stands for the day, week or month in question. After a move, it can be another instant."""

    instant: int
    recurrence: tuple[str, str]
    day: str
    """Empty unless the time is recorded, so that the leader must check it against `recurrence`."""
    runs: TimeRuns | None


class TimeRuns(NamedTuple):
    """What has become of one scheduled time. Runs count whether or not the caller may see them."""

    deciding: StoredRun
    """A success if there is one, or else an unfinished run, or else the latest run."""
    first: RunId
    """The run with which the time fired or was made up, and which `deciding` is or repeats."""
    has_fired: bool
    """The schedule has started `first` by itself."""


class PastAttempt(NamedTuple):
    """An attempt of a run, or with the number 0 a group."""

    run: StoredRun
    attempt: int
    kept: views.HistoryOutput | None


class HistoryQueries(HistoryLookups, Protocol):
    """All queries of a node's history. An archive answers only the lookups."""

    def skips(
        self, where: views.SkipFilter, limit: int, before: int | None = None
    ) -> views.HistoryResult[list[SkipJson]]:
        """A page of skipped times."""

    def attempts(
        self, where: views.RunFilter, limit: int, first_seq: int | None, first_attempt: int | None
    ) -> views.HistoryResult[list[PastAttempt]]:
        """A page of the attempts of the matching runs, latest first. It may end within a run. Nothing is redacted.

        `group` also selects the earlier tries of its items. A group is listed only if none of its items matches.
        """

    def comparison(self, run: RunId) -> views.HistoryResult[ComparisonJson | None]:
        """Compare a run with the last success before it. Raises `HistoryUnavailable` if the node lacks the memory."""

    def work_statuses(self, runs: Sequence[RunId]) -> views.HistoryResult[list[FoundWork]]:
        """The status of each run with its automatic tries, in this order.

        Raises `HistoryUnavailable` if rows that it needs may still arrive, or if the node lacks the memory.
        """

    def complete_dismissal(self, command: DismissRun | DismissSchedule) -> DismissRun | DismissSchedule:
        """The command with the failed runs that it covers."""

    def runs_of_time(self, question: TimeQuestion) -> views.HistoryResult[TimeAnswer]:
        """Raises `HistoryUnavailable` if rows of that day may still arrive."""

    def last_try(self, run: RunId) -> StoredRun | None:
        """The `row` of the last automatic try of a run, which may be the run itself."""

    def definition_of(self, run: RunId) -> Definition | None:
        """The definition that has accepted a run."""

    def listed_ids(self, where: views.RunFilter, limit: int) -> views.HistoryResult[bytearray]:
        """The concatenated ids of the runs that have not expired, oldest first. Raises `HistoryTooLarge`."""

    def retry_counts(self, where: views.RunFilter, skips: views.RetrySkips) -> views.HistoryResult[views.RetryCounts]:
        """The counts that `retry_sources` would return, without reading the runs."""

    def retry_sources(
        self, where: views.RunFilter, skips: views.RetrySkips, limit: int, max_bytes: int
    ) -> views.HistoryResult[views.RetrySelection]:
        """The runs to retry. Raises `HistoryTooLarge` for more than `limit`, or if several together exceed `max_bytes`.

        `max_bytes` counts their overrides and paths. Raises `HistoryUnavailable` if the node lacks the memory for them,
        as does `items_to_retry`.
        """

    def retry_matches(self, where: views.RunFilter, skips: views.RetrySkips) -> views.HistoryResult[views.RetryMatches]:
        """The runs that `retry_sources` would return, as their positions. Raises `HistoryTooLarge`."""

    def last_retry_sources(self, seqs: Sequence[int], max_bytes: int) -> tuple[list[views.RetrySource], int]:
        """The runs at the last of these sorted positions, oldest first, and how many positions were read.

        It stops soon after their overrides and paths exceed `max_bytes`.
        """

    def objections(self, question: RetryQuestion) -> dict[RunId, list[Objection]]:
        """Which of the failures are done, outdated or dismissed. Runs count whether or not the caller may see them."""

    def objections_to_items(self, runs: Collection[RunId]) -> dict[RunId, list[Objection]]:
        """What other runs do, or have done, of these unsuccessful groups and items. Hidden runs count too.

        A done item is no objection to its group, whose retry leaves it out.
        """

    def repeated_anyway(self, taken: Collection[RunId], skips: views.RetrySkips) -> set[RunId]:
        """Those of the runs of one bulk retry whose work the others will do: follow-ups, and triggers for items."""

    def taken_over_by(self, failed: StoredRun) -> Objection:
        """Which run has the work of a failure that `RetrySkips.retried` leaves out."""

    def newest_retry(self, failed: StoredRun) -> RunId | None:
        """The retry to go on with after this failure, among those that the caller may see. Retries of retries count.

        If the work was repeated on purpose, an unfinished or a successful retry comes before a newer failed one.
        """

    def items_to_retry(self, groups: list[RunId], skips: views.RetrySkips, max_bytes: int) -> dict[RunId, ItemsToRetry]:
        """The items of each group that did not succeed, including those that the caller may not see.

        Raises `HistoryTooLarge` if there are several groups, and their items' overrides together exceed `max_bytes`.
        """

    def result(self, run: RunId) -> views.HistoryResult[dict[str, Any]]:
        """The fields `result` and `result_truncated` for a response about the run; empty if it has no result."""

    def last_ended(self, names: Iterable[str] | None = None) -> views.HistoryResult[dict[str, StoredRun]]:
        """For each definition, or each of these, the `row` of its run that succeeded or failed last."""

    def recent(self, limit: int) -> views.HistoryResult[list[RecentJson]]:
        """For each definition, its last runs that succeeded or failed, latest first, without cancelled ones."""

    def last_failures(self, except_for: Container[str] = ()) -> dict[str, OutcomeJson]:
        """For each definition, a failure among its runs that ended last, started last and were due last.

        They are checked in that order. As in `recent`, only runs that succeeded or failed count, and no cancelled ones.
        """

    def last_ends(self) -> dict[str, views.LastEnd]:
        """For each definition, its last run that succeeded or failed, among those that the caller may see."""

    def failure_rates(self, from_ms: int, to_ms: int) -> dict[str, float]:
        """For each definition with failures in about this period, their share of its outcomes."""

    def job_pasts(
        self, last_ends: Mapping[str, views.LastEnd | None], axis: Axis, with_deadline: Sequence[str] = ()
    ) -> views.HistoryResult[dict[str, JobPast]]:
        """The lanes of these definitions, which the caller must be allowed to see, and their last runs in full.

        The lanes of those `with_deadline` also have the deadlines of their runs.
        """

    def loads(self, at: int, job: str | None = None) -> views.HistoryResult[list[views.JobLoad]]:
        """The jobs that had queued or admitted runs at this time, by name. Raises `HistoryTooLarge`."""

    def stats(self, where: views.StatsFilter) -> views.HistoryResult[list[StatsJson]]:
        """The steps in which runs ended, by time and job. Raises `HistoryTooLarge`."""


class HistoryHealth(NamedTuple):
    """The condition of a node's history, and the number of gaps between its complete periods."""

    condition: views.HistoryCondition = views.HistoryCondition.COMPLETE
    gaps: int = 0


class HistoryService(Protocol):
    """The history of a running node."""

    @property
    def health(self) -> HistoryHealth:
        """Whether the history is complete now."""

    @property
    def revision(self) -> int:
        """Grows whenever results may change without a new record, as when rows are trimmed, refilled or lost."""

    def export_before(self, first_index: int) -> AsyncGenerator[bytes]:
        """The history before this index in chunks, for a log that begins there. Raises `HistoryError`."""

    async def read[T](
        self,
        query: Callable[[HistoryQueries], T],
        *,
        viewer: Rights,
        stale: bool = False,
        wait: bool = True,
        read_index: int | None = None,
    ) -> T:
        """Run `query` in a thread, for a limited time. Raises `HistoryError`.

        It sees all that was acknowledged before; with `stale`, all that this node has. Without `wait`, a store that
        is being rebuilt raises `HistoryUnavailable` at once. Cancellation interrupts the query.
        A caller that has a `read_index` passes it, so that the cluster is not asked again.
        The query and its result count towards the caller's `current_reservation`.
        """


class NoHistory:
    """The history of a node that was assembled without a store."""

    health = HistoryHealth()
    revision = 0

    def export_before(self, first_index: int) -> AsyncGenerator[bytes]:
        """See `HistoryService`."""
        raise HistoryUnavailable("This node keeps no history.")

    async def read[T](
        self,
        query: Callable[[HistoryQueries], T],
        *,
        viewer: Rights,
        stale: bool = False,
        wait: bool = True,
        read_index: int | None = None,
    ) -> T:
        """See `HistoryService`."""
        raise HistoryUnavailable("This node keeps no history.")
