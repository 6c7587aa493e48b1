"""The OpenAPI document, built from the declared routes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from itertools import groupby
from typing import Any, Final

import msgspec

from slimjobs.core.decide.errors import OutcomeUnknown
from slimjobs.core.node.history.rendering import (
    HISTORY_FROM,
    HISTORY_GAPS,
    HISTORY_LOST,
    HISTORY_PARTIAL,
    OUTPUT_ATTEMPT,
    OUTPUT_SOURCE,
    OUTPUT_TRUNCATED,
)
from slimjobs.core.version import VERSION
from slimjobs.http.openapi.refusals import SCHEMAS, name_of, response_of, status_of
from slimjobs.http.openapi.schemas import schemas_of
from slimjobs.http.openapi.webhooks import NOTIFICATIONS, webhooks_of
from slimjobs.http.responses import json_body
from slimjobs.http.routes.declaration import WITH_BODY, Media, RefusalKind, ResponseSpec, Route
from slimjobs.http.routes.parameters import Parameter, Repeated, Schema
from slimjobs.http.routes.runs.output_responses import HAS_TIMES, LEFT_OUT, LEFT_OUT_BY
from slimjobs.http.routes.table import ROUTES, TAGS

OPENAPI_VERSION: Final = "3.1.1"
DIALECT: Final = "https://json-schema.org/draft/2020-12/schema"

DESCRIPTION: Final = """\
Jobs are triggered over HTTP or by schedules, queued, and run a limited number at a time.

Request bodies are read as JSON regardless of their Content-Type, an empty one as `{}`; keys are not case-sensitive.
Timestamps are Unix milliseconds, -1 for none. The `X-SlimFaas-Index` header of a response is the log index that it
reflects. External callers get 403 for private jobs. Every path supports OPTIONS, and HEAD if it supports GET; other
methods get 405 with `Allow`.

Every response has an `X-Request-Id`: the caller's, or else the trace id. Triggered runs get `traceparent` and
`tracestate` (W3C Trace Context) as `TRACEPARENT` and `TRACESTATE`, unless their `Environments` set them.
"""

HEADERS: Final[Mapping[str, Schema]] = {
    "X-SlimFaas-Index": {"description": "The log index that the response reflects.", "schema": {"type": "integer"}},
    "X-Request-Id": {
        "description": "The id of the request, as in the node's log messages.",
        "schema": {"type": "string"},
    },
    "X-SlimFaas-Complete-From": {
        "description": "Present if the response is incomplete: events before this log index are missing.",
        "schema": {"type": "integer"},
    },
    HISTORY_FROM: {
        "description": "The history is complete from this time on (Unix ms); 0 if nothing was ever dropped.",
        "schema": {"type": "integer"},
    },
    HISTORY_GAPS: {
        "description": f"Present if the history also has complete periods before `{HISTORY_FROM}`. It lists all "
        "periods that are missing, oldest first, as `FROM-TO` in Unix ms.",
        "schema": {"type": "string", "pattern": "^[0-9]+-[0-9]+(,[0-9]+-[0-9]+)*$"},
    },
    HISTORY_LOST: {
        "description": "The periods whose events a restore or a recovery may have lost, as `FROM-TO` in Unix ms. "
        "Lists and statistics name them, except to external callers.",
        "schema": {"type": "string", "pattern": "^[0-9]+-[0-9]+(,[0-9]+-[0-9]+)*$"},
    },
    HISTORY_PARTIAL: {
        "description": "Present if the oldest part of the history lacks details.",
        "schema": {"const": "true"},
    },
    OUTPUT_SOURCE: {
        "description": "Whether the output is that of the pod or process, stored by the runner, or its kept end.",
        "schema": {"enum": ["live", "stored", "kept"]},
    },
    OUTPUT_ATTEMPT: {"description": "The attempt of a stored or kept output.", "schema": {"type": "integer"}},
    OUTPUT_TRUNCATED: {"description": "Present if a kept output lacks its beginning.", "schema": {"const": "true"}},
    LEFT_OUT: {
        "description": "How many bytes the whole output lacks so far, or `unknown`.",
        "schema": {"type": "string"},
    },
    LEFT_OUT_BY: {
        "description": "The setting or key that limited it, or `disk`, `engine` or `unreachable`.",
        "schema": {"type": "string"},
    },
    HAS_TIMES: {
        "description": "With `timestamps`: whether this output has times.",
        "schema": {"enum": ["true", "false"]},
    },
    "Location": {"description": "The path of the new or affected resource.", "schema": {"type": "string"}},
    "Retry-After": {"description": "Seconds to wait before trying again.", "schema": {"type": "integer"}},
    "Link": {"description": "The next page (RFC 8288), if there is one.", "schema": {"type": "string"}},
    "Idempotent-Replayed": {
        "description": "Whether this is the response to an earlier request with the same key.",
        "schema": {"const": "true"},
    },
    "ETag": {"description": "Identifies the content, for `If-None-Match`.", "schema": {"type": "string"}},
    "Allow": {"description": "The methods that the path supports.", "schema": {"type": "string"}},
    "Accept-Encoding": {
        "description": "The supported content codings of a request body.",
        "schema": {"type": "string"},
    },
}
TOKEN: Final[Schema] = {
    "type": "http",
    "scheme": "bearer",
    "description": "A named token of `SlimFaas__AccessTokenFile` makes its caller internal from anywhere, and so does "
    "on Kubernetes the token of a service account of the namespace with the audience `slimfaas`. Public jobs need no "
    "token. One that is not accepted is ignored, and the response then has `WWW-Authenticate`.",
}
LINK_PARAMETERS: Final = {"name": "$request.path.name", "id": "$response.body#/Id"}

# These headers may be absent from a response that lists them; all others are always present.
OPTIONAL_HEADERS: Final = frozenset(
    {
        "Link",
        "Idempotent-Replayed",
        "X-SlimFaas-Complete-From",
        HISTORY_GAPS,
        HISTORY_LOST,
        HISTORY_PARTIAL,
        OUTPUT_ATTEMPT,
        OUTPUT_TRUNCATED,
        LEFT_OUT,
        LEFT_OUT_BY,
        HAS_TIMES,
    }
)

ERROR_HEADERS: Final[Mapping[str, frozenset[int]]] = {
    "Retry-After": frozenset({429, 503, 507}),
    "Accept-Encoding": frozenset({415}),
}


@cache
def document() -> bytes:
    """The document as JSON, built at the first request for it."""
    return json_body(build(ROUTES))


def build(routes: Sequence[Route]) -> Schema:
    """The document of these routes."""
    bodies = [body_type for route in routes for body_type in _types(route)]
    types, components = schemas_of([*bodies, *NOTIFICATIONS.values()])
    schemas = iter(types)
    responses: dict[str, Schema] = {}
    paths: dict[str, Schema] = {}
    for route in routes:
        paths.setdefault(route.path, {})[route.method.lower()] = _operation(route, schemas, responses)
    for path, item in paths.items():
        _add_implied_methods(path, item)
    return {
        "openapi": OPENAPI_VERSION,
        "jsonSchemaDialect": DIALECT,
        "info": {
            "title": "slimjobs",
            "version": VERSION,
            "description": DESCRIPTION,
            "license": {"name": "MIT", "identifier": "MIT"},
        },
        "tags": [{"name": name, "description": description} for name, description in TAGS.items()],
        "security": [{}, {"token": []}],
        "paths": paths,
        "webhooks": webhooks_of(schemas),
        "components": {
            "securitySchemes": {"token": TOKEN},
            "schemas": {**components, **SCHEMAS},
            "responses": dict(sorted(responses.items())),
            "headers": {name: {"required": name not in OPTIONAL_HEADERS, **header} for name, header in HEADERS.items()},
        },
    }


def _types(route: Route) -> Iterator[Any]:
    """The types of a route's bodies, in the order in which `_operation` uses them."""
    if route.body is not None:
        yield from (body_type for body_type, _ in route.body.media.values())
    for spec in route.responses:
        yield from (body_type for body_type, _ in spec.media.values())


def _operation(route: Route, schemas: Iterator[Schema], responses: dict[str, Schema]) -> Schema:
    operation: Schema = {"operationId": route.name, "summary": route.summary, "tags": [route.tag]}
    operation["x-roles"] = list(route.right.value)
    if route.description:
        operation["description"] = route.description
    if route.parameters:
        operation["parameters"] = [_parameter(each) for each in route.parameters]
    if route.body is not None:
        operation["requestBody"] = {
            "required": route.body.required,
            "content": _content(route.body.media, schemas),
        }
    operation["responses"] = {str(spec.status): _response(spec, schemas) for spec in route.responses}
    if route.shared:  # a streamed response and that of a long poll have none
        operation["responses"]["200"]["headers"]["ETag"] = {**HEADERS["ETag"], "required": False}
    for status, kinds in _by_status(route):
        name = name_of(kinds)
        responses.setdefault(name, _refusal(status, kinds))
        operation["responses"][str(status)] = {"$ref": f"#/components/responses/{name}"}
    return operation


def _parameter(parameter: Parameter[object]) -> Schema:
    description = parameter.description
    if isinstance(parameter.parse, Repeated):
        description += f" It may be repeated, also as `{parameter.name}[]`."
    return {
        "name": parameter.name,
        "in": parameter.location,
        "required": parameter.required or parameter.location == "path",
        "description": description,
        "schema": parameter.schema,
        "example": parameter.example,
    }


def _content(media: Media, schemas: Iterator[Schema]) -> Schema:
    return {
        name: {"schema": next(schemas), "example": msgspec.to_builtins(example)} for name, (_, example) in media.items()
    }


def _response(spec: ResponseSpec, schemas: Iterator[Schema]) -> Schema:
    response: Schema = {"description": spec.description, "headers": _headers(spec.headers)}
    if spec.media:
        response["content"] = _content(spec.media, schemas)
    if spec.links:
        response["links"] = {name: {"operationId": name, "parameters": LINK_PARAMETERS} for name in spec.links}
    return response


def _by_status(route: Route) -> Iterator[tuple[int, list[RefusalKind]]]:
    """A route's refusals by status, together with those that follow from its path, method and media types."""
    kinds: list[RefusalKind] = [*route.refusals, 500]
    if "{" in route.path:
        kinds.append(404)  # with some values, the path matches no route
    if route.media:
        kinds.append(406)
    if route.method in WITH_BODY:
        kinds += [408, 413, 415, 503]
    ordered = sorted(dict.fromkeys(kinds), key=lambda kind: (status_of(kind), name_of([kind])))
    for status, same in groupby(ordered, key=status_of):
        yield status, list(same)


def _refusal(status: int, kinds: Sequence[RefusalKind]) -> Schema:
    headers = _headers([name for name, statuses in ERROR_HEADERS.items() if status in statuses])
    if OutcomeUnknown in kinds:
        headers["Location"] = {**HEADERS["Location"], "required": False}  # only if a single run is in question
    return {**response_of(kinds), "headers": headers}


def _headers(names: Sequence[str]) -> Schema:
    return {name: {"$ref": f"#/components/headers/{name}"} for name in ("X-SlimFaas-Index", "X-Request-Id", *names)}


def _add_implied_methods(path: str, item: Schema) -> None:
    """Add the methods that every such path supports: HEAD if it has GET, and OPTIONS."""
    if "get" in item:
        item["head"] = _head_of(item["get"])
    first = next(iter(item.values()))
    named = [{**each, "schema": {"type": "string"}} for each in first.get("parameters", ()) if each["in"] == "path"]
    item["options"] = {
        "operationId": "methodsOf" + re.sub(r"\W+(\w)|\W", lambda found: (found[1] or "").upper(), path),
        "summary": "List the methods of this path",
        "tags": ["methods"],
        **({"parameters": named} if named else {}),
        "responses": {"204": {"description": "The methods, in `Allow`.", "headers": _headers(["Allow"])}},
    }


def _head_of(get: Schema) -> Schema:
    """The HEAD operation of a GET: the same without content."""
    name = get["operationId"]
    responses = {status: {"description": "As GET.", "headers": _headers([])} for status in get["responses"]}
    parameters = {key: get[key] for key in ("parameters",) if key in get}
    summary = f"{get['summary']} (headers only)"
    return {
        "operationId": f"headOf{name[0].upper()}{name[1:]}",
        "summary": summary,
        "tags": ["methods"],
        **parameters,
        "responses": responses,
    }
