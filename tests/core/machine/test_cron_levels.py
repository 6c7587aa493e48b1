"""What event level 3 changes in cron: ranges that end on Sunday, and hour ranges that cover the whole day."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec
import pytest

from slimjobs.core.audit.schedules import ScheduleAudit
from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.commands import AddSchedule, Configure, RestoreBackup, ScheduleCreated
from slimjobs.core.decide.definitions import decide_discovery
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.core.machine.settings import MachineSettings
from slimjobs.core.ports import FoundDefinition
from slimjobs.eventlog.events.definitions import Definition, Overrides
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleId
from slimjobs.eventlog.raft.types import EntryKind
from slimjobs.projections.schedules.backups import Backup, BackupSchedule
from slimjobs.projections.schedules.tables import Schedules
from tests.simulation.engine.world import World, definition

ID = ScheduleId(b"schedule-1")
MINUTE = 60_000
CHANGE = int(datetime(2027, 10, 31, 1, tzinfo=UTC).timestamp() * 1000)  # in Paris, 03:00 becomes 02:00


def declared(expression):
    return DeclaredSchedule(parse_cron(expression), Overrides())


def world_at(level):
    world = World({"fib": definition(cap=1)}, MachineSettings(event_level=level))
    world.settle()
    return world


@pytest.mark.parametrize("weekdays", ["SAT-SUN", "6-0", "2,fri-sun/2"])
def test_range_to_sunday_needs_level_3(weekdays):
    schedule, world = declared(f"0 9 * * {weekdays}"), world_at(2)
    plan, needed = schedule.plan("UTC"), "level 3 is required for a range of weekdays that ends with SUN or 0"
    add = AddSchedule(ID, "fib", plan, internal=True)
    restore = RestoreBackup(Backup("old", 1, 1, (BackupSchedule(ID, "fib", plan, CHANGE),)))
    for command in (add, Configure({}, {"fib": (plan,)}), restore):
        assert needed in world.request(command).detail
    found = FoundDefinition("weekend", Definition(image="a"), (schedule,))
    [refused] = decide_discovery(world.machine.state, [found], TimetableCache(), "UTC", world.now.wall_ms)
    assert needed in refused.problems[0]
    assert world_at(3).request(add) == ScheduleCreated(ID)


@pytest.mark.parametrize("expression", ["0 9 * * 6-7", "0 9 * * SUN-SUN", "0 9 * * 0-0", "0 0-23 * * *", "@weekly"])
def test_expressions_of_the_releases_need_no_level(expression):
    add = AddSchedule(ID, "fib", declared(expression).plan("UTC"), internal=True)
    assert world_at(1).request(add) == ScheduleCreated(ID)


def pass_until(world, minutes):
    world.pass_time((CHANGE + minutes * MINUTE - world.now.wall_ms) * 1_000_000)
    world.settle()


def records_of_night(level, upgrade_at=None):
    """The log of `*/30 0-23` from an hour before the change until 90 minutes after. Times are minutes from it."""
    world = world_at(level)
    pass_until(world, -70)
    world.request(AddSchedule(ID, "fib", declared("*/30 0-23 * * *").plan("Europe/Paris"), internal=True))
    for minutes in range(-60, 91, 10):
        pass_until(world, minutes)
        if minutes == upgrade_at:
            world.settings = MachineSettings(event_level=3)
            world.crash()
            world.settle()
            assert world.machine.state.level == 3
    return [decode_record(each.payload) for each in world.disk.history.values() if each.kind is EntryKind.RECORD]


def audited(records, level=FIRST_LEVEL):
    audit = ScheduleAudit(Schedules(), level=level)
    for record in records:
        audit.read(record)
    return [((line.instant - CHANGE) // MINUTE, line.outcome) for line in audit.lines(0, 2 * CHANGE, TimetableCache())]


def fired(records):
    events = (event for record in records for event in record.events)
    return [(event.instant - CHANGE) // MINUTE for event in events if isinstance(event, ScheduleFired)]


@pytest.mark.parametrize(
    ("level", "upgrade_at", "minutes"),
    [
        (3, None, [-60, -30, 0, 30, 60, 90]),
        (2, None, [-60, -30, 60, 90]),
        (2, -50, [-60, -30, 0, 30, 60, 90]),
        (2, 10, [-60, -30, 30, 60, 90]),
        (2, 70, [-60, -30, 60, 90]),
    ],
)
def test_repeated_hour_fires_from_level_3_and_the_audit_agrees(level, upgrade_at, minutes):
    records = records_of_night(level, upgrade_at)
    assert fired(records) == minutes
    assert audited(records) == [(each, "Fired") for each in minutes]


def test_audit_misses_the_repeated_hour_at_level_3():
    def is_kept(event):
        return not isinstance(event, ScheduleFired) or event.instant != CHANGE

    records = [
        msgspec.structs.replace(each, events=tuple(filter(is_kept, each.events))) for each in records_of_night(3)
    ]
    assert (0, "Unaccounted") in audited(records)
    assert (0, "Unaccounted") in audited(records_of_night(2), level=3)
