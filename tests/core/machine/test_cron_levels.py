"""Hour ranges that cover the whole day fire in the hour that clocks repeat. Below event level 3, they did not."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec
import pytest

from slimjobs.core.audit.schedules import ScheduleAudit
from slimjobs.core.configuration.cron import parse_cron
from slimjobs.core.configuration.document.schedules import DeclaredSchedule
from slimjobs.core.decide.commands import AddSchedule
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events.definitions import Overrides
from slimjobs.eventlog.events.levels import FIRST_LEVEL
from slimjobs.eventlog.events.record import decode_record
from slimjobs.eventlog.events.schedules import ScheduleFired, ScheduleId
from slimjobs.eventlog.raft.types import EntryKind
from slimjobs.projections.schedules.tables import Schedules
from tests.compatibility import frozen_logs
from tests.simulation.engine.world import World, definition

ID = ScheduleId(b"schedule-1")
MINUTE = 60_000
CHANGE = int(datetime(2027, 10, 31, 1, tzinfo=UTC).timestamp() * 1000)  # in Paris, 03:00 becomes 02:00


def declared(expression):
    return DeclaredSchedule(parse_cron(expression), Overrides())


def pass_until(world, minutes):
    world.pass_time((CHANGE + minutes * MINUTE - world.now.wall_ms) * 1_000_000)
    world.settle()


def records_of_night():
    """The log of `*/30 0-23` from an hour before the change until 90 minutes after. Times are minutes from it."""
    world = World({"fib": definition(cap=1)})
    world.settle()
    pass_until(world, -70)
    world.request(AddSchedule(ID, "fib", declared("*/30 0-23 * * *").plan("Europe/Paris"), internal=True))
    for minutes in range(-60, 91, 10):
        pass_until(world, minutes)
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
    ("frozen_log", "minutes"),
    [
        (None, [-60, -30, 0, 30, 60, 90]),
        ("2-repeated-hour", [-60, -30, 60, 90]),
        ("2-repeated-hour-raised-before", [-60, -30, 0, 30, 60, 90]),
        ("2-repeated-hour-raised-during", [-60, -30, 30, 60, 90]),
        ("2-repeated-hour-raised-after", [-60, -30, 60, 90]),
    ],
)
def test_repeated_hour_fires_from_level_3_and_the_audit_agrees(frozen_log, minutes):
    records = frozen_logs.records_of(frozen_log) if frozen_log else records_of_night()
    assert fired(records) == minutes
    assert audited(records) == [(each, "Fired") for each in minutes]


def test_audit_misses_the_repeated_hour_at_level_3():
    def is_kept(event):
        return not isinstance(event, ScheduleFired) or event.instant != CHANGE

    records = [msgspec.structs.replace(each, events=tuple(filter(is_kept, each.events))) for each in records_of_night()]
    assert (0, "Unaccounted") in audited(records)
    assert (0, "Unaccounted") in audited(frozen_logs.records_of("2-repeated-hour"), level=3)
