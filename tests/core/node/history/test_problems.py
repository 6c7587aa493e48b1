"""What a node reports about the history that it has lost."""

import pytest
import trio

from slimjobs.core.node.history import live
from slimjobs.core.node.history.problems import NO_SPACE
from slimjobs.core.node.history.store.limits import BoundedWriter, NoSpace, StoreDisplaced
from slimjobs.projections.history.views import HistoryCondition
from tests.bench.callers import running_node, trigger
from tests.timing import HANG_SECONDS


async def reports_loss(directory):
    """Start a node. Returns whether it names a loss once its history has caught up."""
    with trio.fail_after(HANG_SECONDS):
        async with running_node(directory, with_history=True) as node:
            while node.history.health.condition is not HistoryCondition.COMPLETE:
                await node.next_turn()
            await trigger(node)  # the machine handles the last report first
            return any("because the disk was full" in each for each in node.problems())


@pytest.mark.slow
async def test_removal_of_the_store_for_space_is_reported_after_a_restart(tmp_path, monkeypatch):
    step = BoundedWriter.step

    def displace_once(*_):
        monkeypatch.setattr(BoundedWriter, "step", step)
        raise StoreDisplaced

    assert not await reports_loss(tmp_path)
    monkeypatch.setattr(BoundedWriter, "step", displace_once)
    assert await reports_loss(tmp_path)
    assert await reports_loss(tmp_path), "the restart forgot it"


@pytest.mark.slow
async def test_lack_of_space_is_listed_only_if_it_lasts(tmp_path, monkeypatch):
    def refuse(*_):
        raise NoSpace

    monkeypatch.setattr(BoundedWriter, "step", refuse)
    monkeypatch.setattr(live, "NO_SPACE_GRACE_SECONDS", HANG_SECONDS)
    with trio.fail_after(HANG_SECONDS):
        async with running_node(tmp_path, with_history=True) as node:
            while node.history.health.condition is not HistoryCondition.UNAVAILABLE:
                await node.next_turn()
            await trigger(node)
            assert NO_SPACE.text not in node.problems()
            monkeypatch.setattr(live, "NO_SPACE_GRACE_SECONDS", 1)
            while NO_SPACE.text not in node.problems():
                await node.next_turn()
