"""The faults of the second tier, each a task that causes harm and repairs it after a while.

A seed draws which of them occur, and how often. At most a minority of the disks is lost at a time.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final

import trio

from slimjobs.core.decide.commands import TransferLeadership
from tests.core.machine.support.consistency_checker import raft_of
from tests.eventlog.storage.support.simulated_files import SimulatedFiles
from tests.simulation.programs.cluster import FAST, NAMES, Cluster, configuration
from tests.simulation.programs.network import HEALTHY
from tests.simulation.programs.process import NodeProcess

STEPS: Final = 14
"""The most disk operations until a kill takes effect. No single job of a disk takes many more."""


class FaultInjector:
    """Injects the wanted faults of one seed. Their functions and rates are at the end of this file."""

    def __init__(self, cluster: Cluster, wanted: Collection[str]) -> None:
        self.cluster, self.random = cluster, cluster.random
        self.calm_seconds = self.random.choice([0.3, 1.0, 3.0])
        weights = {fault: weight * self.random.choice([0, 1, 1, 3]) for fault, weight in FAULTS.items()}
        drawn = {fault: weight for fault, weight in weights.items() if weight} or dict(FAULTS)
        self.faults = {fault: weight for fault, weight in drawn.items() if fault.__name__ in wanted}

    async def inject_forever(self, nursery: trio.Nursery) -> None:
        """Cause one fault after the other. They may overlap."""
        while self.faults:
            await trio.sleep(self.random.uniform(0.001, 2 * self.calm_seconds))
            (fault,) = self.random.choices(list(self.faults), list(self.faults.values()))
            self.cluster.trace.faults[fault.__name__] += 1
            nursery.start_soon(fault, self)

    def any_process(self) -> NodeProcess | None:
        """A running process, often the leader's."""
        serving, leader = self.cluster.serving, self.cluster.leader
        if leader is not None and self.random.random() < 0.4:
            return leader
        return self.random.choice(serving) if serving else None

    async def pause(self, least: float, most: float) -> None:
        """Wait while the fault lasts."""
        await trio.sleep(self.random.uniform(least, most))

    @property
    def can_lose_disk(self) -> bool:
        """Whether one disk may be lost: every host runs and is a voter, according to the log and to every node."""
        serving = self.cluster.serving
        if len(serving) < len(NAMES):
            return False
        nodes = {life.checked_machine.id for life in serving}
        seen = [self.cluster.consistency.membership, *(raft_of(life.checked_machine).membership for life in serving)]
        return all(set(membership.voters) == nodes for membership in seen)


Fault = Callable[[FaultInjector], Awaitable[None]]


async def kill(harm: FaultInjector) -> None:
    """The process dies. The operating system keeps what was written, synced or not."""
    if (life := harm.any_process()) is not None:
        harm.cluster.kill(life, harm.random.randrange(STEPS))


async def power_loss(harm: FaultInjector) -> None:
    """Part of what was not synced is lost. Sometimes the power fails again while the node starts."""
    if (life := harm.any_process()) is not None:
        harm.cluster.kill(life, harm.random.randrange(STEPS), power=True)
        if harm.random.random() < 0.3:
            life.host.files.steps_to_power_loss = harm.random.randint(1, STEPS)


async def power_loss_of_all(harm: FaultInjector) -> None:
    for life in harm.cluster.serving:
        harm.cluster.kill(life, harm.random.randrange(STEPS), power=True)


async def wipe(harm: FaultInjector) -> None:
    """A disk is lost, and a new node takes the place of the one that had it."""
    if harm.can_lose_disk and (life := harm.any_process()) is not None:
        harm.cluster.kill(life)
        harm.cluster.trace.record(life.name, "has lost its disk")
        life.host.files = SimulatedFiles()


async def stop(harm: FaultInjector) -> None:
    if (life := harm.any_process()) is not None:
        await harm.cluster.stop(life)


async def suspend(harm: FaultInjector) -> None:
    if (life := harm.any_process()) is not None:
        harm.cluster.suspend(life)
        await harm.pause(0.01, 6)
        if not life.dead:
            await resume(harm.cluster, life)


async def resume(cluster: Cluster, life: NodeProcess) -> None:
    cluster.trace.record(life.name, "goes on")
    cluster.resume(life.host)
    await life.resume()


async def cut(harm: FaultInjector) -> None:
    """Cut one direction of a link, a whole link, or all links of a node."""
    roads, (one, two, three) = harm.cluster.network, harm.random.sample(NAMES, 3)
    cut = harm.random.choice(
        [{(one, two)}, {(one, two), (two, one)}, {(one, two), (two, one), (one, three), (three, one)}]
    )
    harm.cluster.trace.record("cut:", *sorted(cut))
    roads.cut |= cut
    roads.changed()
    await harm.pause(0.1, 8)
    roads.cut -= cut
    roads.changed()


async def degrade_network(harm: FaultInjector) -> None:
    """Messages are slow for a while, and some are very late."""
    roads = harm.cluster.network
    roads.latency = (0.00005, harm.random.choice([0.002, 0.02, 0.2]))
    roads.late = harm.random.choice([0.0, 0.01, 0.1])
    harm.cluster.trace.record("weather:", roads.latency, roads.late)
    await harm.pause(0.5, 8)
    roads.latency, roads.late = HEALTHY, 0.0


async def reset(harm: FaultInjector) -> None:
    """Connections end in the middle of a message."""
    for _ in range(harm.random.choice([1, 1, 6])):
        harm.cluster.network.reset()


async def clock(harm: FaultInjector) -> None:
    """A wall clock jumps, sometimes so far that its node must not lead."""
    host = harm.cluster.hosts[harm.random.choice(NAMES)]
    jump_ms = harm.random.choice([50, 1000, 1000, 20_000])
    host.skew_ms = harm.random.randint(-jump_ms, jump_ms)
    harm.cluster.trace.record("the clock of", host.name, "is wrong by", host.skew_ms)


async def slow_disk(harm: FaultInjector) -> None:
    """A disk is slow, or stalls for seconds."""
    host = harm.cluster.hosts[harm.random.choice(NAMES)]
    host.disk_seconds = harm.random.choice([(0.001, 0.02), (0.001, 0.3), (0.001, 3.0), (2.0, 5.0)])
    harm.cluster.trace.record("the disk of", host.name, "takes", host.disk_seconds)
    await harm.pause(0.1, 6)
    host.disk_seconds = FAST


async def failing_disk(harm: FaultInjector) -> None:
    """One of the next syncs fails, which ends the node."""
    if (life := harm.any_process()) is not None:
        harm.cluster.trace.record("the disk of", life.name, "will fail")
        life.files.syncs_to_failure = 1 + harm.random.randrange(6)


async def full_disk(harm: FaultInjector) -> None:
    """A disk fills up, at once or after a little more."""
    host = harm.cluster.hosts[harm.random.choice(NAMES)]
    left = harm.random.choice([0, 500, 20_000, 200_000])
    harm.cluster.trace.record("the disk of", host.name, "has only", left, "bytes left")
    host.files.capacity = host.files.used + left
    await harm.pause(0.5, 6)
    host.files.capacity = None


async def transfer(harm: FaultInjector) -> None:
    if (life := harm.any_process()) is not None:
        await harm.cluster.request(life, TransferLeadership(harm.random.choice(["", *NAMES])))


async def reload(harm: FaultInjector) -> None:
    """The configuration file changes on one host or on all, sometimes to something unreadable."""
    content = configuration(harm.random.randrange(5)) if harm.random.random() < 0.8 else b'{"Configurations": [}'
    for name in harm.random.choice([NAMES, [harm.random.choice(NAMES)]]):
        harm.cluster.hosts[name].configuration = content
        harm.cluster.trace.record(name, "is configured by", len(content), "bytes")


async def disrupt_orchestrator(harm: FaultInjector) -> None:
    """The orchestrator is down, or slow, or some requests are late and some answers lost."""
    server = harm.cluster.server
    match harm.random.randrange(3):
        case 0:
            server.down = True
            for feed in server.objects.feeds.values():
                feed.lose("the server is down")
        case 1:
            server.slowest_seconds = harm.random.choice([0.3, 3.0])
        case _:
            server.lost, server.late = harm.random.choice([0.0, 0.2]), harm.random.choice([0.0, 0.1])
    harm.cluster.trace.record("orchestrator:", server.down, server.slowest_seconds, server.lost, server.late)
    await harm.pause(0.5, 8)
    restore_orchestrator(harm.cluster)


async def lose_watches(harm: FaultInjector) -> None:
    for feed in harm.cluster.server.objects.feeds.values():
        feed.lose("connection lost")


async def vanish(harm: FaultInjector) -> None:
    """Somebody removes an object by hand."""
    objects = harm.cluster.server.objects
    if objects.objects:
        objects.vanish(harm.random.choice(list(objects.objects)))


def restore_orchestrator(cluster: Cluster) -> None:
    """End all trouble with the orchestrator."""
    server = cluster.server
    server.down, server.slowest_seconds, server.lost, server.late = False, 0.02, 0.0, 0.0


async def end_faults(cluster: Cluster) -> None:
    cluster.trace.record("the harm ends")
    restore_orchestrator(cluster)
    cluster.network.cut.clear()
    cluster.network.latency, cluster.network.late = HEALTHY, 0.0
    cluster.network.changed()
    cluster.slowest_start_seconds = 0.5
    for host in cluster.hosts.values():
        host.configuration = configuration(0)
        host.skew_ms = 0
        host.disk_seconds = FAST
        host.files.capacity = host.files.syncs_to_failure = host.files.steps_to_power_loss = None
        if host.process is not None and host.process.suspended:
            await resume(cluster, host.process)


FAULTS: Final[Mapping[Fault, float]] = {
    kill: 3,
    power_loss: 3,
    power_loss_of_all: 0.5,
    wipe: 1,
    stop: 2,
    suspend: 2,
    cut: 4,
    degrade_network: 3,
    reset: 3,
    clock: 1,
    slow_disk: 3,
    failing_disk: 2,
    full_disk: 1,
    transfer: 2,
    reload: 1,
    disrupt_orchestrator: 3,
    lose_watches: 1,
    vanish: 1,
}
"""All faults, with their relative rates."""

FAULT_NAMES: Final = tuple(fault.__name__ for fault in FAULTS)
