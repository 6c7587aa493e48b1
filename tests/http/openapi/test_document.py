"""The document and the routes match: each has what the other has, and the examples are allowed by their schemas.

`conformance` checks the responses themselves, wherever a test of this package gets one.
"""

from __future__ import annotations

import importlib
import json
import pkgutil
import re
from collections.abc import Iterator, Mapping
from typing import Any

import jsonschema_rs
import msgspec
import pytest
import trio

from slimjobs.core.configuration.document.schedules import STARTING_DEADLINE_SECONDS
from slimjobs.core.configuration.fields import environments, job_fields, resources
from slimjobs.core.configuration.readers import Field, IntegerReader, read_boolean
from slimjobs.core.decide.errors import Refusal
from slimjobs.http import routes
from slimjobs.http.application import PROBES
from slimjobs.http.context import ApiContext, ApiSettings
from slimjobs.http.framework import QuartApp
from slimjobs.http.metrics.process import ProcessMetrics
from slimjobs.http.openapi.refusals import EXAMPLE_DETAILS
from slimjobs.http.openapi.schemas import schemas_of
from slimjobs.http.problems import PROBLEM_TYPES
from slimjobs.http.responses import schema_name
from slimjobs.http.routes.bodies import BadBody, Body
from slimjobs.http.routes.declaration import RouteGroup
from slimjobs.http.routes.schedules.schedule_body import SCHEDULE_KEYS, read_schedule
from slimjobs.http.routes.service.cluster import TRANSFER_BODY
from slimjobs.http.routes.table import ROUTES, TAGS
from slimjobs.http.routes.triggers.trigger_bodies import BATCH_ITEM
from tests.http.openapi.support.conformance import DOCUMENT, check, resolved
from tests.http.support.client import Client
from tests.http.support.memory_service import MemoryService
from tests.support.documents import table

# A trigger may have any path, even that of a run's logs. The document can have only one template for such a path, so it
# lists the POST there.
HIDDEN_BY_TRIGGERS = {("POST", "/job/{name}/{id}/logs")}

Operation = Mapping[str, Any]


def as_documented(rule: str) -> str:
    """The document's path for a routing rule. The rest of a trigger's path is called `{id}` there."""
    return (
        rule.replace("<path:path>", "<id>").replace("<run:", "<").replace("<", "{").replace(">", "}").rstrip("/") or "/"
    )


def operations() -> Iterator[tuple[str, str, Operation]]:
    for path, item in DOCUMENT["paths"].items():
        for method, operation in item.items():
            yield method.upper(), path, operation


def contents() -> Iterator[tuple[str, Mapping[str, Any]]]:
    """The content of every request and response, with a readable label."""
    for method, path, operation in operations():
        for media, content in operation.get("requestBody", {"content": {}})["content"].items():
            yield f"{method} {path} {media}", content
        for status, response in operation["responses"].items():
            for media, content in resolved(response).get("content", {}).items():
                yield f"{method} {path} {status} {media}", content


@pytest.fixture
def framework() -> QuartApp:
    return QuartApp(ApiContext(MemoryService(), ApiSettings(), trio.Event(), ProcessMetrics()))


def test_document_matches_url_map(framework: QuartApp) -> None:
    routed = {
        (method, as_documented(rule.rule)) for rule in framework.url_map.iter_rules() for method in rule.methods or ()
    }
    assert {(method, path) for method, path, _ in operations()} - HIDDEN_BY_TRIGGERS == routed


def test_path_parameters_match_url_rules() -> None:
    for method, path, operation in operations():
        named = [each["name"] for each in operation.get("parameters", ()) if each["in"] == "path"]
        assert named == re.findall(r"\{(\w+)\}", path), (method, path)


def test_operations_have_unique_ids_and_tags() -> None:
    names = [operation["operationId"] for _, _, operation in operations()]
    assert len(set(names)) == len(names)
    assert all(re.fullmatch(r"[a-z]\w*", name) for name in names)
    assert {tag for _, _, operation in operations() for tag in operation["tags"]} == TAGS.keys()


def test_descriptions_name_a_right_instead_of_internal_callers() -> None:
    """Every role is internal, so the word does not say who may use a route."""
    texts = [*TAGS.values(), *(each.description for route in ROUTES for each in (route, *route.parameters))]
    assert [text for text in texts if "internal caller" in text.lower()] == []


def test_links_match_target_parameters() -> None:
    taken = {
        each["operationId"]: {
            parameter["name"] for parameter in each.get("parameters", ()) if parameter["in"] == "path"
        }
        for _, _, each in operations()
    }
    links = [
        link
        for _, _, each in operations()
        for response in each["responses"].values()
        for link in response.get("links", {}).values()
    ]
    assert links
    for link in links:
        assert taken[link["operationId"]] == set(link["parameters"]), link


@pytest.mark.parametrize("name", [name for name, _ in contents()])
def test_examples_match_schemas(name: str) -> None:
    content = dict(contents())[name]
    examples = [each["value"] for each in content.get("examples", {}).values()] or [content["example"]]
    for example in examples:
        check(content["schema"], example)


def test_parameter_examples_match_schemas() -> None:
    for _, _, operation in operations():
        for parameter in operation.get("parameters", ()):
            check(parameter["schema"], parameter["example"])


def test_references_resolve_and_components_are_used() -> None:
    found = set(re.findall(r'"\$ref": "#/components/(\w+)/([^"]+)"', json.dumps(DOCUMENT)))
    found |= {("securitySchemes", name) for choice in DOCUMENT["security"] for name in choice}
    there = {(kind, name) for kind, components in DOCUMENT["components"].items() for name in components}
    assert found == there


def test_every_refusal_has_an_example() -> None:
    assert {kind: type(row.example) for kind, row in PROBLEM_TYPES.items()} == {kind: kind for kind in Refusal.__args__}


def test_every_declared_route_is_in_the_table() -> None:
    modules = [
        importlib.import_module(each.name) for each in pkgutil.walk_packages(routes.__path__, f"{routes.__name__}.")
    ]
    groups = [each for module in modules for each in vars(module).values() if isinstance(each, RouteGroup)]
    assert {route.name for group in groups for route in group.routes} == {route.name for route in ROUTES}


def test_reader_and_schema_follow_from_a_body() -> None:
    count, force = Field("Count", IntegerReader(1, 9), required=True), Field("Force", read_boolean, default=False)
    body = Body("DrainRequest", "How to drain.", count, force, example={"Count": 1})

    values = body.read(b'{"count": "3"}')
    assert (values[count], values[force]) == (3, False)
    with pytest.raises(BadBody) as raised:
        body.read(b'{"Force": 1, "Other": 1}')
    assert [each.pointer for each in raised.value.problems] == ["/Other", "", "/Force"]

    schema = schemas_of([body])[1]["DrainRequest"]
    assert schema["required"] == ["Count"]
    assert schema["properties"]["Count"] == {"type": "integer", "minimum": 1, "maximum": 9}
    assert schema["properties"]["Force"]["description"] == "Default: `false`."


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (Body("DrainRequest", "", Field("Mode", lambda _: None), example={}), "'Mode' needs a type"),
        (Body("RunRow", "", example={}), "several schemas are named RunRow"),
    ],
)
def test_body_without_a_schema_of_its_own_is_rejected(body: Body, error: str) -> None:
    with pytest.raises(LookupError, match=error):
        schemas_of([body])


def test_rate_limited_routes_document_429() -> None:
    assert {route.path for route in ROUTES if 429 not in route.refusals} == PROBES
    assert set(EXAMPLE_DETAILS) >= {kind for route in ROUTES for kind in route.refusals if isinstance(kind, int)}


@pytest.mark.parametrize(
    ("component", "keys"),
    [
        ("TriggerAsked", {**job_fields.OVERRIDE_KEYS, "items": "Items"}),
        ("ItemRequest", BATCH_ITEM.keys),
        ("LineAsked", BATCH_ITEM.keys),
        ("ScheduleAsked", SCHEDULE_KEYS),
        ("TransferAsked", TRANSFER_BODY.keys),
        ("ResourcesAsked", resources.KEYS),
        ("VariableAsked", environments.KEYS),
    ],
)
def test_body_keys_match_readers(component: str, keys: Mapping[str, str]) -> None:
    schema = DOCUMENT["components"]["schemas"][component]
    assert set(schema["properties"]) == set(keys.values())
    assert schema["additionalProperties"] is False


def test_defaults_match_readers() -> None:
    plan = read_schedule(b'{"Schedule":"@daily"}', "UTC")
    properties = DOCUMENT["components"]["schemas"]["ScheduleAsked"]["properties"]
    for key, default in (
        ("ConcurrencyPolicy", plan.plan.concurrency),
        ("StartingDeadlineSeconds", plan.plan.starting_deadline_seconds),
        ("Paused", plan.digested.paused),
    ):
        assert properties[key]["description"] == f"Default: `{json.dumps(default)}`."
    assert "description" not in DOCUMENT["components"]["schemas"]["ScheduleToSet"]["properties"]["Paused"]
    assert plan.plan.starting_deadline_seconds == STARTING_DEADLINE_SECONDS


def test_no_optional_key_has_a_default() -> None:
    """openapi-typescript would make it required."""
    for name, schema in DOCUMENT["components"]["schemas"].items():
        with_default = {key for key, each in schema.get("properties", {}).items() if "default" in each}
        assert with_default <= set(schema.get("required", ())), name


@pytest.mark.parametrize("omit_defaults", [False, True])
def test_response_schema_allows_exactly_what_is_encoded(omit_defaults: bool) -> None:
    fields = [
        ("plain", int | None),
        ("none", int | None, None),
        ("union", int | str | None, None),
        ("number", int | None, 0),
        ("unset", int | msgspec.UnsetType | None, msgspec.UNSET),
        ("factory", list[int] | None, []),
    ]
    struct = schema_name("Sample")(msgspec.defstruct("Sample", fields, omit_defaults=omit_defaults))
    schema = schemas_of([struct])[1]["Sample"]
    nullable = [key for key, each in schema["properties"].items() if jsonschema_rs.is_valid(each, None)]
    assert schema["required"] == list(msgspec.to_builtins(struct(1)))
    assert nullable == list(msgspec.to_builtins(struct(*[None] * len(fields))))


def test_every_type_of_notification_in_the_manual_is_described() -> None:
    rows = table("docs/reference/notifications.md", "`type`", "`data`")
    assert {name for names, _ in rows for name in names.split("`, `")} == DOCUMENT["webhooks"].keys()


async def test_document_is_public(external_client: Client) -> None:
    response = await external_client.get("/openapi.json")
    assert response.headers["content-type"] == "application/json"
    assert response.json == DOCUMENT
    head = await external_client.request("HEAD", "/openapi.json")
    assert (head.status, head.body, head.headers["content-length"]) == (200, b"", str(len(response.body)))


@pytest.mark.slow
async def test_options_matches_documented_methods(external_client: Client) -> None:
    for path, item in DOCUMENT["paths"].items():
        named = next(iter(item.values())).get("parameters", ())
        target = path
        for parameter in named:
            target = target.replace(f"{{{parameter['name']}}}", str(parameter["example"]))
        response = await external_client.request("OPTIONS", target)
        assert (response.status, response.body) == (204, b"")
        assert response.headers["allow"].split(", ") == sorted(method.upper() for method in item)
        assert "content-type" not in response.headers
