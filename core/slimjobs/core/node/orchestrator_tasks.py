"""The tasks that call the orchestrator and service discovery: they execute effects and run the watches.

They run in the node's nursery, and report to the machine through its inbox.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import trio

from slimjobs.core.json.memory_cost import cost, shape_of_msgpack
from slimjobs.core.machine.inputs import DiscoveryObserved, EffectEnded, Input, JobObserved, ScalingEnded, Tick
from slimjobs.core.machine.outputs import StartEffect, StartScaling
from slimjobs.core.node.followed_output import OutputFollowers
from slimjobs.core.node.memory.budget import MemoryBudget
from slimjobs.core.node.memory.reservations import Share
from slimjobs.core.ports import Changed, Discovery, Orchestrator, ServicesListed, Vanished
from slimjobs.core.supervisor.creation import PackedCreate
from slimjobs.core.supervisor.output_reads import ReadOutput
from slimjobs.eventlog.events.levels import encode
from slimjobs.eventlog.events.runs import RunId

MAX_DELETIONS_PER_TURN: Final = 64


class OrchestratorTasks:
    """`post` passes an input to the machine. `turn_waiters` wakes its waiters after each turn of the machine."""

    def __init__(
        self,
        orchestrator: Orchestrator,
        discovery: Discovery | None,
        post: Callable[[Input], None],
        turn_waiters: trio.lowlevel.ParkingLot,
        memory: MemoryBudget | None = None,
    ) -> None:
        self._memory = memory or MemoryBudget()
        self._orchestrator = orchestrator
        self._discovery = discovery
        self._post = post
        self._turn_waiters = turn_waiters
        self._watch_scope = trio.CancelScope()
        self.followers = OutputFollowers(orchestrator, self._memory)

    async def carry_out(self, started: StartEffect) -> None:
        """Request an effect from the orchestrator once there is memory to decode it, and report the outcome."""
        with self._memory.reservation(Share.EFFECT) as reservation:
            if self._memory.limit is not None and isinstance(planned := started.planned, PackedCreate):
                await reservation.reserve(cost(shape_of_msgpack(planned.input + encode(planned.job.definition))))
            self._post(EffectEnded(started.effect_id, await self._orchestrator.carry_out(started.unpack())))

    async def read_output(self, request: ReadOutput) -> None:
        """Read the end of an attempt's output, and report the result."""
        self._post(await self.followers.read(request))

    async def scale(self, started: StartScaling) -> None:
        """Request this many replicas of a service, and report the outcome."""
        assert self._discovery is not None, "only discovered services are scaled"
        self._post(ScalingEnded(started.number, await self._discovery.scale(started.scale)))

    def watch(self, watch: int | None, nursery: trio.Nursery) -> None:
        """Replace the current watch by one of this number, or by none."""
        self._watch_scope.cancel()
        self._watch_scope = trio.CancelScope()
        if watch is not None:
            nursery.start_soon(self._watch, watch, self._watch_scope)

    async def _watch(self, watch: int, scope: trio.CancelScope) -> None:
        with scope:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._watch_jobs, watch)
                nursery.start_soon(self._watch_discovery, watch)

    # Consecutive changes and deletions share a turn. But a list may begin only after the machine has handled the
    # `Unobserved`, and an object's deletion must be recorded before another object of that run appears.
    async def _watch_jobs(self, watch: int) -> None:
        vanished: set[RunId] = set()  # since the last turn that this task has waited for
        async for observation in self._orchestrator.observe():
            if isinstance(observation, Changed | Vanished) and observation.job.run in vanished:
                self._post(Tick())  # the deletion may have had its turn already
                await self._turn_waiters.park()
                vanished.clear()
            self._post(JobObserved(watch, observation))
            if isinstance(observation, Vanished):
                vanished.add(observation.job.run)
            if not isinstance(observation, Changed | Vanished) or len(vanished) >= MAX_DELETIONS_PER_TURN:
                await self._turn_waiters.park()
                vanished.clear()

    async def _watch_discovery(self, watch: int) -> None:
        if self._discovery is None:
            self._post(DiscoveryObserved(watch, ServicesListed(())))
            return
        async for event in self._discovery.watch():
            self._post(DiscoveryObserved(watch, event))
            await self._turn_waiters.park()
