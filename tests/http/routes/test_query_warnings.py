"""`Warnings` about the query parameters that a trigger ignores."""

import json

import pytest

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from tests.http.support.client import TRUSTING, running
from tests.http.support.live_node import FakeOrchestrator, node_with_history

ARGS = "the query parameter 'args' was ignored; 'Args' belongs in the JSON body"


@pytest.fixture
async def client(tmp_path):
    definitions = [("default", Definition(image="a:1"))]
    async with (
        node_with_history(tmp_path / "data", definitions, FakeOrchestrator()) as node,
        running(node, TRUSTING) as started,
    ):
        await node.history.read(lambda history: history.last_ended(), viewer=ADMINISTRATOR)
        yield started


async def test_trigger_names_ignored_parameters(client):
    expected = {
        "": None,
        "wait=0": None,
        "args=42": [ARGS],
        "args=42&wait=0.01": [ARGS],
        "42": ["the query parameter '42' was ignored"],
        "Wait=5": ["the query parameter 'Wait' was ignored; did you mean 'wait'?"],
        "wait=5s": ["the query parameter 'wait' was ignored; it must be a positive number of seconds"],
        "dryRun=false": ["the query parameter 'dryRun' was ignored"],
    }
    for query, warnings in expected.items():
        response = await client.post(f"/job/report?{query}")
        assert (response.status, response.json.get("Warnings")) == (202, warnings)
    many = (await client.post("/job/report?" + "&".join(f"{'p' * 250}{n}" for n in range(25)))).json["Warnings"]
    assert (len(many), many[-1]) == (11, "15 further query parameters were ignored")
    assert max(map(len, many)) < 250


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/job/report", b""),
        ("/job/report/eu", b""),
        ("/jobs", b'[{"Name": "report"}]'),
        ("/job-schedules/report", b'{"Schedule": "* * * * *"}'),
    ],
)
async def test_dry_run_parameter_is_refused_unless_it_is_false(client, path, body):
    for query in ("dryRun=true", "dryRun", "dry_run=1", "DRY-RUN=All", "wait=5&dryrun=false&dryrun=yes"):
        response = await client.post(f"{path}?{query}", body)
        assert response.status == 400, query
        assert "POST /dry-run/NAME" in response.json["detail"]
    assert (await client.get("/runs")).json == []
    assert (await client.get("/job-schedules/report")).json == []
    for query in ("dryRun=false", "dry_run=0"):
        assert (await client.post(f"{path}?{query}", body)).status in (201, 202)


async def test_other_routes_name_ignored_parameters(client):
    batch = (await client.post("/jobs?args=1", json.dumps([{"Name": "one"}] * 2).encode())).json
    assert [each.get("Warnings") for each in batch] == [[ARGS], None]
    assert (await client.post("/dry-run/report?args=1")).json["Warnings"] == [ARGS]
    assert (await client.post("/job-schedules/report?args=1", b'{"Schedule": "@daily"}')).json["Warnings"] == [ARGS]
