"""The comparison of OpenAPI documents reports what shrinks or narrows, and allows growth."""

import json
from functools import reduce
from operator import getitem

import pytest

from slimjobs.http.openapi.document import document
from tests.compatibility.openapi_changes import _accepts_more, breaking_changes
from tests.compatibility.releases import LAST_RELEASE

REMOVED = object()
SCHEMAS = ("components", "schemas")
LIST_RUNS = ("paths", "/job/{name}", "get")
LIST_PARAMETERS = [each["name"] for each in reduce(getitem, LIST_RUNS, LAST_RELEASE.load("openapi.json"))["parameters"]]
LIMIT = (*LIST_RUNS, "parameters", LIST_PARAMETERS.index("limit"))
ARGS = (*SCHEMAS, "TriggerAsked", "properties", "Args")
PAUSED = (*SCHEMAS, "ScheduleAsked", "properties", "Paused")
BOOLEAN_OR_NULL = {"anyOf": [{"type": "boolean"}, {"type": "null"}]}
IMAGE = (*SCHEMAS, "Schedule", "properties", "Image")


def changes_after(path, value):
    edited = parent = LAST_RELEASE.load("openapi.json")
    for key in path[:-1]:
        parent = parent[key]
    if value is REMOVED:
        del parent[path[-1]]
    else:
        parent[path[-1]] = value
    return breaking_changes(LAST_RELEASE.load("openapi.json"), edited)


@pytest.mark.parametrize(
    ("path", "value", "reported"),
    [
        (("paths", "/jobs"), REMOVED, "POST /jobs: removed"),
        (("security",), [{"token": []}], "security"),
        ((*LIST_RUNS, "operationId"), "other", "operationId changed"),
        ((*LIST_RUNS, "responses", "404"), REMOVED, "404: removed"),
        ((*LIST_RUNS, "responses", "200", "headers", "Link"), REMOVED, "Link: removed"),
        (("components", "headers", "Location", "required"), False, "Location: now optional"),
        (LIMIT, REMOVED, "query limit: removed"),
        ((*LIMIT, "required"), True, "query limit: now required"),
        ((*LIMIT, "schema", "maximum"), 999, "maximum changed"),
        ((*LIMIT, "schema", "minimum"), 2, "minimum changed"),
        ((*LIMIT, "schema", "default"), 10, "default changed"),
        ((*LIMIT, "schema", "multipleOf"), 2, "multipleOf changed"),
        (("paths", "/job/{name}", "post", "requestBody", "required"), True, "body: now required"),
        (("paths", "/jobs", "post", "requestBody", "content", "application/x-ndjson"), REMOVED, "ndjson: removed"),
        ((*SCHEMAS, "Made"), REMOVED, "schemas.Made: removed"),
        ((*SCHEMAS, "Made", "required"), [], "Made.Id: now optional"),
        ((*SCHEMAS, "Made", "properties", "Id", "type"), ["string", "null"], "Made.Id: type changed"),
        ((*SCHEMAS, "MemberRow", "properties", "Voter"), REMOVED, "MemberRow.Voter: removed"),
        ((*SCHEMAS, "RunStatus", "enum"), ["Queued"], "RunStatus: enum changed"),
        ((*SCHEMAS, "RunRow", "properties", "Status", "$ref"), "#/components/schemas/Source", "$ref changed"),
        ((*SCHEMAS, "TriggerAsked", "required"), ["Args"], "TriggerAsked.Args: now required"),
        ((*ARGS, "anyOf", 1), REMOVED, "TriggerAsked.Args"),
        ((*ARGS, "anyOf", 0, "items", "pattern"), "^a$", "pattern changed"),
        (PAUSED, BOOLEAN_OR_NULL, "Paused: default changed"),
        (PAUSED, BOOLEAN_OR_NULL | {"description": "Default: `true`."}, "Paused: default changed"),
        ((*ARGS[:-1], "Environments", "anyOf", 0, "items", "not", "required"), ["value"], "not.valueFrom"),
        (IMAGE, {"type": "integer"}, "Schedule.Image: type changed"),
    ],
)
def test_breaking_change_is_reported(path, value, reported):
    assert reported in "\n".join(changes_after(path, value))


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("paths", "/new"), {"get": {"operationId": "new", "responses": {}}}),
        ((*LIST_RUNS, "responses", "409"), {"description": "New."}),
        ((*LIMIT, "schema", "maximum"), 2000),
        ((*LIMIT, "schema", "minimum"), REMOVED),
        ((*SCHEMAS, "Made", "description"), "Other words."),
        ((*SCHEMAS, "Cluster", "properties", "New"), {"type": "integer"}),
        ((*SCHEMAS, "TriggerAsked", "properties", "New"), {"type": "integer"}),
        ((*SCHEMAS, "Visibility", "enum"), ["Public", "Private", "New"]),
        ((*SCHEMAS, "ScheduleAsked", "required"), []),
        ((*ARGS, "default"), None),
        (PAUSED, BOOLEAN_OR_NULL | {"description": "Default: `false`."}),
        (IMAGE, {"type": "string"}),
        ((*SCHEMAS, "ScheduleAsked", "properties", "Schedule"), {"anyOf": [{"type": "string"}, {"type": "null"}]}),
    ],
)
def test_growth_is_allowed(path, value):
    assert changes_after(path, value) == []


def test_removed_schema_hides_no_other_break():
    old, new = json.loads(document()), json.loads(document())
    del new["components"]["schemas"]["Made"]
    del new["webhooks"]["job.overdue"]
    assert breaking_changes(old, new) == ["components.schemas.Made: removed", "webhook job.overdue: removed"]


def test_notification_may_not_shrink():
    old, new = json.loads(document()), json.loads(document())
    del new["webhooks"]["job.overdue"]
    new["components"]["schemas"]["RunNotificationData"]["required"].remove("Id")
    assert breaking_changes(old, new) == ["RunNotificationData.Id: now optional", "webhook job.overdue: removed"]


def test_notification_keeps_its_name_headers_and_responses():
    old, new = json.loads(document()), json.loads(document())
    failed = new["webhooks"]["run.failed"]["post"]
    identifier, _, signature = failed["parameters"]
    failed |= {"operationId": "onFailure", "parameters": [identifier | {"required": False}, signature]}
    del failed["responses"]["410"]
    assert breaking_changes(old, new) == [
        "webhook run.failed 410: removed",
        "webhook run.failed header webhook-id: now optional",
        "webhook run.failed header webhook-timestamp: removed",
        "webhook run.failed: operationId changed",
    ]


def test_request_pattern_may_gain_an_alternative():
    path = (*ARGS, "anyOf", 0, "items", "pattern")
    old = reduce(getitem, path, LAST_RELEASE.load("openapi.json"))
    assert changes_after(path, f"{old}|^a$") == []
    assert changes_after(path, f"{old}a") != []


def test_request_pattern_may_gain_words():
    assert _accepts_more("(A|C)(,(A|C))*", "(A|B|C)(,(A|B|C))*")
    assert not _accepts_more("(A|C)(,(A|C))*", "(A|B|C)(,(A|B))*")
    assert not _accepts_more("(A|C)*", "(A|B|C)+")
