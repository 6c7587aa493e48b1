"""A cluster that is recovered from the directory of its only remaining node."""

from __future__ import annotations

from slimjobs.core.decide.commands import Removed, RemoveMember
from slimjobs.core.node.backups.recovery import recover_directory
from slimjobs.eventlog.raft import NodeId
from tests.core.machine.support.cluster_steps import DEFINITIONS, NAMES, followers, leader_of
from tests.simulation.engine.stored_disk import OPTIONS
from tests.simulation.engine.stored_world import StoredWorld


class Successor(StoredWorld):
    """The same names, with new node ids."""

    def next_node_id(self) -> NodeId:
        return NodeId(super().next_node_id() + len(NAMES))


def are_ready(world: StoredWorld) -> bool:
    return all(host.awake and host.machine.ready for host in world.hosts.values())


def test_removed_node_can_be_recovered_from() -> None:
    before = StoredWorld(NAMES, DEFINITIONS)
    before.boot_all()
    before.run_until(lambda: are_ready(before))
    survivor = followers(before)[0].name
    assert isinstance(before.request(leader_of(before).name, RemoveMember(survivor)), Removed)
    before.run_for(3)
    for name in NAMES:
        before.stop(name)
    recover_directory(before.disk_of(survivor).files, OPTIONS, survivor)

    world = Successor(NAMES, DEFINITIONS)
    disk = world.disk_of(survivor)
    disk.files, disk.node = before.disk_of(survivor).files, before.disk_of(survivor).node
    world.boot_all()
    world.run_until(lambda: are_ready(world))
    world.network.split({survivor}, {name for name in NAMES if name != survivor})
    world.run_for(5)
    world.network.heal()
    world.run_until(lambda: are_ready(world))
