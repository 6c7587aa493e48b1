"""The routes of a node itself. They ignore query parameters, since a probe or a scraper may add its own."""

from __future__ import annotations

from typing import Final

import msgspec

from slimjobs.core.decide.errors import Forbidden
from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.metrics import page
from slimjobs.http.problems import plain_problem
from slimjobs.http.responses import HttpResponse, json_response, schema_name
from slimjobs.http.routes.declaration import JSON_TYPE, TEXT, ResponseSpec, RouteGroup, json_spec
from slimjobs.http.routes.parameters import RouteArguments

group: Final = RouteGroup("node", right=Right.NONE, ignores_query=True)


@schema_name("Alive")
class HealthJson(msgspec.Struct, frozen=True, rename="pascal"):
    """The status of the node."""

    status: str


@group.add(
    "GET /health",
    "isAlive",
    "Check that the process is alive",
    json_spec(200, "It is alive.", HealthJson("alive")),
    short=True,
)
async def health(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return json_response(200, HealthJson("alive"), api.newest_index)


@group.add(
    "GET /ready",
    "isReady",
    "Check that the node can serve requests",
    json_spec(200, "It is ready.", HealthJson("ready")),
    refusals=(503,),
    description="In a StatefulSet with `OrderedReady`, it is also 200 while there is no leader and a later pod is "
    "missing, so that Kubernetes creates that pod. Requests then still get 503.",
    short=True,
)
async def ready(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    if (why := api.service.not_ready) and not api.awaits_pods():
        return plain_problem(503, f"This node is not ready: {why}.", context.path, ((b"retry-after", b"1"),))
    return json_response(200, HealthJson("ready"), api.newest_index)


@group.add(
    "GET /metrics",
    "showMetrics",
    "Show the metrics for Prometheus",
    ResponseSpec(
        200, "The metrics in Prometheus' text format.", {TEXT: ({"type": "string"}, "slimfaas_jobs_ready 1.0\n")}
    ),
    right=Right.READ,
    refusals=(Forbidden, 429),
    description="Each node reports only its own metrics. External callers see all private definitions as one.",
)
async def show_metrics(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return await page.show_metrics(api, context)


@group.add(
    "GET /openapi.json",
    "showOpenApi",
    "Show the OpenAPI document",
    ResponseSpec(200, "OpenAPI 3.1.", {JSON_TYPE: ({"type": "object"}, {"openapi": "3.1.1"})}),
    refusals=(429,),
)
async def show_openapi(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return HttpResponse(200, api.openapi_document())
