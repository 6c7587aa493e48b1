"""Gives the runs of some triggers a priority, a `NotBefore`, or both."""

from __future__ import annotations

from random import Random
from typing import Final

import msgspec

from slimjobs.core.decide.commands import RunRequest, Trigger
from slimjobs.deploy.simulation.timeline import MILLISECOND
from tests.simulation.engine.cluster_world import EPOCH_MS, ClusterWorld

PRIORITIES: Final = (None, None, -9, -1, 0, 1, 9)
DELAYS_MS: Final = (None, None, -5000, 50, 2000, 10_000, 60_000)


class RunOrdering:
    """A third of the seeds use neither. Instants are whole seconds of the true time, so that some coincide."""

    def __init__(self, seed: int, world: ClusterWorld) -> None:
        self._random, self._world = Random(f"{seed} ordering"), world
        self._share = self._random.choice([0, 0.3, 1])

    def applied_to(self, trigger: Trigger) -> Trigger:
        """The trigger, possibly with other overrides."""
        if self._random.random() >= self._share:
            return trigger
        return msgspec.structs.replace(trigger, runs=tuple(map(self._draw, trigger.runs)))

    def _draw(self, requested: RunRequest) -> RunRequest:
        now_ms, delay = EPOCH_MS + self._world.timeline.now_ns // MILLISECOND, self._random.choice(DELAYS_MS)
        overrides = msgspec.structs.replace(
            requested.overrides,
            priority=self._random.choice(PRIORITIES),
            not_before=None if delay is None else round(now_ms + delay, -3),
        )
        return msgspec.structs.replace(requested, overrides=overrides)
