"""What a cluster refuses, and what it still does, while one of its nodes is short of memory."""

import pytest
from msgspec.structs import replace

from slimjobs.core.decide import commands
from slimjobs.core.decide.errors import QueueFull, UnavailableKind
from slimjobs.core.machine import memory_gauge
from slimjobs.core.machine.inputs import MemoryMeasured, Tick
from slimjobs.core.machine.requests.queries import ListRuns, ShowStatus
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.schedules import Plan, ScheduleId
from slimjobs.projections.schedules.ledger import LedgerOutcome
from slimjobs.projections.views import RunPage
from tests.core.decide.support.log_builder import run_of
from tests.core.machine.support.cluster_steps import followers, leader_of, three_nodes
from tests.core.machine.support.requests import delete, trigger
from tests.simulation.engine.world import World, definition

SHORT, PLENTY = MemoryMeasured(-1), MemoryMeasured(20 << 20)
BLOCKED = Overrides(depends_on=("absent",))
SCHEDULE = ScheduleId(b"schedule-1")


@pytest.fixture(autouse=True)
def small_minimum(monkeypatch):
    for limit, least in {"queued_jobs": 3, "idempotency_keys": 1, "schedules": 0}.items():
        monkeypatch.setitem(memory_gauge.MINIMUM, limit, least)


def blocked(*runs):
    return trigger(*runs, overrides=BLOCKED)


def keyed(run):
    return commands.Trigger(
        (commands.RunRequest(run_of(run), "fib", BLOCKED),),
        True,
        key=commands.IdempotencyKey(bytes([run]) * 16, bytes(16)),
    )


def one_node():
    world = World({"fib": definition(cap=2)})
    world.settle()
    return world


def is_refused(value):
    return isinstance(value, QueueFull) and value.memory and "SlimFaas__MaxMemoryBytes" in value.detail


def test_short_memory_refuses_work_above_minimum():
    world = one_node()
    world.turn(SHORT)
    assert isinstance(world.request(blocked(1, 2, 3)), commands.RunsAccepted)
    assert is_refused(world.request(blocked(4)))
    assert is_refused(world.request(commands.AddSchedule(SCHEDULE, "fib", Plan("@yearly", "UTC"), internal=True)))
    assert [each for each in world.request(ShowStatus(True)).problems if "Memory is short" in each]
    world.turn(PLENTY)
    assert isinstance(world.request(blocked(4)), commands.RunsAccepted)
    assert not [each for each in world.request(ShowStatus(True)).problems if "Memory" in each]


def test_deletes_allow_new_work_while_short():
    world = one_node()
    world.request(blocked(1, 2, 3))
    world.turn(SHORT)
    assert isinstance(world.request(delete(1)), commands.Deleted)
    assert isinstance(world.request(blocked(4)), commands.RunsAccepted)


def test_known_key_is_replayed_and_new_key_is_refused():
    world = one_node()
    world.request(keyed(1))
    world.turn(SHORT)
    assert world.request(keyed(1)).replayed
    assert is_refused(world.request(keyed(2)))


def test_ledger_growth_counts_as_used():
    world = one_node()
    world.request(blocked(1, 2, 3))
    made = world.request(commands.AddSchedule(SCHEDULE, "fib", Plan("* * * * *", "UTC"), internal=True))
    assert isinstance(made, commands.ScheduleCreated)
    world.turn(MemoryMeasured(100))
    world.pass_time(60 * 10**9)
    world.settle_node()
    assert next(world.machine.state.schedules.by_id[SCHEDULE].rows()).outcome is LedgerOutcome.REFUSED


def test_ended_runs_stop_growing(monkeypatch):
    monkeypatch.setattr(memory_gauge, "MINIMUM_FINISHED_BYTES", 0)
    world = one_node()
    for run in range(12):
        if run == 4:
            world.turn(SHORT)
        world.request(trigger(run))
        world.settle()
    assert 4 <= len(world.machine.state.finished) <= 6
    assert run_of(11) in world.machine.state.finished


def test_burst_of_long_lists_is_refused(monkeypatch):
    monkeypatch.setattr(memory_gauge, "MINIMUM_VIEW_BYTES", 0)
    world, query = one_node(), ListRuns("fib", True, None, 1000, None)
    world.request(blocked(*range(20)))
    for _ in range(2):
        world.turn(SHORT)
        tokens = world.call_together([query, query, ShowStatus(True)])
        world.settle_node()
        first, second, status = map(world.value_of, tokens)
        assert isinstance(first, RunPage)
        assert len(status.problems) == 1
        assert second.kind is UnavailableKind.MEMORY
        assert "short of memory" in second.detail


@pytest.mark.parametrize("end", ["recovers", "dies"])
def test_short_follower_stops_new_work(end):
    world = three_nodes()
    leader, follower = leader_of(world).name, followers(world)[0].name
    world.request(leader, blocked(1, 2, 3))
    world.deliver(follower, SHORT, Tick())
    world.run_for(1)
    refusal = world.request(follower, blocked(4))
    assert is_refused(refusal)
    assert follower in refusal.detail
    world.deliver(follower, PLENTY) if end == "recovers" else world.crash(follower)
    world.run_for(4)
    assert isinstance(world.request(leader, blocked(5)), commands.RunsAccepted)


def test_batch_refused_if_follower_lacks_memory():
    world = three_nodes()
    leader, long = leader_of(world).name, Overrides(args=("x" * 1000,), depends_on=("absent",))
    world.deliver(followers(world)[0].name, MemoryMeasured(50_000), Tick())
    world.run_for(1)
    assert is_refused(world.request(leader, trigger(*range(20), overrides=long)))
    assert isinstance(world.request(leader, trigger(*range(20, 25), overrides=long)), commands.RunsAccepted)


def test_large_active_runs_count_towards_the_minimum():
    world, long = World({"fib": definition(cap=100)}), Overrides(args=("x" * 50_000,))
    world.settle()
    world.turn(SHORT)
    assert [is_refused(world.request(trigger(run, overrides=long))) for run in range(4)] == [False, False, True, True]
    assert isinstance(world.request(trigger(4)), commands.RunsAccepted)


def test_memory_for_the_run_of_the_largest_schedule_is_set_aside():
    world, plan = one_node(), Plan("@yearly", "UTC", overrides=Overrides(args=("x" * 200_000,)))
    world.request(blocked(1, 2, 3))
    world.request(commands.AddSchedule(SCHEDULE, "fib", plan, internal=True))
    world.turn(MemoryMeasured(1 << 20))
    assert is_refused(world.request(blocked(4)))


LONG, MANY = Overrides(args=("x" * 10_000,)), Plan("@yearly", "UTC", overrides=Overrides(args=("ab",) * 200))
STORED_WORK = {
    "long queued runs": lambda number: trigger(number, overrides=replace(BLOCKED, args=LONG.args)),
    "long active runs": lambda number: trigger(number, overrides=LONG),
    "short runs": lambda number: blocked(*range(1000 + number, 2000, 40)),
    "schedules": lambda number: commands.AddSchedule(ScheduleId(b"%010d" % number), "fib", MANY, internal=True),
}


@pytest.mark.parametrize("kind", STORED_WORK)
def test_memory_for_the_guard_is_set_aside_as_stored_work_grows(kind):
    world = World({"fib": definition(cap=50)})
    world.settle()
    world.request(blocked(100, 101, 102))
    world.turn(MemoryMeasured(400_000, guard_bytes=5 << 20))
    assert isinstance(world.request(blocked(103)), commands.RunsAccepted)

    world.turn(PLENTY)
    for number in range(40):
        world.request(STORED_WORK[kind](number))
    world.turn(MemoryMeasured(400_000, guard_bytes=5 << 20))
    assert is_refused(world.request(blocked(104)))
    world.turn(MemoryMeasured(400_000, guard_bytes=100_000))
    assert isinstance(world.request(blocked(104)), commands.RunsAccepted)


def test_status_lists_fewer_queued_runs_while_memory_is_short(monkeypatch):
    monkeypatch.setattr(memory_gauge, "MINIMUM_VIEW_BYTES", 5 * memory_gauge.ROW_BYTES)
    world = one_node()
    world.request(blocked(*range(20)))
    for measured, rows in ((SHORT, 5), (PLENTY, 20)):
        world.turn(measured)
        [status] = (each for each in world.request(ShowStatus(True)).definitions if each.name == "fib")
        assert (status.queued, [row.position_in_queue for row in status.queue]) == (20, [*range(1, rows + 1)])


DENSE = Overrides(args=("ab",) * 1000, depends_on=("absent",))
"""Ten of these take 0.72 MB when decoded, and their record 0.03 MB."""


@pytest.mark.parametrize(
    ("receiver", "tight", "is_accepted"),
    [(0, 0, True), (1, 0, True), (1, 1, True), (0, 1, False), (1, 2, False)],
    ids=["leader", "leader of a forwarded batch", "its sender", "follower", "other follower"],
)
def test_batch_is_not_counted_again_on_nodes_that_have_decoded_it(receiver, tight, is_accepted):
    world = three_nodes()
    names = [each.name for each in (leader_of(world), *followers(world))]
    for runs, free, expected in ((range(10), 800_000, False), (range(10, 20), 1_200_000, is_accepted)):
        world.deliver(names[tight], MemoryMeasured(free), Tick())
        world.run_for(1)
        assert is_refused(world.request(names[receiver], trigger(*runs, overrides=DENSE))) != expected


def test_single_node_needs_no_copies_for_peers():
    world, batch = one_node(), trigger(*range(10), overrides=Overrides(args=("x" * 10_000,), depends_on=("absent",)))
    world.turn(MemoryMeasured(350_000))
    assert is_refused(world.request(batch))
    world.turn(MemoryMeasured(450_000))
    assert isinstance(world.request(batch), commands.RunsAccepted)
