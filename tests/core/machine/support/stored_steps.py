"""Clusters of three machines with the real storage."""

from __future__ import annotations

import msgspec

from slimjobs.core.decide.commands import RunsAccepted
from slimjobs.core.machine.settings import MachineSettings
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import all_ready, is_caught_up
from tests.core.machine.support.requests import BIG, trigger
from tests.simulation.engine.chaos import DEFINITIONS, NAMES
from tests.simulation.engine.cluster_world import Host
from tests.simulation.engine.stored_world import StoredWorld

RARE_SNAPSHOTS = MachineSettings()
DAYS = 30 / 86_400
"""Makes a step of a second."""


def three_nodes(settings: MachineSettings = RARE_SNAPSHOTS, seed: int = 0) -> StoredWorld:
    """A cluster that is ready. Every node has these settings, and its own name."""
    world = StoredWorld(NAMES, dict(DEFINITIONS), seed)
    for host in world.hosts.values():
        own = host.settings
        host.settings = msgspec.structs.replace(settings, name=own.name, peers=own.peers, version=own.version)
    world.boot_all()
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    return world


def accept(world: StoredWorld, at: Host, *runs: int, big: bool = False) -> None:
    """Trigger these runs one after the other. All must be accepted."""
    for run in runs:
        assert world.request(at.name, trigger(run, overrides=BIG if big else None)) == RunsAccepted((run_of(run),))
