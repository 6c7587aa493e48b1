"""Scaling a StatefulSet while its pods start and end. The peers of a pod are those that it sees when it starts."""

from __future__ import annotations

from functools import partial

import msgspec
import pytest

from slimjobs.core.configuration.settings.stateful_set import StatefulSet, peers_of
from slimjobs.core.decide.commands import RunRequest, RunsAccepted, TransferLeadership, Transferred, Trigger
from slimjobs.core.machine.machine import Machine
from slimjobs.eventlog.events.runs import RunId
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.world import definition

DEFINITIONS = {"fib": definition(cap=2)}


def new_world(pods: int) -> ClusterWorld:
    return ClusterWorld([name(ordinal) for ordinal in range(pods)], DEFINITIONS)


def name(ordinal: int) -> str:
    return f"slimjobs-{ordinal}"


def start(world: ClusterWorld, replicas: int, *ordinals: int) -> None:
    """Start these pods. They see this number of replicas."""
    for ordinal in ordinals:
        peers = peers_of(StatefulSet("slimjobs", "demo", "nodes", replicas), ordinal, 3262)
        host = world.hosts[name(ordinal)]
        named = {peer.name: f"{peer.host}:{peer.port}" for peer in peers}
        host.settings = msgspec.structs.replace(host.settings, peers=named)
        world.boot(host.name)


def restart(world: ClusterWorld, replicas: int, *ordinals: int) -> None:
    """A rolling restart: each pod is ready before the next one is stopped."""
    for ordinal in ordinals:
        world.crash(name(ordinal))
        start(world, replicas, ordinal)
        world.run_until(partial(is_ready, world, ordinal))


def machine(world: ClusterWorld, ordinal: int) -> Machine:
    return world.hosts[name(ordinal)].machine


def is_ready(world: ClusterWorld, ordinal: int) -> bool:
    return machine(world, ordinal).ready


def voters(world: ClusterWorld) -> set[str]:
    named = {node: member for member, node in world.consistency.state.members.items()}
    return {named.get(node, "nobody") for node in world.consistency.membership.voters}


def pods(*ordinals: int) -> set[str]:
    return {name(ordinal) for ordinal in ordinals}


def cluster_of(pod_count: int) -> ClusterWorld:
    world = new_world(pod_count)
    start(world, pod_count, *range(pod_count))
    world.run_until(lambda: voters(world) == pods(*range(pod_count)))
    return world


def accepts_triggers(world: ClusterWorld, ordinal: int) -> bool:
    run = RunId(ordinal.to_bytes(10, "big"))
    return world.request(name(ordinal), Trigger((RunRequest(run, "fib"),), internal=True)) == RunsAccepted((run,))


def test_scale_up_adds_voters() -> None:
    world = new_world(5)
    start(world, 3, 0, 1, 2)
    world.run_until(lambda: voters(world) == pods(0, 1, 2))
    start(world, 5, 3, 4)
    restart(world, 5, 2, 1, 0)
    world.run_until(lambda: voters(world) == pods(0, 1, 2, 3, 4))
    assert accepts_triggers(world, 4)


def test_one_replica_becomes_three() -> None:
    world = new_world(3)
    start(world, 1, 0)
    assert accepts_triggers(world, 0)
    start(world, 3, 1, 2)
    world.crash(name(0))
    start(world, 3, 0)
    world.run_until(lambda: voters(world) == pods(0, 1, 2))
    assert accepts_triggers(world, 2)


def test_scale_down_removes_departed_members() -> None:
    world = cluster_of(5)
    world.crash(name(4))
    world.crash(name(3))
    world.run_for(10)
    assert voters(world) == pods(0, 1, 2, 3, 4), "they are expected to come back"
    restart(world, 3, 2, 1, 0)
    world.run_until(lambda: voters(world) == pods(0, 1, 2))
    assert accepts_triggers(world, 1)


@pytest.mark.slow
def test_surplus_pod_keeps_lower_ordinals() -> None:
    world = cluster_of(5)
    restart(world, 3, 4)
    assert world.request(name(0), TransferLeadership(name(4))) == Transferred(name(4))
    world.run_until(lambda: machine(world, 4).is_leader)
    world.crash(name(3))
    world.run_for(10)
    assert machine(world, 4).is_leader
    assert voters(world) == pods(0, 1, 2, 3, 4)


def test_surplus_pod_never_founds_cluster() -> None:
    world = new_world(3)
    start(world, 0, 2)
    start(world, 1, 1)
    world.run_for(30)
    assert not world.consistency.entries
    start(world, 3, 0)
    world.run_until(lambda: voters(world) == pods(0, 1, 2))
