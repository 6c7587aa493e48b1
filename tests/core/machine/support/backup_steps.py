"""Clusters of three machines that start from backups."""

from __future__ import annotations

from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.eventlog.transport.hello import BackupMark
from slimjobs.projections.schedules.backups import Backup
from slimjobs.projections.views import Status
from tests.core.machine.support.cluster_steps import DEFINITIONS, NAMES
from tests.simulation.engine.cluster_world import ClusterWorld

LATER_SECONDS = 150


def new_world(seed: int, **backups: Backup) -> ClusterWorld:
    """Three empty nodes, some of them with a backup. `node_1` is the backup of node-1."""
    world = ClusterWorld(NAMES, dict(DEFINITIONS), seed)
    for name, backup in backups.items():
        world.hosts[name.replace("_", "-")].backup = BackupMark(backup.at, backup.index, backup.cluster)
    if backups:
        world.run_for(LATER_SECONDS)
    world.boot_all()
    return world


def is_ready(world: ClusterWorld) -> bool:
    return all(host.process is not None and host.machine.ready for host in world.hosts.values())


def problems(world: ClusterWorld) -> tuple[str, ...]:
    views = world.request("node-0", ShowStatus(internal=True))
    assert isinstance(views, Status)
    return views.problems
