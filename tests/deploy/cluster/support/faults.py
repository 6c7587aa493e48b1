"""The faults of the cluster. Each function causes one, lets it last, and returns when it is over."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from tests.deploy.cluster.support.committed_log import CommittedLog
from tests.deploy.cluster.support.load import Load
from tests.deploy.cluster.support.machines import Cluster, Machine, set_aside
from tests.deploy.cluster.support.network import Cut
from tests.deploy.support.nodes import until

SUSPEND_SECONDS: Final = 3.0
FAILOVER_SECONDS: Final = 2.5
TRANSFER_SECONDS: Final = 3.0
LOST_DISKS: Final = "lost-disks"


class FaultContext:
    """Where faults happen. `reports` is what each reports about itself."""

    def __init__(self, cluster: Cluster, load: Load, place: Path, seed: int) -> None:
        self.cluster, self.load, self.place = cluster, load, place
        self.log = CommittedLog()
        self.random = random.Random(seed)
        self.reports: list[str] = []
        self.failovers: list[float] = []

    def random_node(self) -> Machine:
        return self.random.choice(self.cluster.machines)

    def seconds_without_service(self) -> float:
        """The time until a trigger that is sent from now on is acknowledged."""
        begun, history = time.monotonic(), self.load.history
        until(lambda: history.acknowledged_since(begun) is not None, "triggers are acknowledged")
        return (history.acknowledged_since(begun) or begun) - begun

    def healed(self) -> None:
        """Return once every node is ready again, and the chronicle has everything that was committed."""
        self.cluster.until_ready()
        self.log.refresh(self.cluster)

    def last(self, least: float, most: float) -> None:
        time.sleep(self.random.uniform(least, most))


def kill_leader(scene: FaultContext) -> None:
    """Others serve in time, without it."""
    leader = scene.cluster.leader()
    killed_at = time.monotonic()
    leader.kill()
    took = time.monotonic() - killed_at + scene.seconds_without_service()
    scene.reports.append(f"{leader.name}; acknowledged again after {took:.2f} s")
    scene.failovers.append(took)
    leader.start()


def kill_follower(scene: FaultContext) -> None:
    """Clients do not notice."""
    follower = scene.random.choice(scene.cluster.followers())
    follower.kill()
    scene.reports.append(follower.name)
    scene.last(0.0, 1.5)
    follower.start()


def stop_leader(scene: FaultContext) -> None:
    """It resumes in the belief that it still leads."""
    leader = scene.cluster.leader()
    with leader.suspended():
        awakes_at = time.monotonic() + SUSPEND_SECONDS
        took = scene.seconds_without_service()
        scene.reports.append(f"{leader.name}; acknowledged again after {took:.2f} s")
        time.sleep(max(0.0, awakes_at - time.monotonic()))


def stop_follower(scene: FaultContext) -> None:
    """It resumes with an old log."""
    follower = scene.random.choice(scene.cluster.followers())
    scene.reports.append(follower.name)
    with follower.suspended():
        time.sleep(SUSPEND_SECONDS)


def transfer_leadership(scene: FaultContext) -> None:
    leader, to = scene.cluster.leader(), scene.random.choice(scene.cluster.followers())
    status, said, _ = scene.random_node().request("POST", "/cluster/transfer", {"To": to.name})
    assert status == 202, said
    scene.reports.append(f"{leader.name} to {to.name}")
    until(lambda: scene.cluster.leader() is to, f"{to.name} leads", TRANSFER_SECONDS)


def restart_all(scene: FaultContext) -> None:
    """One after the other, as in an upgrade."""
    for machine in scene.cluster.machines:
        took = machine.stop()
        scene.reports.append(f"{machine.name} stopped in {took:.2f} s")
        machine.start()
        scene.healed()


def lose_disk(scene: FaultContext) -> None:
    """The node comes back with an empty directory, without even its identity."""
    machine = scene.random_node()
    scene.reports.append(machine.name)
    machine.kill()
    set_aside(machine.directory, scene.place / LOST_DISKS)
    machine.start()


def cut_one_way(scene: FaultContext) -> None:
    """One node does not hear another, which still hears it."""
    one, other = scene.random.sample(scene.cluster.machines, 2)
    scene.reports.append(f"{one.name} is not heard by {other.name}; {scene.cluster.leader().name} led")
    scene.cluster.network.cut(one.name, other.name, Cut.SILENT)
    scene.last(1.5, 3.0)


def cut_both_ways(scene: FaultContext) -> None:
    """Two nodes do not hear each other; the third hears both."""
    one, other = scene.random.sample(scene.cluster.machines, 2)
    how = scene.random.choice(list(Cut))
    scene.reports.append(f"{one.name} and {other.name}, {how.value}; {scene.cluster.leader().name} led")
    scene.cluster.network.cut_both_ways(one.name, other.name, how)
    scene.last(1.5, 3.0)


def isolate(scene: FaultContext) -> None:
    """A node, often the leader, can reach only clients."""
    machine = scene.cluster.leader() if scene.random.random() < 0.7 else scene.random_node()
    how = scene.random.choice(list(Cut))
    scene.reports.append(f"{machine.name}, {how.value}; {scene.cluster.leader().name} led")
    scene.cluster.network.isolate(machine.name, how)
    scene.last(1.5, 3.0)


Fault = Callable[[FaultContext], None]

FAULTS: Final[Mapping[str, Fault]] = {
    "the leader is killed": kill_leader,
    "a follower is killed": kill_follower,
    "the leader stands still": stop_leader,
    "a follower stands still": stop_follower,
    "leadership is transferred": transfer_leadership,
    "all are restarted": restart_all,
    "a disk is lost": lose_disk,
    "a link is cut one way": cut_one_way,
    "a link is cut both ways": cut_both_ways,
    "a node is isolated": isolate,
}
