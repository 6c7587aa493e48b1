"""The work that a routine call skips is done soon after, even if no other input arrives."""

from __future__ import annotations

from functools import partial

import pytest

from slimjobs.core.machine.disk_gauge import HEADROOM_BYTES
from slimjobs.core.machine.inputs import Input, Now, Started, Tick
from slimjobs.core.machine.machine import Machine
from slimjobs.core.machine.outputs import (
    LogMessage,
    Observe,
    Response,
    SaveSnapshot,
    Send,
    StartEffect,
    StartScaling,
    Stop,
    WakeAt,
)
from slimjobs.core.machine.raft_driver import APPLY_BATCH_BYTES
from slimjobs.core.machine.requests.dispatcher import MAX_RUNS_PER_BATCH
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Delete, Phase
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import EVENT_LEVEL
from slimjobs.eventlog.raft import Index, NodeId
from slimjobs.eventlog.raft.messages import Append, AppendResponse, CommitNotice
from slimjobs.eventlog.storage.requests import FreeSpace
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import three_nodes
from tests.core.machine.support.requests import show, trigger
from tests.core.machine.support.world_steps import DEFINITIONS
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.simulation.engine.world import World, definition
from tests.support.disk import SimulatedDisk

NAMES = ("node-0", "node-1", "node-2")


OTHERS = Response | Send | StartEffect | StartScaling | Observe | LogMessage | SaveSnapshot | Stop


def test_founder_with_fast_disk_adds_peers() -> None:
    disk = SimulatedDisk()
    start, state, blank = disk.start(seed=1)
    settings = MachineSettings(name="node-0", peers={name: f"{name}:1" for name in NAMES}, version="1")
    machine = Machine(start, state, disk.writable_bytes, "c1", settings, blank)
    now = Now(1_700_000_000_000, 1_003_000_000)
    wakes: list[int | None] = []

    def turn(*inputs: Input) -> None:
        for output in machine.handle(inputs, now):
            if isinstance(output, WakeAt):
                wakes.append(output.monotonic_ns)
            elif not isinstance(
                output, Response | Send | StartEffect | StartScaling | Observe | LogMessage | SaveSnapshot | Stop
            ):
                disk.take(output)

    def write_all() -> None:
        while disk.pending:
            for response in disk.carry_out():
                turn(response)

    turn(Started())
    for number, name in enumerate(NAMES[1:], 100):
        connected = Hello(
            PROTOCOL, "", name, NodeId(number), empty=True, guest=False, level=EVENT_LEVEL, version="1", has_log=False
        )
        turn(PeerConnected(connected))
    write_all()
    while set(machine.state.members) != set(NAMES):
        assert wakes[-1] is not None, "no timer is set"
        now = Now(now.wall_ms + 10, max(now.monotonic_ns, wakes[-1]))
        turn(Tick())
        write_all()


def test_single_node_configures_without_orchestrator() -> None:
    world = World(DEFINITIONS)
    world.settle_node()
    assert world.machine.ready


def test_idle_single_node_deletes_orphan() -> None:
    world = World({"fib": definition(cap=2, ttl_seconds=3)})
    world.settle()
    world.request(trigger(1))
    for _ in range(1000):
        steps = [step for step in world.possible() if step != world.wake and not collects(world, step)]
        (steps or [world.wake])[0]()
        if not steps and any(job.ttl_seconds is not None for job in world.orchestrator.objects.values()):
            break
    else:
        raise AssertionError("it never gets its time to live")
    for _ in range(100):
        while world.disk.pending:
            world.write()
        if any(isinstance(sent.effect, Delete) for sent in world.in_flight):
            return
        assert world.wake_at is not None, "no timer is set"
        world.wake()
    raise AssertionError(f"orphans were not deleted: {world.orphans()}")


def collects(world: World, step: object) -> bool:
    """Whether this step is the garbage collection of an ended object, which is late here."""
    if not isinstance(step, partial) or step.func != world.orchestrator.move:
        return False
    return world.orchestrator.objects[step.args[0]].phase is Phase.SUCCEEDED


def test_request_behind_blocked_trigger_is_served() -> None:
    world = World(DEFINITIONS)
    world.settle()
    world.request(trigger(2, overrides=Overrides(depends_on=("db",))))
    world.turn(FreeSpace(HEADROOM_BYTES + 20_000))
    for run in (3, 4):
        world.call(trigger(run, overrides=Overrides(args=("x" * 12_000,), depends_on=("db",))))
    query = world.query(show(2, wait_seconds=1.0))
    requested_ns = world.now.monotonic_ns
    world.settle_node()
    while query not in world.responses:
        assert world.wake_at is not None, "no timer is set"
        world.wake()
        world.settle_node()
    assert SECOND <= world.now.monotonic_ns - requested_ns < 1.1 * SECOND


@pytest.mark.slow
def test_follower_learns_commit_by_next_tick() -> None:
    world = three_nodes()
    leader, follower = leader_and_follower(world)
    for first in range(1, 61, 3):
        for run in range(first, first + 3):
            world.call(leader.name, trigger(run))
            world.run_until(partial(is_committed, leader, run))
        committed, since_ns = leader.raft.commit, world.timeline.now_ns
        world.run_until(partial(knows_committed, follower, committed))
        assert world.timeline.now_ns - since_ns <= 12 * MILLISECOND
        world.run_for(0.137)


def is_committed(host: Host, run: int) -> bool:
    known = host.machine.state.run_state(run_of(run)) is not None
    return known and host.raft.commit == host.raft.last_index


def knows_committed(host: Host, index: Index) -> bool:
    return host.raft.commit >= index


def test_follower_applies_commits_at_once() -> None:
    world = three_nodes()
    leader, follower = leader_and_follower(world)
    for run in range(1, 20):
        world.request(leader.name, trigger(run))
        index = leader.raft.commit
        world.run_until(partial(knows_committed, follower, index))
        assert has_applied(follower, index)


@pytest.mark.slow
def test_follower_applies_at_once_for_read() -> None:
    world = three_nodes()
    leader, follower = leader_and_follower(world)
    for run in range(1, 20):
        world.network.loses = lambda message: isinstance(message, Append) and message.to == follower.raft.id
        world.request(leader.name, trigger(run))
        read, index = world.query(follower.name, ListRuns("fib", True)), leader.raft.commit
        world.run_for(0.05)
        world.network.loses = lambda message: False
        world.run_until(partial(knows_committed, follower, index))
        assert has_applied(follower, index)
        assert read in world.clients.responses


def leader_and_follower(world: ClusterWorld) -> tuple[Host, Host]:
    assert world.leader is not None
    return world.leader, next(host for host in world.hosts.values() if host is not world.leader)


def has_applied(host: Host, index: Index) -> bool:
    return host.machine.raft_status.applied_index >= index


# A dozen batches that were decided in one call kept a leader from its heartbeats.
def test_long_batches_are_split_across_calls() -> None:
    world = World(DEFINITIONS)
    world.settle()
    batches = [
        trigger(*range(first, first + MAX_RUNS_PER_BATCH))
        for first in (1, 1 + MAX_RUNS_PER_BATCH, 1 + 2 * MAX_RUNS_PER_BATCH)
    ]
    world.call_together(batches)
    for decided in (1, 2, 3):
        known = [world.machine.state.run_state(batch.runs[0].run) is not None for batch in batches]
        assert known == [True] * decided + [False] * (3 - decided)
        assert world.wake_at is not None
        assert decided == 3 or world.wake_at <= world.now.monotonic_ns
        world.wake()


# Three megabytes in one call took a follower half a second. On a busy machine two of them deposed their leader so.
def test_lagging_follower_applies_in_portions() -> None:
    world = three_nodes()
    leader, follower = leader_and_follower(world)
    world.network.loses = lambda message: isinstance(message, Append) and message.to == follower.raft.id
    for run in range(1, 41):
        world.request(leader.name, trigger(run, overrides=Overrides(args=("x" * 60_000,))))
    world.network.loses = lambda message: False
    applied_index, portions = follower.machine.raft_status.applied_index, list[int]()

    def has_caught_up() -> bool:
        nonlocal applied_index
        before, applied_index = applied_index, follower.machine.raft_status.applied_index
        portions.append(sum(len(entry.payload) for entry in world.consistency.entries[before:applied_index]))
        return has_applied(follower, leader.raft.commit)

    world.run_until(has_caught_up)
    assert max(portions) < APPLY_BATCH_BYTES + 61_000


def test_deposed_leader_applies_own_records_at_once() -> None:
    world = three_nodes()
    deposed, other = leader_and_follower(world)
    written = Index(deposed.raft.last_index + 1)
    world.network.loses = lambda message: message.to == deposed.raft.id or isinstance(message, AppendResponse)
    world.call(deposed.name, trigger(1))
    world.run_until(lambda: other.raft.last_index > written)  # because of the next leader's first entry
    world.network.loses = lambda message: isinstance(message, AppendResponse)
    world.run_until(lambda: deposed.raft.leader not in (0, deposed.raft.id) and deposed.raft.last_index > written)
    assert deposed.raft.commit < written
    notice = CommitNotice(deposed.raft.leader, deposed.raft.id, deposed.raft.term, written)
    deposed.machine.handle([notice], deposed.clock.now(world.timeline.now_ns))
    assert has_applied(deposed, written)
