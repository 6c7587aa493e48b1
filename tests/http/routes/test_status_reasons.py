"""What the status says about a wait and about an end: `Why`, `RunsAhead` and `AttemptReason`."""

import pytest
from msgspec.structs import replace

from slimjobs.core import ports
from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.machine.requests.queries import ShowRun
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Definition, Requeue, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.projections.runs import tables
from tests.http.support.live_node import node_with_history
from tests.http.support.roles import SignedInClient, signed_in
from tests.http.support.runs import in_status, started, trigger, until

OPEN = Definition(image="a:1", visibility=Visibility.PUBLIC, backoff_limit=0)
DEFINITIONS = {
    "default": Definition(image="c:1"),
    "smoke": OPEN,
    "keyed": replace(OPEN, number_parallel_job=2, number_parallel_per_key=1),
    "flaky": replace(OPEN, requeue=Requeue(1, 3000), ttl_seconds_after_finished=0),
    "batch": Definition(group_of=("smoke",)),
}
DAY_MS = 86_400_000


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as running_node:
        yield running_node


@pytest.fixture
async def callers(node, tmp_path):
    async with signed_in(node, tmp_path) as clients:
        yield clients


@pytest.fixture
def client(callers):
    return callers.admin


@pytest.fixture
def queries(node, monkeypatch):
    """The queries for a run's details that the node gets."""
    seen, query = [], node.query

    async def recorded(each, stale=False):
        if isinstance(each, ShowRun):
            seen.append(each)
        return await query(each, stale)

    monkeypatch.setattr(node, "query", recorded)
    return seen


async def status(client, run, query=""):
    response = await client.get(f"/runs/{run}/status?progress=true{query}")
    assert response.status == 200, response.body
    return response.json


async def wait_of(client, run):
    """`RunsAhead`, and the kinds of `Why`."""
    found = await status(client, run)
    return found["RunsAhead"], [each["Kind"] for each in found["Why"]]


async def end_attempt(client, orchestrator, run, exit_code, reason):
    await in_status(client, run, "Running")
    phase = ports.Phase.FAILED if exit_code else ports.Phase.SUCCEEDED
    orchestrator.move(parse_run_id(run), phase, ports.ObservedAttempt(1, 1, 2, exit_code, reason))
    await in_status(client, run, "Failed" if exit_code else "Succeeded")


async def test_runs_ahead_leaves_out_delayed_runs(client, node):
    running = await started(client, "smoke")
    booked = [await trigger(client, "smoke", {"NotBefore": node.wall_ms + DAY_MS}) for _ in range(3)]
    due = [await trigger(client, "smoke") for _ in range(13)]
    assert await wait_of(client, running) == (None, [])
    assert await wait_of(client, booked[2]) == (None, ["NotBefore"])
    assert await wait_of(client, due[0]) == (0, ["Cap"])
    assert [await wait_of(client, run) for run in due[1:]] == [(count, ["Ahead", "Cap"]) for count in range(1, 13)]
    assert (await status(client, due[0]))["PositionInQueue"] == 4

    urgent = await trigger(client, "smoke", {"Priority": 5})
    assert [(await wait_of(client, run))[0] for run in (urgent, due[0], due[12])] == [0, 1, 13]


async def test_runs_ahead_leaves_out_what_another_customers_key_holds(client):
    acme = [await trigger(client, "keyed", {"ConcurrencyKey": "acme"}) for _ in range(4)]
    await started(client, "keyed", {"ConcurrencyKey": "globex"})
    initech, hooli = [await trigger(client, "keyed", {"ConcurrencyKey": key}) for key in ("initech", "hooli")]
    assert await wait_of(client, acme[1]) == (None, ["Cap", "Key"])
    assert await wait_of(client, initech) == (0, ["Cap"])
    assert await wait_of(client, hooli) == (1, ["Ahead", "Cap"])


async def test_items_of_a_waiting_group_have_no_runs_ahead(client):
    first, second = [await trigger(client, "batch", {"Items": [{}, {}]}) for _ in range(2)]
    queued = {each["Group"]: each["Id"] for each in (await client.get("/runs?job=smoke&status=Queued")).json}
    assert await wait_of(client, first) == (None, [])
    assert await wait_of(client, queued[first]) == (0, ["Cap"])
    assert await wait_of(client, second) == (0, ["Cap"])
    assert await wait_of(client, queued[second]) == (None, ["Group"])


async def test_each_caller_gets_the_reasons_that_the_run_shows_it(client, callers):
    external = SignedInClient(client, {"x-forwarded-for": "192.0.2.1"})
    holder = await started(client, "smoke")
    await trigger(client, "smoke")
    run = await trigger(callers.trigger, "smoke")
    assert (await client.post("/queues/smoke/pause", {"Reason": "a confidential note"})).status == 200
    seen = {}
    for name, caller in {"admin": client, "trigger": callers.trigger, "external": external}.items():
        found = await status(caller, run)
        assert found["Why"] == (await caller.get(f"/job/smoke/{run}")).json["Why"]
        seen[name] = found["RunsAhead"], "confidential" in str(found), holder in str(found)
    assert seen == {"admin": (1, True, True), "trigger": (1, True, False), "external": (1, False, True)}


async def test_pod_that_cannot_be_scheduled_says_so(client, orchestrator, monkeypatch):
    def stay_pending(run, *_):
        [job] = orchestrator.jobs.values()
        job = replace(job, phase=ports.Phase.PENDING, reason="Unschedulable", detail="0/3 nodes are available")
        orchestrator._send.send_nowait(ports.Changed(job))

    monkeypatch.setattr(orchestrator, "move", stay_pending)
    run = await trigger(client, "smoke")
    shown = (await until(client, f"/job/smoke/{run}", lambda response: response.json["Why"])).json
    found = await status(client, run)
    assert (found["Status"], found["RunsAhead"], found["Why"]) == ("Pending", None, shown["Why"])
    assert "0/3 nodes are available" in found["Why"][0]["Detail"]


async def test_cancelled_work_is_stopping_until_it_has_ended(client, orchestrator):
    orchestrator.stops_slowly = True
    run = await started(client, "smoke")
    await client.post(f"/runs/{run}/cancel")
    assert await wait_of(client, run) == (None, ["Stopping"])
    await end_attempt(client, orchestrator, run, 143, "Error")
    assert await wait_of(client, run) == (None, [])


async def test_reasons_are_those_of_the_latest_try(client, orchestrator, monkeypatch):
    monkeypatch.setattr(tables, "MIN_LISTED_SECONDS", 0)  # a TTL of 0 then takes effect at once
    run = await trigger(client, "flaky")
    await end_attempt(client, orchestrator, run, 1, "Error")
    waiting = await status(client, run, "&wait=0.01")
    assert ([each["Kind"] for each in waiting["Why"]], waiting["AttemptReason"]) == (["NotBefore"], None)

    await client.post(f"/runs/{waiting['CurrentId']}/start")
    await end_attempt(client, orchestrator, waiting["CurrentId"], 137, "OOMKilled")
    await until(client, f"/job/flaky/{waiting['CurrentId']}", lambda response: response.status == 404)
    [listed] = (await client.get(f"/runs/status?id={run}")).json
    assert (listed["ExitCode"], listed["AttemptReason"], listed["Why"]) == (137, "OOMKilled", None)
    assert await status(client, run) == listed | {"Why": []}


async def test_attempt_reason_is_never_that_of_an_earlier_attempt(client, orchestrator):
    run, queued = await started(client, "private"), await trigger(client, "private")
    orchestrator.move(parse_run_id(run), ports.Phase.PENDING, ports.ObservedAttempt(1, 1, 2, 137, "OOMKilled"))
    await in_status(client, run, "Pending")
    assert (await status(client, run))["AttemptReason"] is None
    orchestrator.move(parse_run_id(run), ports.Phase.RUNNING, ports.ObservedAttempt(2, 3))
    await in_status(client, run, "Running")
    for each in (queued, run):
        await client.post(f"/runs/delete?id={each}")
        found = await status(client, each)
        assert (found["HasEnded"], found["AttemptReason"]) == (True, None)


async def test_only_progress_of_unfinished_work_asks_for_the_reasons(client, queries):
    run, cancelled = await started(client, "smoke"), await trigger(client, "smoke")
    await client.post(f"/runs/{cancelled}/cancel")
    queries.clear()
    await client.get(f"/runs/{run}/status?wait=0.01")
    await client.get(f"/runs/status?id={run},{cancelled}")
    await status(client, cancelled)
    assert queries == []
    await status(client, run)
    assert len(queries) == 1


async def test_status_is_refused_if_the_reasons_cannot_be_read(client, node, monkeypatch):
    run, query = await started(client, "smoke"), node.query

    async def without_details(each, stale=False):
        if isinstance(each, ShowRun):
            return Reply(node.settled, Unavailable("the leader does not respond"))
        return await query(each, stale)

    monkeypatch.setattr(node, "query", without_details)
    response = await client.get(f"/runs/{run}/status?progress=true")
    assert (response.status, "retry-after" in response.headers) == (503, True)
