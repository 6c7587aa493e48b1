"""Refusals in the document: one response per status, with an example of every problem that has this status."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from slimjobs.core.decide.errors import OutcomeUnknown
from slimjobs.http import problems
from slimjobs.http.routes.declaration import RefusalKind
from slimjobs.http.routes.parameters import Schema

EXAMPLE_DETAILS: Final[Mapping[int, str]] = {
    **problems.DETAILS,
    406: "Accept excludes the available media types: application/json.",
    413: "The body is larger than the limit of 262144 bytes.",
}

SCHEMAS: Final[Mapping[str, Schema]] = {
    "Problem": {
        "description": "Why a request was refused (RFC 9457). `type` identifies the kind of problem.",
        "type": "object",
        "properties": {
            "type": {"type": "string"},
            "title": {"type": "string"},
            "status": {"type": "integer"},
            "detail": {"type": "string"},
            "instance": {"type": "string"},
            "errors": {"type": "array", "items": {"$ref": "#/components/schemas/Error"}},
            "History": {"type": "string"},
            "Oldest": {"type": "integer"},
            "Status": {"type": "string"},
            "Reason": {"type": "string"},
            "RetriedAs": {"type": "string"},
            "Objection": {"type": "string"},
            "OtherId": {"type": "string"},
            "Version": {"type": "string"},
            "Count": {"type": "integer"},
            "Id": {"type": "string"},
            "Location": {"type": "string"},
            "Ids": {"type": "array", "items": {"type": "string"}},
            "Locations": {"type": "array", "items": {"type": "string"}},
        },
        "required": ["type", "title", "status", "detail"],
    },
    "Error": {
        "description": "One error in a request body. `pointer` is a JSON pointer to it; `line` is given for NDJSON.",
        "type": "object",
        "properties": {
            "pointer": {"type": "string", "format": "json-pointer"},
            "detail": {"type": "string"},
            "line": {"type": "integer", "minimum": 1},
        },
        "required": ["pointer", "detail"],
    },
}


def status_of(kind: RefusalKind) -> int:
    """The HTTP status of a refusal."""
    return kind if isinstance(kind, int) else problems.PROBLEM_TYPES[kind].status


def name_of(kinds: Sequence[RefusalKind]) -> str:
    """The name of the component for these refusals, which share a status."""
    return ".".join(f"http-{kind}" if isinstance(kind, int) else problems.PROBLEM_TYPES[kind].slug for kind in kinds)


def response_of(kinds: Sequence[RefusalKind]) -> Schema:
    """The response for these refusals, which share a status."""
    examples = {name_of([kind]): {"value": _example(kind)} for kind in kinds}
    types = sorted({each["value"]["type"] for each in examples.values()})
    status = status_of(kinds[0])
    schema = {
        "allOf": [{"$ref": "#/components/schemas/Problem"}],
        "properties": {"type": {"enum": types}, "status": {"const": status}},
    }
    if OutcomeUnknown in kinds:
        batch = problems.unknown_outcomes(OutcomeUnknown().detail, [("fibonacci", problems.EXAMPLE_ID)], "/jobs")
        examples["outcome-unknown-of-batch"] = {"value": msgspec.json.decode(batch.body)}
    return {
        "description": "; ".join(dict.fromkeys(each["value"]["title"] for each in examples.values())) + ".",
        "content": {problems.PROBLEM_JSON.decode(): {"schema": schema, "examples": examples}},
    }


def _example(kind: RefusalKind) -> Schema:
    """A problem document, made by the same code as real responses."""
    if isinstance(kind, int):
        response = problems.plain_problem(kind, EXAMPLE_DETAILS[kind], "/job/fibonacci")
    elif kind is OutcomeUnknown:
        response = problems.unknown_outcome(
            OutcomeUnknown().detail, "/job/fibonacci", problems.EXAMPLE_ID, "/job/fibonacci"
        )
    else:
        example = problems.PROBLEM_TYPES[kind].example
        assert example is not None, f"{kind.__name__} needs an example in PROBLEM_TYPES"
        response = problems.refusal_response(example, "/job/fibonacci")
    document: Schema = msgspec.json.decode(response.body)
    return document
