"""The routes that summarise the history of all jobs: recent outcomes, and the queues at a past moment."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.node.history.api import HistoryQueries
from slimjobs.core.node.history.filters import TIME_FORMS
from slimjobs.core.node.history.rendering import OutcomeJson, RecentJson
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, json_response
from slimjobs.http.routes import examples
from slimjobs.http.routes.declaration import JSON_TYPE, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import STALE, RouteArguments, bad_request, instant, integer
from slimjobs.http.routes.runs.history import JOB_FILTER, REFUSALS, START_HEADERS
from slimjobs.http.routes.runs.history_lists import start_headers
from slimjobs.projections.history.views import HistoryStatus, JobLoad

LIMIT: Final = integer("limit", 1, 100, 20, 20, "The most runs for each definition.")
TIME: Final = msgspec.structs.replace(instant("time", "The moment."), required=True)

group: Final = RouteGroup("history", right=Right.READ)


_EXAMPLE: Final = OutcomeJson(examples.ID, "fibonacci", HistoryStatus.SUCCEEDED, "", examples.AT, examples.AT + 900)


@group.add(
    "GET /jobs/recent",
    "listRecentOutcomes",
    "List the last outcomes of every job",
    ResponseSpec(
        200,
        "The definitions with runs that succeeded or failed, by name. Cancelled and deleted runs are left out.",
        {JSON_TYPE: (Sequence[RecentJson], [RecentJson("fibonacci", [_EXAMPLE])])},
        START_HEADERS,
    ),
    refusals=REFUSALS,
    parameters=(LIMIT, STALE),
    description="With many definitions, each has fewer than `limit` runs, so that there are at most 5000.",
    shared=True,
)
async def list_recent(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    def encoded(history: HistoryQueries) -> HttpResponse:  # in the query's thread
        result = history.recent(arguments[LIMIT])
        return json_response(200, result.value, result.index, start_headers(result.start, result.lost))

    return await api.read_history(context, encoded, stale=arguments[STALE])


@group.add(
    "GET /jobs/at",
    "showLoadsAt",
    "Count the runs that were queued or held a slot at a past moment",
    ResponseSpec(
        200,
        "The jobs that had such runs, by name.",
        {JSON_TYPE: (Sequence[JobLoad], [JobLoad("fibonacci", 3, 2)])},
        START_HEADERS,
    ),
    refusals=REFUSALS,
    parameters=(TIME, JOB_FILTER, STALE),
    description="`GET /runs` lists these runs with `queuedAt` and `activeAt`. Counts are too low for a moment before "
    "the history begins.",
    shared=True,
)
async def show_loads(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    at, job, stale = arguments[TIME], arguments[JOB_FILTER], arguments[STALE]
    if at is None:
        raise bad_request(f"the parameter 'time' is required: {TIME_FORMS}")
    if job is not None and (refusal := await api.forbidden(job, context, stale)) is not None:
        return refusal
    result = await api.read_history(context, lambda history: history.loads(at, job), stale=stale)
    return json_response(200, result.value, result.index, start_headers(result.start, result.lost))
