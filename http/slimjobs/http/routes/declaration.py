"""How a route is declared, and how its declaration is applied to a request."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Container, Mapping
from functools import partial
from typing import Any, Final

import msgspec

from slimjobs.core.decide import errors
from slimjobs.core.decide.access import missing_right
from slimjobs.core.node.history.api import HistoryError
from slimjobs.eventlog.events.names import job_name
from slimjobs.eventlog.events.roles import EXTERNAL, Right
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiContext, ApiSettings, BadRequest, RequestContext
from slimjobs.http.etags import unless_current, with_etag
from slimjobs.http.middleware.caller import Caller
from slimjobs.http.middleware.negotiation import not_acceptable
from slimjobs.http.middleware.origins import OPEN_TO_OTHER_ORIGINS
from slimjobs.http.middleware.read_log import LoggedRead
from slimjobs.http.problems import history_problem, refusal_response, revoked, with_reason
from slimjobs.http.reads.sharing import Read
from slimjobs.http.responses import JSON, NDJSON, NOT_MODIFIED, HttpResponse, StreamingResponse
from slimjobs.http.routes.bodies import Body
from slimjobs.http.routes.parameters import IF_NONE_MATCH, JOB, RUN, STALE, Parameter, RawRequest, RouteArguments
from slimjobs.http.server.budgets import handling_bytes
lazy from slimjobs.http.routes.clauses import respond_by_clause

JSON_TYPE: Final = JSON.decode()
NDJSON_TYPE: Final = NDJSON.decode()
TEXT: Final = "text/plain"

WITH_BODY: Final = frozenset({"POST", "PUT", "PATCH"})
"""The methods whose bodies are read."""

_POD_IS_NO_ADMINISTRATOR: Final = (
    "Pods and service accounts are no administrators unless SlimFaas__InternalRole is admin. Send a named token, or "
    "for backups and archives give the pod the annotation 'SlimFaas/Role: backup'."
)
_PRIVATE: Final = (b"cache-control", b"private, no-cache")
"""A response depends on its caller, so a proxy must not keep it. A browser must ask before it uses its copy."""

Media = Mapping[str, tuple[Any, object]]
"""Content by media type: its type, `Body` or JSON Schema, and an example. A schema may contain a `Body`."""

RefusalKind = type[errors.Refusal] | int
"""A refusal by the service as its type, or one of plain HTTP as its status."""

READ: Final[tuple[RefusalKind, ...]] = (errors.Invalid, errors.Forbidden, 429, errors.Unavailable)
WRITE: Final[tuple[RefusalKind, ...]] = (*READ, errors.OutcomeUnknown, errors.DiskFull)
ENQUEUE: Final[tuple[RefusalKind, ...]] = (
    *WRITE,
    errors.KeyReused,
    errors.QueueFull,
    errors.TooManyKeys,
    errors.NotPossible,
)

Handler = Callable[[ApiContext, RequestContext, RouteArguments], Awaitable[HttpResponse | StreamingResponse]]
"""May raise BadRequest and HistoryError."""


class BodySpec(msgspec.Struct, frozen=True):
    """The content of a request. A route that takes a single JSON object is declared with its `Body` instead.

    If the content is not `required`, its absence counts as an empty object. `is_batch` selects the larger size limit.
    """

    media: Media
    required: bool = False
    is_batch: bool = False
    memory_needed: Callable[[bytes], int] = handling_bytes
    """What to reserve before a body is handled. Only a `short` route can choose it."""


class ResponseSpec(msgspec.Struct, frozen=True):
    """A successful response: its status, content, and headers besides those that all responses have.

    `links` names the routes that take the id in this response.
    """

    status: int
    description: str
    media: Media = {}
    headers: tuple[str, ...] = ()
    links: tuple[str, ...] = ()


UNCHANGED: Final = ResponseSpec(NOT_MODIFIED, "The cached copy is current.", headers=("ETag",))


class Route(msgspec.Struct, frozen=True):
    """One method of one path. `name` is the operation's name in generated clients.

    Undeclared query parameters are refused, so that a misspelt one is noticed, unless the route `ignores_query`.
    An internal caller needs the `right`, also to the job in the path.
    `external_error` is the text of the 403 that external callers get; empty if they may use the route.
    Equal requests of a `shared` route get one response (see `slimjobs.http.reads`), which has an `ETag`.
    A `short` route bypasses Quart, except for long polls (see `slimjobs.http.short_way`). Every shared one is short.
    Each successful request of a route that is `logged_as` a read gets a log message.
    """

    handler: Handler
    method: str
    path: str
    name: str
    summary: str
    tag: str
    responses: tuple[ResponseSpec, ...]
    media: tuple[str, ...]
    refusals: tuple[RefusalKind, ...]
    parameters: tuple[Parameter[object], ...]
    body: BodySpec | None
    description: str
    ignores_query: bool
    external_error: str
    right: Right
    shared: bool
    short: bool
    logged_as: LoggedRead | None

    def body_limit(self, settings: ApiSettings) -> int:
        """The largest request body that the route takes, in bytes."""
        return settings.max_batch_bytes if self.body is not None and self.body.is_batch else settings.max_body_bytes

    def is_long_poll(self, query: Container[str]) -> bool:
        """Whether a request with these query parameters is a read that waits for a change."""
        return self.method == "GET" and "wait" in query

    async def respond(
        self, api: ApiContext, context: RequestContext, request: RawRequest
    ) -> HttpResponse | StreamingResponse:
        """Check a request against this declaration, and call the handler."""
        caller = context.caller
        if api.is_revoked(caller):  # its body may have taken a while
            return revoked(context.path)
        if caller.rights.other is None:
            response = await self._respond_to_role(api, context, request)
        else:
            respond = partial(self._respond_to_role, api, request=request)
            run = parse_run_id(request.path_values["id"]) if RUN in self.parameters else None
            response = await respond_by_clause(api, context, self.right, run, respond)
        by_parameters = [each.logged_as for each in self.parameters if each.logged_as and each.texts_in(request)]
        for read in (self.logged_as, *by_parameters):
            if read is not None and read.is_in(response, request.query):
                api.read_log.write(read, caller, context.path, context.trace.request)
        return with_reason(response, caller.advice) if caller.advice else response

    async def _respond_to_role(
        self, api: ApiContext, context: RequestContext, request: RawRequest
    ) -> HttpResponse | StreamingResponse:
        grant = context.rights.grant
        if grant is None:
            return await self._respond(api, context, request)
        job = job_name(request.path_values["name"]) if JOB in self.parameters else None
        if grant.has(self.right) and (job is None or grant.covers(job)):
            return await self._respond(api, msgspec.structs.replace(context, right=self.right), request)
        refusal = missing_right(grant, self.right, job or "")
        if context.caller.commands_as_admin:
            return with_reason(refusal_response(refusal, context.path), _POD_IS_NO_ADMINISTRATOR)
        if context.caller.credential is not None or self.external_error:
            return refusal_response(refusal, context.path)
        # A caller could leave out its token, but it cannot leave out its address. So a role that comes with the
        # address must not take away what any external caller may do.
        return with_reason(await self._respond(api, context.with_rights(EXTERNAL), request), refusal.detail)

    async def _respond(
        self, api: ApiContext, context: RequestContext, request: RawRequest
    ) -> HttpResponse | StreamingResponse:
        if (rejection := not_acceptable(request.headers.get(b"accept"), self.media, context.path)) is not None:
            return rejection
        if self.external_error and not context.rights.has_role:
            return refusal_response(errors.Forbidden(self.external_error), context.path)
        if (
            context.caller.cross_origin
            and self.method != "GET"
            and (self.method, self.path) not in OPEN_TO_OTHER_ORIGINS
        ):
            refusal = errors.Forbidden(
                f"Only the service's own pages may do this from a browser. {context.caller.reason}"
            )
            return refusal_response(refusal, context.path)
        try:
            arguments = RouteArguments(self.parameters, request, self.ignores_query)
        except BadRequest as error:
            return await self._refuse(api, context, request, error)
        if self.is_long_poll(request.query):  # never shared, since it would keep its turn
            return await self._long_poll(api, context, arguments)
        if self.shared:
            return await self._share(api, context, arguments)
        return await self._handle(api, context, arguments)

    async def _long_poll(
        self, api: ApiContext, context: RequestContext, arguments: RouteArguments
    ) -> HttpResponse | StreamingResponse:
        with context.until_wait_is_overdue():
            return await self._handle(api, context, arguments)
        return refusal_response(errors.Unavailable("the read at the end of the wait took too long"), context.path)

    async def _share(
        self, api: ApiContext, context: RequestContext, arguments: RouteArguments
    ) -> HttpResponse | StreamingResponse:
        caller, request = context.caller, arguments.request
        # The handler learns only the caller's rights, so nothing else of one caller can reach another.
        anonymous = msgspec.structs.replace(context, caller=Caller("", caller.rights))

        async def build(read_index: int | None) -> HttpResponse | StreamingResponse:
            response = await self._handle(api, msgspec.structs.replace(anonymous, read_index=read_index), arguments)
            if isinstance(response, HttpResponse) and response.status == 200:
                return with_etag(msgspec.structs.replace(response, headers=(*response.headers, _PRIVATE)))
            return response

        text = msgspec.json.encode((request.query, request.headers.get(b"accept")))
        read = Read(
            self.name, caller.rights.has_role, arguments[STALE], context.path, text, (anonymous.caller, context.right)
        )
        response = await api.reads.respond(read, build, context.has_left)
        return unless_current(response, arguments[IF_NONE_MATCH]) if isinstance(response, HttpResponse) else response

    async def _handle(
        self, api: ApiContext, context: RequestContext, arguments: RouteArguments
    ) -> HttpResponse | StreamingResponse:
        try:
            return await self.handler(api, context, arguments)
        except BadRequest as error:
            return await self._refuse(api, context, arguments.request, error)
        except HistoryError as error:
            return history_problem(error, context.path)

    # An external caller gets the same 403 for every request about a private job, valid or not.
    async def _refuse(
        self, api: ApiContext, context: RequestContext, request: RawRequest, error: BadRequest
    ) -> HttpResponse:
        job = job_name(request.path_values["name"]) if JOB in self.parameters else None
        hidden = await api.forbidden(job, context) if job and isinstance(error.refusal, errors.Invalid) else None
        return hidden or refusal_response(error.refusal, context.path)


class RouteGroup:
    """The routes of one module. `tag` is their tag in the OpenAPI document; for the other options see `Route`.

    A route that declares no `right`, itself or through its group, is for administrators only.
    """

    def __init__(
        self,
        tag: str,
        *,
        right: Right = Right.ADMIN,
        ignores_query: bool = False,
        external_error: str = "",
        short: bool = False,
    ) -> None:
        self.routes: list[Route] = []
        self._right = right
        self._short = short
        self._tag, self._ignores_query, self._external_error = tag, ignores_query, external_error

    def add(
        self,
        operation: str,
        name: str,
        summary: str,
        *responses: ResponseSpec,
        right: Right | None = None,
        external_error: str = "",
        refusals: tuple[RefusalKind, ...] = (),
        parameters: tuple[Parameter[object], ...] = (),
        body: Body | BodySpec | None = None,
        description: str = "",
        ignores_query: bool = False,
        shared: bool = False,
        short: bool = False,
        logged_as: LoggedRead | None = None,
    ) -> Callable[[Handler], Handler]:
        """Declare the decorated function as the handler of an operation such as `GET /job/{name}`."""
        method, path = operation.split()
        needed, external_error = right or self._right, external_error or self._external_error
        if needed in (Right.ADMIN, Right.BACKUP) and not external_error:
            external_error = "Only internal callers may do this."
        if shared:
            responses, refusals, parameters = (*responses, UNCHANGED), (*refusals, 503), (*parameters, IF_NONE_MATCH)
        media = tuple(dict.fromkeys(media for spec in responses for media in spec.media))
        if isinstance(body, Body):
            body = BodySpec({JSON_TYPE: (body, body.example)}, required=any(field.required for field in body.fields))

        def declare(handler: Handler) -> Handler:
            route = Route(
                handler=handler,
                method=method,
                path=path,
                name=name,
                summary=summary,
                tag=self._tag,
                responses=responses,
                media=media,
                refusals=refusals,
                parameters=parameters,
                body=body,
                description=description,
                ignores_query=ignores_query or self._ignores_query,
                external_error=external_error,
                right=needed,
                shared=shared,
                short=short or shared or self._short,
                logged_as=logged_as,
            )
            self.routes.append(route)
            return handler

        return declare


def json_spec(status: int, description: str, example: msgspec.Struct) -> ResponseSpec:
    """Declare a response whose body is a struct of the example's type."""
    return ResponseSpec(status, description, {JSON_TYPE: (type(example), example)})
