"""A webhook with `Faults` hears of each fault once, and of its end, whichever nodes restart, die or lead."""

from functools import partial
from itertools import count

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands, errors
from slimjobs.core.machine.inputs import DeliveryEnded, HandOver, ProblemsReported, TokensLoaded, WebhooksLoaded
from slimjobs.core.machine.leader.scheduler import MAX_FIRES_PER_BATCH
from slimjobs.core.machine.problems.kinds import ProblemKind
from slimjobs.core.machine.problems.problem import Problem
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.definitions import Overrides, Requeue
from slimjobs.eventlog.events.roles import Grant, Role
from slimjobs.eventlog.events.schedules import Plan
from tests.core.machine.support.cluster_steps import (
    DEFINITIONS,
    NAMES,
    all_ready,
    followers,
    has_new_leader,
    is_caught_up,
    leader_of,
    led_by,
)
from tests.core.machine.support.requests import trigger
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.stored_world import StoredWorld
from tests.simulation.fault_alerts import payload_of
from tests.simulation.fault_receiver import FaultReceiver

pytestmark = pytest.mark.slow

QUIET_SECONDS = 150
"""Longer than a new leader's first minute and a condition's minute together."""

INVALID = ProblemsReported("configuration", ("/secret/jobs.yaml: 'hunter2' is not a number",))
VALID = ProblemsReported("configuration", ())


class Scene:
    """Three nodes, and the receiver of their webhook `ops`, which checks every message that it accepts."""

    def __init__(self, kind=ClusterWorld, definitions=DEFINITIONS, **settings):
        self.world = world = kind(NAMES, definitions)
        self.receiver, self.requests, self.accepted = FaultReceiver(), [], set()
        self.error, self.responds = "", True
        self._runs, self._read = count(1), 0
        world.on_delivery = self._on_delivery
        for name, host in world.hosts.items():  # rare heartbeats make minutes cheap
            host.settings = replace(host.settings, election_milliseconds=10_000, **settings)
            world.set_input(name, "webhooks", WebhooksLoaded(frozenset({"ops"}), faults={"ops": 0}))
        world.boot_all()
        self.until(lambda: all_ready(world) and is_caught_up(world))

    def _on_delivery(self, delivery, respond):
        self.requests.append(delivery)
        if not self.error and delivery.id not in self.accepted:
            self.accepted.add(delivery.id)
            assert self.receiver.receive(payload_of(delivery)) == []
        if self.responds:
            self.world.timeline.after(MILLISECOND, partial(respond, DeliveryEnded("ops", delivery.id, self.error)))

    def until(self, happens, seconds=QUIET_SECONDS):
        self.world.run_until(happens, seconds)

    def end_run(self, *, succeeds):
        world = self.world
        world.success_share = float(succeeds)
        [run] = world.request(leader_of(world).name, trigger(next(self._runs))).runs
        self.until(lambda: run in world.consistency.state.finished)

    def next_message(self, seconds=QUIET_SECONDS):
        self.until(lambda: len(self.receiver.payloads) > self._read, seconds)
        self._read += 1
        return self.receiver.payloads[self._read - 1]["data"]

    def assert_quiet(self, seconds=QUIET_SECONDS):
        self.world.run_for(seconds)
        assert self.receiver.payloads[self._read :] == []

    def kill_leader(self):
        name = leader_of(self.world).name
        self.world.crash(name)
        self.until(has_new_leader(self.world, name))
        return name

    def restart_in_turn(self, down_seconds):
        """The leader goes first each time, so that every restart causes a failover."""
        world = self.world
        for name in NAMES:
            led_by(world, name).deliver(name, HandOver())
            self.until(has_new_leader(world, name))
            world.crash(name, done=1000)
            world.run_for(down_seconds)
            world.boot(name)
            self.until(lambda: all_ready(world) and is_caught_up(world))

    def pending(self):
        return self.world.consistency.state.notifications.queues["ops"].pending


def changes(data):
    """The kinds that begin, and those that end."""
    return [each["Kind"] for each in data["Began"]], [each["Kind"] for each in data["Ended"]]


# Restarts and failovers -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("down_seconds", [2, 90])
def test_rolling_restart_sends_nothing(down_seconds):
    scene = Scene()
    scene.restart_in_turn(down_seconds)
    scene.assert_quiet()
    scene.end_run(succeeds=False)
    assert changes(scene.next_message(seconds=11)) == (["RunFailed"], [])


@pytest.mark.parametrize("down_seconds", [2, 90])
def test_rolling_restart_neither_repeats_nor_ends_open_faults(down_seconds):
    scene = Scene()
    scene.world.set_input("node-1", "configuration", INVALID)
    assert changes(scene.next_message()) == (["Problem"], [])
    scene.end_run(succeeds=False)
    assert changes(scene.next_message()) == (["RunFailed"], [])
    scene.restart_in_turn(down_seconds)
    scene.assert_quiet()
    scene.world.set_input("node-1", "configuration", VALID)
    scene.end_run(succeeds=True)
    scene.until(lambda: not scene.receiver.open)
    assert scene.receiver.failures["fib"] == 1


def test_new_leader_sends_what_its_predecessor_has_not_looked_at():
    scene = Scene()
    scene.end_run(succeeds=False)
    scene.kill_leader()
    assert scene.requests == []
    assert changes(scene.next_message()) == (["RunFailed"], [])
    scene.assert_quiet()


@pytest.mark.parametrize("error", ["", "connection refused"], ids=["it has arrived", "it has not arrived"])
def test_failover_between_record_and_delivery_sends_the_same_message(error):
    scene = Scene()
    scene.error, scene.responds = error, False
    scene.end_run(succeeds=False)
    scene.until(lambda: scene.requests)
    scene.error, scene.responds = "", True
    scene.kill_leader()
    scene.until(lambda: not scene.pending())
    first, second = scene.requests
    assert (first.id, payload_of(first)) == (second.id, payload_of(second))
    assert changes(scene.next_message()) == (["RunFailed"], [])
    scene.assert_quiet()


@pytest.mark.parametrize("succeeds", [False, True])
def test_new_leader_lets_a_deferred_failure_wait_for_the_newer_run(succeeds):
    scene = Scene(definitions={"fib": replace(DEFINITIONS["fib"], requeue=Requeue(3, 7200), replace_queued=True)})
    world, key = scene.world, Overrides(concurrency_key="acme")
    world.success_share = 0.0
    [failed] = world.request(leader_of(world).name, trigger(1, overrides=key)).runs
    scene.until(lambda: failed in world.consistency.state.finished)
    delayed = replace(key, not_before=world.consistency.state.at + 3_600_000)
    [newer] = world.request(leader_of(world).name, trigger(2, overrides=delayed)).runs
    scene.kill_leader()
    scene.assert_quiet()
    world.success_share = 1.0
    world.request(leader_of(world).name, (commands.StartRun if succeeds else commands.CancelRun)(newer, True))
    scene.until(lambda: newer in world.consistency.state.finished)
    if not succeeds:
        assert changes(scene.next_message()) == (["RunFailed"], [])
    scene.assert_quiet()


def test_leader_that_is_cut_off_sends_nothing():
    scene = Scene()
    world, old = scene.world, leader_of(scene.world).name
    scene.end_run(succeeds=False)
    world.network.split({old}, set(NAMES) - {old})
    assert changes(scene.next_message()) == (["RunFailed"], [])
    scene.assert_quiet()
    world.network.heal()
    scene.assert_quiet()
    assert len(scene.requests) == 1


def test_end_of_a_jobs_fault_is_sent_while_a_member_is_dead():
    scene = Scene()
    scene.end_run(succeeds=False)
    scene.next_message()
    scene.kill_leader()
    scene.end_run(succeeds=True)
    scene.assert_quiet(55)
    assert changes(scene.next_message(seconds=20)) == ([], ["RunFailed"])


# Problems of one node -------------------------------------------------------------------------------------------------


def refuse_configuration(world, name):
    world.set_input(name, "configuration", INVALID)
    return "configuration was refused", partial(world.set_input, name, "configuration", VALID)


def revoke_token(world, name):
    add = commands.AddSchedule(b"schedule-1", "fib", Plan("0 0 29 2 *", "UTC"), False, grant=Grant(Role.OPERATE, "ci"))
    assert isinstance(world.request(name, add), commands.Result)
    world.set_input(name, "tokens", TokensLoaded(frozenset()))
    return "The token 'ci' no longer exists", partial(world.set_input, name, "tokens", TokensLoaded(frozenset({"ci"})))


@pytest.mark.parametrize("cause", [refuse_configuration, revoke_token])
def test_problem_of_a_follower_names_it_and_outlasts_its_absence(cause):
    scene = Scene()
    world = scene.world
    odd, other = (host.name for host in followers(world))
    text, repair = cause(world, odd)
    scene.assert_quiet(59)
    [fault] = scene.next_message(seconds=30)["Began"]
    assert (fault["Kind"], fault["Nodes"], text in fault["Text"]) == ("Problem", [odd], True)
    assert "hunter2" not in repr(fault)

    world.crash(odd)
    scene.assert_quiet()
    world.request(other, commands.TransferLeadership(other))
    scene.until(lambda: world.leader is world.hosts[other])
    scene.assert_quiet()
    repair()
    world.boot(odd)
    scene.assert_quiet(59)
    assert [each["Key"] for each in scene.next_message(seconds=40)["Ended"]] == [fault["Key"]]


def test_webhook_is_told_that_a_follower_cannot_use_it():
    scene = Scene()
    odd, unusable = followers(scene.world)[0].name, "Webhook 'ops' cannot be used on this node: its UrlFile is missing"
    problem = Problem(unusable, ProblemKind.WEBHOOK_SETUP, name="ops")
    scene.world.set_input(odd, "webhooks", WebhooksLoaded(frozenset({"ops"}), (problem,), faults={"ops": 0}))
    assert [(each["Text"], each["Nodes"]) for each in scene.next_message()["Began"]] == [(unusable, [odd])]


def test_problem_of_two_nodes_ends_when_the_second_is_rid_of_it():
    scene = Scene()
    world = scene.world
    first, second = (host.name for host in followers(world))
    world.set_input(first, "configuration", INVALID)
    assert scene.next_message()["Began"][0]["Nodes"] == [first]
    world.set_input(second, "configuration", INVALID)
    scene.assert_quiet(30)
    world.set_input(first, "configuration", VALID)
    scene.assert_quiet()
    world.crash(second)
    scene.assert_quiet()
    world.set_input(second, "configuration", VALID)
    world.boot(second)
    assert changes(scene.next_message()) == ([], ["Problem"])


def test_problem_that_passes_within_a_minute_is_not_sent():
    scene = Scene()
    for name in NAMES:
        scene.world.set_input(name, "configuration", INVALID)
    scene.assert_quiet(40)
    for name in NAMES:
        scene.world.set_input(name, "configuration", VALID)
    scene.assert_quiet()


def test_full_disks_are_reported_from_reserved_space():
    scene = Scene(StoredWorld)
    world, leader = scene.world, leader_of(scene.world).name
    for name in NAMES:
        files = world.disk_of(name).files
        files.volume_bytes = files.used
    waiting = Overrides(args=("x" * 100_000,), depends_on=("db",))
    responses = (world.request(leader, trigger(run, overrides=waiting)) for run in range(1, 200))
    assert any(isinstance(each, errors.DiskFull) for each in responses)
    began = scene.next_message()["Began"]
    assert any("disk is full" in each["Text"] for each in began), began


# The receiver and the event level -------------------------------------------------------------------------------------


def test_end_does_not_overtake_its_beginning_at_a_receiver_that_was_down():
    scene = Scene()
    scene.error = "connection refused"
    scene.end_run(succeeds=False)
    scene.until(lambda: scene.requests)
    scene.end_run(succeeds=True)
    scene.until(lambda: len(scene.pending()) == 2)
    scene.error = ""
    assert changes(scene.next_message(seconds=400)) == (["RunFailed"], [])
    assert changes(scene.next_message()) == ([], ["RunFailed"])
    scene.assert_quiet()


# Outages --------------------------------------------------------------------------------------------------------------


def test_outage_is_one_notice_although_the_leader_dies_amid_its_skips():
    scene = Scene()
    world = scene.world
    total = 3 * MAX_FIRES_PER_BATCH
    first_ms = world.consistency.state.at // 60_000 * 60_000 + 5 * 60_000
    plan = Plan(f"{first_ms // 60_000 % 60} {first_ms // 3_600_000 % 24} * * *", "UTC")
    name = leader_of(world).name
    for number in range(total):
        world.call(name, commands.AddSchedule(b"%010d" % number, "fib", plan, internal=True))
    scene.until(lambda: len(world.consistency.state.schedules.by_id) == total)
    for name in NAMES:
        world.crash(name)
    world.run_for(3600)
    world.boot_all()
    scene.until(lambda: world.consistency.state.outages)
    name = leader_of(world).name
    world.crash(name)
    skipped, _ = world.consistency.state.outages[-1].skipped["fib"]
    assert skipped < total
    (notice,) = scene.next_message()["Notices"]
    assert notice["Text"].endswith(f", so {total} scheduled times were skipped: fib ({total})")
    world.boot(name)
    scene.kill_leader()
    scene.assert_quiet()
