"""`GET /logs` with an orchestrator that, like Kubernetes, stores no output and cannot search."""

from collections import Counter
from ipaddress import ip_network
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from slimjobs.core.node.followed_output import INCOMPLETE
from slimjobs.core.ports import OutputMissing, OutputUnavailable, Phase
from slimjobs.core.ports.output import DISK, OutputGap
from slimjobs.eventlog.events.definitions import Definition, Visibility
from slimjobs.eventlog.events.runs import parse_run_id
from slimjobs.http.context import ApiSettings
from slimjobs.http.routes.runs import output_search_step
from tests.http.support import live_node
from tests.http.support.client import Client, running
from tests.http.support.runs import in_status, started, trigger, until

pytestmark = pytest.mark.slow

OPERATOR, STRANGER = "127.0.0.2", "127.0.3.5"
PUBLIC = Definition(image="a:1", visibility=Visibility.PUBLIC, number_parallel_job=9, ttl_seconds_after_finished=3600)
DEFINITIONS = {
    "default": Definition(),
    "report": PUBLIC,
    "hidden": replace(PUBLIC, visibility=Visibility.PRIVATE),
    "waiting": replace(PUBLIC, depends_on=("never",)),
}


@pytest.fixture
async def service(tmp_path):
    orchestrator = live_node.FakeOrchestrator()
    orchestrator.written = b"order 1\n"
    async with (
        live_node.node_with_history(tmp_path / "data", DEFINITIONS.items(), orchestrator) as node,
        running(node, ApiSettings(trusted_networks=(ip_network(OPERATOR),))) as client,
    ):
        yield SimpleNamespace(
            orchestrator=orchestrator,
            operator=Client(client.port, client.stop, validated=True, address=OPERATOR),
            stranger=Client(client.port, client.stop, validated=True, address=STRANGER),
        )


async def search(client, query="grep=order"):
    """The ids and lines that all steps find, and the sums of their counts."""
    lines, counts, cursor = [], Counter(), ""
    while cursor is not None:
        step = (await client.get(f"/logs?{query}&continue={cursor}")).json
        lines += [(found["Id"], line) for found in step["Found"] for line in found["Lines"]]
        counts += step["Runs"]
        cursor = step["Next"]
    return lines, counts


async def ended(service, exit_code, output):
    service.orchestrator.written = output
    run = await started(service.operator, "report")
    service.orchestrator.end(parse_run_id(run), exit_code)
    await in_status(service.operator, run, "Failed" if exit_code else "Succeeded")
    if exit_code:
        await until(service.operator, f"/runs?id={run}&tail=9", lambda response: b"order" in response.body)
    return run


@pytest.mark.parametrize("attempts_per_step", [1, 500])
async def test_without_pods_only_kept_ends_are_searched_and_the_rest_is_counted(
    service, monkeypatch, attempts_per_step
):
    monkeypatch.setattr(output_search_step, "STEP_ATTEMPTS", attempts_per_step)
    short = await ended(service, 1, b"order 1\n")
    long = await ended(service, 1, b"order 2\n" + b"other\n" * 1000 + b"order 3\n")
    await ended(service, 0, b"order 4\n")
    await trigger(service.operator, "waiting")
    assert (await search(service.operator))[1] == {"Whole": 3}

    def fail_with(error):
        def output(*_):
            raise error

        service.orchestrator.output = output

    kept = [(long, "order 3"), (short, "order 1")]
    fail_with(OutputMissing("the pod is gone"))
    assert await search(service.operator) == (kept, {"Whole": 1, "KeptEnd": 1, "Gone": 1})
    fail_with(OutputUnavailable("the kubelet is away"))
    assert await search(service.operator) == (kept, {"Whole": 1, "Unreachable": 2})
    assert (await service.operator.get(f"/logs?grep=x&id={long}")).json["Error"] == "the kubelet is away"


async def test_output_that_was_kept_before_a_stop_is_not_whole(service):
    run = await started(service.operator, "report")
    await service.operator.post(f"/runs/{run}/cancel", b"")
    await until(service.operator, f"/runs?id={run}&tail=9", lambda response: b"order" in response.body)
    assert await search(service.operator) == ([(run, "order 1")], {"KeptEnd": 1})


@pytest.mark.parametrize("marker", [INCOMPLETE, OutputGap(1234, DISK).marker])
async def test_kept_output_with_a_gap_is_not_whole_and_its_marker_is_no_match(service, marker):
    run = await ended(service, 1, b"order 1" + marker)
    service.orchestrator.jobs.clear()
    assert await search(service.operator) == ([(run, "order 1")], {"KeptEnd": 1})
    assert await search(service.operator, "grep=out") == ([], {"KeptEnd": 1})


@pytest.mark.parametrize(
    ("reason", "counts"), [("BackoffLimitExceeded", {"Gone": 1}), ("JobVanished", {"Gone": 1}), ("CreateRejected", {})]
)
async def test_run_whose_pods_came_and_went_unobserved_is_counted(service, reason, counts):
    orchestrator = service.orchestrator

    def fail_without_attempt(*_):
        [job] = orchestrator.jobs.values()
        orchestrator.report(replace(job, phase=Phase.FAILED, reason=reason))

    orchestrator.move = fail_without_attempt
    await in_status(service.operator, await trigger(service.operator, "report"), "Failed")
    orchestrator.jobs.clear()
    assert await search(service.operator) == ([], counts)


async def test_stranger_searches_only_what_it_may_read(service):
    own = await started(service.stranger, "report")
    await started(service.operator, "report")
    await started(service.operator, "hidden")
    await ended(service, 1, b"order 1\n")
    assert await search(service.stranger) == ([(own, "order 1")], {"Whole": 1, "Withheld": 2})
    assert await search(service.stranger, "grep=absent") == ([], {"Whole": 1, "Withheld": 2})
    assert (await search(service.operator))[1] == {"Whole": 4}


async def test_bad_parameters_are_named(service):
    for query, name in (
        ("", "grep"),
        ("grep=", "grep"),
        ("grep=a%0Ab", "grep"),
        (f"grep={'a' * 1001}", "grep"),
        ("grep=a&continue=1-", "continue"),
        ("grep=a&status=Lost", "status"),
    ):
        response = await service.operator.get(f"/logs?{query}")
        assert response.status == 400
        assert f"'{name}'" in response.body.decode()
    await started(service.operator, "report")
    for cursor in ("0", "9" * 19, f"{'9' * 19}-999999999-6-{'9' * 18}-{'9' * 19}"):
        assert (await service.operator.get(f"/logs?grep=a&continue={cursor}")).status == 200
