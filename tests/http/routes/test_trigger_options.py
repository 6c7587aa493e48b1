"""`POST /job/{name}?wait=` and `POST /dry-run/{name}`."""

import msgspec
import pytest
import trio

from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Definition, EnvironmentVariable, Visibility
from slimjobs.eventlog.events.roles import ADMINISTRATOR
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.routes.triggers import trigger_wait
from slimjobs.http.server import ConnectionLimits
from tests.http.support.client import TRUSTING, Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import until

OPEN = Definition(
    image="a:1", visibility=Visibility.PUBLIC, max_queued_jobs=2, environments=(EnvironmentVariable("A", "value"),)
)
KEY = {"idempotency-key": "one"}


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", [("default", OPEN), ("open", OPEN)], orchestrator) as started:
        await started.history.read(lambda history: history.last_ended(), viewer=ADMINISTRATOR)
        yield started


@pytest.fixture
async def client(node):
    async with running(node, msgspec.structs.replace(TRUSTING, connections=ConnectionLimits(7, 7))) as started:
        yield started


async def wait_during(client, action):
    """The response to a waiting trigger, if the action is taken once its run is running."""

    async def act():
        rows = await until(client, "/job/open?status=Running", lambda response: response.json)
        await action(rows.json[0]["Id"])

    with trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(act)
            response = await client.post("/job/open/a/path?wait=600", headers=KEY)
    assert (response.status, response.headers["location"]) == (202, f"/job/open/{response.json['Id']}")
    return response.json


@pytest.mark.parametrize(("code", "outcome"), [(0, ("Succeeded", "")), (1, ("Failed", "BackoffLimitExceeded"))])
async def test_wait_ends_with_the_run(client, orchestrator, code, outcome):
    async def end(run):
        orchestrator.end(parse_run_id(run), code)

    result = await wait_during(client, end)
    assert (result["Status"], result["Reason"]) == outcome
    assert (await client.post("/job/open/a/path?wait=600", headers=KEY)).json == result


async def test_wait_ends_with_a_deletion(client):
    assert (await wait_during(client, lambda run: client.delete(f"/job/open/{run}")))["Status"] == "Deleted"


async def test_wait_ends_when_the_node_stops(client):
    async def stop(_):
        client.stop.set()

    assert (await wait_during(client, stop))["Status"] in ("Pending", "Running")


async def test_wait_ends_when_the_time_is_up(client):
    await client.post("/job/open")
    began = trio.current_time()
    assert (await client.post("/job/open?wait=0.1")).json["Status"] == "Queued"
    assert trio.current_time() - began >= 0.1


@pytest.mark.slow
async def test_wait_ends_with_the_present_status_if_its_poll_is_lost(client, node, monkeypatch):
    """A new leader starts a long poll again, and misses the changes before that."""
    query = node.query

    async def lose_polls(asked, stale=False):
        if getattr(asked, "wait_seconds", 0):
            with trio.CancelScope(shield=True):  # the change comes during the poll, however long it takes
                await client.post("/queues/open/resume")
            await trio.sleep_forever()
        return await query(asked, stale)

    monkeypatch.setattr(node, "query", lose_polls)
    monkeypatch.setattr(trigger_wait, "GRACE_SECONDS", 10)
    await client.post("/queues/open/pause")
    assert (await client.post("/job/open?wait=0.5")).json["Status"] in ("Pending", "Running")


async def test_wait_above_the_limit_responds_at_once(client):
    async def wait_too(run):
        assert (await client.post("/job/open?wait=60")).json["Status"] == "Queued"
        await client.delete(f"/job/open/{run}")

    await wait_during(client, wait_too)


async def test_waiting_triggers_leave_room_for_other_bodies(node, monkeypatch):
    monkeypatch.setattr(trigger_wait, "BODY_BUDGET_BYTES", 40_000)
    long = {"Args": ["x" * 6000]}
    async with running(node, TRUSTING) as client:
        with trio.fail_after(10):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(client.post, "/job/open?wait=60", long)
                [row] = (await until(client, "/job/open?status=Running", lambda response: response.json)).json
                assert (await client.post("/job/open?wait=60", long)).json["Status"] == "Queued"
                await client.delete(f"/job/open/{row['Id']}")


async def test_wait_without_a_leader_keeps_the_id(client, node, monkeypatch):
    async def refuse(*_):
        return Reply(0, Unavailable())

    monkeypatch.setattr(node, "query", refuse)
    response = await client.post("/job/open?wait=30")
    assert (response.status, list(response.json)) == (202, ["Id"])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("query", ["wait=true", "wait=", "wait=-1", "wait=nan", "wait=0", "wait=%ff&%=&a;b", "other=1"])
async def test_other_queries_are_ignored(client, query):
    response = await client.post(f"/job/open?{query}")
    assert (response.status, list(response.json)) == (202, ["Id"] if query == "wait=0" else ["Id", "Warnings"])


async def test_dry_run_writes_nothing(client, node):
    index = node.settled
    response = await client.post("/dry-run/undefined/a/b", {"Args": ["7"]}, headers=KEY)
    shown = response.json
    assert (response.status, shown.pop("Definition")["Args"], node.settled) == (200, ["7"], index)
    assert shown == {"Job": "undefined", "Queue": "default", "Path": "a/b", "StartsAtOnce": True}
    assert "idempotent-replayed" not in (await client.post("/job/undefined/a/b", headers=KEY)).headers


@pytest.mark.parametrize("address", ["127.0.0.1", "127.0.0.9"], ids=["internal", "external"])
async def test_dry_run_shows_the_definition_of_the_run(client, address):
    caller, body = Client(client.port, client.stop, validated=True, address=address), {"BackoffLimit": 0}
    checked = (await caller.post("/dry-run/open", body)).json["Definition"]
    run = (await caller.post("/job/open", body)).json["Id"]
    assert checked == (await caller.get(f"/job/open/{run}")).json["Definition"]
    assert ("value" in checked["Environments"][0]) == (address == "127.0.0.1")


async def test_dry_run_is_refused_like_the_trigger(client):
    for headers in (KEY, {}, {}):
        assert (await client.post("/job/open", headers=headers)).status == 202
    for body, headers, status in ((b"{", {}, 400), ({"Image": "b"}, {}, 400), ({"Args": []}, KEY, 422), ({}, {}, 429)):
        checked, real = [await client.post(f"/{root}/open", body, headers=headers) for root in ("dry-run", "job")]
        assert (checked.status, checked.json["detail"]) == (status, real.json["detail"])
