"""A plain trigger for an item arrives after a node has checked the item's retry, and before the leader decides."""

import pytest

from tests.http.support.client import running
from tests.http.support.operator import SETTINGS, operating
from tests.http.support.runs import trigger

TARGETS = [
    "/runs/{group}/retry",
    "/runs/{item}/retry",
    "/runs/retry?job=letters",
    "/runs/retry?job=letter",
    "/missing/retry?job=letters",
]


@pytest.fixture
async def operator(tmp_path, orchestrator):
    async with operating(tmp_path, orchestrator) as started:
        yield started


async def fail_triggered_group(operator):
    return await operator.failed_group("ann")


async def fail_following_group(operator):
    """Its item has a variable that the plain trigger lacks."""
    parent = [{"name": "SLIMFAAS_PARENT_JOB_ID", "value": "a" * 16}]
    items = [{"Args": ["ann"], "Environments": parent}]
    return await operator.fail_items(await trigger(operator.client, "letters", {"Items": items}))


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("fail", [fail_triggered_group, fail_following_group])
@pytest.mark.parametrize("has_succeeded", [False, True])
@pytest.mark.parametrize("target", TARGETS)
async def test_item_is_not_repeated(operator, monkeypatch, target, has_succeeded, fail):
    group, item = await fail(operator)
    command = operator.node.command
    plain = []

    async def overtaken(*arguments, **keywords):
        monkeypatch.undo()
        plain.append(await trigger(other, "letter", {"Args": ["ann"]}))
        if has_succeeded:
            await operator.end(plain[0])
        return await command(*arguments, **keywords)

    monkeypatch.setattr(operator.node, "command", overtaken)
    async with running(operator.node, SETTINGS) as other:
        await operator.post(target.format(group=group, item=item))
    assert await operator.listed("job=letter") == [item, *plain]
