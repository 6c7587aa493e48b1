"""Clusters of three machines, and the steps that their tests share."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import msgspec

from slimjobs.core.decide.commands import TransferLeadership
from slimjobs.core.machine.cluster.messages import PeerMessage
from slimjobs.core.machine.disk_gauge import HEADROOM_BYTES
from slimjobs.core.machine.inputs import PeersExpected
from slimjobs.core.machine.settings import MachineSettings
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.world import definition
from tests.support.next_level import NEXT_LEVEL

NAMES = ("node-0", "node-1", "node-2")
DEFINITIONS = {"fib": definition(cap=2)}
FREQUENT_SNAPSHOTS = MachineSettings(snapshot_interval_entries=20)


def new_world(settings: MachineSettings | None = None) -> ClusterWorld:
    """Three hosts without processes. Every node has these settings, and its own name."""
    world = ClusterWorld(NAMES, DEFINITIONS)
    for host in world.hosts.values():
        own = host.settings
        host.settings = msgspec.structs.replace(settings or own, name=own.name, peers=own.peers, version=own.version)
    return world


def three_nodes(settings: MachineSettings | None = None) -> ClusterWorld:
    """A cluster that is ready."""
    world = new_world(settings)
    world.boot_all()
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    return world


def all_ready(world: ClusterWorld) -> bool:
    return all(host.process is not None and host.process.ready for host in world.hosts.values())


def is_caught_up(world: ClusterWorld) -> bool:
    """Whether every live node has applied the whole log, and nothing is uncommitted."""
    at = world.consistency.last_index
    return all((host.machine.raft_status.applied_index, host.raft.last_index) == (at, at) for host in world.live)


def assert_converged(world: ClusterWorld) -> None:
    """Wait until all nodes are ready and caught up, and compare them with the log."""
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    for host in world.hosts.values():
        world.consistency.assert_matches(host.machine)


def leader_of(world: ClusterWorld) -> Host:
    assert world.leader is not None
    return world.leader


def followers(world: ClusterWorld) -> list[Host]:
    return [host for host in world.hosts.values() if host is not leader_of(world)]


def seconds_until(world: ClusterWorld, happens: Callable[[], bool]) -> float:
    begun = world.timeline.now_ns
    world.run_until(happens)
    return (world.timeline.now_ns - begun) / 1e9


def has_new_leader(world: ClusterWorld, than: str) -> Callable[[], bool]:
    return lambda: world.leader is not None and world.leader.name != than and world.leader.machine.is_leader


def scale(world: ClusterWorld, replicas: int) -> None:
    """Change the number of expected nodes. A surplus node still expects itself and all nodes before it."""
    for ordinal, host in enumerate(world.hosts.values()):
        peers = {f"node-{each}": f"node-{each}:3262" for each in range(max(replicas, ordinal + 1))}
        host.settings = msgspec.structs.replace(host.settings, peers=peers)
        if host.process is not None:
            world.deliver(host.name, PeersExpected(peers))


def led_by(world: ClusterWorld, name: str) -> ClusterWorld:
    """The same world, once this node leads."""
    if leader_of(world).name != name:
        world.request("node-0", TransferLeadership(name))
        world.run_until(lambda: world.leader is world.hosts[name] and world.hosts[name].machine.is_leader)
    return world


@contextmanager
def full_disks(world: ClusterWorld, settling_seconds: float = 1.5) -> Iterator[None]:
    """Let the leader refuse new work during the block, because its followers have no space for it."""
    taken = {host.name: host.disk.writable_bytes - HEADROOM_BYTES for host in followers(world)}
    for name, size in taken.items():
        world.deliver(name, world.hosts[name].disk.grow(-size))
    world.run_for(settling_seconds)
    yield
    for name, size in taken.items():
        world.deliver(name, world.hosts[name].disk.grow(size))
    world.run_for(settling_seconds)


def intercept_first(world: ClusterWorld, kind: type[PeerMessage]) -> list[PeerMessage]:
    """Keep the next message of this kind from arriving. Returns a list into which it is put."""
    held: list[PeerMessage] = []

    def holds(message: PeerMessage) -> bool:
        if held or not isinstance(message, kind):
            return False
        held.append(message)
        return True

    world.network.loses = holds
    return held


def restart(world, name, **settings):
    world.crash(name)
    host = world.hosts[name]
    host.settings = msgspec.structs.replace(host.settings, **settings)
    world.boot(name)
    world.run_until(lambda: all_ready(world))


def upgraded(count=3, **settings):
    """A cluster whose first nodes are upgraded to a version with the next event level."""
    world = three_nodes()
    for name in NAMES[:count]:
        restart(world, name, event_level=NEXT_LEVEL, **settings)
    world.run_for(3)
    return world
