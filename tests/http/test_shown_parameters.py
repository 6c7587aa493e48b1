"""Who sees and finds the value of a parameter with `Shown`, with the real node and its history."""

import csv
import io
import json
from urllib.parse import quote

import pytest

from slimjobs.eventlog.events.definitions import Definition
from slimjobs.http.context import ApiSettings
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.roles import signed_in
from tests.http.support.runs import in_status, started, trigger
from tests.http.support.steps import configure, end, items_of, retry

VALUES = {"CUSTOMER": "Acme", "FILE": "payslip"}
BODY = {"Parameters": VALUES}


def parameters(*shown):
    return {name: {"Shown": name in shown} for name in VALUES}


def job(*shown, **keys):
    return {"Image": "a", "Parameters": parameters(*shown), **keys}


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


async def is_listed(client, run, text):
    response = await client.get(f"/runs?id={run}&q={quote(text)}")
    assert response.status == 200, response.body
    return bool(response.json)


async def finds(client, run, text):
    """Whether a search finds the run. A list asks the history and a bulk deletion the state, and they must agree."""
    deletion = await client.post(f"/runs/delete?id={run}&q={quote(text)}&dryRun=true")
    assert deletion.status == 200, deletion.body
    assert deletion.json["Count"] == await is_listed(client, run, text), text
    return bool(deletion.json["Count"])


async def assert_sees(client, run, *names):
    """Every view of the run has the values of these parameters, and no other."""
    [row] = (await client.get(f"/runs?id={run}")).json
    targets = (f"/runs/{run}", f"/runs/{run}/status", f"/job/{row['Job']}/{run}")
    views = [(await client.get(target)).json for target in targets] + (await client.get(f"/runs/status?id={run}")).json
    for view in (row, *views):
        assert view["Parameters"] == {name: value if name in names else None for name, value in VALUES.items()}
        assert [name for name, value in VALUES.items() if value in json.dumps(view)] == list(names)
    export = await client.get(f"/runs?id={run}&format=csv&allColumns=true")
    [line] = csv.DictReader(io.StringIO(export.body.decode()))
    assert json.loads(line["Parameters"] or "{}") == {name: VALUES[name] for name in names}
    assert [name for name, value in VALUES.items() if await is_listed(client, run, value)] == list(names)


async def assert_shown(clients, run, *names):
    await assert_sees(clients.operate_all, run, *names)
    assert [name for name, value in VALUES.items() if await finds(clients.operate_all, run, value)] == list(names)


async def test_every_role_that_sees_a_run_sees_the_value(node, clients):
    await configure(node, smoke=job("CUSTOMER"))
    active, queued = await started(clients.trigger, "smoke", BODY), await trigger(clients.trigger, "smoke", BODY)
    for run in (active, queued):
        await assert_sees(clients.admin, run, "CUSTOMER", "FILE")
        for client in (clients.read, clients.trigger, clients.operate):
            await assert_sees(client, run, "CUSTOMER")
        assert not await is_listed(clients.other_trigger, run, "Acme")


async def test_external_callers_neither_see_nor_find_a_value(node, clients):
    await configure(node, smoke=job("CUSTOMER", Visibility="Public"))
    async with running(node, ApiSettings()) as external:
        run = await trigger(external, "smoke", BODY)
        await assert_sees(clients.read, run, "CUSTOMER")
        await assert_sees(external, run)
        assert b"Acme" not in (await external.get("/events")).body


async def test_value_needs_the_key_in_both_definitions(node, clients):
    await configure(node, smoke=job("CUSTOMER"))
    older = await trigger(clients.admin, "smoke", BODY)
    await configure(node, smoke=job("CUSTOMER", "FILE"))
    newer = await trigger(clients.admin, "smoke", BODY)
    await assert_shown(clients, older, "CUSTOMER")
    await assert_shown(clients, newer, "CUSTOMER", "FILE")
    await configure(node, smoke=job("FILE"), other=job("CUSTOMER"))
    await assert_shown(clients, older)
    await assert_shown(clients, newer, "FILE")


async def test_removed_job_hides_its_values_although_default_has_the_key(node, clients):
    await configure(node, smoke=job("CUSTOMER"))
    run = await started(clients.admin, "smoke", BODY)
    await configure(node, Default=job("CUSTOMER"))
    await assert_shown(clients, run)
    await assert_shown(clients, await trigger(clients.admin, "smoke", BODY), "CUSTOMER")


@pytest.mark.slow
async def test_search_covers_exactly_the_shown_values(node, clients):
    shown = {"Shown": True}
    declared = {"A": {}, "ID": shown, "PID": {}, "REGION": shown | {"Default": 'Sü"d'}, "UNSET": shown}
    await configure(node, smoke={"Image": "a", "Args": ["Some"], "Parameters": declared})
    given = {"A": "Pid=forged", "ID": "Straße P1", "PID": "hidden", "REGION": "north"}
    full, plain = await trigger(clients.admin, "smoke", {"Parameters": given}), await trigger(clients.admin, "smoke")
    expected = {"id=STRASSE p1": [full], "north": [full], 'n=SÜ"D': [plain], "region=": [full, plain]}
    for text in (*expected, "forged", "hidden", "pid", "p1p", "unset", "null", "%"):
        found = [run for run in (full, plain) if await finds(clients.operate, run, text)]
        assert found == expected.get(text, []), text
    assert [run for run in (full, plain) if await finds(clients.admin, run, "region=sü")] == [plain]


async def test_bulk_retry_selects_only_by_shown_values(node, clients, orchestrator):
    await configure(node, smoke=job("CUSTOMER"))
    await end(clients, orchestrator, await trigger(clients.trigger, "smoke", BODY), 1)
    for text, count in (("payslip", 0), ("acme", 1)):
        assert (await clients.operate.post(f"/runs/retry?status=Failed&q={text}")).json["Count"] == count
    assert b"Showable" not in (await clients.admin.get("/events")).body, "both definitions hide FILE"


async def test_retries_reveal_no_older_value(node, clients, orchestrator):
    await configure(node, smoke=job("CUSTOMER"))
    run = await trigger(clients.trigger, "smoke", BODY)
    declared = {"CUSTOMER": {"Shown": True}, "FILE": {"Shown": True, "Default": "usual"}}
    await configure(node, smoke=job(Parameters=declared))
    for _ in range(2):
        await end(clients, orchestrator, run, 1)
        run = await retry(clients, run)
        await assert_shown(clients, run, "CUSTOMER")
    assert not await finds(clients.operate, run, "usual")
    assert await finds(clients.admin, run, "FILE=payslip")


async def test_follow_up_and_its_next_try_hide_what_the_parent_hides(node, clients, orchestrator):
    mail = job("CUSTOMER", "FILE", Requeue={"Times": 1, "DelaySeconds": 3600})
    await configure(node, smoke=job("CUSTOMER", OnSuccess=["mail"]), mail=mail)
    [follow_up] = (await end(clients, orchestrator, await trigger(clients.admin, "smoke", BODY), 0))["FollowUps"]
    await assert_shown(clients, follow_up["Id"], "CUSTOMER")
    await assert_shown(clients, (await end(clients, orchestrator, follow_up["Id"], 1))["RequeuedAs"], "CUSTOMER")


@pytest.mark.slow
async def test_item_hides_what_it_inherits_hidden_also_in_a_retry(node, clients, orchestrator):
    smoke = job("CUSTOMER", "FILE")
    await configure(node, smoke=smoke, batch={"GroupOf": ["smoke"], "Parameters": parameters("CUSTOMER")})
    group = await trigger(clients.admin, "batch", BODY | {"Items": [{}, BODY]})
    for item in await items_of(clients, group):
        await end(clients, orchestrator, item, 1)
    await in_status(clients.admin, group, "Failed")
    await configure(node, smoke=smoke, batch={"GroupOf": ["smoke"], "Parameters": parameters("CUSTOMER", "FILE")})
    for run in (group, await retry(clients, group)):
        inheriting, with_own_values = await items_of(clients, run)
        await assert_sees(clients.operate_all, run, "CUSTOMER")
        await assert_shown(clients, inheriting, "CUSTOMER")
        await assert_shown(clients, with_own_values, "CUSTOMER", "FILE")


async def test_comparison_has_the_values_that_both_runs_show(node, clients, orchestrator):
    async def differences(client):
        found = (await client.get(f"/runs/{run}/comparison")).json["Differences"]
        return {each["Field"]: (each["From"], each["To"]) for each in found if not each["Field"].endswith(".Shown")}

    await configure(node, smoke=job("CUSTOMER", Visibility="Public"))
    await end(clients, orchestrator, await trigger(clients.admin, "smoke", BODY), 0)
    await configure(node, smoke=job("CUSTOMER", "FILE", Visibility="Public"))
    run = await trigger(clients.admin, "smoke", {"Parameters": {"CUSTOMER": "Globex", "FILE": "bill"}})
    assert await differences(clients.read) == {"Parameters.CUSTOMER": ("Acme", "Globex")}
    async with running(node, ApiSettings()) as external:
        assert await differences(external) == {}
    await configure(node, smoke=job())
    assert await differences(clients.read) == {}
