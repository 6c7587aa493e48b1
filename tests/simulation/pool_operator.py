"""Pools, holds and caps per key, in two fifths of the seeds. `PoolChecker` and `HoldChecker` check their rules."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from slimjobs.core.decide.commands import PausePool, Trigger
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.queues import PoolPaused, PoolResumed
from slimjobs.projections.queues.holds import min_hold_seconds

if TYPE_CHECKING:
    from tests.simulation.simulation import Simulation

POOLS: Final = ("db", "all")
MOST_SLOTS: Final = 3
KEYS: Final = (None, "large", "large", "small")


class PoolOperator:
    """Resizes and pauses pools and moves jobs between them while there are faults, and resumes them afterwards."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._random = Random(f"{simulation.scenario.seed} pools")
        self._is_active = self._random.random() < 0.4

    def start(self) -> None:
        if self._is_active:
            self._reconfigure()
            self._act()

    def with_keys(self, trigger: Trigger) -> Trigger:
        """The trigger, with concurrency keys for some of its runs."""
        if not self._is_active or not trigger.internal:
            return trigger
        runs = []
        for each in trigger.runs:
            key = each.overrides.concurrency_key or self._random.choice(KEYS)
            runs.append(replace(each, overrides=replace(each.overrides, concurrency_key=key)))
        return replace(trigger, runs=tuple(runs))

    def _reconfigure(self) -> None:
        world, choose = self._simulation.world, self._random.choice
        world.pools = tuple((pool, slots) for pool in POOLS if (slots := choose([None, 1, 2, MOST_SLOTS])))
        world.pool_holds = tuple((pool, seconds) for pool, _ in world.pools if (seconds := choose([0, 1, 3, 8])))
        definitions = {name: each for name, each in world.definitions.items() if name != "default"}
        for name, each in definitions.items():
            pool = None if each.group_of else choose([None, "db", "db"])
            definitions[name] = replace(each, pool=pool, number_parallel_per_key=choose([None, 1, 1, 2]))
        world.reload(definitions)

    def _act(self) -> None:
        world, random = self._simulation.world, self._random
        world.timeline.after(random.randint(1, 12_000) * MILLISECOND, self._act)
        if not world.live:
            return
        host, pool = random.choice(world.live), random.choice(POOLS)
        if not self._simulation.faults_active:
            self._end_holds()
            for paused in list(world.consistency.state.pools.pauses):
                world.call(host.name, PausePool(PoolResumed(paused)))
        elif random.random() < 0.3:
            self._reconfigure()
        else:
            soon = host.clock.now(world.timeline.now_ns).wall_ms + random.choice([200, 5000])
            changes = [PoolPaused(pool), PoolPaused(pool, soon), PoolResumed(pool)]
            world.call(host.name, PausePool(random.choices(changes, [1, 4, 4])[0]))

    def _end_holds(self) -> None:
        """At the rate that a hold allows, the backlog would outlast the time to settle.

        A removed pool keeps its hold while it has runs. So it is declared again, without one.
        """
        world = self._simulation.world
        state = world.consistency.state
        removed = (pool for pool in POOLS if pool not in dict(world.pools) and pool in state.retired_pools)
        restored = tuple((pool, MOST_SLOTS) for pool in removed if min_hold_seconds(state, pool))
        if world.pool_holds or restored:
            world.pools, world.pool_holds = world.pools + restored, ()
            world.reload({name: each for name, each in world.definitions.items() if name != "default"})

    def unsettled(self) -> list[str]:
        """What should have ended, but has not."""
        return [f"the pool {pool} is still paused" for pool in self._simulation.world.consistency.state.pools.pauses]
