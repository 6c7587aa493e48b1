"""`GET /events?caller=`: everything that one caller has caused."""

import json

import pytest

from slimjobs.core.node.event_feed.filter import is_caused_by
from slimjobs.eventlog.events.actors import Actor, ActorKind
from slimjobs.eventlog.events.record import TYPE_NAMES, Record
from slimjobs.eventlog.events.runs import RunAdmitted
from slimjobs.http.routes.table import ROUTES
from tests.eventlog.events.support.samples import EVENTS
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.route_requests import DEFINITIONS, IMPOSSIBLE, INSIDE, Requests
from tests.http.support.runs import trigger

BOB = Actor(ActorKind.INTERNAL, "10.0.0.7", "request-1", "web-0", "web", "Bob", "jobs.yaml", "node-a")

WITHOUT_EVENTS = {"dryRun", "dryRunWithPath", "deleteOutput", "resetClock"}  # this clock needs no reset


@pytest.fixture
async def clients(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as node,
        signed_in(node, tmp_path) as clients,
    ):
        yield clients


async def events(clients, query):
    response = await clients.admin.get(f"/events?{query}")
    assert response.status == 200
    return [json.loads(line) for line in response.body.splitlines()]


def test_every_type_of_event_counts_except_an_admission():
    record = Record(0, "internal", (), ((0, BOB),))
    found = {type(event) for event in EVENTS if is_caused_by("bob", record, 0, event)}
    assert found == TYPE_NAMES.keys() - {RunAdmitted}


def test_callers_in_one_record_are_told_apart():
    record = Record(0, "internal", (), ((0, BOB), (2, Actor(ActorKind.INTERNAL, user="alice"))))
    for name in ("BOB", "10.0.0.7", "web-0", "web", "jobs.yaml"):
        assert [is_caused_by(name, record, position, EVENTS[0]) for position in range(3)] == [True, True, False]


def test_record_without_actors_has_only_a_kind():
    record = Record(0, "external", ())
    assert [name for name in ("External", "internal", "bob") if is_caused_by(name, record, 0, EVENTS[0])] == [
        "External"
    ]


@pytest.mark.slow
async def test_every_route_that_writes_is_found_under_its_caller(clients, orchestrator):
    requests = Requests(clients, orchestrator)
    writes = [route for route in ROUTES if route.method != "GET" and route.name not in IMPOSSIBLE]
    for route in writes:
        if route.name in ("dismissJob", "retryRuns"):
            await requests.run(INSIDE, "Failed")
        method, target, body = await requests.of(route, INSIDE)
        if route.name in ("setSchedule", "editSchedule"):
            body = b'{"Schedule": "1 0 29 2 *"}'
        if route.name == "resumeSchedule":
            await clients.address.post(target.replace("/resume", "/pause"))
        await clients.admin.request(method, target, body, headers={"x-request-id": route.name})
    found = await events(clients, "caller=admin")
    assert found == [each for each in await events(clients, "") if each.get("Actor", {}).get("User") == "admin"]
    assert {route.name for route in writes} - {each["Actor"]["RequestId"] for each in found} == WITHOUT_EVENTS


async def test_names_match_as_in_the_history(clients):
    for client in (clients.operate, clients.operate_all, clients.users.operate, clients.address):
        await trigger(client, INSIDE)
    for name, count in {"OPERATE": 2, "operate_all": 1, "internal": 4, "127.0.0.1": 3, "oper": 0, "admin": 0}.items():
        runs = {each["Id"] for each in (await clients.admin.get(f"/runs?caller={name}")).json}
        assert {each["Id"] for each in await events(clients, f"caller={name}&type=RunEnqueued")} == runs
        assert len(runs) == count, name


async def test_only_administrators_may_filter(clients):
    for client in (clients.read, clients.operate_all, clients.proxy):
        for headers in ({}, {"accept": "text/event-stream"}):
            response = await client.request("GET", "/events?caller=admin", headers=headers)
            assert (response.status, "Only administrators" in response.json["detail"]) == (403, True)
