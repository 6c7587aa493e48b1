"""What a caller can learn of other jobs, or do to them, through groups, full queues, follow-ups and results."""

import json

import pytest
from msgspec.structs import replace

from slimjobs.core.ports import ObservedResult
from slimjobs.eventlog.events.definitions import Definition, Parameter, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import TrustRecorder, signed_in
from tests.http.support.runs import in_status, started, trigger

CUSTOMER = (Parameter("CUSTOMER", required=True),)
DEFINITIONS = {
    "default": Definition(),
    "payroll": Definition(image="a:1", max_queued_jobs=2, allow_public_parents=True, keep_result=True),
    "deploy-db": Definition(image="a:1", keep_result=True),
    "deploy-empty": Definition(),
    "deploy-mixed": Definition(group_of=("deploy-db", "payroll")),
    "deploy-open": Definition(group_of=("payroll",), visibility=Visibility.PUBLIC),
    "deploy-web": Definition(image="a:1", parameters=CUSTOMER, on_success=("deploy-next",)),
    "deploy-next": Definition(image="a:1", parameters=CUSTOMER, allowed_overrides=(), number_parallel_job=9),
}
ACME = {"Parameters": {"CUSTOMER": "acme"}}


@pytest.fixture
def orchestrator():
    return TrustRecorder()


@pytest.fixture
async def clients(tmp_path, orchestrator):
    async with (
        node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as node,
        signed_in(node, tmp_path) as signed,
    ):
        yield signed


async def test_ending_a_group_needs_the_jobs_of_its_unfinished_items(clients, orchestrator):
    schedule = (await clients.admin.post("/job-schedules/deploy-mixed", {"Schedule": "0 0 29 2 *"})).json["Id"]
    running, queued = [
        (await clients.admin.post(f"/job-schedules/deploy-mixed/{schedule}/run")).json["Id"] for _ in range(2)
    ]
    for group in (running, queued):
        for method, target in (("POST", f"/runs/{group}/cancel"), ("DELETE", f"/job/deploy-mixed/{group}")):
            response = await clients.operate.request(method, target)
            assert (response.status, b"payroll" in response.body) == (403, False), target
    for action in ("cancel", "delete"):
        for query in ("job=deploy-mixed", f"schedule={schedule}"):
            assert (await clients.operate.post(f"/runs/{action}?{query}")).json == {"Count": 0}
            assert (await clients.operate_all.post(f"/runs/{action}?{query}&dryRun=true")).json == {"Count": 2}

    own = await trigger(clients.trigger, "deploy-mixed", {"Items": [{"Name": "deploy-db"}]})
    assert (await clients.trigger.post(f"/runs/{own}/cancel")).status == 200
    [item] = (await clients.admin.get(f"/runs?group={running}&job=payroll")).json
    await in_status(clients.admin, item["Id"], "Running")
    orchestrator.end(parse_run_id(item["Id"]), 0)
    await in_status(clients.admin, item["Id"], "Succeeded")
    assert (await clients.operate.post(f"/runs/cancel?schedule={schedule}")).json == {"Count": 1}


async def test_pausing_the_schedule_of_a_group_needs_only_the_groups_job(clients):
    schedule = (await clients.admin.post("/job-schedules/deploy-mixed", {"Schedule": "0 0 29 2 *"})).json["Id"]
    for action, status in (("pause", 200), ("resume", 200), ("run", 403)):
        assert (await clients.operate.post(f"/job-schedules/deploy-mixed/{schedule}/{action}")).status == status


@pytest.mark.parametrize(("headers", "is_named"), [({}, True), ({"x-forwarded-for": "203.0.113.1"}, False)])
async def test_full_queue_of_a_private_item_is_not_named(clients, headers, is_named):
    body = json.dumps({"Items": [{}] * 3}).encode()
    response = await clients.address.request("POST", "/job/deploy-open", body, headers=headers)
    assert (response.status, b"payroll" in response.body) == (429, is_named)


async def test_definition_shows_that_it_is_a_group_but_not_of_what(clients):
    for job, expected in (("deploy-mixed", ["(hidden)"]), ("deploy-empty", [])):
        [status] = (await clients.trigger.get(f"/jobs/status?job={job}")).json["Definitions"]
        assert status["Definition"]["GroupOf"] == expected


async def test_follow_up_is_retried_with_its_inherited_parameters(clients, orchestrator):
    parent = await started(clients.trigger, "deploy-web", ACME)
    orchestrator.end(parse_run_id(parent), 0)
    [follow_up] = (await in_status(clients.admin, parent, "Succeeded"))["FollowUps"]
    await in_status(clients.admin, follow_up["Id"], "Running")
    orchestrator.end(parse_run_id(follow_up["Id"]), 1)
    await in_status(clients.admin, follow_up["Id"], "Failed")
    for client in (clients.admin, clients.operate):
        response = await client.post(f"/runs/{follow_up['Id']}/retry?skipRetried=false")
        assert response.status == 202, response.body
        assert (await in_status(client, response.json["Id"], "Running"))["Id"] in orchestrator.untrusted
    assert (await clients.operate.post("/job/deploy-next", ACME)).status == 403


@pytest.mark.parametrize(
    ("job", "caller", "readers"),
    [("deploy-db", "trigger", {"trigger", "read", "admin"}), ("payroll", "admin", {"admin"})],
)
async def test_result_is_for_those_who_see_the_run(clients, orchestrator, job, caller, readers):
    run = await started(getattr(clients, caller), job)
    [(name, observed)] = orchestrator.jobs.items()
    orchestrator.jobs[name] = replace(observed, result=ObservedResult(b"the-answer"))
    orchestrator.end(parse_run_id(run), 0)
    await in_status(clients.admin, run, "Succeeded")
    for target in (f"/runs/{run}", f"/job/{job}/{run}", "/events"):
        for role in ("trigger", "other_trigger", "read", "backup", "admin"):
            is_shown = b"the-answer" in (await getattr(clients, role).get(target)).body
            assert is_shown == (role in readers and (role, target) != ("trigger", "/events")), (role, target)
