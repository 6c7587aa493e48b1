"""The routes that serve the dashboard's files. They ignore query parameters, which belong to the page."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.roles import Right
from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.dashboard import files
from slimjobs.http.problems import DETAILS, plain_problem
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes.declaration import UNCHANGED, ResponseSpec, RouteGroup
from slimjobs.http.routes.parameters import IF_NONE_MATCH, RouteArguments, in_path

group: Final = RouteGroup("node", right=Right.NONE, ignores_query=True)

FILES_PREFIX: Final = "/static/"

FOLDER: Final = in_path("folder", f"^{files.FOLDER_NAME}$", "views", "A folder of the dashboard.")
FILE: Final = in_path("file", f"^{files.FILE_NAME}$", "main.js", "A script, style sheet or image of the dashboard.")

_FILE: Final = ResponseSpec(
    200, "The file.", {media: ({"type": "string"}, "") for media in files.MEDIA_TYPES.values()}, ("ETag",)
)


@group.add(
    "GET /",
    "showDashboard",
    "Show the dashboard",
    ResponseSpec(
        200, "A web page that uses the other routes.", {"text/html": ({"type": "string"}, "<!doctype html>")}, ("ETag",)
    ),
    UNCHANGED,
    refusals=(404, 429),
    parameters=(IF_NONE_MATCH,),
)
async def show_dashboard(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    return files.index_response(arguments[IF_NONE_MATCH]) or plain_problem(404, DETAILS[404], context.path)


@group.add(
    "GET /static/{folder}/{file}",
    "showDashboardFileInFolder",
    "Show a file in a folder of the dashboard",
    _FILE,
    UNCHANGED,
    refusals=(429,),
    parameters=(FOLDER, FILE, IF_NONE_MATCH),
)
@group.add(
    "GET /static/{file}",
    "showDashboardFile",
    "Show a file of the dashboard",
    _FILE,
    UNCHANGED,
    refusals=(429,),
    parameters=(FILE, IF_NONE_MATCH),
)
async def show_file(api: ApiContext, context: RequestContext, arguments: RouteArguments) -> HttpResponse:
    # Joining the modules takes milliseconds. With the lock, other tasks run between two such requests.
    async with api.dashboard_files[context.rights.has_role]:
        response = files.file_response(context.path.removeprefix(FILES_PREFIX), arguments[IF_NONE_MATCH])
    return response or plain_problem(404, DETAILS[404], context.path)
