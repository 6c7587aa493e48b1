"""A query that is read in steps is answered also by a busy node, and by a leader that is deposed meanwhile."""

from types import SimpleNamespace

import pytest
import trio

from slimjobs.core.decide.commands import RestrictQueue
from slimjobs.core.machine.requests.queries import AttentionList, ShowAttention, ShowGauges
from slimjobs.core.machine.stepping import StepBudget
from slimjobs.core.node.machine_service import MachineService
from slimjobs.core.node.service import Reply
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import QueuePaused
from tests.core.machine.support.cluster_steps import followers, leader_of, three_nodes
from tests.core.machine.support.requests import records_of
from tests.http.support.live_node import live_node

LIST = ShowAttention((), (), internal=True)


class DeposedLeader(MachineService):
    """After so many responses, it is cut off and logs a pause that it cannot commit.

    It returns as a follower, and forwards that pause to the new leader.
    """

    def __init__(self, responses):
        self._world = three_nodes()
        self._host = leader_of(self._world)
        self.responses_left = responses
        clock = SimpleNamespace(now=lambda: self._host.clock.now(self._world.timeline.now_ns))
        super().__init__(self._host.machine, clock, bytes)

    def is_pause_committed(self, index):
        entries = (entry for entry in self._world.consistency.entries if entry.index <= index)
        return any(type(event) is QueuePaused for record in records_of(entries) for event in record.events)

    def _post(self, item):
        self._world.deliver(self._host.name, item)

    async def _request(self, make_request):
        world = self._world
        request = make_request(0)
        if self.responses_left == 0:
            world.run_until(lambda: world.leader not in (None, self._host))
            world.network.heal()
        token = world.query(self._host.name, request.query, stale=request.stale)
        world.run_until(lambda: token in world.clients.responses)
        self.responses_left -= 1
        if self.responses_left == 0:
            world.network.split({self._host.name}, {each.name for each in followers(world)})
            world.call(self._host.name, RestrictQueue(QueuePaused("fib")))
            world.run_until(lambda: "fib" in self._machine.state.restrictions.pauses)
        response = world.clients.responses[token]
        return Reply(response.index, response.value)


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("stale", [True, False])
@pytest.mark.parametrize("responses", [2, 1])
async def test_deposed_leader_answers_from_its_rebuilt_state(responses, stale):
    service = DeposedLeader(responses)
    reply = await service.query(LIST, stale)
    assert service.responses_left < 0
    assert isinstance(reply.value, AttentionList)
    is_paused = "QueuePaused" in [each.kind for each in reply.value.entries]
    assert is_paused == service.is_pause_committed(reply.index)


@pytest.mark.parametrize("query", [LIST, ShowGauges(True)])
async def test_short_steps_share_a_pass_of_the_event_loop(monkeypatch, mock_clock, query):
    """On a busy node, each pass takes long. Hundreds of them would outlast the timeout of a scrape."""
    steps_by_pass = [0]

    def take_a_millisecond(budget, visits=1):
        mock_clock.jump(0.001)
        steps_by_pass[-1] += 1
        return (None,)

    async def count_passes():
        while True:
            steps_by_pass.append(0)
            await trio.lowlevel.checkpoint()

    jobs = [(f"job-{number}", Definition(image="job:1")) for number in range(100)]
    async with live_node(jobs) as live, trio.open_nursery() as background:
        monkeypatch.setattr(StepBudget, "spend", take_a_millisecond)
        background.start_soon(count_passes)
        await live.node.query(query)
        background.cancel_scope.cancel()

    with_steps = [each for each in steps_by_pass if each]
    assert sum(with_steps) >= 8 * len(with_steps)
    assert max(with_steps) <= 30  # tasks run in any order, so two passes may count as one
