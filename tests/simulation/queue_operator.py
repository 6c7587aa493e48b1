"""Pauses, limits and follow-ups in the simulation. Half of the seeds have each; `LogChecker` checks their rules."""

from __future__ import annotations

from random import Random
from typing import TYPE_CHECKING, Final

import msgspec

from slimjobs.core.decide.commands import RestrictQueue
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events.definitions import Definition
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed
from tests.simulation.cron_jobs import OWN

if TYPE_CHECKING:
    from tests.simulation.simulation import Simulation

TARGETS: Final = ((), ("web",), ("web",), ("web", OWN[0]), OWN)
"""The follow-ups of `fib`. Those that only CronJobs declare come and go."""

DURATIONS_MS: Final = (None, 200, 3000, 20_000)
SOON_MS: Final = 30_000


def with_follow_ups(seed: int, definitions: dict[str, Definition], version: object) -> dict[str, Definition]:
    """The definitions, in half of the seeds with follow-ups, which differ for each `version`."""
    if Random(f"{seed} has follow-ups").random() < 0.5:
        return definitions
    random = Random(f"{seed} follow-ups {version}")
    fib = msgspec.structs.replace(
        definitions["fib"], on_success=random.choice(TARGETS), on_failure=random.choice(TARGETS)
    )
    return definitions | {"fib": fib}


class QueueOperator:
    """Pauses and limits queues while there are faults, and afterwards ends what would not soon end by itself."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._random = Random(f"{simulation.scenario.seed} queue operator")
        self._is_active = self._random.random() < 0.5 and simulation.scenario.calls is None

    def start(self) -> None:
        if self._is_active:
            self._act()

    def _act(self) -> None:
        simulation, world, random = self._simulation, self._simulation.world, self._random
        world.timeline.after(random.randint(1, 6 * SECOND // MILLISECOND) * MILLISECOND, self._act)
        if not world.live:
            return
        host = random.choice(world.live)
        now_ms = host.clock.now(world.timeline.now_ns).wall_ms
        if simulation.faults_active:
            job, duration = random.choice(["fib", "fib", "web", *OWN]), random.choice(DURATIONS_MS)
            until = None if duration is None else now_ms + duration
            pause, limit = QueuePaused(job, until), QueueLimitChanged(job, random.randint(1, 3), until)
            changes = [random.choice([pause, limit, QueueResumed(job), QueueLimitChanged(job)])]
        else:
            restrictions = world.consistency.state.restrictions
            changes = [
                end(job)
                for end, table in ((QueueResumed, restrictions.pauses), (QueueLimitChanged, restrictions.limits))
                for job, each in table.items()
                if each.until is None or each.until > now_ms + SOON_MS  # set while the clocks were ahead
            ]
        for change in changes:
            world.call(host.name, RestrictQueue(change))

    def unsettled(self) -> list[str]:
        """What should have ended, but has not."""
        restrictions = self._simulation.world.consistency.state.restrictions
        return [f"the queue of {job} is still restricted" for job in (*restrictions.pauses, *restrictions.limits)]
