"""`PUT` of a schedule, aliases in the other routes, the warnings about doubles, and the filter of lists."""

import json
from unittest.mock import ANY

import msgspec
import pytest

from slimjobs.eventlog.events.definitions import Definition, Parameter, ParameterType, Visibility
from slimjobs.eventlog.events.levels import canonical
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.schedules.schedule_body import read_schedule
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

PARAMETERS = (
    Parameter("CUSTOMER", ParameterType.INTEGER, shown=True),
    Parameter("REGION", default="eu", shown=True),
    Parameter("TOKEN"),
)
REPORT = Definition(image="report:1", parameters=PARAMETERS, visibility=Visibility.PUBLIC)
KEYED = msgspec.structs.replace(REPORT, allowed_overrides=("ConcurrencyKey", "Parameters"))
JOB = "/job-schedules/deploy-report"
PATH = f"{JOB}/customer-17"
LEAP_DAY = {"Schedule": "0 8 29 2 *", "Parameters": {"CUSTOMER": 17}}
MOVED = LEAP_DAY | {"Schedule": "0 9 29 2 *"}


@pytest.fixture
async def clients(tmp_path):
    definitions = [("default", Definition()), ("deploy-report", REPORT), ("smoke", REPORT)]
    definitions += [
        ("other", KEYED),
        ("deploy-mail", KEYED),
        ("deploy-sync", msgspec.structs.replace(KEYED, number_parallel_per_key=1)),
    ]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


async def put(client, path, body):
    return await client.request("PUT", path, json.dumps(body).encode())


async def event_count(clients):
    return (await clients.admin.get("/log/records")).json["Committed"]


async def test_alias_names_one_schedule_in_every_route(clients):
    client = clients.operate
    created = await put(client, PATH, LEAP_DAY)
    schedule = created.json["Id"]
    assert (created.status, created.headers["location"]) == (201, f"{JOB}/{schedule}")
    assert created.json == (await client.get(PATH)).json == (await client.get(f"{JOB}/{schedule}")).json
    assert (await client.post(f"{PATH}/pause")).json == {"Id": schedule, "Paused": True}
    moved = await put(client, f"{JOB}/{schedule}", MOVED)
    assert (moved.status, moved.json["Alias"], moved.json["Paused"]) == (200, "customer-17", True)
    assert [each | {"Version": ANY} for each in (await client.get(JOB)).json] == [moved.json]
    assert (await client.post(f"{PATH}/resume")).json == {"Id": schedule, "Paused": False}
    key = {"idempotency-key": "once"}
    first, second = [await client.post(f"{each}/run", headers=key) for each in (PATH, f"{JOB}/{schedule}")]
    assert (first.status, first.json) == (202, second.json)
    assert (await client.get(f"{PATH}/fires")).status == 200
    assert (await client.delete(PATH)).status == 204
    for response in await client.get(PATH), await client.delete(PATH), await client.post(f"{PATH}/run"):
        assert (response.status, "'customer-17'" in response.json["detail"]) == (404, True)
    assert (await put(client, PATH, LEAP_DAY)).json["Id"] == schedule


async def test_job_and_letter_case_make_another_schedule(clients):
    paths = PATH, f"{JOB}/Customer-17", "/job-schedules/smoke/customer-17", "/job-schedules/SMOKE/customer-17"
    responses = [await put(clients.operate, each, LEAP_DAY) for each in paths]
    assert [each.status for each in responses] == [201, 201, 201, 200]
    assert len({each.json["Id"] for each in responses}) == 3
    assert (await put(clients.operate, f"/job-schedules/smoke/{responses[0].json['Id']}", MOVED)).status == 404


@pytest.mark.parametrize(
    ("name", "body", "status", "cause"),
    [
        ("customernumber22", LEAP_DAY, 404, "give it a prefix"),
        ("-17", LEAP_DAY, 400, "begins with a letter or digit"),
        ("x" * 129, LEAP_DAY, 400, "up to 128"),
        ("acme", {}, 400, "Schedule"),
        ("acme", LEAP_DAY | {"Parameters": {"CUSTOMER": "x"}}, 400, "CUSTOMER"),
        ("acme?paused=true", LEAP_DAY, 400, "unknown parameter"),
    ],
)
async def test_refusal_names_its_cause_and_adds_nothing(clients, name, body, status, cause):
    response = await put(clients.admin, f"{JOB}/{name}", body)
    assert (response.status, cause in response.json["detail"]) == (status, True)
    assert (await clients.admin.get(JOB)).json == []


async def test_response_can_be_sent_back_and_writes_nothing(clients):
    body = LEAP_DAY | {
        "Parameters": {"TOKEN": "t", "CUSTOMER": 17},
        "Args": [],
        "ConcurrencyKey": "17",
        "Environments": [{"name": "A", "value": ""}],
        "BackoffLimit": 0,
        "Priority": 0,
        "TimeZone": "Europe/Paris",
        "Paused": True,
    }
    created = (await put(clients.admin, PATH, body)).json
    assert created["Paused"]
    before = await event_count(clients)
    for each in body, created, (await clients.admin.get(PATH)).json:
        response = await put(clients.admin, PATH, each)
        assert (response.status, response.json) == (200, created)
    assert await event_count(clients) == before


@pytest.mark.parametrize(
    "hidden",
    [{"ConcurrencyKey": "17"}, {"Parameters": {"TOKEN": "t"}}, {"Environments": [{"name": "A", "value": "b"}]}],
)
async def test_body_with_id_cannot_erase_hidden_values(clients, hidden):
    stored = (await put(clients.admin, PATH, LEAP_DAY | hidden)).json
    read = (await clients.operate.get(PATH)).json
    for body in read, MOVED | {"Id": read["Id"]}:
        response = await put(clients.operate, PATH, body)
        assert (response.status, "hidden from you" in response.json["detail"]) == (400, True)
    assert (await clients.admin.get(PATH)).json == stored
    assert (await put(clients.operate, PATH, MOVED)).status == 200


def key_warnings(response):
    assert response.status in (200, 201)
    return [each for each in response.json.get("Warnings") or () if "ConcurrencyKey" in each]


@pytest.mark.parametrize(
    ("method", "path"), [("PUT", f"{JOB}/late"), ("PUT", "/job-schedules/smoke/late"), ("POST", JOB)]
)
async def test_copy_that_loses_its_hidden_key_gets_a_warning(clients, method, path):
    await put(clients.admin, PATH, LEAP_DAY | {"ConcurrencyKey": "secret-key"})
    copy = (await clients.operate.get(PATH)).json | MOVED
    for _ in range(2):
        [warning] = key_warnings(await clients.operate.request(method, path, json.dumps(copy).encode()))
        assert f"{copy['Id']} has a ConcurrencyKey that is hidden from you" in warning
        assert "secret-key" not in warning


@pytest.mark.parametrize("job", ["deploy-mail", "deploy-sync"])
async def test_schedule_that_loses_no_key_gets_no_warning(clients, job):
    root = f"/job-schedules/{job}"
    plain = await put(clients.operate, f"{root}/plain", LEAP_DAY)
    keyed = await put(clients.operate, f"{root}/keyed", LEAP_DAY | {"ConcurrencyKey": "17"})
    assert key_warnings(plain) == []
    assert key_warnings(await put(clients.operate, f"{root}/plain", plain.json | MOVED)) == []
    assert key_warnings(await put(clients.operate, f"{root}/a", plain.json)) == []
    assert key_warnings(await put(clients.operate, f"{root}/b", keyed.json | {"ConcurrencyKey": "18"})) == []
    assert key_warnings(await put(clients.admin, f"{root}/c", keyed.json)) == []


@pytest.mark.parametrize("alias", ["old", "new"])
@pytest.mark.parametrize(("job", "count"), [("deploy-mail", 0), ("deploy-sync", 1)])
async def test_copy_of_a_removed_schedule_gets_a_warning_if_keys_limit_the_job(clients, job, count, alias):
    root = f"/job-schedules/{job}"
    read = (await put(clients.operate, f"{root}/old", LEAP_DAY | {"ConcurrencyKey": "17"})).json
    await clients.operate.request("DELETE", f"{root}/old")
    assert len(key_warnings(await put(clients.operate, f"{root}/{alias}", read))) == count


async def test_warning_about_a_key_reveals_nothing_of_a_job_that_the_role_may_not_read(clients):
    other = (await put(clients.admin, "/job-schedules/other/a", LEAP_DAY | {"ConcurrencyKey": "1"})).json
    copy = LEAP_DAY | {"Id": other["Id"], "Name": other["Name"]}
    assert key_warnings(await put(clients.operate, PATH, copy)) == []


async def test_external_caller_is_not_told_of_a_key(clients):
    stored = (await put(clients.admin, PATH, LEAP_DAY | {"ConcurrencyKey": "1"})).json
    copy = {"Schedule": "@yearly", "Id": stored["Id"]}
    assert key_warnings(await clients.external.request("POST", JOB, json.dumps(copy).encode())) == []


async def test_role_edits_shown_values_and_becomes_the_owner(clients):
    await put(clients.admin, PATH, LEAP_DAY)
    read = (await clients.operate.get(PATH)).json
    assert (await put(clients.operate, PATH, read | {"Schedule": "0 9 29 2 *"})).status == 200
    stored = (await clients.admin.get(PATH)).json
    assert (stored["Owner"], stored["Parameters"]) == ("operate", {"CUSTOMER": "17"})
    [listed] = (await clients.admin.get("/job-schedules?owner=operate")).json
    assert listed | {"Version": ANY} == stored
    [change] = [each for each in (await clients.admin.get("/changes")).json if each["Action"] == "Changed"]
    assert {each["Field"]: (each["From"], each["To"]) for each in change["Fields"]} == {
        "Expression": ("0 8 29 2 *", "0 9 29 2 *"),
        "Owner": (None, "operate"),
        "Administrator": ("admin", None),
    }


async def test_only_roles_see_aliases_and_shown_values(clients):
    await put(clients.admin, PATH, LEAP_DAY | {"Parameters": {"CUSTOMER": 17, "TOKEN": "t"}})
    [seen], [public] = (await clients.read.get(JOB)).json, (await clients.external.get(JOB)).json
    assert (seen["Alias"], seen["Parameters"]) == ("customer-17", {"CUSTOMER": "17", "TOKEN": None})
    assert public["Parameters"] == {"CUSTOMER": None, "TOKEN": None}
    for target in JOB, "/jobs/status", "/events", "/changes":
        assert b"customer-17" in (await clients.read.get(target)).body, target
        assert b"customer-17" not in (await clients.external.get(target)).body, target
    assert (await put(clients.external, PATH, MOVED)).status == 403


async def test_list_is_filtered_by_whole_visible_values(clients):
    for customer, more in (17, {}), (170, {"TOKEN": "t"}), (1742, {"REGION": "us"}):
        await put(clients.admin, f"{JOB}/c{customer}", LEAP_DAY | {"Parameters": {"CUSTOMER": customer, **more}})

    async def found(client, query):
        return [each["Alias"] for each in (await client.get(f"{JOB}?{query}")).json]

    assert await found(clients.read, "param=CUSTOMER=017") == ["c17"]
    assert await found(clients.read, "param=REGION=eu") == ["c17", "c170"]
    assert await found(clients.read, "param=REGION=eu&param=CUSTOMER=1742") == []
    assert await found(clients.admin, "param=TOKEN=t") == ["c170"]
    for client, query in (clients.read, "param=TOKEN=t"), (clients.external, "param=CUSTOMER=17"):
        response = await client.get(f"{JOB}?{query}")
        assert (response.status, "Shown" in response.json["detail"]) == (400, True)


async def test_post_with_id_adds_a_schedule_and_names_put(clients):
    read = (await put(clients.admin, PATH, LEAP_DAY)).json
    response = await clients.admin.post(JOB, read | {"Schedule": "0 9 29 2 *"})
    [warning] = response.json["Warnings"]
    assert (response.status, f"PUT {JOB}/ID" in warning) == (201, True)
    assert [each.get("Alias") for each in (await clients.admin.get(JOB)).json] == ["customer-17", None]


async def test_post_warns_only_of_the_same_callers_double(clients):
    async def warnings(client, body, job=JOB, **headers):
        response = await client.post(job, body, headers=headers)
        assert response.status == 201
        return response.json.get("Warnings", [])

    first = (await clients.operate.post(JOB, LEAP_DAY)).json["Id"]
    for client, body, job in (
        (clients.operate_all, LEAP_DAY, JOB),
        (clients.operate, LEAP_DAY, "/job-schedules/smoke"),
        (clients.operate, MOVED, JOB),
        (clients.operate, LEAP_DAY | {"TimeZone": "Asia/Tokyo"}, JOB),
        (clients.operate, LEAP_DAY | {"Parameters": {"CUSTOMER": 170}}, JOB),
        *[(clients.admin, LEAP_DAY | {"ConcurrencyKey": key}, JOB) for key in "ab"],
        *[(clients.external, LEAP_DAY, JOB)] * 2,
    ):
        assert await warnings(client, body, job) == []
    key = {"idempotency-key": "deploy"}
    [warning] = await warnings(clients.operate, LEAP_DAY | {"Priority": 0}, **key)
    assert (first in warning, f"PUT {JOB}/ALIAS" in warning) == (True, True)
    assert await warnings(clients.operate, LEAP_DAY | {"Priority": 0}, **key) == []


async def test_replaced_or_removed_schedule_is_no_double(clients):
    await put(clients.operate, PATH, LEAP_DAY)
    await put(clients.operate, PATH, MOVED)
    assert "Warnings" not in (await clients.operate.post(JOB, LEAP_DAY)).json
    double = (await clients.operate.post(JOB, MOVED)).json
    assert "Warnings" in double
    for each in PATH, f"{JOB}/{double['Id']}":
        await clients.operate.delete(each)
    assert "Warnings" not in (await clients.operate.post(JOB, MOVED)).json


def test_idempotency_key_compares_the_released_form_of_a_body():
    digested = read_schedule(b'{"Schedule": "0 1 * * *"}', "UTC").digested
    encoded = msgspec.msgpack.encode(canonical(digested), order="deterministic")
    assert encoded == b"\x82\xa4plan\x95\xa90 1 * * *\xa3UTC\x98" + b"\xc0" * 8 + b"\xa5Allow\xcc\xc8\xa6paused\xc2"


async def test_common_mistake_is_accepted_with_advice(clients):
    body = LEAP_DAY | {"Schedule": "0 9 31 * *"}
    for response in await put(clients.operate, PATH, body), await clients.admin.post(JOB, body):
        assert response.status == 201
        assert any(each.endswith("write '0 9 L * *'") for each in response.json["Warnings"])


async def test_only_roles_with_the_right_read_get_the_last_outcome(clients):
    assert (await put(clients.operate, PATH, LEAP_DAY)).json["LastOutcome"] is None
    assert "LastOutcome" in (await clients.read.get(PATH)).json
    assert "LastOutcome" not in (await clients.external.get(PATH)).json


async def test_program_that_removes_the_read_only_keys_of_0_8_0_can_still_post_a_schedule_back(clients):
    read = (await put(clients.admin, PATH, LEAP_DAY)).json | {"PassedOver": 0, "Ended": True}
    read_only = {"Id", "Name", "Source", "NextExecutionTimestamp", "LastExecutionTimestamp", "Owner", "Alias"}
    body = {key: value for key, value in read.items() if key not in read_only}
    assert "LastOutcome" in body
    assert (await put(clients.admin, PATH, body)).status == 200
    assert (await clients.admin.post(JOB, json.dumps(body).encode())).status == 201
