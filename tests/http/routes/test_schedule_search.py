"""`GET /jobs/schedules` finds what a caller sees of a schedule, and nothing else."""

import json
from unittest.mock import ANY
from urllib.parse import urlencode

import pytest

from slimjobs.eventlog.events.definitions import Definition, Parameter, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

PUBLIC = Definition(
    image="report:1", parameters=(Parameter("CUSTOMER", shown=True), Parameter("TOKEN")), visibility=Visibility.PUBLIC
)
DEFINITIONS = {
    "default": Definition(image="any:1"),
    "deploy-report": PUBLIC,
    "payroll": Definition(image="payroll:1", on_failure=("deploy-report",)),
}
LEAP_DAY = {"Schedule": "0 8 29 2 *"}
ADA = {
    "Schedule": "30 2,14 29 2 *",
    "TimeZone": "Europe/Paris",
    "Args": ["--format", "PDF"],
    "Parameters": {"CUSTOMER": "c17", "TOKEN": "hush"},
    "Environments": [{"name": "KEY", "value": "quiet"}],
    "Paused": True,
}


@pytest.fixture
async def clients(tmp_path):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


async def put(client, path, body):
    response = await client.request("PUT", f"/job-schedules/{path}", json.dumps(body).encode())
    assert response.status < 300, response.body
    return response.json


async def search(client, **query):
    response = await client.get(f"/jobs/schedules?{urlencode(query)}")
    assert response.status == 200, response.body
    return response.json


async def aliases(client, **query):
    return [each["Alias"] for each in (await search(client, **query))["Schedules"]]


async def test_each_caller_gets_its_jobs_including_those_without_a_definition(clients):
    for job in "payroll", "deploy-report", "deploy-free":
        await put(clients.admin, f"{job}/one", LEAP_DAY)
    for client, jobs in (
        (clients.admin, ["deploy-free", "deploy-report", "payroll"]),
        (clients.read, ["deploy-free", "deploy-report"]),
        (clients.external, ["deploy-report"]),
    ):
        page = await search(client)
        assert page["Total"] == len(jobs)
        assert page["Jobs"] == jobs
        listed = [(await client.get(f"/job-schedules/{job}")).json[0] for job in jobs]
        assert page["Schedules"] == [each | {"Version": ANY} for each in listed]
    assert (await search(clients.read, q="payroll"))["Total"] == 0
    assert (await search(clients.read, q="payroll"))["NextTimestamp"] is None
    assert (await search(clients.admin, job="deploy-free"))["Total"] == 1


async def test_search_finds_only_what_the_caller_sees(clients):
    ada = await put(clients.admin, "deploy-report/ada", ADA)
    await clients.external.post("/job-schedules/deploy-report", LEAP_DAY)
    everybody = ("--format pdf", "paris", "2,14", "02:30", " at 14:30 ", "paused", "TOKEN", ada["Id"])
    roles = ("ADA", "CUSTOMER=c17")
    administrators = ("hush", "TOKEN=h", "admin")
    nobody = ("quiet", "02:14", "ended", "00:00")
    for client, findable in (
        (clients.external, everybody),
        (clients.read, everybody + roles),
        (clients.admin, everybody + roles + administrators),
    ):
        for text in everybody + roles + administrators + nobody:
            page = await search(client, q=text)
            assert [each["Id"] for each in page["Schedules"]] == [ada["Id"]] * (text in findable), text
            assert page["Total"] == len(page["Schedules"])


async def test_search_finds_ended_schedules_and_the_time_of_a_macro(clients):
    await put(clients.admin, "payroll/over", LEAP_DAY | {"NotAfter": "2020-01-01"})
    await put(clients.admin, "payroll/over-paused", LEAP_DAY | {"NotAfter": "2020-01-01", "Paused": True})
    await put(clients.admin, "payroll/yearly", {"Schedule": "@yearly"})
    assert await aliases(clients.admin, q="ended") == ["over", "over-paused"]
    assert await aliases(clients.admin, q="0:00") == ["yearly"]


async def test_search_finds_the_words_for_a_schedules_times_and_state(clients):
    weekly = {"Schedule": "0 9 * 5 0", "TimeZone": "America/New_York", "NotBefore": "2020-01-01", "Paused": True}
    await put(clients.admin, "payroll/weekly", weekly)
    await put(clients.admin, "payroll/daily", {"Schedule": "@daily"})
    for text in ("new york", "new_york", "Sunday", "sund", "May", "from 2020-01-01", "pause"):
        assert await aliases(clients.admin, q=text) == ["weekly"], text
    assert await aliases(clients.admin, q="API") == ["weekly", "daily"]
    for text in ("sun", "use", "Monday", "June", "cannot run", "missing", "succeeded", "no run", "configuration"):
        assert await aliases(clients.admin, q=text) == [], text


async def test_exact_match_comes_first_unless_it_is_hidden(clients):
    longer = await put(clients.admin, "deploy-report/c170", LEAP_DAY | {"Args": ["c17", "TOKEN=hush", "CUSTOMER=c170"]})
    values = {"CUSTOMER": "c17", "TOKEN": "hush"}
    await put(clients.admin, "deploy-report/c17", LEAP_DAY | {"Args": ["c17", "TOKEN=hush"], "Parameters": values})
    assert await aliases(clients.read, q="c17") == ["c17", "c170"]
    assert await aliases(clients.read, q="CUSTOMER=c17") == ["c17", "c170"]
    assert await aliases(clients.admin, q="TOKEN=hush") == ["c17", "c170"]
    assert await aliases(clients.read, q="TOKEN=hush") == ["c170", "c17"]
    assert (await search(clients.external, q="c17"))["Schedules"][0]["Id"] == longer["Id"]


async def test_neither_hidden_values_nor_an_external_author_are_an_obstacle(clients):
    await put(clients.admin, "deploy-report/keyed", LEAP_DAY | {"ConcurrencyKey": "17"})
    await clients.external.post("/job-schedules/deploy-report", LEAP_DAY)
    assert [each.get("EditObstacle") for each in (await search(clients.operate))["Schedules"]] == [None, None]


async def test_found_schedule_can_be_sent_back(clients):
    stored = await put(clients.admin, "deploy-report/ada", ADA)
    found = stored | {"OwedSince": 1, "EditObstacle": "Declared"}
    assert await put(clients.admin, "deploy-report/ada", found) == stored


LONG_INPUTS = [
    {"Args": ["x" * 4000]},
    {"Args": ["\N{ROCKET}" * 4000, "y"]},
    {"Args": [""] * 900},
    {"Parameters": {"CUSTOMER": "c" * 1000, "TOKEN": "t" * 1000}},
    {"Environments": [{"name": "KEY", "value": "v" * 4000}]},
]


@pytest.mark.slow
async def test_page_of_long_schedules_is_small_and_none_of_them_can_be_stored_shortened(clients):
    short = await put(clients.admin, "deploy-report/short", ADA)
    for number in range(99):
        await put(clients.admin, f"deploy-report/long-{number}", LEAP_DAY | LONG_INPUTS[number % len(LONG_INPUTS)])
    response = await clients.admin.get("/jobs/schedules?limit=100")
    assert len(response.body) < 150_000
    first, *others = response.json["Schedules"]
    assert first == short
    assert [each.get("Shortened") for each in others] == [True] * 99
    assert others[0]["Args"] == ["x" * 120 + "…"]
    assert others[3]["Parameters"] == {"CUSTOMER": "c" * 112 + "…"}

    path = f"/job-schedules/deploy-report/{others[0]['Id']}"
    refused = await clients.admin.request("PUT", path, json.dumps(others[0]).encode())
    assert refused.status == 400
    assert "GET /job-schedules/{name}/{id}" in refused.json["detail"]
    assert (await search(clients.admin, q=others[0]["Id"]))["Schedules"] == [(await clients.admin.get(path)).json]


async def test_single_schedule_is_whole_and_hidden_values_shorten_none(clients):
    await put(
        clients.admin, "deploy-report/long", LEAP_DAY | {"Environments": [{"name": "KEY", "value": "v" * 70_000}]}
    )
    assert "Shortened" not in (await search(clients.admin))["Schedules"][0]
    await put(clients.admin, "deploy-report/short", LEAP_DAY)
    assert (await search(clients.admin))["Schedules"][0]["Shortened"]
    assert "Shortened" not in (await search(clients.read))["Schedules"][0]


async def test_schedule_of_the_overview_cannot_be_stored_without_its_overrides(clients):
    await put(clients.admin, "deploy-report/ada", ADA)
    [job] = (await clients.admin.get("/jobs/overview?q=deploy-report")).json["Jobs"]
    body = json.dumps(job["Schedule"]).encode()
    assert (await clients.admin.request("PUT", "/job-schedules/deploy-report/ada", body)).status == 400


async def test_external_caller_cannot_filter_by_owed_times(clients):
    assert (await clients.external.get("/jobs/schedules?owing")).status == 403
    assert (await search(clients.read, owing="true"))["Owing"] == []


@pytest.mark.parametrize("query", ["limit=101", "limit=0", "offset=-1", "owing=maybe", "job=a/b", f"q={'x' * 1001}"])
async def test_invalid_parameter_is_named(clients, query):
    response = await clients.admin.get(f"/jobs/schedules?{query}")
    assert response.status == 400
    assert f"'{query.split('=')[0]}'" in response.json["detail"]


async def test_only_administrators_learn_which_jobs_start_a_job(clients):
    status = "/jobs/status?job=deploy-report"
    assert (await clients.admin.get(status)).json["StartedBy"] == {"OnFailure": ["payroll"]}
    assert "StartedBy" not in (await clients.operate_all.get(status)).json
    assert "StartedBy" not in (await clients.admin.get("/jobs/status?job=payroll")).json
