"""Groups in a history that had to continue from a snapshot, with no other node to copy from."""

import json
import shutil
from contextlib import asynccontextmanager
from ipaddress import ip_network

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.eventlog.storage.retention import Retention
from slimjobs.eventlog.storage.store import StorageOptions
from slimjobs.http.context import ApiSettings
from tests.http.support import live_node
from tests.http.support.client import running
from tests.http.support.runs import in_status, trigger

JOBS = {
    "brief": {"Image": "a"},
    "flaky": {"Image": "a", "TtlSecondsAfterFinished": 3600, "Requeue": {"Times": 1, "DelaySeconds": 600}},
    "both": {"GroupOf": ["brief", "flaky"]},
    "filler": {"Image": "a"},
}


@pytest.fixture
def start(tmp_path, orchestrator, monkeypatch):
    monkeypatch.setattr(live_node, "SETTINGS", MachineSettings(snapshot_interval_entries=4))
    monkeypatch.setattr(live_node, "OPTIONS", StorageOptions(segment_bytes=20_000, retention=Retention(bytes=1)))
    definitions = read_configuration(json.dumps({"Configurations": JOBS})).configuration.definitions

    @asynccontextmanager
    async def started():
        async with (
            live_node.node_with_history(tmp_path / "data", definitions.items(), orchestrator) as node,
            running(node, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as client,
        ):
            yield client

    return started


async def items(client, group):
    return {each["Job"]: each["Id"] for each in (await client.get(f"/runs?group={group}")).json}


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("has_old_store", [False, True], ids=["lost", "behind"])
async def test_progress_counts_the_items_that_left_the_state_meanwhile(start, orchestrator, tmp_path, has_old_store):
    data, old = tmp_path / "data", tmp_path / "old"
    async with start() as client:
        group, held = await trigger(client, "both"), await trigger(client, "both")
        ids = await items(client, group)
        for run in ids.values():
            await in_status(client, run, "Running")
    shutil.copytree(data, old)
    async with start() as client:
        orchestrator.end(parse_run_id(ids["brief"]), 0)
        orchestrator.end(parse_run_id(ids["flaky"]), 1)
        next_try = (await in_status(client, ids["flaky"], "Failed"))["RequeuedAs"]
        await in_status(client, ids["brief"], "Succeeded")
        await client.delete(f"/job/brief/{ids['brief']}")
        newest = max(data.glob("segment-*"))
        while newest.exists():
            await trigger(client, "filler", {"Args": ["x" * 5000]})
    for file in data.glob("history*"):
        file.unlink()
    for file in old.glob("history*") if has_old_store else ():
        shutil.copy(file, data)

    async with start() as client:
        shown = (await in_status(client, group, "Running"))["Progress"]
        assert shown == {"Total": 2, "Queued": 1, "Running": 0, "Succeeded": 1, "Failed": 0}
        assert (await in_status(client, held, "Queued"))["Progress"]["Queued"] == 2
        assert [each["Id"] for each in (await client.get(f"/runs?group={group}&job=flaky")).json] == [next_try]
        await client.post(f"/runs/{group}/cancel")
        assert (await in_status(client, group, "Failed"))["Progress"] == {**shown, "Queued": 0, "Failed": 1}
        retry = await client.post(f"/runs/{group}/retry")
        if has_old_store:  # it has the item, but not its outcome
            assert retry.status == 409
        else:
            assert list(await items(client, retry.json["Id"])) == ["flaky"]
