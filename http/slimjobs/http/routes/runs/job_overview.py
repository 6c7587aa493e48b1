"""The route behind the dashboard's list of jobs: a page of rows, each with a lane on a shared time axis.

It reads in three steps. The history says how each job's last run has ended, since the order may depend on that. The
state then gives the page, with its missing and coming times. Last, the history adds those jobs' runs and skips.
If the history cannot answer, the rows are returned without its part.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Final

import msgspec
import trio
from msgspec.structs import asdict

from slimjobs.core.decide.errors import Refusal
from slimjobs.core.machine.overview.views import (
    JobOrder,
    JobRow,
    MissingItems,
    MissingWork,
    OverviewTotals,
    PageRequest,
    RunOfJob,
)
from slimjobs.core.node.history.api import HistoryError, HistoryQueries, JobPast
from slimjobs.core.node.history.rendering import LastRunJson
from slimjobs.core.node.memory.reservations import current_reservation
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.eventlog.utc import DAY_MS, HOUR_MS
from slimjobs.http import rendering
from slimjobs.http.context import SHORT_OF_MEMORY, ApiContext, RequestContext
from slimjobs.http.problems import refusal_response
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.declaration import JSON_TYPE, READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.runs.history import START_HEADERS
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.http.routes.runs.runs import HISTORY_SECONDS
from slimjobs.http.routes.schedules.shortening import without_overrides
from slimjobs.projections.history.marks import Axis, Mark, MarkKind, lane_of
from slimjobs.projections.history.views import HistoryCondition, HistoryResult, HistoryStart, HistoryStatus
from slimjobs.projections.views import RunRow
lazy from slimjobs.core.machine.overview.page import page_of_jobs

DEFAULT_PAST_MS: Final = DAY_MS
"""Without `from`, the axis reaches back far enough to show the last run of a daily job."""

DEFAULT_FUTURE_MS: Final = 6 * HOUR_MS
"""Without `to`, the axis shows the next scheduled runs, but leaves most of its room to the past."""

MAX_AXIS_DAYS: Final = 366
MAX_TEXT_CHARACTERS: Final = 1000
DESCRIPTION_CHARACTERS: Final = 200

TEXT: Final = parameters.Parameter(
    name="q",
    location="query",
    schema={"type": "string", "maxLength": MAX_TEXT_CHARACTERS},
    example="fib",
    description="Only jobs with this text in their name or description, ignoring case.",
    parse=lambda text: text if len(text) <= MAX_TEXT_CHARACTERS else None,
    default="",
    expected=f"a text of at most {MAX_TEXT_CHARACTERS} characters",
)
SORT: Final = parameters.one_of(
    "sort",
    list(JobOrder),
    "next",
    "What comes first. `failing`, the default: jobs that are overdue or have `MissingItems`. "
    "`failed`: the highest share of failures in the period. `running`, `queued`: "
    "the most such runs. `ended`: the latest `LastRun`. `next`: the earliest `NextTimestamp`. Equal jobs are sorted "
    "by `name`.",
)
OFFSET: Final = parameters.integer("offset", 0, 1_000_000, 0, 0, "How many jobs to skip.")
LIMIT: Final = parameters.integer("limit", 1, 50, 20, 20, "Maximum number of jobs.")
FROM: Final = parameters.instant("from", "Start of the time axis, inclusive. By default 24 hours ago.")
TO: Final = parameters.instant(
    "to", f"End of the time axis, exclusive, at most {MAX_AXIS_DAYS} days after its start. By default in six hours."
)


@schema_name("OverviewRun")
class OverviewRunJson(RunRow, frozen=True, kw_only=True):
    """A `RunRow` with its job."""

    job: str


@schema_name("OverviewJob")
class OverviewJobJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A definition. Names without one belong to `default`. A long `Description` is shortened.

    `CanTrigger`: it has something to run, and is not removed. The caller may still lack the right.
    `Unstarted` counts those of the `Occupied` that wait for their first attempt, or whose items all do.
    `UsualMilliseconds` is the median of up to 20 successes before `LastRun`: those of its schedule, or else those with
    its concurrency key, or else any of its job. It and `Lane` are null if the history cannot answer.
    `Schedule` is present if there is exactly one. It is `Shortened`, and lacks its overrides.
    `NextTimestamp` is when the first of all schedules is due, except those that are paused or cannot run.
    `CannotRun`: a schedule that is not paused can start no run with the present definition.
    `Lane` has at most 80 marks, by their start. Those of one kind merge if a sixtieth of the axis does not part them.
    `MissingItems` is null if no work is missing. `Missing` describes only the scheduled times among them.
    `Dismissed`: `LastRun` has failed, and an operator has dismissed that, or has given up its time by deleting it.
    `PastDeadline`: some work has missed its `DoneBy`, and is still not done. Only roles with `read` learn of that.
    """

    name: str
    description: str | None
    can_trigger: bool
    removed: bool
    overdue: bool
    pause: rendering.QueuePauseJson | None
    limit: rendering.QueueLimitJson | None
    occupied: int
    queued: int
    last_run: LastRunJson | None
    usual_milliseconds: int | None
    schedule_count: int
    schedule: rendering.ScheduleJson | None
    next_timestamp: int | None
    lane: Sequence[Mark] | None
    unstarted: int
    missing: MissingWork | None
    dismissed: bool
    missing_items: MissingItems | None
    cannot_run: bool
    past_deadline: bool


@schema_name("Overview")
class OverviewJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A page of the `Total` jobs that match.

    The other keys cover all jobs: `Active` and `Queue` have up to eight of their oldest runs.
    `Started` is like `Active`, but has only runs that have started.
    `Unstarted` has, for up to eight jobs, the active run that has waited longest for its first attempt.
    `PausedJobs` names the jobs of the page whose queue or pool is paused. Only roles with `read` learn of pools.
    """

    total: int
    jobs: Sequence[OverviewJobJson]
    totals: OverviewTotals
    active: Sequence[OverviewRunJson]
    queue: Sequence[OverviewRunJson]
    started: Sequence[OverviewRunJson]
    unstarted: Sequence[OverviewRunJson]
    paused_jobs: Sequence[str]


_EXAMPLE_JOB: Final = OverviewJobJson(
    name="fibonacci",
    description="Computes a number.",
    can_trigger=True,
    removed=False,
    overdue=False,
    pause=None,
    limit=None,
    occupied=0,
    queued=1,
    last_run=LastRunJson(examples.ID, "fibonacci", HistoryStatus.SUCCEEDED, "", examples.AT, examples.AT + 900, 0),
    usual_milliseconds=850,
    schedule_count=1,
    schedule=without_overrides(examples.SCHEDULE),
    next_timestamp=examples.SCHEDULE.next_execution_timestamp,
    lane=[Mark(MarkKind.SUCCEEDED, examples.AT, examples.AT + 900, 1, examples.ID)],
    unstarted=0,
    missing=None,
    dismissed=False,
    missing_items=None,
    cannot_run=False,
    past_deadline=False,
)
_EXAMPLE: Final = OverviewJson(
    total=1,
    jobs=[_EXAMPLE_JOB],
    totals=OverviewTotals(
        jobs=1, occupied=0, slots=2, groups=0, queued=1, oldest_queued_timestamp=examples.AT, unstarted=0, started=0
    ),
    active=[],
    queue=[OverviewRunJson(**asdict(examples.ROW), job="fibonacci")],
    started=[],
    unstarted=[],
    paused_jobs=[],
)

group: Final = RouteGroup("history", right=Right.SEE)


@group.add(
    "GET /jobs/overview",
    "showOverview",
    "Search the jobs, each with its runs and times in a period",
    ResponseSpec(200, "A page of jobs, and totals.", {JSON_TYPE: (OverviewJson, _EXAMPLE)}, START_HEADERS),
    refusals=READ,
    parameters=(JOBS, TEXT, SORT, OFFSET, LIMIT, FROM, TO, parameters.STALE),
    description="Only the runs that the caller may see are counted. The role `trigger` gets no schedules. The built-in "
    "`default` is listed only while it is in use.",
    shared=True,
)
async def show_overview(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    viewer = (await narrowed(api, context, arguments)).rights
    axis = _axis(arguments, api.service.wall_ms)
    index = api.service.settled if arguments[parameters.STALE] else context.read_index or await api.service.read_index()
    if isinstance(index, Refusal):
        return refusal_response(index, context.path)
    if not await current_reservation().reserve_for_read():
        return refusal_response(SHORT_OF_MEMORY, context.path)

    order = arguments[SORT] or JobOrder.FAILING
    ends = await _from_history(api, viewer, index, lambda history: history.last_ends())
    last_ends = ends or {}
    rates: Mapping[str, float] | None = None
    if ends is not None and order is JobOrder.FAILED:
        rates = await _from_history(api, viewer, index, lambda history: history.failure_rates(axis.from_ms, axis.to_ms))
    request = PageRequest(
        viewer=viewer,
        text=arguments[TEXT],
        order=order,
        offset=arguments[OFFSET],
        limit=arguments[LIMIT],
        axis=axis,
        last_ends=last_ends,
        failure_rates=rates or {},
    )
    page = await api.service.read_in_steps(
        lambda state: page_of_jobs(state, request, api.service.schedule_obstacle()), index
    )
    if isinstance(page, Refusal):
        return refusal_response(page, context.path)

    past: HistoryResult[dict[str, JobPast]] | None = None
    if ends is not None:
        wanted = {row.version.name: last_ends.get(row.version.name) for row in page.rows}
        with_deadline = [row.version.name for row in page.rows if row.version.definition.done_by is not None]
        past = await _from_history(api, viewer, index, lambda history: history.job_pasts(wanted, axis, with_deadline))
    pasts = {} if past is None else past.value
    overview = OverviewJson(
        total=page.matches,
        jobs=[_job_json(row, pasts.get(row.version.name), viewer, axis) for row in page.rows],
        totals=page.totals,
        active=[_run_json(run, viewer) for run in page.oldest_active],
        queue=[_run_json(run, viewer) for run in page.oldest_queued],
        started=[_run_json(run, viewer) for run in page.oldest_started],
        unstarted=[_run_json(run, viewer) for run in page.oldest_unstarted],
        paused_jobs=api.service.paused_jobs((row.version.name for row in page.rows), viewer),
    )
    # Without the history, no past is covered.
    headers = start_headers(HistoryStart(at=axis.now_ms)) if past is None else start_headers(past.start, past.lost)
    return json_response(200, overview, index, headers)


def _axis(arguments: parameters.RouteArguments, now_ms: int) -> Axis:
    """Raises BadRequest."""
    first = arguments[FROM]
    last = arguments[TO]
    from_ms = now_ms - DEFAULT_PAST_MS if first is None else first
    to_ms = now_ms + DEFAULT_FUTURE_MS if last is None else last
    axis = Axis(from_ms, to_ms, now_ms)
    defaults = "" if None not in (first, last) else "; by default, 'from' is 24 hours ago and 'to' is in six hours"
    if axis.from_ms >= axis.to_ms:
        raise parameters.bad_request(f"the parameter 'from' must be before 'to'{defaults}")
    if axis.to_ms - axis.from_ms > MAX_AXIS_DAYS * DAY_MS:
        raise parameters.bad_request(f"the parameter 'to' must be at most {MAX_AXIS_DAYS} days after 'from'{defaults}")
    return axis


async def _from_history[T](
    api: ApiContext, viewer: Rights, index: int, query: Callable[[HistoryQueries], T]
) -> T | None:
    """The result as of at least this index; None if the query fails. It waits little for a store that is rebuilt."""
    is_ready = api.service.history.health.condition in (HistoryCondition.COMPLETE, HistoryCondition.GAPS)
    with trio.move_on_after(math.inf if is_ready else HISTORY_SECONDS), suppress(HistoryError):
        return await api.service.history.read(query, viewer=viewer, read_index=index)
    return None


def _job_json(row: JobRow, past: JobPast | None, viewer: Rights, axis: Axis) -> OverviewJobJson:
    definition = row.version.definition
    schedule = None if row.only_schedule is None else rendering.schedule_json(row.only_schedule, viewer, axis.now_ms)
    has_program = any((definition.command, definition.image, definition.images_whitelist, definition.group_of))
    return OverviewJobJson(
        name=row.version.name,
        description=definition.description and _shortened(definition.description),
        can_trigger=has_program and not row.is_removed,
        removed=row.is_removed,
        overdue=row.is_overdue,
        pause=rendering.pause_json(row.pause, viewer),
        limit=rendering.limit_json(row.limit, viewer),
        occupied=row.load.occupied,
        queued=row.load.queued,
        unstarted=row.load.unstarted,
        last_run=(None if past is None else past.last_run) or _last_run_json(row.last_run),
        usual_milliseconds=None if past is None else past.usual_ms,
        schedule_count=row.schedule_count,
        schedule=None if schedule is None else without_overrides(schedule),
        next_timestamp=row.next_due,
        lane=None if past is None else lane_of(axis, [*past.marks, *row.marks]),
        missing=row.missing,
        dismissed=row.is_dismissed,
        missing_items=row.missing_items,
        cannot_run=row.cannot_run,
        past_deadline=row.is_past_deadline,
    )


def _shortened(description: str) -> str:
    """It ends after a whole word if it has several, so that no link is cut in two."""
    if len(description) <= DESCRIPTION_CHARACTERS:
        return description
    words = description[:DESCRIPTION_CHARACTERS].rsplit(maxsplit=1)
    return f"{words[0]} …"


def _last_run_json(run: RunOfJob | None) -> LastRunJson | None:
    if run is None:
        return None
    row = run.row
    return LastRunJson(
        id=row.id,
        job=run.job,
        status=HistoryStatus(row.status),
        reason=row.reason,
        start_timestamp=row.start_timestamp,
        finish_timestamp=row.finish_timestamp,
        exit_code=row.exit_code,
        done_by_timestamp=row.done_by_timestamp,
        succeeded_late=row.succeeded_late,
    )


def _run_json(run: RunOfJob, viewer: Rights) -> OverviewRunJson:
    return OverviewRunJson(**asdict(rendering.row_json(run.row, viewer)), job=run.job)
