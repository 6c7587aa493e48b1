"""Pauses and limits of queues, on one machine and in a cluster."""

import pytest

from slimjobs.core.decide.commands import QueueRestricted, ResetClock, RestrictQueue
from slimjobs.core.decide.errors import Invalid, OutcomeUnknown, UnknownQueue
from slimjobs.core.machine.disk_gauge import FLOOR_SHARE, HEADROOM_BYTES
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.requests.queries import CheckTrigger, ShowGauges
from slimjobs.core.ports import Unavailable
from slimjobs.deploy.simulation.timeline import SECOND
from slimjobs.eventlog.events.queues import QueueLimitChanged, QueuePaused, QueueResumed
from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.views import RunStatus, WhyKind
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import followers, leader_of, three_nodes
from tests.core.machine.support.requests import delete, show, trigger
from tests.core.machine.support.world_steps import ASLEEP, ON_CACHE, configure, run_until
from tests.simulation.engine.world import World, definition

PAUSE, RESUME = QueuePaused("fib"), QueueResumed("fib")


@pytest.fixture
def world():
    world = World({"fib": definition(cap=3)})
    world.settle()
    return world


def change(world, event, repeated=False):
    return world.request(RestrictQueue(event, repeated))


def active(world):
    return [int.from_bytes(run) for run in world.machine.state.active]


def test_pause_holds_queued_runs_only(world):
    world.request(trigger(1))
    change(world, QueuePaused("fib", note="maintenance"))
    world.request(trigger(2, 3, 4, 5))
    world.settle()
    assert (list(world.machine.state.finished), active(world)) == ([run_of(1)], [])
    [why] = world.request(show(2)).why
    assert (why.kind, why.detail) == (WhyKind.PAUSED, "The queue of 'fib' is paused. Reason: maintenance")
    assert change(world, RESUME) == QueueRestricted(None, None)
    assert active(world) == [2, 3, 4]
    world.settle()
    world.check()


def test_admissions_that_lack_disk_space_follow_later():
    world, runs = World({"fib": definition(cap=100)}), list(range(1, 101))
    world.settle()
    change(world, PAUSE)
    world.request(trigger(*runs))
    world.turn(world.disk.grow(HEADROOM_BYTES // FLOOR_SHARE + 700 - world.disk.writable_bytes))
    assert change(world, RESUME) == QueueRestricted(None, None)
    assert 16 <= len(active(world)) < 100
    world.turn(world.disk.grow(HEADROOM_BYTES))
    assert active(world) == runs


def test_limit_names_the_holder_that_cannot_be_deleted(world):
    change(world, QueueLimitChanged("fib", 1))
    world.request(trigger(1, 2))
    run_until(world, 1, RunStatus.RUNNING)
    world.call(delete(1))
    world.settle_node()
    world.reply(world.in_flight[-1], Unavailable("the API server is down"))
    holder = (run_id_text(run_of(1)),)
    assert [(why.kind, why.ids) for why in world.request(show(2)).why] == [
        (WhyKind.LIMIT, holder),
        (WhyKind.RETRY, holder),
    ]


def test_limit_admits_only_below_it(world):
    world.request(trigger(1, 2, 3, 4, 5, 6))
    change(world, QueueLimitChanged("fib", 2))
    world.request(delete(1))
    assert active(world) == [2, 3]
    assert [why.kind for why in world.request(show(4)).why] == [WhyKind.LIMIT]
    world.request(delete(2))
    assert active(world) == [3, 4]
    change(world, QueueLimitChanged("fib"))
    assert active(world) == [3, 4, 5]


def test_pause_and_limit_are_independent(world):
    change(world, PAUSE)
    change(world, QueueLimitChanged("fib", 1))
    world.request(trigger(1, 2, 3))
    change(world, QueueLimitChanged("fib", 2))
    assert active(world) == []
    assert change(world, RESUME).limit.slots == 2
    assert active(world) == [1, 2]


def test_restrictions_end_on_time_after_a_restart(world):
    now = world.now.wall_ms
    change(world, QueuePaused("fib", now + 60_000))
    change(world, QueueLimitChanged("fib", 1, now + 90_000))
    world.request(trigger(1, 2, 3))
    world.crash()
    world.settle_node()
    for until, admitted in ((now + 60_000, [1]), (now + 90_000, [1, 2, 3])):
        while active(world) != admitted:
            world.wake()
            world.settle_node()
        assert until <= world.machine.state.at <= until + 20


def test_pausing_again_replaces_the_end(world):
    since = change(world, QueuePaused("fib", world.now.wall_ms + 5000)).pause.since
    world.pass_time(SECOND)
    result = change(world, PAUSE)
    world.pass_time(60 * SECOND)
    assert (result.pause.since, result.pause.until) == (since, None)
    assert world.machine.state.restrictions.pauses == {"fib": result.pause}


def test_unchanged_queue_writes_nothing(world):
    change(world, PAUSE)
    index = world.machine.state.index
    for event in (PAUSE, QueueLimitChanged("fib"), QueueResumed("default")):
        assert isinstance(change(world, event), QueueRestricted)
    assert world.machine.state.index == index


def test_repeated_command_reverts_nothing(world):
    change(world, PAUSE)
    assert isinstance(change(world, PAUSE, repeated=True), QueueRestricted)
    change(world, RESUME)
    assert change(world, PAUSE, repeated=True) == OutcomeUnknown()
    assert not world.machine.state.restrictions.pauses


@pytest.mark.parametrize(
    ("limit", "ahead_ms", "pointer"),
    [(0, None, "/Limit"), (3, None, "/Limit"), (1, 0, "/Until"), (1, 367 * 86_400_000, "/Until")],
)
def test_value_out_of_range_is_refused(world, limit, ahead_ms, pointer):
    refusal = change(world, QueueLimitChanged("fib", limit, None if ahead_ms is None else world.now.wall_ms + ahead_ms))
    assert isinstance(refusal, Invalid)
    assert [each.pointer for each in refusal.problems] == [pointer]


def test_undefined_name_does_not_pause_default(world):
    assert change(world, QueuePaused("fob")) == UnknownQueue("fob", "; did you mean 'fib'?")
    change(world, QueuePaused("default"))
    world.request(trigger(1, job="fob"))
    assert active(world) == []


def test_restriction_outlasts_a_changed_definition(world):
    change(world, QueueLimitChanged("fib", 2))
    world.request(trigger(1, 2, 3, 4))
    configure(world, fib=definition(cap=9))
    assert active(world) == [1, 2]
    configure(world, fib=definition(cap=1))
    world.request(delete(1))
    assert active(world) == [2]


def test_pause_of_removed_definition_lasts_while_runs_wait(world):
    change(world, PAUSE)
    world.request(trigger(1))
    configure(world)
    configure(world, fib=definition(cap=3))
    configure(world)
    assert active(world) == []
    world.request(delete(1))
    world.pass_time(SECOND)
    assert not world.machine.state.restrictions.pauses
    assert isinstance(change(world, PAUSE), UnknownQueue)
    world.settle()
    world.check_log()


def test_paused_queue_wakes_no_dependency(world):
    world.list_services(ASLEEP)
    change(world, PAUSE)
    world.request(trigger(1, overrides=ON_CACHE))
    world.request(trigger(2))
    for _ in range(3):
        assert world.machine.problems(world.now) == ()
        world.pass_time(1000 * SECOND)
    assert world.scalings == []
    [row] = [each for each in world.request(ShowGauges(True)).definitions if each.definition == "fib"]
    assert (row.queued, row.startable, row.waiting_for_dependencies) == (2, 0, 0)
    assert (row.paused, row.withheld_slots) == (1, 3)
    change(world, RESUME)
    world.pass_time(SECOND)
    world.settle_node()
    assert [each.scale.replicas for each in world.scalings] == [1]


def test_clock_reset_keeps_the_end(world):
    true_ms = world.now.wall_ms
    world.now = Now(true_ms + 86_400_000, world.now.monotonic_ns)
    change(world, QueuePaused("default"))
    world.now = Now(true_ms, world.now.monotonic_ns)
    change(world, QueuePaused("fib", true_ms + 60_000))
    world.pass_time(SECOND)
    world.request(ResetClock())
    pause = world.machine.state.restrictions.pauses["fib"]
    assert (pause.since, pause.until) == (true_ms + 1000, true_ms + 60_000)
    world.pass_time(59 * SECOND)
    assert list(world.machine.state.restrictions.pauses) == ["default"]


def test_snapshot_restores_the_free_slots(world):
    change(world, QueueLimitChanged("fib", 2))
    change(world, QueuePaused("default"))
    restored = restore(snapshot_frames(world.machine.state))
    assert {name: queue.free for name, queue in restored.queues.items()} == {"default": 0, "fib": 2}


@pytest.mark.slow
def test_next_leader_ends_the_pause():
    world = three_nodes()
    leader, follower = leader_of(world), followers(world)[0]
    until = world.consistency.state.at + 30_000
    assert isinstance(world.request(follower.name, RestrictQueue(QueuePaused("fib", until))), QueueRestricted)
    world.request(follower.name, trigger(1))
    assert not world.request(follower.name, CheckTrigger(trigger(2))).starts_at_once
    world.crash(leader.name)
    world.run_until(lambda: run_of(1) in world.consistency.state.active, 60)
    assert world.consistency.state.active[run_of(1)].admitted_at >= until
