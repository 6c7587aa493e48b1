"""The faults of the cluster. Each function causes one, lets it last, and returns when it is over."""

from __future__ import annotations

import os
import random
import shutil
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from tests.deploy.cluster.support.committed_log import CommittedLog
from tests.deploy.cluster.support.load import Load
from tests.support.clusters import Cluster
from tests.support.network import Cut
from tests.support.nodes import Node
from tests.support.processes import paused

SUSPEND_SECONDS: Final = 3.0
LOST_DISKS: Final = "lost-disks"


class FaultContext:
    """The cluster and load that faults act on. Each fault adds its details to `reports`."""

    def __init__(self, cluster: Cluster, load: Load, directory: Path, seed: int) -> None:
        self.cluster, self.load, self.directory = cluster, load, directory
        self.log = CommittedLog()
        self.random = random.Random(seed)
        self.reports: list[str] = []

    def random_node(self) -> Node:
        return self.random.choice(self.cluster.nodes)

    def seconds_without_service(self) -> float:
        """The time until a trigger that is sent from now on is acknowledged."""
        started, history = time.monotonic(), self.load.history
        self.cluster.until(lambda: history.acknowledged_since(started) is not None, "triggers are acknowledged")
        return (history.acknowledged_since(started) or started) - started

    def wait_until_healed(self) -> None:
        """Return once every node is ready again, and `log` has everything that was committed."""
        self.cluster.ready()
        self.log.refresh(self.cluster)

    def pause(self, minimum: float, maximum: float) -> None:
        time.sleep(self.random.uniform(minimum, maximum))


def kill_leader(context: FaultContext) -> None:
    """Measures how long the other nodes take to serve again."""
    leader = context.cluster.leader()
    killed_at = time.monotonic()
    leader.kill()
    took = time.monotonic() - killed_at + context.seconds_without_service()
    context.reports.append(f"{leader.name}; acknowledged again after {took:.2f} s")
    leader.start()


def kill_follower(context: FaultContext) -> None:
    """Clients do not notice."""
    follower = context.random.choice(context.cluster.leader_first()[1:])
    follower.kill()
    context.reports.append(follower.name)
    context.pause(0.0, 1.5)
    follower.start()


def stop_leader(context: FaultContext) -> None:
    """SIGSTOP: the node resumes as a stale leader."""
    leader = context.cluster.leader()
    with paused(leader.pid):
        resumes_at = time.monotonic() + SUSPEND_SECONDS
        took = context.seconds_without_service()
        context.reports.append(f"{leader.name}; acknowledged again after {took:.2f} s")
        time.sleep(max(0.0, resumes_at - time.monotonic()))


def stop_follower(context: FaultContext) -> None:
    """It resumes with an old log."""
    follower = context.random.choice(context.cluster.leader_first()[1:])
    context.reports.append(follower.name)
    with paused(follower.pid):
        time.sleep(SUSPEND_SECONDS)


def transfer_leadership(context: FaultContext) -> None:
    leader, *followers = context.cluster.leader_first()
    to = context.random.choice(followers)
    response = context.random_node().request("POST", "/cluster/transfer", {"To": to.name})
    assert response.status == 202, response
    context.reports.append(f"{leader.name} to {to.name}")
    context.cluster.until(lambda: context.cluster.leader() is to, f"{to.name} leads")


def restart_all(context: FaultContext) -> None:
    """One after the other, as in an upgrade."""
    for member in context.cluster:
        member.stop()
        member.start()
        context.wait_until_healed()


def lose_disk(context: FaultContext) -> None:
    """The node comes back with an empty directory, without even its identity."""
    member = context.random_node()
    context.reports.append(member.name)
    member.kill()
    (lost := context.directory / LOST_DISKS).mkdir(exist_ok=True)  # kept to explain a failure
    shutil.move(member.directory, lost / f"{member.name}-{len(os.listdir(lost))}")
    member.start()


def cut_one_way(context: FaultContext) -> None:
    """Drops the messages from one node to another, but not the reverse."""
    one, other = context.random.sample(context.cluster.nodes, 2)
    context.reports.append(f"{one.name} cannot send to {other.name}; {context.cluster.leader().name} led")
    context.cluster.network.cut(one.name, other.name, Cut.SILENT)
    context.pause(1.5, 3.0)


def cut_both_ways(context: FaultContext) -> None:
    """Disconnects two nodes; both still reach the third."""
    one, other = context.random.sample(context.cluster.nodes, 2)
    how = context.random.choice(list(Cut))
    context.reports.append(f"{one.name} and {other.name}, {how.value}; {context.cluster.leader().name} led")
    context.cluster.network.cut_both_ways(one.name, other.name, how)
    context.pause(1.5, 3.0)


def isolate(context: FaultContext) -> None:
    """A node, often the leader, can reach only clients."""
    member = context.cluster.leader() if context.random.random() < 0.7 else context.random_node()
    how = context.random.choice(list(Cut))
    context.reports.append(f"{member.name}, {how.value}; {context.cluster.leader().name} led")
    context.cluster.network.isolate(member.name, how)
    context.pause(1.5, 3.0)


Fault = Callable[[FaultContext], None]

FAULTS: Final[Mapping[str, Fault]] = {
    "the leader is killed": kill_leader,
    "a follower is killed": kill_follower,
    "the leader is suspended": stop_leader,
    "a follower is suspended": stop_follower,
    "leadership is transferred": transfer_leadership,
    "all are restarted": restart_all,
    "a disk is lost": lose_disk,
    "a link is cut one way": cut_one_way,
    "a link is cut both ways": cut_both_ways,
    "a node is isolated": isolate,
}
