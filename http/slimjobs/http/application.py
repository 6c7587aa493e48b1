"""The ASGI application: judges callers, limits their rate, and answers triggers itself.

Triggers are what this service is for, and the web framework costs more than everything else on their way. So they are
dispatched here, and `framework` gets all other requests.
"""

from __future__ import annotations

from typing import Final

import structlog
import trio
from hypercorn.typing import ASGIFramework, ASGIReceiveCallable, ASGISendCallable, ASGISendEvent, HTTPScope, Scope

from slimjobs.core.addresses import host_of
from slimjobs.core.machine.memory_gauge import REQUEST_REFUSED
from slimjobs.core.node.service import NodeService
from slimjobs.core.orchestrators.ports import Authenticator, NullAuthenticator
from slimjobs.core.rate_limit import KeyedRateLimiter
from slimjobs.http.context import ApiContext, ApiSettings, RequestContext
from slimjobs.http.framework import BODY_SECONDS, DETAILS, REQUEST_CONTEXT, Framework
from slimjobs.http.metrics.process import EXTERNAL_REQUESTS, MEMORY, ProcessMetrics
from slimjobs.http.middleware.negotiation import reject_encoded
from slimjobs.http.middleware.request_log import RequestLog
from slimjobs.http.middleware.tracing import REQUEST_ID, trace_of
from slimjobs.http.middleware.trust import TrustPolicy
from slimjobs.http.problems import plain_problem, too_large
from slimjobs.http.responses import HttpResponse
from slimjobs.http.routes import triggers
from slimjobs.http.routes.declaration import Route
from slimjobs.http.routes.parameters import RawRequest
from slimjobs.http.routes.table import route_of
from slimjobs.http.server.budgets import BODY_BUDGET_BYTES, MINIMUM_CONNECTIONS, REQUEST_BYTES, BodyBudget, BufferedBody

# Health checks come from any address, and must never be answered with 429.
PROBES: Final = frozenset({"/health", "/ready"})

BODY_BUDGET_EXCEEDED: Final = "Too many large request bodies are being read; nothing was done. Try again."

log: structlog.typing.FilteringBoundLogger = structlog.get_logger("slimjobs.http")

Headers = dict[bytes, bytes]


def create_app(
    service: NodeService,
    settings: ApiSettings,
    stop: trio.Event | None = None,
    meters: ProcessMetrics | None = None,
    insiders: Authenticator | None = None,
) -> ASGIFramework:
    """The REST API of a node, as an ASGI application for `server.serve`.

    It shares `stop` and `meters` with the server. `insiders` are internal callers besides those of trusted networks.
    """
    surface = ApiContext(service, settings, trio.Event() if stop is None else stop, meters or ProcessMetrics())
    return Application(surface, insiders or NullAuthenticator())


class Application:
    """The ASGI application."""

    def __init__(self, surface: ApiContext, insiders: Authenticator) -> None:
        self._surface = surface
        self._framework = Framework(surface)
        self._requests = RequestLog()
        settings = surface.settings
        self._judge = TrustPolicy(
            settings.trusted_networks,
            settings.trusted_proxies,
            insiders,
            settings.names,
            settings.local_token,
            settings.user_header,
        )
        room = max(BODY_BUDGET_BYTES, self._framework.longest_body)
        memory = surface.metrics.memory
        self._inside, self._outside = surface.metrics.bodies = BodyBudget(room, memory), BodyBudget(room, memory)
        self._in_progress = 0
        per_second = settings.external_requests_per_second
        self._rate = KeyedRateLimiter(per_second, max(1.0, per_second)) if per_second else None

    async def __call__(self, scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        """Answer one request, count it and log it."""
        if scope["type"] != "http":
            raise NotImplementedError(f"this application answers no {scope['type']}")
        started = trio.current_time()
        headers = _joined(scope)
        peer = scope["client"][0] if scope["client"] else ""
        local = scope["server"][0] if scope["server"] else ""
        asked = RequestContext(
            await self._judge.classify(peer, headers, local, scope["scheme"]), scope["path"], trace_of(headers)
        )
        reply = _Responder(send, self._surface, asked)
        try:
            await self._answer(scope, headers, asked, receive, reply)
        finally:
            route, seconds = route_of(scope["method"], asked.path), trio.current_time() - started
            self._surface.metrics.count_response(route, scope["method"], reply.status, seconds)
            self._requests.write(scope["method"], route, asked, reply.status, reply.index, seconds, reply.problem)

    async def _answer(
        self, scope: HTTPScope, headers: Headers, asked: RequestContext, receive: ASGIReceiveCallable, reply: _Responder
    ) -> None:
        refusal = self._too_often(asked) or self._without_memory(scope["method"], asked)
        refusal = refusal or reject_encoded(headers, asked.path)
        if refusal is not None:
            await reply.send_response(refusal)
            return
        room = self._inside if asked.caller.internal else self._outside
        body = BufferedBody(receive, room if scope["method"] == "POST" else None)
        self._in_progress += 1
        try:
            if scope["method"] == "POST" and (trigger := triggers.match(asked.path)) is not None:
                if (answer := await self._trigger(*trigger, headers, asked, body.receive)) is not None:
                    await reply.send_response(answer)
            else:
                REQUEST_CONTEXT.set((asked, headers))
                await self._framework(scope, body.receive, reply.forward)
            if body.exceeded and not reply.status:
                await reply.send_response(self._unavailable(body.exceeded, asked))
        finally:
            self._in_progress -= 1
            body.release()

    def _without_memory(self, method: str, asked: RequestContext) -> HttpResponse | None:
        """The 503 for a request above the minimum while memory is short; None if the request may go on."""
        # Deletes free memory and metrics show the shortage, so they get a reserve. Probes get a larger one.
        reserve = 1.0 if asked.path in PROBES else 0.5 if method == "DELETE" or asked.path == "/metrics" else 0.0
        if self._in_progress < MINIMUM_CONNECTIONS * (1 + reserve):
            return None
        return None if self._surface.metrics.memory.allows(REQUEST_BYTES) else self._unavailable(MEMORY, asked)

    def _unavailable(self, limit: str, asked: RequestContext) -> HttpResponse:
        self._surface.metrics.refusals[limit] += 1
        return plain_problem(
            503, REQUEST_REFUSED if limit == MEMORY else BODY_BUDGET_EXCEEDED, asked.path, ((b"retry-after", b"1"),)
        )

    def _too_often(self, asked: RequestContext) -> HttpResponse | None:
        """The 429 for an external caller above its rate; None if the request may go on."""
        if self._rate is None or asked.caller.internal or asked.path in PROBES:
            return None
        if self._rate.try_acquire(host_of(asked.caller.address)):
            return None
        self._surface.metrics.refusals[EXTERNAL_REQUESTS] += 1
        detail = "This address sends too many requests (SlimFaas__ExternalRequestsPerSecond)."
        return plain_problem(429, detail, asked.path, ((b"retry-after", b"1"),))

    async def _trigger(
        self,
        route: Route,
        path_values: dict[str, str],
        headers: Headers,
        asked: RequestContext,
        receive: ASGIReceiveCallable,
    ) -> HttpResponse | None:
        """Read the body of a trigger and call its route. None if the client left before the body was complete."""
        limit, announced = route.body_limit(self._surface.settings), headers.get(b"content-length", b"")
        if announced.isdigit() and int(announced) > limit:
            return too_large(limit, asked.path)
        body = None
        with trio.move_on_after(BODY_SECONDS) as timeout:
            body = await _read_body(receive, limit)
        if body is None:
            return plain_problem(408, DETAILS[408], asked.path) if timeout.cancelled_caught else None
        if len(body) > limit:
            return too_large(limit, asked.path)
        try:
            answer = await route.respond(self._surface, asked, RawRequest("POST", path_values, {}, headers, body))
            assert isinstance(answer, HttpResponse)
            return answer
        except Exception:  # the client must get an answer whatever went wrong
            log.exception("a trigger failed", path=asked.path)
            return plain_problem(500, DETAILS[500], asked.path)


class _Responder:
    """Sends the answer to a request, and remembers its status, the log index that it reflects and a refusal's body."""

    def __init__(self, send: ASGISendCallable, surface: ApiContext, asked: RequestContext) -> None:
        self._send = send
        self._surface = surface
        self._name = REQUEST_ID, asked.trace.request.encode()
        self.status = 0
        self.index = 0
        self.problem = b""

    async def send_response(self, answer: HttpResponse) -> None:
        """Send a complete answer."""
        self.status, newest = answer.status, self._surface.newest_index
        self.index = newest if answer.index is None else answer.index
        self.problem = answer.body if answer.status >= 400 else b""
        headers = [*answer.header_list(newest), self._name]
        await self._send({"type": "http.response.start", "status": answer.status, "headers": headers})
        await self._send({"type": "http.response.body", "body": answer.body, "more_body": False})

    async def forward(self, event: ASGISendEvent) -> None:
        """Send a part of an answer that comes from the framework."""
        if event["type"] == "http.response.start":
            self.status, self.index = event["status"], self._surface.newest_index
            event = {**event, "headers": [*event["headers"], self._name]}
        elif event["type"] == "http.response.body" and self.status >= 400 and not self.problem:
            self.problem = event["body"]
        await self._send(event)


async def _read_body(receive: ASGIReceiveCallable, limit: int) -> bytes | None:
    """The body of a request, or its start once that exceeds the limit; None if the client left before."""
    body = bytearray()
    while (event := await receive())["type"] == "http.request":
        body += event["body"]
        if not event["more_body"] or len(body) > limit:
            return bytes(body)
        del event  # or a stalled client would hold its last piece twice
    return None


def _joined(scope: HTTPScope) -> Headers:
    """Headers by lower-case name, with the values of repeated ones joined (RFC 9110 §5.2)."""
    headers: Headers = {}
    for name, value in scope["headers"]:
        headers[name] = headers[name] + b", " + value if name in headers else value
    return headers
