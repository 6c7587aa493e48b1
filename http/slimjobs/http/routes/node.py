"""The routes of a node itself. They ignore query parameters, since a probe or a scraper may add its own."""

from __future__ import annotations

from typing import Final

from slimjobs.http.answers import Answer, json_answer
from slimjobs.http.dashboard import dashboard
from slimjobs.http.metrics import page
from slimjobs.http.openapi.wire import Alive
from slimjobs.http.problems import plain_problem
from slimjobs.http.routes.declaration import JSON_TYPE, TEXT, RouteGroup, Shown, json_response
from slimjobs.http.routes.parameters import RouteArguments
from slimjobs.http.surface import Asked, Surface

group: Final = RouteGroup("node", ignores_query=True)


@group.add(
    "GET /health", "isAlive", "Check that the process is alive", json_response(200, "It is alive.", Alive("alive"))
)
async def health(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    return json_answer(200, Alive("alive"), surface.newest_index)


@group.add(
    "GET /ready",
    "isReady",
    "Check that the node can serve requests",
    json_response(200, "It is ready.", Alive("ready")),
    refusals=(503,),
)
async def ready(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    if why := surface.service.not_ready:
        return plain_problem(503, f"This node is not ready: {why}.", asked.path, ((b"retry-after", b"1"),))
    return json_answer(200, Alive("ready"), surface.newest_index)


@group.add(
    "GET /metrics",
    "showMetrics",
    "Show the metrics for Prometheus",
    Shown(200, "The metrics in Prometheus' text format.", {TEXT: ({"type": "string"}, "slimfaas_jobs_ready 1.0\n")}),
    refusals=(429,),
    description="Each node reports only its own metrics. External callers see all private definitions as one.",
)
async def show_metrics(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    return await page.show_metrics(surface, asked)


@group.add(
    "GET /",
    "showDashboard",
    "Show the dashboard",
    Shown(200, "A web page that uses the other routes.", {"text/html": ({"type": "string"}, "<!doctype html>")}),
    refusals=(429,),
)
async def show_dashboard(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    return dashboard()


@group.add(
    "GET /openapi.json",
    "showOpenApi",
    "Show this document",
    Shown(200, "OpenAPI 3.1.", {JSON_TYPE: ({"type": "object"}, {"openapi": "3.1.1"})}),
    refusals=(429,),
)
async def show_openapi(surface: Surface, asked: Asked, arguments: RouteArguments) -> Answer:
    from slimjobs.http.openapi.document import document  # it imports all routes, and few nodes ever need it

    return Answer(200, document())
