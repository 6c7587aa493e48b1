"""Which observations share a turn of the machine."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence

import trio
from trio.testing import wait_all_tasks_blocked

from slimjobs.core.machine.inputs import Input, JobObserved
from slimjobs.core.node.orchestrator_tasks import OrchestratorTasks
from slimjobs.core.orchestrators.ports import Changed, Listed, Observation, ObservedJob, Phase, Unobserved, Vanished
from slimjobs.eventlog.events.runs import RunId
from tests.http.support.live_node import FakeOrchestrator


class ScriptedOrchestrator(FakeOrchestrator):
    """Has all its observations at once."""

    def __init__(self, observations: Sequence[Observation]) -> None:
        super().__init__()
        self._observations = observations

    async def observe(self) -> AsyncIterator[Observation]:
        for observation in self._observations:
            yield observation


def job(uid: str, phase: Phase) -> ObservedJob:
    return ObservedJob("name", uid, "cluster", RunId(bytes(10)), phase)


async def test_only_changes_share_a_turn() -> None:
    turns: list[list[Observation]] = [
        [Unobserved("")],
        [Listed(())],
        [Changed(job("a", Phase.RUNNING)), Changed(job("a", Phase.SUCCEEDED)), Vanished(job("a", Phase.SUCCEEDED))],
        [Changed(job("b", Phase.SUSPENDED))],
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
