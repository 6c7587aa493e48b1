"""Which observations share a turn of the machine, and which effects run at the same time."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from slimjobs.core.machine.inputs import Input, JobObserved
from slimjobs.core.machine.outputs import StartEffect
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.orchestrator_tasks import MAX_DELETIONS_PER_TURN, OrchestratorTasks
from slimjobs.core.ports import Accepted, Changed, Job, Listed, Observation, ObservedJob, Phase, Unobserved, Vanished
from slimjobs.core.supervisor.creation import PackedCreate
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.runs import RunId
from slimjobs.projections.runs.inputs import pack_input
from tests.http.support.live_node import FakeOrchestrator


class ScriptedOrchestrator(FakeOrchestrator):
    """Has all its observations at once."""

    def __init__(self, observations: Sequence[Observation]) -> None:
        super().__init__()
        self._observations = observations

    async def observe(self) -> AsyncIterator[Observation]:
        for observation in self._observations:
            yield observation


def job(uid: str, phase: Phase, run: int = 0) -> ObservedJob:
    return ObservedJob("name", uid, "cluster", RunId(run.to_bytes(10)), phase)


async def test_observations_that_share_a_turn() -> None:
    turns: list[list[Observation]] = [
        [Unobserved("")],
        [Listed(())],
        [Changed(job("a", Phase.RUNNING)), Changed(job("a", Phase.SUCCEEDED)), Vanished(job("a", Phase.SUCCEEDED))],
        [Changed(job("b", Phase.SUSPENDED)), Vanished(job("c", Phase.FAILED, 1)), Unobserved("")],
        [Listed(())],
        [Vanished(job("d", Phase.SUCCEEDED, run)) for run in range(MAX_DELETIONS_PER_TURN)],
        [Changed(job("e", Phase.SUSPENDED, 1000))],
    ]
    inbox, turn_waiters = list[Input](), trio.lowlevel.ParkingLot()
    tasks = OrchestratorTasks(
        ScriptedOrchestrator([each for turn in turns for each in turn]), None, inbox.append, turn_waiters
    )
    async with trio.open_nursery() as nursery:
        tasks.watch(1, nursery)
        for turn in turns:
            await wait_all_tasks_blocked()
            assert [each.observation for each in inbox if isinstance(each, JobObserved)] == turn
            inbox.clear()
            turn_waiters.unpark_all()


class SlowOrchestrator(FakeOrchestrator):
    async def carry_out(self, effect):
        await trio.sleep(1)
        return Accepted()


@pytest.mark.parametrize(("limit", "arguments", "seconds"), [(1, 1000, 3), (1, 1, 1), (1 << 50, 1000, 1)])
async def test_only_creations_that_do_not_fit_run_one_at_a_time(autojump_clock, limit, arguments, seconds):
    packed, ended = pack_input(Overrides(args=("a" * 250,) * arguments), ""), []
    creation = PackedCreate(Job("name", "cluster", RunId(bytes(10)), "job", "", Definition()), packed)
    tasks = OrchestratorTasks(SlowOrchestrator(), None, ended.append, trio.lowlevel.ParkingLot(), MemoryBudget(limit))
    async with trio.open_nursery() as nursery:
        for number in range(3):
            nursery.start_soon(tasks.carry_out, StartEffect(number, creation))
    assert (len(ended), trio.current_time()) == (3, seconds)
