"""`GET /jobs/schedules`: one page of the schedules of all jobs. The node searches and sorts them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from slimjobs.core.decide.errors import Forbidden
from slimjobs.core.machine.requests.queries import SearchSchedules
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.roles import Right, Rights
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.long_json import lazy_array, long_json_response
from slimjobs.http.problems import refusal_response
from slimjobs.http.rendering import ScheduleJson, schedule_json
from slimjobs.http.responses import HttpResponse, StreamingResponse, schema_name
from slimjobs.http.routes import examples
from slimjobs.http.routes.common.conditions import with_version
from slimjobs.http.routes.declaration import READ, RouteGroup, json_spec
from slimjobs.http.routes.parameters import STALE, Parameter, RouteArguments, integer, job_filter, switch
from slimjobs.http.routes.schedules.shortening import shortened_to_fit
from slimjobs.projections.views import FoundSchedule, SchedulePage

MAX_TEXT_CHARACTERS: Final = 1000

PAGE_BYTES: Final = 128 << 10
"""The schedules of a page get equal shares of this. A single one is never shortened."""

JOB_FILTER: Final = job_filter("Only the schedules of this job.")
SEARCH_TEXT: Final[Parameter[str]] = Parameter(
    name="q",
    location="query",
    schema={"type": "string", "maxLength": MAX_TEXT_CHARACTERS},
    example="customer-17",
    description="Only schedules with this text in their job, alias, expression, time zone, arguments, parameters or "
    "owner, ignoring case. It can also be an id, a start or an end, a time such as `02:30`, a weekday, a month, a "
    "source, a last outcome, `paused`, `ended`, `missing` or `cannot run`.",
    parse=lambda text: text.strip() if len(text) <= MAX_TEXT_CHARACTERS else None,
    default="",
    expected=f"a text of at most {MAX_TEXT_CHARACTERS} characters",
)
OWING: Final = switch("owing", "Only schedules that have `OwedSince`. External callers cannot use it.")
OFFSET: Final = integer("offset", 0, 999_999_999, 0, 0, "How many matches to skip.")
LIMIT: Final = integer("limit", 1, 100, 50, 50, "The most schedules in the page.")

group: Final = RouteGroup("schedules", right=Right.READ)


@schema_name("OwingJob")
class OwingJobJson(msgspec.Struct, frozen=True, rename="pascal"):
    """How many of a job's schedules owe a time. `MakeUpCommand` is null unless several of them need a run."""

    job: str
    count: int
    make_up_command: str | None


@schema_name("SchedulePage")
class SchedulePageJson(msgspec.Struct, frozen=True, rename="pascal"):
    """A page of the `Total` schedules that match. `NextTimestamp` is when the first of them all fires, if any will.

    Without `job`, `Jobs` has the first 1,000 names that have schedules, whether or not these match.
    With `owing`, `Owing` has an entry for each job on the page.
    `PausedJobs` names the jobs of the page whose queue or pool is paused. Only roles with `read` learn of pools.
    """

    total: int
    schedules: Sequence[ScheduleJson]
    next_timestamp: int | None
    jobs: Sequence[str]
    owing: Sequence[OwingJobJson]
    paused_jobs: Sequence[str]


_EXAMPLE: Final = SchedulePageJson(1, [examples.SCHEDULE], examples.AT, ["fibonacci"], [], [])


@group.add(
    "GET /jobs/schedules",
    "searchSchedules",
    "Search the schedules of all jobs",
    json_spec(200, "A page of the schedules that the caller may see.", _EXAMPLE),
    refusals=READ,
    parameters=(JOB_FILTER, SEARCH_TEXT, OWING, OFFSET, LIMIT, STALE),
    description="A schedule whose whole id, alias or `NAME=value` is `q` comes first. Then come those that owe a time "
    "or whose last time has failed. Otherwise they are sorted by job, oldest first. Values that are hidden from the "
    f"caller affect neither the search nor the order. The schedules of a page share {PAGE_BYTES >> 10} KiB equally. "
    "One that needs more is `Shortened`, unless it is alone.",
    shared=True,
)
async def search(
    api: ApiContext, context: RequestContext, arguments: RouteArguments
) -> HttpResponse | StreamingResponse:
    viewer = context.rights
    if arguments[OWING] and not viewer.has_role:
        return refusal_response(Forbidden("Only internal callers may see which schedules owe a time."), context.path)
    query = SearchSchedules(
        job=arguments[JOB_FILTER],
        text=arguments[SEARCH_TEXT],
        owing=arguments[OWING],
        offset=arguments[OFFSET],
        limit=arguments[LIMIT],
        **viewer.as_fields(),
    )
    reply = await api.view(query, arguments[STALE])
    page = reply.value
    if not isinstance(page, SchedulePage):
        return api.refusal(reply, context)
    now_ms = api.service.wall_ms
    paused_jobs = api.service.paused_jobs((each.row.job for each in page.rows), viewer)
    return await long_json_response(lambda: _page_json(api, page, paused_jobs, viewer, now_ms), reply.index)


def _page_json(
    api: ApiContext, page: SchedulePage, paused_jobs: Sequence[str], viewer: Rights, now_ms: int
) -> SchedulePageJson:
    schedules = (with_version(api, _found_json(each, viewer, now_ms), each.row, viewer) for each in page.rows)
    if len(page.rows) > 1:
        schedules = (shortened_to_fit(each, PAGE_BYTES // len(page.rows)) for each in schedules)
    return SchedulePageJson(
        total=page.total,
        schedules=lazy_array(schedules),
        next_timestamp=page.next_due,
        jobs=page.jobs,
        owing=[OwingJobJson(each.job, each.count, each.make_up_command or None) for each in page.owing],
        paused_jobs=paused_jobs,
    )


def _found_json(found: FoundSchedule, viewer: Rights, now_ms: int) -> ScheduleJson:
    is_declared = found.row.source is not Source.API
    return msgspec.structs.replace(
        schedule_json(found.row, viewer, now_ms),
        owed_since=found.owed_since if viewer.has_role else None,
        edit_obstacle="Declared" if is_declared and viewer.allows(Right.OPERATE, found.row.job) else None,
    )
