"""External callers list all runs of a public job, but read and end only those that were triggered externally."""

from contextlib import asynccontextmanager
from ipaddress import ip_network
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from slimjobs.core.ports import ObservedResult
from slimjobs.eventlog.events.definitions import Definition, Requeue, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.core.machine.support.levels import with_open_runs
from tests.http.support import live_node
from tests.http.support.client import Client, running
from tests.http.support.runs import in_status, started, trigger, until

OPERATOR, STRANGER = "127.0.0.2", "127.0.3.5"
OUTPUT, RESULT = b"printed-by-the-job", b"returned-by-the-job"

PUBLIC = Definition(
    image="a:1", visibility=Visibility.PUBLIC, number_parallel_job=9, keep_result=True, ttl_seconds_after_finished=3600
)
DEFINITIONS = {
    "default": Definition(),
    "report": PUBLIC,
    "brief": replace(PUBLIC, ttl_seconds_after_finished=0),
    "flaky": replace(PUBLIC, requeue=Requeue(1, 3600)),
    "latest": replace(PUBLIC, replace_queued=True, depends_on=("never",), allowed_overrides=("ConcurrencyKey",)),
    "all": Definition(group_of=("report",), visibility=Visibility.PUBLIC),
    "first": replace(PUBLIC, on_success=("report", "hidden")),
    "hidden": Definition(image="a:1", allow_public_parents=True, on_success=("report",)),
}

for_each_caller = pytest.mark.parametrize("caller", ["operator", "stranger"])


@asynccontextmanager
async def serving(directory):
    orchestrator = live_node.FakeOrchestrator()
    orchestrator.written = b"50% " + OUTPUT + b"\n"
    async with (
        live_node.node_with_history(directory / "data", DEFINITIONS.items(), orchestrator) as node,
        running(node, ApiSettings(trusted_networks=(ip_network(OPERATOR),))) as client,
    ):
        yield SimpleNamespace(
            orchestrator=orchestrator,
            operator=Client(client.port, client.stop, validated=True, address=OPERATOR),
            stranger=Client(client.port, client.stop, validated=True, address=STRANGER),
        )


@pytest.fixture
async def service(tmp_path):
    async with serving(tmp_path) as service:
        yield service


async def end(service, run, exit_code):
    """End a running run with a result. For a failure, wait until the end of its output is kept."""
    jobs = service.orchestrator.jobs
    [name] = (name for name in jobs if name.endswith(run))
    jobs[name] = replace(jobs[name], result=ObservedResult(RESULT))
    service.orchestrator.end(parse_run_id(run), exit_code)
    await in_status(service.operator, run, "Failed" if exit_code else "Succeeded")
    if exit_code:
        await until(service.operator, f"/runs?id={run}&tail=1", lambda response: OUTPUT in response.body)


async def shown_by(client, job, run):
    """The reads whose response has something that the job wrote."""
    reads = (
        *("/job/{job}", "/job/{job}/{run}", "/job/{job}/{run}?wait=0.01", "/job/{job}/{run}/logs"),
        *("/runs/{run}", "/runs/{run}/logs", "/runs/{run}/logs?attempt=1", "/runs/{run}/comparison"),
        *("/runs/{run}/status", "/runs/{run}/status?progress=true", "/runs/status?id={run}"),
        *("/runs?id={run}&results=true", "/runs?id={run}&tail=5", "/runs?job={job}&format=csv"),
        *("/events?type=OutputKept", "/events?type=ResultKept&job={job}", "/events?run={run}"),
        *("/jobs/status", "/attention"),
    )
    found = set()
    for read in reads:
        response = await client.get(read.format(job=job, run=run))
        assert response.status in (200, 403, 404), (read, response.body)
        if OUTPUT in response.body or RESULT in response.body:
            found.add(read)
    return found


async def only_run(service, query):
    response = await until(service.operator, f"/runs?{query}", lambda response: response.json)
    [run] = response.json
    return run["Id"]


async def is_open(service, run):
    """Whether an external caller gets the output of a run, once that has started."""
    await in_status(service.operator, run, "Running")
    return {200: True, 403: False}[(await service.stranger.get(f"/runs/{run}/logs")).status]


@pytest.mark.slow
@for_each_caller
async def test_stranger_reads_only_what_a_strangers_run_wrote(service, caller):
    run = await started(getattr(service, caller), "report")
    live = await shown_by(service.operator, "report", run)
    assert {"/job/{job}/{run}/logs", "/runs/{run}/logs", "/runs/{run}/status?progress=true"} <= live
    assert await shown_by(service.stranger, "report", run) == (live if caller == "stranger" else set())

    await end(service, run, 1)
    ended = await shown_by(service.operator, "report", run)
    assert {"/job/{job}/{run}", "/runs/{run}", "/runs/{run}/status", "/runs?id={run}&results=true"} <= ended
    assert {"/runs?id={run}&tail=5", "/events?type=OutputKept", "/events?type=ResultKept&job={job}"} <= ended
    assert await shown_by(service.stranger, "report", run) == (ended if caller == "stranger" else set())


@for_each_caller
async def test_withheld_result_is_not_mistaken_for_none(service, caller):
    run = await started(getattr(service, caller), "report")
    await end(service, run, 0)
    [listed] = (await service.stranger.get(f"/runs?id={run}&results=true")).json
    detail = (await service.stranger.get(f"/runs/{run}")).json
    status = (await service.stranger.get(f"/runs/{run}/status")).json
    for shown in (listed, detail, status):
        assert shown.get("ResultWithheld", False) == (caller == "operator")


@pytest.mark.slow
@for_each_caller
async def test_expiry_changes_nothing(service, caller):
    run = await started(getattr(service, caller), "brief")
    await end(service, run, 1)
    await until(service.operator, f"/job/brief/{run}", lambda response: response.status == 404)
    kept = await shown_by(service.operator, "brief", run)
    assert {"/runs/{run}", "/runs/{run}/logs", "/events?type=OutputKept"} <= kept
    assert await shown_by(service.stranger, "brief", run) == (kept if caller == "stranger" else set())


async def test_stranger_lists_the_operators_run_but_cannot_end_or_repeat_it(service):
    run, stranger = await started(service.operator, "report"), service.stranger
    for target in ("/job/report", "/runs?job=report"):
        assert [each["Id"] for each in (await stranger.get(target)).json] == [run]
    for response in (await stranger.post(f"/runs/{run}/cancel"), await stranger.delete(f"/job/report/{run}")):
        assert response.status == 403
        assert "only runs that were triggered externally" in response.json["detail"]
    assert (await stranger.get(f"/job/report/{run}")).json["Status"] == "Running"

    await end(service, run, 1)
    assert (await stranger.delete(f"/job/report/{run}")).status == 403
    assert (await stranger.post(f"/runs/{run}/retry")).status == 403
    assert [each["Id"] for each in (await stranger.get("/job/report")).json] == [run]


async def test_stranger_ends_and_repeats_a_strangers_run(service):
    run, stranger = await started(service.stranger, "report"), service.stranger
    assert (await stranger.post(f"/runs/{run}/cancel")).status in (200, 202)
    await in_status(stranger, run, "Failed")
    retry = (await stranger.post(f"/runs/{run}/retry")).json["Id"]
    assert await is_open(service, retry)
    assert (await stranger.delete(f"/job/report/{retry}")).status in (200, 202)


async def test_operators_retry_of_a_strangers_run_is_the_operators(service):
    run = await started(service.stranger, "report")
    await end(service, run, 1)
    assert not await is_open(service, (await service.operator.post(f"/runs/{run}/retry")).json["Id"])


async def test_stranger_neither_replaces_nor_ends_the_operators_queued_run(service):
    run = await trigger(service.operator, "latest", {"ConcurrencyKey": "a"})
    await trigger(service.stranger, "latest", {"ConcurrencyKey": "a"})
    assert (await service.stranger.post(f"/runs/{run}/start")).status == 403
    assert (await service.stranger.post(f"/runs/{run}/cancel")).status == 403
    assert (await service.operator.get(f"/job/latest/{run}")).json["Status"] == "Queued"


async def test_operators_idempotency_key_does_not_replay_to_a_stranger(service):
    key = {"idempotency-key": "nightly"}
    run = (await service.operator.post("/job/report", headers=key)).json["Id"]
    await in_status(service.operator, run, "Running")
    await end(service, run, 0)
    assert RESULT in (await service.operator.post("/job/report?wait=0.01", headers=key)).body
    response = await service.stranger.post("/job/report?wait=0.01", headers=key)
    assert response.json["Id"] != run
    assert RESULT not in response.body


@for_each_caller
async def test_try_inherits_the_caller(service, caller):
    run = await started(getattr(service, caller), "flaky")
    await end(service, run, 1)
    response = await service.stranger.post(f"/runs/{run}/cancel")  # this reaches the waiting try
    assert response.status == (200 if caller == "stranger" else 403)


@for_each_caller
async def test_item_inherits_the_caller(service, caller):
    group = await trigger(getattr(service, caller), "all")
    assert await is_open(service, await only_run(service, f"group={group}")) == (caller == "stranger")
    response = await service.stranger.post(f"/runs/{group}/cancel")
    assert response.status in ((200, 202) if caller == "stranger" else (403,))


@for_each_caller
async def test_follow_up_inherits_the_caller_also_through_a_private_job(service, caller):
    await end(service, await started(getattr(service, caller), "first"), 0)
    assert await is_open(service, await only_run(service, "job=report")) == (caller == "stranger")

    hidden = await only_run(service, "job=hidden")
    await in_status(service.operator, hidden, "Running")
    await end(service, hidden, 0)
    newest, _ = (await service.operator.get("/runs?job=report")).json
    assert await is_open(service, newest["Id"]) == (caller == "stranger")


@for_each_caller
async def test_run_of_a_schedule_belongs_to_its_author(service, caller):
    added = await getattr(service, caller).post("/job-schedules/report", {"Schedule": "0 0 1 1 *"})
    by_hand = await service.operator.post(f"/job-schedules/report/{added.json['Id']}/run")
    assert await is_open(service, by_hand.json["Id"]) == (caller == "stranger")


async def test_older_run_stays_open_and_a_restart_keeps_newer_ones_closed(tmp_path):
    with with_open_runs():
        async with serving(tmp_path) as service:
            older = await started(service.operator, "report")
            await end(service, older, 0)
    async with serving(tmp_path) as service:
        newer = await started(service.operator, "report")
        await end(service, newer, 0)
    async with serving(tmp_path) as service:
        assert RESULT in (await service.stranger.get(f"/runs/{older}")).body
        assert RESULT in (await service.operator.get(f"/runs/{newer}")).body
        assert RESULT not in (await service.stranger.get(f"/runs/{newer}")).body
        assert (await service.stranger.delete(f"/job/report/{older}")).status in (200, 202)
        assert (await service.stranger.delete(f"/job/report/{newer}")).status == 403
