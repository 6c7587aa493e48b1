"""Which retries keep `SLIMFAAS_JOB_FIRST_ID`, with a real log and a real history."""

import sqlite3
from contextlib import closing

import pytest

from slimjobs.core import ports
from slimjobs.eventlog.events.runs import parse_run_id, run_id_text
from tests.http.support.live_node import FakeOrchestrator
from tests.http.support.operator import operating
from tests.http.support.runs import in_status, trigger


class RecordingOrchestrator(FakeOrchestrator):
    """`first_ids` has the variable's value for each run that was created."""

    def __init__(self):
        super().__init__()
        self.first_ids = {}

    async def carry_out(self, effect):
        if isinstance(effect, ports.Create):
            self.first_ids[run_id_text(effect.job.run)] = dict(effect.job.context)["SLIMFAAS_JOB_FIRST_ID"]
        return await super().carry_out(effect)


@pytest.fixture
def orchestrator():
    return RecordingOrchestrator()


@pytest.fixture
async def operator(tmp_path, orchestrator):
    async with operating(tmp_path, orchestrator) as started:
        yield started


async def fail_all_tries(operator, run):
    while following := (await operator.end(run, 1)).get("RequeuedAs"):
        await operator.post(f"/runs/{following}/start")
        run = following


@pytest.mark.parametrize("target", ["/runs/{}/retry", "/runs/retry?job=letter", "/missing/retry?job=letter"])
async def test_retries_of_a_failure_keep_it(operator, orchestrator, target):
    first = run = await trigger(operator.client, "letter")
    for _ in range(2):
        await operator.end(run, 1)
        await operator.post(target.format(run))
        *_, run = await operator.listed("job=letter")
    await operator.end(run)
    assert list(orchestrator.first_ids.values()) == [first] * 3


@pytest.mark.slow
async def test_tries_before_and_after_a_retry_keep_it(operator, orchestrator):
    first = await trigger(operator.client, "flaky")
    await fail_all_tries(operator, first)
    await fail_all_tries(operator, await operator.retry(first))
    assert list(orchestrator.first_ids.values()) == [first] * 8


async def test_retry_keeps_it_after_the_history_has_lost_the_first_runs(operator, orchestrator, tmp_path):
    first = await trigger(operator.client, "letter")
    await operator.end(first, 1)
    second = await operator.retry(first, 1)
    third = await operator.retry(second, 1)
    with closing(sqlite3.connect(tmp_path / "data" / "history.sqlite", isolation_level=None)) as store:
        store.execute("DELETE FROM runs WHERE id IN (?, ?)", (parse_run_id(first), parse_run_id(second)))
    assert orchestrator.first_ids[await operator.retry(third, 0)] == first


async def test_retry_of_a_success_is_new_work(operator, orchestrator):
    first = await trigger(operator.client, "letter")
    await operator.end(first, 1)
    again = await operator.retry(await operator.retry(first, 0), 1)
    await operator.retry(again, 0)
    assert list(orchestrator.first_ids.values()) == [first, first, again, again]


@pytest.mark.slow
async def test_each_item_keeps_its_own_in_the_retries_of_its_group(operator, orchestrator):
    group, ann, bob = await operator.failed_group("ann", "bob")
    for _ in range(2):
        group, *items = await operator.fail_items(await operator.retry(group))
        assert [orchestrator.first_ids[each] for each in items] == [ann, bob]
    assert orchestrator.first_ids[await operator.retry(items[0], 0)] == ann


@pytest.mark.slow
async def test_tries_of_an_item_keep_it_in_the_retry_of_its_group(operator, orchestrator):
    group = await trigger(operator.client, "flakes", {"Items": [{}]})
    [first] = await operator.listed(f"group={group}")
    await in_status(operator.client, first, "Running")
    await operator.post(f"/runs/{group}/cancel")
    await in_status(operator.client, group, "Failed")
    [item] = await operator.listed(f"group={await operator.retry(group)}")
    await fail_all_tries(operator, item)
    assert list(orchestrator.first_ids.values()) == [first] * 5


@pytest.mark.slow
async def test_item_keeps_it_after_the_history_has_lost_the_first_group(operator, orchestrator, tmp_path):
    group, ann = await operator.failed_group("ann")
    second, _ = await operator.fail_items(await operator.retry(group))
    with closing(sqlite3.connect(tmp_path / "data" / "history.sqlite", isolation_level=None)) as store:
        store.execute("DELETE FROM runs WHERE id IN (?, ?)", (parse_run_id(group), parse_run_id(ann)))
    await operator.fail_items(await operator.retry(second))
    assert list(orchestrator.first_ids.values()).count(ann) == 3


async def test_each_end_of_a_parent_gives_its_follow_up_a_new_one(operator, orchestrator):
    group, _ = await operator.failed_group("ann")
    [alarm] = await operator.listed("job=alarm")
    await operator.end(alarm, 1)
    assert orchestrator.first_ids[await operator.retry(alarm, 0)] == alarm
    await operator.fail_items(await operator.retry(group))
    *_, second = await operator.listed("job=alarm")
    await in_status(operator.client, second, "Running")
    assert orchestrator.first_ids[second] == second
