"""`GET /missing` lists the work that was not done, and `POST /missing/retry` runs it again.

Both take the same filters, and go through the list in parts. The `Next` of one response is the `after` of the next.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, Literal

import msgspec

from slimjobs.core.decide import errors
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.responses import HttpResponse, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.bodies import problems_of_unexpected_body
from slimjobs.http.routes.declaration import READ, WRITE, RouteGroup, json_spec
from slimjobs.http.routes.parameters import CONTINUE, STALE, Parameter, RouteArguments, bad_request, integer, switch
from slimjobs.http.routes.runs.history import CALLER, RUN_FILTERS, check_filters

ITEM: Final[Parameter[str | None]] = Parameter(
    name="item",
    location="query",
    schema={"type": "string", "minLength": 1, "maxLength": 100},
    example=examples.ID,
    description="Only the item with this `Id`. It needs `job`.",
    parse=lambda text: text if 0 < len(text) <= 100 else None,
    default=None,
    expected="the Id of an item",
)
AFTER: Final = msgspec.structs.replace(CONTINUE, name="after", description="The `Next` of the previous response.")
LIMIT: Final = integer("limit", 1, 1000, 100, 100, "The most items in the page.")
INCLUDE_UNKNOWN: Final = switch("includeUnknown", "Also repeat the items that may have run before a restore.")
DRY_RUN: Final = switch("dryRun", "Only count the items.")

_FILTERS: Final = (
    "`from` and `to` select the items that failed or were due in that period. `job`, `schedule`, `day` and `param` "
    "apply to all items. The other filters select only items that have a matching `Run`."
)


@schema_name("MissingItem")
class ItemJson(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    """Work that was not done. `Detail` is its cause in words.

    `Run` is its last failed run, and `NextRun` the run that is under way. A dropped follow-up has a `Parent`.
    `SinceTimestamp` is when it began to be missing, and `Timestamp` when it last failed or was due.
    `Args` and `Parameters` are those of its schedule, run or parent, and null if the history cannot tell. Long ones end
    in `...`. `Name` differs from `Job` for the run of an undefined name, which is in the list of `default`.
    """

    id: str
    job: str
    name: str
    cause: Literal["Failed", "FollowUpDropped", "Skipped", "Stopped", "Unknown"]
    state: Literal["Missing", "UnderWay", "Paused"]
    may_have_run: bool
    since_timestamp: int
    timestamp: int
    detail: str
    run: str | None = None
    next_run: str | None = None
    parent: str | None = None
    schedule: str | None = None
    alias: str | None = None
    scheduled_timestamp: int | None = None
    scheduled_date: str | None = None
    args: Sequence[str] | None = None
    parameters: Mapping[str, str | None] | None = None


@schema_name("MissingPage")
class PageJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A page of missing work. With filters it may be short or empty, so only `Next` says whether more follows.

    The first page has the totals of the selected jobs or schedule, whatever the other filters are. `Total` leaves
    out the `Paused` items, and includes the `Counted` ones.
    `Counted` items are beyond the list's bounds: they are never in `Items`, and only a dismissal ends them.
    `HasNewerSuccess`: a newer triggered run has succeeded, so a retry would run old input after newer.
    """

    items: Sequence[ItemJson]
    next: str | None
    total: int | None = None
    under_way: int | None = None
    paused: int | None = None
    unknown: int | None = None
    counted: int | None = None
    has_newer_success: bool | None = None


@schema_name("RefusedItem")
class RefusedJson(msgspec.Struct, frozen=True, rename="pascal"):
    """An item that got no run, and why."""

    id: str
    detail: str


@schema_name("MissingRetry")
class RetryJson(msgspec.Struct, rename="pascal"):
    """What became of one part of the list. `Runs` has the ids of the `Started` runs, except in a dry run.

    `UnderWay`, `Paused` and `Unknown` count items that were left alone. Only the last part has `Counted` and
    `HasNewerSuccess`. After `IsQueueFull`, wait before you go on; `Detail` names the limit.
    """

    started: int = 0
    runs: list[str] = []
    under_way: int = 0
    paused: int = 0
    unknown: int = 0
    counted: int = 0
    has_newer_success: bool = False
    refused: list[RefusedJson] = []
    is_queue_full: bool = False
    detail: str = ""
    next: str | None = None


_ITEM: Final = ItemJson(
    examples.ID, "fibonacci", "fibonacci", "Failed", "Missing", False, examples.AT, examples.AT, "exit 1", examples.ID
)

group: Final = RouteGroup("runs", external_error="Only internal callers may see or retry missing work.")


@group.add(
    "GET /missing",
    "listMissing",
    "List the work that was not done",
    json_spec(200, "A page of the items that the caller may see.", PageJson([_ITEM], None, 1, 0, 0, 0, 0, False)),
    right=Right.READ,
    refusals=(*READ, errors.UnknownQueue, errors.UnknownSchedule, 503),
    parameters=(*RUN_FILTERS, ITEM, LIMIT, AFTER, STALE),
    description="The items are sorted by job. A job's failed runs come first, then each schedule's times, all oldest "
    f"first. {_FILTERS}",
    shared=True,
)
async def list_missing(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    from slimjobs.http.routes.missing.listing import list_page

    refusal = await check_filters(api, context, arguments, arguments[CALLER], stale=arguments[STALE])
    return refusal or await list_page(api, context, arguments)


@group.add(
    "POST /missing/retry",
    "retryMissing",
    "Run a job's missing work again",
    json_spec(200, "One part is done. Go on until `Next` is null.", RetryJson(1, [examples.ID])),
    right=Right.OPERATE,
    refusals=(*WRITE, errors.UnknownQueue, errors.UnknownSchedule, errors.NotPossible, errors.QueueFull, 503),
    parameters=(*RUN_FILTERS, ITEM, INCLUDE_UNKNOWN, DRY_RUN, AFTER),
    description="It needs `job`. A failed run is retried. A scheduled time gets a make-up if it has no such run, or if "
    "its schedule's input has changed. A dropped follow-up is started. Work that is done or under way is never "
    f"repeated, so the request is safe to repeat. Without `item`, it stops at half of each queue limit. A paused "
    f"schedule's items need `schedule` or `item`. {_FILTERS}",
)
async def retry_missing(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    from slimjobs.http.routes.missing.retrying import retry_part

    if problems_of_unexpected_body(arguments.request.body):
        raise bad_request("this route takes no body")
    refusal = await check_filters(api, context, arguments, arguments[CALLER], stale=False)
    return refusal or await retry_part(api, context, arguments)
