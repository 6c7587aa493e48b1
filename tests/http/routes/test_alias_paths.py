"""An alias with a slash gets the rule for aliases, and never acts on the schedule that its beginning names."""

import json

import pytest

from slimjobs.eventlog.events.aliases import ALIAS_RULE
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

JOB = "/job-schedules/deploy-report"
BODY = json.dumps({"Schedule": "0 8 29 2 *"}).encode()
ROUTES = [
    ("PUT", "", 400),
    ("GET", "", 404),
    ("DELETE", "", 404),
    ("GET", "/fires", 404),
    ("POST", "/pause", 404),
    ("POST", "/resume", 404),
    ("POST", "/run", 404),
]


@pytest.fixture
async def clients(tmp_path):
    definitions = [("default", Definition()), ("deploy-report", Definition(image="report:1"))]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        assert (await send(found.operate, "PUT", f"{JOB}/a")).status == 201
        yield found


async def send(client, method, path):
    return await client.request(method, path, BODY if method == "PUT" else b"")


async def record_count(clients):
    return (await clients.admin.get("/log/records")).json["Committed"]


async def test_every_route_names_the_rule_for_an_invalid_alias(clients):
    before = await record_count(clients)
    for alias in ("acme%2Fdaily", "a%2f", "%2Fa", "a%2Ffires", "a%2Fpause", "a%2F..%2Fa", ".", "%2E%2E"):
        for method, action, status in ROUTES:
            response = await send(clients.operate, method, f"{JOB}/{alias}{action}")
            assert response.status == status, (method, alias, action)
            assert ALIAS_RULE in response.json["detail"]
    assert await record_count(clients) == before


async def test_encoded_slash_does_not_select_an_action(clients):
    clients.operate.validated = False  # the OpenAPI document has only the plain spelling of each path
    before = await record_count(clients)
    for path in (f"{JOB}/a%2Fpause", f"{JOB}/a%2frun", f"{JOB}%2Fa%2Frun", "/job%2Dschedules/deploy-report/a%2Frun"):
        response = await clients.operate.post(path)
        assert response.status == 405, path
        assert ALIAS_RULE in response.json["detail"]
    assert await record_count(clients) == before


async def test_path_without_a_route_names_the_rule(clients):
    """A proxy may have decoded the slash, or the alias is empty."""
    for method, rest in ("PUT", "acme/daily"), ("POST", "acme/daily/pause"), ("PUT", "a/run"), ("DELETE", ""):
        response = await send(clients.operate, method, f"{JOB}/{rest}")
        assert response.status in (404, 405)
        assert ALIAS_RULE in response.json["detail"]


async def test_wrong_method_for_a_valid_alias_does_not_blame_the_alias(clients):
    for method, path in ("POST", f"{JOB}/a"), ("POST", f"{JOB}/a/"), ("DELETE", JOB):
        response = await send(clients.operate, method, path)
        assert response.status == 405
        assert "alias" not in response.json["detail"]


async def test_slash_before_the_alias_may_be_encoded(clients):
    clients.operate.validated = False  # the OpenAPI document has only the plain spelling of each path
    assert (await clients.operate.post(f"{JOB}%2Fa/pause")).json["Paused"] is True
    assert (await clients.operate.get(f"{JOB}%2Fa")).json["Alias"] == "a"


async def test_caller_without_the_right_is_refused_first(clients):
    for method, action, _ in ROUTES:
        assert (await send(clients.external, method, f"{JOB}/a%2Fb{action}")).status == 403
        if method != "GET":
            assert (await send(clients.read, method, f"{JOB}/a%2Fb{action}")).status == 403
