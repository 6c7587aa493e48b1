"""The exact filter `param` of lists and bulk actions, with the real node and its history."""

import csv
import io
import json
import re
from urllib.parse import urlencode

import pytest

from slimjobs.eventlog.events.aliases import id_of_alias
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.runs import in_status, started, trigger, until
from tests.http.support.steps import configure, end, items_of, retry

SHOWN = {"Shown": True}
NUMBER = {"Type": "integer", **SHOWN}


@pytest.fixture
def orchestrator():
    return FakeOrchestrator()


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", [("default", Definition())], orchestrator) as live:
        yield live


@pytest.fixture
async def clients(node, tmp_path):
    async with signed_in(node, tmp_path) as signed:
        yield signed


def job(keys=(), **parameters):
    return {"Image": "a", "NumberParallelJob": 20, "Parameters": parameters, **dict(keys)}


def query(*pairs, **filters):
    return urlencode({"param": pairs, **filters}, doseq=True)


async def run_with(client, name="smoke", **values):
    return await trigger(client, name, {"Parameters": values})


async def listed(client, *pairs, **filters):
    response = await client.get(f"/runs?{query(*pairs, **filters)}")
    assert response.status == 200, response.body
    return [each["Id"] for each in reversed(response.json)]


async def acted(client, action, *pairs, **filters):
    response = await client.post(f"/runs/{action}?{query(*pairs, **filters)}")
    assert response.status == 200, response.body
    return response.json["Count"]


async def found(client, *pairs, **filters):
    """The matching runs, oldest first. A list asks the history and a bulk deletion the state, and they must agree."""
    runs = await listed(client, *pairs, **filters)
    assert await acted(client, "delete", *pairs, **filters, dryRun="true") == len(runs), pairs
    if runs:
        assert await acted(client, "delete", *pairs, id=",".join(runs), dryRun="true") == len(runs), pairs
    return runs


async def error_of(client, *pairs, **filters):
    """The error for a filter, which must be the same for a list and for each bulk action."""
    text = query(*pairs, **filters)
    responses = [await client.get(f"/runs?{text}"), await client.get(f"/runs?{text}&format=csv")]
    responses += [await client.post(f"/runs/{action}?{text}") for action in ("retry", "cancel", "delete")]
    [(status, detail)] = {(each.status, each.json["detail"]) for each in responses}
    assert status == 400
    return detail


@pytest.mark.slow
async def test_bulk_actions_take_one_customer_in_every_state(node, clients, orchestrator):
    await configure(node, smoke=job(CUSTOMER=NUMBER), gone=job({"TtlSecondsAfterFinished": 0}, CUSTOMER=NUMBER))
    runs, later = {}, {"NotBefore": node.wall_ms + 86_400_000}
    for customer in (17, 170, 1742):
        body = {"Parameters": {"CUSTOMER": customer}}
        failed, expired = await trigger(clients.admin, "smoke", body), await trigger(clients.admin, "gone", body)
        await end(clients, orchestrator, failed, 1)
        await end(clients, orchestrator, expired, 1)
        await until(clients.admin, "/job/gone", lambda response: not response.json)
        active = await started(clients.admin, "smoke", body)
        runs[customer] = [failed, expired, active, await trigger(clients.admin, "smoke", body | later)]
    others = f"/runs?id={','.join(runs[170] + runs[1742])}&format=csv"
    before, operator = (await clients.admin.get(others)).body, clients.operate_all
    assert await listed(operator, "CUSTOMER=17") == runs[17]
    on_purpose = {"includeRetried": "true"}  # one failure's work is under way
    for action, filters, count in (("retry", on_purpose, 2), ("cancel", {}, 4), ("delete", {"job": "smoke"}, 4)):
        assert await acted(operator, action, "CUSTOMER=17", **filters, dryRun="true") == count
        assert await acted(operator, action, "CUSTOMER=17", **filters) == count
    left = {each["Id"] for each in (await clients.admin.get("/job/smoke")).json}
    assert left == {run for customer in (170, 1742) for run in runs[customer]} - {runs[170][1], runs[1742][1]}
    assert (await clients.admin.get(others)).body == before
    assert [len(await listed(operator, f"CUSTOMER={each}")) for each in runs] == [6, 4, 4]


async def test_values_are_compared_by_the_type_of_their_job(node, clients):
    await configure(node, smoke=job(X=NUMBER), text=job(X=SHOWN), flag=job(X={"Type": "boolean", **SHOWN}))
    numbers = [await run_with(clients.admin, X=each) for each in (17, "+017", "17.0", " 17 ", "\u200317")]
    negative, zero = await run_with(clients.admin, X=-17), await run_with(clients.admin, X="-0")
    text, padded = await run_with(clients.admin, "text", X="17"), await run_with(clients.admin, "text", X="017")
    flags = [await run_with(clients.admin, "flag", X=each) for each in (True, " TRUE")]
    off = await run_with(clients.admin, "flag", X=False)
    expected = {"17": [*numbers, text], "017": [*numbers, padded], "-17": [negative], "0": [zero], "True": flags}
    for value, runs in (expected | {"false": [off], "1": [], "17,170": [], "": []}).items():
        for client in (clients.admin, clients.operate_all):
            assert await found(client, f"X={value}") == runs, value


@pytest.mark.slow
async def test_text_matches_only_as_a_whole(node, clients):
    await configure(node, smoke=job(ID=SHOWN, PID=SHOWN), other=job(id=SHOWN))
    texts = ("acme", "Acme", "acme ", "acme,globex", "globex", "", "a=b", "Straße", "STRASSE", "%", "' OR 1", "a&b+c")
    runs = {each: await run_with(clients.admin, ID=each) for each in texts}
    await run_with(clients.admin, PID="acme")
    await run_with(clients.admin, "other", id="acme")
    await trigger(clients.admin, "smoke", {"Args": ["ID", "acme", "Pid=acmeP"], "Parameters": {"PID": "Pid=acme"}})
    for text, run in runs.items():
        assert await found(clients.operate_all, f"ID={text}") == [run], text


async def test_default_is_that_of_the_definition_of_each_run(node, clients):
    await configure(node, smoke=job(DAYS={"Default": 30, **NUMBER}, CUSTOMER=NUMBER))
    plain, with_args = await trigger(clients.admin, "smoke"), await trigger(clients.admin, "smoke", {"Args": ["a"]})
    other_name, week = await run_with(clients.admin, CUSTOMER=17), await run_with(clients.admin, DAYS=7, CUSTOMER=17)
    await configure(node, smoke=job(DAYS={"Default": 7, **NUMBER}, CUSTOMER=NUMBER))
    newer = await run_with(clients.admin, CUSTOMER=170)
    for client in (clients.admin, clients.operate):
        assert await found(client, "DAYS=030") == [plain, with_args, other_name]
        assert await found(client, "DAYS=7") == [week, newer]
        assert await found(client, "DAYS=7", "CUSTOMER=17") == [week]


async def test_pages_and_exports_keep_all_pairs(node, clients):
    await configure(node, smoke=job(CUSTOMER=NUMBER, KIND=SHOWN))
    for customer, kind in ((17, "a"), (170, "a"), (17, "b")) * 3:
        await run_with(clients.admin, CUSTOMER=customer, KIND=kind)
    rows, target = [], f"/runs?{query('CUSTOMER=17', 'KIND=a')}"
    following = f"{target}&limit=1"
    while following:
        page = await clients.read.get(following)
        rows += page.json
        following = (link := re.match("<(.*)>", page.headers.get("link", ""))) and link[1]
    assert [each["Parameters"] for each in rows] == [{"CUSTOMER": "17", "KIND": "a"}] * 3
    ids = [each["Id"] for each in rows]
    lines = csv.DictReader(io.StringIO((await clients.read.get(f"{target}&format=csv")).body.decode()))
    assert [each["Id"] for each in lines] == ids
    export = (await clients.read.get(f"{target}&format=ndjson")).body
    assert [json.loads(each)["Id"] for each in export.splitlines()] == ids


async def test_invalid_pairs_are_refused(node, clients):
    await configure(node, smoke=job(CUSTOMER=NUMBER))
    run = await started(clients.admin, "smoke", {"Parameters": {"CUSTOMER": 17}})
    for text in ("", "CUSTOMER", "=17", "MY CUSTOMER=17", "CUSTOMER=\0"):
        assert "must be NAME=VALUE" in await error_of(clients.admin, "OTHER=1", text)
    assert "'CUSTOMER' is given twice" in await error_of(clients.admin, "CUSTOMER=17", "CUSTOMER=17")
    assert "at most 20" in await error_of(clients.admin, *(f"P{number}=1" for number in range(21)))
    assert "none of the selected jobs has the parameter 'customer'" in await error_of(clients.admin, "customer=17")
    assert (await clients.admin.get(f"/runs/{run}")).json["Status"] == "Running"


async def test_hidden_parameter_gets_the_same_error_for_any_value(node, clients):
    public = job({"Visibility": "Public"}, CUSTOMER=NUMBER, PIN={})
    await configure(node, smoke=public, other=job(PIN=SHOWN))
    run = await run_with(clients.admin, CUSTOMER=17, PIN="1234")
    for client, filters in ((clients.operate, {}), (clients.operate_all, {"job": "smoke"})):
        [error] = {await error_of(client, "CUSTOMER=17", f"PIN={each}", **filters) for each in ("1234", "0")}
        assert ("'PIN' in none of the selected jobs" in error, "Shown" in error) == (True, True)
    assert await found(clients.operate_all, "PIN=1234") == []
    assert await found(clients.admin, "PIN=1234") == [run]
    async with running(node, ApiSettings()) as external:
        responses = [await external.get(f"/runs?param={each}") for each in ("CUSTOMER=17", "CUSTOMER=18")]
        [(status, detail)] = {(each.status, each.json["detail"]) for each in responses}
        assert (status, "Shown" in detail) == (400, True)


async def test_role_finds_only_its_own_jobs_and_runs(node, clients):
    await configure(node, smoke=job(CUSTOMER=NUMBER), Default=job(CUSTOMER=NUMBER))
    own, foreign = await run_with(clients.trigger, CUSTOMER=17), await run_with(clients.admin, CUSTOMER=17)
    undeclared = await run_with(clients.admin, "anything", CUSTOMER=17)
    assert await listed(clients.trigger, "CUSTOMER=17") == [own]
    assert await found(clients.operate, "CUSTOMER=17") == [own, foreign]
    assert await found(clients.operate_all, "CUSTOMER=17", job="anything") == [undeclared]


async def test_value_that_was_hidden_matches_only_for_administrators(node, clients, orchestrator):
    await configure(node, smoke=job(CUSTOMER={}))
    older = await run_with(clients.admin, CUSTOMER="17")
    await end(clients, orchestrator, older, 1)
    await configure(node, smoke=job(CUSTOMER={"Default": "18", **SHOWN}))
    repeated, newer = await retry(clients, older), await run_with(clients.admin, CUSTOMER="17")
    assert await found(clients.operate, "CUSTOMER=17") == [newer]
    assert await found(clients.operate, "CUSTOMER=18") == []
    assert await acted(clients.operate, "retry", "CUSTOMER=17", includeRetried="true") == 0
    await configure(node, smoke=job(CUSTOMER={}))
    assert "Shown" in await error_of(clients.operate, "CUSTOMER=17")
    await configure(node, other=job())
    assert await found(clients.admin, "CUSTOMER=17", job="smoke") == [older, repeated, newer]


async def test_next_try_is_cancelled_for_one_customer(node, clients, orchestrator):
    await configure(node, smoke=job({"Requeue": {"Times": 1, "DelaySeconds": 3600}}, CUSTOMER=NUMBER))
    tries = []
    for customer in (17, 170, 1742):
        tries.append(
            (await end(clients, orchestrator, await run_with(clients.admin, CUSTOMER=customer), 1))["RequeuedAs"]
        )
    assert await acted(clients.operate, "cancel", "CUSTOMER=17") == 1
    assert [(await clients.admin.get(f"/runs/{each}")).json["Reason"] for each in tries] == ["Cancelled", "", ""]


async def two_groups(node, clients):
    """Both groups are of customer 17, but only the second has no item of another. `mail` has no parameters."""
    batch = {
        "GroupOf": ["smoke", "mail"],
        "NumberParallelJob": 2,
        "Parameters": {"CUSTOMER": {"Default": 17, **NUMBER}},
    }
    await configure(node, smoke=job(CUSTOMER=NUMBER), mail=job(), batch=batch)
    items = [{"Name": "smoke"}, *({"Name": "smoke", "Parameters": {"CUSTOMER": each}} for each in (170, 1742))]
    mixed = await trigger(clients.admin, "batch", {"Items": items})
    return mixed, await trigger(clients.admin, "batch", {"Items": [{"Name": "smoke"}, {"Name": "mail"}]})


@pytest.mark.parametrize("action", ["cancel", "delete"])
@pytest.mark.parametrize("filters", [{}, {"caller": "admin"}], ids=["from the state", "from the history"])
async def test_group_does_not_end_with_items_of_other_customers(node, clients, action, filters):
    mixed, uniform = await two_groups(node, clients)
    own, *others = await items_of(clients, mixed)
    stopped = [own, uniform, *await items_of(clients, uniform)]
    for run in (*stopped, *others):
        await in_status(clients.admin, run, "Running")
    assert await acted(clients.admin, action, "CUSTOMER=17", **filters) > 0
    for run in stopped:
        await in_status(clients.admin, run, "Failed" if action == "cancel" else "Deleted")
    assert await listed(clients.admin, status="Running") == [mixed, *others]


async def test_group_is_not_retried_with_items_of_other_customers(node, clients, orchestrator):
    groups = mixed, uniform = await two_groups(node, clients)
    for group in groups:
        for item in await items_of(clients, group):
            await end(clients, orchestrator, item, 1)
        await in_status(clients.admin, group, "Failed")
    assert await acted(clients.operate_all, "retry", "CUSTOMER=17") == 2
    repeated = {each["RetryOf"] for each in (await clients.admin.get("/runs")).json if each.get("RetryOf")}
    assert repeated == {(await items_of(clients, mixed))[0], uniform, *await items_of(clients, uniform)}


async def test_count_tells_nothing_about_an_item_outside_the_role(node, clients, orchestrator):
    smoke = {"GroupOf": ["other"], "Parameters": {"CUSTOMER": NUMBER}}
    await configure(node, smoke=smoke, other=job(CUSTOMER=NUMBER))
    counts = []
    for customer in (17, 170):
        body = {"Parameters": {"CUSTOMER": 17}, "Items": [{"Parameters": {"CUSTOMER": customer}}]}
        group = await trigger(clients.admin, "smoke", body)
        counts.append(await acted(clients.operate, "cancel", "CUSTOMER=17", id=group, dryRun="true"))
        await end(clients, orchestrator, *await items_of(clients, group), 1)
        await in_status(clients.admin, group, "Failed")
        counts.append(await acted(clients.operate, "retry", "CUSTOMER=17", id=group, dryRun="true"))
    assert counts == [0, 0, 0, 0]


async def test_idempotency_key_belongs_to_one_value(node, clients, orchestrator):
    await configure(node, smoke=job(CUSTOMER=NUMBER, KIND={"Default": "a"}))
    await end(clients, orchestrator, await run_with(clients.admin, CUSTOMER=17), 1)
    key, responses = {"idempotency-key": "once"}, []
    for pairs in (("CUSTOMER=17", "KIND=a"), ("KIND=a", "CUSTOMER=17"), ("CUSTOMER=170", "KIND=a")):
        responses.append(await clients.admin.request("POST", f"/runs/retry?{query(*pairs)}", headers=key))
    assert [(each.status, each.json.get("Count")) for each in responses] == [(200, 1), (200, 1), (422, None)]


async def test_alias_selects_the_runs_of_its_schedule(node, clients):
    await configure(node, smoke=job(), other=job())
    runs = {}
    for name, alias in (("smoke", "customer-17"), ("smoke", "customer-170"), ("other", "customer-17")):
        path = f"/job-schedules/{name}/{alias}"
        assert (await clients.admin.request("PUT", path, b'{"Schedule": "@yearly", "Paused": true}')).status == 201
        runs[name, alias] = (await clients.admin.post(f"{path}/run")).json["Id"]
    for (name, alias), run in runs.items():
        assert await listed(clients.admin, job=name.upper(), schedule=alias) == [run]
        assert await listed(clients.admin, schedule=run_id_text(id_of_alias(name, alias))) == [run]
    assert "an alias belongs to one job" in await error_of(clients.admin, schedule="customer-17")
    assert await acted(clients.operate, "cancel", job="smoke", schedule="customer-17") == 1
    cancelled = await until(clients.admin, "/runs?reason=Cancelled", lambda response: response.json)
    assert [each["Id"] for each in cancelled.json] == [runs["smoke", "customer-17"]]
