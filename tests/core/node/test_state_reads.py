"""A view that is built in steps is returned only if the state that it has read is committed."""

from types import SimpleNamespace

import pytest

from slimjobs.core.decide.errors import Unavailable
from slimjobs.core.node.service import Reply
from slimjobs.core.node.state_reads import read_in_steps
from slimjobs.projections.state import State
from slimjobs.projections.views import RunPage

COMMITTED = Reply(7, RunPage(()))
NO_LEADER = Unavailable("there is no leader")


async def read(replies, *, reloads_at=None):
    """The node answers two stale queries with these replies. It reloads its state at one moment, if that is given."""
    machine = SimpleNamespace(state=State())
    left = list(replies)

    def reach(moment):
        if moment == reloads_at:
            machine.state = State()

    async def stale_query():
        reach("the first query" if len(left) == 2 else "the last query")
        return left.pop(0)

    def steps(_):
        yield
        reach("a step")
        yield
        return "view"

    return await read_in_steps(machine, stale_query, steps, 7)


async def test_view_of_a_committed_state_is_returned():
    assert await read([COMMITTED, COMMITTED]) == "view"


@pytest.mark.parametrize("moment", ["the first query", "a step", "the last query"])
async def test_view_of_a_state_that_was_replaced_is_refused(moment):
    assert isinstance(await read([COMMITTED, COMMITTED], reloads_at=moment), Unavailable)


async def test_state_behind_the_read_index_is_not_read():
    assert isinstance(await read([Reply(6, RunPage(())), COMMITTED]), Unavailable)


async def test_view_is_refused_if_its_records_are_not_committed():
    assert await read([COMMITTED, Reply(7, NO_LEADER)]) is NO_LEADER
