"""Serves the routes that are declared as `short` without Quart, which would cost more than all their other work.

Take `GET /job/backup/ID`. `match` finds its route, and `serve` calls `Route.respond` in the task of the connection.
With `?wait=30`, the same request goes to Quart, whose second task notices when the client leaves.
A trigger stays here even if it waits: a command must get its response, so nothing may cancel it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

import structlog
import trio

from slimjobs.http.context import ApiContext, RequestContext
from slimjobs.http.framework import BODY_SECONDS
from slimjobs.http.problems import DETAILS, plain_problem, too_large
from slimjobs.http.responder import Responder
from slimjobs.http.responses import HttpResponse, StreamingResponse
from slimjobs.http.routes.declaration import Route
from slimjobs.http.routes.matching import find_route
from slimjobs.http.routes.parameters import RawRequest, parse_query
from slimjobs.http.routes.triggers import triggers
from slimjobs.http.server.budgets import BufferedBody
from slimjobs.http.server.client_stream import HALF_CLOSED_SECONDS

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")


class ShortRequest(NamedTuple):
    """A request that takes the short way.

    Its query is not parsed: a stalled upload would hold the result, which may be forty times as large.
    """

    route: Route
    path_values: Mapping[str, str]
    query_string: bytes


class ShortWay:
    """Finds and serves the requests that bypass Quart."""

    def __init__(self, api: ApiContext, max_body_bytes: int) -> None:
        self._api = api
        self._max_body_bytes = max_body_bytes

    def match(self, method: str, path: str, query_string: bytes) -> ShortRequest | None:
        """The request if it takes the short way; None if it is for Quart."""
        found = find_route(method, path)
        if found is None:
            return None
        route, path_values = found
        if not route.short or route.is_long_poll(parse_query(query_string)):
            return None
        return ShortRequest(route, path_values, query_string)

    async def serve(
        self,
        request: ShortRequest,
        headers: Mapping[bytes, bytes],
        context: RequestContext,
        body: BufferedBody,
        responder: Responder,
    ) -> None:
        """Send the route's response. Sends nothing if the body was refused, or its client left before it was whole."""
        response = await self._respond(request, headers, context, body)
        if isinstance(response, HttpResponse):
            await responder.send_response(response)
        elif response is not None:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_cancel_at_disconnect, nursery.cancel_scope, body, context.has_left())
                await responder.send_stream(response)
                nursery.cancel_scope.cancel()

    async def _respond(
        self, request: ShortRequest, headers: Mapping[bytes, bytes], context: RequestContext, buffered: BufferedBody
    ) -> HttpResponse | StreamingResponse | None:
        route, path_values, query_string = request
        body: bytes | None = b""
        if route.body is not None:
            limit = route.body_limit(self._api.settings)
            if triggers.takes_items(self._api, context, path_values.get("name", "")):
                limit = self._max_body_bytes
            content_length = headers.get(b"content-length", b"")
            if content_length.isdigit() and int(content_length) > limit:
                return too_large(limit, context.path)
            body = await buffered.read(limit, route.body.memory_needed, BODY_SECONDS)
            if body is not None and len(body) > limit:
                return too_large(limit, context.path)
        if body is None:
            return plain_problem(408, DETAILS[408], context.path) if buffered.has_timed_out else None
        raw = RawRequest(route.method, path_values, parse_query(query_string), headers, body)
        try:
            return await route.respond(self._api, context, raw)
        except Exception:  # the client must get a response after any error
            log.exception("a route failed", method=route.method, path=context.path)
            return plain_problem(500, DETAILS[500], context.path)


async def _cancel_at_disconnect(scope: trio.CancelScope, body: BufferedBody, is_half_closed: bool) -> None:
    """End a stream when its client leaves.

    Once a stream has begun, the server takes the end of the input for a disconnect. A client that has closed its
    sending side before that may still be reading, so it gets the same time as for any other response.
    """
    if is_half_closed:
        await trio.sleep(HALF_CLOSED_SECONDS)
    await body.wait_for_disconnect()
    scope.cancel()
