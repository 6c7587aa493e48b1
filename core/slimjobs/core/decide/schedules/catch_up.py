"""Adds to a schedule's events what the folds need for `CatchUpSeconds` (see `work.catch_up`). They have no calendar.

Take a daily report with a window of three days, whose service is back after five:

    the skip names all five times    each gets an unmet entry
    the last three of them wait      the leader makes them up (`waiting`). The first two need a person

A day needs only one success. So if the report then moves from 08:00 to 09:00 while 08:00 is owed, that day's 09:00 is
fired *instead of* it. Weeks and months work like days. The make-up command has the same rule (`core.work.due_times`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final, TypeVar

from msgspec.structs import replace

from slimjobs.core.configuration.cron import Timetable
from slimjobs.core.configuration.cron.passed_over import counterpart, period_days
from slimjobs.eventlog.events.schedules import Plan, ScheduleFired, ScheduleMadeUp, ScheduleSkipped, SkipReason
from slimjobs.eventlog.utc import DAY_MS
from slimjobs.projections.schedules.tables import Schedule
from slimjobs.projections.state import State
from slimjobs.projections.work.catch_up import room_for, window_ms

MAX_GAP_MS: Final = 31 * DAY_MS
"""After a gap that is longer than both this and the window, no time waits: the clock may be wrong."""

_MINUTE_MS: Final = 60_000
_MAX_ZONE_DIFFERENCE_DAYS: Final = 2

_Calendar = Callable[[Plan], Timetable]
_Event = TypeVar("_Event")


def is_gap_caught_up(state: State, schedule: Schedule, first: int, at: int) -> bool:
    """Whether times may wait if they are skipped at the time `at`, beginning with `first`."""
    window = window_ms(state, schedule)
    return window > 0 and at - first <= max(window, MAX_GAP_MS)


def completed(state: State, schedule: Schedule, event: _Event, calendar: _Calendar, at: int) -> _Event:
    """The event with the fields for `CatchUpSeconds`. Other events, and those of other schedules, are unchanged."""
    if not isinstance(event, ScheduleFired | ScheduleMadeUp | ScheduleSkipped) or not window_ms(state, schedule):
        return event
    if not isinstance(event, ScheduleSkipped):
        return replace(event, instead_of=_taken_over(state, schedule, calendar, event.instant, event.instant))
    if event.reason is SkipReason.PAUSED:
        return event
    instants = _last_instants(calendar(schedule.plan), event, room_for(state, schedule.schedule))
    listed = instants if len(instants) == event.count else instants[1:]
    oldest_in_window = at - window_ms(state, schedule)
    waiting = sum(each >= oldest_in_window for each in listed)
    return replace(
        event,
        instants=instants,
        waiting=waiting if is_gap_caught_up(state, schedule, event.first, at) else 0,
        instead_of=_taken_over(state, schedule, calendar, event.first, event.last),
    )


def _last_instants(timetable: Timetable, event: ScheduleSkipped, limit: int) -> tuple[int, ...]:
    """The work depends on the limit, and not on the number of skipped instants, which may be millions."""
    if event.count <= 2:
        return tuple(sorted({event.first, event.last}))
    span_ms = limit * _MINUTE_MS
    while event.last - span_ms > event.first and timetable.count(event.last - span_ms, event.last) < limit:
        span_ms *= 2
    bursts = timetable.bursts(max(event.first, event.last - span_ms), event.last, span_ms=1)
    return tuple(deque((instant for instant, _, _ in bursts), maxlen=limit))


def moved_to(schedule: Schedule, calendar: _Calendar, owed_instant: int) -> int | None:
    """The other instant that the present plan has for the day, week or month of a time from before a move."""
    former = schedule.plan_of(owed_instant)
    if former.recurrence == schedule.plan.recurrence:
        return None
    instant = counterpart(owed_instant, calendar(former), calendar(schedule.plan))
    return None if instant == owed_instant else instant


def _taken_over(state: State, schedule: Schedule, calendar: _Calendar, first: int, last: int) -> tuple[int, ...]:
    """The owed times that have moved to one of the instants from `first` to `last`."""
    owed = state.owed.by_id.get(schedule.schedule)
    days = period_days(calendar(schedule.plan).expression) if schedule.former_plans else None
    if owed is None or days is None:
        return ()
    reach_ms = (days + _MAX_ZONE_DIFFERENCE_DAYS) * DAY_MS
    nearby = owed.instants_between(first - reach_ms, last + reach_ms)
    return tuple(each for each in nearby if first <= (moved_to(schedule, calendar, each) or 0) <= last)
