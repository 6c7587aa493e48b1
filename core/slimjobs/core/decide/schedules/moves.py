"""Gives a day one run, also if a schedule with `CatchUpSeconds` moves to another time. Weeks and months work like days.

Take a daily report that moves at 08:30:

    from   to     the day's old time                       then
    09:00  08:00  was not due yet                          08:00 fires at once
    08:00  09:00  is done, given up, under way or unknown  09:00 does not fire
    08:00  09:00  is missing                               09:00 fires *instead of* it

The make-up command has the same rule (`core.work.due_times`).
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from slimjobs.core.configuration.cron import Timetable
from slimjobs.core.configuration.cron.passed_over import (
    counterpart,
    is_in_later_period,
    passed_over_times,
    period_days,
)
from slimjobs.core.configuration.cron.shifted import with_present_rules
from slimjobs.core.decide.schedules.calendar import Calendar, next_instant
from slimjobs.eventlog.events.schedules import Move, Plan
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.schedules.ledger import LedgerOutcome
from slimjobs.projections.schedules.tables import NEVER, Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.unmet import Cause

_MAX_ZONE_DIFFERENCE_DAYS: Final = 2


def move_of(former: Schedule, calendar: Calendar, at: int) -> Move:
    """What the schedule has decided when it is edited at the time `at`. The edit skips its overdue instants."""
    earlier = former.move
    last = max(_decided_instants(former, calendar(Plan(*former.plan.recurrence)), at), default=NEVER)
    if not former.is_paused and NEVER != former.next_due <= at:
        last = calendar(former.plan).latest(at, former.next_due)
    if earlier is not None and (last == NEVER or was_decided(earlier, former.plan, calendar, last)):
        return Move(at, earlier.last_decided, earlier.expression, earlier.time_zone)
    return Move(at, None if last == NEVER else last, *former.plan.recurrence)


def _decided_instants(schedule: Schedule, timetable: Timetable, at: int) -> Iterator[int]:
    """Among the latest instants of the present plan, those that have had a run, or were skipped outside a pause."""
    move = schedule.move
    outcome = schedule.last_outcome
    instants = [schedule.last_fired]
    if outcome is not None and outcome.run is not None:
        instants.append(outcome.instant)  # many make-ups can push its row out of the ledger
    made_up_since_move = set()
    for row in schedule.rows():
        if row.outcome not in (LedgerOutcome.PAUSED, LedgerOutcome.PASSED_OVER):
            instants.append(timetable.latest(at, row.first) if row.first <= at < row.last else row.last)
        if move is not None and row.outcome is LedgerOutcome.MADE_UP and row.first + row.late_ms >= move.at:
            made_up_since_move.add(row.first)
    for instant in set(instants):
        if move is None:
            is_own = instant == schedule.last_fired or timetable.has(instant)  # the zone data may have changed
        else:
            is_new = instant > move.at or instant in move.passed_over or instant in made_up_since_move
            is_own = is_new and timetable.has(instant)
        if is_own and NEVER != instant <= at:  # a later one is from before a reset of the clock
            yield instant


def was_decided(move: Move | None, plan: Plan, calendar: Calendar, instant: int) -> bool:
    """Whether an earlier plan has decided the day of this instant of the present plan."""
    if move is None or move.last_decided is None:
        return False
    earlier = calendar(Plan(move.expression, move.time_zone))
    return not is_in_later_period(instant, calendar(plan), move.last_decided, earlier)


def passed_over_by(move: Move, former: Schedule, plan: Plan, calendar: Calendar) -> tuple[int, ...]:
    """The instants of the new plan that have passed, although their days have not been decided."""
    old = calendar(former.plan)
    passed = passed_over_times(old, calendar(plan), move.at, last_run_for=None, passed_before=former.passed_over)
    return tuple(sorted(each for each in passed if not was_decided(move, plan, calendar, each)))


def first_to_fire(state: State, schedule: Schedule, owing: Schedule, calendar: Calendar, at: int) -> int:
    """The schedule's next instant, without those whose days need no further run.

    `owing` is the schedule as the state has it, which differs during an edit.
    """
    timetable = calendar(schedule.plan)
    first = instant = schedule.next_due
    while instant != NEVER and was_decided(schedule.move, schedule.plan, calendar, instant):
        following = next_instant(timetable, instant)
        if not _is_day_missing(state, owing, schedule.plan, calendar, instant):
            first = following  # a skip cannot leave this one out, so a missing day before it keeps its old time
        elif following > at:
            break
        instant = following
    return first


def _is_day_missing(state: State, owing: Schedule, plan: Plan, calendar: Calendar, instant: int) -> bool:
    moved = taken_over(state, owing, plan, calendar, instant, instant)
    if not moved:
        return False
    owed = state.owed.by_id[owing.schedule]
    unmet = filter(None, map(owed.unmet_at, moved))
    return not any(map(owed.runs_for, moved)) and all(each.cause is not Cause.UNKNOWN for each in unmet)


def moved_to(owing: Schedule, plan: Plan, calendar: Calendar, owed_instant: int) -> int | None:
    """The other instant that a plan has for the day of an owed time, after a move or with new time zone data."""
    former = owing.plan_of(owed_instant)
    instant = with_present_rules(calendar(former), owed_instant)
    if former.recurrence != plan.recurrence:
        instant = counterpart(instant or owed_instant, calendar(former), calendar(plan))
    return None if instant == owed_instant else instant


def taken_over(state: State, owing: Schedule, plan: Plan, calendar: Calendar, first: int, last: int) -> tuple[int, ...]:
    """The owed times that have moved to one of the plan's instants from `first` to `last`."""
    owed = state.owed.by_id.get(owing.schedule)
    days = None if owed is None else period_days(calendar(plan).expression)
    if owed is None or days is None:
        return ()
    reach_ms = (days + _MAX_ZONE_DIFFERENCE_DAYS) * DAY_MS
    nearby = owed.instants_between(first - reach_ms, last + reach_ms)
    return tuple(each for each in nearby if first <= (moved_to(owing, plan, calendar, each) or 0) <= last)
