"""Schedules in the log: what is due next, what became of instants, which runs are still in progress."""

from __future__ import annotations

import struct
import sys
from collections.abc import Iterator

import pytest

from slimjobs.eventlog.events import schedules
from slimjobs.eventlog.events.cluster import DefinitionDeclared
from slimjobs.eventlog.events.definitions import Definition, Overrides, Source
from slimjobs.eventlog.events.record import Event, Record, encode_record
from slimjobs.eventlog.events.runs import RunAdmitted, RunBound, RunDeleted, RunEnqueued, RunId, RunSucceeded
from slimjobs.eventlog.raft.types import Index
from slimjobs.projections.fold import BrokenLog, apply
from slimjobs.projections.schedules.ledger import ROWS_KEPT, LedgerOutcome, LedgerRow
from slimjobs.projections.schedules.tables import (
    NEVER,
    SKIPS_LEVEL,
    Schedule,
    from_snapshot,
    to_snapshot,
)
from slimjobs.projections.snapshot import restore, snapshot_frames
from slimjobs.projections.state import State
from slimjobs.projections.work import usual_time

FIRST, SECOND = schedules.ScheduleId(b"schedule-1"), schedules.ScheduleId(b"schedule-2")
PLAN = schedules.Plan("* * * * *", "UTC")
MINUTE = 60_000
AT = 1_000 * MINUTE


class Log:
    """A state, and the time of the next record."""

    def __init__(self) -> None:
        self.state = State()
        self.at = AT
        self.write(DefinitionDeclared(1, "fib", Source.CONFIGURATION, Definition()))

    def write(self, *events: Event, at: int | None = None) -> Log:
        self.at = self.at if at is None else at
        record = Record(self.at, "test", events)
        apply(self.state, Index(self.state.index + 1), encode_record(record), record)
        return self

    @property
    def due(self) -> tuple[int, schedules.ScheduleId] | None:
        return self.state.schedules.next_due()

    def schedule(self, schedule: schedules.ScheduleId = FIRST) -> Schedule:
        return self.state.schedules.by_id[schedule]

    def rows(self) -> list[LedgerRow]:
        return list(self.schedule().rows())


def added(
    schedule: schedules.ScheduleId = FIRST, next_due: int = AT, plan: schedules.Plan = PLAN, job: str = "fib"
) -> schedules.ScheduleAdded:
    return schedules.ScheduleAdded(schedule, job, Source.API, plan, next_due)


def run(number: int) -> RunId:
    return RunId(number.to_bytes(10, "big"))


def fired(number: int, *replaced: RunId, schedule: schedules.ScheduleId = FIRST) -> Iterator[Event]:
    """The events of an instant that fires. The number is that of the instant and of the run."""
    yield RunEnqueued(run(number), "fib", 1)
    yield schedules.ScheduleFired(schedule, AT + number * MINUTE, run(number), AT + (number + 1) * MINUTE, replaced)


def test_earliest_schedule_is_due_first() -> None:
    log = Log().write(added(FIRST, AT + 2), added(SECOND, AT + 1))
    assert log.due == (AT + 1, SECOND)
    log.write(schedules.ScheduleFired(SECOND, AT + 1, run(1), AT + 9), RunEnqueued(run(1), "fib", 1))
    assert log.due == (AT + 2, FIRST)
    log.write(schedules.ScheduleSkipped(FIRST, AT + 2, AT + 2, 1, schedules.SkipReason.REFUSED, -1))
    assert log.due == (AT + 9, SECOND)
    log.write(schedules.ScheduleRemoved(SECOND))
    assert log.due is None


def test_paused_schedule_is_not_due() -> None:
    log = Log().write(added()).write(schedules.SchedulePaused(FIRST), at=AT + 5)
    assert log.due is None
    assert log.schedule().paused_since == AT + 5
    log.write(schedules.ScheduleSkipped(FIRST, AT, AT + MINUTE, 2, schedules.SkipReason.PAUSED, AT + 2 * MINUTE))
    assert log.due is None
    log.write(schedules.ScheduleResumed(FIRST, AT + 3 * MINUTE))
    assert log.due == (AT + 3 * MINUTE, FIRST)
    assert not log.schedule().is_paused


def test_retimed_schedule_is_due_at_new_time() -> None:
    log = Log().write(added()).write(schedules.ScheduleRetimed(FIRST, AT + MINUTE))
    assert log.due == (AT + MINUTE, FIRST)
    log.write(schedules.ScheduleRetimed(FIRST, AT - MINUTE))
    assert log.due == (AT - MINUTE, FIRST)


def test_ledger_lists_outcomes_latest_first() -> None:
    log = Log().write(added())
    log.write(*fired(0), at=AT + 30)
    log.write(
        schedules.ScheduleSkipped(
            FIRST, AT + MINUTE, AT + 3 * MINUTE, 3, schedules.SkipReason.NO_LEADER, AT + 4 * MINUTE
        )
    )
    log.write(*fired(4), at=AT + 4 * MINUTE)
    assert log.rows() == [
        LedgerRow(AT + 4 * MINUTE, AT + 4 * MINUTE, 1, LedgerOutcome.FIRED, 0, run(4)),
        LedgerRow(AT + MINUTE, AT + 3 * MINUTE, 3, LedgerOutcome.NO_LEADER, 0, None),
        LedgerRow(AT, AT, 1, LedgerOutcome.FIRED, 30, run(0)),
    ]
    assert log.schedule().last_fired == AT + 4 * MINUTE


def test_ledger_keeps_latest_rows() -> None:
    log = Log().write(added())
    for number in range(ROWS_KEPT + 5):
        log.write(*fired(number))
    assert [row.run for row in log.rows()] == [run(number) for number in range(ROWS_KEPT + 4, 4, -1)]


def test_ledger_marks_replaced_run() -> None:
    log = Log().write(added(plan=schedules.Plan("* * * * *", "UTC", concurrency=schedules.ConcurrencyPolicy.REPLACE)))
    log.write(*fired(1)).write(RunDeleted(run(1))).write(*fired(2, run(1)))
    assert [(row.run, row.outcome) for row in log.rows()] == [
        (run(2), LedgerOutcome.FIRED),
        (run(1), LedgerOutcome.REPLACED),
    ]


@pytest.mark.parametrize("policy", [schedules.ConcurrencyPolicy.FORBID, schedules.ConcurrencyPolicy.REPLACE])
def test_unfinished_runs_are_tracked(policy: schedules.ConcurrencyPolicy) -> None:
    log = Log().write(added(plan=schedules.Plan("* * * * *", "UTC", concurrency=policy)))
    for number in range(3):
        log.write(*fired(number))
    log.write(RunAdmitted(run(0)), RunBound(run(0), "uid"))
    assert log.schedule().unfinished == (run(0), run(1), run(2))
    log.write(RunSucceeded(run(0)))
    log.write(RunDeleted(run(2)))
    assert log.schedule().unfinished == (run(1),)
    log.write(schedules.ScheduleRemoved(FIRST))
    log.write(RunDeleted(run(1)))
    assert log.state.schedules.by_job == {}


def test_allow_policy_tracks_no_runs() -> None:
    assert Log().write(added()).write(*fired(0)).schedule().unfinished == ()


def test_schedules_keep_insertion_order() -> None:
    log = Log().write(added(SECOND), added(FIRST), added(schedules.ScheduleId(b"of another"), job="other"))
    assert [each.schedule for each in log.state.schedules.of("fib")] == [SECOND, FIRST]
    assert list(log.state.schedules.of("nobody")) == []


def test_snapshot_restores_schedules() -> None:
    log = Log().write(
        added(plan=schedules.Plan("* * * * *", "UTC", concurrency=schedules.ConcurrencyPolicy.FORBID)), added(SECOND)
    )
    log.write(*fired(1)).write(schedules.SchedulePaused(SECOND)).write(schedules.BackupRestored("before", 9, 2))
    restored = Log()
    restored.state = restore(snapshot_frames(log.state))
    assert list(snapshot_frames(restored.state)) == list(snapshot_frames(log.state))
    for each in (log, restored):
        assert each.due == (AT + 2 * MINUTE, FIRST)
        assert each.state.schedules.restored
        each.write(RunDeleted(run(1)))
        assert each.schedule().unfinished == ()


def test_unknown_schedule_breaks_log() -> None:
    for event in (
        schedules.ScheduleRemoved(FIRST),
        schedules.SchedulePaused(FIRST),
        schedules.ScheduleResumed(FIRST, AT),
        schedules.ScheduleRetimed(FIRST, AT),
    ):
        with pytest.raises(BrokenLog):
            Log().write(event)


def test_pause_and_resume_keep_heap_small() -> None:
    log = Log().write(added())
    for _ in range(1000):
        log.write(schedules.SchedulePaused(FIRST), schedules.ScheduleResumed(FIRST, AT))
    assert log.due == (AT, FIRST)
    assert len(log.state.schedules._due) < 200  # nothing outside shows how many entries there are


def test_ledger_keeps_its_released_bytes_in_snapshots() -> None:
    first, last = 1 << 41, (1 << 41) + MINUTE
    log = Log().write(added()).write(*fired(0), at=AT + 7)
    log.write(schedules.ScheduleSkipped(FIRST, first, last, 2, schedules.SkipReason.DEADLINE, last + MINUTE, "", "fib"))
    rows = struct.pack("<QQIB10sQQIB10s", AT, AT, 7, 0, run(0), first, last, 2, 2, bytes(10))
    assert rows in b"".join(snapshot_frames(log.state))
    assert restore(snapshot_frames(log.state)).schedules.by_id == log.state.schedules.by_id


@pytest.mark.parametrize("rows", [0, 1, ROWS_KEPT - 1, ROWS_KEPT])
def test_snapshot_has_only_the_recorded_rows(rows: int) -> None:
    log = Log().write(added())
    for number in range(rows):
        log.write(*fired(number), at=AT + number * MINUTE)
    expected = (struct.pack("<QQIB10s", AT + n * MINUTE, AT + n * MINUTE, 0, 0, run(n)) for n in range(rows))
    assert to_snapshot(log.schedule()).ledger == b"".join(expected)
    assert restore(snapshot_frames(log.state)).schedules.by_id == log.state.schedules.by_id


def test_ledger_takes_its_full_size_with_the_first_row() -> None:
    log = Log().write(added())
    assert log.schedule().ledger == b""
    sizes = {len(log.write(*fired(number)).schedule().ledger) for number in range(ROWS_KEPT + 1)}
    assert len(sizes) == 1


@pytest.mark.parametrize(
    ("instant", "late_ms", "run_id"),
    [(0, 0, RunId(bytes(10))), (2**48 - 1, 2**32 - 1, RunId(b"\xff" * 10))],
    ids=["lowest", "highest"],
)
def test_row_with_extreme_values_is_not_taken_for_padding(instant: int, late_ms: int, run_id: RunId) -> None:
    log = Log().write(added())
    log.state.schedules.record_run(log.schedule(), instant, run_id, LedgerOutcome.FIRED, late_ms=late_ms)
    for schedule in (log.schedule(), from_snapshot(to_snapshot(log.schedule()))):
        assert list(schedule.rows()) == [LedgerRow(instant, instant, 1, LedgerOutcome.FIRED, late_ms, run_id)]
        assert schedule.latest_instant == instant


def test_ledger_with_only_a_make_up_has_no_latest_instant() -> None:
    log = Log().write(added())
    log.state.schedules.record_run(log.schedule(), AT - MINUTE, run(1), LedgerOutcome.MADE_UP, late_ms=MINUTE)
    assert log.schedule().latest_outcome is None
    assert log.schedule().skipped_at == NEVER


def test_memory_that_is_set_aside_covers_the_first_row() -> None:
    log = Log().write(added())
    set_aside = log.state.schedules.ledger_growth
    log.write(*fired(0))
    assert set_aside - log.state.schedules.ledger_growth >= sys.getsizeof(log.schedule().ledger)


def test_ledger_growth_ends_with_the_first_row_and_the_first_success() -> None:
    log = Log().write(added()).write(*fired(0))
    assert log.state.schedules.ledger_growth == usual_time.PACKED_BYTES
    assert restore(snapshot_frames(log.state)).schedules.ledger_growth == usual_time.PACKED_BYTES
    log.state.schedules.set_successes(*log.state.schedules.by_id.values(), usual_time.with_success(b"", 1, 0))
    assert log.state.schedules.ledger_growth == 0
    assert log.write(added(SECOND), schedules.ScheduleRemoved(SECOND, "fib")).state.schedules.ledger_growth == 0


def many(count: int) -> tuple[Log, list[schedules.ScheduleId]]:
    """So many schedules, each with its own argument and time."""
    log = Log()
    log.state.level = SKIPS_LEVEL
    ids = [schedules.ScheduleId(number.to_bytes(10)) for number in range(count)]
    for number, schedule in enumerate(ids):
        plan = schedules.Plan("* * * * *", "UTC", Overrides(args=(str(number),)))
        log.write(added(schedule, AT + number, plan))
    return log, ids


def skipped(schedule: schedules.ScheduleId) -> schedules.ScheduleSkipped:
    return schedules.ScheduleSkipped(schedule, AT, AT, 1, schedules.SkipReason.NO_LEADER, AT + MINUTE)


def test_stale_entries_are_a_small_part_of_the_heap() -> None:
    log, ids = many(400)
    for schedule in ids[1:]:
        log.write(schedules.ScheduleRetimed(schedule, AT + MINUTE))
        assert len(log.state.schedules._due) < 600  # nothing outside shows how many entries there are
    assert log.due == (AT, ids[0])


def test_trigger_settles_only_the_skip_with_its_input() -> None:
    log, ids = many(20)
    log.write(*map(skipped, ids))
    for number in range(len(ids)):
        log.write(RunEnqueued(run(number), "fib", 1, Overrides(args=(str(number),))))
        assert [each for each in ids if log.schedule(each).skipped_at != NEVER] == ids[number + 1 :]


def test_trigger_settles_a_skip_after_another_with_the_same_input_is_gone() -> None:
    log = Log()
    log.state.level = SKIPS_LEVEL
    log.write(added(FIRST), added(SECOND), skipped(FIRST), skipped(SECOND))
    log.write(schedules.ScheduleRemoved(FIRST))
    assert log.schedule(SECOND).skipped_at == AT
    log.write(RunEnqueued(run(1), "fib", 1))
    assert log.schedule(SECOND).skipped_at == NEVER
