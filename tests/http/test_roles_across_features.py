"""Roles with the features that connect jobs or runs: pools, groups, parameters, replacement and automatic retries."""

import pytest

from slimjobs.core.decide.commands import Configure, DeclaredDefinition
from slimjobs.eventlog.events.definitions import Definition, Parameter, Requeue, Source
from slimjobs.eventlog.events.runs import parse_run_id
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import TrustRecorder, signed_in
from tests.http.support.runs import in_status, started, trigger, until

CUSTOMER = (Parameter("CUSTOMER"),)
DEFINITIONS = {
    "default": Definition(),
    "deploy-db": Definition(image="a:1", pool="db"),
    "payroll": Definition(image="a:1", pool="db", parameters=CUSTOMER, expect_success_seconds=1),
    "deploy-web": Definition(image="a:1", parameters=CUSTOMER, on_success=("payroll",), requeue=Requeue(1, 3600)),
    "deploy-index": Definition(
        image="a:1", replace_queued=True, allowed_overrides=("ConcurrencyKey",), depends_on=("x",)
    ),
    "deploy-pod": Definition(image="a:1", args=("--password=acme",), pod_template=b"{}"),
    "deploy-all": Definition(group_of=("deploy-web",), parameters=CUSTOMER),
    "deploy-mixed": Definition(group_of=("deploy-web", "payroll")),
    "payroll-all": Definition(group_of=("deploy-web",)),
}
ACME = {"Parameters": {"CUSTOMER": "acme"}}
LISTS = ("/runs", "/runs?format=csv", "/events", "/changes", "/jobs/status", "/status-jobs", "/pools", "/metrics")


@pytest.fixture
def orchestrator():
    return TrustRecorder()


@pytest.fixture
async def clients(tmp_path, orchestrator):
    declared = {name: DeclaredDefinition(each, Source.CONFIGURATION) for name, each in DEFINITIONS.items()}
    async with (
        node_with_history(tmp_path / "data", [("default", Definition())], orchestrator) as node,
        signed_in(node, tmp_path) as signed,
    ):
        await node.command(Configure(declared, pools=(("db", 1),)))
        yield signed


async def assert_hidden(client, *texts):
    """None of these texts is in a list, or in the details of a run that the client can see."""
    runs = (await client.get("/runs")).json
    details = [target for run in runs for target in (f"/runs/{run['Id']}", f"/job/{run['Job']}/{run['Id']}")]
    assert details
    for target in (*LISTS, *details):
        response = await client.get(target)
        assert response.status == 200, target
        assert not [text for text in texts if text.encode() in response.body], (target, response.body)


async def test_pool_hides_the_runs_of_other_jobs(clients):
    holder, waiting = await started(clients.admin, "payroll"), await trigger(clients.trigger, "deploy-db")
    [why] = (await clients.trigger.get(f"/job/deploy-db/{waiting}")).json["Why"]
    assert (why["Kind"], why["Ids"]) == ("Pool", [])
    assert [pool["Occupied"] for pool in (await clients.read.get("/pools")).json] == [0, 0]
    assert [pool["Holders"] for pool in (await clients.operate_all.get("/pools")).json] == [[holder]] * 2
    await assert_hidden(clients.read, "payroll", holder)


@pytest.mark.slow
async def test_other_overdue_job_is_hidden(clients):
    await trigger(clients.trigger, "deploy-web")
    await until(clients.operate_all, "/events?type=JobOverdue", lambda response: b"payroll" in response.body)
    await assert_hidden(clients.read, "payroll", "JobOverdue")


async def test_owner_reaches_items_automatic_retries_and_inherited_values(clients, orchestrator):
    group = await trigger(clients.trigger, "deploy-all", ACME)
    [item] = (await clients.trigger.get(f"/runs?group={group}")).json
    await in_status(clients.trigger, item["Id"], "Running")
    orchestrator.end(parse_run_id(item["Id"]), 1)
    [retry] = (await in_status(clients.trigger, item["Id"], "Failed"))["Retries"]
    assert (await clients.other_trigger.get(f"/runs?group={group}")).json == []
    assert (await clients.operate.post(f"/runs/{retry}/start")).status == 200
    await in_status(clients.trigger, retry, "Running")
    orchestrator.end(parse_run_id(retry), 0)
    [follow_up] = (await in_status(clients.admin, retry, "Succeeded"))["FollowUps"]
    await in_status(clients.admin, follow_up["Id"], "Running")
    assert orchestrator.untrusted == {item["Id"], retry, follow_up["Id"]}
    assert (await clients.trigger.get(f"/runs/{follow_up['Id']}")).status == 404
    await assert_hidden(clients.read, "acme", "payroll", follow_up["Id"])


@pytest.mark.slow
async def test_items_are_checked_against_their_own_job(clients):
    with_args = await trigger(clients.admin, "deploy-all", {"Items": [{"Args": ["1"]}]})
    mixed = await trigger(clients.admin, "deploy-mixed")
    await trigger(clients.admin, "payroll-all")
    await assert_hidden(clients.read, "payroll")
    for run in (with_args, mixed):
        await clients.admin.post(f"/runs/{run}/cancel")
        await in_status(clients.admin, run, "Failed")
    for target, body in (
        ("/job/deploy-all", {"Items": [{"Args": ["1"]}]}),
        ("/job/deploy-mixed", {}),
        ("/jobs", [{"Name": "deploy-mixed"}]),
        ("/job-schedules/deploy-mixed", {"Schedule": "0 0 29 2 *"}),
        *((target, b"") for run in (with_args, mixed) for target in (f"/runs/{run}/retry", f"/runs/retry?id={run}")),
    ):
        response = await clients.operate.post(target, body)
        assert (response.status, b"payroll" in response.body) == (403, False), target
    await assert_hidden(clients.read, "payroll")


async def test_token_replaces_only_its_own_runs(clients):
    callers = clients.admin, clients.other_trigger, clients.trigger, clients.trigger
    runs = [await trigger(each, "deploy-index", {"ConcurrencyKey": "acme"}) for each in callers]
    assert [run["Id"] for run in (await clients.admin.get("/runs?status=Failed")).json] == [runs[2]]
    await assert_hidden(clients.read, "acme")


@pytest.mark.parametrize(("job", "body"), [("deploy-web", ACME), ("deploy-pod", {})])
async def test_search_does_not_confirm_hidden_values(clients, job, body):
    await trigger(clients.admin, job, body)
    for client, count in ((clients.admin, 1), (clients.operate, 0)):
        assert len((await client.get("/runs?q=acme")).json) == count
        assert (await client.post("/runs/cancel?q=acme&dryRun=true")).json["Count"] == count


async def test_wait_for_a_pool_has_no_count_of_other_jobs(clients):
    await started(clients.admin, "payroll")
    waiting = await trigger(clients.trigger, "deploy-db")
    for client, expected in (
        (clients.admin, "The only slot of the pool 'db' is held."),
        (clients.read, "The pool 'db' has no free slot."),
        (clients.trigger, "The pool 'db' has no free slot."),
    ):
        [why] = (await client.get(f"/job/deploy-db/{waiting}")).json["Why"]
        [wait] = (await client.get(f"/runs/{waiting}")).json["Waits"]
        assert (why["Detail"], wait["Detail"]) == (expected, expected)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("is_ended", [False, True])
async def test_item_names_only_a_visible_group(clients, is_ended):
    hidden = [await trigger(clients.admin, "payroll-all") for _ in range(2)]  # the second holds its item back
    visible = await trigger(clients.admin, "deploy-all")
    for group in hidden if is_ended else ():
        await clients.admin.post(f"/runs/{group}/cancel")
        await in_status(clients.admin, group, "Failed")
    await assert_hidden(clients.read, *hidden)
    for target in ("/runs?job=deploy-web", "/job/deploy-web", "/events?job=deploy-web"):
        for client, expected in ((clients.read, [visible]), (clients.operate_all, [*hidden, visible])):
            text = (await client.get(target)).body.decode()
            assert [group for group in (*hidden, visible) if group in text] == expected, target


async def test_filter_by_key_needs_the_right_to_trigger(clients):
    await trigger(clients.admin, "deploy-index", {"ConcurrencyKey": "acme"})
    own = await trigger(clients.trigger, "deploy-index", {"ConcurrencyKey": "acme"})
    assert [run["Id"] for run in (await clients.trigger.get("/runs?concurrencyKey=acme")).json] == [own]
    response = await clients.read.get("/runs?concurrencyKey=acme")
    assert (response.status, b"the right 'trigger'" in response.body) == (403, True)
    assert (await clients.operate.post("/runs/cancel?concurrencyKey=acme&dryRun")).json["Count"] == 2
    external = await clients.address.get("/runs?concurrencyKey=acme", {"x-forwarded-for": "203.0.113.1"})
    assert external.status == 403
