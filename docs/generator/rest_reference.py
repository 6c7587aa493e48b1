"""Turns the OpenAPI document into Markdown: a page for each tag, and for webhooks, schemas, errors and headers."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

from navigation import toctree

Json = dict[str, Any]

FOLDER = "rest-api"
START = f"{FOLDER}/README.md"
IMPLIED = "methods"  # the tag of HEAD and OPTIONS, which the document's description explains once
CONSTRAINTS = {
    "default": "Default",
    "format": "Format",
    "minimum": "Minimum",
    "maximum": "Maximum",
    "minLength": "Minimum length",
    "maxLength": "Maximum length",
    "minItems": "Minimum items",
    "maxItems": "Maximum items",
    "maxProperties": "Maximum keys",
    "pattern": "Pattern",
}


def write(document: Json, source: Path) -> None:
    components = document["components"]
    tags = {tag["name"]: tag["description"] for tag in document["tags"] if tag["name"] != IMPLIED}
    pages = {tag: (about, _operations(document, tag)) for tag, about in tags.items()}
    pages["webhooks"] = ("The notifications that a `Standard` webhook receives.", _webhooks(document["webhooks"]))
    pages["schemas"] = ("The fields of request and response bodies.", _schemas(components["schemas"]))
    pages["errors"] = ("An example of each kind of error response.", _errors(components["responses"]))
    pages["headers"] = ("The headers of responses.", _headers(components["headers"]))
    (source / FOLDER).mkdir()
    for name, (about, blocks) in pages.items():
        text = "\n\n".join([f"# REST API: {name}", about, *blocks])
        (source / FOLDER / f"{name}.md").write_text(text, encoding="utf-8")
    start = [
        "# REST API",
        "These pages come from the [OpenAPI document](openapi.json), which each node serves at `/openapi.json`.",
        document["info"]["description"],
        *(scheme["description"] for scheme in components["securitySchemes"].values()),
        _table(("page", "what it covers"), ((f"[{name}]({name}.md)", about) for name, (about, _) in pages.items())),
        toctree((name.capitalize(), f"{name}.md") for name in pages),
    ]
    (source / START).write_text("\n\n".join(start), encoding="utf-8")


def _operations(document: Json, tag: str) -> Iterator[str]:
    for path, item in document["paths"].items():
        for method, operation in item.items():
            if tag in operation["tags"]:
                yield f"## `{method.upper()} {path}`"
                yield from _operation(operation, document["components"]["responses"])


def _webhooks(webhooks: Json) -> Iterator[str]:
    for name, item in webhooks.items():
        yield f"## `{name}`"
        yield item["post"]["description"]
        yield from _bodies("Request body", item["post"]["requestBody"])


def _operation(operation: Json, errors: Json) -> Iterator[str]:
    yield f"{operation['summary']}. {operation.get('description', '')}"
    if roles := operation["x-roles"]:
        yield f"Roles: {_codes(roles)}."
    if parameters := operation.get("parameters"):
        rows = (
            (_name(each["name"], each["required"]), each["in"], _type(each["schema"]), _meaning(each["schema"] | each))
            for each in parameters
        )
        yield _table(("parameter", "in", "type", "meaning"), rows)
    if body := operation.get("requestBody"):
        yield from _bodies("Request body" if body["required"] else "Optional request body", body)
    responses = operation["responses"]
    yield _table(("status", "meaning"), ((status, _response(each, errors)) for status, each in responses.items()))
    for status, response in responses.items():
        yield from _bodies(f"Response {status}", response)


def _response(response: Json, errors: Json) -> str:
    if "$ref" in response:
        error = errors[_referred(response)]
        kinds = (f"[{kind}](errors.md#{kind})" for kind in _examples(error))
        return f"{error['description']} See {', '.join(kinds)}."
    headers = ", ".join(f"[{name}](headers.md#{name.lower()})" for name in response["headers"])
    return f"{response['description']} Headers: {headers}."


def _bodies(label: str, message: Json) -> Iterator[str]:
    for media_type, content in message.get("content", {}).items():
        yield f"**{label}** (`{media_type}`): {_type(content['schema'])}"
        if example := content.get("example"):
            yield _example(example)


def _schemas(schemas: Json) -> Iterator[str]:
    for name, schema in sorted(schemas.items()):
        yield f"## {name}"
        yield _meaning(schema)
        if fields := schema.get("properties"):
            required = schema.get("required", ())
            rows = ((_name(key, key in required), _type(field), _meaning(field)) for key, field in fields.items())
            yield _table(("field", "type", "meaning"), rows)
        else:
            yield f"Values: {_type(schema)}"


def _errors(errors: Json) -> Iterator[str]:
    examples = {kind: example["value"] for error in errors.values() for kind, example in _examples(error).items()}
    for kind, problem in sorted(examples.items(), key=lambda each: each[1]["status"]):
        yield f"## {kind}"
        yield f"Status {problem['status']}, with a [Problem](schemas.md#problem): {problem['title']}."
        yield _example(problem)


def _headers(headers: Json) -> Iterator[str]:
    for name, header in sorted(headers.items()):
        yield f"## {name}"
        yield f"{header['description']} Type: {_type(header['schema'])}."


def _type(schema: Json) -> str:
    if "$ref" in schema:
        return f"[{_referred(schema)}](schemas.md#{_referred(schema).lower()})"
    if "enum" in schema:
        return _codes(map(json.dumps, schema["enum"]))
    if choices := _choices(schema):
        return " or ".join(dict.fromkeys(map(_type, choices)))
    for key, container in (("items", "array"), ("additionalProperties", "map")):
        if isinstance(inner := schema.get(key), dict):
            return f"{container} of ({_type(inner)})" if _choices(inner) else f"{container} of {_type(inner)}"
    kinds = schema.get("type", "any")
    return kinds if isinstance(kinds, str) else " or ".join(kinds)


def _meaning(schema: Json) -> str:
    """The description, and the default and the limits of the schema and of its alternatives."""
    parts = [schema, *_choices(schema)]
    sentences = [part.get("description", "") for part in parts]
    for key, label in CONSTRAINTS.items():
        values = [part[key] for part in parts if part.get(key) is not None]
        sentences += [f"{label}: `{each if each and isinstance(each, str) else json.dumps(each)}`." for each in values]
    return " ".join(dict.fromkeys(sentences)).strip()


def _choices(schema: Json) -> list[Json]:
    return [*schema.get("anyOf", ()), *schema.get("oneOf", ())]


def _examples(error: Json) -> Json:
    return dict(error["content"]["application/problem+json"]["examples"])


def _referred(reference: Json) -> str:
    return str(reference["$ref"]).rpartition("/")[2]


def _name(name: str, is_required: bool) -> str:
    return f"`{name}` (required)" if is_required else f"`{name}`"


def _codes(words: Iterable[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def _example(value: object) -> str:
    return f"```text\n{value}\n```" if isinstance(value, str) else f"```json\n{json.dumps(value, indent=2)}\n```"


def _table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    cells = ([re.sub(r"\s+", " ", cell).replace("|", r"\|") for cell in line] for line in lines)
    return "\n".join(f"| {' | '.join(line)} |" for line in cells)
