"""The routes that the dashboard's overview, time travel and schedule form use, in front of a real node."""

import time
from ipaddress import ip_network
from urllib.parse import urlencode

import pytest
import trio

from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import until_status

DEFINITIONS = [
    ("default", Definition(image="a:1")),
    ("open", Definition(image="a:1", visibility=Visibility.PUBLIC, number_parallel_job=1)),
]


@pytest.fixture
async def client(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as node,
        running(node, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as client,
    ):
        yield client


def external(client):
    return Client(client.port, client.stop, validated=True, address="127.0.0.2")


async def enqueue(client, job, count):
    runs = [each["Id"] for each in (await client.post("/jobs", [{"Name": job}] * count)).json]
    await until_status(client, f"/job/{job}/{runs[0]}", "Running")
    return runs


async def test_recent_outcomes_are_grouped_by_definition(client, orchestrator):
    expected = []
    for definition, job in (("default", "other"), ("open", "open")):
        [run] = await enqueue(client, job, 1)
        orchestrator.end(parse_run_id(run), 3)
        shown = await until_status(client, f"/job/{job}/{run}", "Failed")
        keys = ("Id", "Job", "Status", "Reason", "StartTimestamp", "FinishTimestamp")
        expected.append({"Job": definition, "Runs": [{key: shown[key] for key in keys}]})
    assert (await client.get("/jobs/recent")).json == expected
    assert (await external(client).get("/jobs/recent?limit=1")).json == expected[1:]
    assert (await client.get("/jobs/recent?limit=101")).status == 400


async def test_past_moment_has_counts_and_runs(client):
    first, *queued = await enqueue(client, "open", 3)
    await enqueue(client, "other", 1)
    at = time.time_ns() // 1_000_000
    await trio.sleep(0.002)  # the deletion belongs to a later millisecond
    await client.delete(f"/job/open/{queued[1]}")
    loads = [{"Job": "open", "Queued": 2, "Occupied": 1}, {"Job": "other", "Queued": 0, "Occupied": 1}]
    assert (await client.get(f"/jobs/at?time={at}")).json == loads
    assert (await external(client).get(f"/jobs/at?time={at}")).json == loads[:1]
    assert (await client.get("/jobs/at?time=2020-01-01")).json == []
    assert (await client.get("/jobs/at?time=9999-12-31&job=open")).json == [{**loads[0], "Queued": 1}]
    assert [each["Id"] for each in (await client.get(f"/runs?queuedAt={at}")).json] == queued[::-1]
    assert [each["Id"] for each in (await client.get("/runs?job=open&started=true")).json] == [first]
    assert "'time' is required" in (await client.get("/jobs/at")).json["detail"]


async def test_status_of_one_job_with_few_rows(client):
    await enqueue(client, "open", 4)
    [shown] = (await client.get("/jobs/status?job=open&rows=1")).json["Definitions"]
    assert (shown["Name"], shown["Queued"], len(shown["Queue"]), len(shown["Active"])) == ("open", 3, 1, 1)
    [default] = (await client.get("/jobs/status?job=undefined&rows=0")).json["Definitions"]
    assert (default["Name"], default["OldestQueuedTimestamp"]) == ("default", -1)


async def test_oldest_wait_ignores_priorities(client):
    _, oldest = await enqueue(client, "open", 2)
    await trio.sleep(0.002)  # the next run belongs to a later millisecond
    assert (await client.post("/job/open", {"Priority": 5})).status == 202
    [shown] = (await client.get("/jobs/status?job=open")).json["Definitions"]
    first, second = shown["Queue"]
    assert second["Id"] == oldest
    assert shown["OldestQueuedTimestamp"] == second["InQueueTimestamp"] < first["InQueueTimestamp"]


async def preview(client, **query):
    return await client.get(f"/schedule-preview?{urlencode(query)}")


@pytest.mark.dated
async def test_preview_follows_a_clock_change(external_client):
    shown = await preview(
        external_client, schedule="30 2 * * *", timeZone="Europe/Paris", count=3, **{"from": "2026-03-28"}
    )
    hours = [(each - 1_774_656_000_000) / 3_600_000 for each in shown.json["Instants"]]  # since that midnight, in UTC
    assert (shown.json["TimeZone"], hours) == ("Europe/Paris", [1.5, 25, 48.5])


async def test_preview_begins_now_and_ends_with_the_calendar(external_client):
    before, shown = time.time() * 1000, (await preview(external_client, schedule="* * * * *")).json
    assert (shown["TimeZone"], len(shown["Instants"])) == ("UTC", 5)
    assert before < shown["Instants"][0] <= time.time() * 1000 + 60_000
    last = await preview(external_client, schedule="@daily", timeZone="Pacific/Kiritimati", **{"from": "9999-12-31T23"})
    assert last.json["Instants"] == []


@pytest.mark.parametrize(
    ("query", "pointers"),
    [
        ({}, ["/Schedule"]),
        ({"schedule": "0 0 31 2 *"}, ["/Schedule"]),
        ({"schedule": "@daily", "timeZone": "../../etc/passwd"}, ["/TimeZone"]),
        ({"schedule": "61 * * * *", "timeZone": "Mars"}, ["/Schedule", "/TimeZone"]),
        ({"schedule": "@daily", "timeZone": "x" * 2000}, [""]),
        ({"schedule": "@daily", "count": 21}, [""]),
    ],
)
async def test_preview_names_the_wrong_fields(external_client, query, pointers):
    refused = await preview(external_client, **query)
    assert (refused.status, [each["pointer"] for each in refused.json["errors"]]) == (400, pointers)
