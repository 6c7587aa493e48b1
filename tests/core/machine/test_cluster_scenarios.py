"""Scenarios with several nodes: founding, failover, forwarding, snapshots and upgrades."""

from __future__ import annotations

from itertools import pairwise

import msgspec
import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import DiskFull, NotPossible, OutcomeUnknown, Unavailable, UnavailableKind
from slimjobs.core.machine.cluster import messages
from slimjobs.core.machine.disk_gauge import HEADROOM_BYTES
from slimjobs.core.machine.inputs import HandOver
from slimjobs.core.machine.machine import MAX_READY_LAG
from slimjobs.core.machine.outputs import StopReason
from slimjobs.core.machine.requests.queries import ListRuns
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import Create, Job
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.runs import job_object_name, run_id_text
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.eventlog.raft import NodeId
from slimjobs.eventlog.raft.messages import Append, TimeoutNow
from slimjobs.eventlog.transport.hello import PROTOCOL, Hello, PeerConnected
from slimjobs.projections.views import RunDetail, RunPage
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import (
    DEFINITIONS,
    FREQUENT_SNAPSHOTS,
    NAMES,
    all_ready,
    assert_converged,
    followers,
    full_disks,
    has_new_leader,
    intercept_first,
    is_caught_up,
    leader_of,
    led_by,
    new_world,
    scale,
    seconds_until,
    three_nodes,
)
from tests.core.machine.support.requests import BIG, delete, show, trigger
from tests.simulation.engine.cluster_world import ClusterWorld, Host
from tests.support.next_level import NEXT_LEVEL, PRESENT_LEVEL

LATER = ("node-3", "node-4")
NEWER = MachineSettings(event_level=NEXT_LEVEL)


# Forming a cluster --------------------------------------------------------------------------------------------------


def test_founding_waits_for_all_peers() -> None:
    world = new_world()
    world.boot("node-0")
    world.boot("node-1")
    write_token = world.call("node-1", trigger(1))
    world.run_for(20)
    assert not world.consistency.entries
    assert isinstance(world.value_of(write_token), Unavailable)
    world.boot("node-2")
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    assert world.consistency.state.cluster.startswith("node-0"), "the lowest ordinal founds the cluster"
    assert set(world.consistency.membership.voters) == {1, 2, 3}


@pytest.mark.parametrize("wrong", NAMES)
def test_founding_waits_for_clocks_to_agree(wrong: str) -> None:
    world = new_world()
    clock = world.hosts[wrong].clock
    clock.skew_ms = 3 * 365 * 86_400_000
    world.boot_all()
    world.run_for(20)
    assert not world.consistency.entries
    others = [host.machine.not_ready for host in world.hosts.values() if host.name != wrong]
    assert others == 2 * [f"the cluster is not formed yet; not connected: {wrong}"]
    clock.skew_ms = 0
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    assert world.consistency.state.at <= clock.now(world.timeline.now_ns).wall_ms


def test_voters_join_one_by_one_as_learners() -> None:
    world = three_nodes()
    steps = [(set(each.voters), set(each.learners)) for each in world.consistency.memberships[1:]]
    assert steps[0] == ({1}, set()), "the founder is the first"
    for (voters, learners), (more, _) in pairwise(steps):
        assert more - voters <= learners
        assert len(more - voters) <= 1


def test_single_node_grows_to_three() -> None:
    world = new_world()
    alone, peers = world.hosts["node-0"], world.hosts["node-0"].settings.peers
    alone.settings = msgspec.structs.replace(alone.settings, peers={})
    world.boot("node-0")
    assert world.request("node-0", trigger(1)) == commands.RunsAccepted((run_of(1),))
    world.crash("node-0")
    alone.settings = msgspec.structs.replace(alone.settings, peers=peers)
    world.boot_all()
    assert_converged(world)
    assert isinstance(world.request("node-2", show(1)), RunDetail)


def end_all_but_the_first(world: ClusterWorld) -> None:
    """Tell all other nodes to end, which they do a moment later."""
    for name in NAMES[1:]:
        world.deliver(name, HandOver())
    world.run_for(4)
    for name in NAMES[1:]:
        world.crash(name)


def single_node_expecting_three() -> ClusterWorld:
    """A node that has served alone, and was stopped. Now three nodes are expected."""
    world = new_world()
    scale(world, 1)
    world.boot("node-0")
    world.request("node-0", trigger(1))
    world.crash("node-0")
    scale(world, 3)
    return world


def test_incomplete_cluster_serves_only_queries() -> None:
    world = single_node_expecting_three()
    world.network.loses = lambda message: isinstance(message, Append)  # so the other node never catches up
    world.boot("node-0")
    world.run_for(10)
    alone = world.request("node-0", show(1))
    assert isinstance(alone, Unavailable)
    assert alone.why == "not enough nodes have joined the cluster yet"
    world.boot("node-1")
    assert isinstance(world.request("node-0", show(1)), RunDetail)
    assert world.hosts["node-0"].machine.not_ready == "not enough nodes have joined the cluster yet"
    refused = world.request("node-0", trigger(2))
    assert isinstance(refused, Unavailable)
    assert refused.why == "not enough nodes have joined the cluster yet"


def test_waiting_node_leads_when_peers_are_dropped() -> None:
    world = single_node_expecting_three()
    world.boot("node-0")
    world.run_for(10)
    assert world.leader is None
    scale(world, 1)
    assert seconds_until(world, lambda: world.hosts["node-0"].machine.ready) < 0.1


def test_sole_voter_campaigns_once_on_slow_disk() -> None:
    world = ClusterWorld(NAMES[:1], DEFINITIONS)
    world.boot_all()
    world.run_until(lambda: all_ready(world))
    term = leader_of(world).raft.term
    world.crash("node-0")
    world.hosts["node-0"].disk_delay_ns = (5 * SECOND, 5 * SECOND)
    world.boot("node-0")
    world.run_until(lambda: world.leader is not None)
    assert leader_of(world).raft.term == term + 1


def test_cluster_grows_while_serving() -> None:
    world = ClusterWorld((*NAMES, *LATER), DEFINITIONS)
    scale(world, 3)
    world.boot_all()
    world.run_for(5)
    assert len(world.consistency.membership.voters) == 3, "unexpected nodes are rejected"
    scale(world, 5)
    write_token = world.call("node-1", trigger(1))
    assert_converged(world)
    assert len(world.consistency.membership.voters) == 5
    assert world.value_of(write_token) == commands.RunsAccepted((run_of(1),))


def test_single_node_serves_while_growing() -> None:
    world = new_world()
    scale(world, 1)
    world.boot("node-0")
    assert world.request("node-0", trigger(1)) == commands.RunsAccepted((run_of(1),))
    scale(world, 3)
    assert world.request("node-0", trigger(2)) == commands.RunsAccepted((run_of(2),))
    world.boot_all()
    assert_converged(world)
    assert len(world.consistency.membership.voters) == 3


@pytest.mark.parametrize("leader", NAMES)
def test_unexpected_node_leaves_and_rejoins(leader: str) -> None:
    world = three_nodes()
    before = set(world.consistency.membership.voters)
    scale(led_by(world, leader), 1)
    end_all_but_the_first(world)
    assert world.request("node-0", trigger(1)) == commands.RunsAccepted((run_of(1),))
    assert len(world.consistency.membership.voters) == 1
    scale(world, 3)
    world.boot_all()
    assert_converged(world)
    assert set(world.consistency.membership.voters) == before


def test_leadership_ends_on_remaining_node() -> None:
    world = three_nodes()
    world.crash("node-0")
    world.wipe("node-0")
    world.boot("node-0")
    assert_converged(world)
    scale(led_by(world, "node-2"), 1)
    world.run_for(5)
    term = leader_of(world).raft.term
    end_all_but_the_first(world)
    assert world.request("node-0", trigger(1)) == commands.RunsAccepted((run_of(1),))
    assert leader_of(world).raft.term == term + 1


def test_unexpected_node_serves_until_it_stops() -> None:
    world = led_by(three_nodes(), "node-0")
    scale(world, 1)
    world.run_for(3)
    assert world.request("node-1", trigger(1)) == commands.RunsAccepted((run_of(1),))
    assert isinstance(world.request("node-2", ListRuns("fib", True)), RunPage)


def test_wiped_node_catches_up_before_scale_down() -> None:
    world = three_nodes()
    world.request("node-1", trigger(1))
    world.crash("node-0")
    world.wipe("node-0")
    world.boot("node-0")
    wiped = world.hosts["node-0"]
    world.run_until(lambda: all(world.hosts[name].machine._members.is_connected(wiped.raft.id) for name in NAMES[1:]))
    world.run_until(lambda: wiped.machine._members.all_connected)
    assert not wiped.raft.last_index
    scale(world, 1)
    world.run_for(5)
    end_all_but_the_first(world)
    assert isinstance(world.request("node-0", show(1)), RunDetail)


def test_absent_unexpected_node_is_removed() -> None:
    world = three_nodes()
    world.crash("node-2")
    scale(world, 2)
    world.run_until(lambda: len(world.consistency.membership.voters) == 2)


def test_founding_uses_current_peer_list() -> None:
    world = ClusterWorld((*NAMES, *LATER), DEFINITIONS)
    for name in NAMES:
        world.boot(name)
    world.run_for(5)
    assert not world.consistency.entries
    scale(world, 3)
    world.run_until(lambda: len(world.consistency.membership.voters) == 3)


def test_interrupted_founder_founds_no_second_cluster() -> None:
    world = new_world()
    world.boot_all()
    world.run_until(lambda: world.hosts["node-0"].raft.last_index > 0)
    for name in NAMES:
        world.crash(name, done=1000)
    world.boot("node-0")
    for number, name in enumerate(NAMES[1:], 70):
        member = Hello(PROTOCOL, "another", name, NodeId(number), False, False, 1, "1", has_log=True)
        world.deliver("node-0", PeerConnected(member))
    world.run_for(20)
    assert world.hosts["node-0"].raft.last_index > 0
    assert not world.consistency.state.cluster


def test_wiped_node_rejoins_with_new_id() -> None:
    world = three_nodes()
    world.request("node-1", trigger(1))
    name = followers(world)[0].name
    world.crash(name)
    world.wipe(name)
    world.boot(name)
    world.run_until(lambda: world.hosts[name].machine.ready)
    assert_converged(world)
    assert len(world.consistency.membership.voters) == 3
    assert NodeId(4) in world.consistency.membership.voters


def test_removed_member_rejoins_only_when_wiped() -> None:
    world = three_nodes()
    name = followers(world)[0].name
    assert world.request(leader_of(world).name, commands.RemoveMember(name)) == commands.Removed(name)
    world.run_for(5)
    assert len(world.consistency.membership.voters) == 2
    assert "removed from the cluster" in world.hosts[name].machine.not_ready
    world.crash(name)
    world.boot(name)
    world.run_for(5)
    assert len(world.consistency.membership.voters) == 2
    world.crash(name)
    world.wipe(name)
    world.boot(name)
    assert_converged(world)
    assert len(world.consistency.membership.voters) == 3


def test_uncommitted_removal_does_not_block_leader() -> None:
    world = led_by(three_nodes(), "node-0")
    world.network.split({"node-0"}, {"node-1", "node-2"})
    world.call("node-0", commands.RemoveMember("node-1"))
    world.run_until(has_new_leader(world, "node-0"))
    world.request("node-2", commands.TransferLeadership("node-1"))
    world.run_until(lambda: leader_of(world).name == "node-1")
    world.run_for(5)
    world.network.heal()
    assert_converged(world)


def test_lost_removal_blocks_no_membership_change() -> None:
    world = led_by(three_nodes(), "node-0")
    world.network.split({"node-0"}, {"node-1", "node-2"})
    for run in range(10):
        world.call("node-0", trigger(run))
        world.run_for(0.001)
    world.call("node-0", commands.RemoveMember("node-1"))
    world.run_for(10)
    world.network.heal()
    assert_converged(world)
    scale(led_by(world, "node-0"), 2)
    world.run_until(lambda: len(world.consistency.membership.voters) == 2)


def test_removal_needing_too_many_voters_is_refused() -> None:
    world = three_nodes()
    last, first = (each.name for each in followers(world))
    assert world.request(leader_of(world).name, commands.RemoveMember(first)) == commands.Removed(first)
    world.run_for(5)
    refused = world.request(leader_of(world).name, commands.RemoveMember(last))
    assert isinstance(refused, NotPossible)
    assert f"Without '{last}' too few nodes" in refused.detail
    world.request(leader_of(world).name, trigger(1))


def test_empty_learner_survives_failover() -> None:
    world = new_world()
    world.network.loses = lambda message: isinstance(message, Append) and message.to == NodeId(3)
    world.boot_all()
    world.run_until(lambda: NodeId(2) in world.hosts["node-0"].raft.membership.voters)
    world.run_for(2)
    assert NodeId(3) in world.hosts["node-0"].raft.membership.learners
    world.crash("node-0", done=1000)
    world.network.loses = lambda message: False
    world.boot("node-0")
    assert_converged(world)


# Forwarding ---------------------------------------------------------------------------------------------------------


def test_trigger_at_any_node_is_visible_at_all() -> None:
    world = three_nodes()
    for number, name in enumerate(NAMES, 1):
        assert world.request(name, trigger(number)) == commands.RunsAccepted((run_of(number),))
        for other in NAMES:
            page = world.request(other, ListRuns("fib", True))
            assert isinstance(page, RunPage)
            assert len(page.rows) == number


def test_follower_serves_long_poll() -> None:
    world = three_nodes()
    name = followers(world)[0].name
    world.request(name, trigger(1))
    waiting = world.query(name, show(1, wait_seconds=20))
    assert seconds_until(world, lambda: waiting in world.clients.responses) < 1


def test_long_poll_at_follower_lasts_full_time() -> None:
    world = three_nodes()
    name = followers(world)[0].name
    world.effect_delay_ns = (60 * SECOND, 60 * SECOND)
    world.request(name, trigger(1, 2, 3, 4))
    waiting = world.query(name, show(4, wait_seconds=8))
    assert 8 <= seconds_until(world, lambda: waiting in world.clients.responses) < 9


def test_failover_accepts_triggers_soon() -> None:
    world = three_nodes()
    name = followers(world)[0].name
    world.crash(leader_of(world).name)
    token = world.call(name, trigger(1))
    assert seconds_until(world, lambda: token in world.clients.responses) < 2.5
    assert world.value_of(token) == commands.RunsAccepted((run_of(1),))


def forward_to_dying_leader(*, done: bool) -> ClusterWorld:
    """A follower forwards a trigger, and the leader dies before it responds. `done`: the third node has the entry."""
    world = three_nodes()
    leader, (one, other) = leader_of(world), followers(world)
    world.network.sever(leader.name, one.name)
    if not done:
        world.network.sever(leader.name, other.name)
    token = world.call(one.name, trigger(1))
    if done:
        world.run_until(lambda: run_of(1) in world.consistency.enqueued)
    else:
        world.run_until(lambda: run_of(1) in leader.machine.state.active)
    world.crash(leader.name, done=1000)
    world.network.heal()
    world.run_until(lambda: token in world.clients.responses)
    assert world.value_of(token) == commands.RunsAccepted((run_of(1),))
    world.boot_all()
    assert_converged(world)
    return world


def test_forwarded_trigger_with_lost_response_runs_once() -> None:
    world = forward_to_dying_leader(done=True)
    assert list(world.consistency.enqueued) == [run_of(1)]


def test_uncommitted_trigger_retried_at_next_leader() -> None:
    world = forward_to_dying_leader(done=False)
    assert list(world.consistency.enqueued) == [run_of(1)]


def test_deposed_leader_drops_uncommitted_state() -> None:
    world = three_nodes()
    deposed, others = leader_of(world), followers(world)
    world.network.split({deposed.name}, {host.name for host in others})
    lost = world.call(deposed.name, trigger(1))
    world.run_until(lambda: run_of(1) in deposed.machine.state.active)
    world.run_until(has_new_leader(world, deposed.name))
    assert world.request(others[0].name, trigger(2)) == commands.RunsAccepted((run_of(2),))
    assert run_of(1) in deposed.machine.state.active
    world.network.heal()
    world.run_until(lambda: run_of(2) in {*deposed.machine.state.active, *deposed.machine.state.finished})
    world.run_until(lambda: lost in world.clients.responses)
    assert_converged(world)


def test_leader_without_quorum_serves_no_read() -> None:
    world = three_nodes()
    alone, others = leader_of(world), followers(world)
    world.network.split({alone.name}, {host.name for host in others})
    read = world.query(alone.name, ListRuns("fib", True))
    stale = world.query(alone.name, ListRuns("fib", True), stale=True)
    world.run_until(lambda: read in world.clients.responses)
    assert isinstance(world.value_of(read), Unavailable)
    assert isinstance(world.value_of(stale), RunPage)


def test_isolated_leader_serves_committed_stale_reads() -> None:
    world = three_nodes()
    alone, others = leader_of(world), followers(world)
    assert isinstance(world.request(alone.name, trigger(1)), commands.RunsAccepted)
    world.network.split({alone.name}, {host.name for host in others})
    world.call(alone.name, trigger(2))
    world.run_until(lambda: world.clients.waiting == {})
    stale = world.query(alone.name, ListRuns("fib", True), stale=True)
    world.run_until(lambda: stale in world.clients.responses)
    page = world.value_of(stale)
    assert isinstance(page, RunPage)
    assert [row.id for row in page.rows] == [run_id_text(run_of(1))]
    world.network.heal()
    assert_converged(world)


def test_follower_read_waits_for_read_index() -> None:
    world = three_nodes()
    leader, behind = leader_of(world), followers(world)[0]
    world.network.loses = lambda message: isinstance(message, Append) and message.to == behind.raft.id
    world.request(leader.name, trigger(1))
    read = world.query(behind.name, ListRuns("fib", True))
    world.run_for(1)
    assert read not in world.clients.responses
    world.network.loses = lambda message: False
    world.run_until(lambda: read in world.clients.responses)
    page = world.value_of(read)
    assert isinstance(page, RunPage)
    assert len(page.rows) == 1


def test_deletion_with_lost_response_succeeds() -> None:
    world = three_nodes()
    name = followers(world)[0].name
    world.request(name, trigger(1, 2, 3))
    responses: list[messages.PeerMessage] = []

    def loses_the_first(message: messages.PeerMessage) -> bool:
        responses.extend([message] if isinstance(message, messages.ForwardedResponse) else [])
        return responses == [message]

    world.network.loses = loses_the_first
    assert world.request(name, delete(3)) == commands.Deleted(promised=True)
    assert len(responses) == 2


def test_late_copy_of_refused_trigger_is_ignored() -> None:
    world = three_nodes()
    leader, follower = leader_of(world), followers(world)[0]
    with full_disks(world):
        held = intercept_first(world, messages.ForwardedResponse)
        token = world.call(follower.name, trigger(1))
        world.run_until(lambda: bool(held))
    assert isinstance(held[0], messages.ForwardedResponse)
    assert held[0].value == DiskFull()
    repeated = intercept_first(world, messages.ForwardedRequest)
    world.run_until(lambda: bool(repeated))
    world.deliver(follower.name, *held)  # too late to count
    world.deliver(leader.name, *repeated)
    world.run_until(lambda: token in world.clients.responses)
    assert world.value_of(token) == commands.RunsAccepted((run_of(1),))


def test_refused_trigger_not_run_by_reelected_leader() -> None:
    world = three_nodes()
    first, others = leader_of(world), followers(world)
    for host in others:
        world.network.sever(first.name, host.name)  # it receives, but cannot send
    for number in range(10, 18):  # so that the trigger's index is still open when it leads again
        world.call(first.name, trigger(number))
        world.run_for(0.005)
    token = world.call(others[0].name, trigger(1))
    world.run_until(lambda: first.machine.state.run_state(run_of(1)) is not None)
    doubtful = first.raft.last_index
    with full_disks(world, settling_seconds=0):
        world.run_until(lambda: token in world.clients.responses)
    assert world.value_of(token) == DiskFull()
    second = leader_of(world)
    world.network.heal()
    world.run_until(lambda: first.raft.log.term_at(first.raft.commit) == second.raft.term)
    world.request(second.name, commands.TransferLeadership(first.name))
    world.run_until(lambda: first.machine.is_leader)
    assert first.raft.commit < doubtful
    for number in range(20, 30):
        world.request(first.name, trigger(number))
    assert first.raft.commit > doubtful
    assert run_of(1) not in world.consistency.enqueued


@pytest.mark.parametrize("paused", [True, False])
def test_retried_pause_does_not_undo_later_one(paused: bool) -> None:
    world = three_nodes()
    leader, follower, schedule = leader_of(world), followers(world)[0], ScheduleId(bytes(10))
    world.request(
        leader.name, commands.AddSchedule(schedule, "fib", Plan("0 0 1 1 *", "UTC"), internal=True, paused=not paused)
    )
    lost = intercept_first(world, messages.ForwardedResponse)
    token = world.call(follower.name, commands.PauseSchedule("fib", schedule, paused, internal=True))
    world.run_until(lambda: bool(lost))
    world.request(leader.name, commands.PauseSchedule("fib", schedule, not paused, internal=True))
    world.run_until(lambda: token in world.clients.responses)
    assert leader.machine.state.schedules.by_id[schedule].is_paused is not paused
    assert world.value_of(token) == OutcomeUnknown()


@pytest.mark.slow_after(1)
@pytest.mark.parametrize("jumping", [NAMES, NAMES[:2], NAMES[:1]])
def test_retried_request_undoes_no_removal_although_clocks_jump_ahead(jumping: tuple[str, ...]) -> None:
    world = led_by(three_nodes(), NAMES[0])
    schedule = ScheduleId(bytes(10))
    addition = commands.AddSchedule(schedule, "fib", Plan("0 0 1 1 *", "UTC"), internal=True)
    lost = intercept_first(world, messages.ForwardedResponse)
    token = world.call(NAMES[2], addition)
    world.run_until(lambda: bool(lost))
    world.request(NAMES[0], commands.RemoveSchedule("fib", schedule, internal=True))
    for name in jumping:
        world.hosts[name].clock.skew_ms += 150_000
    world.run_until(lambda: token in world.clients.responses)
    assert world.value_of(token) == OutcomeUnknown()
    assert schedule not in world.consistency.state.schedules.by_id

    world.run_for(20)
    lost = intercept_first(world, messages.ForwardedRequest)
    world.request(followers(world)[0].name, addition)
    assert lost
    assert schedule in world.consistency.state.schedules.by_id


def test_retried_pause_ignores_other_schedules() -> None:
    world = three_nodes()
    leader, follower = leader_of(world), followers(world)[0]
    one, other = ScheduleId(b"1" * 10), ScheduleId(b"2" * 10)
    for schedule in (one, other):
        world.request(leader.name, commands.AddSchedule(schedule, "fib", Plan("0 0 1 1 *", "UTC"), internal=True))
    world.request(leader.name, commands.PauseSchedule("fib", other, paused=True, internal=True))
    lost = intercept_first(world, messages.ForwardedRequest)
    world.request(follower.name, commands.PauseSchedule("fib", one, paused=True, internal=True))
    assert lost
    assert leader.machine.state.schedules.by_id[one].is_paused


def test_unknown_outcome_has_committed_index() -> None:
    world = three_nodes()
    leader, others = leader_of(world), followers(world)
    world.request(leader.name, trigger(1))
    world.run_until(lambda: bool(leader.machine.state.active[run_of(1)].uid))
    world.network.split({leader.name}, {host.name for host in others})
    write_token = world.call(leader.name, delete(1))
    world.run_until(lambda: write_token in world.clients.responses)
    assert isinstance(world.value_of(write_token), OutcomeUnknown)


def test_restarted_node_ignores_old_responses() -> None:
    world = three_nodes()
    world.effect_delay_ns = (60 * SECOND, 61 * SECOND)
    name = followers(world)[0].name
    world.request(leader_of(world).name, trigger(1))
    world.query(name, show(1, wait_seconds=20))
    world.run_for(0.1)
    world.crash(name)
    world.boot(name)
    world.run_until(lambda: world.hosts[name].machine.ready)
    assert [world.request(name, trigger(number)) for number in (2, 3)] == [
        commands.RunsAccepted((run_of(2),)),
        commands.RunsAccepted((run_of(3),)),
    ]


# Leadership transfer ------------------------------------------------------------------------------------------------


def test_stopping_leader_transfers_at_once() -> None:
    world = three_nodes()
    leader = leader_of(world).name
    world.deliver(leader, HandOver())
    assert seconds_until(world, has_new_leader(world, leader)) < 0.3


def test_leadership_does_not_cycle_when_all_stop() -> None:
    world = three_nodes()
    term = leader_of(world).raft.term
    for name in NAMES:
        world.deliver(name, HandOver())
    world.run_for(2)
    assert leader_of(world).raft.term <= term + len(NAMES)


def test_transfer_goes_to_requested_node() -> None:
    world = three_nodes()
    to = followers(world)[0].name
    command: commands.Command = commands.TransferLeadership(to)
    assert world.request(followers(world)[1].name, command) == commands.Transferred(to)
    world.run_until(lambda: world.leader is world.hosts[to])


def test_failed_transfer_delays_no_run() -> None:
    world = three_nodes()
    leader, (gone, _) = leader_of(world), followers(world)
    world.request(leader.name, trigger(1, 2, 3, 4))
    world.crash(gone.name)
    world.call(leader.name, commands.TransferLeadership(gone.name))
    world.run_until(lambda: leader.raft.transferee != 0)
    world.run_until(lambda: not world.consistency.state.queued and not world.consistency.state.active)
    assert world.leader is leader


def test_skewed_leader_transfers_without_writing() -> None:
    world = three_nodes()
    leader = leader_of(world)
    leader.clock.skew_ms = 60_000
    world.run_until(has_new_leader(world, leader.name))
    world.request(leader.name, trigger(1))
    right = world.hosts[NAMES[0] if leader.name != NAMES[0] else NAMES[1]].clock.now(world.timeline.now_ns)
    assert abs(world.consistency.state.at - right.wall_ms) < 5000


@pytest.mark.parametrize("hours", [-24, 24])
def test_clock_jump_stops_writes_before_next_report(hours: int) -> None:
    world = three_nodes()
    leader = leader_of(world)
    assert isinstance(world.request(leader.name, trigger(1)), commands.RunsAccepted)
    before = world.consistency.state.at
    leader.clock.skew_ms = hours * 3_600_000
    assert isinstance(world.request(leader.name, trigger(2)), commands.RunsAccepted)
    assert world.leader is not leader
    assert before < world.consistency.state.at < before + 60_000


def test_directory_under_other_name_is_refused() -> None:
    world = three_nodes()
    leader, (other, _) = leader_of(world), followers(world)
    before, own = dict(leader.machine.state.members), other.disk
    for other_disk in (leader.disk, followers(world)[1].disk):
        world.crash(other.name)
        other.disk = world.new_disk()
        other.disk.node, other.disk.hard_state = other_disk.node, other_disk.hard_state
        other.disk.log, other.disk.view = dict(other_disk.log), dict(other_disk.log)
        world.boot(other.name)
        assert "it uses the data directory of" in leader.machine.check_peer(other.machine.hello, wall_ms=0)
        world.run_for(5)
    world.crash(other.name)
    other.disk = own
    world.boot(other.name)
    assert_converged(world)
    assert leader.machine.state.members == before


def test_copy_does_not_replace_absent_member() -> None:
    world = three_nodes()
    leader, (original, other) = leader_of(world), followers(world)
    own = other.disk
    world.crash(original.name)
    world.crash(other.name)
    other.disk = original.disk
    world.boot(other.name)
    world.run_for(5)
    refusal = leader.machine.check_peer(other.machine.hello, wall_ms=0)
    assert f"it uses the data directory of '{original.name}'" in refusal
    world.crash(other.name)
    other.disk = own
    world.boot(other.name)
    world.boot(original.name)
    assert_converged(world)
    assert isinstance(world.request(original.name, trigger(1)), commands.RunsAccepted)


def test_skewed_leader_avoids_lagging_successor() -> None:
    world = three_nodes()
    leader, (behind, healthy) = leader_of(world), followers(world)
    behind.clock.skew_ms, healthy.clock.skew_ms = 0, 300
    behind.disk.writable_bytes = 0
    for run in range(1, 4):
        assert isinstance(world.request(leader.name, trigger(run)), commands.RunsAccepted)
    leader.clock.skew_ms = -60_000
    world.run_until(lambda: world.leader is healthy)
    assert isinstance(world.request(healthy.name, trigger(4)), commands.RunsAccepted)


def test_full_leader_transfers_to_node_with_space() -> None:
    world = three_nodes()
    full = leader_of(world)
    world.deliver(full.name, full.disk.grow(HEADROOM_BYTES - full.disk.writable_bytes))
    world.run_until(has_new_leader(world, full.name))
    for run in range(1, 4):
        assert isinstance(world.request(full.name, trigger(run)), commands.RunsAccepted)


@pytest.mark.slow
def test_full_quorum_refuses_only_new_work() -> None:
    for with_space in NAMES:
        world = three_nodes()
        assert isinstance(world.request("node-0", trigger(1, 2, 3)), commands.RunsAccepted)
        for host in world.hosts.values():
            if host.name != with_space:
                world.deliver(host.name, host.disk.grow(HEADROOM_BYTES - host.disk.writable_bytes))
        world.run_for(10)
        assert world.request("node-0", trigger(4)) == DiskFull()
        assert isinstance(world.request("node-0", delete(3)), commands.Deleted)


def test_very_late_job_is_deleted_as_orphan() -> None:
    world = three_nodes()
    world.request("node-0", trigger(1))
    world.run_until(lambda: run_of(1) in world.consistency.state.finished and not world.orchestrator.objects)
    cluster, name = world.consistency.state.cluster, job_object_name("fib", run_of(1))
    world.orchestrator.perform(Create(Job(name, cluster, run_of(1), "fib", "", DEFINITIONS["fib"])))
    world.orchestrator_changed()
    world.run_for(1)
    assert world.request("node-0", delete(1)) == commands.Deleted(promised=True)
    world.run_until(lambda: not world.orchestrator.objects)


def test_leader_without_quorum_deletes_no_orphan() -> None:
    world = three_nodes()
    alone, others = leader_of(world), followers(world)
    world.network.split({alone.name}, {host.name for host in others})
    name = job_object_name("fib", run_of(1))
    world.orchestrator.perform(
        Create(Job(name, world.consistency.state.cluster, run_of(1), "fib", "", DEFINITIONS["fib"]))
    )
    world.orchestrator_changed()
    world.run_for(0.8)
    assert alone.machine.is_leader, "it has not noticed the partition yet"
    assert not world.orchestrator.objects[name].ending
    world.run_until(lambda: not world.orchestrator.objects)


# Snapshots ----------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_snapshot_download_resumes_after_partition() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    away, here = followers(world)
    world.crash(away.name)
    for number in range(1, 60):
        world.request(here.name, trigger(number, overrides=BIG))
    world.boot(away.name)
    world.run_until(lambda: sum(isinstance(message, messages.SnapshotChunk) for message in world.messages) >= 2)
    world.network.split({away.name}, set(NAMES) - {away.name})
    world.run_for(5)
    before = len(world.messages)
    world.network.heal()
    world.run_until(lambda: all_ready(world) and is_caught_up(world))
    requests = [message for message in world.messages[before:] if isinstance(message, messages.ChunkRequest)]
    assert requests[0].offset > 0
    assert_converged(world)


@pytest.mark.slow
def test_retried_snapshot_matches_its_index() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    leader = leader_of(world)
    leader.disk.refuses_snapshots = True
    for number in range(1, 200):
        world.call(leader.name, trigger(number))
        world.run_for(0.001 + number * 0.000_01)
        leader.disk.refuses_snapshots = not leader.disk.refused
        leader.disk.refused.clear()
    assert_converged(world)


def corrupt(world: ClusterWorld, host: Host) -> None:
    """Change the state of a node without a record."""
    world.consistency.corrupt.add(host.disk.node)
    world.may_stop = True
    host.machine.state.next_admission += 7


def test_diverged_node_stops() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    wrong, right = followers(world)
    corrupt(world, wrong)
    for number in range(1, 20):
        world.request(right.name, trigger(number))
    world.run_until(lambda: wrong.stopped is not None)
    assert wrong.stopped is not None
    assert wrong.stopped.reason is StopReason.STATE_DIVERGED
    assert wrong.process is None
    assert right.process is not None


def test_diverged_snapshot_stops_every_start() -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    wrong, right = followers(world)
    corrupt(world, wrong)
    for number in range(1, 20):
        world.request(right.name, trigger(number))
        world.run_for(0.3)
        if wrong.process is None:
            break  # if it fell further behind, the leader's snapshot would replace its own
    assert wrong.process is None
    assert wrong.disk.published
    for _ in range(2):
        world.boot(wrong.name)
        assert seconds_until(world, lambda: wrong.stopped is not None) < 1
        assert wrong.stopped is not None
        assert wrong.stopped.reason is StopReason.STATE_DIVERGED


# Versions -----------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_level_rises_only_when_all_voters_support_it() -> None:
    world = three_nodes()
    for name in NAMES:
        assert world.consistency.state.level == PRESENT_LEVEL
        world.crash(name)
        host = world.hosts[name]
        host.settings = msgspec.structs.replace(host.settings, event_level=NEXT_LEVEL)
        world.boot(name)
        world.run_until(lambda: all_ready(world))
        world.run_for(3)
    assert world.consistency.state.level == NEXT_LEVEL


def test_level_waits_for_wiped_node() -> None:
    world = three_nodes()
    old, *others = sorted(world.hosts.values(), key=lambda host: host is world.leader)
    for host in others:
        world.crash(host.name)
        host.settings = msgspec.structs.replace(host.settings, event_level=NEXT_LEVEL)
        world.boot(host.name)
        world.run_until(lambda: all_ready(world))
        world.run_for(3)
    world.crash(old.name)
    world.wipe(old.name)
    world.boot(old.name)
    world.run_until(lambda: all_ready(world))
    world.run_for(3)
    assert world.consistency.state.level == PRESENT_LEVEL
    assert old.stopped is None
    world.crash(old.name)
    old.settings = msgspec.structs.replace(old.settings, event_level=NEXT_LEVEL)
    world.boot(old.name)
    world.run_until(lambda: world.consistency.state.level == NEXT_LEVEL)


def test_node_too_old_for_level_stops() -> None:
    world = three_nodes(NEWER)
    world.run_until(lambda: world.consistency.state.level == NEXT_LEVEL)
    old = followers(world)[0]
    world.may_stop = True
    world.run_until(lambda: is_caught_up(world))
    world.crash(old.name)
    old.settings = msgspec.structs.replace(old.settings, event_level=PRESENT_LEVEL)
    world.boot(old.name)
    world.run_until(lambda: old.stopped is not None)
    assert old.stopped is not None
    assert old.stopped.reason is StopReason.TOO_OLD


def test_transferring_leader_does_not_spin() -> None:
    world = three_nodes()
    leader = world.leader
    assert leader is not None
    world.request(leader.name, trigger(1, overrides=Overrides(depends_on=("db",))))
    query = world.query(leader.name, show(1, wait_seconds=1.0))
    world.run_for(0.9)
    world.network.loses = lambda message: isinstance(message, TimeoutNow)
    world.call(leader.name, commands.TransferLeadership())
    world.transcript.clear()
    world.run_for(0.3)
    assert world.leader is leader
    assert query in world.clients.responses
    assert sum(f"{leader.name} takes Tick" in line for line in world.transcript) < 100


# Readiness ----------------------------------------------------------------------------------------------------------


def complete_runs(world: ClusterWorld, runs: range) -> None:
    """Trigger these runs, and wait until all live nodes know of their ends."""
    for run in runs:
        world.request(leader_of(world).name, trigger(run))
    world.run_until(
        lambda: not world.consistency.state.queued and not world.consistency.state.active and is_caught_up(world)
    )
    world.run_for(1)


# A rolling update takes the next node away as soon as this one is ready.
@pytest.mark.slow_after(1)
@pytest.mark.parametrize(("missed_runs", "lost"), [(50, messages.SnapshotChunk), (1, Append)], ids=["snapshot", "log"])
def test_returning_voter_not_ready_until_caught_up(missed_runs: int, lost: type[messages.PeerMessage]) -> None:
    world = three_nodes(FREQUENT_SNAPSHOTS)
    away = followers(world)[0]
    complete_runs(world, range(1, 12))
    world.crash(away.name)
    complete_runs(world, range(12, 12 + missed_runs))
    world.network.loses = lambda message: isinstance(message, lost) and message.to == away.disk.node
    world.boot(away.name)
    world.run_for(3)
    assert away.machine.not_ready == "this node is catching up"
    assert world.request(away.name, ListRuns("fib", True)) == Unavailable(
        "this node is catching up", kind=UnavailableKind.NOT_READY
    )
    world.network.loses = lambda _: False
    world.run_until(lambda: away.machine.ready)
    assert away.raft.last_index == world.consistency.last_index


def test_unready_voter_names_unreachable_peers() -> None:
    world = three_nodes()
    away = followers(world)[0]
    world.crash(away.name)
    world.boot(away.name)
    assert away.machine.not_ready == "no leader is known; not reachable: node-0, node-2"


@pytest.mark.slow
def test_voter_with_old_snapshot_is_not_ready() -> None:
    world = three_nodes(MachineSettings(snapshot_interval_entries=100))
    away = followers(world)[0]
    complete_runs(world, range(1, 40))
    world.crash(away.name)
    world.boot(away.name)
    assert 0 < away.machine.raft_status.applied_index < world.consistency.last_index - MAX_READY_LAG
    world.run_until(lambda: away.machine.ready)
    assert is_caught_up(world)
