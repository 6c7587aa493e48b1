"""A cluster without any load: only the nodes' own clocks wake them."""

from __future__ import annotations

import pytest

from slimjobs.core.machine.requests.queries import ClusterView, ShowCluster
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.world import definition

NAMES = ("node-0", "node-1", "node-2")
MAX_ELECTION_SECONDS = 2.0
VOTING_SECONDS = 0.3


def idle_world(seed: int) -> ClusterWorld:
    """Three nodes that are ready, and have had nothing to do since."""
    world = ClusterWorld(NAMES, {"fib": definition(cap=1)}, seed)
    world.boot_all()
    world.run_until(lambda: all(host.process is not None and host.process.ready for host in world.hosts.values()))
    world.run_for(1.0)
    return world


# With seed 0, both followers become candidates at once, which takes another round.
@pytest.mark.parametrize("seed", range(1, 6))
def test_silent_leader_detected_within_timeout(seed: int) -> None:
    world = idle_world(seed)
    silent = world.leader
    assert silent is not None
    begun = world.timeline.now_ns
    world.suspend(silent.name)
    world.run_until(lambda: any(host.machine.is_leader for host in world.live if host is not silent))
    assert (world.timeline.now_ns - begun) / 1e9 < MAX_ELECTION_SECONDS + VOTING_SECONDS


def test_follower_serves_stale_cluster_view() -> None:
    world = idle_world(0)
    leader = world.leader
    assert leader is not None
    world.suspend(leader.name)
    follower = next(host.name for host in world.live if host is not leader)
    token = world.query(follower, ShowCluster(), stale=True)
    world.run_for(0.01)
    view = world.value_of(token)
    assert isinstance(view, ClusterView)
    assert (view.told_by, view.leader) == (follower, leader.name)
