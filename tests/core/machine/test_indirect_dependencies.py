"""Services that a run needs only through another service: they are woken too, and awaited for a limited time."""

from __future__ import annotations

from itertools import pairwise

import msgspec
import pytest

from slimjobs.core.decide import commands
from slimjobs.core.decide.recovery import PAUSE_OF_COPY
from slimjobs.core.machine.inputs import DiscoveryObserved, ScalingEnded
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.core.ports import Scaling, Unavailable
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.queues import PoolResumed, QueuePaused, QueueResumed
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import followers, leader_of, three_nodes
from tests.core.machine.support.requests import delete, show, trigger
from tests.simulation.checkers.invariants import CheckCounter
from tests.simulation.engine.discovery import SLEEPS, STARTS, SimulatedDiscovery
from tests.simulation.engine.world import World, definition

LIMIT_SECONDS = 15 * 60
ALMOST_SECONDS = LIMIT_SECONDS - 10
IDLE_SECONDS = 100
SCALING = Scaling(1, 0, IDLE_SECONDS)
NEEDS_DB = "'api' is not ready: it needs 'db', which gets up to 15 minutes to start: "
GIVEN_UP = "runs no longer wait for an indirect dependency that is not ready"


class Scene:
    """One node whose job `fib` depends on `api`. That is always up, and depends on `db`, which sleeps.

    Services become ready and runs end only when the test says so. `refused`: the services that cannot be scaled.
    """

    def __init__(self, settings=None):
        on_api = msgspec.structs.replace(definition(cap=2), depends_on=("api",))
        group = msgspec.structs.replace(definition(cap=1), command=(), group_of=("fib",))
        self.world = World({"fib": on_api} if settings else {"fib": on_api, "all": group}, settings)
        self.world.settle()
        self.services = SimulatedDiscovery(CheckCounter())
        self.refused = set()
        self.services.put("api", depends_on=("db",))
        self.put_asleep("db")
        self.services.start_watch("node")
        self.wait(1)

    def put_asleep(self, name, *depends_on):
        self.services.put(name, ready=False, replicas=0, reason=SLEEPS, scaling=SCALING, depends_on=depends_on)

    def make_ready(self, *names):
        for name in names:
            assert self.replicas(name), f"{name} was not woken"
            self.services.change(name, ready=True, reason="")
        self.wait(1)

    def replicas(self, name):
        return self.services.services[name].replicas

    def request(self, message):
        self._exchange()
        assert isinstance(self.world.request(message), commands.Result)
        self.wait(1)

    def wait(self, seconds):
        """Let time pass. The node is called only when it has asked for that."""
        world, end_ns = self.world, self.world.now.monotonic_ns + seconds * SECOND
        self._exchange()
        while world.now.monotonic_ns < end_ns:
            wake_ns = end_ns if world.wake_at is None else min(world.wake_at, end_ns)
            world.pass_time(max(wake_ns - world.now.monotonic_ns, 1_000_000))
            self._exchange()

    def _exchange(self):
        world = self.world
        world.settle_node()
        while world.scalings or self.services.events["node"]:
            if world.scalings:
                started = world.scalings.pop(0)
                is_refused = started.scale.name in self.refused
                outcome = Unavailable("forbidden") if is_refused else self.services.perform(started.scale)
                world.turn(ScalingEnded(started.number, outcome))
            else:
                world.turn(DiscoveryObserved(world.watch_number, self.services.next_for("node")))
            world.settle_node()

    def restart(self):
        self.world.crash()
        self.world.request(ShowStatus(internal=True))
        self.services.start_watch("node")
        self.wait(1)

    def end_runs(self):
        self.world.settle()
        assert not self.world.unfinished()

    @property
    def is_waiting(self):
        return bool(self.world.machine.state.queued)

    def why(self, run=1):
        return [each.detail for each in self.world.request(show(run)).why]

    def problems(self):
        return self.world.request(ShowStatus(internal=True)).problems


@pytest.fixture
def scene():
    return Scene()


def test_run_waits_for_the_dependency_of_its_dependency(scene):
    assert scene.replicas("db") == 0
    scene.request(trigger(1))
    assert (scene.replicas("db"), scene.why()) == (1, [NEEDS_DB + STARTS])
    scene.make_ready("db")
    assert not scene.is_waiting
    scene.wait(3 * IDLE_SECONDS)
    assert scene.replicas("db") == 1, "the run still needs it"
    scene.end_runs()
    scene.wait(IDLE_SECONDS - 2)
    assert scene.replicas("db") == 1
    scene.wait(4)
    assert (scene.replicas("db"), scene.world.machine.state.woken) == (0, set())
    scene.request(trigger(2))
    assert scene.why(2) == [NEEDS_DB + STARTS]
    assert GIVEN_UP not in scene.world.messages


def test_long_chain_with_a_cycle_is_woken_and_sleeps_again(scene):
    names = ["db", *(f"db-{number}" for number in range(1, 30))]
    for name, following in pairwise([*names, "api"]):
        scene.put_asleep(name, following, name, "db", "absent")
    scene.put_asleep("unrelated", "db")
    scene.request(trigger(1))
    scene.make_ready(*names[:-1])
    assert scene.why() == [NEEDS_DB.replace("'db'", "'db-29'") + STARTS]
    scene.make_ready(names[-1])
    assert (scene.is_waiting, scene.replicas("unrelated")) == (False, 0)
    scene.end_runs()
    scene.wait(IDLE_SECONDS + 2)
    assert set(map(scene.replicas, names)) == {0}


def test_service_behind_one_that_may_not_be_scaled_is_woken(scene):
    scene.services.put("api", depends_on=("proxy",))
    scene.services.put("proxy", ready=False, replicas=0, depends_on=("db",))
    scene.request(trigger(1))
    assert scene.why() == [NEEDS_DB + STARTS]
    scene.make_ready("db")
    assert not scene.is_waiting


@pytest.mark.parametrize("db", ["absent", "not scalable", "woken by others"])
def test_only_services_that_we_wake_are_awaited(scene, db):
    if db == "absent":
        scene.services.vanish("db")
    elif db == "not scalable":
        scene.services.put("db", ready=False, replicas=0)
    else:
        scene.services.change("db", replicas=1)
    before = dict(scene.services.services)
    scene.request(trigger(1))
    assert not scene.is_waiting
    scene.end_runs()
    scene.wait(2 * IDLE_SECONDS)
    assert scene.services.services == before


def test_service_that_cannot_be_scaled_up_blocks_nothing(scene):
    scene.refused.add("db")
    scene.request(trigger(1))
    assert scene.why() == [f"{NEEDS_DB}{SLEEPS}, and could not be scaled up: forbidden"]
    scene.wait(5)
    assert not scene.is_waiting
    scene.wait(60)
    assert (scene.problems(), scene.world.messages.count(GIVEN_UP)) == ((), 1)


def test_wait_ends_within_15_minutes_without_a_problem():
    scene = Scene()
    scene.request(trigger(1))
    scene.wait(ALMOST_SECONDS - 1)
    assert scene.is_waiting
    for _ in range(LIMIT_SECONDS - ALMOST_SECONDS):
        assert scene.problems() == ()
        scene.wait(1)
    assert (scene.is_waiting, scene.problems(), scene.world.messages.count(GIVEN_UP)) == (False, (), 1)
    scene.end_runs()
    scene.request(trigger(2))
    assert not scene.is_waiting, "it has had its time since it was woken"


def test_direct_dependency_is_still_awaited_without_a_limit(scene):
    scene.request(trigger(1, overrides=Overrides(depends_on=("api", "db"))))
    scene.wait(LIMIT_SECONDS + 5)
    assert scene.why() == [f"'db' is not ready: {STARTS}"]
    assert scene.problems() == (f"Runs have waited over 15 minutes for the dependency 'db': {STARTS}",)
    assert GIVEN_UP not in scene.world.messages


def test_wait_ends_although_another_run_needs_the_service_directly(scene):
    scene.request(trigger(1, overrides=Overrides(depends_on=("db",))))
    scene.request(trigger(2))
    assert scene.why(2) == [NEEDS_DB + STARTS]
    while run_of(2) in scene.world.machine.state.queued:
        assert scene.world.wake_at is not None, "it would wait for ever"
        scene.world.wake()
        scene.world.settle_node()
    assert scene.world.now.monotonic_ns < LIMIT_SECONDS * SECOND
    assert run_of(1) in scene.world.machine.state.queued


def test_service_that_another_run_has_woken_is_awaited(scene):
    scene.request(trigger(1, overrides=Overrides(depends_on=("db",))))
    scene.request(delete(1))
    scene.request(trigger(2))
    assert scene.why(2) == [NEEDS_DB + STARTS]


def test_others_who_keep_scaling_it_to_zero_do_not_extend_the_wait(scene):
    scene.request(trigger(1))
    for minute in range(15):
        assert scene.is_waiting
        scene.services.change("db", replicas=0)
        if minute == 7:
            scene.restart()
        scene.wait(59)
    scene.wait(13)
    assert not scene.is_waiting


def test_service_is_awaited_again_when_it_is_woken_again(scene):
    scene.request(trigger(1))
    scene.make_ready("db")
    scene.wait(LIMIT_SECONDS)
    scene.services.change("db", replicas=0, ready=False)
    scene.request(trigger(2))
    assert scene.why(2) == [NEEDS_DB + STARTS]
    scene.restart()
    assert scene.why(2) == [NEEDS_DB + STARTS]


def test_run_that_arrives_during_the_scale_down_waits(scene):
    scene.request(trigger(1))
    scene.make_ready("db")
    scene.wait(LIMIT_SECONDS)
    scene.end_runs()
    while not scene.world.scalings:
        scene.world.wake()
    scene.world.request(trigger(2))
    assert scene.why(2) == [NEEDS_DB + "it is being scaled down"]
    scene.wait(5)
    assert scene.why(2) == [NEEDS_DB + STARTS]


def test_removing_the_annotation_ends_the_wait(scene):
    scene.request(trigger(1))
    scene.services.change("api", depends_on=())
    scene.wait(1)
    assert not scene.is_waiting
    scene.wait(IDLE_SECONDS + 1)
    assert scene.replicas("db") == 0


def test_paused_queue_wakes_nothing_and_waits_after_the_pause(scene):
    scene.request(commands.RestrictQueue(QueuePaused("fib")))
    scene.request(trigger(1))
    scene.wait(LIMIT_SECONDS)
    assert scene.replicas("db") == 0
    scene.request(commands.RestrictQueue(QueueResumed("fib")))
    assert scene.why() == [NEEDS_DB + STARTS]


@pytest.mark.parametrize(
    "command",
    [
        commands.Trigger((commands.RunRequest(run_of(1), "all", items=(commands.ItemRequest(),) * 2),), internal=True),
        commands.AddSchedule(ScheduleId(run_of(1)), "fib", Plan("14 22 * * *", "UTC", Overrides()), internal=True),
    ],
    ids=["group", "schedule"],
)
def test_items_and_scheduled_runs_wait(scene, command):
    scene.request(command)
    scene.wait(60)
    assert scene.is_waiting
    scene.make_ready("db")
    assert not scene.is_waiting
    scene.end_runs()


def test_restart_neither_ends_nor_extends_the_wait(scene):
    scene.request(trigger(1))
    scene.wait(599)
    scene.restart()
    scene.wait(ALMOST_SECONDS - 601)
    assert scene.why() == [NEEDS_DB + STARTS]
    scene.wait(LIMIT_SECONDS - ALMOST_SECONDS)
    assert not scene.is_waiting
    scene.restart()
    scene.request(trigger(2))
    assert not scene.is_waiting


def test_next_leader_continues_the_wait_and_followers_explain_it():
    world = three_nodes()
    world.discovery.put("api", depends_on=("db",))
    world.discovery.put("db", ready=False, replicas=0, reason=SLEEPS, scaling=SCALING)
    world.discovery.starting = list  # no service becomes ready
    world.discovery_changed()
    world.run_for(2)
    world.request("node-0", trigger(1, overrides=Overrides(depends_on=("api",))))
    world.run_for(5)
    first, survivor = leader_of(world), followers(world)[0]
    world.crash(first.name)
    world.run_for(5)
    assert [each.detail for each in world.request(survivor.name, show(1)).why] == [NEEDS_DB + STARTS]
    world.discovery.change("db", ready=True, reason="")
    world.discovery_changed()
    world.run_until(lambda: run_of(1) in world.consistency.state.finished)


def test_paused_copy_leaves_a_service_that_the_original_has_woken():
    scene = Scene()
    scene.request(trigger(1))
    scene.make_ready("db")
    scene.end_runs()
    scene.request(commands.PausePool(PAUSE_OF_COPY))
    scene.restart()
    scene.wait(3 * IDLE_SECONDS)
    assert scene.replicas("db") == 1
    scene.request(commands.PausePool(PoolResumed("all")))
    scene.wait(3 * IDLE_SECONDS)
    assert scene.replicas("db") == 0
