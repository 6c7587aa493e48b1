"""Request ids and traces: what is accepted, what is answered and logged, and what reaches the runs."""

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
GOES_ON = EnvironmentVariable("TRACEPARENT", PARENT)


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
def test_what_is_no_trace_is_as_good_as_none(parent: str) -> None:
    assert trace_of({b"traceparent": parent.encode(), b"tracestate": b"a=1"}).variables == ()


def test_a_later_version_is_read_as_the_known_one() -> None:
    assert trace_of({b"traceparent": f"cc-{TRACE}-{SPAN}-01-what-is-new".encode()}) == Trace(TRACE, (GOES_ON,))


@pytest.mark.parametrize(
    ("state", "kept"), [(b"a=1, b=2", True), (b"", False), (b"a" * 513, False), (b"a=\xff", False), (b"a=\0", False)]
)
def test_the_state_of_a_trace_goes_with_it_if_it_is_one(state: bytes, kept: bool) -> None:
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
async def test_a_request_is_called_as_its_caller_calls_it(
    inside: Client, headers: Mapping[str, str], named: str, chunked: bool
) -> None:
    with structlog.testing.capture_logs() as logged:
        answered = await inside.post("/job/fibonacci", headers=headers, chunked=chunked)
        await trio.testing.wait_all_tasks_blocked()
    [line] = [line for line in logged if line["event"] == "request"]
    assert answered.headers["x-request-id"] == line["request"] == named
    assert line["traceparent"] == PARENT


async def test_each_request_that_nobody_named_has_a_name_of_its_own(inside: Client) -> None:
    answers = [await ask("/job/fibonacci") for ask in (inside.get, inside.post, inside.get, inside.post)]
    assert len({answer.headers["x-request-id"] for answer in answers}) == len(answers)


async def test_the_line_of_a_request_says_who_asked_for_what_and_what_came_of_it(outside: Client) -> None:
    with structlog.testing.capture_logs() as logged:
        for target in ("/job/fibonacci", "/job/fibonacci/a/b", "/jobs"):
            await outside.post(target, [{"Name": "fibonacci"}] if target == "/jobs" else {})
        await outside.get("/job/private")
        await outside.get("/nowhere")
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
async def test_runs_go_on_with_the_trace_of_their_trigger(
    outside: Client, service: MemoryService, chunked: bool
) -> None:
    headers = {"traceparent": PARENT}
    own = [{"name": "TRACEPARENT", "value": "mine"}]
    other = [{"name": "A", "value": "1"}]
    lines = [{"Name": "fibonacci"}, {"Name": "fibonacci", "Environments": own}]
    await outside.post("/job/fibonacci", headers=headers, chunked=chunked)
    await outside.post("/job/fibonacci", {"Environments": other}, headers=headers, chunked=chunked)
    await outside.post("/jobs", lines, headers=headers, chunked=chunked)
    await outside.post("/job/fibonacci", chunked=chunked)
    assert [run.overrides.environments for run in triggered(service)] == [
        (GOES_ON,),
        (EnvironmentVariable("A", "1"), GOES_ON),
        (GOES_ON,),
        (EnvironmentVariable("TRACEPARENT", "mine"),),
        None,
    ]
    assert triggered(service)[-1].overrides == Overrides()


async def test_a_batch_does_not_grow_by_much_for_its_trace(inside: Client, service: MemoryService) -> None:
    headers = {"traceparent": PARENT, "tracestate": "a=" + "1" * 500}
    for runs in (100, 1000):
        assert (await inside.post("/jobs", [{"Name": "fibonacci"}] * runs, headers=headers)).status == 202
    lengths = [len(run.overrides.environments or ()) for run in triggered(service)]
    assert lengths == [2] * 100 + [0] * 1000


@pytest.mark.parametrize("target", ["/job/fibonacci", "/jobs"])
async def test_a_request_that_is_repeated_in_another_trace_is_the_same(
    inside: Client, service: MemoryService, target: str
) -> None:
    body = [{"Name": "fibonacci"}] if target == "/jobs" else {}
    for parent in (PARENT, PARENT.replace("b7", "b8"), ""):
        await inside.post(target, body, headers={"idempotency-key": "k", "traceparent": parent})
    assert len({command.key for command in service.commands if isinstance(command, Trigger)}) == 1


def triggered(service: MemoryService) -> list[RunRequest]:
    return [run for command in service.commands if isinstance(command, Trigger) for run in command.runs]
