"""The faults of the second tier, each a task that injects a fault and repairs it after a while.

A seed draws which of them occur, and how often. At most a minority of the disks is lost at a time.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Final

import trio

from slimjobs.core.decide.commands import TransferLeadership
from tests.simulation.checkers.consistency_checker import raft_of
from tests.simulation.programs.cluster import FAST, NAMES, ProgramCluster
from tests.simulation.programs.histories import AgingFiles
from tests.simulation.programs.network import HEALTHY
from tests.simulation.programs.process import NodeProcess

STEPS: Final = 14
"""The most disk operations until a kill takes effect. No single job of a disk takes many more."""


class FaultInjector:
    """Injects the wanted faults of one seed. Their functions and rates are at the end of this file."""

    def __init__(self, cluster: ProgramCluster, wanted: Collection[str]) -> None:
        self.cluster, self.random = cluster, cluster.random
        self.interval_seconds = self.random.choice([0.3, 1.0, 3.0])
        weights = {fault: weight * self.random.choice([0, 1, 1, 3]) for fault, weight in FAULTS.items()}
        drawn = {fault: weight for fault, weight in weights.items() if weight} or dict(FAULTS)
        self.faults = {fault: weight for fault, weight in drawn.items() if fault.__name__ in wanted}

    async def inject_forever(self, nursery: trio.Nursery) -> None:
        """Cause one fault after the other. They may overlap."""
        while self.faults:
            await trio.sleep(self.random.uniform(0.001, 2 * self.interval_seconds))
            (fault,) = self.random.choices(list(self.faults), list(self.faults.values()))
            self.cluster.trace.faults[fault.__name__] += 1
            nursery.start_soon(fault, self)

    def any_process(self) -> NodeProcess | None:
        """A running process, often the leader's."""
        serving, leader = self.cluster.serving, self.cluster.leader
        if leader is not None and self.random.random() < 0.4:
            return leader
        return self.random.choice(serving) if serving else None

    async def pause(self, least: float, limit: float) -> None:
        """Wait while the fault lasts."""
        await trio.sleep(self.random.uniform(least, limit))

    @property
    def can_lose_disk(self) -> bool:
        """Whether one disk may be lost: every host runs and is a voter, according to the log and to every node."""
        serving = self.cluster.serving
        if len(serving) < len(NAMES):
            return False
        nodes = {process.checked_machine.id for process in serving}
        seen = [
            self.cluster.membership,
            *(raft_of(process.checked_machine).membership for process in serving),
        ]
        return all(set(membership.voters) == nodes for membership in seen)


Fault = Callable[[FaultInjector], Awaitable[None]]


async def kill(injector: FaultInjector) -> None:
    """The process dies. The operating system keeps what was written, synced or not."""
    if (process := injector.any_process()) is not None:
        injector.cluster.kill(process, injector.random.randrange(STEPS))


async def power_loss(injector: FaultInjector) -> None:
    """Part of what was not synced is lost. Sometimes the power fails again while the node starts."""
    if (process := injector.any_process()) is not None:
        injector.cluster.kill(process, injector.random.randrange(STEPS), power=True)
        if injector.random.random() < 0.3:
            process.host.files.steps_to_power_loss = injector.random.randint(1, STEPS)


async def power_loss_of_all(injector: FaultInjector) -> None:
    for process in injector.cluster.serving:
        injector.cluster.kill(process, injector.random.randrange(STEPS), power=True)


async def wipe(injector: FaultInjector) -> None:
    """A disk is lost, and a new node takes the place of the one that had it."""
    if injector.can_lose_disk and (process := injector.any_process()) is not None:
        injector.cluster.kill(process)
        injector.cluster.trace.record(process.name, "has lost its disk")
        process.host.files = AgingFiles()


async def stop(injector: FaultInjector) -> None:
    if (process := injector.any_process()) is not None:
        await injector.cluster.stop(process)


async def suspend(injector: FaultInjector) -> None:
    if (process := injector.any_process()) is not None:
        injector.cluster.suspend(process)
        await injector.pause(0.01, 6)
        if not process.dead:
            await resume(injector.cluster, process)


async def resume(cluster: ProgramCluster, process: NodeProcess) -> None:
    cluster.trace.record(process.name, "resumes")
    cluster.resume(process.host)
    await process.resume()


async def cut(injector: FaultInjector) -> None:
    """Cut one direction of a link, a whole link, or all links of a node."""
    network, (one, two, three) = injector.cluster.network, injector.random.sample(NAMES, 3)
    cut = injector.random.choice(
        [{(one, two)}, {(one, two), (two, one)}, {(one, two), (two, one), (one, three), (three, one)}]
    )
    injector.cluster.trace.record("cut:", *sorted(cut))
    network.cut |= cut
    network.changed()
    await injector.pause(0.1, 8)
    network.cut -= cut
    network.changed()


async def degrade_network(injector: FaultInjector) -> None:
    """Messages are slow for a while, and some are very late."""
    network = injector.cluster.network
    network.latency = (0.00005, injector.random.choice([0.002, 0.02, 0.2]))
    network.late = injector.random.choice([0.0, 0.01, 0.1])
    injector.cluster.trace.record("network conditions:", network.latency, network.late)
    await injector.pause(0.5, 8)
    network.latency, network.late = HEALTHY, 0.0


async def reset(injector: FaultInjector) -> None:
    """Connections end in the middle of a message."""
    for _ in range(injector.random.choice([1, 1, 6])):
        injector.cluster.network.reset()


async def clock(injector: FaultInjector) -> None:
    """A wall clock jumps, sometimes so far that its node must not lead."""
    host = injector.cluster.hosts[injector.random.choice(NAMES)]
    jump_ms = injector.random.choice([50, 1000, 1000, 20_000])
    host.skew_ms = injector.random.randint(-jump_ms, jump_ms)
    injector.cluster.trace.record("the clock of", host.name, "is wrong by", host.skew_ms)


async def slow_disk(injector: FaultInjector) -> None:
    """A disk is slow, or stalls for seconds."""
    host = injector.cluster.hosts[injector.random.choice(NAMES)]
    host.disk_seconds = injector.random.choice([(0.001, 0.02), (0.001, 0.3), (0.001, 3.0), (2.0, 5.0)])
    injector.cluster.trace.record("the disk of", host.name, "takes", host.disk_seconds)
    await injector.pause(0.1, 6)
    host.disk_seconds = FAST


async def failing_disk(injector: FaultInjector) -> None:
    """One of the next syncs fails, which ends the node."""
    if (process := injector.any_process()) is not None:
        injector.cluster.trace.record("the disk of", process.name, "will fail")
        process.files.syncs_to_failure = 1 + injector.random.randrange(6)


async def full_disk(injector: FaultInjector) -> None:
    """A disk fills up, at once or after a little more."""
    host = injector.cluster.hosts[injector.random.choice(NAMES)]
    left = injector.random.choice([0, 500, 20_000, 200_000])
    injector.cluster.trace.record("the disk of", host.name, "has only", left, "bytes left")
    host.files.capacity, host.was_full = host.files.used + left, True
    await injector.pause(0.5, 6)
    host.files.capacity = None


async def transfer(injector: FaultInjector) -> None:
    if (process := injector.any_process()) is not None:
        await injector.cluster.request(process, TransferLeadership(injector.random.choice(["", *NAMES])))


async def reload(injector: FaultInjector) -> None:
    """The configuration file changes on one host or on all, sometimes to something unreadable."""
    configuration = injector.cluster.configuration
    content = (
        configuration(injector.random.randrange(5)) if injector.random.random() < 0.8 else b'{"Configurations": [}'
    )
    for name in injector.random.choice([NAMES, [injector.random.choice(NAMES)]]):
        injector.cluster.hosts[name].configuration = content
        injector.cluster.trace.record(name, "is configured by", len(content), "bytes")


async def disrupt_orchestrator(injector: FaultInjector) -> None:
    """The orchestrator is down, or slow, or some requests are late and some responses lost."""
    server = injector.cluster.server
    match injector.random.randrange(3):
        case 0:
            server.down = True
            for feed in server.objects.feeds.values():
                feed.lose("the server is down")
        case 1:
            server.slowest_seconds = injector.random.choice([0.3, 3.0])
        case _:
            server.lost, server.late = injector.random.choice([0.0, 0.2]), injector.random.choice([0.0, 0.1])
    injector.cluster.trace.record("orchestrator:", server.down, server.slowest_seconds, server.lost, server.late)
    await injector.pause(0.5, 8)
    restore_orchestrator(injector.cluster)


async def lose_watches(injector: FaultInjector) -> None:
    for feed in injector.cluster.server.objects.feeds.values():
        feed.lose("connection lost")


async def vanish(injector: FaultInjector) -> None:
    """Remove an object by hand."""
    objects = injector.cluster.server.objects
    if objects.objects:
        objects.vanish(injector.random.choice(list(objects.objects)))


def restore_orchestrator(cluster: ProgramCluster) -> None:
    """End all faults of the orchestrator."""
    server = cluster.server
    server.down, server.slowest_seconds, server.lost, server.late = False, 0.02, 0.0, 0.0


async def end_faults(cluster: ProgramCluster) -> None:
    cluster.trace.record("the faults end")
    restore_orchestrator(cluster)
    cluster.network.cut.clear()
    cluster.network.latency, cluster.network.late = HEALTHY, 0.0
    cluster.network.changed()
    cluster.slowest_start_seconds = 0.5
    for host in cluster.hosts.values():
        host.configuration = cluster.configuration(0)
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
