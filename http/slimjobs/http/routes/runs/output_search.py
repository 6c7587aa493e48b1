"""The route that searches the output of many runs. `output_search_step` does the work."""

from __future__ import annotations

import re
from typing import Final

import msgspec

from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes import examples, parameters
from slimjobs.http.routes.common.job_patterns import JOBS, narrowed
from slimjobs.http.routes.declaration import JSON_TYPE, ResponseSpec, RouteGroup
from slimjobs.http.routes.runs import history
from slimjobs.http.routes.runs.output_search_forms import CoverageJson, FoundLinesJson, OutputSearchJson
lazy from slimjobs.http.routes.runs.output_search_step import search_step

_ONE_LINE: Final = f"[^\\u0000-\\u0008\\u000a-\\u001f\\u007f]{{1,{history.MAX_TEXT_CHARACTERS}}}"

GREP: Final[parameters.Parameter[str | None]] = parameters.Parameter(
    name="grep",
    location="query",
    schema={"type": "string", "pattern": f"^{_ONE_LINE}$"},
    example="order 4711",
    description="The text to find in a line, without wildcards.",
    parse=lambda text: text if re.fullmatch(_ONE_LINE, text) else None,
    default=None,
    expected=f"one line of 1 to {history.MAX_TEXT_CHARACTERS} characters, without control characters",
    required=True,
)
IGNORE_CASE: Final = parameters.switch("ignoreCase", "Ignore the case of letters.")
CONTINUE: Final = msgspec.structs.replace(parameters.CONTINUE, description="The `Next` of the previous step.")

_EXAMPLE: Final = OutputSearchJson(
    [FoundLinesJson("greet", examples.ID, 1, 1, ["shipped order 4711"])], CoverageJson(whole=499, gone=1), None, None
)

group: Final = RouteGroup("history", right=Right.SEE)


@group.add(
    "GET /logs",
    "searchOutput",
    "Search the output of many runs",
    ResponseSpec(
        200,
        "One step of the search: the matching lines, and how completely its runs were searched.",
        {JSON_TYPE: (OutputSearchJson, _EXAMPLE)},
        history.START_HEADERS,
    ),
    refusals=history.REFUSALS,
    parameters=(GREP, IGNORE_CASE, *history.RUN_FILTERS, JOBS, history.UNRESOLVED, CONTINUE, parameters.STALE),
    logged_as=LoggedRead.OUTPUT,
    description="It searches what `GET /runs/{id}/logs` would give the caller, for each attempt of the runs that `GET "
    "/runs` would list. `group` includes earlier tries. Repeat the request until `Next` is null, also after a step "
    "without lines, and add up `Runs`.",
)
async def search_output(api: ApiContext, context: RequestContext, arguments: parameters.RouteArguments) -> HttpResponse:
    stale = arguments[parameters.STALE]
    refusal = await history.check_filters(api, context, arguments, arguments[history.CALLER], stale=stale)
    if refusal is not None:
        return refusal
    text = arguments[GREP]
    if text is None:
        raise parameters.bad_request("the parameter 'grep' is required: it has the text to find")
    context = await narrowed(api, context, arguments, with_former_jobs=True)
    where = msgspec.structs.replace(history.run_filter(arguments), unresolved=arguments[history.UNRESOLVED])
    return await search_step(
        api, context, where, text, arguments[CONTINUE], ignore_case=arguments[IGNORE_CASE], stale=stale
    )
