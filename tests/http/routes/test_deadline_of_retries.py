"""A repetition has the deadline of the work that it repeats, with a real log and a real history."""

import json

import pytest

from slimjobs.core.configuration.document.jobs import read_configuration
from tests.http.support.client import running
from tests.http.support.live_node import FakeOrchestrator, node_with_history
from tests.http.support.operator import SETTINGS, Operator
from tests.http.support.runs import trigger

JOBS = {
    "letter": {"Image": "a", "DoneBy": "1h", "OnSuccess": ["report"]},
    "letters": {"GroupOf": ["letter"]},
    "report": {"Image": "a", "DoneBy": "2h", "MaxQueuedJobs": 1},
}
HOUR_MS = 3_600_000


@pytest.fixture
async def operator(tmp_path):
    orchestrator = FakeOrchestrator()
    definitions = read_configuration(json.dumps({"Configurations": JOBS})).configuration.definitions
    async with (
        node_with_history(tmp_path / "data", definitions.items(), orchestrator) as node,
        running(node, SETTINGS) as client,
    ):
        yield Operator(node, client, orchestrator)


async def deadlines(operator, job):
    return await operator.listed(f"job={job}", "DoneByTimestamp")


@pytest.mark.parametrize("target", ["/runs/{}/retry", "/runs/retry?job=letter", "/missing/retry?job=letter"])
async def test_retry_and_its_follow_up_count_from_the_first_trigger(operator, target):
    run = await trigger(operator.client, "letter")
    await operator.end(run, 1)
    await operator.post(target.format(run))
    _, again = await operator.listed("job=letter")
    await operator.end(again)
    first, second = await deadlines(operator, "letter")
    assert second == first
    assert await deadlines(operator, "report") == [first + HOUR_MS]


async def test_item_of_a_retried_group_counts_from_the_first_trigger(operator):
    group, _ = await operator.failed_group("a")
    await operator.retry(group)
    first, second = await deadlines(operator, "letter")
    assert second == first


async def test_repair_of_a_dropped_follow_up_counts_from_the_trigger_of_its_parent(operator):
    blockers = [await trigger(operator.client, "report", {"Args": [name]}) for name in "ab"]
    await operator.end(await trigger(operator.client, "letter"))
    for run in blockers:
        await operator.end(run)
    await operator.post("/missing/retry?job=report")
    (of_parent,) = await deadlines(operator, "letter")
    _, _, of_repair = await deadlines(operator, "report")
    assert of_repair == of_parent + HOUR_MS
