"""`PATCH` of a schedule: what it keeps, whose the schedule is afterwards, and what a role cannot learn by it."""

import json

import pytest
import trio
from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import Definition, Parameter, Resources, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

AMOUNTS = {"cpu": "1", "memory": "1Gi"}
REPORT = Definition(
    image="report:1",
    parameters=(Parameter("REGION", shown=True), Parameter("FORMAT", shown=True), Parameter("TOKEN")),
    resources=Resources(AMOUNTS, AMOUNTS),
    visibility=Visibility.PUBLIC,
)
PUBLIC = "/job-schedules/deploy-report/acme"
PRIVATE = "/job-schedules/deploy-dump/acme"
VISIBLE = {"Schedule": "30 6 29 2 *", "Args": ["acme"], "Parameters": {"REGION": "jp"}}
WHOLE = {
    "Schedule": "30 6 L 2 *",
    "TimeZone": "Asia/Tokyo",
    "NotBefore": "2080-01-01",
    "NotAfter": "2090-01-31",
    "ConcurrencyPolicy": "Forbid",
    "StartingDeadlineSeconds": 600,
    "Paused": True,
    "Args": ["acme"],
    "Environments": [{"name": "PASSWORD", "value": "hunter2"}],
    "Parameters": {"REGION": "jp", "TOKEN": "t0ken"},
    "Resources": {"Requests": {"cpu": "100m", "memory": "64Mi"}, "Limits": {"cpu": "200m"}},
    "ConcurrencyKey": "acme-key",
    "BackoffLimit": 3,
}


@pytest.fixture
async def clients(tmp_path):
    definitions = [
        ("default", Definition()),
        ("deploy-report", REPORT),
        ("deploy-dump", replace(REPORT, visibility=Visibility.PRIVATE)),
        ("deploy-all", Definition(group_of=("payroll",))),
        ("payroll", REPORT),
    ]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


async def send(client, method, path, body):
    return await client.request(method, path, json.dumps(body).encode())


async def stored(clients, path):
    schedule = (await clients.admin.get(path)).json
    derived = "NextExecutionTimestamp", "Version"
    return {key: value for key, value in schedule.items() if key not in derived and value is not None}


async def given(clients, path, body, by="admin"):
    assert (await send(getattr(clients, by), "PUT", path, body)).status == 201
    return await stored(clients, path)


def merge_patch(target, patch):
    """The algorithm of RFC 7396."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = merge_patch(merged.get(name), value)
    return merged


PATCHES = [
    {},
    {"Schedule": "45 6 * * SAT-SUN"},
    {"TimeZone": "Europe/Paris", "NotAfter": "2091-01-31"},
    {"Args": []},
    {"Paused": False, "Priority": 2},
    {"Environments": [{"name": "OTHER", "value": ""}]},
    {"Parameters": {"FORMAT": "pdf", "TOKEN": None}},
    {"Parameters": {"REGION": None, "TOKEN": None, "UNKNOWN": None}},
    {"Parameters": {}},
    {"Resources": {"Requests": {"cpu": "50m", "memory": None}}},
    {"Resources": {"Limits": None}},
    *({key: None} for key in WHOLE if key not in ("Schedule", "Paused")),
]


async def test_result_is_that_of_a_put_of_the_merged_body(clients):
    for patch in PATCHES:
        await send(clients.admin, "PUT", PUBLIC, WHOLE)
        response = await send(clients.admin, "PATCH", PUBLIC, patch)
        assert response.status == 200, patch
        response.json.pop("Warnings", None)
        index = (await clients.admin.get("/log/records")).json["Committed"]
        replaced = await send(clients.admin, "PUT", PUBLIC, merge_patch(WHOLE, patch))
        replaced.json.pop("Warnings", None)
        assert response.json == replaced.json, patch
        assert (await clients.admin.get("/log/records")).json["Committed"] == index, patch


async def test_keys_may_have_any_case_and_the_media_type_of_a_merge_patch(clients):
    before = await given(clients, PUBLIC, WHOLE)
    body = b'{"notafter": null, "resources": {"limits": {"CPU": null}}, "paused": null}'
    headers = {"content-type": "application/merge-patch+json"}
    assert (await clients.admin.request("PATCH", PUBLIC, body, headers=headers)).status == 200
    assert await stored(clients, PUBLIC) == merge_patch(
        before, {"NotAfter": None, "Resources": {"Limits": {"cpu": None}}}
    )


async def test_concurrent_edits_both_take_effect(clients):
    before = await given(clients, PUBLIC, WHOLE)
    patches = [{"Schedule": "0 7 * * *"}, {"NotAfter": "2095-01-01"}, {"Parameters": {"FORMAT": "pdf"}}]
    async with trio.open_nursery() as nursery:
        for patch in patches:
            nursery.start_soon(send, clients.admin, "PATCH", PUBLIC, patch)
    assert await stored(clients, PUBLIC) == merge_patch(before, patches[0] | patches[1] | patches[2])


@pytest.mark.parametrize(
    ("patch", "pointer", "cause"),
    [
        ({"Schedule": None}, "/Schedule", "cannot be cleared"),
        ({"Schedule": "61 * * * *"}, "/Schedule", "61"),
        ({"NotAfter": "2079-01-01"}, "/NotAfter", "is before NotBefore, '2080-01-01'"),
        ({"NotBefore": "2091-01-01"}, "/NotBefore", "is after NotAfter, '2090-01-31'"),
        ({"Id": "x", "Parameters": {"TOKEN": None}}, "/Id", "unknown key"),
        ({"Environments": [{"name": "PASSWORD"}]}, "/Environments/0", "add 'value'"),
        ({"Parameters": {"OTHER": "1"}}, "/Parameters/OTHER", "OTHER"),
        ({"Resources": {"Limits": {"cpu": "50m", "\ud800": None}}}, "/Resources/Requests/cpu", "limit of 50m"),
        ({"Resources": {"Limits": []}}, "/Resources/Limits", "an object"),
        ([], "", "an object"),
    ],
)
async def test_invalid_patch_names_its_cause_and_changes_nothing(clients, patch, pointer, cause):
    before = await given(clients, PUBLIC, WHOLE)
    response = await send(clients.admin, "PATCH", PUBLIC, patch)
    assert response.status == 400
    assert [each["pointer"] for each in response.json["errors"]] == [pointer]
    assert cause in response.json["detail"]
    assert await stored(clients, PUBLIC) == before


async def test_patch_adds_no_schedule_and_has_no_dry_run(clients):
    response = await send(clients.admin, "PATCH", PUBLIC, VISIBLE)
    assert response.status == 404
    assert "'acme'" in response.json["detail"]
    before = await given(clients, PUBLIC, VISIBLE)
    assert (await send(clients.admin, "PATCH", f"{PUBLIC}?dryRun=true", {"Args": []})).status == 400
    assert (await send(clients.admin, "PATCH", f"/job-schedules/payroll/{before['Id']}", {"Args": []})).status == 404
    assert await stored(clients, PUBLIC) == before


@pytest.mark.parametrize("repeated", [{}, {"Args": ["acme"], "Parameters": {"REGION": "jp"}}])
async def test_role_changes_the_times_of_input_that_it_may_neither_set_nor_see(clients, repeated):
    before = await given(clients, PRIVATE, WHOLE)
    times = {"Schedule": "45 6 * * *", "TimeZone": "UTC", "NotBefore": None, "Paused": False}
    response = await send(clients.operate, "PATCH", PRIVATE, times | repeated)
    assert response.status == 200
    assert not any(value in json.dumps(response.json) for value in ("hunter2", "t0ken", "acme-key"))
    assert await stored(clients, PRIVATE) == merge_patch(before, times)
    assert (await clients.operate.post(f"{PRIVATE}/run")).status == 202


async def test_change_of_times_leaves_an_external_callers_schedule_external(clients):
    added = await send(clients.external, "POST", "/job-schedules/deploy-report", VISIBLE)
    path = f"/job-schedules/deploy-report/{added.json['Id']}"
    assert (await send(clients.external, "PATCH", path, {"Schedule": "@daily"})).status == 403
    assert (await send(clients.admin, "PATCH", path, {"Schedule": "@daily"})).json["Owner"] == "(external)"


async def test_other_change_makes_the_caller_the_owner_and_checks_the_whole_schedule(clients):
    owner = (await given(clients, "/job-schedules/deploy-report/own", VISIBLE, by="operate"))["Owner"]
    await given(clients, PUBLIC, VISIBLE)
    assert (await send(clients.operate, "PATCH", PUBLIC, {"ConcurrencyPolicy": "Forbid"})).status == 200
    assert (await stored(clients, PUBLIC))["Owner"] == owner
    before = await given(clients, PRIVATE, VISIBLE)
    refused = await send(clients.operate, "PATCH", PRIVATE, {"ConcurrencyPolicy": "Forbid"})
    assert refused.status == 403
    assert "Args" in refused.json["detail"]
    assert await stored(clients, PRIVATE) == before


@pytest.mark.parametrize("key", ["Environments", "Parameters", "ConcurrencyKey"])
async def test_role_cannot_combine_its_input_with_hidden_values_of_another_caller(clients, key):
    before = await given(clients, PUBLIC, VISIBLE | {key: WHOLE[key]})
    for patch in {"Args": ["--verbose"]}, {"Parameters": {"REGION": "eu"}}, {"BackoffLimit": 0}:
        refused = await send(clients.operate, "PATCH", PUBLIC, patch)
        assert refused.status == 403
        assert "hidden from you" in refused.json["detail"]
    assert await stored(clients, PUBLIC) == before
    assert (await send(clients.operate, "PATCH", PUBLIC, {"Args": ["--verbose"], key: None})).status == 200


async def test_role_keeps_its_own_hidden_values(clients):
    before = await given(clients, PUBLIC, VISIBLE | {"Environments": WHOLE["Environments"]}, by="operate")
    assert (await send(clients.operate, "PATCH", PUBLIC, {"Args": ["new"]})).status == 200
    assert await stored(clients, PUBLIC) == before | {"Args": ["new"]}


async def test_response_does_not_confirm_a_guess_of_a_hidden_value(clients):
    await given(clients, PRIVATE, VISIBLE | {"Parameters": {"TOKEN": "t0ken"}})
    right, wrong = [
        await send(clients.operate, "PATCH", PRIVATE, {"Parameters": {"TOKEN": guess}}) for guess in ("t0ken", "x")
    ]
    assert right.status == 403
    assert right.json["detail"] == wrong.json["detail"]


async def test_role_cannot_move_a_group_whose_items_it_may_not_run(clients):
    path = "/job-schedules/deploy-all/nightly"
    before = await given(clients, path, {"Schedule": "0 0 29 2 *"})
    assert (await clients.operate.post(f"{path}/run")).status == 403
    assert (await send(clients.operate, "PATCH", path, {"Schedule": "* * * * *"})).status == 403
    assert await stored(clients, path) == before
