"""Groups over TCP, in front of a node with a real log and a real history."""

import json
import sqlite3
from contextlib import closing
from ipaddress import ip_network

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status, trigger, until

CUSTOMER = {"CUSTOMER": {"Type": "string"}}
JOBS = {
    "resize": {"Image": "a", "NumberParallelJob": 2, "AllowPublicParents": True, "Parameters": CUSTOMER},
    "flaky": {"Image": "a", "Requeue": {"Times": 1, "DelaySeconds": 600}},
    "report": {"Image": "a"},
    "album": {"GroupOf": ["resize"], "Visibility": "Public", "Parameters": CUSTOMER},
    "both": {"GroupOf": ["resize", "flaky"], "OnSuccess": ["report"]},
    "first": {"Image": "a", "OnSuccess": ["both"]},
}


@pytest.fixture
async def client(tmp_path, orchestrator):
    definitions = read_configuration(json.dumps({"Configurations": JOBS})).configuration.definitions
    async with (
        node_with_history(tmp_path / "data", definitions.items(), orchestrator) as node,
        running(node, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as started,
    ):
        yield started


@pytest.fixture
def external(client):
    return Client(client.port, client.stop, validated=True, address="127.0.0.9")


@pytest.fixture
def end(client, orchestrator):
    async def end_run(run, exit_code=0):
        await in_status(client, run, "Running")
        orchestrator.end(parse_run_id(run), exit_code)
        return await in_status(client, run, "Failed" if exit_code else "Succeeded")

    return end_run


def items(count):
    return {"Items": [{"Args": [f"{number}.jpg"]} for number in range(count)]}


async def listed(client, group, key="Id"):
    return [each[key] for each in reversed((await client.get(f"/runs?group={group}")).json)]


async def progress(client, group, job="album"):
    """Queued, running, succeeded and failed, on which the state and the history must agree."""
    shown = (await client.get(f"/runs/{group}")).json["Progress"]
    assert (await client.get(f"/job/{job}/{group}")).json["Progress"] == shown
    assert shown.pop("Total") == sum(shown.values())
    return tuple(shown.values())


async def test_group_ends_with_its_last_item(client, orchestrator, end):
    group = await trigger(client, "album", items(3))
    first, second, third = await listed(client, group)
    assert await progress(client, group) == (1, 2, 0, 0)
    assert (await end(first))["Group"] == (await client.get(f"/job/resize/{first}")).json["Group"] == group
    await end(second, 1)
    assert await progress(client, group) == (0, 1, 1, 1)
    assert (await client.get(f"/runs/{group}")).json["Status"] == "Running"
    await end(third)
    ended = await in_status(client, group, "Failed")
    assert ended["Events"][-2]["Detail"] == "ItemsFailed: 1 of 3 items did not succeed"
    assert await progress(client, group) == (0, 0, 2, 1)
    assert len(orchestrator.jobs) == 3
    for path in ("/runs", "/job/album"):
        assert f"/runs?group={group}" in (await client.get(f"{path}/{group}/logs")).json["detail"]
    assert (await client.get(f"/runs/{first}")).json["LogEvents"][0]["Group"] == group


async def test_items_of_a_second_group_wait_and_hold_back_nobody(client, end):
    first, second = await trigger(client, "album"), await trigger(client, "album")
    [held] = await listed(client, second)
    [why] = (await client.get(f"/job/resize/{held}")).json["Why"]
    assert (why["Kind"], why["Ids"]) == ("Group", [second])
    await end(await trigger(client, "resize"))
    await end(*await listed(client, first))
    [wait] = (await end(held))["Waits"]
    assert (wait["Kind"], wait["Until"]) == ("Group", (await in_status(client, second, "Succeeded"))["StartTimestamp"])


async def test_group_is_a_follow_up_and_has_one_after_a_requeued_item(client, end):
    group = (await end(await trigger(client, "first")))["FollowUps"][0]["Id"]
    resize, flaky = await listed(client, group)
    await end(resize)
    next_try = (await end(flaky, 1))["RequeuedAs"]
    assert await progress(client, group, "both") == (1, 0, 1, 0)
    assert await listed(client, group) == [resize, next_try]
    assert (await client.post(f"/runs/delete?group={group}&dryRun=true")).json["Count"] == 2
    await client.post(f"/runs/{next_try}/start")
    await end(next_try)
    assert [each["Job"] for each in (await in_status(client, group, "Succeeded"))["FollowUps"]] == ["report"]


async def test_items_inherit_parameters(client):
    body = {"Parameters": {"CUSTOMER": "acme"}, "Items": [{}, {"Parameters": {"CUSTOMER": "own"}}]}
    group = await trigger(client, "album", body)
    assert await listed(client, group, "Parameters") == [{"CUSTOMER": "acme"}, {"CUSTOMER": "own"}]


async def test_run_of_a_schedule_is_the_group(client):
    schedule = (await client.post("/job-schedules/both", {"Schedule": "0 0 1 1 *"})).json["Id"]
    group = (await client.post(f"/job-schedules/both/{schedule}/run")).json["Id"]
    [scheduled] = (await client.get(f"/runs?schedule={schedule}")).json
    assert (scheduled["Id"], await listed(client, group, "Job")) == (group, ["resize", "flaky"])


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("delete", [False, True])
async def test_stopping_a_group_ends_its_items_in_steps(client, orchestrator, delete):
    group, following = await trigger(client, "album", items(600)), await trigger(client, "album")
    await until(client, "/job/resize?status=Running", lambda response: len(response.json) == 2)
    stopped = await (client.delete(f"/job/album/{group}") if delete else client.post(f"/runs/{group}/cancel"))
    assert stopped.status == 200
    await in_status(client, following, "Running")
    shown = (await client.get(f"/runs/{group}")).json
    assert (shown["Status"], shown["Reason"]) == (("Deleted", "") if delete else ("Failed", "Cancelled"))
    assert shown["Progress"]["Failed"] == 600
    assert len((await client.get(f"/runs?group={group}&started=true")).json) == 2
    assert await progress(client, (await client.post(f"/runs/{group}/retry")).json["Id"]) == (600, 0, 0, 0)


async def test_cancelled_group_keeps_its_slot_while_an_item_stops(client, orchestrator):
    orchestrator.stops_slowly = True
    group, following = await trigger(client, "album"), await trigger(client, "album")
    [item] = await listed(client, group)
    await in_status(client, item, "Running")
    assert (await client.post(f"/runs/{group}/cancel")).status == 200
    assert (await client.get(f"/job/album/{following}")).json["Why"][0]["Ids"] == [group]
    orchestrator.end(parse_run_id(item), 0)
    assert (await in_status(client, group, "Failed"))["Reason"] == "Cancelled"


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("target", ["/runs/{}/retry", "/runs/retry?status=Failed"])
async def test_retry_repeats_each_failed_item_once(client, end, target):
    group = await trigger(client, "album", items(2))
    good, bad = await listed(client, group)
    await end(good)
    await end(bad, 1)
    await in_status(client, group, "Failed")
    assert (await client.post("/runs/retry?status=Failed&dryRun=true")).json["Count"] == 1
    await client.post(target.format(group))
    item, retry, *earlier = (await client.get("/runs")).json
    assert (len(earlier), retry["RetryOf"]) == (3, group)
    assert (item["Group"], item["RetryOf"], item["Args"]) == (retry["Id"], bad, ["1.jpg"])
    await end(item["Id"])
    await in_status(client, retry["Id"], "Succeeded")
    assert (await client.post(f"/runs/{retry['Id']}/retry")).status == 409
    assert (await client.post("/runs/retry?job=album")).json["Count"] == 0


async def test_bulk_retry_names_the_items_and_leaves_out_no_cancelled_one_of_its_groups(client, end):
    group = await trigger(client, "album", items(3))
    good, bad, stopped = await listed(client, group)
    await client.post(f"/runs/{stopped}/cancel")
    await end(good)
    await end(bad, 1)
    await in_status(client, group, "Failed")
    alone = await client.post(f"/runs/retry?id={stopped}&skipCancelled=true")
    assert alone.json == {"Count": 0, "SkippedRetried": 0, "SkippedCancelled": 1}
    expected = {"Count": 1, "SkippedRetried": 0, "SkippedCancelled": 0, "Items": 2, "FirstItems": [bad, stopped]}
    target = f"/runs/retry?id={group},{bad},{stopped}&skipCancelled=true"
    assert (await client.post(f"{target}&dryRun=true")).json == expected
    assert (await client.post(target)).json == expected


async def test_retry_is_refused_if_the_history_lacks_an_item(client, tmp_path):
    group = await trigger(client, "album", items(2))
    await client.post(f"/runs/{group}/cancel")
    await in_status(client, group, "Failed")
    with closing(sqlite3.connect(tmp_path / "data" / "history.sqlite", isolation_level=None)) as store:
        store.execute("DELETE FROM runs WHERE seq = (SELECT max(seq) FROM runs)")
    refused = await client.post(f"/runs/{group}/retry")
    assert (refused.status, "no longer has them" in refused.json["detail"]) == (409, True)


async def test_invalid_trigger_names_its_field_and_enqueues_nothing(client):
    for job, body, pointer, text in (
        ("album", {"Items": []}, "/Items", "1 to 10000"),
        ("album", {"Items": [{}] * 10_001}, "/Items", "1 to 10000"),
        ("album", {"Items": {}}, "/Items", "an array"),
        ("album", {"Items": [{}, "1.jpg"]}, "/Items/1", "an object"),
        ("album", {"Items": [{}, {"Image": "b"}]}, "/Items/1/Image", "'b'"),
        ("album", {"Items": [{"Items": [{}]}]}, "/Items/0/Items", "unknown key"),
        ("album", {"Args": ["1"]}, "/Args", "give Args to its Items"),
        ("album/path", {}, "", "no path"),
        ("album", {"Parameters": {"CUSTOMER": "x" * 10_000}, "Items": [{}] * 200}, "", "would inherit"),
        ("both", {"Items": [{}]}, "/Items/0/Name", "Name is required"),
        ("both", {"Items": ["1.jpg"]}, "/Items/0", "an object"),
        ("both", {"Items": [{"Name": "resiz"}]}, "/Items/0/Name", "did you mean 'resize'"),
        ("both", {"Items": [{"Name": "a b"}]}, "/Items/0/Name", "not a valid job name"),
        ("resize", items(1), "/Items", "not a group"),
    ):
        response = await client.post(f"/job/{job}", body)
        [error] = response.json["errors"]
        assert (response.status, error["pointer"].lstrip("#")) == (400, pointer)
        assert text in error["detail"]
    assert (await client.get("/runs")).json == []


async def test_key_covers_the_items_and_a_body_may_be_that_of_a_batch(client, external):
    body, key = {"Items": [{"Args": ["x" * 30_000]}] * 20}, {"idempotency-key": "once"}
    assert (await client.post("/dry-run/album", body)).status == 200
    first, again = [(await client.post("/job/album", body, headers=key)).json for _ in range(2)]
    assert first == again == {"Id": first["Id"]}
    assert (await client.post("/job/album", items(1), headers=key)).status == 422
    assert (await client.post("/job/resize", body)).status == (await external.post("/job/both", body)).status == 413


async def test_external_caller_cannot_override_or_see_private_items(client, external, end):
    assert (await external.post("/job/album", items(1))).status == 403
    group = await trigger(external, "album", {"Items": [{"Parameters": {"CUSTOMER": "acme"}}]})
    await end(*await listed(client, group), 1)
    await in_status(external, group, "Failed")
    assert (await progress(external, group), await listed(external, group)) == ((0, 0, 0, 1), [])
    assert b"resize" not in (await external.get(f"/runs/{group}")).body
    assert await progress(external, (await external.post(f"/runs/{group}/retry")).json["Id"]) == (0, 1, 0, 0)
