"""`ResetClock` on machines whose clocks were ahead and are right again."""

import msgspec
import pytest

from slimjobs.core.audit.schedules import InstantOutcome, ScheduleAudit
from slimjobs.core.decide import commands
from slimjobs.core.decide.schedules.management import decide_declared
from slimjobs.core.machine.inputs import CommandRequest, Now, Tick, Token
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.deploy.simulation.timeline import MILLISECOND
from slimjobs.eventlog.events.cluster import ClockReset
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.runs import RunId
from slimjobs.eventlog.events.schedules import BackupExpected, Plan, ScheduleFired, ScheduleId, ScheduleSkipped
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from slimjobs.projections.schedules.tables import Schedules
from tests.core.decide.support.schedule_clock import NOON, WITH_ARGUMENTS, Clock
from tests.core.machine.support.backup_steps import is_ready, new_world, problems
from tests.core.machine.support.cluster_steps import NAMES, all_ready, leader_of, three_nodes
from tests.core.machine.support.requests import records_of
from tests.projections.support.random_logs import reset
from tests.simulation.checkers.invariants import CheckCounter
from tests.simulation.checkers.schedule_checker import ScheduleChecker
from tests.simulation.engine.world import World, definition

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
MIDNIGHT = 20_000 * DAY
ID = ScheduleId(b"schedule-1")
HOURLY = Plan("0 * * * *", "UTC")


def set_clock(world, since_midnight):
    world.now = Now(MIDNIGHT + since_midnight, world.now.monotonic_ns + 1)
    world.turn(Tick())
    world.settle()


def wait(world, milliseconds):
    world.pass_time(milliseconds * MILLISECOND)
    world.settle()


def events(entries, kind):
    return [event for record in records_of(entries) for event in record.events if isinstance(event, kind)]


def fired_hours(world):
    return [(event.instant - MIDNIGHT) / HOUR for event in events(world.disk.history.values(), ScheduleFired)]


def audit(world):
    """Checks the log, and returns the hour, count and verdict of each line of its audit."""
    world.check_log()
    audit, checker = ScheduleAudit(Schedules()), ScheduleChecker(CheckCounter())
    for record in records_of(world.disk.history.values()):
        audit.read(record)
        checker.read(record)
    return [((x.instant - MIDNIGHT) / HOUR, x.count, x.outcome) for x in audit.lines(0, 1 << 50, TimetableCache())]


@pytest.fixture
def world():
    """At 02:30, after the clock jumped from 01:00 to 04:00, and went on to 05:00. The instant 02:00 was skipped."""
    world = World({"fib": definition(cap=9, ttl_seconds=10 * 3600)})
    world.settle()
    set_clock(world, MINUTE)
    world.request(commands.AddSchedule(ID, "fib", HOURLY, internal=True))
    for hour in (1, 4, 5):
        set_clock(world, hour * HOUR)
    set_clock(world, 150 * MINUTE)
    return world


def test_problem_names_reset_command(world):
    [problem] = world.request(ShowStatus(True)).problems
    assert "slimjobs cluster reset-clock" in problem
    assert any("slimjobs cluster reset-clock" in message for message in world.messages)
    assert world.request(commands.ResetClock()) == commands.ClockResetResult(
        True, MIDNIGHT + 5 * HOUR, world.now.wall_ms
    )
    assert world.request(ShowStatus(True)).problems == ()


@pytest.mark.parametrize("restarts", [False, True])
def test_only_future_instants_fire_with_new_ids(world, restarts):
    world.request(commands.ResetClock())
    if restarts:
        world.crash()
    for minutes in (1, 29, 60, 60):
        wait(world, minutes * MINUTE)
    assert fired_hours(world) == [1, 4, 5, 3, 4, 5]
    assert len({event.run for event in events(world.disk.history.values(), ScheduleFired)}) == 6
    assert len(world.machine.state.finished) == 6
    assert audit(world) == [
        (1, 1, InstantOutcome.FIRED),
        (2, 1, InstantOutcome.SKIPPED),
        *((n, 1, InstantOutcome.FIRED) for n in (3, 4, 5)),
    ]


def test_second_reset_gives_new_ids_again(world):
    world.request(commands.ResetClock())
    set_clock(world, 4 * HOUR)
    set_clock(world, 170 * MINUTE)
    world.request(commands.ResetClock())
    set_clock(world, 4 * HOUR)
    assert fired_hours(world) == [1, 4, 5, 4, 4]
    assert len(world.machine.state.finished) == 5


def test_reset_is_noop_unless_log_is_ahead(world):
    world.request(commands.ResetClock())
    wait(world, 1000)
    state, index = world.machine.state, world.machine.state.index
    world.now = Now(world.now.wall_ms - 30_000, world.now.monotonic_ns)
    assert world.request(commands.ResetClock()) == commands.ClockResetResult(False, state.at, state.at)
    assert state.index == index


@pytest.mark.parametrize(
    "command", [commands.PauseSchedule("fib", ID, True, True), commands.RemoveSchedule("fib", ID, True)]
)
def test_command_batched_with_reset_skips_nothing(world, command):
    calls = [CommandRequest(Token(900), commands.ResetClock(), "test"), CommandRequest(Token(901), command, "test")]
    world.pending_requests |= {call.token: call.command for call in calls}
    world.turn(*calls)
    wait(world, 1000)
    assert world.value_of(Token(901)) == commands.ScheduleUpdated()
    assert audit(world) == [(1, 1, InstantOutcome.FIRED), (2, 1, InstantOutcome.SKIPPED)]


def test_schedule_replaced_before_retiming():
    clock = Clock().at(DAY)

    def declare(plan):
        log = clock.log
        log.append(decide_declared(log.state, Source.CONFIGURATION, {"fib": [plan]}, clock.calendar, log.now))

    declare(HOURLY)
    reset(clock.at(MINUTE).log.state, NOON + MINUTE)
    declare(WITH_ARGUMENTS)
    assert [event.instant for event in clock.at(HOUR).fire()] == [NOON + HOUR]


def test_paused_schedule_resumes_by_present_clock(world):
    world.request(commands.PauseSchedule("fib", ID, True, True))
    world.request(commands.ResetClock())
    wait(world, HOUR)
    assert world.request(commands.PauseSchedule("fib", ID, False, True, repeated=True)) == commands.ScheduleUpdated()
    wait(world, 30 * MINUTE)
    assert audit(world)[2:] == [(3, 1, InstantOutcome.SKIPPED), (4, 1, InstantOutcome.FIRED)]


def test_missed_instant_not_blamed_on_leader(world):
    set_clock(world, 5 * HOUR)
    world.crash()
    world.settle()
    set_clock(world, 150 * MINUTE)
    world.request(commands.ResetClock())
    wait(world, 1000)
    wait(world, HOUR)
    assert events(world.disk.history.values(), ScheduleSkipped)[-1].reason == "Deadline"


def test_ended_run_ttl_counts_from_reset(world):
    world.request(commands.RemoveSchedule("fib", ID, True))
    world.request(commands.ResetClock())
    for milliseconds, kept in ((510 * MINUTE - 1, 3), (1, 2), (90 * MINUTE - 1, 2), (1, 0)):
        wait(world, milliseconds)
        assert len(world.machine.state.finished) == kept


def keyed(number, name):
    return commands.Trigger(
        (commands.RunRequest(RunId(number.to_bytes(10)), "fib"),), True, commands.IdempotencyKey(name * 16, bytes(16))
    )


def test_keys_keep_lifetime_across_reset():
    world = World({"fib": definition(cap=9)})
    world.settle()
    for number, (hour, name) in enumerate([(0, b"a"), (20, b"b")]):
        set_clock(world, hour * HOUR)
        world.request(keyed(number, name))
    set_clock(world, HOUR)
    world.request(commands.ResetClock())
    steps = [(DAY - 1, b"a", True), (DAY, b"a", False), (DAY + HOUR - 1, b"b", True), (DAY + HOUR, b"b", False)]
    for number, (time, name, replayed) in enumerate(steps, 2):
        set_clock(world, time)
        response = world.request(keyed(number, name))
        assert (type(response), response.replayed) == (commands.RunsAccepted, replayed)


# Clusters -----------------------------------------------------------------------------------------------------------


def move_clocks(world, milliseconds):
    for host in world.hosts.values():
        host.clock.skew_ms += milliseconds
    world.run_for(5)
    world.run_until(lambda: all_ready(world))


def put_log_ahead(world):
    move_clocks(world, DAY)
    world.request(NAMES[0], commands.AddSchedule(ID, "fib", Plan("* * * * *", "UTC"), internal=True))
    move_clocks(world, -DAY)


@pytest.mark.slow
def test_duplicate_requests_reset_once():
    world = three_nodes()
    put_log_ahead(world)
    world.network.conditions = msgspec.structs.replace(world.network.conditions, duplicated=1.0)
    tokens = [world.call(name, commands.ResetClock()) for name in NAMES]
    world.run_for(1)
    assert all(isinstance(world.value_of(token), commands.ClockResetResult) for token in tokens)
    world.crash(leader_of(world).name)
    world.run_until(lambda: bool(world.consistency.schedule_checker.fired), 70)
    assert not world.request(world.live[0].name, commands.ResetClock()).changed
    assert len(events(world.consistency.entries, ClockReset)) == 1


def test_leader_with_slow_clock_does_not_reset():
    world = three_nodes()
    leader = leader_of(world)
    leader.clock.skew_ms -= DAY
    assert not world.request(leader.name, commands.ResetClock()).changed


def test_reset_frees_schedules_of_future_backup():
    future = MIDNIGHT + DAY
    backup = Backup("old", 7, future, (BackupSchedule(ID, "fib", Plan("* * * * *", "UTC"), future + MINUTE, future),))
    world = new_world(1, node_0=backup)
    world.run_until(lambda: is_ready(world))
    world.request("node-0", commands.RestoreBackup(backup, BackupExpected("node-0", future, 7)))
    [problem] = problems(world)
    assert "slimjobs cluster reset-clock" in problem
    assert world.request("node-0", commands.ResetClock()).changed
    world.run_until(lambda: bool(world.consistency.schedule_checker.fired), 70)
    assert problems(world) == ()


@pytest.mark.parametrize(("cluster", "newest"), [("old", "node-2"), ("another", "node-1")])
def test_backups_of_one_cluster_are_ordered_by_index(cluster, newest):
    world = new_world(1, node_1=Backup("old", 7, MIDNIGHT + DAY, ()), node_2=Backup(cluster, 8, MIDNIGHT, ()))
    world.run_until(lambda: is_ready(world))
    assert world.consistency.state.schedules.expected.node == newest
