"""The routes of the history: runs after they expired, statistics, changes, and skipped times.

The history store decides what a caller sees. `Route.respond` turns its errors into responses.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import msgspec

from slimjobs.core.configuration.durations import parse_duration
from slimjobs.core.decide.access import missing_right
from slimjobs.core.decide.errors import Forbidden, UnknownRun
from slimjobs.core.json.tree import printable
from slimjobs.core.node.history import filters, rendering
from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.history.csv_export import FOR_ALL_COLUMNS, change_csv, run_csv, skip_csv
from slimjobs.eventlog.events.aliases import ALIAS_PATTERN, ALIAS_RULE, is_alias, parse_schedule
from slimjobs.eventlog.events.roles import Right
from slimjobs.eventlog.events.runs import RunId, parse_run_id
from slimjobs.eventlog.events.schedules import ScheduleId
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.problems import PROBLEM_TYPES, problem, refusal_response
from slimjobs.http.responses import JSON, HttpResponse, StreamingResponse, json_response
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.common.parameter_filter import PARAM
from slimjobs.http.routes.common.run_links import with_logs_url
from slimjobs.http.routes.declaration import JSON_TYPE, NDJSON_TYPE, READ, ResponseSpec, RouteGroup
from slimjobs.http.routes.runs.history_lists import (
    CSV_TYPE,
    LIST_PARAMETERS,
    HistoryList,
    requested_format,
    start_headers,
)
from slimjobs.projections.history import views

MAX_TEXT_CHARACTERS: Final = 1000
MAX_IDS: Final = 200
HOUR_MS: Final = 3_600_000
MAX_STEP_MS: Final = 366 * 24 * HOUR_MS


def _text(name: str, example: str, description: str) -> parameters.Parameter[str | None]:
    """Any text but the empty one, which usually comes from an unset shell variable."""

    def parse(text: str) -> str | None:
        return text if 0 < len(text) <= MAX_TEXT_CHARACTERS and "\0" not in text else None

    schema = {"type": "string", "pattern": "^[^\\u0000]+$", "maxLength": MAX_TEXT_CHARACTERS}
    expected = f"a text of 1 to {MAX_TEXT_CHARACTERS} characters without NUL"
    return parameters.Parameter(
        name=name,
        location="query",
        schema=schema,
        example=example,
        description=description,
        parse=parse,
        default=None,
        expected=expected,
    )


def _parse_ids(text: str) -> tuple[RunId, ...] | None:
    parts = text.split(",")
    ids = tuple(filter(None, map(parse_run_id, parts)))
    return ids if len(ids) == len(parts) <= MAX_IDS else None


JOB_FILTER: Final = parameters.job_filter("Only this job.")
FROM: Final = parameters.instant("from", "Start of the period, inclusive.")
TO: Final = parameters.instant("to", "End of the period, exclusive.")
ACTIVE_AT: Final = parameters.instant("activeAt", "Only runs that held a slot at this time.")
QUEUED_AT: Final = parameters.instant("queuedAt", "Only runs that were queued at this time.")
STARTED: Final = parameters.boolean_filter(
    "started", "Only runs that have or had a slot; with `false`, only the others."
)
REASON: Final = _text("reason", "BackoffLimitExceeded", "Only runs with this `Reason`.")
TEXT_IN_ARGS: Final = _text(
    "q", "42", "Only runs with this text in their arguments or parameters, ignoring case. No wildcards."
)
CONCURRENCY_KEY: Final = _text(
    "concurrencyKey", "acme", "Only runs with exactly this `ConcurrencyKey`. It needs the right `trigger`."
)
CALLER: Final = _text(
    "caller",
    "alice",
    "Only if the kind, user, address, pod, service account or name of `Caller` equals this. For administrators.",
)
KIND: Final = parameters.one_of("kind", list(views.ChangeTopic), "Definition", "Only changes of this kind.")
STATUSES: Final[parameters.Parameter[tuple[views.HistoryStatus, ...]]] = parameters.Parameter(
    name="status",
    location="query",
    schema={"type": "string", "pattern": "^({0})(,({0}))*$".format("|".join(views.HistoryStatus))},
    example="Failed,Deleted",
    description="Only runs with one of these statuses.",
    parse=parameters.comma_list(filters.parse_statuses),
    default=(),
    expected=filters.STATUS_FORMS,
)
SCHEDULE: Final[parameters.Parameter[str | None]] = parameters.Parameter(
    name="schedule",
    location="query",
    schema={"type": "string", "pattern": f"{parameters.ID}|{ALIAS_PATTERN}"},
    example=examples.ID,
    description=(
        "Only runs of the schedule with this id or alias. An alias needs `job`. Lists include their retries by hand; "
        "bulk actions do not."
    ),
    parse=lambda text: text if is_alias(text) or parse_run_id(text) else None,
    default=None,
    expected=f"the id of a schedule (16 characters of a-z and 2-7) or its alias ({ALIAS_RULE})",
)
CHANGED_SCHEDULE: Final = msgspec.structs.replace(
    SCHEDULE,
    description="Only changes and dismissals of the schedule with this id or alias, also under the other ids that "
    "edits have given it. An alias needs `job`.",
)
SKIPPING_SCHEDULE: Final = msgspec.structs.replace(
    SCHEDULE, description="Only the schedule that had this id or alias. An alias needs `job`."
)
GROUP: Final[parameters.Parameter[RunId | None]] = parameters.Parameter(
    name="group",
    location="query",
    schema={"type": "string", "pattern": parameters.ID},
    example=examples.ID,
    description="Only the items of this group, each with its last try.",
    parse=parse_run_id,
    default=None,
    expected="the id of a group, 16 characters of a-z and 2-7",
)
STEP: Final[parameters.Parameter[int]] = parameters.Parameter(
    name="step",
    location="query",
    schema={"type": "string", "format": "duration", "default": "1h"},
    example="1d",
    description="Length of a step, such as `5m`, `1h` or `1d`, or in seconds; at most 366 days.",
    parse=lambda text: ms if (ms := parse_duration(text)) is not None and ms <= MAX_STEP_MS else None,
    default=HOUR_MS,
    expected=f"{filters.DURATION_FORMS}, from 1s to 366d",
)
SUM: Final = parameters.one_of(
    "sum",
    list(views.SummedOver),
    "jobs",
    "With `jobs`, one row for each step, whose `Job` is empty. With `steps`, one row for each job, from the first to "
    "the last step in which its runs ended. Such rows have only counts; their durations are null.",
)
IDS: Final[parameters.Parameter[tuple[RunId, ...]]] = parameters.Parameter(
    name="id",
    location="query",
    schema={"type": "string", "pattern": f"^[a-z2-7]{{16}}(,[a-z2-7]{{16}}){{0,{MAX_IDS - 1}}}$"},
    example=examples.ID,
    description=f"Only the runs with these ids, at most {MAX_IDS}.",
    parse=parameters.comma_list(_parse_ids),
    default=(),
    expected=f"1 to {MAX_IDS} ids with commas, each 16 characters of a-z and 2-7",
)
ALL_COLUMNS: Final = msgspec.structs.replace(
    parameters.switch(
        "allColumns",
        "Adds `ScheduledTimestamp`, `Group`, `ImageDigest`, `Parameters`, `ConcurrencyKey`, `ScheduledDate` and "
        "`Error` to CSV. `Error` is the cause of a failure, with the error in its kept output. Each has only what the "
        "caller may see.",
    ),
    logged_as=LoggedRead.OUTPUT,
)
ALL_CHANGE_COLUMNS: Final = parameters.switch("allColumns", "Adds `Alias` to CSV. External callers get it empty.")
RESULTS: Final = parameters.switch(
    "results",
    "Adds `Result`, `ResultTruncated`, `ResultMasked` and `Retries` to JSON and NDJSON, and to failed runs "
    "`SucceededRetry`, `MadeUpBy`, `SettledBy`, `Dismissal` and `DismissedWhileOpen`.",
)
TAIL: Final = msgspec.structs.replace(
    parameters.integer(
        "tail",
        0,
        1_000_000,
        None,
        1,
        "Adds the cause to failed runs in JSON and NDJSON, and this many of the last lines of their kept output.",
    ),
    logged_as=LoggedRead.OUTPUT,
)
UNRESOLVED: Final = parameters.one_of(
    "unresolved",
    list(views.Unresolved),
    "all",
    "Only failed runs that were not cancelled, retried or replaced, and whose work is neither done nor given up. "
    "A group stands for its items. With `latest`, only the last triggered one of each job.",
)
"""It is not among `RUN_FILTERS`, so bulk actions refuse it."""
RUN_FILTERS: Final = (
    JOB_FILTER,
    STATUSES,
    REASON,
    FROM,
    TO,
    ACTIVE_AT,
    SCHEDULE,
    CALLER,
    TEXT_IN_ARGS,
    QUEUED_AT,
    STARTED,
    IDS,
    GROUP,
    CONCURRENCY_KEY,
    PARAM,
    parameters.DAY,
)

START_HEADERS: Final = (
    rendering.HISTORY_FROM,
    rendering.HISTORY_GAPS,
    rendering.HISTORY_LOST,
    rendering.HISTORY_PARTIAL,
)
REFUSALS: Final = (*READ, 503)

group: Final = RouteGroup("history", right=Right.SEE)


def _list_response(description: str, items: object, example: msgspec.Struct, csv: bytes) -> ResponseSpec:
    media = {
        JSON_TYPE: (items, [example]),
        CSV_TYPE: ({"type": "string"}, csv.decode()),
        NDJSON_TYPE: ({"type": "string"}, f"{msgspec.json.encode(example).decode()}\n"),
    }
    formats = "JSON is paged. CSV and NDJSON have all results, and break off without their last chunk if incomplete."
    return ResponseSpec(200, f"{description} {formats}", media, (*START_HEADERS, "Link"))


@group.add(
    "GET /runs",
    "searchRuns",
    "List live and expired runs",
    _list_response(
        "The runs, last triggered first.",
        Sequence[rendering.ListedRunJson],
        examples.PAST_RUN,
        run_csv([examples.PAST_RUN], True),
    ),
    refusals=REFUSALS,
    parameters=(*RUN_FILTERS, JOBS, UNRESOLVED, *LIST_PARAMETERS, ALL_COLUMNS, RESULTS, TAIL),
    description="A run is in a period if the time from its trigger to its end overlaps it. External callers see only "
    "runs of public jobs, without `Caller`.",
    shared=True,
    logged_as=LoggedRead.EXPORT,
)
async def search_runs(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    stale = arguments[parameters.STALE]
    if (refusal := await check_filters(api, context, arguments, arguments[CALLER], stale=stale)) is not None:
        return refusal
    context = await narrowed(api, context, arguments, with_former_jobs=True)
    where = msgspec.structs.replace(run_filter(arguments), unresolved=arguments[UNRESOLVED])
    extras = views.RunExtras(arguments[RESULTS], arguments[TAIL])
    if arguments[ALL_COLUMNS] and requested_format(arguments) == "csv":
        extras = FOR_ALL_COLUMNS

    def page(
        history: HistoryQueries, limit: int, before: int | None
    ) -> views.HistoryResult[list[rendering.HistoryRunJson]]:
        if where.parameters:
            history.check_parameters(where)
        return history.extended_runs(extras, where, limit, before)

    return await HistoryList(
        "runs",
        page,
        partial(run_csv, all_columns=arguments[ALL_COLUMNS]),
        where.earliest_end,
        add_state=lambda run: _with_position(api, run),
    ).respond(api, context, arguments)


@group.add(
    "GET /runs/{id}",
    "showRunHistory",
    "Show a live or expired run",
    ResponseSpec(
        200,
        "The run with its events and attempts, and what it waited for.",
        {JSON_TYPE: (rendering.HistoryRunDetailJson, examples.PAST_DETAIL)},
        START_HEADERS,
    ),
    refusals=(*REFUSALS, UnknownRun),
    parameters=(parameters.RUN, parameters.STALE),
    description="For an external caller, a run of a private job does not exist.",
    shared=True,
)
async def show_run(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    found = await find_run(api, context, arguments, lambda history, run: history.run(run))
    if isinstance(found, HttpResponse):
        return found
    detail, run = _with_position(api, found.value), parse_run_id(found.value.id)
    if run and detail.position_in_queue > 0 and (start := api.service.estimated_start(run)) is not None:
        detail = msgspec.structs.replace(detail, estimated_start_timestamp=start)
    return json_response(200, with_logs_url(api, detail, context.rights), found.index, start_headers(found.start))


@group.add(
    "GET /runs/{id}/comparison",
    "compareRun",
    "Compare a run with the last success of its schedule or job before it",
    ResponseSpec(
        200,
        "The fields that differ, and the run's durations and usage beside the usual ones.",
        {JSON_TYPE: (rendering.ComparisonJson, examples.COMPARISON)},
        START_HEADERS,
    ),
    refusals=(*REFUSALS, UnknownRun),
    parameters=(parameters.RUN, parameters.STALE),
    description="Only the runs and values that the caller may see are compared.",
    shared=True,
)
async def compare_run(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    found = await find_run(api, context, arguments, lambda history, run: history.comparison(run))
    if isinstance(found, HttpResponse):
        return found
    return json_response(200, found.value, found.index, start_headers(found.start))


@group.add(
    "GET /stats",
    "showStats",
    "Show outcomes and durations per job and time step",
    ResponseSpec(
        200,
        "The steps in which runs ended, by time and job.",
        {JSON_TYPE: (Sequence[rendering.StatsJson], [examples.STATS])},
        START_HEADERS,
    ),
    right=Right.READ,
    refusals=REFUSALS,
    parameters=(JOB_FILTER, JOBS, FROM, TO, STEP, SUM, parameters.STALE),
    description="By default, the period begins 24 hours before `to` or now. It is widened to whole steps, which are "
    "counted from 1970 in UTC.",
    shared=True,
)
async def show_stats(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    stale = arguments[parameters.STALE]
    if (refusal := await check_filters(api, context, arguments, None, stale=stale)) is not None:
        return refusal
    context = await narrowed(api, context, arguments, with_former_jobs=True)
    first, last = arguments[FROM], arguments[TO]
    if first is None:
        first = max(0, (api.service.wall_ms if last is None else last) - 24 * HOUR_MS)
    where = views.StatsFilter(
        first, filters.MAX_TIME_MS if last is None else last, arguments[STEP], arguments[JOB_FILTER], arguments[SUM]
    )

    def encoded(history: HistoryQueries) -> HttpResponse:  # in the query's thread: there may be 10,000 steps
        result = history.stats(where)
        steps = b",".join(msgspec.json.encode(step) for step in result.value)
        return HttpResponse(200, b"[%b]\n" % steps, JSON, start_headers(result.start, result.lost), result.index)

    return await api.read_history_alone(context, encoded, stale=stale)


@group.add(
    "GET /changes",
    "listChanges",
    "List the changes of definitions, schedules and the cluster",
    _list_response(
        "The changes, latest first.",
        Sequence[rendering.ChangeJson],
        examples.CHANGE,
        change_csv([examples.CHANGE], True),
    ),
    right=Right.READ,
    refusals=REFUSALS,
    parameters=(JOB_FILTER, KIND, CHANGED_SCHEDULE, FROM, TO, CALLER, ALL_CHANGE_COLUMNS, *LIST_PARAMETERS),
    description="External callers see only changes of public jobs, without `Caller` and without values of variables. "
    "Only administrators see changes of the cluster, but `kind=Cluster` tells other roles when a backup was restored.",
    shared=True,
    logged_as=LoggedRead.EXPORT,
)
async def list_changes(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    stale = arguments[parameters.STALE]
    if (refusal := await check_filters(api, context, arguments, arguments[CALLER], stale=stale)) is not None:
        return refusal
    job = arguments[JOB_FILTER]
    schedule = _schedule(arguments[CHANGED_SCHEDULE], job)
    where = views.ChangeFilter(job, arguments[KIND], arguments[FROM], arguments[TO], arguments[CALLER], schedule)
    return await HistoryList(
        "changes",
        lambda history, limit, before: history.changes(where, limit, before),
        partial(change_csv, all_columns=arguments[ALL_CHANGE_COLUMNS]),
        where.from_ms or 0,
    ).respond(api, context, arguments)


@group.add(
    "GET /skips",
    "listSkips",
    "List the times that schedules have skipped",
    _list_response(
        "Ranges of skipped times, last recorded first.",
        Sequence[rendering.SkipJson],
        examples.SKIP,
        skip_csv([examples.SKIP], True),
    ),
    right=Right.READ,
    refusals=REFUSALS,
    parameters=(JOB_FILTER, SKIPPING_SCHEDULE, FROM, *LIST_PARAMETERS),
    description="`from` keeps the ranges whose `Until` is not before it. A time stays listed after it was made up for. "
    "External callers see only skips of public jobs.",
    shared=True,
    logged_as=LoggedRead.EXPORT,
)
async def list_skips(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments
) -> HttpResponse | StreamingResponse:
    job = arguments[JOB_FILTER]
    where = views.SkipFilter(job, _schedule(arguments[SKIPPING_SCHEDULE], job), arguments[FROM])
    refusal = None if job is None else await api.forbidden(job, context, arguments[parameters.STALE])
    if refusal is not None:
        return refusal
    return await HistoryList(
        "skips", lambda history, limit, before: history.skips(where, limit, before), skip_csv, where.from_ms or 0
    ).respond(api, context, arguments)


def run_filter(arguments: parameters.RouteArguments) -> views.RunFilter:
    """The values of `RUN_FILTERS`. Raises BadRequest."""
    return views.RunFilter(
        job=arguments[JOB_FILTER],
        statuses=arguments[STATUSES],
        reason=arguments[REASON],
        from_ms=arguments[FROM],
        to_ms=arguments[TO],
        active_at=arguments[ACTIVE_AT],
        schedule=_schedule(arguments[SCHEDULE], arguments[JOB_FILTER]),
        caller=arguments[CALLER],
        text=arguments[TEXT_IN_ARGS],
        queued_at=arguments[QUEUED_AT],
        started=arguments[STARTED],
        ids=arguments[IDS],
        group=arguments[GROUP],
        concurrency_key=arguments[CONCURRENCY_KEY],
        parameters=arguments[PARAM] or None,
        day=arguments[parameters.DAY],
    )


def _schedule(text: str | None, job: str | None) -> ScheduleId | None:
    if text is None:
        return None
    if job is None and is_alias(text):
        raise parameters.bad_request(
            f"the parameter 'schedule' must be the id of a schedule, 16 characters of a-z and 2-7. If '{text}' is an "
            "alias, also give 'job': an alias belongs to one job"
        )
    return parse_schedule(job or "", text)


def check_period(arguments: parameters.RouteArguments) -> None:
    """Raise BadRequest for a reversed period."""
    first, last = arguments[FROM], arguments[TO]
    if first is not None and last is not None and first > last:
        raise parameters.bad_request(f"the parameter 'from' must not be after 'to'; each is {filters.TIME_FORMS}")


async def check_filters(
    api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments, caller: str | None, *, stale: bool
) -> HttpResponse | None:
    """The 403 for a filter that this caller may not use, else None. Raises BadRequest for a reversed period."""
    check_period(arguments)
    job, grant = arguments[JOB_FILTER], context.rights.grant
    if not context.rights.is_admin:
        if caller is not None:
            return _forbid_filter(CALLER.name, Right.ADMIN, context)
        # The filter would confirm a guessed key. So it is for the roles that work with keys.
        if CONCURRENCY_KEY.name in arguments.request.query and not (grant and grant.has(Right.TRIGGER)):
            return _forbid_filter(CONCURRENCY_KEY.name, Right.TRIGGER, context)
    return None if job is None else await api.forbidden(job, context, stale)


def _forbid_filter(name: str, right: Right, context: RequestContext) -> HttpResponse:
    if (grant := context.rights.grant) is None:
        return refusal_response(Forbidden(f"Only internal callers may filter by {name}."), context.path)
    reason = missing_right(grant, right).detail
    return refusal_response(Forbidden(f"This caller may not filter by {name}. {reason}"), context.path)


def _with_position[Run: rendering.HistoryRunJson](api: ApiContext, shown: Run) -> Run:
    """Add the position from the node's state. That can be newer than the history, so a `Queued` run may get -1."""
    if shown.status is views.HistoryStatus.QUEUED and (run := parse_run_id(shown.id)):
        return msgspec.structs.replace(shown, position_in_queue=api.service.queue_position(run))
    return shown


async def find_run[T](
    api: ApiContext,
    context: RequestContext,
    arguments: parameters.RouteArguments,
    query: Callable[[HistoryQueries, RunId], views.HistoryResult[T | None]],
) -> views.HistoryResult[T] | HttpResponse:
    """The run in the path, or the 404."""
    if (run := parse_run_id(arguments[parameters.RUN])) is None:
        return invalid_id(arguments[parameters.RUN], context)
    stale = arguments[parameters.STALE]
    found = await api.read_history_alone(context, lambda history: query(history, run), stale=stale)
    if found.value is not None:
        return views.HistoryResult(found.value, found.start, found.index)
    return no_such_run(run, found.start, found.index, context)


def invalid_id(text: str, context: RequestContext) -> HttpResponse:
    """The 404 for a text that is no id."""
    detail = f"No run '{printable(text)}' exists: an id has 16 characters of a-z and 2-7."
    return problem(PROBLEM_TYPES[UnknownRun], detail, context.path, {})


def no_such_run(run: RunId, start: views.HistoryStart, index: int, context: RequestContext) -> HttpResponse:
    """The 404 for a run that the history does not have, or not for this caller."""
    detail = rendering.why_no_run(run, start, context.rights)
    response = problem(PROBLEM_TYPES[UnknownRun], detail, context.path, {}, start_headers(start))
    return msgspec.structs.replace(response, index=index)
