"""The status of a run with its automatic tries, over TCP, in front of a node with a real log and a real store."""

from contextlib import asynccontextmanager
from ipaddress import ip_network

import pytest
import trio
from msgspec.structs import replace

from slimjobs.eventlog.events.definitions import Definition, Requeue, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from tests.http.support.client import Client, running
from tests.http.support.live_node import node_with_history
from tests.http.support.runs import in_status, started, trigger, until

OPEN = Definition(image="a:1", visibility=Visibility.PUBLIC)
DEFINITIONS = {
    "default": Definition(image="c:1"),
    "open": OPEN,
    "flaky": replace(OPEN, requeue=Requeue(2, 3000), backoff_limit=0, ttl_seconds_after_finished=0),
}
UNKNOWN = "a" * 16


@pytest.fixture
async def node(tmp_path, orchestrator):
    async with node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as running_node:
        yield running_node


@pytest.fixture
async def client(node):
    async with running(node, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as connected:
        yield connected


@pytest.fixture
def waits(node, monkeypatch):
    """A channel with the runs of each wait that the node begins."""
    send, receive = trio.open_memory_channel(100)
    wait_for_end = node.wait_for_end

    async def announced(runs, *arguments):
        send.send_nowait(runs)
        return await wait_for_end(runs, *arguments)

    monkeypatch.setattr(node, "wait_for_end", announced)
    return receive


@asynccontextmanager
async def waiting(client, waits, target):
    """Runs the block while a request waits, and then puts its JSON into the list. The wait must not time out."""
    responses = []

    async def ask():
        responses.append((await Client(client.port, client.stop, validated=True).get(f"{target}wait=60")).json)

    with trio.fail_after(50):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            await waits.receive()
            yield responses


async def status(client, run):
    return (await client.get(f"/runs/{run}/status")).json


async def end_try(client, orchestrator, run, exit_code):
    current = (await status(client, run))["CurrentId"]
    await client.post(f"/runs/{current}/start")
    await in_status(client, current, "Running")
    orchestrator.end(parse_run_id(current), exit_code)
    return await in_status(client, current, "Failed" if exit_code else "Succeeded")


@pytest.mark.slow
async def test_first_id_shows_the_waiting_try_after_it_has_expired(client, orchestrator):
    run = await trigger(client, "flaky")
    failed = await end_try(client, orchestrator, run, 3)
    await until(client, f"/job/flaky/{run}", lambda response: response.status == 404)
    assert await status(client, run) == {
        "Id": run,
        "CurrentId": failed["RequeuedAs"],
        "Job": "flaky",
        "Status": "Queued",
        "HasEnded": False,
        "Tries": 2,
        "PositionInQueue": 1,
        "Parameters": {},
        "ResultTruncated": False,
        "ResultMasked": False,
        **dict.fromkeys(("Reason", "ExitCode", "Result", "ReplacedBy", "RetriedAs", "Percent", "ProgressText")),
        **dict.fromkeys(("Why", "RunsAhead", "AttemptReason")),
    }


async def test_wait_lasts_through_the_tries(client, orchestrator, waits):
    run = await trigger(client, "flaky")
    async with waiting(client, waits, f"/runs/{run}/status?") as responses:
        for exit_code in (3, 4):
            failed = await end_try(client, orchestrator, run, exit_code)
            assert await waits.receive() == [parse_run_id(failed["RequeuedAs"])]
        await end_try(client, orchestrator, run, 5)
    found = [responses[0][key] for key in ("Id", "Status", "HasEnded", "Tries", "Reason", "ExitCode")]
    assert found == [run, "Failed", True, 3, "BackoffLimitExceeded", 5]


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("retried", [0, 1, 2])
async def test_each_try_leads_to_the_retry_of_any(client, orchestrator, retried):
    run = await trigger(client, "flaky")
    tries = [(await end_try(client, orchestrator, run, 1))["Id"] for _ in range(3)]
    assert [(await status(client, each))["RetriedAs"] for each in tries] == [None] * 3
    retry = (await client.post(f"/runs/{tries[retried]}/retry")).json["Id"]
    assert [(await status(client, each))["RetriedAs"] for each in tries] == [retry] * 3
    for exit_code in (1, 0):
        await end_try(client, orchestrator, retry, exit_code)
    found = [await status(client, each) for each in (run, retry)]
    assert [(each["Status"], each["Tries"], each["RetriedAs"]) for each in found] == [
        ("Failed", 3, retry),
        ("Succeeded", 2, None),
    ]


@pytest.mark.parametrize(("action", "end"), [("cancel", ("Failed", "Cancelled")), ("delete", ("Deleted", None))])
async def test_list_waits_only_for_its_own_runs(client, waits, action, end):
    first, other, last = await started(client, "open"), await trigger(client, "open"), await trigger(client, "open")
    async with waiting(client, waits, f"/runs/status?id={last},{first}&") as responses:
        for run in (other, last):
            await client.post(f"/runs/{action}?id={run}")
            await status(client, run)
    assert [(each["Id"], each["Status"], each["Reason"]) for each in responses[0]] == [
        (last, *end),
        (first, "Running", None),
    ]
    assert waits.statistics().current_buffer_used == 0


async def test_end_between_the_read_and_the_wait_is_not_missed(client, node, orchestrator):
    run = await started(client, "open")
    index = node.settled
    await end_try(client, orchestrator, run, 0)
    assert await node.wait_for_end([parse_run_id(run)], index, 60) > 0


async def test_wait_ends_with_its_time_or_with_the_node(client, waits):
    run = await started(client, "open")
    assert (await client.get(f"/runs/{run}/status?wait=0.01")).json["Status"] == "Running"
    await waits.receive()
    async with waiting(client, waits, f"/runs/{run}/status?") as responses:
        client.stop.set()
    assert responses[0]["Status"] == "Running"


async def test_hidden_run_is_left_out_like_an_unknown_one(client, waits):
    external = Client(client.port, client.stop, validated=True, address="127.0.0.9")
    public, private = await started(client, "open"), await started(client, "private")
    for missing in (private, UNKNOWN):
        listed = await external.get(f"/runs/status?id={public},{missing},{public}&wait=60")
        assert [each["Id"] for each in listed.json] == [public, public]
        assert (await external.get(f"/runs/{missing}/status?wait=60")).status == 404
    assert waits.statistics().current_buffer_used == 0


@pytest.mark.slow
async def test_list_has_all_runs_whatever_their_input(client):
    runs = [await trigger(client, "open", {"Args": ["x" * 6000]}) for _ in range(200)]
    listed = (await client.get(f"/runs/status?id={','.join(runs)}")).json
    assert [each["Id"] for each in listed] == runs
    assert [each["PositionInQueue"] for each in listed] == [None, *range(1, 200)]


@pytest.mark.parametrize(
    ("target", "code", "text"),
    [
        ("/runs/status", 400, "'id' is required"),
        (f"/runs/status?id={','.join([UNKNOWN] * 201)}", 400, "1 to 200 ids"),
        (f"/runs/{UNKNOWN}/status?wait=61", 400, "from 0 to 60"),
        ("/runs/undefined/status", 404, "an id has 16 characters"),
    ],
    ids=["no id", "too many", "too long", "invalid"],
)
async def test_bad_request_names_its_cause(client, target, code, text):
    response = await client.get(target)
    assert (response.status, text in response.body.decode()) == (code, True)
