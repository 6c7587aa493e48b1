"""The body `null`, which axios sends for a POST without data, means `{}` on every route."""

import re

import pytest

from slimjobs.eventlog.events.definitions import Definition, Hook
from slimjobs.http.routes.declaration import WITH_BODY
from slimjobs.http.routes.table import ROUTES
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import trigger

DEFINITIONS = [("default", Definition(image="a:1")), ("report", Definition(image="a:1", hook=Hook()))]


@pytest.fixture
async def client(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as node,
        running(node, TRUSTING) as started,
    ):
        yield started


async def test_no_route_refuses_null_unless_it_refuses_an_empty_object(client):
    accepted = set()
    for route in (each for each in ROUTES if each.method in WITH_BODY):
        target = re.sub(r"\{\w+\}", "a" * 16, route.path.replace("{name}", "report"))
        if route.path in ("/runs/cancel", "/runs/retry", "/runs/delete"):
            target += "?job=other"
        empty, null = [await client.request(route.method, target, body) for body in (b"{}", b"null")]
        assert null.status == empty.status, (target, null.body)
        if empty.status != 400:
            accepted.add(route.path)
    assert accepted >= {"/job/{name}", "/hooks/{name}", "/runs/{id}/retry", "/runs/cancel", "/queues/{name}/pause"}


async def test_null_repeats_a_request_with_an_empty_object(client):
    key = {"idempotency-key": "once"}
    first, again = [await client.request("POST", "/job/report", body, headers=key) for body in (b"{}", b"null")]
    assert again.json == first.json


async def test_null_cancels_a_run(client):
    run = await trigger(client, "report", b"null")
    assert (await client.post(f"/runs/{run}/cancel", b"null")).json["Id"] == run
