"""Requests as SlimFaas' clients send them: its references, trailing slashes, `/status-jobs`, and CORS."""

import json
from contextlib import asynccontextmanager
from ipaddress import ip_network

import pytest

from slimjobs.core.configuration.fields.job_fields import DEFINITION_FIELDS, DEFINITION_KEYS, read_fields
from slimjobs.core.configuration.readers import JsonObject
from slimjobs.core.configuration.settings.setting_types import ORIGINS
from slimjobs.core.json.relaxed import RelaxedDocument
from slimjobs.core.node.access.tokens import AccessTokens
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, RestartPolicy, Visibility
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.bodies import BadBody
from slimjobs.http.routes.triggers.trigger_bodies import read_trigger
from tests.http.support.client import running
from tests.http.support.live_node import live_node

LOOPBACK = (ip_network("127.0.0.0/8"),)
APP = {"origin": "https://app.example.com"}
EXTERNAL = {"x-forwarded-for": "203.0.113.7"}
NULLS = dict.fromkeys(("SecretRef", "ConfigMapRef", "FieldRef", "ResourceFieldRef"))
SECRET = EnvironmentVariable("URL", None, b'{"secretKeyRef":{"key":"url","name":"database"}}')
DEFINITIONS = [
    ("default", Definition()),
    ("open", Definition(image="a:1", visibility=Visibility.PUBLIC, environments=(SECRET,))),
    ("closed", Definition(image="a:1")),
]


@asynccontextmanager
async def serving(definitions=DEFINITIONS, **settings):
    async with (
        live_node(definitions) as live,
        running(live.node, ApiSettings(trusted_networks=LOOPBACK, **settings)) as client,
    ):
        yield client


def variables(*given):
    return read_trigger(json.dumps({"Environments": given}).encode())[0].environments


@pytest.mark.parametrize(
    ("theirs", "ours"),
    [
        ({"SecretRef": {"Name": "a", "Key": "b"}}, {"secretKeyRef": {"name": "a", "key": "b"}}),
        ({"configMapRef": {"name": "a", "key": "b"}}, {"configMapKeyRef": {"name": "a", "key": "b"}}),
        ({"FieldRef": {"FieldPath": "metadata.name"}}, {"fieldRef": {"fieldPath": "metadata.name"}}),
        (
            {"ResourceFieldRef": {"ContainerName": "", "Resource": "limits.cpu", "Divisor": ""}},
            {"resourceFieldRef": {"resource": "limits.cpu"}},
        ),
    ],
)
@pytest.mark.parametrize("value", [None, "", "placeholder"])
def test_reference_equals_its_kubernetes_form(theirs, ours, value):
    nulls = {key: None for key in NULLS if key.lower() not in map(str.lower, theirs)}
    assert variables({"Name": "A", "Value": value, **nulls, **theirs}) == variables({"name": "A", "valueFrom": ours})


def test_null_references_leave_the_value():
    assert variables({"Name": "A", "Value": "1", **NULLS}) == (EnvironmentVariable("A", "1"),)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"SecretRef": {"Name": "a"}}, "'key' is missing"),
        ({"SecretRef": "a"}, "object"),
        ({"FieldRef": {"FieldPath": "a"}, "valueFrom": {"fieldRef": {"fieldPath": "a"}}}, "only one reference"),
    ],
)
def test_invalid_reference_is_refused(given, message):
    with pytest.raises(BadBody, match=message):
        variables({"Name": "A", **given})


def test_definition_takes_references_and_any_case():
    variable = {"Name": "URL", "Value": "", "SecretRef": {"Name": "database", "Key": "url"}}
    text = json.dumps({"Visibility": "public", "RestartPolicy": "ONFAILURE", "Environments": [variable]})
    document = RelaxedDocument(text.encode())
    fields = read_fields(JsonObject(document.root, DEFINITION_KEYS), DEFINITION_FIELDS)
    assert not document.problems
    assert fields == {
        "visibility": Visibility.PUBLIC,
        "restart_policy": RestartPolicy.ON_FAILURE,
        "environments": (SECRET,),
    }


async def test_references_get_the_same_checks_and_masking():
    def body(name, secret, **more):
        return {"Environments": [{"Name": name, "SecretRef": {"Name": secret, "Key": "url"}}], **more}

    async with serving() as client:
        for path, more in (("/job/open", {}), ("/job-schedules/open", {"Schedule": "0 0 1 1 *"})):
            assert (await client.post(path, body("URL", "another", **more))).status == 403
            assert (await client.post(path, body("ALIAS", "database", **more), headers=EXTERNAL)).status == 403
            assert (await client.post(path, body("URL", "database", **more), headers=EXTERNAL)).status in (201, 202)
        assert b"database" in (await client.get("/job-schedules/open")).body
        assert b"database" not in (await client.get("/job-schedules/open", EXTERNAL)).body


async def test_listed_schedule_can_be_posted_back():
    async with serving() as client:
        body = {"Schedule": "0 0 1 1 *", "Paused": True, "Environments": [{"Name": "A", "Value": "1"}]}
        await client.post("/job-schedules/open", body)
        [listed] = (await client.get("/job-schedules/open")).json
        created = (await client.post("/job-schedules/open", listed)).json["Id"]
        assert (await client.get("/job-schedules/open")).json == [listed, {**listed, "Id": created}]
        assert created != listed["Id"]


async def test_masked_schedule_is_not_posted_back_with_empty_values():
    async with serving([DEFINITIONS[0], ("open", Definition(image="a:1", visibility=Visibility.PUBLIC))]) as client:
        given = [{"name": "A", "value": "1"}, {"name": "B", "value": ""}]
        await client.post("/job-schedules/open", {"Schedule": "0 0 1 1 *", "Environments": given})
        [masked] = (await client.get("/job-schedules/open", EXTERNAL)).json
        refused = await client.post("/job-schedules/open", masked, headers=EXTERNAL)
        assert (refused.status, b"/Environments/1" in refused.body) == (400, True)
        restored = await client.post("/job-schedules/open", {**masked, "Environments": given}, headers=EXTERNAL)
        assert restored.status == 201


async def test_new_schedule_cannot_be_named():
    async with serving() as client:
        refused = await client.post("/job-schedules/open", {"Name": "nightly", "Schedule": "0 0 1 1 *"})
        assert (refused.status, b"unknown key 'Name'" in refused.body) == (400, True)


async def test_paths_may_end_in_a_slash():
    async with serving() as client:
        run = (await client.post("/job/open/")).json["Id"]
        schedule = (await client.post("/job-schedules/open/", {"Schedule": "0 0 1 1 *"})).json["Id"]
        assert [each["Id"] for each in (await client.get("/job/open/")).json] == [run]
        for path in (f"/job/open/{run}/", "/job-schedules/open/", "/status-jobs/", "/jobs/status/", "/health/"):
            assert (await client.get(path)).status == 200, path
        assert (await client.post("/jobs/", [{"Name": "open"}])).status == 202
        assert (await client.delete(f"/job/open/{run}/")).status == 200
        assert (await client.delete(f"/job-schedules/open/{schedule}/")).status == 204


async def test_status_has_slimfaas_keys_and_hides_private_jobs():
    async with serving() as client:
        runs = [(await client.post("/job/open")).json["Id"] for _ in range(3)]
        schedule = (await client.post("/job-schedules/open", {"Schedule": "0 0 1 1 *"})).json["Id"]
        assert {each["Name"] for each in (await client.get("/status-jobs")).json} == {"Default", "open", "closed"}
        [job] = (await client.get("/status-jobs", EXTERNAL)).json
        assert (job["Name"], job["Visibility"], job["Image"], job["QueueLength"]) == ("open", "Public", "a:1", 2)
        assert [each["ElementId"] for each in job["RunningJobs"]] == runs[:1]
        assert [(each["Id"], each["Schedule"]) for each in job["Schedules"]] == [(schedule, "0 0 1 1 *")]


def test_origins_are_normalised():
    given = "https://App.example.com/, http://a:80,https://b:80,http://[::1]:3000,*"
    assert ORIGINS.read(given) == ("https://app.example.com", "http://a", "https://b:80", "http://[::1]:3000", "*")
    for wrong in ("app.example.com", "https://a/path", "https://*.example.com", "null"):
        with pytest.raises(ValueError):  # noqa: PT011 - the setting's description is the message
            ORIGINS.read(wrong)


@pytest.mark.parametrize("allowed", ["*", APP["origin"]])
async def test_allowed_origin_is_an_external_caller(tmp_path, allowed):
    (tmp_path / "tokens").write_text(f"alice:{'a1' * 16}")
    page = {**APP, "authorization": f"Bearer {'a1' * 16}"}
    async with serving(cors_origins=(allowed,), access_tokens=AccessTokens(tmp_path / "tokens")) as client:
        asking = {**APP, "access-control-request-method": "POST", "access-control-request-headers": "content-type"}
        preflight = await client.request("OPTIONS", "/job/open", headers=asking)
        assert (preflight.status, preflight.headers["access-control-allow-headers"]) == (204, "*, Authorization")
        created = await client.post("/job/open", headers=page)
        cancelled = await client.post(f"/runs/{created.json['Id']}/cancel", headers=page)
        refused = await client.get("/job/closed", page)
        assert (created.status, cancelled.status < 300, refused.status) == (202, True, 403)
        for response in (preflight, created, cancelled, refused):
            assert response.headers["access-control-allow-origin"] == allowed
            assert "access-control-allow-credentials" not in response.headers
        internal = await client.get("/job/closed")
        assert (internal.status, internal.headers["vary"]) == (200, "Origin")
        assert "access-control-allow-origin" not in internal.headers


async def test_other_origin_stays_refused():
    async with serving(cors_origins=(APP["origin"],)) as client:
        run = (await client.post("/job/open")).json["Id"]
        response = await client.post(f"/runs/{run}/cancel", headers={"origin": "https://app.example.com.other.example"})
        assert (response.status, "access-control-allow-origin" in response.headers) == (403, False)
