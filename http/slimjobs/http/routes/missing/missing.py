"""`GET /missing` lists the work that was not done, and `POST /missing/retry` runs it again.

Both take the same filters, and go through the list in parts. The `Next` of one response is the `after` of the next.
"""

from __future__ import annotations

from typing import Final

from slimjobs.core.decide import errors
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import problems_of_unexpected_body
from slimjobs.http.routes.common.conditions import IF_SEEN, WITH_VERSION
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.declaration import READ, WRITE, RouteGroup, json_spec
from slimjobs.http.routes.missing.forms import (
    AFTER,
    DRY_RUN,
    ITEM,
    LIMIT,
    ItemJson,
    PageJson,
    RetryJson,
)
from slimjobs.http.routes.parameters import STALE, RouteArguments, bad_request
from slimjobs.http.routes.runs.history import CALLER, RUN_FILTERS, check_filters
from slimjobs.http.routes.runs.retry_requests import INCLUDE_UNKNOWN
lazy from slimjobs.http.routes.missing.listing import list_page
lazy from slimjobs.http.routes.missing.retrying import retry_part

_FILTERS: Final = (
    "`from` and `to` select the items that failed or were due in that period. `job`, `schedule`, `day` and `param` "
    "apply to all items. The other filters select only items that have a matching `Run`, or whose input is gone."
)

_ITEM: Final = ItemJson(
    examples.ID, "fibonacci", "fibonacci", "Failed", "Missing", False, examples.AT, examples.AT, "exit 1", examples.ID
)

group: Final = RouteGroup("runs", external_error="Only internal callers may see or retry missing work.")


@group.add(
    "GET /missing",
    "listMissing",
    "List the work that was not done",
    json_spec(200, "A page of the items that the caller may see.", PageJson([_ITEM], None, 1, 0, 0, 0, 0, 0, False)),
    right=Right.READ,
    refusals=(*READ, errors.UnknownQueue, errors.UnknownSchedule, 503),
    parameters=(*RUN_FILTERS, JOBS, ITEM, LIMIT, AFTER, WITH_VERSION, STALE),
    description="The items are sorted by job. A job's failed runs come first, then each schedule's times, all oldest "
    f"first. {_FILTERS}",
    shared=True,
)
async def list_missing(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    context = await narrowed(api, context, arguments)
    refusal = await check_filters(api, context, arguments, arguments[CALLER], stale=arguments[STALE])
    return refusal or await list_page(api, context, arguments)


@group.add(
    "POST /missing/retry",
    "retryMissing",
    "Run a job's missing work again",
    json_spec(200, "One part is done. Go on until `Next` is null.", RetryJson(1, [examples.ID])),
    right=Right.OPERATE,
    refusals=(
        *WRITE,
        errors.UnknownQueue,
        errors.UnknownSchedule,
        errors.NotPossible,
        errors.QueueFull,
        errors.Changed,
        503,
    ),
    parameters=(*RUN_FILTERS, ITEM, INCLUDE_UNKNOWN, DRY_RUN, AFTER, IF_SEEN),
    description="It needs `job`. A failed run is retried. A scheduled time gets a make-up if it has no such run, or if "
    "its schedule's input has changed. A dropped follow-up is started. Work that is done, under way or outdated "
    "is left alone, so the request is safe to repeat. Without `item`, it stops at half of each queue limit. A paused "
    f"schedule's items need `schedule` or `item`. {_FILTERS}",
)
async def retry_missing(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if problems_of_unexpected_body(arguments.request.body):
        raise bad_request("this route takes no body")
    refusal = await check_filters(api, context, arguments, arguments[CALLER], stale=False)
    return refusal or await retry_part(api, context, arguments)
