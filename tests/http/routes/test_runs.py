"""REST as a client sees it: a real socket and the real server, in front of a node in memory."""

from __future__ import annotations

import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from ipaddress import ip_network
from typing import get_args

import pytest
import structlog.testing
import trio
import trio.testing

from slimjobs.core.configuration.settings.host import Environment
from slimjobs.core.configuration.settings.settings import read_settings
from slimjobs.core.decide import errors
from slimjobs.core.decide.commands import DeleteRun, Trigger
from slimjobs.core.machine.requests.queries import ListRuns, Query, ShowRun
from slimjobs.core.node.service import Reply
from slimjobs.core.ports import OutputUnavailable
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import MAX_CONCURRENT_VIEWS, ApiSettings, api_settings
from slimjobs.http.framework import BODY_SECONDS
from slimjobs.http.problems import PROBLEM_TYPES
from slimjobs.http.routes.parameters import MAX_UNKNOWN
from slimjobs.http.routes.runs.output_responses import IDLE_SECONDS
from slimjobs.http.routes.triggers.trigger_bodies import MAX_BATCH
from slimjobs.http.server import ConnectionLimits
from slimjobs.http.server.budgets import BODY_BUDGET_BYTES
from slimjobs.projections.views import RunStatus
from tests.http.support.client import LOOPBACK, Client, Response, exchange, running, unshared, until_closed
from tests.http.support.memory_service import MemoryService
from tests.timing import until

UNKNOWN = "a" * 16

REFERENCE = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"key": "k", "name": "s"}}}
MASKED = [{"name": "LEVEL"}, {"name": "TOKEN"}]
"""The variables as external callers see them. The name of a secret is not secret."""


def last_trigger(service: MemoryService) -> Trigger:
    command = service.commands[-1]
    assert isinstance(command, Trigger)
    return command


def is_problem(response: Response, status: int, path: str) -> bool:
    """Whether a response is a complete problem document (RFC 9457)."""
    document = response.json
    return (
        response.status == status == document["status"]
        and response.headers["content-type"] == "application/problem+json"
        and {"type", "title", "detail"} <= set(document)
        and document["instance"] == path
        and "x-slimfaas-index" in response.headers
    )


# Triggers -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_trigger_returns_id_and_location(service: MemoryService, internal_client: Client, chunked: bool) -> None:
    response = await internal_client.post("/job/Fibonacci/a/b%20c?x=y", {"Args": ["42"]}, chunked=chunked)
    assert response.status == 202
    assert re.fullmatch(r"[a-z2-7]{16}", response.json["Id"])
    assert response.headers["location"] == f"/job/fibonacci/{response.json['Id']}"
    assert response.headers["x-slimfaas-index"] == "1"
    [run] = last_trigger(service).runs
    assert (run.job, run.path, run.overrides) == ("fibonacci", "a/b c", Overrides(args=("42",)))
    assert run.run == parse_run_id(response.json["Id"])
    assert last_trigger(service).internal
    assert (await internal_client.get(response.headers["location"])).json["Path"] == "a/b c"


@pytest.mark.parametrize("target", ["/job/fibonacci", "/job/fibonacci/"])
async def test_trigger_needs_no_body(service: MemoryService, internal_client: Client, target: str) -> None:
    for chunked in (False, True):
        assert (await internal_client.post(target, chunked=chunked)).status == 202
        [run] = last_trigger(service).runs
        assert (run.path, run.overrides) == ("", Overrides())


@pytest.mark.parametrize(
    "content_type", ["application/x-www-form-urlencoded", "text/plain", "multipart/form-data; boundary=x", "nonsense"]
)
async def test_content_type_is_ignored(service: MemoryService, internal_client: Client, content_type: str) -> None:
    for chunked in (False, True):
        headers = {"content-type": content_type}
        assert (
            await internal_client.post("/job/fibonacci", {"Args": ["42"]}, chunked=chunked, headers=headers)
        ).status == 202
        assert last_trigger(service).runs[0].overrides.args == ("42",)


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_invalid_body_lists_errors_and_enqueues_nothing(
    service: MemoryService, internal_client: Client, chunked: bool
) -> None:
    response = await internal_client.post("/job/fibonacci", {"Args": "42", "Imag": ""}, chunked=chunked)
    assert is_problem(response, 400, "/job/fibonacci")
    assert [error["pointer"] for error in response.json["errors"]] == ["/Imag", "/Args"]
    assert not service.enqueued


@pytest.mark.parametrize("target", ["/job/_ab", "/job/%2e%2e", "/job/-abc", "/job/" + "x" * 53, "/job/f%00o"])
async def test_invalid_job_name_is_400(internal_client: Client, target: str) -> None:
    for response in (
        await internal_client.post(target),
        await internal_client.post(target, chunked=True),
        await internal_client.get(target),
    ):
        assert response.status == 400
        assert "1 to 52 characters" in response.json["detail"]


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_trigger_path_may_have_line_breaks(
    service: MemoryService, internal_client: Client, chunked: bool
) -> None:
    assert (await internal_client.post("/job/fibonacci/a%0Ab/logs", chunked=chunked)).status == 202
    assert last_trigger(service).runs[0].path == "a\nb/logs"
    assert "POST" in (await internal_client.request("OPTIONS", "/job/fibonacci/a%0Ab/logs")).headers["allow"]


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_trigger_path_with_double_slashes(service: MemoryService, internal_client: Client, chunked: bool) -> None:
    for target, path in (("/job/fibonacci/a//b/", "a//b/"), ("//job/fibonacci", "")):
        async with (
            await internal_client.connect() as stream
        ):  # not through `internal_client`: the document cannot list such paths
            assert (await exchange(stream, "POST", target, chunked=chunked)).status == 202
        assert last_trigger(service).runs[0].path == path
    for target in ("/job/fibonacci//a", "/job//fibonacci"):
        assert (await internal_client.post(target, chunked=chunked)).status == 404


async def test_invalid_trigger_path_is_400(internal_client: Client) -> None:
    for target in ("/job/fibonacci/a%00b", "/job/fibonacci/%ff", "/job/fibonacci/" + "x" * 5000):
        assert (await internal_client.post(target)).status == 400


@pytest.mark.parametrize("chunked", [False, True], ids=["announced", "chunked"])
async def test_oversized_body_is_413(service: MemoryService, chunked: bool) -> None:
    settings = ApiSettings(trusted_networks=LOOPBACK, max_body_bytes=1000, max_batch_bytes=2000)
    async with running(service, settings) as client:
        for target, limit in (("/job/fibonacci", 1000), ("/jobs", 2000)):
            for length in (limit + 1, 10 * limit):
                response = await client.post(target, b" " * length, chunked=chunked)
                assert is_problem(response, 413, target)
        assert (await client.post("/job/fibonacci", b" " * 1000, chunked=chunked)).status == 202
        assert (await client.post("/jobs", b"[]".rjust(2000), chunked=chunked)).status == 400


async def test_stalled_body_is_408(service: MemoryService, clock: trio.abc.Clock) -> None:
    async with running(service, ApiSettings(trusted_networks=LOOPBACK)) as client:
        for framing in (b"content-length: 10", b"transfer-encoding: chunked"):
            async with await client.connect() as stream:
                await stream.send_all(b"POST /job/fibonacci HTTP/1.1\r\nhost: x\r\n" + framing + b"\r\n\r\n")
                begun = trio.current_time()
                assert (await stream.receive_some()).startswith(b"HTTP/1.1 408 ")
                assert trio.current_time() - begun == pytest.approx(BODY_SECONDS, abs=0.5)
    assert not service.enqueued


LONG = 1024 * 1024
LONG_BATCH = b'[{"Name": "fib"}]'.ljust(LONG)


@asynccontextmanager
async def unfinished(client: Client, what: str = "POST /jobs") -> AsyncIterator[list[bytes]]:
    """As many long bodies as the budget allows, each without its last byte. Yields the starts of their responses."""
    responses = []

    async def begin() -> None:
        async with await client.connect() as stream:
            await stream.send_all(f"{what} HTTP/1.1\r\nhost: x\r\ncontent-length: {LONG}\r\n\r\n".encode())
            await stream.send_all(b" " * (LONG - 1))
            responses.append(await stream.receive_some(12))
            await trio.sleep_forever()

    async with trio.open_nursery() as nursery:
        for _ in range(BODY_BUDGET_BYTES // LONG):
            nursery.start_soon(begin)
        await trio.testing.wait_all_tasks_blocked(0.05)
        yield responses
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("chunked", [False, True])
@pytest.mark.parametrize("stalled", ["POST /jobs", "POST /job-schedules/fibonacci"])
async def test_stalled_large_bodies_do_not_block_others(service, stalled, chunked) -> None:
    settings = ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),), max_body_bytes=LONG)
    async with running(service, settings) as client, unfinished(client, stalled) as responses:
        assert (await client.post("/job/fibonacci", b"{}", chunked=chunked)).status == 202
        assert responses == []
        assert (await client.post("/jobs", LONG_BATCH[: LONG // 16], chunked=chunked)).status == 202
        await trio.testing.wait_all_tasks_blocked(0.02)
        assert responses == [b"HTTP/1.1 503"]


async def test_external_bodies_have_a_separate_budget(service: MemoryService) -> None:
    async with running(service, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as client:
        external = Client(client.port, client.stop, address="127.0.0.2")
        async with unfinished(external) as responses:
            assert (await client.post("/jobs", LONG_BATCH)).status == 202
            assert responses == []


class BlockingService(MemoryService):
    """Blocks queries until `unblocked` is set."""

    def __init__(self) -> None:
        super().__init__()
        self.unblocked, self.waiting = trio.Event(), 0

    async def query(self, query: Query, stale: bool = False) -> Reply:
        self.waiting += 1
        await self.unblocked.wait()
        return await super().query(query, stale)


# Without a limit, a thousand concurrent lists take half a gigabyte and cost a leader its leadership.
@pytest.mark.parametrize("target", ["/job/fibonacci", "/jobs/status", f"/job/fibonacci/{UNKNOWN}"])
async def test_view_limit_is_per_caller_kind(target: str) -> None:
    service, statuses = BlockingService(), list[int]()

    async def list_runs(client: Client) -> None:
        statuses.append((await client.get(target, unshared())).status)

    async with running(service, ApiSettings(trusted_networks=(ip_network("127.0.0.1/32"),))) as client:
        external = Client(client.port, client.stop, address="127.0.0.2")
        async with trio.open_nursery() as nursery:
            for each in (client, external) * (MAX_CONCURRENT_VIEWS + 5):
                nursery.start_soon(list_runs, each)
            await trio.testing.wait_all_tasks_blocked(0.05)
            assert service.waiting == 2 * MAX_CONCURRENT_VIEWS
            service.unblocked.set()
    assert len(statuses) == 2 * (MAX_CONCURRENT_VIEWS + 5)
    assert 503 not in statuses


async def test_view_queue_times_out(clock: trio.abc.Clock) -> None:
    service = BlockingService()
    async with running(service, ApiSettings(trusted_networks=LOOPBACK)) as client, trio.open_nursery() as nursery:
        for _ in range(MAX_CONCURRENT_VIEWS):
            nursery.start_soon(client.get, "/job/fibonacci", unshared())
        await trio.testing.wait_all_tasks_blocked(0.05)
        refused = await client.get("/job/fibonacci")
        assert is_problem(refused, 503, "/job/fibonacci")
        assert refused.headers["retry-after"] == "1"
        service.unblocked.set()


async def test_stale_reads_do_not_queue_behind_linearizable() -> None:
    service = BlockingService()
    async with running(service, ApiSettings(trusted_networks=LOOPBACK)) as client, trio.open_nursery() as nursery:
        for _ in range(MAX_CONCURRENT_VIEWS + 1):
            nursery.start_soon(client.get, "/job/fibonacci", unshared())
        await trio.testing.wait_all_tasks_blocked(0.05)
        requests = service.waiting
        nursery.start_soon(client.get, "/job/fibonacci?consistency=stale")
        await trio.testing.wait_all_tasks_blocked(0.05)
        assert service.waiting == requests + 1
        service.unblocked.set()


async def test_unread_bodies_use_no_budget(service: MemoryService, internal_client: Client) -> None:
    service.gate = trio.Event()
    async with unfinished(internal_client, f"DELETE /job/fibonacci/{UNKNOWN}"):
        service.gate = None  # they still wait for the event that was here
        assert (await internal_client.post("/jobs", LONG_BATCH)).status == 202


# Batches ------------------------------------------------------------------------------------------------------------


async def assert_commands_settle_at(service: MemoryService, count: int) -> None:
    await until(lambda: len(service.commands) >= count)  # a large batch is read in a thread
    await trio.testing.wait_all_tasks_blocked(0.05)
    assert len(service.commands) == count


# Ten thousand runs block the event loop for 100 ms, without heartbeats; a dozen such batches would depose a leader.
async def test_large_batch_does_not_block_the_event_loop(service: MemoryService, internal_client: Client) -> None:
    body = json.dumps([{"Name": "fib", "Args": ["42"]}] * MAX_BATCH).encode()
    async with await internal_client.connect() as stream:
        await stream.send_all(b"POST /jobs HTTP/1.1\r\nhost: x\r\ncontent-length: %d\r\n\r\n" % len(body))
        await stream.send_all(body[:-1])
        await trio.testing.wait_all_tasks_blocked(0.05)
        await stream.send_all(body[-1:])
        passes = 0
        while not service.commands:
            passes += 1
            await trio.lowlevel.checkpoint()
    assert passes > 50  # a dozen bring its last byte here


@pytest.mark.parametrize("not_ready", ["", "this node is catching up"])
async def test_large_batches_are_serialized(service: MemoryService, internal_client: Client, not_ready: str) -> None:
    service.gate, service.not_ready, service.leads = trio.Event(), not_ready, not not_ready
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(internal_client.post, "/jobs", LONG_BATCH)
        await assert_commands_settle_at(service, 1)
        nursery.start_soon(internal_client.post, "/jobs", [{"Name": "fib"}])
        await assert_commands_settle_at(service, 2)
        service.gate.set()
    assert len(service.commands) == 4


@pytest.mark.parametrize(("leads", "not_ready"), [(False, "no leader is known"), (True, "the disk accepts no writes")])
async def test_large_batches_do_not_queue_without_leader(
    service: MemoryService, internal_client: Client, leads: bool, not_ready: str
) -> None:
    service.gate, without_leader = (first := trio.Event()), trio.Event()
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(internal_client.post, "/jobs", LONG_BATCH)
        await assert_commands_settle_at(service, 1)
        service.gate, service.not_ready = without_leader, not_ready
        service.leads = service.knows_leader = leads
        first.set()
        nursery.start_soon(internal_client.post, "/jobs", LONG_BATCH)
        await assert_commands_settle_at(service, 4)
        without_leader.set()


async def test_large_batch_queue_times_out(
    service: MemoryService, internal_client: Client, clock: trio.abc.Clock
) -> None:
    service.gate = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(internal_client.post, "/jobs", LONG_BATCH)
        await assert_commands_settle_at(service, 1)
        refused = await internal_client.post("/jobs", LONG_BATCH)
        assert is_problem(refused, 503, "/jobs")
        assert refused.headers["retry-after"] == "1"
        service.gate.set()


@pytest.mark.parametrize("chunked", [False, True], ids=["short", "chunked"])
async def test_batch_is_one_command_and_keeps_its_format(
    service: MemoryService, internal_client: Client, chunked: bool
) -> None:
    array = await internal_client.post(
        "/jobs", [{"Name": "Fibonacci", "Args": ["1"]}, {"Name": "other"}], chunked=chunked
    )
    assert (array.status, array.headers["content-type"]) == (202, "application/json")
    assert [result["Name"] for result in array.json] == ["fibonacci", "other"]
    assert [(run.job, run.pointer) for run in last_trigger(service).runs] == [("fibonacci", "/0"), ("other", "/1")]
    assert [parse_run_id(result["Id"]) for result in array.json] == [run.run for run in last_trigger(service).runs]
    lines = await internal_client.post("/jobs", b'{"Name": "fibonacci"}\n\n{"Name": "other"}\n', chunked=chunked)
    assert (lines.status, lines.headers["content-type"]) == (202, "application/x-ndjson")
    assert [line.count(b'"Id"') for line in lines.body.splitlines()] == [1, 1]
    assert len(service.commands) == 2


async def test_batch_with_invalid_lines_is_rejected_whole(service: MemoryService, internal_client: Client) -> None:
    response = await internal_client.post("/jobs", b'{"Name": "fibonacci"}\n\n{"Name": "-"}\n{')
    assert is_problem(response, 400, "/jobs")
    assert [(error["pointer"], error["line"]) for error in response.json["errors"]] == [("/1/Name", 3), ("/2", 4)]
    assert not service.enqueued


async def test_batch_refusal_has_line_numbers(service: MemoryService, internal_client: Client) -> None:
    service.refusal = errors.Invalid((errors.FieldError("/1/Image", "not allowed"),))
    response = await internal_client.post("/jobs", b'{"Name": "fibonacci"}\n\n{"Name": "other", "Image": "x"}')
    assert response.json["errors"] == [{"pointer": "/1/Image", "detail": "not allowed", "line": 3}]


# Idempotency --------------------------------------------------------------------------------------------------------


async def digests(service: MemoryService, client: Client, target: str, body: bytes, key: str) -> tuple[bytes, bytes]:
    assert (await client.post(target, body, headers={"idempotency-key": key})).status == 202
    used = last_trigger(service).key
    assert used is not None
    return used.key, used.body


async def test_idempotency_key_scope_and_digest(service: MemoryService, internal_client: Client) -> None:
    target = "/job/fibonacci"
    key, body = await digests(service, internal_client, target, b'{"Args": ["1"], "BackoffLimit": 2}', "k")
    assert (len(key), len(body)) == (16, 16)
    assert await digests(service, internal_client, "/job/Fibonacci", b'{ "backoffLimit":2,"args":["1"]}', "k") == (
        key,
        body,
    )
    other_key, same_body = await digests(service, internal_client, target, b'{"Args": ["1"], "BackoffLimit": 2}', "K")
    assert other_key != key
    assert same_body == body
    assert (await digests(service, internal_client, target + "/path", b'{"Args": ["1"], "BackoffLimit": 2}', "k"))[
        0
    ] != key
    assert (await digests(service, internal_client, target, b"", "k")) != (key, body)
    async with running(service, ApiSettings()) as external_client:
        assert (await digests(service, external_client, target, b'{"Args": ["1"], "BackoffLimit": 2}', "k"))[0] != key


async def test_replayed_response_has_header(service: MemoryService, internal_client: Client) -> None:
    assert "idempotent-replayed" not in (await internal_client.post("/job/fibonacci")).headers
    service.replayed = True
    assert (await internal_client.post("/job/fibonacci")).headers["idempotent-replayed"] == "true"
    assert (await internal_client.post("/jobs", [{"Name": "fib"}])).headers["idempotent-replayed"] == "true"


@pytest.mark.parametrize("key", ["", "a b", "x" * 256, "\u00e9"], ids=ascii)
async def test_invalid_idempotency_key_is_400(service: MemoryService, internal_client: Client, key: str) -> None:
    for chunked in (False, True):
        for target, body in (("/job/fibonacci", b""), ("/jobs", b'[{"Name":"fib"}]')):
            response = await internal_client.post(target, body, chunked=chunked, headers={"idempotency-key": key})
            assert is_problem(response, 400, target)
    assert not service.enqueued


# Refusals -----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("refusal", "status", "retry_after"),
    [
        (errors.Invalid((errors.FieldError("/Image", "not allowed"),)), 400, None),
        (errors.Forbidden("not for you", (errors.FieldError("/Environments/0", "no"),)), 403, None),
        (errors.KeyReused(), 422, None),
        (errors.QueueFull("full", 7), 429, "7"),
        (errors.TooManyKeys(10), 429, "60"),
        (errors.Unavailable(), 503, "1"),
        (errors.DiskFull(), 507, "5"),
    ],
    ids=lambda value: type(value).__name__ if isinstance(value, errors.Refusal) else None,
)
async def test_refusal_maps_to_status(
    service: MemoryService, internal_client: Client, refusal: errors.Refusal, status: int, retry_after: str | None
) -> None:
    service.refusal = refusal
    for chunked in (False, True):
        response = await internal_client.post("/job/fibonacci", chunked=chunked)
        assert is_problem(response, status, "/job/fibonacci")
        assert response.headers.get("retry-after") == retry_after
        assert response.json["detail"] == refusal.detail
        problems = refusal.problems if isinstance(refusal, errors.Invalid | errors.Forbidden) else ()
        assert response.json.get("errors", []) == [{"pointer": p.pointer, "detail": p.detail} for p in problems]


async def test_unknown_outcome_has_location(service: MemoryService, internal_client: Client) -> None:
    service.refusal = errors.OutcomeUnknown()
    response = await internal_client.post("/job/fibonacci")
    assert is_problem(response, 504, "/job/fibonacci")
    assert parse_run_id(response.json["Id"]) == last_trigger(service).runs[0].run
    assert response.headers["location"] == response.json["Location"] == f"/job/fibonacci/{response.json['Id']}"
    for names in (["fib", "fob"], ["fib"]):
        batch = await internal_client.post("/jobs", [{"Name": name} for name in names])
        assert is_problem(batch, 504, "/jobs")
        assert [parse_run_id(each) for each in batch.json["Ids"]] == [run.run for run in last_trigger(service).runs]
        expected = [f"/job/{name}/{run}" for name, run in zip(names, batch.json["Ids"], strict=True)]
        assert batch.json["Locations"] == expected


async def test_unknown_outcome_of_replay_has_original_ids(service: MemoryService, internal_client: Client) -> None:
    first = [parse_run_id(message * 16) for message in "ab"]
    one, other = (run for run in first if run is not None)
    service.refusal = errors.OutcomeUnknown((one,))
    response = await internal_client.post("/job/fibonacci", headers={"idempotency-key": "k"})
    assert response.headers["location"] == "/job/fibonacci/" + "a" * 16
    service.refusal = errors.OutcomeUnknown((one, other))
    batch = await internal_client.post("/jobs", [{"Name": "fib"}, {"Name": "fob"}], headers={"idempotency-key": "k"})
    assert batch.json["Locations"] == ["/job/fib/" + "a" * 16, "/job/fob/" + "b" * 16]


async def test_unknown_outcome_of_delete_has_id(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    service.refusal = errors.OutcomeUnknown()
    response = await internal_client.delete(location)
    assert is_problem(response, 504, location)
    assert response.headers["location"] == response.json["Location"] == location
    assert "Delete it again" in response.json["detail"]


def test_every_refusal_has_a_status() -> None:
    assert set(PROBLEM_TYPES) == set(get_args(errors.Refusal))
    assert len({kind.slug for kind in PROBLEM_TYPES.values()}) == len(PROBLEM_TYPES)


# Lists and runs -----------------------------------------------------------------------------------------------------


async def test_list_has_slimfaas_fields(service: MemoryService, internal_client: Client) -> None:
    run = (await internal_client.post("/job/fibonacci")).json["Id"]
    [row] = (await internal_client.get("/job/fibonacci")).json
    assert row == {
        "Id": run,
        "Name": f"fibonacci-slimfaas-job-{run}",
        "Status": "Queued",
        "PositionInQueue": 1,
        "InQueueTimestamp": 1,
        "StartTimestamp": -1,
        "FinishTimestamp": -1,
        "Reason": "",
        "Attempts": 0,
    }
    assert (await internal_client.get("/job/nobody")).json == []


async def test_list_pagination(service: MemoryService, internal_client: Client) -> None:
    ids = [(await internal_client.post("/job/fibonacci")).json["Id"] for _ in range(5)]
    target, seen = "/job/fibonacci?limit=2&status=queued", []
    while target:
        page = await internal_client.get(target)
        seen += [row["Id"] for row in page.json]
        link = re.fullmatch(r'<(.*)>; rel="next"', page.headers.get("link", ""))
        target = link[1] if link else ""
    assert seen == ids
    last = service.queries[-1]
    assert isinstance(last, ListRuns)
    assert (last.status, last.limit, last.cursor) == (RunStatus.QUEUED, 2, "4")


@pytest.mark.parametrize(
    ("target", "wrong"),
    [
        ("/job/fibonacci?status=Queue", ["one of Queued, "]),
        ("/job/fibonacci?limit=0", ["a whole number from 1 to 1000"]),
        ("/job/fibonacci?limit=1001", ["a whole number from 1 to 1000"]),
        ("/job/fibonacci?limit=x&status=y", ["'status'", "'limit'"]),
        ("/job/fibonacci?limit=%ff", ["'limit'"]),
        ("/job/fibonacci?consistency=stall", ["must be linearizable or stale, not 'stall'"]),
        ("/job/fibonacci?limt=1&_=2", ["unknown parameter 'limt'; did you mean 'limit'?", "unknown parameter '_'"]),
        ("/job/fibonacci?wait=1", ["unknown parameter 'wait'"]),
        ("/job/fibonacci?status=Queued&status=Running", ["the parameter 'status' is given twice"]),
        ("/jobs/status?Consistency=stale", ["did you mean 'consistency'?"]),
        ("/cluster?consistency=strong", ["must be linearizable or stale, not 'strong'"]),
        (f"/job/fibonacci/{UNKNOWN}?wait=", ["a number of seconds from 0 to 60"]),
        (f"/job/fibonacci/{UNKNOWN}?wait=61", ["a number of seconds from 0 to 60"]),
        (f"/job/fibonacci/{UNKNOWN}?wait=nan", ["a number of seconds from 0 to 60"]),
        (f"/job/fibonacci/{UNKNOWN}/logs?follow=maybe&tail=-1&attempt=0", ["true or false", "'tail'", "'attempt'"]),
    ],
)
async def test_invalid_parameters_are_reported_together(internal_client: Client, target: str, wrong: list[str]) -> None:
    response = await internal_client.get(target)
    assert is_problem(response, 400, target.partition("?")[0])
    assert len(response.json["errors"]) == len(wrong)
    assert all(part in error["detail"] for part, error in zip(wrong, response.json["errors"], strict=True))


async def test_unknown_parameter_errors_are_bounded(internal_client: Client) -> None:
    response = await internal_client.get("/job/fibonacci?" + "&".join(f"p{at}" for at in range(1000)))
    assert len(response.json["errors"]) == MAX_UNKNOWN


async def test_delete_rejects_parameters(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    assert is_problem(await internal_client.delete(location + "?dry-run=true"), 400, location)
    assert len(service.enqueued) == 1


async def test_internal_caller_sees_all_run_details(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    shown = (await internal_client.get(location + "?wait=1.5")).json
    assert (shown["Job"], shown["Status"], shown["Why"], shown["Events"]) == ("fibonacci", "Queued", [], [])
    assert shown["Definition"]["Environments"] == [
        {"name": "LEVEL", "value": "debug"},
        REFERENCE,
    ]
    waited, requests = service.queries[-2:]
    assert isinstance(waited, ShowRun)
    assert isinstance(requests, ShowRun)
    assert (waited.wait_seconds, requests.wait_seconds) == (1.5, 0.0)


async def test_unknown_run_is_404(internal_client: Client) -> None:
    for target in (f"/job/fibonacci/{UNKNOWN}", f"/job/fibonacci/{UNKNOWN}/logs"):
        response = await internal_client.get(target)
        assert is_problem(response, 404, target)
        assert "deleted at 1" in response.json["detail"]


@pytest.mark.parametrize("text", ["x", "A" * 16, "0" * 16, "\u00e9" * 16, "a" * 17])
async def test_invalid_run_id_is_404(internal_client: Client, text: str) -> None:
    target = "/job/fibonacci/" + "".join(f"%{byte:02x}" for byte in text.encode())
    for response in (
        await internal_client.get(target),
        await internal_client.delete(target),
        await internal_client.get(target + "/logs"),
    ):
        assert response.status == 404
        assert "16 characters" in response.json["detail"]


async def test_delete_is_200_then_404(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    assert (await internal_client.delete(location)).status == 200
    command = service.commands[-1]
    assert isinstance(command, DeleteRun)
    assert command.internal
    assert (await internal_client.delete(location)).status == 404
    service.promised = False
    assert (
        await internal_client.delete((await internal_client.post("/job/fibonacci")).headers["location"])
    ).status == 202


# Consistency --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "target", ["/job/fibonacci", "{run}", "{run}?wait=1", "{run}/logs", "/jobs/status", "/cluster"]
)
async def test_reads_are_linearizable_by_default(service: MemoryService, internal_client: Client, target: str) -> None:
    target = target.format(run=(await internal_client.post("/job/fibonacci")).headers["location"])
    text = f"{target}{'&' if '?' in target else '?'}consistency="
    for requests in (target, text + "linearizable", text + "Stale"):
        assert (await internal_client.get(requests)).status == 200
    each = 2 if "wait" in target else 1  # a request that has waited queries a second time
    assert service.stale == [False] * 2 * each + [True] * each
    service.refusal = errors.Unavailable()
    assert is_problem(await internal_client.get(target), 503, target.partition("?")[0])
    assert (await internal_client.get(text + "stale")).status == 200


async def test_next_link_keeps_stale_consistency(internal_client: Client) -> None:
    for _ in range(2):
        await internal_client.post("/job/fibonacci")
    assert (
        "consistency=stale" in (await internal_client.get("/job/fibonacci?limit=1&consistency=stale")).headers["link"]
    )


# Output -------------------------------------------------------------------------------------------------------------


async def test_output_is_unmodified(service: MemoryService, internal_client: Client) -> None:
    service.output_chunks = [b"\xff\x00", b"<script>", b""]
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    response = await internal_client.get(location + "/logs?tail=10&attempt=2")
    assert (response.status, response.body) == (200, b"\xff\x00<script>")
    assert response.headers["content-type"].startswith("text/plain")
    assert response.headers["x-content-type-options"] == "nosniff"
    assert service.output_requests == (2, 10, False)
    service.output_chunks = []
    assert (await internal_client.get(location + "/logs")).body == b""


async def test_missing_output_is_404(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    service.output_missing = "The pod is gone."
    response = await internal_client.get(location + "/logs")
    assert is_problem(response, 404, location + "/logs")
    assert response.json["detail"] == "The pod is gone."
    service.uid = ""
    assert "Queued" in (await internal_client.get(location + "/logs")).json["detail"]


async def test_followed_output_streams_until_disconnect(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    service.gate = trio.Event()
    async with await internal_client.connect() as stream:
        await stream.send_all(f"GET {location}/logs?follow=true HTTP/1.1\r\nhost: x\r\n\r\n".encode())
        received = b""
        while b"two\n" not in received:
            received += await stream.receive_some()
        assert not service.output_ended.is_set()
    with trio.fail_after(5):
        await service.output_ended.wait()
    assert service.output_requests == (None, None, True)


async def test_followed_output_sends_head_before_data(
    service: MemoryService, internal_client: Client, clock: trio.abc.Clock
) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    job, service.output_source = trio.open_memory_channel[bytes](0)
    async with await internal_client.connect() as stream:
        await stream.send_all(f"GET {location}/logs?follow=true HTTP/1.1\r\nhost: x\r\n\r\n".encode())
        with trio.fail_after(IDLE_SECONDS + 0.5):
            assert (await stream.receive_some()).startswith(b"HTTP/1.1 200 ")
        async with job:
            for chunk in (b"one\n", b"two\n"):
                await job.send(chunk)
        assert await until_closed(stream) == b"4\r\none\n\r\n4\r\ntwo\n\r\n0\r\n\r\n"


async def test_output_cut_by_shutdown_is_incomplete(
    service: MemoryService, internal_client: Client, clock: trio.abc.Clock
) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    _job, service.output_source = trio.open_memory_channel[bytes](0)
    async with await internal_client.connect() as stream:
        await stream.send_all(f"GET {location}/logs?follow=true HTTP/1.1\r\nhost: x\r\n\r\n".encode())
        await trio.testing.wait_all_tasks_blocked(0.005)
        internal_client.stop.set()
        shown = await until_closed(stream)
    assert shown.startswith(b"HTTP/1.1 200 ")
    assert shown.endswith(b"\r\n\r\n")
    assert not shown.endswith(b"0\r\n\r\n")


async def test_lost_output_is_aborted_and_logged(service: MemoryService, internal_client: Client) -> None:
    async def lost() -> AsyncIterator[bytes]:
        yield b"one\n"
        raise OutputUnavailable("the runner closed the connection")

    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    service.output_source = lost()
    with structlog.testing.capture_logs() as logged:
        async with await internal_client.connect() as stream:
            await stream.send_all(f"GET {location}/logs?follow=true HTTP/1.1\r\nhost: x\r\n\r\n".encode())
            assert (await until_closed(stream)).endswith(b"\r\n\r\n4\r\none\n\r\n")
    [_who_read, line] = [line for line in logged if line["event"] != "request"]
    assert (line["event"], line["log_level"]) == ("an output was cut off", "info")
    assert line["reason"] == "the runner closed the connection"


async def test_head_of_output_does_not_follow(service: MemoryService, internal_client: Client) -> None:
    location = (await internal_client.post("/job/fibonacci")).headers["location"]
    service.gate = trio.Event()
    assert (await internal_client.request("HEAD", location + "/logs?follow=true")).body == b""
    assert service.output_requests == (None, None, False)


# Visibility ---------------------------------------------------------------------------------------------------------


async def test_private_job_is_403_for_external_caller(service: MemoryService, external_client: Client) -> None:
    responses = {
        "trigger": await external_client.post("/job/private"),
        "bad trigger": await external_client.post("/job/private", b"{"),
        "list": await external_client.get("/job/private"),
        "run": await external_client.get(f"/job/private/{UNKNOWN}"),
        "no run": await external_client.get("/job/private/x"),
        "output": await external_client.get(f"/job/private/{UNKNOWN}/logs"),
        "delete": await external_client.delete(f"/job/private/{UNKNOWN}"),
        "delete none": await external_client.delete("/job/private/x"),
        "batch": await external_client.post("/jobs", [{"Name": "fibonacci"}, {"Name": "private"}]),
    }
    assert {what: response.status for what, response in responses.items()} == dict.fromkeys(responses, 403)


async def test_public_job_hides_values_from_external_caller(service: MemoryService, external_client: Client) -> None:
    location = (await external_client.post("/job/fibonacci")).headers["location"]
    assert not last_trigger(service).internal
    shown = (await external_client.get(location)).json["Definition"]
    assert shown["Environments"] == MASKED
    assert shown["PodTemplate"] is None
    status = (await external_client.get("/jobs/status")).json
    assert status["Problems"] == []
    assert status["Definitions"][0]["Definition"]["Environments"] == MASKED


async def test_untrusted_forwarded_request_is_external(service: MemoryService, internal_client: Client) -> None:
    assert (await internal_client.post("/job/private")).status == 202
    assert (await internal_client.post("/job/private", headers={"x-forwarded-for": "127.0.0.1"})).status == 403


async def test_external_rate_limit(service: MemoryService) -> None:
    async with running(service, ApiSettings(external_requests_per_second=0.001)) as client:
        assert (await client.get("/jobs/status")).status == 200
        response = await client.post("/job/fibonacci")
        assert is_problem(response, 429, "/job/fibonacci")
        assert response.headers["retry-after"] == "1"
        assert (await client.get("/health")).status == 200


async def test_body_budget_fits_the_largest_body(service: MemoryService) -> None:
    long = 2 * BODY_BUDGET_BYTES
    async with running(service, ApiSettings(trusted_networks=LOOPBACK, max_batch_bytes=long)) as client:
        assert (await client.post("/jobs", b'[{"Name": "fib"}]'.ljust(long))).status == 202


# The rest -----------------------------------------------------------------------------------------------------------


async def test_status_shows_every_definition(internal_client: Client) -> None:
    status = (await internal_client.get("/jobs/status")).json
    [definition] = status["Definitions"]
    assert (definition["Name"], definition["Source"], definition["Queued"]) == ("fibonacci", "Configuration", 1)
    assert status["Problems"] == ["something of 'private' is wrong"]


async def test_health_and_readiness(service: MemoryService, internal_client: Client) -> None:
    assert (await internal_client.get("/health")).status == 200
    assert (await internal_client.get("/ready")).status == 200
    service.not_ready = "no leader is known"
    assert (await internal_client.get("/health?probe=kubelet")).status == 200
    response = await internal_client.get("/ready?probe=kubelet")
    assert is_problem(response, 503, "/ready")
    assert response.json["detail"] == "This node is not ready: no leader is known."
    assert response.headers["retry-after"] == "1"


@pytest.mark.parametrize(
    ("method", "target", "allowed"),
    [
        ("PUT", "/job/fibonacci", "GET, HEAD, OPTIONS, POST"),
        ("PATCH", f"/job/fibonacci/{UNKNOWN}", "DELETE, GET, HEAD, OPTIONS, POST"),
        ("DELETE", "/job/fibonacci/a/b", "OPTIONS, POST"),
        ("GET", "/jobs", "OPTIONS, POST"),
        ("POST", "/jobs/status", "GET, HEAD, OPTIONS"),
        ("POST", "/cluster", "GET, HEAD, OPTIONS"),
        ("GET", "/cluster/transfer", "OPTIONS, POST"),
        ("PUT", "/cluster/members/a", "DELETE, OPTIONS"),
        ("BREW", "/health", "GET, HEAD, OPTIONS"),
    ],
)
async def test_wrong_method_is_405_with_allow(internal_client: Client, method: str, target: str, allowed: str) -> None:
    response = await internal_client.request(method, target)
    assert is_problem(response, 405, target)
    assert response.headers["allow"] == allowed


async def test_options_and_head_work(internal_client: Client) -> None:
    options = await internal_client.request("OPTIONS", "/job/fibonacci")
    assert options.status == 204
    assert set(options.headers["allow"].split(", ")) == {"GET", "HEAD", "OPTIONS", "POST"}
    assert "x-slimfaas-index" in options.headers
    head = await internal_client.request("HEAD", "/jobs/status")
    assert (head.status, head.body) == (200, b"")
    assert head.headers["content-length"] == str(len((await internal_client.get("/jobs/status")).body))


@pytest.mark.parametrize("target", ["/nowhere", "/job", "/job/", "/jobs//", "/job//x", "/%00", "/%ff", "*"])
async def test_unknown_route_is_404(internal_client: Client, target: str) -> None:
    response = await internal_client.get(target)
    assert response.status == 404
    assert response.headers["content-type"] == "application/problem+json"


async def test_internal_error_is_500_without_details(
    service: MemoryService, internal_client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def broken(_: object) -> None:
        raise RuntimeError("a secret")

    monkeypatch.setattr(service, "command", broken)
    monkeypatch.setattr(service, "query", broken)
    for response in (
        await internal_client.post("/job/fibonacci"),
        await internal_client.post("/job/fibonacci", chunked=True),
        await internal_client.get("/job/fibonacci"),
    ):
        assert is_problem(response, 500, "/job/fibonacci")
        assert b"secret" not in response.body


def test_api_settings_follow_node_settings() -> None:
    environment = {"SlimFaas__Orchestrator": "Process", "SlimFaas__MaxConnections": "500"}
    settings = read_settings(environment, {}, Environment("host")).settings
    assert settings is not None
    connections = ConnectionLimits(total=500)
    expected = ApiSettings(
        trusted_networks=None,
        names=frozenset({"host"}),
        connections=connections,
        orchestrator=settings.orchestrator,
    )
    assert api_settings(settings) == expected
