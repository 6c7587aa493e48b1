"""The ASGI application: classifies callers, applies their limits, and chooses the way of each request.

Triggers, probes and most reads take the `short_way`. `framework` gets all other requests.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable
from typing import Final, Literal

import trio
from hypercorn.typing import (
    ASGIFramework,
    ASGIReceiveCallable,
    ASGIReceiveEvent,
    ASGISendCallable,
    HTTPScope,
    Scope,
)

from slimjobs.core.addresses import host_of
from slimjobs.core.json.memory_cost import SMALL_COST
from slimjobs.core.machine.memory_gauge import REQUEST_REFUSED
from slimjobs.core.node.backups.api import BackupService
from slimjobs.core.node.memory.reservations import Share
from slimjobs.core.node.service import NodeService
from slimjobs.core.ports import Authenticator, NullAuthenticator
from slimjobs.core.rate_limit import KeyedRateLimiter
from slimjobs.http.context import ApiContext, ApiSettings, RequestContext, never_late
from slimjobs.http.framework import REQUEST_CONTEXT, QuartApp
from slimjobs.http.metrics.process import EXTERNAL_REQUESTS, MEMORY, ProcessMetrics
from slimjobs.http.middleware.caller_problems import CallerProblems
from slimjobs.http.middleware.cors import apply_cors
from slimjobs.http.middleware.negotiation import reject_encoded
from slimjobs.http.middleware.proxies import looks_like_hidden_proxy
from slimjobs.http.middleware.request_log import RequestLog
from slimjobs.http.middleware.tracing import trace_of
from slimjobs.http.middleware.trust import UNKNOWN_OWNER, TrustPolicy
from slimjobs.http.problems import DETAILS, plain_problem, revoked
from slimjobs.http.responder import Responder
from slimjobs.http.responses import Header, HttpResponse
from slimjobs.http.routes.declaration import WITH_BODY
from slimjobs.http.routes.schedules.references import with_whole_alias
from slimjobs.http.routes.service.dashboard import FILES_PREFIX
from slimjobs.http.routes.table import route_of
from slimjobs.http.routes.triggers import hooks
from slimjobs.http.server.adapter import HAS_WHOLE_BODY, IS_LATE, SAFE_METHODS
from slimjobs.http.server.budgets import BODY_BUDGET_BYTES, MINIMUM_CONNECTIONS, BodyBudget, BufferedBody
from slimjobs.http.server.client_stream import CLIENT_STREAM
from slimjobs.http.short_way import ShortWay
lazy from slimjobs.http.openapi.document import document

# Health checks come from any address, and are exempt from the rate limit.
PROBES: Final = frozenset({"/health", "/ready"})

# While memory is short, `MINIMUM_CONNECTIONS` requests may be in progress. Probes, scrapes, cancellations and callers
# with a role must get through even if others have taken all of these. So each kind of request is always allowed this
# many.
MINIMUM_REQUESTS: Final = 8

# The dashboard's files have their own rate limit, so that a caller's API requests cannot keep the page from loading.
FILES_PER_SECOND, FILES_BURST = 50, 500

# The header for a refused token. The status does not become 401: the token may be meant for a gateway, and public jobs
# need none. A response with any status may have this header (RFC 9110 §11.6.1).
_TOKEN_REFUSED: Final = (b"www-authenticate", b'Bearer error="invalid_token"')

Headers = dict[bytes, bytes]
_RequestKind = tuple[Literal["probe", "scrape", "cancellation", "other"], Share]


def create_app(
    service: NodeService,
    settings: ApiSettings,
    stop: trio.Event | None = None,
    metrics: ProcessMetrics | None = None,
    authenticator: Authenticator | None = None,
    awaits_pods: Callable[[], bool] = lambda: False,
    backups: BackupService | None = None,
    problems: CallerProblems | None = None,
) -> ASGIFramework:
    """The REST API of a node, as an ASGI application for `server.serve`.

    It shares `stop` and `metrics` with the server. `authenticator` recognises internal callers besides those of trusted
    networks. While `awaits_pods` holds, `/ready` is 200 although the node cannot serve.
    """
    api = ApiContext(service, settings, trio.Event() if stop is None else stop, metrics or ProcessMetrics())
    api.awaits_pods, api.backups = awaits_pods, backups or api.backups
    api.openapi_document = _openapi_document
    return Application(api, authenticator or NullAuthenticator(), problems or CallerProblems())


def _openapi_document() -> bytes:
    return document()  # only this call imports its module


class Application:
    """The ASGI application."""

    def __init__(self, api: ApiContext, authenticator: Authenticator, problems: CallerProblems) -> None:
        self._problems = problems
        self._api = api
        self._framework = QuartApp(api)
        self._short_way = ShortWay(api, self._framework.max_body_bytes)
        self._request_log = RequestLog()
        settings = api.settings
        self._trust = TrustPolicy(
            settings.trusted_networks,
            settings.trusted_proxies,
            authenticator,
            settings.names,
            settings.local_token,
            settings.user_header,
            settings.access_tokens,
            settings.internal_role,
            settings.groups_header,
            settings.in_pod,
        )
        budget_bytes = max(BODY_BUDGET_BYTES, self._framework.max_body_bytes)
        memory = api.metrics.memory
        self._internal_bodies, self._external_bodies = api.metrics.bodies = (
            BodyBudget(budget_bytes, memory),
            BodyBudget(budget_bytes, memory),
        )
        self._in_progress = Counter[_RequestKind]()
        per_second = settings.external_requests_per_second
        self._rate = KeyedRateLimiter(per_second, max(1.0, per_second)) if per_second else None
        self._file_rate = KeyedRateLimiter(max(per_second, FILES_PER_SECOND), FILES_BURST)

    async def __call__(self, scope: Scope, receive: ASGIReceiveCallable, send: ASGISendCallable) -> None:
        """Handle one request, count it and log it."""
        if scope["type"] != "http":
            raise NotImplementedError(f"unsupported ASGI scope type: {scope['type']}")
        started = trio.current_time()
        scope["path"] = with_whole_alias(scope["path"], scope["raw_path"])
        headers = _join_headers(scope)
        peer = scope["client"][0] if scope["client"] else ""
        local = scope["server"][0] if scope["server"] else ""
        state = scope.get("state", {})
        client = state.get(CLIENT_STREAM)
        caller = await self._trust.classify(peer, headers, local, scope["scheme"], client)
        is_by_default = caller.trusted_by_default and scope["path"] not in PROBES
        if is_by_default and looks_like_hidden_proxy(scope["http_version"], headers):
            self._problems.hidden_proxy.note()
        added: list[Header] = [_TOKEN_REFUSED] if caller.token_refused else []
        if origins := self._api.settings.cors_origins:
            caller, cors_headers = apply_cors(origins, caller, scope["method"], headers)
            added += cors_headers
        context = RequestContext(
            caller,
            scope["path"],
            trace_of(headers),
            has_left=client.has_input_ended if client else bool,
            arrived_at=math.inf if self._api.settings.simulation else started,
            is_late=state.get(IS_LATE, never_late),
        )
        responder = Responder(send, self._api, context, added, self._trust.prefix(peer, headers))
        try:
            if caller.credential is None or scope["method"] != "GET":  # a command must get its response
                await self._dispatch(scope, headers, context, receive, responder)
            else:
                with self._api.until_revoked(caller) as revocation:
                    await self._dispatch(scope, headers, context, receive, responder)
                if revocation.cancelled_caught and not responder.status:
                    await responder.send_response(revoked(context.path))
        finally:
            if responder.error is not None and scope["method"] == "POST":
                hooks.report_refusal(self._api, context.path, responder.error)
            is_refused_write = responder.status >= 400 and scope["method"] not in SAFE_METHODS
            if is_refused_write and caller.reason == UNKNOWN_OWNER and context.has_left():
                self._problems.closed_caller.note()
            route, seconds = route_of(scope["method"], context.path), trio.current_time() - started
            self._api.metrics.count_response(route, scope["method"], responder.status, seconds)
            self._request_log.write(
                scope["method"], route, context, responder.status, responder.index, seconds, responder.problem
            )

    async def _dispatch(
        self,
        scope: HTTPScope,
        headers: Headers,
        context: RequestContext,
        receive: ASGIReceiveCallable,
        responder: Responder,
    ) -> None:
        _, share = kind = _kind_of(scope["method"], context)
        refusal = self._check_rate(context) or self._check_memory(kind, context)
        refusal = refusal or reject_encoded(headers, context.path)
        if refusal is not None:
            await responder.send_response(refusal)
            return
        budget = self._internal_bodies if context.rights.has_role else self._external_bodies
        body = BufferedBody(
            receive,
            budget if scope["method"] in WITH_BODY else None,
            context.caller.address,
            has_arrived=scope.get("state", {}).get(HAS_WHOLE_BODY, False),
        )
        self._in_progress[kind] += 1
        try:
            with self._api.metrics.memory.reservation(share) as reservation:
                request = self._short_way.match(scope["method"], context.path, scope["query_string"])
                if request is not None:
                    await self._short_way.serve(request, headers, context, body, responder)
                else:
                    whole = _WholeBody(body, self._framework.max_body_bytes)
                    previous = REQUEST_CONTEXT.set((context, headers))
                    try:
                        await self._framework(scope, whole.receive, responder.forward)
                    finally:
                        REQUEST_CONTEXT.reset(previous)  # or an idle connection's task would keep the request
            if body.exceeded and not responder.status:
                await responder.send_response(self._unavailable(body.exceeded, context, body.needed))
            elif reservation.was_refused:
                self._api.metrics.refusals[MEMORY] += 1
        finally:
            self._in_progress[kind] -= 1
            body.release()

    def _check_memory(self, kind: _RequestKind, context: RequestContext) -> HttpResponse | None:
        """The 503 if memory is short and the guaranteed number of requests is in progress; else None."""
        if self._in_progress[kind] < MINIMUM_REQUESTS or self._in_progress.total() < MINIMUM_CONNECTIONS:
            return None
        return None if self._api.metrics.memory.allows(SMALL_COST) else self._unavailable(MEMORY, context)

    def _unavailable(self, limit: str, context: RequestContext, needed: int = 0) -> HttpResponse:
        self._api.metrics.refusals[limit] += 1
        detail = REQUEST_REFUSED if limit == MEMORY else DETAILS[503]
        if needed >> 20 > 2:
            detail += f" The values in this body need about {needed >> 20} MiB; splitting it may suffice."
        return plain_problem(503, detail, context.path, ((b"retry-after", b"1"),))

    def _check_rate(self, context: RequestContext) -> HttpResponse | None:
        """The 429 for an external caller above its rate; None if the request may go on."""
        if self._rate is None or context.rights.has_role or context.path in PROBES:
            return None
        rate = self._file_rate if context.path.startswith(FILES_PREFIX) else self._rate
        if rate.try_acquire(host_of(context.caller.address)):
            return None
        self._api.metrics.refusals[EXTERNAL_REQUESTS] += 1
        return plain_problem(429, DETAILS[429], context.path, ((b"retry-after", b"1"),))


def _kind_of(method: str, context: RequestContext) -> _RequestKind:
    """The kind of a request, and the share of memory from which it reserves.

    External callers always use the external share, even for a cancellation.
    """
    path, has_role = context.path, context.rights.has_role
    share = Share.ROLE if has_role else Share.EXTERNAL
    if method == "DELETE" or (path.startswith("/runs/") and path.endswith(("/cancel", "/delete"))):
        return "cancellation", Share.CANCELLATION if has_role else share
    if method in WITH_BODY:
        return "other", share
    return "probe" if path in PROBES else "scrape" if path == "/metrics" else "other", share


class _WholeBody:
    """Gives the framework a request's body as one event, which ends as soon as the body exceeds the limit.

    Quart 0.23 would keep each chunk as an object, which the budget does not count, and check the size only at the end.
    """

    def __init__(self, body: BufferedBody, limit: int) -> None:
        self._body = body
        self._limit = limit
        self._was_read = False

    async def receive(self) -> ASGIReceiveEvent:
        """The body at the first call, and then the disconnect."""
        if self._was_read:
            await self._body.wait_for_disconnect()
        else:
            self._was_read = True
            if (body := await self._body.read(self._limit)) is not None:
                return {"type": "http.request", "body": body, "more_body": False}
        return {"type": "http.disconnect"}


def _join_headers(scope: HTTPScope) -> Headers:
    """Headers by lower-case name, with the values of repeated ones joined (RFC 9110 §5.2)."""
    headers: Headers = {}
    for name, value in scope["headers"]:
        headers[name] = headers[name] + b", " + value if name in headers else value
    return headers
