"""What `GET /jobs/overview` shows to each kind of caller, how it refuses, and what it has without a history."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.eventlog.events.definitions import Definition, Source, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import LOOPBACK, running
from tests.http.support.live_node import live_node, node_with_history
from tests.http.support.roles import RIGHTS, signed_in
from tests.http.support.runs import in_status, started, trigger, until, until_status

PRIVATE = Definition(image="a:1")
PUBLIC = replace(PRIVATE, visibility=Visibility.PUBLIC)
DEFINITIONS = {
    "default": PRIVATE,
    "deploy-web": PRIVATE,
    "open": PUBLIC,
    "payroll": replace(PRIVATE, description="Pays the salaries"),
    "smoke": PRIVATE,
}
FAR_AHEAD = {"Schedule": "0 * * * *", "NotBefore": "2999-01-01"}
ORDERS = ("failing", "name", "failed", "running", "queued", "ended", "next")


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as running_node:
        yield running_node


@pytest.fixture
async def clients(node, tmp_path):
    async with signed_in(node, tmp_path) as signed:
        yield signed


@pytest.fixture
def reader_of_default(monkeypatch):
    """Request it before `clients`."""
    monkeypatch.setitem(RIGHTS, "read", "read default smoke-*")


async def configure(node, **changes):
    declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in (DEFINITIONS | changes).items()}
    await node.command(Configure(declared))


async def overview(client, query=""):
    response = await client.get(f"/jobs/overview?{query}")
    assert response.status == 200, response.body
    return response.json


async def in_each_order(client):
    return [await overview(client, f"sort={order}") for order in ORDERS]


async def ended(client, orchestrator, job, exit_code):
    run = await started(client, job)
    orchestrator.end(parse_run_id(run), exit_code)
    await in_status(client, run, "Failed" if exit_code else "Succeeded")
    return run


async def make_busy(client, orchestrator, job):
    """Give the job a failed, an active and a queued run, and return their ids."""
    return await ended(client, orchestrator, job, 1), await started(client, job), await trigger(client, job)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize(
    ("caller", "expected"),
    [
        ("proxy", ["open"]),
        ("read", ["deploy-web", "smoke"]),
        ("operate", ["deploy-web", "smoke"]),
        ("other_trigger", ["deploy-web"]),
    ],
)
async def test_hidden_job_changes_nothing_and_is_not_found(clients, orchestrator, caller, expected):
    client = getattr(clients, caller)
    before = await in_each_order(client)
    assert [each["Name"] for each in before[0]["Jobs"]] == expected
    assert before[0]["Totals"]["Jobs"] == before[0]["Totals"]["Slots"] == len(expected)
    for job in ("payroll", "undefined"):
        await make_busy(clients.admin, orchestrator, job)
        assert (await clients.admin.post(f"/job-schedules/{job}", FAR_AHEAD)).status == 201
    assert await in_each_order(client) == before
    for text in ("payroll", "salaries"):
        assert (await overview(client, f"q={text}"))["Total"] == 0
        assert (await overview(clients.operate_all, f"q={text}"))["Total"] == 1


@pytest.mark.slow
async def test_role_trigger_gets_only_its_own_runs_and_no_schedules(clients, orchestrator):
    before = await in_each_order(clients.trigger)
    await ended(clients.admin, orchestrator, "smoke", 1)
    await make_busy(clients.other_trigger, orchestrator, "deploy-web")
    await clients.admin.post("/job-schedules/smoke", FAR_AHEAD)
    assert await in_each_order(clients.trigger) == before

    failed, active, queued = await make_busy(clients.trigger, orchestrator, "smoke")
    await trigger(clients.admin, "smoke")
    found = await overview(clients.trigger, "sort=failed")
    smoke = found["Jobs"][0]
    assert (smoke["Name"], smoke["Occupied"], smoke["Queued"]) == ("smoke", 1, 1)
    assert smoke["LastRun"]["Id"] == failed
    assert [mark["Id"] for mark in smoke["Lane"]] == [failed, active]
    assert [run["Id"] for run in found["Active"] + found["Queue"]] == [active, queued]
    assert (await clients.backup.get("/jobs/overview")).status == 403


async def test_runs_stay_hidden_when_their_job_becomes_public(node, clients, orchestrator):
    await ended(clients.admin, orchestrator, "payroll", 0)
    await make_busy(clients.admin, orchestrator, "payroll")
    await configure(node, payroll=PUBLIC)
    for found in await in_each_order(clients.proxy):
        idle, payroll = found["Jobs"]
        assert payroll == idle | {"Name": "payroll"}
        assert (found["Active"], found["Queue"]) == ([], [])
        assert found["Totals"]["OldestQueuedTimestamp"] is None


@pytest.mark.slow
async def test_role_for_default_sees_only_the_names_that_it_covers(orchestrator, reader_of_default, clients):
    before = await in_each_order(clients.read)
    await make_busy(clients.admin, orchestrator, "undefined")
    await clients.admin.post("/job-schedules/undefined", FAR_AHEAD)
    assert await in_each_order(clients.read) == before

    own = await trigger(clients.admin, "smoke-eu")
    await clients.admin.post("/job-schedules/smoke-eu", FAR_AHEAD)
    found = await overview(clients.read)
    assert found["Jobs"][0]["Schedule"]["Name"] == "smoke-eu"
    assert [run["Id"] for run in found["Queue"]] == [own]


async def test_values_are_withheld_as_in_the_status(clients):
    await clients.admin.post("/queues/open/pause", {"Reason": "disk swap"})
    await clients.admin.request("PUT", "/job-schedules/open/acme", json.dumps(FAR_AHEAD).encode())
    await trigger(clients.admin, "open", {"ConcurrencyKey": "customer-7"})
    for client, shown in ((clients.admin, 3), (clients.operate_all, 2), (clients.proxy, 0)):
        text = json.dumps(await overview(client))
        assert sum(value in text for value in ("disk swap", "acme", "customer-7")) == shown


async def test_rows_are_returned_without_a_history():
    async with live_node(DEFINITIONS.items()) as live, running(live.node, ApiSettings(LOOPBACK)) as client:
        run = await trigger(client, "smoke")
        await until_status(client, f"/job/smoke/{run}", "Running")
        live.orchestrator.end(parse_run_id(run), 3)
        response = await until(client, "/jobs/overview", lambda response: response.json["Jobs"][0]["LastRun"])
        smoke = response.json["Jobs"][0]
        assert (smoke["Name"], smoke["LastRun"]["Id"], smoke["LastRun"]["ExitCode"]) == ("smoke", run, 3)
        assert smoke["Lane"] is None
        assert smoke["UsualMilliseconds"] is None


@pytest.mark.parametrize(
    ("query", "error"),
    [
        ("sort=slowest", "'sort' must be one of failing, name, failed, running, queued, ended, next, not 'slowest'"),
        ("limit=51", "'limit' must be a whole number from 1 to 50"),
        ("offset=-1", "'offset' must be a whole number from 0"),
        (f"q={'a' * 1001}", "'q' must be a text of at most 1000 characters"),
        ("from=yesterday", "'from' must be a time in ISO 8601"),
        ("from=2030-01-01&to=2030-01-01", "'from' must be before 'to'"),
        ("to=2020-01-01", "'from' must be before 'to'; by default, 'from' is 24 hours ago"),
        ("from=2020-01-01&to=2022-01-01", "'to' must be at most 366 days after 'from'"),
        ("page=2", "unknown parameter 'page'"),
    ],
    ids=lambda text: text[:20],
)
async def test_bad_parameter_is_explained(internal_client, query, error):
    response = await internal_client.get(f"/jobs/overview?{query}")
    assert response.status == 400
    assert error in response.json["detail"]


@pytest.mark.parametrize(
    "query", ["from=0&to=1", "from=9999-01-01&to=9999-12-31T23:59:59Z", "q=%00%ff&consistency=stale"]
)
async def test_extreme_parameters_are_served(clients, query):
    await clients.admin.post("/job-schedules/open", FAR_AHEAD)
    for order in ("failed", "next"):
        assert all(job["Lane"] == [] for job in (await overview(clients.admin, f"{query}&sort={order}"))["Jobs"])
