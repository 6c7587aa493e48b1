"""Restoring a backup adds the schedules that are missing, once. Nothing fires that may have fired before."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec
import pytest

from slimjobs.core.audit.schedules import InstantOutcome, ScheduleAudit
from slimjobs.core.decide.commands import RestoreBackup, Restored
from slimjobs.core.decide.decision import Decision
from slimjobs.core.decide.schedules.restore import decide_restore
from slimjobs.core.machine.leader.timetable_cache import TimetableCache
from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.definitions import Source
from slimjobs.eventlog.events.record import Event, Record, encode_record
from slimjobs.eventlog.raft import Index
from slimjobs.projections.fold import apply
from slimjobs.projections.schedules.backups import Backup, BackupSchedule, backup_of
from slimjobs.projections.schedules.tables import Schedules
from slimjobs.projections.state import State

HOUR = 3_600_000
NOON = int(datetime(2026, 3, 1, 12, tzinfo=UTC).timestamp() * 1000)
ID = schedules.ScheduleId(b"schedule-1")
HOURLY = schedules.Plan("0 * * * *", "UTC")
SAVED = BackupSchedule(ID, "fib", HOURLY, NOON + HOUR, NOON)
BACKUP = Backup("before", 500, NOON + 5, (SAVED,))
EXPECTED = schedules.BackupExpected("node-1", NOON + 5, 500)


class Log:
    """A log whose records have the times that the test sets."""

    def __init__(self) -> None:
        self.state = State()
        self.records: list[Record] = []

    def write(self, at: int, *events: Event) -> None:
        record = Record(at, "test", events)
        apply(self.state, Index(self.state.index + 1), encode_record(record), record)
        self.records.append(record)

    def restore(self, command: RestoreBackup, at: int) -> Restored:
        decision = decide_restore(self.state, command, TimetableCache(), at)
        assert isinstance(decision, Decision)
        assert isinstance(decision.result, Restored)
        if decision.events:
            self.write(at, *decision.events)
        return decision.result


@pytest.fixture
def log() -> Log:
    return Log()


def test_restore_keeps_schedule_progress(log: Log) -> None:
    assert log.restore(RestoreBackup(BACKUP), NOON + 10) == Restored(1, 0)
    assert log.records[-1].events == (
        schedules.ScheduleAdded(ID, "fib", Source.API, HOURLY, NOON + HOUR, NOON),
        schedules.BackupRestored("before", 500, 1),
    )
    assert backup_of(log.state).schedules == (SAVED,)


def test_instants_before_restore_are_skipped(log: Log) -> None:
    at = NOON + 3 * HOUR + 1000  # the last instant was a second ago, and may have fired
    log.restore(RestoreBackup(BACKUP), at)
    skipped = log.records[-1].events[1]
    assert isinstance(skipped, schedules.ScheduleSkipped)
    assert (skipped.first, skipped.last, skipped.count) == (NOON + HOUR, NOON + 3 * HOUR, 3)
    assert (skipped.reason, skipped.next_due) == (schedules.SkipReason.NO_LEADER, NOON + 4 * HOUR)
    audit = ScheduleAudit(Schedules())
    for record in log.records:
        audit.read(record)
    lines = list(audit.lines(0, at, TimetableCache()))
    assert [(line.instant, line.count, line.outcome) for line in lines] == [(NOON + HOUR, 3, InstantOutcome.SKIPPED)]


def test_paused_schedule_stays_paused(log: Log) -> None:
    paused = msgspec.structs.replace(SAVED, paused_since=NOON + 1)
    log.restore(RestoreBackup(Backup("before", 500, NOON + 5, (paused,))), NOON + 5 * HOUR)
    assert backup_of(log.state).schedules == (paused,)
    assert log.state.schedules.next_due() is None


def test_exhausted_schedule_is_restored(log: Log) -> None:
    over = msgspec.structs.replace(SAVED, next_due=-1)
    log.restore(RestoreBackup(Backup("before", 500, NOON + 5, (over,))), NOON + 5 * HOUR)
    assert backup_of(log.state).schedules == (over,)


def test_next_due_is_rounded_up_to_an_instant(log: Log) -> None:
    edited = msgspec.structs.replace(SAVED, next_due=NOON + HOUR + 1)
    log.restore(RestoreBackup(Backup("before", 500, NOON + 5, (edited,))), NOON + 10)
    assert log.state.schedules.by_id[ID].next_due == NOON + 2 * HOUR


YEARS = 4 * 365 * 24 * HOUR
AHEAD = BackupSchedule(ID, "fib", HOURLY, NOON + YEARS + HOUR, NOON + YEARS, paused_since=-1)


def test_manual_restore_of_future_backup_uses_now(log: Log) -> None:
    log.restore(RestoreBackup(Backup("before", 500, NOON + YEARS + 5, (AHEAD,))), NOON + 10)
    assert backup_of(log.state).schedules == (BackupSchedule(ID, "fib", HOURLY, NOON + HOUR),)


# The present clock may be wrong, and what is due by it may have fired.
def test_automatic_restore_waits_for_backup_time(log: Log) -> None:
    backup = Backup("before", 500, NOON + YEARS + 5, (AHEAD,))
    expected = schedules.BackupExpected("node-0", backup.at, backup.index)
    log.write(NOON, expected)
    log.restore(RestoreBackup(backup, expected), NOON + 10)
    assert backup_of(log.state).schedules == (AHEAD,)


def test_manual_restore_adds_only_missing_schedules(log: Log) -> None:
    log.restore(RestoreBackup(BACKUP), NOON + 10)
    other = msgspec.structs.replace(SAVED, schedule=schedules.ScheduleId(b"schedule-2"))
    changed = msgspec.structs.replace(SAVED, plan=schedules.Plan("@daily", "UTC"))
    assert log.restore(RestoreBackup(Backup("x", 9, 9, (changed, other))), NOON + 20) == Restored(1, 1)
    assert backup_of(log.state).schedules == (SAVED, other)
    assert log.restore(RestoreBackup(Backup("x", 9, 9, (changed, other))), NOON + 30) == Restored(0, 2)
    assert len(log.records) == 2


def test_expected_backup_is_restored_once(log: Log) -> None:
    log.write(NOON, EXPECTED)
    command = RestoreBackup(BACKUP, EXPECTED)
    assert log.restore(command, NOON + 10) == Restored(1, 0)
    assert log.restore(command, NOON + 30) == Restored(0, 1)


def test_unexpected_backup_is_ignored(log: Log) -> None:
    log.write(NOON, EXPECTED)
    other = schedules.BackupExpected("node-2", NOON, 400)
    assert log.restore(RestoreBackup(BACKUP, other), NOON + 10) == Restored(0, 0)
    assert log.state.schedules.expected == EXPECTED


def test_manual_restore_clears_expected_backup(log: Log) -> None:
    log.write(NOON, EXPECTED)
    log.restore(RestoreBackup(Backup("x", 1, 1, (SAVED,))), NOON + 10)
    assert log.state.schedules.expected is None
    assert log.restore(RestoreBackup(BACKUP, EXPECTED), NOON + 20) == Restored(0, 1)


def test_declared_schedules_are_not_backed_up(log: Log) -> None:
    log.write(NOON, schedules.ScheduleAdded(ID, "fib", Source.CONFIGURATION, HOURLY, NOON + HOUR))
    assert backup_of(log.state).schedules == ()
