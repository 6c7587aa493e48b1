"""Request ids and traces: parsing, response headers, log messages, and propagation to runs."""

from __future__ import annotations

from collections.abc import Mapping

import pytest
import structlog.testing
import trio.testing

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.eventlog.events.definitions import EnvironmentVariable, Overrides
from slimjobs.http.middleware.tracing import Trace, trace_of
from slimjobs.http.routes.table import UNMATCHED
from tests.http.support.client import Client
from tests.http.support.memory_service import MemoryService

TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
PARENT = f"00-{TRACE}-{SPAN}-01"
TRACE_VARIABLES = EnvironmentVariable("TRACEPARENT", PARENT)


@pytest.mark.parametrize(
    "parent",
    [
        "",
        PARENT.upper(),
        PARENT[:-1],
        f"{PARENT}-more",
        f"{PARENT}, {PARENT}",
        f"ff-{TRACE}-{SPAN}-01",
        f"00-{'0' * 32}-{SPAN}-01",
        f"00-{TRACE}-{'0' * 16}-01",
        f"00-{TRACE}-{SPAN}-0x",
        f"{PARENT}\n",
    ],
)
def test_invalid_traceparent_is_ignored(parent: str) -> None:
    assert trace_of({b"traceparent": parent.encode(), b"tracestate": b"a=1"}).variables == ()


def test_future_version_is_read_as_00() -> None:
    assert trace_of({b"traceparent": f"cc-{TRACE}-{SPAN}-01-what-is-new".encode()}) == Trace(TRACE, (TRACE_VARIABLES,))


@pytest.mark.parametrize(
    ("state", "kept"), [(b"a=1, b=2", True), (b"", False), (b"a" * 513, False), (b"a=\xff", False), (b"a=\0", False)]
)
def test_valid_tracestate_is_propagated(state: bytes, kept: bool) -> None:
    names = [each.name for each in trace_of({b"traceparent": PARENT.encode(), b"tracestate": state}).variables]
    assert names == ["TRACEPARENT", "TRACESTATE"][: 1 + kept]


@pytest.mark.parametrize(
    ("headers", "named"),
    [
        ({"x-request-id": "order-7/a", "traceparent": PARENT}, "order-7/a"),
        ({"x-request-id": "two words", "traceparent": PARENT}, TRACE),
        ({"x-request-id": "x" * 129, "traceparent": PARENT}, TRACE),
    ],
)
@pytest.mark.parametrize("chunked", [False, True])
async def test_request_id_comes_from_caller(
    internal_client: Client, headers: Mapping[str, str], named: str, chunked: bool
) -> None:
    with structlog.testing.capture_logs() as logged:
        responded = await internal_client.post("/job/fibonacci", headers=headers, chunked=chunked)
        await trio.testing.wait_all_tasks_blocked()
    [line] = [line for line in logged if line["event"] == "request"]
    assert responded.headers["x-request-id"] == line["request"] == named
    assert line["traceparent"] == PARENT


async def test_generated_request_ids_are_unique(internal_client: Client) -> None:
    responses = [
        await send("/job/fibonacci")
        for send in (internal_client.get, internal_client.post, internal_client.get, internal_client.post)
    ]
    assert len({response.headers["x-request-id"] for response in responses}) == len(responses)


async def test_request_log_has_caller_route_and_status(external_client: Client) -> None:
    with structlog.testing.capture_logs() as logged:
        for target in ("/job/fibonacci", "/job/fibonacci/a/b", "/jobs"):
            await external_client.post(target, [{"Name": "fibonacci"}] if target == "/jobs" else {})
        await external_client.get("/job/private")
        await external_client.get("/nowhere")
        await trio.testing.wait_all_tasks_blocked()
    lines = [line for line in logged if line["event"] == "request"]
    assert [(line["route"], line["status"], line["index"], line["log_level"]) for line in lines] == [
        ("/job/{name}", 202, 1, "debug"),
        ("/job/{name}/{id}", 202, 2, "debug"),
        ("/jobs", 202, 3, "debug"),
        ("/job/{name}", 403, 3, "info"),
        (UNMATCHED, 404, 3, "info"),
    ]
    assert {line["caller"] for line in lines} == {"external"}
    assert all(line["milliseconds"] >= 0 for line in lines)


@pytest.mark.parametrize("chunked", [False, True])
async def test_runs_inherit_the_trace(external_client: Client, service: MemoryService, chunked: bool) -> None:
    headers = {"traceparent": PARENT}
    own = [{"name": "TRACEPARENT", "value": "mine"}]
    other = [{"name": "A", "value": "1"}]
    lines = [{"Name": "fibonacci"}, {"Name": "fibonacci", "Environments": own}]
    await external_client.post("/job/fibonacci", headers=headers, chunked=chunked)
    await external_client.post("/job/fibonacci", {"Environments": other}, headers=headers, chunked=chunked)
    await external_client.post("/jobs", lines, headers=headers, chunked=chunked)
    await external_client.post("/job/fibonacci", chunked=chunked)
    assert [run.overrides.environments for run in triggered(service)] == [
        (TRACE_VARIABLES,),
        (EnvironmentVariable("A", "1"), TRACE_VARIABLES),
        (TRACE_VARIABLES,),
        (EnvironmentVariable("TRACEPARENT", "mine"),),
        None,
    ]
    assert triggered(service)[-1].overrides == Overrides()


async def test_trace_size_in_batch_is_bounded(internal_client: Client, service: MemoryService) -> None:
    headers = {"traceparent": PARENT, "tracestate": "a=" + "1" * 500}
    for runs in (100, 1000):
        assert (await internal_client.post("/jobs", [{"Name": "fibonacci"}] * runs, headers=headers)).status == 202
    lengths = [len(run.overrides.environments or ()) for run in triggered(service)]
    assert lengths == [2] * 100 + [0] * 1000


@pytest.mark.parametrize("target", ["/job/fibonacci", "/jobs"])
async def test_idempotency_key_ignores_trace(internal_client: Client, service: MemoryService, target: str) -> None:
    body = [{"Name": "fibonacci"}] if target == "/jobs" else {}
    for parent in (PARENT, PARENT.replace("b7", "b8"), ""):
        await internal_client.post(target, body, headers={"idempotency-key": "k", "traceparent": parent})
    assert len({command.key for command in service.commands if isinstance(command, Trigger)}) == 1


def triggered(service: MemoryService) -> list[RunRequest]:
    return [run for command in service.commands if isinstance(command, Trigger) for run in command.runs]
