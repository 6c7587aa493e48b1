"""Pools and caps per key as callers see them, in front of a node with a real log and history."""

import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.node.configuration.task import proposal
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.runs import in_status, started, trigger

JOB = {"Image": "a:1", "NumberParallelJob": 3, "Pool": "database"}
CONFIGURATION = {
    "Pools": {"database": {"Slots": 2}, "gpu": {"Slots": 1}},
    "Configurations": {
        "deploy-web": {**JOB, "Visibility": "Public", "NumberParallelPerKey": 1},
        "payroll": JOB,
        "train": {**JOB, "Pool": "gpu"},
    },
}
KEY = {"ConcurrencyKey": "acme"}


@pytest.fixture
async def clients(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", [("default", Definition())], orchestrator) as node:
        await node.command(proposal(read_configuration(json.dumps(CONFIGURATION)).configuration))
        async with signed_in(node, tmp_path) as signed, running(node, ApiSettings(trusted_networks=())) as external:
            signed.external = external
            yield signed


async def holders_by_kind(client, path, key):
    return {each["Kind"]: each["Ids"] for each in (await client.get(path)).json[key]}


async def test_waits_name_the_holders_that_the_caller_may_see(clients, orchestrator):
    hidden = await started(clients.admin, "payroll")
    first, second = [await trigger(clients.admin, "deploy-web", KEY) for _ in range(2)]
    await in_status(clients.admin, first, "Running")
    shown = {clients.admin: [hidden, first], clients.read: [first], clients.external: [first]}
    for client, ids in shown.items():
        assert await holders_by_kind(client, f"/job/deploy-web/{second}", "Why") == {"Key": [first], "Pool": ids}
        assert await holders_by_kind(client, f"/runs/{second}", "Waits") == {"Key": [first], "Pool": ids}
    orchestrator.end(parse_run_id(first), 0)
    await in_status(clients.admin, second, "Running")
    for client, ids in shown.items():
        assert await holders_by_kind(client, f"/runs/{second}", "Waits") == {"Key": [first], "Pool": ids}


async def test_pools_are_listed_and_measured(clients):
    runs = [await trigger(clients.admin, job, KEY) for job in ("payroll", "deploy-web", "deploy-web")]
    pool = {"Name": "database", "Slots": 2, "Occupied": 2, "Queued": 1, "Pause": None, "Removed": False}
    everything, database, _ = (await clients.admin.get("/pools")).json
    assert (everything["Name"], everything["Slots"], everything["Occupied"]) == ("all", None, 2)
    assert database == pool | {"Jobs": ["deploy-web", "payroll"], "Holders": runs[:2]}
    own = {"Occupied": 1, "Jobs": ["deploy-web"], "Holders": runs[1:2]}
    assert (await clients.read.get("/pools")).json[1:] == [pool | own]
    assert (await clients.external.get("/pools")).status == 403
    assert (await clients.external.get("/jobs/status")).json["Pools"] == []
    metrics = (await clients.admin.get("/metrics")).body.decode()
    assert 'pool_slots_held{pool="database"} 2' in metrics
    assert 'runs_waiting_for_key{definition="deploy-web"} 1' in metrics
    assert 'runs_waiting_for_nothing{definition="deploy-web"} 0' in metrics
    assert b"database" not in (await clients.external.get("/metrics")).body


async def test_pause_holds_runs_and_is_in_the_history(clients):
    admin = clients.admin
    assert (await admin.post("/pools/ALL/pause", {"Reason": "moving"})).json["Pause"]["Reason"] == "moving"
    run = await trigger(admin, "deploy-web")
    assert not (await admin.post("/dry-run/train")).json["StartsAtOnce"]
    [why] = (await clients.external.get(f"/job/deploy-web/{run}")).json["Why"]
    assert why["Detail"] == "The pool 'all' is paused."
    assert (await admin.post("/pools/all/resume")).json["Pause"] is None
    await in_status(admin, run, "Running")
    assert await holders_by_kind(admin, f"/runs/{run}", "Waits") == {"Paused": []}
    changes = [(each["Name"], each["Action"]) for each in (await admin.get("/changes?kind=Pool")).json]
    assert changes == [("all", "Resumed"), ("all", "Paused"), ("gpu", "Added"), ("database", "Added")]


async def test_invalid_pause_is_refused(clients):
    unknown = await clients.admin.post("/pools/databse/pause")
    assert (unknown.status, unknown.json["detail"].partition("; ")[2]) == (404, "did you mean 'database'?")
    assert (await clients.admin.post("/pools/a%20b/pause")).status == 400
    assert (await clients.admin.post("/pools/all/pause", {"Until": "2001-01-01T00:00:00Z"})).status == 400
    assert not any(each["Pause"] for each in (await clients.admin.get("/pools")).json)


async def test_holds_are_shown_only_to_callers_who_see_all_jobs(tmp_path, orchestrator):
    pools = {"database": {"Slots": 1, "MinHoldSeconds": 3600}, "gpu": {"Slots": 1}}
    async with node_with_history(tmp_path / "data", [("default", Definition())], orchestrator) as node:
        await node.command(proposal(read_configuration(json.dumps({**CONFIGURATION, "Pools": pools})).configuration))
        async with signed_in(node, tmp_path) as clients:
            orchestrator.end(parse_run_id(hidden := await started(clients.admin, "payroll")), 0)
            await in_status(clients.admin, hidden, "Succeeded")
            run = await trigger(clients.admin, "deploy-web")
            for client, holds in ((clients.admin, 1), (clients.read, None)):
                _, pool, *_ = (await client.get("/pools")).json
                assert (pool["Occupied"], pool["MinHoldSeconds"], pool.get("Holds")) == (0, 3600, holds)
                for path, key in ((f"/job/deploy-web/{run}", "Why"), (f"/runs/{run}", "Waits")):
                    [reason] = (await client.get(path)).json[key]
                    assert (reason["Kind"], "1 by an ended run" in reason["Detail"]) == ("Pool", bool(holds))
