"""`NotBefore` and `NotAfter` of a schedule in the REST API."""

import json

import pytest

from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in

DEFINITIONS = [("default", Definition()), ("deploy-report", Definition(image="report:1", visibility=Visibility.PUBLIC))]
JOB = "/job-schedules/deploy-report"
PATH = f"{JOB}/acme"
DAILY = {"Schedule": "0 9 * * *", "TimeZone": "Europe/Paris"}
TRIAL = DAILY | {"NotBefore": "2400-03-01", "NotAfter": "2400-03-03T09:00:00+01:00"}


@pytest.fixture
async def clients(tmp_path):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS, FakeOrchestrator()) as node,
        signed_in(node, tmp_path) as found,
        running(node, ApiSettings()) as found.external,
    ):
        yield found


async def send(client, method, path, body):
    return await client.request(method, path, json.dumps(body).encode())


async def test_changes_name_only_the_bounds_that_were_edited(clients):
    for body in TRIAL, TRIAL | {"NotBefore": "2400-03-02"}, DAILY | {"NotBefore": "2400-03-02"}:
        await send(clients.admin, "PUT", PATH, body)
    opened, moved, added = (await clients.admin.get("/changes?kind=Schedule")).json
    assert {"Field": "NotBefore", "From": None, "To": "2400-03-01"} in added["Fields"]
    assert moved["Fields"] == [{"Field": "NotBefore", "From": "2400-03-01", "To": "2400-03-02"}]
    assert opened["Fields"] == [{"Field": "NotAfter", "From": TRIAL["NotAfter"], "To": None}]
