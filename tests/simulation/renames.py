"""Reloads that rename and remove a busy job and its pool, in a third of the seeds. `LogChecker` checks the result."""

from random import Random

from msgspec.structs import replace

from slimjobs.core.decide.commands import PausePool, RestrictQueue
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Requeue
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed, QueueLimitChanged, QueuePaused, QueueResumed
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.world import definition

PREFIX = "renamed-"
NAMES = tuple(PREFIX + letter for letter in "abc")
"""The names of both the job and its pool. There are few, so that a name often returns while it still has runs."""


class Renames:
    """Triggers the job, restricts it, and reloads soon after. After the faults it ends its restrictions."""

    def __init__(self, simulation):
        self._simulation, self._world = simulation, simulation.world
        self._random = Random(f"{simulation.scenario.seed} renames")
        self._job = self._pool = NAMES[0]

    def start(self):
        if self._random.random() < 1 / 3 and self._simulation.scenario.calls is None:
            self._act()

    def _act(self):
        world, random = self._world, self._random
        world.timeline.after(random.randint(1, 15_000) * MILLISECOND, self._act)
        commands = self._resumptions()
        if self._simulation.faults_active:
            commands += self._work() if self._job in world.definitions else []
            world.timeline.after(random.choice([20, 200, 2000]) * MILLISECOND, self._reload)
        if world.live:
            host = random.choice(world.live)
            for command in commands:
                world.call(host.name, command)

    def _work(self):
        job, random = self._job, self._random
        runs = self._simulation.with_new_ids(trigger(*range(random.choice([1, 3])), job=job))
        restrictions = [
            *map(RestrictQueue, (QueuePaused(job), QueueLimitChanged(job, 1))),
            PausePool(PoolPaused(self._pool)),
        ]
        return [runs, *random.sample(restrictions, random.randint(0, 2))]

    def _resumptions(self):
        state = self._world.consistency.state
        return [
            *(RestrictQueue(QueueResumed(name)) for name in NAMES if name in state.restrictions.pauses),
            *(RestrictQueue(QueueLimitChanged(name)) for name in NAMES if name in state.restrictions.limits),
            *(PausePool(PoolResumed(name)) for name in NAMES if name in state.pools.pauses),
        ]

    def _reload(self):
        world, random = self._world, self._random
        jobs = {name: each for name, each in world.definitions.items() if name not in ("default", *NAMES)}
        world.pools = tuple(each for each in world.pools if each[0] not in NAMES)
        if random.random() < 0.8:
            self._job, self._pool = random.choices(NAMES, k=2)
            jobs[self._job] = replace(definition(cap=3), pool=self._pool, requeue=Requeue(2, 1))
            world.pools += ((self._pool, random.randint(1, 2)),)
        world.record_line("the configuration is read again:", sorted(jobs), world.pools)
        world.reload(jobs)

    def unsettled(self):
        """The retired pools that should have gone, since no job in force names them."""
        used = {each.pool for each in self._world.definitions.values()}
        return [
            f"the pool {pool} is still retired" for pool in sorted(self._world.consistency.state.retired_pools - used)
        ]
