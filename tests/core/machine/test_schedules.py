"""Schedules on a node over years, and on a cluster whose leader changes in the second of a fire."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from importlib import resources
from pathlib import Path
from random import Random
from zoneinfo import ZoneInfo, reset_tzpath

import pytest

from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.decide import commands
from slimjobs.core.decide.decision import Limits
from slimjobs.core.machine.inputs import Now
from slimjobs.core.machine.requests.queries import ShowStatus
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.deploy.simulation.timeline import MILLISECOND, SECOND
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.runs import RunEnqueued, RunId
from slimjobs.projections.views import Status
from tests.core.configuration.support.wall_clock import brute_force_instants, ms
from tests.core.decide.support.schedule_clock import ID
from tests.core.machine.support.requests import records_of
from tests.simulation.checkers.invariants import CheckCounter
from tests.simulation.checkers.schedule_checker import ScheduleChecker
from tests.simulation.engine.cluster_world import ClusterWorld
from tests.simulation.engine.world import World, definition

NAMES = ("node-0", "node-1", "node-2")
QUARTER = timedelta(minutes=15)
BEGIN = datetime(2026, 1, 1, tzinfo=UTC)
END = datetime(2028, 1, 1, tzinfo=UTC)
YEARS = (
    ("Europe/Paris", "30 2 * * *"),  # clocks skip this hour in spring, and repeat it in autumn
    ("America/New_York", "15,45 1-2 * * 0"),
    ("Australia/Lord_Howe", "45 1 * * *"),  # clocks change by half an hour
    ("Africa/Casablanca", "0 */6 * * *"),  # clocks go back for one month of each year
    ("Asia/Kathmandu", "30 9 1,15 * 1"),  # the offset ends in 45 minutes, and either kind of day matches
    ("UTC", "0 0 29 2 *"),
)


@pytest.mark.slow
@pytest.mark.parametrize(("zone", "expression"), YEARS, ids=[zone for zone, _ in YEARS])
def test_fires_match_wall_clock_over_two_years(zone: str, expression: str) -> None:
    world, plan = World({"fib": definition(cap=1, ttl_seconds=60)}), schedules.Plan(expression, zone)
    world.settle()
    world.now = Now(ms(BEGIN) - 1, world.now.monotonic_ns + 1)
    made = world.request(commands.AddSchedule(ID, "fib", plan, internal=True))
    assert isinstance(made, commands.ScheduleCreated)
    expected = list(brute_force_instants(parse_cron(expression), zone, BEGIN, END, every=QUARTER))
    for at in (*expected, ms(END) - 1):
        world.pass_time((at - 1 - world.now.wall_ms) * MILLISECOND)
        world.settle()
        world.pass_time(MILLISECOND)
        world.settle()
    records = records_of(world.disk.history.values())
    assert [
        event.instant for record in records for event in record.events if isinstance(event, schedules.ScheduleFired)
    ] == expected
    schedule_checker = ScheduleChecker(CheckCounter())
    for record in records:
        schedule_checker.read(record)
    world.check_log()


def test_api_schedules_leave_internal_queue_reserve() -> None:
    world = World({"fib": definition(cap=1)})
    world.settings = MachineSettings(limits=Limits(queued_jobs=10))
    world.crash()
    world.settle()
    assert isinstance(
        world.request(commands.AddSchedule(ID, "fib", schedules.Plan("* * * * *", "UTC"), internal=True)),
        commands.ScheduleCreated,
    )
    for _ in range(20):
        world.pass_time(60 * SECOND)
        world.settle_node()
    assert len(world.machine.state.queued) == 9
    assert isinstance(
        world.request(commands.Trigger((commands.RunRequest(RunId(b"0123456789"), "fib"),), internal=True)),
        commands.RunsAccepted,
    )


@pytest.mark.parametrize(("policy", "fires"), [("Allow", 3), ("Forbid", 1), ("Replace", 3)])
def test_schedule_follows_overlap_policy(policy: str, fires: int) -> None:
    world, plan = (
        World({"fib": definition(cap=3)}),
        schedules.Plan("* * * * *", "UTC", concurrency=schedules.ConcurrencyPolicy(policy)),
    )
    world.settle()
    assert isinstance(world.request(commands.AddSchedule(ID, "fib", plan, internal=True)), commands.ScheduleCreated)
    for _ in range(3):
        world.pass_time(60 * SECOND)
        world.settle_node()  # no run comes to its end
    schedule_checker = ScheduleChecker(CheckCounter())
    for record in records_of(world.disk.history.values()):
        schedule_checker.read(record)
    assert len(schedule_checker.fired) == fires


def test_unknown_time_zone_blocks_only_its_schedule() -> None:
    world = World({"fib": definition(cap=1, ttl_seconds=60)})
    world.settle()
    world.now = Now(ms(BEGIN), world.now.monotonic_ns + 1)
    for schedule, zone in ((ID, "Mars/Phobos"), (schedules.ScheduleId(b"schedule-2"), "UTC")):
        assert isinstance(
            world.request(commands.AddSchedule(schedule, "fib", schedules.Plan("* * * * *", zone), internal=True)),
            commands.ScheduleCreated,
        )
    for _ in range(2):
        world.pass_time(60 * SECOND)
        world.settle()
    fired = [event for record in records_of(world.disk.history.values()) for event in record.events]
    assert {event.schedule for event in fired if isinstance(event, schedules.ScheduleFired)} == {b"schedule-2"}
    status = world.request(ShowStatus(internal=True))
    assert isinstance(status, Status)
    assert [problem for problem in status.problems if "Mars/Phobos" in problem]
    assert world.request(commands.RemoveSchedule("fib", ID, internal=True)) == commands.ScheduleUpdated()


@pytest.mark.parametrize(("before", "after"), [("Etc/GMT-2", "Etc/GMT-1"), ("Etc/GMT-1", "Etc/GMT-2")])
def test_schedule_follows_changed_time_zone_rules(before: str, after: str, tmp_path: Path) -> None:
    world = World({"fib": definition(cap=1, ttl_seconds=60)})
    world.settle()
    world.now = Now(ms(BEGIN), world.now.monotonic_ns + 1)
    with time_zone(tmp_path, "Europe/Paris", before):
        world.request(commands.AddSchedule(ID, "fib", schedules.Plan("0 6 * * *", "Europe/Paris"), internal=True))
        world.crash()
    with time_zone(tmp_path, "Europe/Paris", after):
        world.settle()
        for _ in range(24):
            world.pass_time(3600 * SECOND)
            world.settle()
    events = [event for record in records_of(world.disk.history.values()) for event in record.events]
    six = BEGIN + timedelta(hours=6) - (BEGIN.astimezone(ZoneInfo(after)).utcoffset() or timedelta())
    assert [event.instant for event in events if isinstance(event, schedules.ScheduleFired)] == [ms(six)]
    assert [type(event) for event in events if hasattr(event, "schedule")] == [
        schedules.ScheduleAdded,
        schedules.ScheduleRetimed,
        schedules.ScheduleFired,
    ]


@contextmanager
def time_zone(directory: Path, name: str, like: str) -> Iterator[None]:
    """Give this machine's time zone data a zone with the rules of another one."""
    file = directory / name
    file.parent.mkdir(exist_ok=True)
    file.write_bytes(resources.files("tzdata.zoneinfo").joinpath(like).read_bytes())
    reset_tzpath([str(directory)])
    ZoneInfo.clear_cache()
    try:
        yield
    finally:
        reset_tzpath()
        ZoneInfo.clear_cache()


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [60, pytest.param(200, marks=pytest.mark.release_check)])
def test_instant_fires_or_skips_once_on_failover(seeds: int) -> None:
    scenarios = [Failover(seed) for seed in range(seeds)]
    for scenario in scenarios:
        scenario.play()
        scenario.check()
    assert {scenario.fault for scenario in scenarios} == {"crash", "pause", "partition", "transfer"}
    assert {scenario.fired for scenario in scenarios} == {True, False}


class Failover:
    """A schedule that is due every minute, and a fault at one of its instants that costs the leader its leadership."""

    def __init__(self, seed: int) -> None:
        self.random = Random(f"{seed} failover")
        self.world = ClusterWorld(NAMES, {"fib": definition(cap=2)}, seed)
        self.deadline_seconds = self.random.choice([1, 5, 200])
        self.fault = self.random.choice(["crash", "pause", "partition", "transfer"])
        self.instant = 0
        self.fired = False

    def play(self) -> None:
        """Add the schedule shortly before a full minute, harm the leader around then, and wait for the outcome."""
        world = self.world
        world.run_for(30)
        world.boot_all()
        world.run_until(lambda: world.leader is not None)
        plan = schedules.Plan("* * * * *", "UTC", starting_deadline_seconds=self.deadline_seconds)
        made = world.request("node-1", commands.AddSchedule(ID, "fib", plan, internal=True))
        assert isinstance(made, commands.ScheduleCreated)
        leader = world.leader
        assert leader is not None
        self.instant = world.consistency.schedule_checker.schedules[ID].due
        left_ms = self.instant - leader.clock.now(world.timeline.now_ns).wall_ms
        # From just before the instant to well after its record: before, during and after each write.
        offset_ms = self.random.choice([-2, -1, 0, 1, 2, 3, 5, 10, 50, 400])
        world.run_for((left_ms + offset_ms + self.random.random()) / 1000)
        self._harm(leader.name)
        world.run_until(lambda: world.consistency.schedule_checker.schedules[ID].due > self.instant)
        world.run_for(1)

    def _harm(self, leader: str) -> None:
        world, until = self.world, self.random.randint(1, 10) * SECOND
        match self.fault:
            case "crash":
                world.crash(leader, self.random.randrange(4), self.random.randrange(4))
                world.timeline.after(until, partial(world.boot, leader))
            case "pause":
                world.suspend(leader)
                world.timeline.after(until, partial(world.resume, leader))
            case "partition":
                world.network.split({leader}, {*NAMES} - {leader})
                world.timeline.after(until, world.network.heal)
            case "transfer":
                world.call(leader, commands.TransferLeadership())

    def check(self) -> None:
        """The instant must have fired or been skipped, once. The world has checked every record already."""
        events = [event for record in records_of(self.world.consistency.entries) for event in record.events]
        fires = [event for event in events if isinstance(event, schedules.ScheduleFired)]
        skips = [event for event in events if isinstance(event, schedules.ScheduleSkipped)]
        assert [event.instant for event in fires] + [event.first for event in skips] == [self.instant]
        assert [event.run for event in events if isinstance(event, RunEnqueued)] == [event.run for event in fires]
        assert {event.reason for event in skips} <= {schedules.SkipReason.DEADLINE, schedules.SkipReason.NO_LEADER}
        self.fired = bool(fires)
        assert self.fired or self.deadline_seconds < 200, "no outage lasted that long"
