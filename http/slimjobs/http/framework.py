"""Quart, with a URL map that is derived from the declared routes. It serves what does not take the `short_way`."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import aclosing
from contextvars import ContextVar
from functools import cache, partial
from typing import Final

import structlog
from quart import Request, Response, request
from quart_trio import QuartTrio
from quart_trio.wrappers import TrioResponse
from werkzeug.exceptions import BadHost, HTTPException, MethodNotAllowed, NotFound
from werkzeug.routing import BaseConverter, Map, PathConverter
from werkzeug.wrappers import Response as WerkzeugResponse

from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.problems import DETAILS, plain_problem, too_large
from slimjobs.http.responses import NO_CONTENT, WITHOUT_CONTENT, Header, HttpResponse, StreamingResponse
from slimjobs.http.routes.declaration import WITH_BODY, Route
from slimjobs.http.routes.matching import RUN_SEGMENT
from slimjobs.http.routes.parameters import RawRequest, parse_query
from slimjobs.http.routes.schedules.references import alias_hint
from slimjobs.http.routes.table import ROUTES
from slimjobs.http.routes.triggers import triggers
from slimjobs.http.server.budgets import SHORT_BYTES

BODY_SECONDS: Final = 30

_BAD_HOST: Final = "The Host header is not a valid name: each part between its dots must have 1 to 63 characters."

REQUEST_CONTEXT: Final[ContextVar[tuple[RequestContext, dict[bytes, bytes]]]] = ContextVar("request_context")
"""The caller and the headers of the request, in the task that handles it. `application` sets it."""

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class AnyPath(PathConverter):
    """The path after a job's name. Unlike the default converter, it allows line breaks."""

    regex = "(?s:[^/].*?)"
    part_isolating = False


class NoAction(BaseConverter):
    """See `RUN_SEGMENT`."""

    regex = RUN_SEGMENT.pattern
    part_isolating = True


@cache
def _url_map() -> Map:
    """The rules of all routes. Compiling them is most of the work of creating an application, so they are shared."""
    app = QuartTrio("slimjobs.http", static_folder=None)
    app.url_map.merge_slashes = False  # the path after a job's name belongs to the caller
    app.url_map.strict_slashes = False  # any path may end in a slash, as in SlimFaas
    app.url_map.converters = {**app.url_map.converters, "path": AnyPath, "run": NoAction}
    for route in ROUTES:
        if route not in triggers.group.routes:
            rule = route.path.replace("/runs/{id}", "/runs/{run:id}").replace("{", "<").replace("}", ">")
            app.add_url_rule(rule, route.name, methods=[route.method])
    # Triggers have their own `match`. Their rules are here only so that OPTIONS and 405 list POST in `Allow`.
    for rule in triggers.URL_RULES:
        app.add_url_rule(rule, "trigger", methods=["POST"])
    return app.url_map


class QuartApp(QuartTrio):
    """Quart without static files, sessions and response timeouts."""

    def __init__(self, api: ApiContext) -> None:
        super().__init__("slimjobs.http", static_folder=None)
        self._api = api
        self.url_map = _url_map()
        self.max_body_bytes = max(api.settings.max_body_bytes, api.settings.max_batch_bytes)
        self.config["MAX_CONTENT_LENGTH"] = self.max_body_bytes
        self.config["BODY_TIMEOUT"] = BODY_SECONDS
        # A response may last as long as its client keeps reading; the server's write timeout bounds it.
        self.config["RESPONSE_TIMEOUT"] = None
        self.register_error_handler(HTTPException, self._http_problem)
        self.view_functions.update({route.name: partial(self._dispatch, route) for route in ROUTES}, trigger=_not_found)

    async def handle_request(self, request: Request) -> Response | WerkzeugResponse:
        """Quart reads the Host header before its error handlers apply, and would answer an invalid one with 500.

        The server does not check the name, because the short way serves probes and triggers with any Host.
        """
        try:
            return await super().handle_request(request)
        except BadHost:
            return await self._http_problem(BadHost())

    # From version 0.23 on, Quart passes its context as the first argument of this method and the next.
    async def make_default_options_response(self, *_: object) -> Response:
        """Respond to OPTIONS with the methods that the path supports."""
        adapter = self.create_url_adapter(request)
        methods = adapter.allowed_methods() if adapter is not None else ()
        return self._response(HttpResponse(NO_CONTENT, b"", headers=((b"allow", ", ".join(sorted(methods)).encode()),)))

    def log_exception(self, *arguments: object, **_: object) -> None:
        """Log an unexpected exception of a route, with its cause."""
        log.error("a route failed", method=request.method, path=request.path, exc_info=arguments[-1])

    async def _dispatch(self, route: Route, **path_values: str) -> Response:
        context, headers = REQUEST_CONTEXT.get()
        body = b""
        if route.method in WITH_BODY:
            limit = route.body_limit(self._api.settings)
            if (request.content_length or 0) <= limit:
                body = await request.get_data(cache=False, as_text=False, parse_form_data=False)
            if max(request.content_length or 0, len(body)) > limit:
                return self._response(too_large(limit, context.path))
        raw = RawRequest(request.method, path_values, parse_query(request.query_string), headers, body)
        return self._response(await route.respond(self._api, context, raw))

    async def _http_problem(self, error: HTTPException) -> Response:
        status, path = error.code or 500, REQUEST_CONTEXT.get()[0].path
        if status == 413:
            return self._response(too_large(self.max_body_bytes, path))
        if isinstance(error, BadHost):
            return self._response(plain_problem(status, _BAD_HOST, path))
        allow: tuple[Header, ...] = ()
        if isinstance(error, MethodNotAllowed) and error.valid_methods:
            allow = ((b"allow", ", ".join(sorted(error.valid_methods)).encode()),)
        detail = DETAILS.get(status) or error.description or ""
        if isinstance(error, NotFound | MethodNotAllowed):
            detail += alias_hint(path)
        return self._response(plain_problem(status, detail, path, allow))

    def _response(self, result: HttpResponse | StreamingResponse) -> Response:
        headers = {name.decode(): value.decode() for name, value in result.header_list(self._api.newest_index)}
        if isinstance(result, StreamingResponse):
            return TrioResponse(_released_when_sent(result.chunks), 200, headers)
        response = TrioResponse(result.body, result.status, headers)
        if result.status in WITHOUT_CONTENT:
            del response.headers["Content-Type"], response.headers["Content-Length"]  # the framework adds them
        return response


async def _released_when_sent(chunks: AsyncGenerator[bytes]) -> AsyncGenerator[bytes]:
    """Follow each long chunk with an empty one. Quart keeps the last chunk while it waits for the next."""
    async with aclosing(chunks):
        async for chunk in chunks:
            yield chunk
            if len(chunk) > SHORT_BYTES:
                del chunk
                yield b""


async def _not_found(**_: str) -> Response:
    raise NotFound
