"""Checks against the OpenAPI document: every response that a test of this package gets from a real server must conform.

This is stricter than a client may be: a member that the document does not name is an error.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

import jsonschema_rs

from slimjobs.http.openapi.document import document

DOCUMENT: Final[Mapping[str, Any]] = json.loads(document())
COMPONENTS: Final[Mapping[str, Any]] = DOCUMENT["components"]
PROBLEM: Final = {"$ref": "#/components/schemas/Problem"}
UNROUTED_STATUSES: Final = (404, 405)

Schema = Mapping[str, Any]


def check_response(method: str, target: str, status: int, headers: Mapping[str, str], body: bytes) -> None:
    """Fail if the document does not allow this response to this request. Header names are lower case."""
    path = path_of(method, target.partition("?")[0])
    if path is None or method.lower() not in DOCUMENT["paths"][path]:
        assert status in UNROUTED_STATUSES, f"{method} {target} is not in the document, and got {status}"
        if method != "HEAD":
            check(PROBLEM, json.loads(body))
        return
    responses = DOCUMENT["paths"][path][method.lower()]["responses"]
    assert str(status) in responses, f"{method} {path} has no {status}: {body!r}"
    response = resolved(responses[str(status)])
    _check_headers(response, headers)
    _check_body(response, headers, body)


def check_notification(headers: Mapping[str, str], body: bytes) -> None:
    """Fail if the document does not allow this request to a webhook of the format `Standard`."""
    payload, sent = json.loads(body), {name.lower(): value for name, value in headers.items()}
    operation = DOCUMENT["webhooks"][payload["type"]]["post"]
    check(operation["requestBody"]["content"][sent["content-type"]]["schema"], payload)
    required = {each["name"] for each in operation["parameters"] if each["required"]}
    named = {each["name"] for each in operation["parameters"]}
    assert required <= {name for name in sent if name.startswith("webhook-")} <= named


def path_of(method: str, path: str) -> str | None:
    """The path in the document that matches this one, if there is one."""
    if method == "POST" and (found := re.fullmatch("/(job|dry-run)/[^/]+/.+", path)):
        return f"/{found[1]}/{{name}}/{{id}}"
    path = path if path.count("/") == 1 else path.rstrip("/")
    matching = [each for each in DOCUMENT["paths"] if re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", each), path)]
    return min(matching, key=lambda each: each.count("{"), default=None)


def resolved(node: Schema) -> Schema:
    """The target of a reference. Anything else is returned as it is."""
    if "$ref" not in node:
        return node
    found: Any = DOCUMENT
    for step in node["$ref"].removeprefix("#/").split("/"):
        found = found[step]
    assert isinstance(found, dict)
    return found


def check(schema: Schema, value: object) -> None:
    """Fail if the value does not match the schema, or has members that the schema does not name."""
    _validator(json.dumps(schema)).validate(value)


@cache
def _validator(schema: str) -> jsonschema_rs.Draft202012Validator:
    whole = {**_closed(json.loads(schema)), "components": _closed_components()}
    return jsonschema_rs.Draft202012Validator(whole, validate_formats=False)


@cache
def _closed_components() -> Schema:
    return {"schemas": _closed(COMPONENTS["schemas"])}


def _closed(node: Any) -> Any:
    """The same schema, but members that it does not name are forbidden."""
    if isinstance(node, list):
        return [_closed(each) for each in node]
    if not isinstance(node, dict):
        return node
    closed = {key: _closed(value) for key, value in node.items()}
    if isinstance(node.get("properties"), dict) and node.get("type") == "object":
        closed.setdefault("additionalProperties", False)
    return closed


def _check_headers(response: Schema, headers: Mapping[str, str]) -> None:
    for name, reference in response["headers"].items():
        header = resolved(reference)
        value = headers.get(name.lower())
        assert value is not None or not header["required"], f"no {name}: {headers}"
        if value is not None:
            check(header["schema"], int(value) if header["schema"].get("type") == "integer" else value)
    named = {name.lower() for name in response["headers"]}
    present = {"location", "retry-after", "link", "idempotent-replayed", "allow"} & headers.keys()
    assert present <= named, f"the document does not list {present - named}"


def _check_body(response: Schema, headers: Mapping[str, str], body: bytes) -> None:
    if "content" not in response:
        assert body == b""
        return
    media = headers["content-type"].partition(";")[0]
    assert media in response["content"], f"{media} is none of {list(response['content'])}"
    if media.endswith("json") and not media.endswith("ndjson"):
        check(response["content"][media]["schema"], json.loads(body))
