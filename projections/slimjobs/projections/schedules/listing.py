"""Builds the lists of schedules and of their past instants from the state."""

from __future__ import annotations

from typing import Final

from slimjobs.eventlog.events.runs import run_id_text
from slimjobs.eventlog.events.schedules import schedule_id_text
from slimjobs.projections.schedules.tables import LATE_MS, NEVER, ROWS_KEPT, SKIPS, LedgerOutcome, LedgerRow, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.views import Fire, FireList, FireOutcome, ScheduleList, ScheduleRow

_REASONS: Final = {outcome: reason.value for reason, outcome in SKIPS.items()}


def schedules_of(state: State, job: str) -> ScheduleList:
    return ScheduleList(tuple(map(schedule_row, state.schedules.of(job))))


def schedule_row(schedule: Schedule) -> ScheduleRow:
    return ScheduleRow(
        schedule_id_text(schedule.schedule),
        schedule.job,
        schedule.source,
        schedule.plan,
        schedule.next_due,
        schedule.last_fired,
        schedule.is_paused,
    )


def fires_of(schedule: Schedule, from_ms: int, to_ms: int, limit: int) -> FireList:
    """What happened at the instants between two times, both included."""
    rows = list(schedule.rows())
    shown = [_fire(row) for row in rows if row.last >= from_ms and row.first <= to_ms]
    return FireList(tuple(shown[:limit]), rows[-1].first if len(rows) == ROWS_KEPT else NEVER)


def _fire(row: LedgerRow) -> Fire:
    if row.run is None:
        return Fire(row.first, row.last, row.count, FireOutcome.SKIPPED, 0, _REASONS[row.outcome], "")
    late = FireOutcome.LATE if row.late_ms > LATE_MS else FireOutcome.FIRED
    outcome = FireOutcome.REPLACED if row.outcome is LedgerOutcome.REPLACED else late
    return Fire(row.first, row.last, 1, outcome, row.late_ms, "", run_id_text(row.run))
