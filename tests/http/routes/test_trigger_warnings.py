"""`Warnings` about accepted triggers that do something else than their caller may expect."""

import json
import re
from datetime import datetime

import msgspec
import pytest

from slimjobs.core.configuration.settings.settings import OrchestratorKind
from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.eventlog.events.definitions import Definition, Resources, Source, Visibility
from tests.http.support.client import TRUSTING, Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status, trigger

DEFINITIONS = [("default", Definition(image="a:1")), ("remind", Definition(image="a:1", replace_queued=True))]
RUN = "mfrggzdfmztwq2lk"
HOUR_MS = 3_600_000


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS, orchestrator) as running_node:
        yield running_node


@pytest.fixture
async def client(node):
    async with running(node, TRUSTING) as started:
        yield started


@pytest.mark.parametrize("action", ["cancel", "retry", "start", "cancel/"])
async def test_path_like_an_action_is_refused_and_names_the_right_route(client, action):
    for root in ("job", "dry-run"):
        response = await client.post(f"/{root}/export/{RUN}/{action}")
        assert response.status == 400
        assert f"POST /runs/{RUN}/{action.rstrip('/')}" in response.json["detail"]
    assert (await client.get("/runs")).json == []


async def test_other_paths_get_no_warning(client):
    for path in (RUN, "cancel", "orders/cancel", f"{RUN}/cancelled", f"{RUN}/cancel/all", f"x{RUN}/cancel"):
        assert (await client.post(f"/job/export/{path}")).json.keys() == {"Id"}, path


async def test_repeated_trigger_gets_the_warnings_of_its_own_caller_overrides_and_definition(node):
    async def declare(**fields):
        definition = Definition(image="a:1", visibility=Visibility.PUBLIC, **fields)
        await node.command(Configure({"report": DeclaredDefinition(definition, Source.CONFIGURATION)}))

    async def subjects(caller, body):
        response = await caller.post("/job/report", body)
        assert response.status == 202
        return [each.removeprefix("report: ").split(" is ")[0] for each in response.json.get("Warnings", [])]

    async with running(node, msgspec.structs.replace(TRUSTING, orchestrator=OrchestratorKind.DOCKER)) as admin:
        external = Client(admin.port, admin.stop, address="127.0.0.2")
        await declare(pod_template=b"{}", resources=Resources({}, {"memory": "1Gi"}))
        for _ in range(2):
            assert await subjects(admin, {"Args": ["a"]}) == ["PodTemplate"]
            assert await subjects(external, {}) == []
            assert await subjects(admin, {"Resources": {"Limits": {"memory": "100m"}}}) == [
                "PodTemplate",
                "its memory",
            ]
        await declare()
        assert await subjects(admin, {}) == []


def reminder(node, hours, key="appointment-7"):
    return {"ConcurrencyKey": key, "NotBefore": node.wall_ms + hours * HOUR_MS}


def time_in(response):
    """The time that the only warning names, in Unix ms."""
    [warning] = response["Warnings"]
    return round(1000 * datetime.fromisoformat(re.search(r"due at (\S+),", warning)[1]).timestamp())


async def test_run_that_is_due_before_its_not_before_says_when(client, node):
    responses = [(await client.post("/job/remind", reminder(node, hours))).json for hours in (1, 9, 168)]
    assert ["Warnings" in each for each in responses] == [False, False, True]
    due_at = (await client.get(f"/job/remind/{responses[2]['Id']}")).json["NotBeforeTimestamp"]
    assert time_in(responses[2]) == due_at <= node.wall_ms + 10 * HOUR_MS


async def test_dry_run_has_the_warning_of_the_trigger(client, node):
    await trigger(client, "remind", reminder(node, 1))
    checked, made = [(await client.post(f"/{root}/remind", reminder(node, 168))).json for root in ("dry-run", "job")]
    assert checked["Warnings"] == made["Warnings"]


async def test_other_keys_and_jobs_get_no_warning(client, node):
    await trigger(client, "remind", reminder(node, 1))
    await trigger(client, "export", reminder(node, 1))
    assert "Warnings" not in (await client.post("/job/remind", reminder(node, 168, "appointment-8"))).json
    assert "Warnings" not in (await client.post("/job/export", reminder(node, 168))).json


async def test_repeated_request_gets_the_warning_again_also_after_the_start(client, node):
    await trigger(client, "remind", reminder(node, 1))
    body, key = json.dumps(reminder(node, 168)).encode(), {"idempotency-key": "moved"}

    async def send():
        return (await client.request("POST", "/job/remind", body, headers=key)).json

    first = await send()
    assert ("Warnings" in first, await send()) == (True, first)
    await client.post(f"/runs/{first['Id']}/start")
    await in_status(client, first["Id"], "Running")
    assert await send() == first


async def test_delay_after_a_trigger_without_one_is_reported_as_ignored(client, node):
    await client.post("/queues/remind/pause")
    await trigger(client, "remind", {"ConcurrencyKey": "appointment-7"})
    before = node.wall_ms
    assert before <= time_in((await client.post("/job/remind", reminder(node, 1))).json) <= node.wall_ms


async def test_each_run_of_a_batch_has_its_own_time(client, node):
    await trigger(client, "remind", reminder(node, 1, "a"))
    asked = [(168, "a"), (2, "b"), (168, "c"), (100, "b"), (168, "b")]
    batch = json.dumps([{"Name": "remind", **reminder(node, *each)} for each in asked]).encode()
    key = {"idempotency-key": "batch"}
    results = (await client.request("POST", "/jobs", batch, headers=key)).json
    assert ["Warnings" in each for each in results] == [True, False, False, False, True]
    for each in (results[0], results[4]):
        assert time_in(each) == (await client.get(f"/job/remind/{each['Id']}")).json["NotBeforeTimestamp"]
    assert (await client.request("POST", "/jobs", batch, headers=key)).json == results


@pytest.mark.parametrize(("hours_ago", "warns"), [(2, False), (24 * 365, True)])
async def test_time_that_has_passed_means_now_and_the_node_says_so(node, client, hours_ago, warns):
    body = {"NotBefore": node.wall_ms - hours_ago * HOUR_MS}
    checked = (await client.post("/dry-run/export", body)).json
    assert checked["NotBeforePassedSeconds"] // 3600 == hours_ago
    response = await client.post("/job/export", body)
    assert response.status == 202
    assert any("NotBefore was 365 days ago" in each for each in response.json.get("Warnings", ())) is warns


@pytest.mark.parametrize("seconds_ago", [-3600, 1])
async def test_present_minute_has_not_passed(node, client, seconds_ago):
    checked = await client.post("/dry-run/export", {"NotBefore": node.wall_ms - 1000 * seconds_ago})
    assert "NotBeforePassedSeconds" not in checked.json
